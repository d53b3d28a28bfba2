//! Tests of packets that wait for a rate.

use super::*;

/// Returns a table whose paths share an uplink of 1 Mbit/s, on which a packet takes 800 µs.
fn behind_uplink(queue: &str) -> PathTable {
    let uplink = AccessLink {
        rate: "1mbit".parse().unwrap(),
        queue: queue.parse().unwrap(),
    };
    let path = |net: &str, us| {
        let delay = Impairment::delay(Delay::from_micros(us));
        let impairment = delay.with_uplink(Some(uplink));
        (net.parse().unwrap(), impairment)
    };
    PathTable::new(&BTreeMap::from([
        path("10.0.0.1/32", 0),
        path("10.0.0.2/32", 5_000),
    ]))
}

#[test]
fn uplink_precedes_path_delay() {
    let mut schedule = PacketScheduler::new(MEMORY, 0, LinkFraming::ETHERNET, &[]);
    schedule.replace(behind_uplink("2ms"), MonotonicTime::START);
    let drops = [1, 2, 1, 2, 1].map(|host| {
        let to = format!("10.0.0.{host}");
        schedule.offer(arrival(1_000, &to, host));
        schedule.counts.dropped_queue
    });
    // The third packet waits 1.6 ms; the fourth would have to wait 2.4 ms.
    assert_eq!(drops, [0, 0, 0, 1, 2]);
    assert_eq!(schedule.uplink_free(at(1_000)), Some(at(3_400)));
    // Unmatched packets do not wait.
    schedule.offer(arrival(1_000, "10.0.0.9", 9));

    // Replacing the table does not clear the uplink's backlog.
    schedule.replace(behind_uplink("100ms"), at(1_000));
    schedule.offer(arrival(1_000, "10.0.0.1", 1));
    let left = leave(&mut schedule, MonotonicTime::END);
    assert_eq!(
        left,
        [(1_000, 9), (1_800, 1), (3_400, 1), (4_200, 1), (7_600, 2)]
    );
}

/// Sends 10 Mbit/s into a 1 Mbit/s rate limit that changes slightly every 10 ms, as in a trace.
#[test]
fn rate_change_keeps_backlog() {
    for queue in [None, Some("20ms"), Some("25"), Some("2500B")] {
        let mut schedule = PacketScheduler::new(usize::MAX, 0, LinkFraming::ETHERNET, &[]);
        let mut in_a_second = 0;
        for step in 0..100 {
            let impairment = Impairment::delay(Delay::from_millis(5))
                .with_rate(Some(["1000kbit", "1001kbit"][step % 2].parse().unwrap()))
                .with_queue(queue.map(|queue| queue.parse().unwrap()));
            let path = ("10.0.0.1/32".parse().unwrap(), impairment);
            schedule.replace(
                PathTable::new(&BTreeMap::from([path])),
                at(step as u64 * 10_000),
            );
            for packet in 0..125 {
                let stamp = step as u64 * 10_000 + packet * 80;
                schedule.offer(arrival(stamp, "10.0.0.1", 0));
            }
            in_a_second += leave(&mut schedule, at(step as u64 * 10_000 + 15_000)).len();
        }
        assert_eq!(in_a_second, 1_250, "{queue:?}");
        let waiting = leave(&mut schedule, MonotonicTime::END).len();
        assert!(queue.is_none() || waiting <= 26, "{queue:?}: {waiting}");
    }
}

/// Returns a table with one path that has a delay of 10 ms. An empty `rate` or `queue` is left
/// unset.
fn with_rate(rate: &str, queue: &str) -> PathTable {
    let impairment = Impairment::delay(Delay::from_millis(10))
        .with_rate(rate.parse().ok())
        .with_queue(queue.parse().ok());
    PathTable::new(&BTreeMap::from([(
        "10.0.0.1/32".parse().unwrap(),
        impairment,
    )]))
}

#[test]
fn rate_spaces_packets_exactly() {
    for queue in ["", "10"] {
        let mut schedule = schedule(&[]);
        schedule.replace(with_rate("1mbit", queue), MonotonicTime::START);
        for (stamp, packet) in [0, 1, 2, 50_000].into_iter().zip(0..) {
            schedule.offer(arrival(stamp, "10.0.0.1", packet));
        }
        assert_eq!(
            leave(&mut schedule, MonotonicTime::END),
            [(10_800, 0), (11_600, 1), (12_400, 2), (60_800, 3)]
        );
    }
}

/// Sends 100 kbit/s into a rate limit of 10 kbit/s, which changes after one second to the rate of
/// the test case.
#[test]
fn backlog_leaves_at_the_new_rate() {
    for (rate, queue) in [("1mbit", "20s"), ("1mbit", "1000"), ("", "1000")] {
        let mut schedule = schedule(&[]);
        schedule.replace(with_rate("10kbit", queue), MonotonicTime::START);
        let mut left = Vec::new();
        for packet in 0..500 {
            let now = u64::from(packet) * 8_000;
            left.extend(leave(&mut schedule, at(now)));
            if now == 1_000_000 {
                schedule.replace(with_rate(rate, queue), at(now));
            }
            schedule.offer(arrival(now, "10.0.0.1", packet));
        }
        left.extend(leave(&mut schedule, MonotonicTime::END));
        assert!(left.iter().map(|(_, packet)| *packet).eq(0..500));
        let longest = left
            .iter()
            .map(|(due, packet)| due - u64::from(*packet) * 8_000)
            .max()
            .unwrap();
        // The 13th packet, sent at 96 ms, is the first one that has not left after one second.
        assert!(
            (904_000..915_000).contains(&longest),
            "{rate} {queue}: {longest}"
        );
    }
}

#[test]
fn loss_after_uplink_is_counted_later() {
    let mut schedule = impaired(
        Impairment::default()
            .with_uplink(Some(AccessLink {
                rate: "1mbit".parse().unwrap(),
                queue: "10".parse().unwrap(),
            }))
            .with_loss(LossModel::Random(CorrelatedProbability::new(
                "100%".parse().unwrap(),
            ))),
    );
    schedule.offer(arrival(0, "10.0.0.1", 1));
    assert_eq!((schedule.len(), schedule.next_due()), (1, Some(at(800))));
    assert_eq!(leave(&mut schedule, at(800)), []);
    assert_eq!(
        (schedule.counts.lost, schedule.len(), schedule.bytes),
        (1, 0, 0)
    );
}

#[test]
fn packets_wait_during_an_outage() {
    let mut schedule = schedule(&[]);
    schedule.replace(with_rate("1mbit", "2ms"), at(0));
    schedule.offer(arrival(0, "10.0.0.1", 0));
    schedule.replace(with_rate("0bit", "2ms"), at(400));
    for packet in 1..6 {
        schedule.offer(arrival(500, "10.0.0.1", packet));
    }
    assert_eq!(
        (schedule.next_due(), schedule.counts.dropped_queue),
        (None, 2)
    );
    schedule.replace(with_rate("1mbit", "2ms"), at(90_000));
    assert_eq!(
        leave(&mut schedule, MonotonicTime::END),
        [(100_400, 0), (101_200, 1), (102_000, 2), (102_800, 3)]
    );
}

proptest! {
    /// A queue takes 8 ms for each packet, and the cut comes at any time.
    #[test]
    fn cut_drops_the_packets_that_still_wait(count in 1u32..20, cut_us in 0u64..200_000) {
        let mut schedule = schedule(&[]);
        let mut uncut = self::schedule(&[]);
        for schedule in [&mut schedule, &mut uncut] {
            schedule.replace(with_rate("100kbit", "1s"), MonotonicTime::START);
            (0..count).for_each(|packet| schedule.offer(arrival(0, "10.0.0.1", packet)));
        }
        let mut delivered = leave(&mut schedule, at(cut_us));
        let always = CorrelatedProbability::new("100%".parse().unwrap());
        let cut = Impairment::default().with_loss(LossModel::Random(always));
        let paths = BTreeMap::from([("10.0.0.1/32".parse().unwrap(), cut)]);
        schedule.replace(PathTable::new(&paths), at(cut_us));
        delivered.extend(leave(&mut schedule, at(9_000_000)));
        // Only packets that have left the queue arrive, and at their usual time.
        prop_assert!(leave(&mut uncut, at(9_000_000)).starts_with(&delivered));
        prop_assert!(delivered.len() as u64 <= cut_us / 8_000 + 1);
        prop_assert_eq!(delivered.len() as u64 + schedule.counts.lost, u64::from(count));
    }
}
