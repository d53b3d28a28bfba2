//! Example-based and model-based tests of the schedule.

#![allow(clippy::unwrap_used)]

mod bottlenecks;

use std::collections::BTreeMap;

use proptest::prelude::*;

use super::*;
use longhaul_core::units::Span;
use longhaul_shaping::{
    AccessLink, CorrelatedProbability, Distribution, Impairment, Jitter, LossModel, PacketSelector,
};

const MEMORY: usize = 1_000_000;

impl SchedulablePacket for u32 {
    fn length(&self) -> usize {
        100
    }

    fn copy(&self) -> Self {
        *self
    }

    fn copy_for(&self, _: &Neighbour) -> Self {
        *self
    }

    fn mark(&mut self, _: LinkLayer) -> bool {
        false
    }

    fn damaged(self, corruption: Corruption) -> Option<Self> {
        Some(self | 1 << (16 + corruption.bit))
    }
}

fn at(us: u64) -> MonotonicTime {
    MonotonicTime::from_nanos(us * 1_000)
}

fn table(paths: &[(&str, u64)]) -> PathTable {
    let paths: BTreeMap<PacketSelector, Impairment> = paths
        .iter()
        .map(|(net, us)| {
            (
                net.parse().unwrap(),
                Impairment::delay(Delay::from_micros(*us)),
            )
        })
        .collect();
    PathTable::new(&paths)
}

fn schedule(paths: &[(&str, u64)]) -> PacketScheduler<u32> {
    let mut schedule = PacketScheduler::new(MEMORY, 0, LinkFraming::ETHERNET, &[]);
    schedule.replace(table(paths), MonotonicTime::START);
    schedule
}

fn arrival(stamp_us: u64, to: &str, packet: u32) -> ArrivingPacket<u32> {
    let flow = Flow::to(to.parse().unwrap(), 17, None);
    ArrivingPacket {
        stamp: at(stamp_us),
        flow: Some(flow),
        is_multicast: false,
        size: 100,
        packet,
    }
}

/// Returns all packets that leave by `now`, as (due time in µs, packet).
fn leave(schedule: &mut PacketScheduler<u32>, now: MonotonicTime) -> Vec<(u64, u32)> {
    std::iter::from_fn(|| schedule.pop_due(now, MonotonicTime::END))
        .map(|held| (held.due.as_nanos() / 1_000, held.packet))
        .collect()
}

#[test]
fn unmatched_packets_leave_immediately() {
    let mut schedule = schedule(&[("10.0.0.1/32", 500)]);
    assert_eq!(schedule.next_due(), None);
    schedule.offer(arrival(1_000, "10.0.0.1", 1));
    assert_eq!(schedule.next_due(), Some(at(1_500)));
    schedule.offer(arrival(1_400, "10.0.0.9", 2));
    assert_eq!(schedule.counts.unmatched, 1);
    assert_eq!(schedule.next_due(), Some(at(1_400)));
    let arp = ArrivingPacket {
        flow: None,
        ..arrival(1_401, "10.0.0.1", 3)
    };
    schedule.offer(arp);
    assert_eq!(leave(&mut schedule, at(1_401)), [(1_400, 2), (1_401, 3)]);
}

#[test]
fn packets_wait_until_older_captures_are_read() {
    let mut schedule = schedule(&[("10.0.0.1/32", 10)]);
    schedule.offer(arrival(105, "10.0.0.1", 2));
    assert!(schedule.pop_due(at(200), at(104)).is_none());
    schedule.offer(arrival(103, "10.0.0.1", 1));
    let found = schedule.pop_due(at(200), at(104)).map(|held| held.packet);
    assert_eq!(found, Some(1));
    assert!(schedule.pop_due(at(200), at(104)).is_none());
    let found = schedule.pop_due(at(200), at(105)).map(|held| held.packet);
    assert_eq!(found, Some(2));
}

#[test]
fn memory_limit_drops_until_packet_leaves() {
    let mut schedule = PacketScheduler::new(250, 0, LinkFraming::ETHERNET, &[]);
    schedule.replace(table(&[("10.0.0.1/32", 500)]), MonotonicTime::START);
    schedule.offer(arrival(0, "10.0.0.1", 1));
    schedule.offer(arrival(1, "10.0.0.1", 2));
    schedule.offer(arrival(2, "10.0.0.1", 3));
    assert_eq!(leave(&mut schedule, at(500)), [(500, 1)]);
    schedule.offer(arrival(500, "10.0.0.1", 4));
    assert_eq!((schedule.len(), schedule.counts.dropped_memory), (2, 1));
}

#[test]
fn shorter_delay_does_not_reorder() {
    let mut schedule = schedule(&[("10.0.0.1/32", 1_000), ("10.0.0.2/32", 1_000)]);
    schedule.offer(arrival(0, "10.0.0.1", 1));
    schedule.replace(
        table(&[("10.0.0.1/32", 100), ("10.0.0.2/32", 100)]),
        MonotonicTime::START,
    );
    schedule.offer(arrival(10, "10.0.0.1", 2));
    schedule.offer(arrival(20, "10.0.0.1", 3));
    schedule.offer(arrival(30, "10.0.0.2", 4));
    schedule.offer(arrival(950, "10.0.0.1", 5));
    let expected = [(130, 4), (1_000, 1), (1_000, 2), (1_000, 3), (1_050, 5)];
    assert_eq!(leave(&mut schedule, at(9_999)), expected);
}

#[test]
fn order_survives_two_table_changes() {
    let mut schedule = schedule(&[("10.0.0.0/8", 1_000)]);
    schedule.offer(arrival(0, "10.0.0.1", 1));
    schedule.replace(
        table(&[("10.0.0.0/8", 1_000), ("10.0.0.1/32", 100)]),
        MonotonicTime::START,
    );
    schedule.replace(
        table(&[("10.0.0.0/8", 1_000), ("10.0.0.1/32", 50)]),
        MonotonicTime::START,
    );
    schedule.offer(arrival(10, "10.0.0.1", 2));
    assert_eq!(leave(&mut schedule, at(9_999)), [(1_000, 1), (1_000, 2)]);
}

fn impaired(impairment: Impairment) -> PacketScheduler<u32> {
    let mut schedule = PacketScheduler::new(MEMORY, 0, LinkFraming::ETHERNET, &[]);
    schedule.replace(
        PathTable::new(&BTreeMap::from([(
            "10.0.0.1/32".parse().unwrap(),
            impairment,
        )])),
        MonotonicTime::START,
    );
    schedule
}

#[test]
fn loss_duplication_and_corruption_are_applied() {
    let always = CorrelatedProbability::new("100%".parse().unwrap());
    let base = Impairment::delay(Delay::from_micros(500));
    let mut lossy = impaired(base.clone().with_loss(LossModel::Random(always)));
    lossy.offer(arrival(0, "10.0.0.1", 1));
    assert_eq!((lossy.len(), lossy.bytes, lossy.counts.lost), (0, 0, 1));
    let mut double = impaired(base.clone().with_duplicate(always));
    double.offer(arrival(0, "10.0.0.1", 1));
    assert_eq!(leave(&mut double, at(500)), [(500, 1), (500, 1)]);
    assert_eq!((double.bytes, double.counts.duplicated), (0, 1));
    let mut damaged = impaired(base.with_corrupt(always));
    damaged.offer(arrival(0, "10.0.0.1", 1));
    assert_ne!(leave(&mut damaged, at(500)), [(500, 1)]);
}

/// Sends packet `number` and returns its due time in µs.
fn send(schedule: &mut PacketScheduler<u32>, number: u32) -> u64 {
    schedule.offer(arrival(u64::from(number) * 10_000, "10.0.0.1", number));
    leave(schedule, at(u64::from(number) * 10_000 + 9_999))[0].0
}

#[test]
fn unchanged_impairment_keeps_rng_state() {
    let jitter = Jitter {
        span: Span::from_micros(400),
        ..Jitter::default()
    };
    let path = Impairment::delay(Delay::from_micros(500))
        .with_jitter(jitter)
        .with_seed(Some(1));
    let mut still = impaired(path.clone());
    let mut replaced = impaired(path.clone());
    let expected: Vec<u64> = (0..20).map(|number| send(&mut still, number)).collect();
    let found: Vec<u64> = (0..20)
        .map(|number| {
            let other = Impairment::delay(Delay::from_micros(u64::from(number)));
            replaced.replace(
                PathTable::new(&BTreeMap::from([
                    ("10.0.0.1/32".parse().unwrap(), path.clone()),
                    ("10.0.0.2/32".parse().unwrap(), other),
                ])),
                MonotonicTime::START,
            );
            send(&mut replaced, number)
        })
        .collect();
    assert_eq!(expected, found);
}

const DESTINATIONS: [&str; 5] = ["10.0.0.1", "10.0.0.2", "10.9.0.1", "11.0.0.1", "fd00::1"];
const PREFIXES: [&str; 5] = [
    "10.0.0.1/32",
    "10.0.0.0/24",
    "10.0.0.0/8",
    "fd00::1/128",
    "fd00::/16",
];

#[derive(Debug, Clone)]
enum Step {
    /// Advances time by this many µs and removes the packets that are due.
    Pass(u64),
    /// A packet arrives with a capture timestamp that is `age` µs old.
    Arrive { destination: usize, age: u64 },
    /// The path table is replaced by one with these prefixes and delays in µs.
    Replace(Vec<(usize, u64)>),
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        3 => (0u64..400).prop_map(Step::Pass),
        6 => (0..DESTINATIONS.len(), 0u64..3).prop_map(|(destination, age)| Step::Arrive { destination, age }),
        1 => proptest::collection::vec((0..PREFIXES.len(), 1u64..2_000), 0..5).prop_map(Step::Replace),
    ]
}

#[derive(Debug, Clone, Copy)]
struct Known {
    destination: usize,
    stamp: u64,
    earliest: u64,
    /// Number of tables so far that had no entry for the packet's destination; `None` if the
    /// current table has none.
    matched: Option<u32>,
}

/// Looks up the delay by linear search.
fn delay_of(table: &BTreeMap<usize, u64>, destination: usize) -> Option<u64> {
    let address: std::net::IpAddr = DESTINATIONS[destination].parse().unwrap();
    let nets = table
        .iter()
        .map(|(net, us)| (PREFIXES[*net].parse::<ipnet::IpNet>().unwrap(), *us));
    nets.filter(|(net, _)| net.contains(&address))
        .max_by_key(|(net, _)| net.prefix_len())
        .map(|(_, us)| us)
}

#[test]
fn losses_continue_after_steps_without_loss() {
    let plain = Impairment::delay(Delay::from_micros(500));
    let lossy = plain
        .clone()
        .with_loss(LossModel::Random(CorrelatedProbability::new(
            "30%".parse().unwrap(),
        )))
        .with_seed(Some(1));
    let mut steady = impaired(lossy.clone());
    let mut switched = impaired(lossy.clone());
    for packet in 0..100 {
        steady.offer(arrival(0, "10.0.0.1", packet));
        switched.offer(arrival(0, "10.0.0.1", packet));
        for step in [&plain, &lossy] {
            switched.replace(
                PathTable::new(&[("10.0.0.1".parse().unwrap(), step.clone())].into()),
                at(0),
            );
        }
    }
    assert!((15..45).contains(&switched.counts.lost));
    assert_eq!(
        leave(&mut switched, MonotonicTime::END),
        leave(&mut steady, MonotonicTime::END)
    );
}

const QUEUES: [&str; 7] = [
    "",
    "3",
    "2ms",
    "400B",
    "codel interval 1ms target 100us",
    "fq_codel limit 4",
    "pie",
];

proptest! {
    /// One flow keeps sending while the table switches between different rates, queues and uplinks.
    #[test]
    fn table_changes_preserve_packet_order_and_counts(
        steps in prop::collection::vec((0u64..900, prop::option::weighted(0.1, (0u64..4, 0..QUEUES.len(), any::<bool>()))), 1..300),
    ) {
        let mut schedule = schedule(&[("10.0.0.1/32", 500)]);
        let mut left = Vec::new();
        let mut stamps = Vec::new();
        let mut now = 0;
        for ((gap, change), packet) in steps.into_iter().zip(0..) {
            now += gap;
            left.extend(leave(&mut schedule, at(now)));
            prop_assert!(schedule.next_due().is_none_or(|due| due > at(now)));
            if let Some((level, queue, has_uplink)) = change {
                let rate = (level > 0).then(|| format!("{}kbit", level * 400).parse().unwrap());
                let queue = QUEUES[queue].parse().ok().filter(|_| rate.is_some());
                let jitter = Jitter { span: Span::from_micros(level * 100), distribution: Distribution::Uniform, ..Jitter::default() };
                let uplink = rate.zip(queue).filter(|_| has_uplink).map(|(rate, queue)| AccessLink { rate, queue });
                let impairment = Impairment::delay(Delay::from_micros(500)).with_jitter(jitter).with_rate(rate).with_queue(queue).with_uplink(uplink);
                schedule.replace(PathTable::new(&BTreeMap::from([("10.0.0.1/32".parse().unwrap(), impairment)])), at(now));
            }
            stamps.push(now);
            schedule.offer(arrival(now, "10.0.0.1", packet));
        }
        left.extend(leave(&mut schedule, MonotonicTime::END));
        prop_assert!(left.is_sorted_by_key(|(_, packet)| *packet), "{left:?}");
        prop_assert!(left.iter().all(|(due, packet)| *due >= stamps[*packet as usize] + 200));
        prop_assert_eq!(left.len() as u64 + schedule.counts.dropped_queue, stamps.len() as u64);
        prop_assert_eq!((schedule.len(), schedule.bytes, schedule.last_stages.len()), (0, 0, 0));
    }
}

/// Runs the steps. Returns the reference model's expectation for each packet, and each departure as
/// (time, packet).
fn run(steps: &[Step]) -> (Vec<Known>, Vec<(u64, u32)>) {
    let mut schedule = PacketScheduler::new(usize::MAX, 0, LinkFraming::ETHERNET, &[]);
    let mut table = BTreeMap::new();
    let mut generation = [0u32; DESTINATIONS.len()];
    let mut known = Vec::new();
    let mut left = Vec::new();
    let mut now = 10u64;
    for step in steps {
        match step {
            Step::Pass(us) => {
                now += us;
                left.extend(
                    leave(&mut schedule, at(now))
                        .into_iter()
                        .map(|(_, packet)| (now, packet)),
                );
            }
            Step::Arrive { destination, age } => {
                let delay = delay_of(&table, *destination);
                let stamp = now - age;
                let packet = u32::try_from(known.len()).unwrap();
                let matched = delay.map(|_| generation[*destination]);
                known.push(Known {
                    destination: *destination,
                    stamp,
                    earliest: stamp + delay.unwrap_or(0),
                    matched,
                });
                schedule.offer(arrival(stamp, DESTINATIONS[*destination], packet));
            }
            Step::Replace(paths) => {
                table = paths.iter().copied().collect();
                for (destination, generation) in generation.iter_mut().enumerate() {
                    *generation += u32::from(delay_of(&table, destination).is_none());
                }
                let named: Vec<_> = table
                    .iter()
                    .map(|(net, us)| (PREFIXES[*net], *us))
                    .collect();
                schedule.replace(super::tests::table(&named), MonotonicTime::START);
            }
        }
    }
    now += 100_000;
    left.extend(
        leave(&mut schedule, at(now))
            .into_iter()
            .map(|(_, packet)| (now, packet)),
    );
    assert_eq!((schedule.len(), schedule.bytes), (0, 0));
    (known, left)
}

proptest! {
    #[test]
    fn each_packet_leaves_exactly_once_and_never_early(steps in proptest::collection::vec(step(), 0..80)) {
        let (known, left) = run(&steps);
        let mut packets: Vec<u32> = left.iter().map(|(_, packet)| *packet).collect();
        for (time, packet) in &left {
            prop_assert!(*time >= known[*packet as usize].earliest);
        }
        packets.sort_unstable();
        prop_assert_eq!(packets, (0..u32::try_from(known.len()).unwrap()).collect::<Vec<_>>());
    }

    #[test]
    fn each_destination_keeps_capture_order(steps in proptest::collection::vec(step(), 0..80)) {
        // The order is not guaranteed for packets offered after a younger one has left, for
        // unmatched packets, or across a table that lacks the prefix.
        let steps: Vec<Step> = steps
            .into_iter()
            .map(|step| if let Step::Arrive { destination, .. } = step { Step::Arrive { destination, age: 0 } } else { step })
            .collect();
        let (known, left) = run(&steps);
        let mut last: BTreeMap<(usize, u32), (u64, u32)> = BTreeMap::new();
        for (_, packet) in left {
            let Known { destination, stamp, matched, .. } = known[packet as usize];
            if let Some(generation) = matched {
                prop_assert!(last.insert((destination, generation), (stamp, packet)) < Some((stamp, packet)));
            }
        }
    }

    #[test]
    fn fixed_table_gives_exact_due_times(stamps in proptest::collection::vec((0u64..1_000, 0..DESTINATIONS.len()), 1..50)) {
        let mut schedule = schedule(&[("10.0.0.0/24", 700), ("10.0.0.1/32", 30), ("fd00::/16", 5)]);
        let table = BTreeMap::from([(1, 700), (0, 30), (4, 5)]);
        let mut expected = Vec::new();
        for (packet, (stamp, destination)) in (0u32..).zip(&stamps) {
            schedule.offer(arrival(*stamp, DESTINATIONS[*destination], packet));
            expected.push((stamp + delay_of(&table, *destination).unwrap_or(0), *stamp, packet));
        }
        expected.sort_unstable();
        let expected: Vec<_> = expected.into_iter().map(|(due, _, packet)| (due, packet)).collect();
        prop_assert_eq!(leave(&mut schedule, at(100_000)), expected);
    }
}
