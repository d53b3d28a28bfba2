//! Two connected network namespaces with a redirect into a delay line, isolated from the host.
//!
//! Each test re-executes its own binary in new namespaces, as root or as an ordinary user, and runs
//! its body there.

use std::collections::BTreeMap;
use std::fs::File;
use std::net::UdpSocket;
use std::process::{Command, Stdio};
use std::time::Duration;

use longhaul_core::units::Delay;
use longhaul_harness::{Holder, namespaces, root_or_skip};
use longhaul_shaping::{Impairment, PacketSelector};
use longhaul_tc::line::{DelayLine, LineConfig};
use nix::sched::{CloneFlags, setns};

/// Timeout for any wait in a test.
const TIMEOUT: Duration = Duration::from_secs(30);

/// The user that a test runs as.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum User {
    /// Root on the host, in a new network namespace.
    Root,
    /// An unprivileged user, in new user and network namespaces.
    Ordinary,
}

/// Runs `body` of the calling test in new namespaces as `user`.
pub(crate) fn inside(user: User, body: impl FnOnce()) {
    match user {
        User::Ordinary => namespaces::run_as_ordinary_user(body),
        User::Root if root_or_skip() => namespaces::run(&["--net"], body),
        User::Root => {}
    }
}

/// Two network namespaces: the current one (the near side) with `eth0`, `lh0` and `lh1`, and
/// another (the far side) at the other end of `eth0`.
///
/// Packets to `10.77.0.2`, `10.77.0.3` and their IPv6 equivalents are redirected; those to `.4` are
/// not.
pub(crate) struct Lab {
    far: Holder,
}

impl Lab {
    /// Creates the peer namespace (the far side) and connects it to the current one (the near
    /// side).
    pub(crate) fn new() -> Self {
        let lab = Self {
            far: Holder::network(),
        };
        lab.near_side();
        lab.far_side();
        lab
    }

    fn near_side(&self) {
        let far = self.far.id();
        run("ip link set lo up");
        run(&format!(
            "ip link add eth0 address 02:00:00:00:00:01 type veth peer name eth0 netns {far} address 02:00:00:00:00:02"
        ));
        run("ip link add lh0 type veth peer name lh1");
        for device in ["lh0", "lh1"] {
            run(&format!(
                "ip link set {device} addrgenmode none arp off mtu 65535 up"
            ));
        }
        run("ip link set eth0 addrgenmode none up");
        run("ip address add 10.77.0.1/24 dev eth0");
        run("ip address add fd77::1/64 dev eth0 nodad");
        run("tc qdisc add dev eth0 clsact");
        for host in 2..=4 {
            run(&format!(
                "ip neighbour add 10.77.0.{host} lladdr 02:00:00:00:00:02 dev eth0"
            ));
            run(&format!(
                "ip neighbour add fd77::{host} lladdr 02:00:00:00:00:02 dev eth0"
            ));
        }
        let redirect = "action mirred egress redirect dev lh0";
        for host in 2..=3 {
            run(&format!(
                "tc filter add dev eth0 egress protocol ip prio 10 u32 match ip dst 10.77.0.{host} {redirect}"
            ));
            run(&format!(
                "tc filter add dev eth0 egress protocol ipv6 prio 11 u32 match ip6 dst fd77::{host}/128 {redirect}"
            ));
        }
    }

    fn far_side(&self) {
        self.run_far("ip link set lo up");
        self.run_far("ip link set eth0 addrgenmode none up");
        for host in 2..=4 {
            self.run_far(&format!("ip address add 10.77.0.{host}/24 dev eth0"));
            self.run_far(&format!("ip address add fd77::{host}/64 dev eth0 nodad"));
        }
        self.run_far("ip neighbour add 10.77.0.1 lladdr 02:00:00:00:00:01 dev eth0");
        self.run_far("ip neighbour add fd77::1 lladdr 02:00:00:00:00:01 dev eth0");
    }

    /// Returns the command line that runs `command` in the peer namespace.
    pub(crate) fn far_args(&self, command: &str) -> Vec<String> {
        let args = format!("nsenter --net={} {command}", self.far.path());
        args.split_whitespace().map(str::to_owned).collect()
    }

    /// Runs a command in the peer namespace.
    pub(crate) fn run_far(&self, command: &str) -> String {
        run(&self.far_args(command).join(" "))
    }

    /// Calls `open` with `address` in the peer namespace.
    pub(crate) fn far<T: Send + 'static>(&self, address: &str, open: fn(&str) -> T) -> T {
        let namespace = self.far.path();
        let address = address.to_owned();
        std::thread::spawn(move || {
            setns(File::open(namespace).unwrap(), CloneFlags::CLONE_NEWNET).unwrap();
            open(&address)
        })
        .join()
        .unwrap()
    }

    /// Binds a UDP socket in the peer namespace.
    pub(crate) fn far_socket(&self, address: &str) -> UdpSocket {
        let socket = self.far(address, |address| UdpSocket::bind(address).unwrap());
        socket.set_read_timeout(Some(TIMEOUT)).unwrap();
        socket
    }

    /// Returns a socket in the current namespace that is connected to `to`.
    pub(crate) fn sender(to: &UdpSocket) -> UdpSocket {
        let to = to.local_addr().unwrap();
        let socket = UdpSocket::bind(if to.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" }).unwrap();
        socket.connect(to).unwrap();
        socket
    }
}

/// Runs a command, asserts that it succeeds, and returns its standard output.
pub(crate) fn run(command: &str) -> String {
    let argv: Vec<&str> = command.split_whitespace().collect();
    let output = Command::new(argv[0])
        .args(&argv[1..])
        .stdin(Stdio::null())
        .output()
        .unwrap_or_else(|error| panic!("cannot run `{command}`: {error}"));
    let (stdout, stderr) = (
        String::from_utf8_lossy(&output.stdout),
        String::from_utf8_lossy(&output.stderr),
    );
    assert!(
        output.status.success(),
        "`{command}`: {}\n{stdout}{stderr}",
        output.status
    );
    stdout.into_owned()
}

/// Starts a delay line with the given prefixes and delays in milliseconds.
pub(crate) fn line(paths: &[(&str, u64)]) -> DelayLine {
    let line = DelayLine::start(&LineConfig::default()).unwrap();
    line.set_paths(&table(paths)).unwrap();
    line
}

/// Builds a path table from prefixes and delays in milliseconds.
pub(crate) fn table(paths: &[(&str, u64)]) -> BTreeMap<PacketSelector, Impairment> {
    paths
        .iter()
        .map(|(net, ms)| {
            (
                net.parse().unwrap(),
                Impairment::delay(Delay::from_millis(*ms)),
            )
        })
        .collect()
}

/// Waits until `condition` holds. Panics after [`TIMEOUT`].
#[track_caller]
pub(crate) fn until(what: &str, condition: impl FnMut() -> bool) {
    longhaul_harness::wait_within(TIMEOUT, what, condition);
}
