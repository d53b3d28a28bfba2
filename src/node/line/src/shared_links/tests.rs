//! Compares the links with closed forms. All arrivals are Poisson, as periodic ones lock phase.
#![allow(clippy::unwrap_used)]

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::*;
use crate::Neighbour;
use crate::frame_parser::LinkLayer;
use crate::packet_scheduler::HeldPacket;
use longhaul_core::units::{Probability, Rate};
use longhaul_shaping::{Corruption, Impairment, Jitter};

const FRAMING: LinkFraming = LinkFraming {
    link_layer: LinkLayer::Ethernet,
    mtu: 1_500,
};
const FRAME: usize = 1_250;

#[derive(Debug)]
struct Frame;

impl SchedulablePacket for Frame {
    fn length(&self) -> usize {
        FRAME
    }

    fn copy(&self) -> Self {
        Self
    }

    fn copy_for(&self, _: &Neighbour) -> Self {
        Self
    }

    fn mark(&mut self, _: LinkLayer) -> bool {
        false
    }

    fn damaged(self, _: Corruption) -> Option<Self> {
        None
    }
}

fn hop(link: &str, from: &str, impairment: Impairment) -> Arc<Hop> {
    Arc::new(Hop {
        link: link.to_owned(),
        from: from.to_owned(),
        to: String::new(),
        impairment,
        is_failed: false,
        is_avoided: false,
    })
}

fn limited(megabits: u64, queue: &str) -> Impairment {
    Impairment::default()
        .with_rate(Some(Rate::from_bits_per_second(megabits * 1_000_000)))
        .with_queue(Some(queue.parse().unwrap()))
}

fn delayed(millis: u64) -> Impairment {
    Impairment::delay(Delay::from_nanos(millis * 1_000_000))
}

fn at(millis: u64) -> MonotonicTime {
    MonotonicTime::from_nanos(millis * 1_000_000)
}

fn enter(links: &mut SharedLinks<Frame>, sender: u64, time: MonotonicTime, route: &[&Arc<Hop>]) {
    let route = PacketRoute {
        hops: route
            .iter()
            .map(|hop| links.index(hop, FRAMING, time))
            .collect(),
        advance: Span::ZERO,
        flow: sender.wrapping_mul(0x9e37_79b9_7f4a_7c15),
        keeps_order: false,
    };
    let held = HeldPacket {
        due: time,
        stamp: time,
        sequence: 0,
        size: FRAME,
        packet: Frame,
        route: None,
    };
    links.enter(time, PacketInTransit::new(sender, held, route));
}

/// Appends the time that each packet due by `now` has taken to the list of its sender.
fn deliver(links: &mut SharedLinks<Frame>, now: MonotonicTime, taken: &mut [Vec<f64>]) {
    links.advance(now);
    links.take_dropped(0);
    while let Some((due, packet)) = links.pop_due(0, now) {
        taken[usize::try_from(packet.sender).unwrap()]
            .push(due.since(packet.stamp).as_millis_f64());
    }
}

/// Sends streams, each with its Mbit/s and route. Returns the milliseconds that their packets took.
fn run(seconds: f64, streams: &[(f64, &[&Arc<Hop>])]) -> Vec<Vec<f64>> {
    let mut rng = ChaCha8Rng::seed_from_u64(1);
    let mut links = SharedLinks::new(1);
    let mut taken = vec![Vec::new(); streams.len()];
    let total: f64 = streams.iter().map(|(megabits, _)| megabits).sum();
    let mut millis = 0.0;
    while millis < seconds * 1e3 {
        millis -= (1.0 - rng.random::<f64>()).ln() * FRAME as f64 * 8e-3 / total;
        let now = MonotonicTime::START.plus(Span::from_millis_f64(millis).unwrap());
        let mut draw = rng.random::<f64>() * total;
        let (sender, (_, route)) = (0..)
            .zip(streams)
            .find(|(_, (megabits, _))| {
                draw -= megabits;
                draw < 0.0
            })
            .unwrap();
        enter(&mut links, sender, now, route);
        deliver(&mut links, now, &mut taken);
    }
    taken
}

#[test]
fn groups_get_their_own_packets_at_the_same_times() {
    let link = hop("link", "a", limited(10, "20ms"));
    let outcomes = |groups: usize| {
        let mut links = SharedLinks::with_groups(1, groups.try_into().unwrap());
        for number in 0..200 {
            enter(&mut links, number % 5, at(number / 4), &[&link]);
        }
        links.advance(at(1_000));

        let mut outcomes = Vec::new();
        for group in 0..groups {
            let dropped = links.take_dropped(group).map(|(_, packet)| (None, packet));
            let mut packets: Vec<_> = dropped.collect();
            while let Some((due, packet)) = links.pop_due(group, at(1_000)) {
                packets.push((Some(due), packet));
            }
            assert_eq!(links.next_due(group, None), None);

            for (due, packet) in packets {
                assert_eq!(group_of(packet.sender, groups), group);
                outcomes.push((packet.sender, packet.stamp, due));
            }
        }
        outcomes.sort();
        outcomes
    };

    let expected = outcomes(1);
    assert_eq!(expected.len(), 200);
    assert!(expected.iter().any(|(.., due)| due.is_none()));
    assert_eq!(outcomes(3), expected);
}

#[test]
fn segment_stays_whole_only_on_fast_plain_links_with_room() {
    const SEGMENT: usize = 65_000;
    let fast = limited(10_000, "100ms");
    let lossy = fast
        .clone()
        .with_loss(Probability::from_billionths(1_000).unwrap().into());
    for (impairments, is_whole) in [
        (
            vec![fast.clone(), delayed(5), fast.clone(), fast.clone()],
            true,
        ),
        (vec![limited(10_000, "100MB")], true),
        (vec![fast.clone(); 4], false),
        (vec![fast.clone(), limited(1_000, "100ms")], false),
        (vec![fast.clone(), lossy], false),
        (vec![limited(10_000, "codel")], false),
        (vec![limited(10_000, "100000")], false),
        (vec![limited(10_000, "1ms")], false),
    ] {
        let mut links = SharedLinks::<Frame>::new(1);
        let hops: Vec<HopIndex> = (0..)
            .zip(&impairments)
            .map(|(name, own)| hop(&name.to_string(), "a", own.clone()))
            .map(|hop| links.index(&hop, FRAMING, at(0)))
            .collect();
        let found = links.keeps_whole(&hops, SEGMENT);
        assert_eq!(found, is_whole, "{impairments:?}");
    }

    // Each frame takes 1 µs, so 25,000 fill a quarter of the queue.
    let link = hop("fast", "a", fast);
    let mut links = SharedLinks::new(1);
    for (frames, is_whole) in [(24_000, true), (2_000, false)] {
        (0..frames).for_each(|_| enter(&mut links, 0, at(0), &[&link]));
        links.advance(at(0));
        assert_eq!(links.keeps_whole(&[0], SEGMENT), is_whole);
    }
}

#[track_caller]
fn assert_rates(taken: &[Vec<f64>], seconds: f64, expected: &[f64]) {
    for (packets, expected) in taken.iter().zip(expected) {
        let megabits = (packets.len() * FRAME) as f64 * 8e-6 / seconds;
        assert!(
            (megabits / expected - 1.0).abs() < 0.02,
            "{megabits} instead of {expected}"
        );
    }
}

fn mean(values: &[f64]) -> f64 {
    values.iter().sum::<f64>() / values.len() as f64
}

#[test]
fn packets_dropped_at_a_later_link_have_used_the_earlier_one() {
    let first = hop("first", "x", limited(10, "fq_codel"));
    let second = hop("second", "y", limited(4, "fq_codel"));
    let taken = run(
        20.0,
        &[
            (20.0, &[&first, &second]),
            (20.0, &[&first]),
            (20.0, &[&second]),
        ],
    );
    assert_rates(&taken, 20.0, &[2.0, 5.0, 2.0]);
}

#[test]
fn fifo_is_shared_in_proportion_and_delays_only_its_direction() {
    let there = hop("link", "x", limited(60, "50ms"));
    let back = hop("link", "y", limited(60, "50ms"));
    let taken = run(
        20.0,
        &[
            (30.0, &[&there]),
            (90.0, &[&there]),
            (0.2, &[&there]),
            (0.2, &[&back]),
        ],
    );
    assert_rates(&taken, 20.0, &[15.0, 45.0]);
    assert!(
        (49.0..=51.0).contains(&mean(&taken[2])),
        "{}",
        mean(&taken[2])
    );
    assert!(mean(&taken[3]) < 0.2, "{}", mean(&taken[3]));
}

/// The mean wait of an M/D/1 queue is ρ / (2 (1 − ρ)) service times.
#[test]
fn mean_wait_is_that_of_an_m_d_1_queue() {
    let link = hop("link", "x", limited(10, "10s"));
    let route: &[_] = &[&link];
    let taken = run(1_250.0, &[(2.0, route); 4]).concat();
    assert!(taken.len() > 990_000);
    let wait = mean(&taken) - 1.0;
    assert!((wait - 2.0).abs() < 0.04, "{wait}");
}

#[test]
fn failure_drops_the_wire_and_arrivals_until_routes_change() {
    let direct = hop("direct", "x", delayed(10));
    let detour = hop("detour", "x", delayed(35));
    let failed = Arc::new(Hop {
        is_failed: true,
        ..Hop::clone(&direct)
    });
    let mut links = SharedLinks::new(1);
    let mut taken = [Vec::new()];
    for millis in 0..3_000 {
        match millis {
            1_000 => links.set(&failed, FRAMING, at(millis)),
            2_000 => links.set(&direct, FRAMING, at(millis)),
            _ => {}
        }
        let route = if (1_500..2_500).contains(&millis) {
            &detour
        } else {
            &direct
        };
        let now = at(millis).plus(Span::from_micros(500));
        enter(&mut links, 0, now, &[route]);
        deliver(&mut links, now, &mut taken);
    }
    deliver(&mut links, at(4_000), &mut taken);
    assert_eq!(taken[0].len(), 3_000 - 510);
    assert_eq!(
        taken[0].iter().filter(|millis| **millis > 34.9).count(),
        1_000
    );
    assert_eq!(links.usage(at(4_000), false)[0].total.failure_drops, 510);
    assert_eq!(links.next_due(0, None), None);
}

#[test]
fn random_effects_have_their_frequencies_and_keep_the_order() {
    let mut impairment = delayed(20)
        .with_loss(Probability::from_billionths(100_000_000).unwrap().into())
        .with_jitter(Jitter {
            span: Span::from_millis(5),
            ..Jitter::default()
        });
    impairment.corrupt.probability = Probability::from_billionths(200_000_000).unwrap();
    let link = hop("link", "x", impairment);
    let sparse = run(10_000.0, &[(0.02, &[&link])]).concat();
    assert!(
        (sparse.len() as f64 / 20_000.0 - 0.72).abs() < 0.02,
        "{}",
        sparse.len()
    );
    assert!((mean(&sparse) - 20.0).abs() < 0.1);
    assert!(sparse.iter().all(|millis| (15.0..=25.0).contains(millis)));
    // No packet waits for a slower one before it.
    let dense = mean(&run(2.0, &[(100.0, &[&link])])[0]);
    assert!((dense - 20.0).abs() < 1.0, "{dense}");
}

#[test]
fn adding_a_link_changes_no_draw_of_another() {
    let mut lossy = delayed(1).with_loss(Probability::from_billionths(300_000_000).unwrap().into());
    lossy.seed = Some(7);
    let link = hop("link", "x", lossy.clone());
    let other = hop("other", "x", lossy);
    let survivors = [false, true].map(|has_other| {
        let mut links = SharedLinks::new(u64::from(has_other));
        let mut taken = [Vec::new(), Vec::new()];
        let counts = (0..200).map(|millis| {
            if has_other {
                enter(&mut links, 1, at(millis), &[&other]);
            }
            enter(&mut links, 0, at(millis), &[&link]);
            deliver(&mut links, at(millis), &mut taken);
            taken[0].len()
        });
        counts.collect::<Vec<_>>()
    });
    assert_eq!(survivors[0], survivors[1]);
    assert!((110..170).contains(&survivors[0][199]));
}

#[test]
fn history_adds_up_to_the_total() {
    let link = hop("link", "x", limited(10, "3"));
    let mut links = SharedLinks::new(1);
    links.set(&link, FRAMING, at(0));
    links.record_history(at(0), Span::from_millis(10));
    for millis in [0, 25] {
        (0..6).for_each(|_| enter(&mut links, 0, at(millis), &[&link]));
    }
    links.advance(at(45));
    let [usage] = &links.usage(at(45), true)[..] else {
        panic!("one direction")
    };
    let packets: Vec<_> = usage
        .history
        .iter()
        .map(|load| (load.packets, load.queue_drops))
        .collect();
    assert_eq!(packets, [(4, 2), (0, 0), (4, 2), (0, 0), (0, 0)]);
    assert_eq!(
        usage.history.iter().copied().reduce(LinkLoad::and),
        Some(usage.total)
    );
    assert_eq!(usage.total.busy, Span::from_millis(8));
    assert_eq!(usage.total.longest_wait, Span::from_millis(3));
}
