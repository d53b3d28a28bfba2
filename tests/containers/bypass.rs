//! Tests of packets that bypass the delays. The mock engine has no events, and its containers
//! cannot be paused, so only the packets themselves can tell.

use std::fs;
use std::process::{Child, Command};

use super::ci::{DB, run, shop};
use super::engine::Engine;
use super::{in_own_namespaces, wait_until};

const WEB: &str = "shop-web-1";

/// Starts a job whose test lasts until [`finish`] is called.
fn begin(engine: &Engine, options: &str) -> Child {
    let _ = fs::remove_file(engine.path("end"));
    let args = format!(
        "ci --compose compose.yaml --matrix regions.csv --split-rtt halves --tolerance 0%,50ms --require-traffic=no {options} -- sh -c"
    );
    let mut args: Vec<&str> = args.split_whitespace().collect();
    args.push("echo runs; while [ -e up ] && [ ! -e end ]; do sleep 0.1; done");
    let job = engine.begin(&args);
    engine.wait_for_output("out", "runs");
    job
}

/// Ends the test, asserts that the job exits with `code`, and returns its messages.
fn finish(engine: &Engine, mut job: Child, code: i32) -> String {
    engine.write("end", "");
    let status = job.wait().unwrap();
    let messages = fs::read_to_string(engine.path("err")).unwrap();
    assert_eq!(status.code(), Some(code), "{messages}");
    messages
}

/// Sends a single ping, and returns its round-trip time in milliseconds.
fn ping_once(engine: &Engine, from: &str, address: &str) -> f64 {
    let output = engine.run_in(from, &format!("ping -n -c 1 -W 20 {address}"));
    let (_, time) = output.split_once("time=").expect(&output);
    time.split(' ').next().unwrap().parse().unwrap()
}

fn ping_from_machine(address: &str) {
    let ping = Command::new("ping").args(["-c", "1", address]).output();
    assert!(ping.unwrap().status.success());
}

fn send_datagram(engine: &Engine, from: &str, address: &str, port: u16) {
    engine.run_in(from, &format!("bash -c echo>/dev/udp/{address}/{port}"));
}

#[test]
fn undelayed_packets_are_counted_by_peer() {
    in_own_namespaces(|| {
        let mut engine = shop();
        engine.start("brief", "10.77.0.7", &[]);
        let job = begin(&engine, "");
        let other = [
            ("com.docker.compose.project", "e2e"),
            ("longhaul.region", "eu"),
        ];
        engine.start("other", "10.77.0.8", &other);
        engine.start("plain", "10.77.0.9", &[]);
        ping_once(&engine, "other", "10.77.0.4");
        ping_once(&engine, WEB, "10.77.0.9");
        ping_from_machine("10.77.0.4");
        send_datagram(&engine, "brief", "10.77.0.3", 9);
        engine.stop("brief");
        engine.run_in("shop-db-1", "ip address add 10.77.0.100/24 dev eth0");
        engine.run_in("shop-db-1", "ip address add fd00::4/64 dev eth0 nodad");
        engine.run_in(WEB, "ip address add fd00::2/64 dev eth0 nodad");
        ping_once(&engine, WEB, "10.77.0.100");
        ping_once(&engine, WEB, "fd00::4");
        let messages = finish(&engine, job, 2);
        for expected in [
            "`db` exchanged 2 packets without delays with `other` of another project; give that container the labels `longhaul.project: shop`",
            "`web-1` exchanged 2 packets without delays with `plain`; give that container the label",
            "`db` exchanged 2 packets without delays with this machine; add `--host-region REGION`",
            "`web-2` exchanged 1 packet without delays with",
            "`web-1` sent 1 packet without delays to 10.77.0.100 at `db`",
            "`web-1` sent 1 packet without delays to fd00::4 at `db`",
        ] {
            assert!(messages.contains(expected), "{expected}\n{messages}");
        }
    });
}

#[test]
fn intended_and_incidental_packets_are_no_gaps() {
    in_own_namespaces(|| {
        let mut engine = shop();
        let job = begin(&engine, "");
        engine.start(
            "init",
            "10.77.0.7",
            &[("com.docker.compose.project", "shop")],
        );
        engine.start("silent", "10.77.0.8", &[]);
        engine.start("left-out", "10.77.0.9", &[("longhaul.region", "none")]);
        ping_once(&engine, "left-out", "10.77.0.4");
        ping_once(&engine, WEB, "127.0.0.1");
        ping_from_machine("10.77.0.8");
        engine.run_in(WEB, "ip route add default via 10.77.0.1");
        engine.run_in(
            WEB,
            "ip neighbour add 10.77.0.99 lladdr 02:00:00:00:00:99 dev eth0",
        );
        // DNS, a routed packet, one that the bridge floods, and multicast.
        for (address, port) in [
            ("10.77.0.1", 53),
            ("192.0.2.1", 9),
            ("10.77.0.99", 9),
            ("224.0.0.251", 9),
        ] {
            send_datagram(&engine, WEB, address, port);
        }
        let messages = finish(&engine, job, 0);
        assert!(messages.contains("to 224.0.0.251; multicast"), "{messages}");

        engine.stop("init");
        let job = begin(&engine, "--host-region none");
        ping_from_machine("10.77.0.4");
        let printed = String::from_utf8(engine.run(&["partition", "db"]).stdout).unwrap();
        assert!(
            printed.contains("published ports bypasses the partition"),
            "{printed}"
        );
        finish(&engine, job, 0);
    });
}

/// Returns the value of a counter in a container's kernel.
fn counter(engine: &Engine, container: &str, name: &str) -> u32 {
    let output = engine.run_in(container, &format!("nstat -asz {name}"));
    let mut words = output.split_whitespace().skip_while(|word| *word != name);
    words.nth(1).unwrap().parse().unwrap()
}

#[test]
fn packets_wait_for_the_delays_of_a_starting_container() {
    in_own_namespaces(|| {
        let mut engine = shop();
        let job = begin(&engine, "");
        engine.start("shop-db-1", "10.77.0.7", &DB);
        assert!(ping_once(&engine, WEB, "10.77.0.7") >= 60.0);

        run(&engine, "set web-1 db --loss 100%", 0);
        engine.write("busy", "");
        engine.start("shop-db-1", "10.77.0.8", &DB);
        send_datagram(&engine, WEB, "10.77.0.8", 9);
        send_datagram(&engine, "shop-web-2", "10.77.0.8", 9);
        assert_eq!(counter(&engine, "shop-db-1", "UdpNoPorts"), 0);
        fs::remove_file(engine.path("busy")).unwrap();
        wait_until("the datagram arrives", || {
            counter(&engine, "shop-db-1", "UdpNoPorts") > 0
        });
        ping_once(&engine, "shop-web-2", "10.77.0.8");
        assert_eq!(counter(&engine, "shop-db-1", "UdpNoPorts"), 1);
        finish(&engine, job, 0);
    });
}

#[test]
fn cuts_cover_multicast_and_floating_addresses() {
    in_own_namespaces(|| {
        let engine = shop();
        let job = begin(&engine, "");
        engine.run_in("shop-db-1", "ip address add 10.77.0.100/24 dev eth0");
        engine.run_in(WEB, "ip route add default dev eth0");
        for (change, arrived) in [("set eu us --loss 100%", 0), ("set --clear", 1)] {
            run(&engine, change, 0);
            send_datagram(&engine, WEB, "224.0.0.1", 9);
            send_datagram(&engine, WEB, "10.77.0.100", 9);
            for name in ["UdpIgnoredMulti", "UdpNoPorts"] {
                assert_eq!(counter(&engine, "shop-db-1", name), arrived, "{name}");
            }
        }
        finish(&engine, job, 2);
    });
}

#[test]
fn packets_of_a_container_that_was_never_listed_are_reported() {
    in_own_namespaces(|| {
        let mut engine = shop();
        let job = begin(&engine, "");
        engine.write("busy", "");
        engine.start("shop-db-2", "10.77.0.7", &DB);
        send_datagram(&engine, "shop-db-2", "10.77.0.2", 9);
        engine.stop("shop-db-2");
        fs::remove_file(engine.path("busy")).unwrap();
        let messages = finish(&engine, job, 2);
        assert!(
            messages.contains("`web-1` missed 1 packet from `10.77.0.7`"),
            "{messages}"
        );
    });
}

#[test]
fn no_packets_are_held_after_the_job_is_killed() {
    in_own_namespaces(|| {
        let mut engine = shop();
        let mut job = begin(&engine, "");
        job.kill().unwrap();
        job.wait().unwrap();
        engine.assert_clean();
        engine.start("plain", "10.77.0.9", &[]);
        ping_once(&engine, "plain", "10.77.0.4");
    });
}

#[test]
fn event_stream_continues_after_its_last_event() {
    in_own_namespaces(|| {
        let mut engine = shop();
        engine.write("streams", "");
        let job = begin(&engine, "");
        engine.start("shop-db-1", "10.77.0.7", &DB);
        engine.wait_for_output("streams", "noon\n7.000000002\n");
        engine.wait_for_output(
            "err",
            "`db` had its network delays in place before its first packet",
        );
        finish(&engine, job, 0);
    });
}
