//! Tests of `--host-region`, with sockets of this process in the containers' networks.

use std::fs::{self, File};
use std::io::{Read, Write};
use std::net::{IpAddr, TcpListener, TcpStream, UdpSocket};
use std::time::{Duration, Instant};

use longhaul_harness::contract::Subject;
use nix::sched::{CloneFlags, setns};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use super::{DOCKER, PODMAN, Project, with_project};
use crate::{assert_exit, wait_until};

/// One-way delays. The machine is in `eu`, `db` in `us`, and the other containers in `ap`.
const REGIONS: &str = "# kind: one-way\nregion,eu,us,ap\neu,0,30,90\nus,60,0,20\nap,90,10,0\n";
/// The machine's address in the network `front`.
const GATEWAY: &str = "10.61.1.1";
const SILENCE: Duration = Duration::from_millis(400);

#[test]
fn docker_impairs_both_directions_and_published_ports() {
    with_project(&DOCKER, |project| {
        check(project);
        project.client("start web");
        longhaul(project, "apply net.csv --host-region eu --for 5m");
        inside(project, "web", udp)
            .send_to(b"x", (GATEWAY, 17_000))
            .unwrap();
        wait_until("the gap", || {
            longhaul(project, "status").contains("`web` sent packets to `db`")
        });
        longhaul(project, "clear");
        assert!(!longhaul(project, "status").contains("warning"));
    });
}

#[test]
fn podman_impairs_both_directions_and_published_ports() {
    with_project(&PODMAN, |project| check(project));
}

fn check(project: &Project) {
    project.client("network create --subnet=10.61.1.0/24 front");
    project.client("network create --subnet=10.61.2.0/24 back");
    project.run_with(
        "db",
        "us",
        "--network=back --publish=17000:7000 --publish=17000:7000/udp",
    );
    project.run_with("api", "ap", "--network=front");
    project.client("network connect back api");
    project.run_with("web", "ap", "--network=front");
    let server = inside(project, "db", || TcpListener::bind("0.0.0.0:7000").unwrap());
    let mut early = connect(project, "api", &server);

    fs::write(project.folder().join("net.csv"), REGIONS).unwrap();
    let log = project.folder().join("log");
    let arguments = format!("apply net.csv --host-region eu {}", project.options());
    let mut apply = project.start(
        &arguments.split(' ').collect::<Vec<_>>(),
        File::create(&log).unwrap(),
    );
    // A connection that the engine relays is reset when the delays begin.
    wait_until("the reset", || early.0.write(&[]).is_err());
    wait_until("the delays", || {
        fs::read_to_string(&log).unwrap().contains("Ctrl-C")
    });

    check_machine(project, &server);
    check_peers(project, &server);
    let gap = "to `db` through a published port";
    assert!(!fs::read_to_string(&log).unwrap().contains(gap));
    // `web` shares no network with `db`, and has exited before anyone could ask it.
    drop(connect(project, "web", &server));
    project.client("kill web");
    kill(
        Pid::from_raw(apply.id().try_into().unwrap()),
        Signal::SIGINT,
    )
    .unwrap();
    let code = apply.wait().unwrap().code();
    let log = fs::read_to_string(&log).unwrap();
    assert!(
        code == Some(1) && log.contains(&format!("`web` sent packets {gap}")),
        "{log}"
    );
    assert!(!log.contains("`api` sent"), "{log}");

    let devices = inside(project, "api", || {
        fs::read_to_string("/proc/thread-self/net/dev").unwrap()
    });
    assert!(!devices.contains("lh"), "{devices}");
    let (client, accepted) = connect(project, "api", &server);
    assert_delay(0, || pass(&client, &accepted));
}

fn check_machine(project: &Project, server: &TcpListener) {
    let client = TcpStream::connect("127.0.0.1:17000").unwrap();
    let (mut accepted, _) = server.accept().unwrap();
    assert_delay(30, || pass(&client, &accepted));
    assert_delay(60, || pass(&accepted, &client));

    let api = inside(project, "api", udp);
    let host = udp();
    for gateway in [GATEWAY, "10.61.2.1"] {
        let to_host = (
            gateway.parse::<IpAddr>().unwrap(),
            host.local_addr().unwrap().port(),
        );
        api.send_to(b"x", to_host).unwrap();
        let (_, to_api) = host.recv_from(&mut [0]).unwrap();
        assert_delay(90, || {
            _ = host
                .send_to(b"x", to_api)
                .and_then(|_| api.recv(&mut [0]))
                .unwrap();
        });
    }

    longhaul(project, "partition host db --one-way");
    (&client).write_all(b"x").unwrap();
    accepted.set_read_timeout(Some(SILENCE)).unwrap();
    assert!(
        accepted.read(&mut [0]).is_err(),
        "a write has crossed the cut"
    );
    pass(&accepted, &client);
    longhaul(project, "heal");
    longhaul(project, "set host db --delay 35ms");
    let status = longhaul(project, "status -v");
    assert!(
        status.contains("host → db") && !status.contains("db → host"),
        "{status}"
    );
    // Probes of the machine are lost in both directions.
    longhaul(project, "set host api --both --loss 30%");
    longhaul(
        project,
        "measure --probes 200 --interval 2ms --tolerance 0%,30ms",
    );
    longhaul(project, "set --clear");
}

fn check_peers(project: &Project, server: &TcpListener) {
    longhaul(project, "set host * --both --loss 100%");
    let (client, mut accepted) = connect(project, "api", server);
    assert_delay(10, || pass(&client, &accepted));
    assert_delay(20, || pass(&accepted, &client));

    let api = inside(project, "api", udp);
    let db = inside(project, "db", || UdpSocket::bind("0.0.0.0:7000").unwrap());
    db.set_read_timeout(api.read_timeout().unwrap()).unwrap();
    api.connect((GATEWAY, 17_000)).unwrap();
    assert_delay(30, || {
        api.send(b"x").unwrap();
        db.send_to(b"x", db.recv_from(&mut [0]).unwrap().1).unwrap();
        api.recv(&mut [0]).unwrap();
    });

    longhaul(project, "set --clear");
    longhaul(project, "set api db --loss 100%");
    (&client).write_all(b"x").unwrap();
    accepted.set_read_timeout(Some(SILENCE)).unwrap();
    assert!(
        accepted.read(&mut [0]).is_err(),
        "a write has crossed the cut"
    );
    longhaul(project, "set --clear");
}

fn longhaul(project: &Project, arguments: &str) -> String {
    let mut command = project.command(env!("CARGO_BIN_EXE_longhaul"));
    command
        .args(arguments.split(' '))
        .args(project.options().split(' '));
    assert_exit(&command.output().unwrap(), 0).0
}

/// Runs `open` in the network of a container.
fn inside<T: Send + 'static>(project: &Project, service: &str, open: fn() -> T) -> T {
    let pid = project.client(&format!("inspect --format={{{{.State.Pid}}}} {service}"));
    let network = File::open(format!("/proc/{pid}/ns/net")).unwrap();
    let thread = std::thread::spawn(move || {
        setns(network, CloneFlags::CLONE_NEWNET).unwrap();
        open()
    });
    thread.join().unwrap()
}

fn udp() -> UdpSocket {
    let socket = UdpSocket::bind("0.0.0.0:0").unwrap();
    socket
        .set_read_timeout(Some(Duration::from_secs(30)))
        .unwrap();
    socket
}

/// Returns both ends of a connection from a container to the published port.
fn connect(project: &Project, service: &str, server: &TcpListener) -> (TcpStream, TcpStream) {
    let client = inside(project, service, || {
        TcpStream::connect((GATEWAY, 17_000)).unwrap()
    });
    (client, server.accept().unwrap().0)
}

fn pass(mut from: &TcpStream, mut to: &TcpStream) {
    from.set_nodelay(true).unwrap();
    to.set_read_timeout(Some(Duration::from_secs(30))).unwrap();
    from.write_all(b"x").unwrap();
    to.read_exact(&mut [0]).unwrap();
}

/// Asserts that `send` is never faster than the delay, and at best less than 10 ms slower.
fn assert_delay(ms: u128, send: impl Fn()) {
    wait_until(&format!("a delay of {ms} ms"), || {
        let start = Instant::now();
        send();
        let elapsed = start.elapsed().as_millis();
        assert!(elapsed >= ms, "{elapsed} ms instead of {ms}");
        elapsed < ms + 10
    });
}
