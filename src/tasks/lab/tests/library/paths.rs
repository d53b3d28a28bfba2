//! Tests of impairments, partitions and verification.

use std::fs;
use std::io::ErrorKind;
use std::panic::catch_unwind;

use longhaul_harness::{accuracy, programs};
use longhaul_harness::{skip_without_namespaces, uninterrupted};
use longhaul_lab::{Impairment, Lab, Verdict};

use crate::{TIMEOUT, builder, ms, two_nodes};

/// Asserts that `ping` measures a round trip of about `millis` milliseconds between the two nodes.
#[track_caller]
fn assert_round_trip(lab: &Lab, from: &str, to: &str, millis: f64) {
    accuracy::assert_round_trip(&format!("{from} to {to}"), millis, || {
        let mut ping = lab.node(from).command(programs::require("ping"));
        let output = ping.args(accuracy::PING_BATCH).arg(to).output().unwrap();
        String::from_utf8(output.stdout).unwrap()
    });
}

/// Returns `true` if `from` can reach `to`, which shows as a refused connection to a closed TCP
/// port rather than a timeout.
fn reaches(lab: &Lab, from: &str, to: &str, is_expected: bool) -> bool {
    let timeout = if is_expected { TIMEOUT } else { ms(300) };
    match lab
        .node(from)
        .tcp_connect_timeout(to, 22, timeout)
        .unwrap_err()
        .kind()
    {
        ErrorKind::ConnectionRefused => true,
        ErrorKind::TimedOut => false,
        other => panic!("{other}"),
    }
}

#[test]
fn matrix_file_sets_each_direction() {
    skip_without_namespaces!();
    longhaul_harness::with_environment(|| {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("net.csv");
        fs::write(&file, ",a,b,c\na,0,20,50\nb,40,0,30\nc,50,30,0\n").unwrap();
        let lab = builder()
            .file(&file)
            .delay("b", "c", ms(25))
            .start()
            .unwrap();
        assert_round_trip(&lab, "a", "b", 60.0);
        assert_round_trip(&lab, "c", "b", 50.0);

        let verification = lab.verify().unwrap();
        verification.assert_pass();
        let intended: Vec<u128> = verification
            .paths()
            .iter()
            .map(|path| path.intended.as_millis())
            .collect();
        assert_eq!(intended, [20, 50, 40, 25, 50, 25]);
        assert!(
            verification
                .paths()
                .iter()
                .all(|path| path.measured >= Some(path.intended))
        );
    });
}

#[test]
fn heal_keeps_impairments_and_reset_removes_them() {
    skip_without_namespaces!();
    longhaul_harness::with_environment(|| {
        let lab = builder()
            .nodes(["a", "b", "c"])
            .delay("*", "*", ms(20))
            .start()
            .unwrap();
        lab.partition(["a"], ["b"]).unwrap();
        lab.impair("a", "b", &Impairment::new().delay(ms(35)).loss_percent(0.0))
            .unwrap();
        assert!(!reaches(&lab, "a", "b", false) && !reaches(&lab, "b", "a", false));
        assert!(reaches(&lab, "a", "c", true) && reaches(&lab, "c", "b", true));
        let verification = lab.verify().unwrap();
        verification.assert_pass();
        assert_eq!(verification.paths()[0].measured, None);

        lab.heal().unwrap();
        assert_round_trip(&lab, "a", "b", 70.0);
        lab.reset().unwrap();
        assert_round_trip(&lab, "a", "b", 40.0);
    });
}

#[test]
fn partition_overrides_per_port_rules_and_uplinks() {
    skip_without_namespaces!();
    let file = "
apiVersion: longhaul/v1
regions: {all: [a, b, c]}
delays: {all: {all: 5ms}}
nodes: {a: {up: 100mbit}}
paths:
  - {to: b, except: ['tcp:22']}
  - {from: b, service: 'tcp:22', delay: 7ms}
";
    let lab = builder().yaml(file).start().unwrap();
    lab.partition(["a"], ["b"]).unwrap();
    assert!(!reaches(&lab, "a", "b", false) && !reaches(&lab, "b", "a", false));
    assert!(reaches(&lab, "a", "c", true));
    lab.heal().unwrap();
    assert!(reaches(&lab, "a", "b", true));
}

#[test]
fn one_way_impairment_leaves_reverse_path_unchanged() {
    skip_without_namespaces!();
    let lab = two_nodes(ms(5));
    let [paris, tokyo] = ["paris", "tokyo"].map(|name| {
        let socket = lab
            .node(name)
            .udp_socket_at((lab.node(name).ipv4(), 9))
            .unwrap();
        socket.set_read_timeout(Some(TIMEOUT)).unwrap();
        socket
    });
    lab.impair_one_way(
        "paris",
        "tokyo",
        &Impairment::new().duplicate_percent(100.0),
    )
    .unwrap();
    for (sender, receiver, expected) in [(&paris, &tokyo, [1, 1]), (&tokyo, &paris, [1, 2])] {
        for byte in [1, 2] {
            sender
                .send_to(&[byte], receiver.local_addr().unwrap())
                .unwrap();
        }
        let mut received = [0; 2];
        for byte in received.chunks_mut(1) {
            uninterrupted(|| receiver.recv(byte)).unwrap();
        }
        assert_eq!(received, expected);
    }
}

#[test]
fn all_impairment_setters_are_accepted() {
    skip_without_namespaces!();
    let all = Impairment::new()
        .delay(ms(10))
        .jitter(ms(1))
        .loss_percent(100.0 / 3.0)
        .duplicate_percent(0.1)
        .corrupt_percent(0.1)
        .reorder_percent(1.0);
    let lab = two_nodes(ms(5));
    lab.impair("paris", "tokyo", &all).unwrap();
    lab.reset().unwrap();
    let link = Impairment::new()
        .rate_bits_per_second(80_000)
        .with("queue", "pie limit 50");
    lab.impair("paris", "tokyo", &link).unwrap();

    // A ping of 1,000 bytes takes 100 ms in each direction at that rate.
    let mut ping = lab.node("paris").command(programs::require("ping"));
    let output = ping
        .args(["-c", "1", "-W", "30", "-s", "972", "tokyo"])
        .output()
        .unwrap();
    assert!(accuracy::minimum_round_trip(&String::from_utf8(output.stdout).unwrap()) >= 200.0);
}

#[test]
fn verify_detects_broken_path() {
    skip_without_namespaces!();
    longhaul_harness::with_environment(|| {
        let lab = two_nodes(ms(30));
        let tokyo = lab.node("tokyo").ipv4().to_string();
        let mut ip = lab.node("paris").command(programs::require("ip"));
        let wrong_neighbour = [
            "neigh",
            "replace",
            &tokyo,
            "lladdr",
            "02:00:00:00:00:99",
            "dev",
            "eth0",
        ];
        assert!(ip.args(wrong_neighbour).status().unwrap().success());

        let verification = lab.verify().unwrap();
        assert_eq!(verification.verdict(), Verdict::Fail);
        let panic = catch_unwind(|| verification.assert_pass()).unwrap_err();
        let message = panic.downcast_ref::<String>().unwrap();
        assert!(
            message.contains("paris → tokyo: FAIL, intended 30ms, 10 of 10 probes lost"),
            "{message}"
        );
    });
}
