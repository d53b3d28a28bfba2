//! The user-space delay line between two network namespaces, as root and as an ordinary user.
//!
//! The line is controlled through its public API and observed with `ping`, `iperf3` and sockets on
//! the far side.
#![allow(clippy::unwrap_used)]

mod interfaces;
mod lab;

use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use interfaces::{
    external_tunnel_is_rejected, frame_limit_follows_mtu, large_segments_are_delayed_once,
    large_sends_survive_offload_changes, packets_without_link_headers_are_delayed,
    packets_without_link_headers_pass_downlink, tunnelled_traffic_is_delayed,
};
use lab::{Lab, User, line, run, table, until};
use longhaul_harness::uninterrupted;
use longhaul_harness::{accuracy, programs};
use longhaul_tc::line::{DelayLine, LineConfig, LineCounters, LineError, THREAD_NAME};

/// Waits until the line holds no packets, and returns its counters. A packet may arrive before it
/// is counted as emitted.
fn settled(line: &DelayLine) -> LineCounters {
    until("emitting everything", || line.counters().held == 0);
    line.counters()
}

/// Generates two tests for each function: one as root and one as an ordinary user.
macro_rules! for_both_users {
    ($($body:ident),* $(,)?) => {
        mod root {
            $(#[test] fn $body() { super::lab::inside(super::User::Root, super::$body); })*
        }
        mod ordinary_user {
            $(#[test] fn $body() { super::lab::inside(super::User::Ordinary, super::$body); })*
        }
    };
}

for_both_users!(
    pings_are_delayed,
    unmatched_packets_are_not_delayed,
    delivers_all_packets_in_order,
    bulk_transfers_keep_large_segments,
    tables_change_under_traffic,
    rapid_updates_lose_no_packets,
    stopping_flushes_held_packets,
    idle_line_uses_no_cpu,
    small_receive_buffers_use_more_sockets,
    memory_is_capped,
    line_survives_interface_going_down,
    deleted_interface_stops_line,
    deleted_capture_device_stops_line,
    large_sends_survive_offload_changes,
    frame_limit_follows_mtu,
    large_segments_are_delayed_once,
    tunnelled_traffic_is_delayed,
    external_tunnel_is_rejected,
);

/// Runs as root only, as other users cannot create TUN devices on every system.
#[test]
fn tun_packets_are_delayed() {
    lab::inside(User::Root, packets_without_link_headers_are_delayed);
}

#[test]
fn tun_packets_pass_downlink() {
    lab::inside(User::Root, packets_without_link_headers_pass_downlink);
}

/// Sends a batch of pings, none of which may be lost, and returns the output.
fn ping(to: &str) -> String {
    accuracy::assert_all_answered(|| run(&format!("ping {} {to}", accuracy::PING_BATCH.join(" "))))
}

fn pings_are_delayed() {
    let _lab = Lab::new();
    let line = line(&[
        ("10.77.0.2/32", 20),
        ("10.77.0.0/24", 60),
        ("fd77::2/128", 20),
        ("fd77::/64", 60),
    ]);
    let mut delayed = 0;
    for (to, delay) in [
        ("10.77.0.2", 20.0),
        ("fd77::2", 20.0),
        ("10.77.0.3", 60.0),
        ("fd77::3", 60.0),
        ("10.77.0.4", 0.0),
        ("fd77::4", 0.0),
    ] {
        accuracy::assert_round_trip(to, delay, || {
            delayed += if delay > 0.0 { 20 } else { 0 };
            ping(to)
        });
    }
    let counters = settled(&line);
    assert_eq!(
        (counters.captured, counters.emitted, counters.held),
        (delayed, delayed, 0),
        "{counters:?}"
    );
    assert_eq!(
        (counters.unmatched, counters.dropped()),
        (0, 0),
        "{counters:?}"
    );
}

fn unmatched_packets_are_not_delayed() {
    let _lab = Lab::new();
    let line = line(&[("10.77.0.3/32", 500)]);
    let ms = accuracy::minimum_round_trip(&ping("10.77.0.2"));
    assert!(ms < 100.0, "{ms} ms");
    let counters = settled(&line);
    assert_eq!(
        (counters.unmatched, counters.emitted),
        (20, 20),
        "{counters:?}"
    );
}

fn delivers_all_packets_in_order() {
    let lab = Lab::new();
    let line = line(&[("10.77.0.2/32", 30), ("fd77::2/128", 10)]);
    for address in ["10.77.0.2:0", "[fd77::2]:0"] {
        let far = lab.far_socket(address);
        let near = Lab::sender(&far);
        let sent = Instant::now();
        exchange(&near, &far, 3_000, || {});
        assert!(sent.elapsed() >= Duration::from_millis(10));
    }
    let counters = settled(&line);
    assert_eq!(
        (counters.captured, counters.emitted, counters.dropped()),
        (6_000, 6_000, 0),
        "{counters:?}"
    );
}

/// Sends numbered packets in groups that fit the receive buffer, and asserts that all arrive in
/// order. Calls `between` after sending each group.
fn exchange(
    near: &std::net::UdpSocket,
    far: &std::net::UdpSocket,
    count: u32,
    mut between: impl FnMut(),
) {
    const GROUP: u32 = 100;
    let mut buffer = [0; 64];
    for group in 0..count / GROUP {
        for number in 0..GROUP {
            near.send(&(group * GROUP + number).to_be_bytes()).unwrap();
        }
        between();
        for number in 0..GROUP {
            let length = uninterrupted(|| far.recv(&mut buffer)).unwrap();
            assert_eq!(buffer[..length], (group * GROUP + number).to_be_bytes());
        }
    }
}

fn bulk_transfers_keep_large_segments() {
    if programs::find_or_skip("iperf3").is_none() {
        return;
    }
    let lab = Lab::new();
    let memory = resident();
    let line = line(&[("10.77.0.2/32", 10)]);
    let args = lab.far_args("iperf3 --server --one-off --forceflush");
    let mut server = Command::new(&args[0])
        .args(&args[1..])
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut lines = BufReader::new(server.stdout.take().unwrap()).lines();
    assert!(lines.any(|line| line.unwrap().contains("Server listening")));
    let report = run("iperf3 --json --time 2 --interval 0.2 --client 10.77.0.2");
    drop(lines);
    server.wait().unwrap();
    let report: serde_json::Value = serde_json::from_str(&report).unwrap();
    let receiver_report = &report["end"]["sum_received"];
    // The median interval, as TCP takes a while to recover from a stall.
    let intervals = report["intervals"].as_array().unwrap().iter();
    let mut rates: Vec<f64> = intervals
        .map(|interval| interval["sum"]["bits_per_second"].as_f64().unwrap())
        .collect();
    rates.sort_by(f64::total_cmp);
    let bits = rates[rates.len() / 2];
    let counters = settled(&line);
    assert!(bits > 200e6, "{bits} bit/s, {counters:?}");
    assert_eq!(
        (counters.dropped(), counters.failure.clone()),
        (0, None),
        "{counters:?}"
    );
    let bytes = receiver_report["bytes"].as_f64().unwrap();
    assert!(
        bytes / counters.captured as f64 > 5_000.0,
        "segments were split: {bytes} bytes, {counters:?}"
    );
    until("returning memory", || resident() < memory + (2 << 20));
}

/// Returns the resident memory of this process in bytes. File-backed pages are excluded, so that
/// paging in code does not count as growth.
fn resident() -> u64 {
    let pages = std::fs::read_to_string("/proc/self/statm").unwrap();
    let pages: Vec<u64> = pages
        .split_whitespace()
        .map(|pages| pages.parse().unwrap())
        .collect();
    (pages[1] - pages[2]) * 4096
}

fn tables_change_under_traffic() {
    let lab = Lab::new();
    let line = line(&[("10.77.0.2/32", 20)]);
    let far = lab.far_socket("10.77.0.2:0");
    let near = Lab::sender(&far);
    let tables = [
        table(&[("10.77.0.2/32", 1)]),
        table(&[("10.77.0.0/24", 5)]),
        table(&[("10.77.0.2/32", 20), ("fd77::/64", 3)]),
    ];
    let mut changes = tables.iter().cycle();
    exchange(&near, &far, 3_000, || {
        let next = changes.next().unwrap();
        line.set_paths(next).unwrap();
        assert_eq!(&line.paths(), next);
    });
    let counters = settled(&line);
    assert_eq!(
        (counters.emitted, counters.unmatched, counters.dropped()),
        (3_000, 0, 0),
        "{counters:?}"
    );
}

/// Changes the delay 1,000 times while sending 10,000 packets per second, or as many as the receive
/// buffer allows.
fn rapid_updates_lose_no_packets() {
    const PACKETS: u32 = 20_000;
    /// The number of small packets that a default receive buffer is sure to hold. Up to a quarter
    /// of it stays charged for packets that have been read.
    const MAX_IN_FLIGHT: u32 = 128;
    let lab = Lab::new();
    let line = line(&[("10.77.0.2/32", 20)]);
    let far = lab.far_socket("10.77.0.2:0");
    let near = Lab::sender(&far);
    let begun = Instant::now();
    let arrived = std::sync::Arc::new(std::sync::atomic::AtomicU32::new(0));
    let counted = std::sync::Arc::clone(&arrived);
    let sending = std::thread::spawn(move || {
        for number in 0..PACKETS {
            // Overdue packets are sent immediately, so a slow machine only takes longer.
            while begun.elapsed() < Duration::from_micros(100) * number
                || number - arrived.load(std::sync::atomic::Ordering::Relaxed) >= MAX_IN_FLIGHT
            {
                std::thread::sleep(Duration::from_micros(50));
            }
            near.send(&number.to_be_bytes()).unwrap();
        }
    });
    let receiving = std::thread::spawn(move || {
        let mut seen = vec![false; PACKETS as usize];
        let mut buffer = [0; 64];
        for _ in 0..PACKETS {
            let length = uninterrupted(|| far.recv(&mut buffer)).unwrap();
            seen[u32::from_be_bytes(buffer[..length].try_into().unwrap()) as usize] = true;
            counted.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
        }
        seen.iter().filter(|seen| **seen).count()
    });
    for update in 0..1_000u64 {
        line.set_paths(&table(&[("10.77.0.2/32", 1 + update * 7 % 18)]))
            .unwrap();
        std::thread::sleep(Duration::from_millis(1));
    }
    sending.join().unwrap();
    assert_eq!(receiving.join().unwrap(), PACKETS as usize);
    let counters = settled(&line);
    assert_eq!(
        (counters.emitted, counters.unmatched, counters.dropped()),
        (u64::from(PACKETS), 0, 0),
        "{counters:?}"
    );
}

fn stopping_flushes_held_packets() {
    let lab = Lab::new();
    let line = line(&[("10.77.0.2/32", 50_000)]);
    let far = lab.far_socket("10.77.0.2:0");
    let near = Lab::sender(&far);
    exchange_on_stop(&near, &far, line);
}

fn exchange_on_stop(near: &std::net::UdpSocket, far: &std::net::UdpSocket, line: DelayLine) {
    for number in 0..100u32 {
        near.send(&number.to_be_bytes()).unwrap();
    }
    until("holding 50 packets", || line.counters().held >= 50);
    drop(line);
    let mut buffer = [0; 64];
    for number in 0..100u32 {
        let length = uninterrupted(|| far.recv(&mut buffer)).unwrap();
        assert_eq!(buffer[..length], number.to_be_bytes());
    }
}

/// Returns the CPU ticks and voluntary context switches of the delay line's thread.
fn activity() -> (u64, u64) {
    let task = std::fs::read_dir("/proc/self/task")
        .unwrap()
        .map(|task| task.unwrap().path())
        .find(|task| std::fs::read_to_string(task.join("comm")).unwrap().trim() == THREAD_NAME)
        .unwrap();
    let stat = std::fs::read_to_string(task.join("stat")).unwrap();
    let ticks = stat
        .rsplit(')')
        .next()
        .unwrap()
        .split_whitespace()
        .skip(11)
        .take(2);
    let status = std::fs::read_to_string(task.join("status")).unwrap();
    let switches = status
        .lines()
        .find_map(|line| line.strip_prefix("voluntary_ctxt_switches:"))
        .unwrap();
    (
        ticks.map(|ticks| ticks.parse::<u64>().unwrap()).sum(),
        switches.trim().parse().unwrap(),
    )
}

fn idle_line_uses_no_cpu() {
    let lab = Lab::new();
    let line = line(&[("10.77.0.2/32", 5)]);
    let far = lab.far_socket("10.77.0.2:0");
    exchange(&Lab::sender(&far), &far, 1_000, || {});
    until("the line coming to rest", || {
        let before = activity();
        std::thread::sleep(Duration::from_millis(300));
        activity() == before
    });
    assert_eq!(line.counters().held, 0);
}

fn small_receive_buffers_use_more_sockets() {
    let lab = Lab::new();
    let config = LineConfig {
        receive_buffer: Some(212_992),
        ..LineConfig::default()
    };
    let line = DelayLine::start(&config).unwrap();
    line.set_paths(&table(&[("10.77.0.2/32", 100)])).unwrap();
    let counters = line.counters();
    assert!(
        counters.receive_sockets > 8 && counters.receive_buffer > 16 << 20,
        "{counters:?}"
    );
    let far = lab.far_socket("10.77.0.2:0");
    exchange(&Lab::sender(&far), &far, 1_000, || {});
    let counters = settled(&line);
    assert_eq!(
        (counters.captured, counters.dropped()),
        (1_000, 0),
        "{counters:?}"
    );
}

fn memory_is_capped() {
    let lab = Lab::new();
    let config = LineConfig {
        memory: 10_000,
        ..LineConfig::default()
    };
    let line = DelayLine::start(&config).unwrap();
    line.set_paths(&table(&[("10.77.0.2/32", 50_000)])).unwrap();
    let far = lab.far_socket("10.77.0.2:0");
    let near = Lab::sender(&far);
    for _ in 0..100 {
        near.send(&[0; 500]).unwrap();
    }
    until("taking in 100 packets", || line.counters().captured == 100);
    let counters = line.counters();
    assert!((10..20).contains(&counters.held), "{counters:?}");
    assert_eq!(counters.held + counters.dropped_memory, 100, "{counters:?}");
}

fn line_survives_interface_going_down() {
    let lab = Lab::new();
    let line = line(&[("10.77.0.2/32", 200)]);
    let far = lab.far_socket("10.77.0.2:0");
    let near = Lab::sender(&far);
    near.send(&[1]).unwrap();
    until("holding the packet", || line.counters().held == 1);
    run("ip link set eth0 down");
    until("dropping the packet and saying why", || {
        let counters = line.counters();
        counters.dropped_emit == 1 && counters.failure.is_some()
    });
    let failure = line.counters().failure.unwrap();
    assert!(
        failure.starts_with("cannot send packets on eth0: "),
        "{failure}"
    );
    run("ip link set eth0 up");
    run("ip neighbour replace 10.77.0.2 lladdr 02:00:00:00:00:02 dev eth0");
    exchange(&near, &far, 100, || {});
    assert_eq!(settled(&line).emitted, 100);
}

fn deleted_interface_stops_line() {
    let missing = DelayLine::start(&LineConfig {
        capture: "lh9".to_owned(),
        ..LineConfig::default()
    });
    assert!(matches!(missing, Err(LineError::NoInterface { interface }) if interface == "lh9"));
    let lab = Lab::new();
    let line = line(&[("10.77.0.2/32", 500)]);
    let far = lab.far_socket("10.77.0.2:0");
    Lab::sender(&far).send(&[1]).unwrap();
    until("holding the packet", || line.counters().held == 1);
    run("ip link delete eth0");
    until("the end of the line", || line.counters().failure.is_some());
    until("refusing tables", || {
        matches!(line.set_paths(&table(&[])), Err(LineError::Stopped { .. }))
    });
    let failure = line.counters().failure.unwrap();
    assert!(
        failure.starts_with("cannot send packets on eth0: "),
        "{failure}"
    );
}

fn deleted_capture_device_stops_line() {
    let _lab = Lab::new();
    for receive_buffer in [None, Some(212_992)] {
        let line = DelayLine::start(&LineConfig {
            receive_buffer,
            ..LineConfig::default()
        })
        .unwrap();
        run("ip link delete lh0");
        until("the end of the line", || line.counters().failure.is_some());
        let failure = line.counters().failure.unwrap();
        assert!(
            failure.starts_with("cannot capture packets on lh1: "),
            "{failure}"
        );
        run("ip link add lh0 type veth peer name lh1");
        run("ip link set lh0 addrgenmode none up");
        run("ip link set lh1 addrgenmode none up");
    }
}
