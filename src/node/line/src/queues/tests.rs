//! Tests of a bottleneck's queue disciplines and rate limiters, in simulated time.
#![allow(clippy::unwrap_used)]

use std::collections::VecDeque;

use proptest::prelude::*;

use longhaul_core::units::Span;
use longhaul_shaping::{DeliveryTimes, QueueConfig};

use super::{QueueEntry, QueueablePacket};
use crate::bottleneck::{Bottleneck, BottleneckConfig, DropCounts};
use crate::frame_parser::{LinkFraming, LinkLayer};
use crate::monotonic_time::MonotonicTime;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Packet {
    sent_us: u64,
    flow: u64,
    length: usize,
    supports_ecn: bool,
    is_marked: bool,
}

impl QueueablePacket for Packet {
    fn flow_hash(&self) -> u64 {
        self.flow
    }

    fn mark(&mut self) -> bool {
        self.is_marked = self.supports_ecn;
        self.supports_ecn
    }
}

const BARE: LinkFraming = LinkFraming {
    link_layer: LinkLayer::Bare,
    mtu: 1_514,
};

fn limit(rate: &str) -> BottleneckConfig {
    BottleneckConfig {
        rate: rate.parse().unwrap(),
        queue: QueueConfig::packets(1_000),
        deliveries: None,
    }
}

fn at(us: u64) -> MonotonicTime {
    MonotonicTime::from_nanos(us * 1_000)
}

/// Returns `count` packets of one flow, `gap_us` apart. Each has 1,250 bytes and takes 1 ms at 10
/// Mbit/s.
fn stream(flow: u64, gap_us: u64, count: u64) -> Vec<Packet> {
    (0..count)
        .map(|index| Packet {
            sent_us: index * gap_us,
            flow,
            length: 1_250,
            supports_ecn: false,
            is_marked: false,
        })
        .collect()
}

/// Returns the packets that are delivered, with their departure times in microseconds.
fn run(rate: &str, queue: QueueConfig, packets: Vec<Packet>) -> Vec<(u64, Packet)> {
    run_with(rate, queue, None, packets)
}

fn run_with(
    rate: &str,
    queue: QueueConfig,
    deliveries: Option<DeliveryTimes>,
    mut packets: Vec<Packet>,
) -> Vec<(u64, Packet)> {
    let mut bottleneck = Bottleneck::new(
        at(0),
        BottleneckConfig {
            queue,
            deliveries,
            ..limit(rate)
        },
        BARE,
        1,
    );
    let mut left = Vec::new();
    let mut dropped = DropCounts::default();
    packets.sort_by_key(|packet| packet.sent_us);
    for item in packets.iter().copied() {
        let since = at(item.sent_us);
        left.extend(std::iter::from_fn(|| {
            bottleneck.depart(since, &mut dropped)
        }));
        bottleneck.offer(
            since,
            QueueEntry {
                since,
                length: item.length,
                item,
            },
            &mut dropped,
        );
    }
    left.extend(std::iter::from_fn(|| {
        bottleneck.depart(MonotonicTime::END, &mut dropped)
    }));
    assert_eq!(left.len() + dropped.packets.len(), packets.len());
    left.into_iter()
        .map(|(departure, packet)| (departure.as_nanos() / 1_000, packet))
        .collect()
}

fn through(queue: &str, packets: Vec<Packet>) -> Vec<(u64, Packet)> {
    run("10mbit", queue.parse().unwrap(), packets)
}

#[test]
fn flood_is_limited_by_queue_size() {
    for (queue, count) in [
        ("5ms", 6),
        ("2", 3),
        ("3750B", 3),
        ("0ms", 1),
        ("0", 1),
        ("0B", 1),
        ("pie limit 2", 3),
    ] {
        let departures = through(queue, stream(0, 0, 10))
            .into_iter()
            .map(|(departure, _)| departure);
        assert!(
            departures.eq((1..=count).map(|index| index * 1_000)),
            "{queue}"
        );
    }
}

#[test]
fn rate_change_affects_packet_in_transmission() {
    let mut bottleneck = Bottleneck::new(at(0), limit("1mbit"), BARE, 1);
    for item in stream(0, 0, 2) {
        bottleneck.offer(
            at(0),
            QueueEntry {
                since: at(0),
                length: item.length,
                item,
            },
            &mut DropCounts::default(),
        );
    }
    bottleneck.set(at(5_000), limit("10mbit"));
    let departures =
        std::iter::from_fn(|| bottleneck.depart(MonotonicTime::END, &mut DropCounts::default()));
    assert!(
        departures
            .map(|(departure, _)| departure)
            .eq([at(5_500), at(6_500)])
    );
}

#[test]
fn light_load_is_not_dropped() {
    for queue in ["codel", "fq_codel", "pie"] {
        let left = through(queue, stream(0, 1_001, 5_000));
        assert_eq!(left.len(), 5_000, "{queue}");
        assert!(
            left.iter()
                .all(|(departure, packet)| departure - packet.sent_us == 1_000)
        );
    }
}

#[test]
fn codel_marks_follow_control_law() {
    let mut packets = stream(0, 500, 1_000);
    for packet in &mut packets {
        packet.supports_ecn = true;
    }
    let left = through("codel ecn", packets.clone());
    assert_eq!(left.len(), 1_000);
    let marked = left
        .iter()
        .filter(|(_, packet)| packet.is_marked)
        .map(|(departure, _)| departure / 1_000 - 1);
    // The queueing delay reaches 5 ms after 10 ms. The gaps between marks are 100 ms divided by 1,
    // 1, √2, √3 and √4.
    assert_eq!(
        marked.take(5).collect::<Vec<_>>(),
        [111, 211, 282, 340, 390]
    );
    let without = through("codel", packets);
    assert!(without.len() < 1_000 && without.iter().all(|(_, packet)| !packet.is_marked));
}

/// Returns the mean wait of the packets that were sent after `from_us`, in milliseconds.
fn mean_wait_ms(left: &[(u64, Packet)], from_us: u64) -> f64 {
    let late = left.iter().filter(|(_, packet)| packet.sent_us >= from_us);
    let waits: Vec<u64> = late
        .map(|(departure, packet)| departure - packet.sent_us - 1_000)
        .collect();
    waits.iter().sum::<u64>() as f64 / waits.len() as f64 / 1e3
}

#[test]
fn pie_holds_its_target_under_overload() {
    for (queue, target) in [("pie", 15.0), ("pie target 40ms", 40.0)] {
        let left = through(queue, stream(0, 800, 50_000));
        let wait = mean_wait_ms(&left, 20_000_000);
        assert!((wait / target - 1.0).abs() < 0.1, "{queue}: {wait}");
        assert!(left.len() > 39_900, "the link runs empty: {}", left.len());
    }
}

#[test]
fn fq_codel_is_fair_to_flows() {
    let packets = [
        stream(1, 400, 25_000),
        stream(2, 1_000, 10_000),
        stream(3, 50_000, 200),
    ]
    .concat();
    let left = through("fq_codel", packets);
    let [first, second, sparse] = [1, 2, 3].map(|flow| {
        let own = left
            .iter()
            .filter(|(departure, packet)| packet.flow == flow && *departure < 10_000_000);
        own.copied().collect::<Vec<_>>()
    });
    assert!(
        first.len().abs_diff(second.len()) < 10,
        "{} {}",
        first.len(),
        second.len()
    );
    assert_eq!(sparse.len(), 200);
    assert!(
        mean_wait_ms(&sparse, 0) < 1.1,
        "{}",
        mean_wait_ms(&sparse, 0)
    );
}

/// Returns the expected departure times in milliseconds, by simulating each delivery opportunity of
/// a trace as Mahimahi's documentation describes.
fn by_deliveries(millis: &[u64], packets: &[Packet]) -> Vec<u64> {
    let mut waiting: VecDeque<(u64, usize)> = packets
        .iter()
        .map(|packet| (packet.sent_us, packet.length + 4))
        .collect();
    let mut departures = Vec::new();
    let period = millis[millis.len() - 1];
    for time in (0..u64::MAX).flat_map(|pass| millis.iter().map(move |time| pass * period + time)) {
        let mut room = 1_504;
        while let Some((_, bytes)) = waiting
            .front_mut()
            .filter(|(sent_us, _)| *sent_us < time * 1_000 && room > 0)
        {
            let sent = room.min(*bytes);
            room -= sent;
            *bytes -= sent;
            if *bytes == 0 {
                waiting.pop_front();
                departures.push(time);
            }
        }
        if waiting.is_empty() {
            break;
        }
    }
    departures
}

proptest! {
    #[test]
    fn departures_follow_trace(
        mut millis in prop::collection::vec(1u64..200, 1..60),
        mut sends in prop::collection::vec((0u64..600_000, 40usize..4_000), 1..200),
    ) {
        millis.sort_unstable();
        sends.sort_unstable();
        let packets: Vec<Packet> =
            sends.iter().map(|(sent_us, length)| Packet { sent_us: *sent_us, length: *length, ..stream(0, 0, 1)[0] }).collect();
        let queue = QueueConfig::time(Span::from_millis(1 << 30));
        let left = run_with("1mbit", queue, DeliveryTimes::new(&millis, 0).ok(), packets.clone());
        let departures: Vec<u64> = left.iter().map(|(departure, _)| departure / 1_000).collect();
        prop_assert_eq!(departures, by_deliveries(&millis, &packets));
    }
}
