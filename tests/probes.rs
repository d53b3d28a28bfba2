//! The ICMP prober in unprivileged namespaces on a bridge, checked with `ip`, `tc` and `ping`.
#![allow(clippy::unwrap_used)]

#[path = "support/bridged_nodes.rs"]
mod bridged_nodes;
#[path = "support/garbage.rs"]
mod garbage;

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use bridged_nodes::{Bridged, in_own_namespaces, order, probe, v4, v6};
use longhaul_core::units::{Delay, Rtt, Span};
use longhaul_measure::{
    IcmpProber, ProbeError, ProbeReport, ProbeRequest, ProbeSample, Prober, StopSignal,
    TimestampSource, collect,
};

/// An upper bound for the delay of paths that are not slowed on purpose.
const MAX_DELAY: Delay = Delay::from_millis(50);

/// Returns the shortest one-way delay of a path.
fn fastest(samples: &[ProbeSample], from: usize, to: usize) -> Delay {
    let path = samples
        .iter()
        .filter(|one| (one.from, one.to) == (from, to));
    path.filter_map(|sample| sample.one_way).min().unwrap()
}

fn assert_complete(reports: &[Option<ProbeReport>], probes: u32) -> Vec<ProbeSample> {
    let collected = collect(reports, probes);
    assert_eq!(
        (
            collected.duplicates,
            collected.backwards,
            collected.unexpected
        ),
        (0, 0, 0)
    );
    let nodes = reports.len();
    assert_eq!(
        collected.samples.len(),
        nodes * (nodes - 1) * probes as usize
    );
    for sample in &collected.samples {
        let (one_way, rtt) = (
            sample.one_way.expect("arrived"),
            sample.rtt.expect("answered"),
        );
        assert!(
            one_way > Delay::ZERO && one_way.as_nanos() <= rtt.as_nanos(),
            "{sample:?}"
        );
    }
    // A stall can delay any probe, but not all of a path.
    for sample in &collected.samples {
        let fastest = fastest(&collected.samples, sample.from, sample.to);
        assert!(fastest < MAX_DELAY, "{fastest}: {sample:?}");
    }
    for report in reports.iter().flatten() {
        assert_eq!(
            (report.stamps, report.user_stamped, report.refused),
            (TimestampSource::Kernel, 0, 0)
        );
    }
    collected.samples
}

fn every_path_is_measured(nodes: usize, address: fn(usize) -> IpAddr) {
    let lab = Bridged::build(nodes);
    let order = order(nodes, address, 4, Span::from_millis(5));
    let all_nodes: Vec<usize> = (0..nodes).collect();
    let begin = Instant::now();
    let reports = lab.measure(&all_nodes, &order);
    assert_complete(&reports, 4);
    // No probe was lost, so no prober waited for its grace period, which is much longer.
    assert!(begin.elapsed() < Duration::from_secs(20));
}

#[test]
fn every_path_is_measured_over_ipv4() {
    in_own_namespaces(|| {
        every_path_is_measured(5, v4);
    });
}

#[test]
fn every_path_is_measured_over_ipv6() {
    in_own_namespaces(|| {
        every_path_is_measured(4, v6);
    });
}

/// Each run takes two seconds, as one stall of the machine can delay most probes of a short run.
#[test]
fn probes_are_sent_on_schedule() {
    in_own_namespaces(|| {
        let lab = Bridged::build(3);
        for address in [v4, v6] {
            let order = order(3, address, 100, Span::from_millis(20));
            for report in lab.measure(&[0, 1, 2], &order) {
                let report = report.unwrap();
                assert!(report.sent.len() >= 200, "{}", report.sent.len());
                let lateness = report.lateness.unwrap();
                assert!(lateness.p50 < Span::from_millis(50), "{lateness:?}");
            }
        }
    });
}

#[test]
fn measures_mixed_address_families() {
    in_own_namespaces(|| {
        every_path_is_measured(4, |node| if node % 2 == 0 { v4(node) } else { v6(node) });
    });
}

#[test]
fn absent_node_counts_as_lost() {
    in_own_namespaces(|| {
        let lab = Bridged::build(4);
        lab.nodes[2].run("ip link set eth0 down");
        // Node 3 is up but runs no prober. Its kernel still answers.
        let reports = lab.measure(&[0, 1], &order(4, v4, 3, Span::from_millis(5)));
        let collected = collect(&reports, 3);
        assert_eq!(collected.samples.len(), 4 * 3 * 3);
        for sample in &collected.samples {
            let seen = (sample.one_way.is_some(), sample.rtt.is_some());
            let expected = match (sample.from, sample.to) {
                (0, 1) | (1, 0) => (true, true),
                (0 | 1, 3) => (false, true),
                _ => (false, false),
            };
            assert_eq!(seen, expected, "{sample:?}");
        }
    });
}

#[test]
fn loss_is_reported_per_direction() {
    in_own_namespaces(|| {
        let lab = Bridged::build(2);
        // Redirect IP packets from node 0 to node 1 into a dead-end link. ARP still passes.
        lab.nodes[0].run("ip link add sink type veth peer name drain");
        lab.nodes[0].run("ip link set sink up");
        lab.nodes[0].run("ip link set drain up");
        lab.nodes[0].run("tc qdisc add dev eth0 clsact");
        lab.nodes[0].run(&format!(
            "tc filter add dev eth0 egress protocol ip u32 match ip dst {}/32 action mirred egress redirect dev sink",
            v4(1)
        ));
        let samples = collect(
            &lab.measure(&[0, 1], &order(2, v4, 3, Span::from_millis(5))),
            3,
        )
        .samples;
        for sample in &samples {
            // Requests and replies from node 0 are dropped, but requests from node 1 still reach
            // node 0.
            assert_eq!(
                (sample.one_way.is_some(), sample.rtt),
                (sample.from == 1, None),
                "{sample:?}"
            );
            assert!(sample.sent_ns > 0);
        }
    });
}

#[test]
fn unroutable_probes_count_as_send_failures() {
    in_own_namespaces(|| {
        let lab = Bridged::build(1);
        let nowhere = |node| {
            if node == 0 {
                v4(0)
            } else {
                IpAddr::from([203, 0, 113, 1])
            }
        };
        let reports = lab.measure(&[0], &order(2, nowhere, 3, Span::from_millis(1)));
        let report = reports[0].as_ref().unwrap();
        assert_eq!((report.sent.len(), report.refused), (3, 3));
        let unroutable = report.first_refusal.as_ref().unwrap().unroutable;
        assert_eq!(unroutable, "203.0.113.1".parse().ok());
        assert!(
            report
                .first_refusal
                .as_ref()
                .unwrap()
                .message
                .starts_with("203.0.113.1: Network is unreachable")
        );
    });
}

#[test]
fn round_trips_agree_with_ping() {
    in_own_namespaces(|| {
        let lab = Bridged::build(2);
        let samples = assert_complete(
            &lab.measure(&[0, 1], &order(2, v4, 20, Span::from_millis(5))),
            20,
        );
        let text = lab.nodes[0].run(&format!("ping -q -c 20 -i 0.01 {}", v4(1)));
        let pinged_ms: f64 = text
            .rsplit("= ")
            .next()
            .unwrap()
            .split('/')
            .nth(1)
            .unwrap()
            .parse()
            .unwrap();
        let mut rtts: Vec<Rtt> = samples
            .iter()
            .filter(|sample| sample.from == 0)
            .filter_map(|sample| sample.rtt)
            .collect();
        rtts.sort_unstable();
        let ratio = rtts[rtts.len() / 2].as_millis_f64() / pinged_ms;
        assert!(
            (0.1..10.0).contains(&ratio),
            "median {} against {pinged_ms} ms of ping",
            rtts[rtts.len() / 2]
        );
    });
}

#[test]
fn delay_includes_wait_in_egress_queue() {
    in_own_namespaces(|| {
        let lab = Bridged::build(2);
        lab.nodes[0].run(&format!("tc qdisc add dev eth0 root {SLOW_QUEUE}"));
        assert_queued(&lab, "eth0");
    });
}

#[test]
fn delay_includes_wait_in_queue_after_redirect() {
    in_own_namespaces(|| {
        let lab = Bridged::build(2);
        // The timestamp must be taken before the redirect. The redirected copy has no socket, so
        // the kernel does not timestamp it again; unit tests cover the order of several timestamps.
        lab.nodes[0].run("ip link add lh0 type ifb");
        lab.nodes[0].run("ip link set lh0 up");
        lab.nodes[0].run(&format!("tc qdisc add dev lh0 root {SLOW_QUEUE}"));
        lab.nodes[0].run("tc qdisc add dev eth0 clsact");
        let (to, redirect) = (v4(1), "action mirred egress redirect dev lh0");
        lab.nodes[0].run(&format!(
            "tc filter add dev eth0 egress protocol ip u32 match ip dst {to}/32 {redirect}"
        ));
        assert_queued(&lab, "lh0");
    });
}

/// A slow qdisc. A probe has 74 bytes with its Ethernet header, so it takes 9 ms at 64 kbit/s.
const SLOW_QUEUE: &str = "tbf rate 64kbit burst 200 limit 100000";

/// Asserts that a measurement from node 0 to node 1 includes the time that packets wait in the slow
/// queue of `device`.
fn assert_queued(lab: &Bridged, device: &str) {
    // A probe every 2 ms plus the replies to node 1 grow the queue to ten packets or more.
    let samples =
        assert_all_arrived(&lab.measure(&[0, 1], &order(2, v4, 10, Span::from_millis(2))));
    let [outbound, inbound] =
        [0, 1].map(|from| samples.iter().rfind(|sample| sample.from == from).unwrap());
    let waited = outbound.one_way.unwrap();
    assert!(
        (Delay::from_millis(30)..Delay::from_millis(400)).contains(&waited),
        "{waited}"
    );
    assert!(
        fastest(&samples, 1, 0) < MAX_DELAY,
        "the other direction has no queue"
    );
    assert!(
        inbound.rtt.unwrap().as_nanos() > 30_000_000,
        "its answers have"
    );
    let summary = lab.nodes[0].run(&format!("tc -s qdisc show dev {device}"));
    let queue = summary
        .split("qdisc ")
        .find(|part| part.starts_with("tbf"))
        .unwrap();
    assert!(
        queue.contains("dropped 0, overlimits") && !queue.contains("overlimits 0 "),
        "{summary}"
    );
}

fn assert_all_arrived(reports: &[Option<ProbeReport>]) -> Vec<ProbeSample> {
    assert!(
        reports
            .iter()
            .flatten()
            .all(|report| report.stamps == TimestampSource::Kernel)
    );
    let samples = collect(reports, 10).samples;
    assert!(
        samples.iter().all(|sample| sample.one_way.is_some()),
        "{samples:?}"
    );
    samples
}

#[test]
fn concurrent_measurements_do_not_mix() {
    in_own_namespaces(|| {
        let lab = Bridged::build(2);
        let first = order(2, v4, 10, Span::from_millis(2));
        let second = ProbeRequest {
            run: first.run + 1,
            ..first.clone()
        };
        let wait = lab.nodes[0].begin({
            let first = first.clone();
            move || {
                // Run a second prober in the same namespace, which a new thread inherits.
                let other = std::thread::spawn(move || probe(&second).unwrap());
                (probe(&first).unwrap(), other.join().unwrap())
            }
        });
        let peer = probe_as(&lab, 1, &first);
        let (report, foreign) = wait();
        assert_complete(&[Some(report), Some(peer)], 10);
        assert_eq!((foreign.received.len(), foreign.duplicates), (0, 0));
        assert!(
            foreign.sent.iter().all(|sent| sent.rx_ns.is_some()),
            "the kernel answers every run"
        );
    });
}

/// Runs `ping` throughout, with packets that have the size and magic number of probes.
#[test]
fn unrelated_pings_are_not_counted() {
    in_own_namespaces(|| {
        let lab = Bridged::build(2);
        let order = order(2, v4, 20, Span::from_millis(5));
        let mut pings: Vec<std::process::Child> = Vec::new();
        for (from, to) in [(0, 1), (1, 0)] {
            let args = format!("-q -n -i 0.002 -s 32 -p 4c485042 {}", v4(to));
            pings.push(lab.nodes[from].begin(move || {
                std::process::Command::new("ping")
                    .args(args.split(' '))
                    .stdout(std::process::Stdio::null())
                    .spawn()
                    .unwrap()
            })());
        }
        let reports = lab.measure(&[0, 1], &order);
        for mut ping in pings {
            assert!(
                ping.try_wait().unwrap().is_none(),
                "it has been pinging all the time"
            );
            ping.kill().unwrap();
            ping.wait().unwrap();
        }
        assert_complete(&reports, 20);
    });
}

/// Only the kernel answers echo requests; the prober just listens.
#[test]
fn prober_does_not_send_echo_replies() {
    in_own_namespaces(|| {
        let lab = Bridged::build(2);
        lab.nodes[1].run("sysctl -q -w net.ipv4.icmp_echo_ignore_all=1");
        let reports = lab.measure(&[0, 1], &order(2, v4, 5, Span::from_millis(2)));
        for sample in collect(&reports, 5).samples {
            assert!(sample.one_way.is_some(), "{sample:?}");
            assert_eq!(sample.rtt.is_some(), sample.from == 1, "{sample:?}");
        }
    });
}

fn probe_as(lab: &Bridged, me: usize, order: &ProbeRequest) -> ProbeReport {
    let order = ProbeRequest {
        me,
        ..order.clone()
    };
    lab.nodes[me].begin(move || probe(&order).unwrap())()
}

#[test]
fn probes_one_thousand_peers() {
    in_own_namespaces(|| {
        let lab = Bridged::build(2);
        // Node 1 acts as all peers and as the gateway to them, because the kernel's neighbour table
        // is shared by all namespaces and holds only about 1,000 entries.
        let peer = |node: usize| match u16::try_from(node).unwrap().to_be_bytes() {
            [0, 0] => v4(0),
            [high, low] => [10, 10, high, low].into(),
        };
        lab.nodes[1].run("ip route add local 10.10.0.0/16 dev lo");
        lab.nodes[0].run("ip route add 10.10.0.0/16 via 10.9.0.2");
        let reports = lab.measure(&[0], &order(1_000, peer, 1, Span::from_millis(1)));
        let report = reports[0].as_ref().unwrap();
        assert_eq!(
            (report.sent.len(), report.refused, report.user_stamped),
            (999, 0, 0),
            "{:?}",
            report.first_refusal
        );
        assert_eq!(
            report
                .sent
                .iter()
                .filter(|sent| sent.rx_ns.is_none())
                .count(),
            0
        );
    });
}

/// Returns the peak resident memory of this process in bytes.
fn peak_memory() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let line = status
        .lines()
        .find_map(|line| line.strip_prefix("VmHWM:"))
        .unwrap();
    line.trim()
        .strip_suffix(" kB")
        .unwrap()
        .parse::<u64>()
        .unwrap()
        * 1_024
}

fn garbage_changes_nothing(address: fn(usize) -> IpAddr) {
    let lab = Bridged::build(3);
    let order = order(2, address, 60, Span::from_millis(10));
    let before = peak_memory();
    let stop = Arc::new(AtomicBool::new(false));
    let flooding = lab.nodes[2].begin({
        let (stop, run) = (Arc::clone(&stop), order.run);
        move || garbage::flood(run, [v4(2), v6(2)], &[address(0), address(1)], &stop)
    });
    let reports = lab.measure(&[0, 1], &order);
    stop.store(true, Ordering::Relaxed);
    let garbage = flooding();
    // The bound is low, because a busy machine sends little garbage during the second of probing.
    assert!(garbage > 100, "only {garbage} packets of garbage were sent");
    let collected = collect(&reports, 60);
    assert_eq!(
        (
            collected.duplicates,
            collected.backwards,
            collected.unexpected
        ),
        (0, 0, 0)
    );
    let answered: Vec<&ProbeSample> = collected
        .samples
        .iter()
        .filter(|sample| sample.rtt.is_some())
        .collect();
    // On a slow machine, a flood may fill a buffer. A probe may then be lost, but its delay must
    // never be wrong.
    assert!(
        answered.len() >= 60,
        "{} of 120 probes were answered beside {garbage} packets of garbage",
        answered.len()
    );
    for sample in answered {
        let rtt = sample.rtt.unwrap();
        assert!(rtt < Rtt::from_millis(500), "{sample:?}");
        assert!(sample.one_way.is_none_or(|one_way| one_way > Delay::ZERO && one_way.as_nanos() <= rtt.as_nanos()));
    }
    for report in reports.iter().flatten() {
        assert_eq!(
            (report.stamps, report.refused, report.sent.len()),
            (TimestampSource::Kernel, 0, 60)
        );
        assert!(report.received.len() <= 60 && report.received.iter().all(|probe| probe.from < 2));
    }
    let grown = peak_memory() - before;
    assert!(
        grown < 32 << 20,
        "{garbage} packets of garbage took {grown} bytes of memory"
    );
}

#[test]
fn malformed_ipv4_packets_do_not_affect_results() {
    in_own_namespaces(|| {
        garbage_changes_nothing(v4);
    });
}

#[test]
fn malformed_ipv6_packets_do_not_affect_results() {
    in_own_namespaces(|| {
        garbage_changes_nothing(v6);
    });
}

#[test]
fn stop_signal_ends_run_immediately() {
    in_own_namespaces(|| {
        let stop = StopSignal::new().unwrap();
        let mut far = order(2, v4, 1, Span::from_millis(1));
        far.start_realtime_ns += 3_600_000_000_000;
        let begin = Instant::now();
        let runner = std::thread::spawn({
            let stop = stop.clone();
            move || IcmpProber::new(stop).run(&far)
        });
        stop.stop();
        assert!(matches!(runner.join().unwrap(), Err(ProbeError::Stopped)));
        assert!(begin.elapsed() < Duration::from_secs(60));
    });
}

fn error_message(order: &ProbeRequest) -> String {
    probe(order).unwrap_err().to_string()
}

#[test]
fn rejects_invalid_requests() {
    in_own_namespaces(|| {
        let good = order(2, v4, 1, Span::from_millis(1));
        assert_eq!(
            error_message(&ProbeRequest {
                me: 2,
                ..good.clone()
            }),
            "the probe request is for node 2, but there are only 2 nodes"
        );
        let many = error_message(&ProbeRequest {
            probes: u32::MAX,
            ..good.clone()
        });
        assert_eq!(
            many,
            "the measurement would send 4294967296 probes from one node; at most 4000000 are allowed"
        );
        let alone = ProbeRequest {
            addresses: vec![v4(0)],
            probes: u32::MAX,
            ..good.clone()
        };
        assert_eq!(
            error_message(&alone),
            "the measurement would send 4294967296 probes from one node; at most 4000000 are allowed",
            "it has no peer, but its books would have more room than the machine"
        );
        let late = error_message(&ProbeRequest {
            start_realtime_ns: 1,
            ..good
        });
        assert!(
            late.starts_with("the common start was missed by ")
                && late.ends_with("; choose a later start time"),
            "{late}"
        );
    });
}
