//! Adapts the probe interval of a long measurement after each of its parts. Performs no I/O.

use std::ops::RangeInclusive;
use std::time::Duration;

use longhaul_core::units::Span;
use longhaul_testbed::MeasureOptions;

/// Number of probes per path in each part of a measurement. Small parts let the interval adapt
/// quickly, are cheap to repeat, and spread a path's probes over time.
const PROBES: u32 = 1;
/// The same once the machine keeps up at the shortest interval. Starting a part takes time too.
const SETTLED_PROBES: u32 = 3;
/// Maximum number of times that parts of one measurement are repeated because of overload.
const MAX_REPEATS: u32 = 5;
/// Thresholds on the fraction of packets that the delay lines sent late. Above the first, the probe
/// interval grows; above the second, that part of the measurement is repeated.
const LATE_PACKETS: [f64; 2] = [0.005, 0.03];
/// Maximum fraction of probes that may be sent too late to be measured.
const MAX_UNHEARD: f64 = 0.02;
/// Factors by which the probe interval shrinks, grows, and grows for a repeated part.
const FASTER: f64 = 0.8;
const EASIER: f64 = 1.1;
const SLOWER: f64 = 1.25;
/// Time per probe that leaves a lab's central line idle for a part of the time, and its increase
/// for each node, as the data of more nodes fit less well into the CPU's caches.
const PROBE_SPACING: Span = Span::from_micros(40);
const SPACING_PER_NODE: Span = Span::from_nanos(150);
/// Number of probes that a verification sends in all by default.
const PROBE_BUDGET: usize = 1_000_000;
/// CPU time for one probe and its reply, impaired in both directions, and for creating and removing
/// one node.
const PROBE_COST: Duration = Duration::from_micros(120);
const NODE_COST: Duration = Duration::from_millis(60);

/// Returns the number of probes per path for `nodes` nodes: `usual`, or fewer if there are very
/// many paths.
pub fn default_probes(nodes: usize, usual: u32) -> u32 {
    let each = PROBE_BUDGET / (nodes * nodes.saturating_sub(1)).max(1);
    u32::try_from(each).unwrap_or(u32::MAX).max(1).min(usual)
}

/// Returns the shortest probe interval that does not overload a lab of `nodes` nodes, while it has
/// delays or before.
pub(super) fn sustainable_interval(nodes: usize, has_delays: bool) -> Span {
    let nodes = nodes as u64;
    let in_line = if has_delays {
        SPACING_PER_NODE.as_nanos() * nodes
    } else {
        0
    };
    Span::from_nanos((PROBE_SPACING.as_nanos() + in_line) * nodes)
}

/// Estimates how long a verification of `nodes` nodes takes on an idle machine with `cpus` CPUs.
pub fn expected_duration(nodes: usize, options: MeasureOptions, cpus: usize) -> Duration {
    let nodes = u32::try_from(nodes).unwrap_or(u32::MAX);
    let probes = f64::from(nodes) * f64::from(nodes.saturating_sub(1)) * f64::from(options.probes);
    let work = PROBE_COST.mul_f64(probes) / u32::try_from(cpus).unwrap_or(u32::MAX).max(1);
    let schedule = options.schedule(nodes as usize).as_duration();
    schedule.max(work) + NODE_COST * nodes + options.grace.as_duration()
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) struct BatchTiming {
    /// Interval between two probes of a path.
    pub(super) interval: Span,
    pub(super) planned: Span,
    /// The maximum lateness of any probe.
    pub(super) late: Span,
    /// The fraction of packets that the delay lines sent late.
    pub(super) late_packets: f64,
    /// The fraction of probes that were sent too late to be measured.
    pub(super) unheard: f64,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct IntervalController {
    /// Probe interval for the next part of the measurement.
    interval: Span,
    bounds: RangeInclusive<Span>,
    /// Number of probes per path that remain to be sent.
    left: u32,
    /// Number of probes per path in the next part.
    each: u32,
    repeats: u32,
}

impl IntervalController {
    /// Creates a controller whose probe interval starts at `interval` and stays within `bounds`.
    pub(super) fn new(probes: u32, interval: Span, bounds: RangeInclusive<Span>) -> Self {
        Self {
            interval,
            bounds,
            left: probes,
            each: PROBES,
            repeats: MAX_REPEATS,
        }
    }

    /// Returns the probes per path and the interval of the next part, or `None` if all have been
    /// sent.
    pub(super) fn next(&self) -> Option<(u32, Span)> {
        (self.left > 0).then(|| (self.left.min(self.each), self.interval))
    }

    /// Adapts the interval to the result of the part that [`next`](Self::next) returned. Returns
    /// `false` if the machine was too busy and the part must be repeated.
    pub(super) fn learn(&mut self, timing: &BatchTiming) -> bool {
        let [slow_above, repeat_above] = LATE_PACKETS;
        let is_bad = timing.late_packets > repeat_above || timing.unheard > MAX_UNHEARD;
        // The ratio of the actual to the planned duration.
        let needed = 1.0 + timing.late.as_nanos() as f64 / timing.planned.as_nanos().max(1) as f64;
        let factor = if is_bad {
            needed * SLOWER
        } else if timing.late_packets > slow_above {
            (needed * EASIER).min(SLOWER)
        } else {
            FASTER
        };
        let interval = Span::from_millis_f64((timing.interval.as_millis_f64() * factor).ceil())
            .unwrap_or(*self.bounds.end());
        self.interval = interval.clamp(*self.bounds.start(), *self.bounds.end());
        let may_repeat = self.repeats > 0 && self.interval > timing.interval;
        let is_settled = self.interval == *self.bounds.start() && self.interval == timing.interval;
        let sent = self.left.min(self.each);
        self.each = if is_settled { SETTLED_PROBES } else { PROBES };
        if is_bad && may_repeat {
            self.repeats -= 1;
            return false;
        }
        self.left -= sent;
        true
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use proptest::prelude::*;

    const ROUNDS: u64 = 199;
    const BOUNDS: RangeInclusive<Span> = Span::from_millis(8)..=Span::from_millis(300);

    /// Simulates one part of a measurement on a machine that takes `needs` to probe every path
    /// once.
    fn part(interval: Span, probes: u32, needs: Span) -> BatchTiming {
        let planned = Span::from_nanos(interval.as_nanos() * ROUNDS * u64::from(probes));
        let taken = needs.as_nanos() * u64::from(probes);
        let load = taken as f64 / planned.as_nanos() as f64;
        BatchTiming {
            interval,
            planned,
            late: Span::from_nanos(taken.saturating_sub(planned.as_nanos())),
            late_packets: ((load - 0.7) / 20.0).clamp(0.0, 1.0),
            unheard: 0.0,
        }
    }

    /// Simulates a measurement of 10 probes. Returns its duration in seconds and the number of
    /// accepted probes per path.
    fn run(first: Span, needs: impl Fn(f64) -> Span) -> (f64, u32) {
        let mut pace = IntervalController::new(10, first, BOUNDS);
        let mut took = 0.0;
        let mut counted = 0;
        while let Some((probes, interval)) = pace.next() {
            let timing = part(interval, probes, needs(took));
            took += (timing.planned.as_nanos() + timing.late.as_nanos()) as f64 / 1e9;
            if pace.learn(&timing) {
                counted += probes;
            }
        }
        (took, counted)
    }

    #[test]
    fn duration_depends_on_cpus_and_schedule() {
        let takes = |nodes, interval, cpus| {
            let interval = Span::from_millis(interval);
            let options = MeasureOptions {
                probes: 10,
                interval,
                ..MeasureOptions::default()
            };
            expected_duration(nodes, options, cpus).as_millis()
        };
        // 39,800 paths with 10 probes of 120 µs, and 200 nodes.
        assert_eq!(takes(200, 8, 2), 23_880 + 12_000);
        assert_eq!(takes(200, 8, 1), 47_760 + 12_000);
        // 9 rounds of 10 probes.
        assert_eq!(takes(9, 100, 2), 9_000 + 540);
    }

    #[test]
    fn large_labs_get_fewer_probes() {
        let probes = [2, 316, 600, 1_000].map(|nodes| default_probes(nodes, 10));
        assert_eq!(probes, [10, 10, 2, 1]);
    }

    #[test]
    fn initial_interval_barely_affects_duration() {
        // The machine needs 2.5 s to probe every path once, so 25 s for ten probes.
        for first in [8, 13, 20, 37] {
            let (took, counted) = run(Span::from_millis(first), |_| Span::from_millis(2_500));
            assert!(
                counted == 10 && (25.0..48.0).contains(&took),
                "first {first} ms: {took} s for {counted} probes"
            );
        }
    }

    #[test]
    fn parts_grow_only_while_the_machine_keeps_up() {
        let mut pace = IntervalController::new(10, Span::from_millis(8), BOUNDS);
        let sizes = [0, 0, 9_000, 0].map(|needs| {
            let (probes, interval) = pace.next().unwrap();
            pace.learn(&part(interval, probes, Span::from_millis(needs)));
            probes
        });
        assert_eq!(sizes, [1, 3, 3, 1]);
    }

    #[test]
    fn probe_rate_recovers_after_load_ends() {
        let busy = |now: f64| Span::from_millis(if now < 20.0 { 10_000 } else { 1_000 });
        let (took, counted) = run(Span::from_millis(8), busy);
        assert!(
            counted == 10 && took < 110.0,
            "{took} s for {counted} probes"
        );
    }

    #[test]
    fn repeats_under_overload_are_limited() {
        let mut pace = IntervalController::new(3, Span::from_millis(8), BOUNDS);
        let bad = BatchTiming {
            unheard: 0.5,
            ..part(Span::from_millis(8), 2, Span::ZERO)
        };
        for turn in 0..8 {
            let interval = pace.next().unwrap().1;
            assert_eq!(
                pace.learn(&BatchTiming { interval, ..bad }),
                turn >= 5,
                "{turn}"
            );
        }
        assert_eq!(pace.next(), None);
    }

    proptest! {
        #[test]
        fn all_probes_are_eventually_sent(
            probes in 1u32..50, first in 1u64..500, needs in prop::collection::vec(0u64..100_000, 1..60)
        ) {
            let mut pace = IntervalController::new(probes, Span::from_millis(first), BOUNDS);
            let mut sent = 0;
            for index in 0.. {
                let Some((now, interval)) = pace.next() else { break };
                prop_assert!(index < 60);
                prop_assert!(index == 0 || BOUNDS.contains(&interval));
                if pace.learn(&part(interval, now, Span::from_millis(needs[index % needs.len()]))) {
                    sent += now;
                }
            }
            prop_assert_eq!(sent, probes);
        }
    }
}
