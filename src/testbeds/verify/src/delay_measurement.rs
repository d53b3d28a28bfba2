//! Measures the delays as fast as the machine allows.
//!
//! The initial probe interval comes from the measurement of the unimpaired paths. With many nodes,
//! the measurement is split into parts, and the interval is adapted after each. Paths for which the
//! machine was too busy are measured again more slowly, so that the verdict does not depend on the
//! load.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use super::MANY_NODES;
use super::measurement_batches::{MeasurementListener, in_turns_among};
use super::pacing::{MAX_SCHEDULE, Pacing, interval_for};
use super::path_subset::{ENOUGH_PROBES, PathSubset, doubtful};
use super::probe_interval::{BatchTiming, IntervalController};
use super::remeasurement::{ATTEMPTS, Remeasurement, repeats, unmeasured};
use crate::judgement::{EmulationFaults, ExpectedResults, TestbedStatus};
use longhaul_core::topology::NodeIndex;
use longhaul_core::units::Span;
use longhaul_measure::{
    BaselineMatrix, DelayComparison, ImpairmentCheck, LinkVerdict, ProbeSample, Tolerance,
    subtract_base,
};
use longhaul_network::intended::IntendedNetwork;
use longhaul_testbed::reachability::NodePairs;
use longhaul_testbed::{MeasureOptions, MeasurementData, OperationError, Testbed};

/// Factor by which the probe interval grows when a measurement is repeated.
const SLOWER: f64 = 3.0;
/// Maximum durations of the first measurement and of the repeated ones, unless the user asks for
/// more.
const MAX_DURATION: [Span; 2] = [MAX_SCHEDULE, Span::from_millis(600_000)];
/// Minimum probe interval for doubtful paths.
const MIN_INTERVAL: Span = Span::from_millis(2);
/// Maximum lateness of a node's probes at which the node still counts as keeping up.
const MAX_LATENESS: Span = Span::from_millis(20);
/// Safety factors on the probe interval, as impaired packets cost more CPU time than unimpaired
/// ones. The smaller factor is used if the interval adapts during the measurement.
const HEADROOM: f64 = 3.0;
const ADAPTIVE_HEADROOM: f64 = 1.5;

pub struct VerificationInput<'a> {
    /// Intended behaviour of the paths.
    pub intended: &'a IntendedNetwork,
    pub base: &'a MeasurementData,
    pub tolerance: Tolerance,
    /// True if the medians of the unimpaired paths are subtracted from each sample.
    pub subtract_base: bool,
    /// True if the user has set the probe interval, which then is not adapted.
    pub is_interval_fixed: bool,
    /// The shortest probe interval, used if the machine is fast enough.
    pub fastest: Span,
    /// Receives progress, and can interrupt the measurement.
    pub listener: MeasurementListener<'a>,
}

/// A measurement and its comparison with the intended behaviour.
pub struct MeasurementOutcome {
    /// Interval between two probes of a path.
    pub interval: Span,
    pub measurement: Measurement,
    /// The samples, minus the unimpaired baseline delay if that was requested.
    pub samples: Vec<ProbeSample>,
    pub expected: ExpectedResults,
    pub comparison: DelayComparison,
    /// Intended and measured loss, duplication and jitter.
    pub check: ImpairmentCheck,
    /// The verdicts on shared links, if they were filled.
    pub links: Vec<LinkVerdict>,
}

/// The probe results, and the delay backends' counters for the same period.
pub struct Measurement {
    pub measured: MeasurementData,
    /// Total duration, including repeated measurements.
    pub took: Duration,
    /// The status of the nodes after the measurement.
    pub known: TestbedStatus,
    /// Number of packets that each node's delay line sent late; the minimum over repeated
    /// measurements.
    pub(super) late: Vec<u64>,
    /// Faults that the delay backends reported during the measurement.
    pub faults: EmulationFaults,
}

impl VerificationInput<'_> {
    /// Measures all paths, and repeats those for which the machine was too busy. Repeats are slower
    /// unless the interval is fixed.
    pub fn measure(
        &self,
        testbed: &mut dyn Testbed,
        mut options: MeasureOptions,
    ) -> Result<MeasurementOutcome, OperationError> {
        let nodes = self.intended.matrix().len();
        options = self.allow_for_slow_links(options);
        let before = TestbedStatus::query(testbed)?;
        let measurement = if nodes > MANY_NODES && !self.is_interval_fixed {
            self.take_in_parts(testbed, &mut options, before)?
        } else {
            let all = (0..nodes).collect();
            Measurement::take(testbed, &all, "measure", options, &before, &self.listener)?
        };
        let mut outcome = self.judge(options, measurement);
        if nodes > MANY_NODES {
            outcome = self.settle_doubts(testbed, options, outcome)?;
        }
        for attempt in repeats(nodes) {
            let Some(repeat) = Remeasurement::after(&outcome.comparison, attempt, &self.listener)
            else {
                break;
            };
            let mut again = options;
            if !self.is_interval_fixed {
                again.interval = relaxed(options, self.fastest, repeat.ends.len(), nodes);
            }
            if repeat.ends.len() == nodes {
                options = again;
            }
            let both = repeat.take(testbed, &outcome.measurement, again, &self.listener)?;
            outcome = self.judge(options, both);
        }
        if (self.listener.is_interrupted)() {
            outcome.comparison = outcome.comparison.cut_short();
        }
        Ok(outcome)
    }

    /// Measures the paths between many nodes again that did not pass. They are usually few, so
    /// short intervals do not load the machine.
    fn settle_doubts(
        &self,
        testbed: &mut dyn Testbed,
        options: MeasureOptions,
        mut outcome: MeasurementOutcome,
    ) -> Result<MeasurementOutcome, OperationError> {
        let nodes = self.intended.matrix().len() as f64;
        let mut paths = doubtful(&outcome.comparison);
        let mut has_all_doubtful = true;
        for attempt in 1..=ATTEMPTS {
            if paths.is_empty() || (self.listener.is_interrupted)() {
                break;
            }
            let ends: BTreeSet<NodeIndex> =
                paths.iter().flat_map(|(from, to)| [*from, *to]).collect();
            let load = 2.0 * paths.len() as f64 / (nodes * ends.len() as f64);
            let interval = Span::from_millis_f64(options.interval.as_millis_f64() * load.min(1.0));
            let again = self.allow_for_slow_links(MeasureOptions {
                probes: options.probes.max(ENOUGH_PROBES),
                interval: interval
                    .filter(|_| !self.is_interval_fixed)
                    .unwrap_or(options.interval)
                    .max(MIN_INTERVAL),
                run: options.run ^ (u64::from(attempt) << 36),
                ..options
            });
            let earlier = outcome.measurement;
            let some = &mut PathSubset {
                whole: testbed,
                paths: &paths,
            };
            let what = "remeasure uncertain paths";
            let mut later =
                Measurement::take(some, &ends, what, again, &earlier.known, &self.listener)?;
            later.measured.apart.clone_from(&earlier.measured.apart);
            let late = later.late.clone();
            let mut both = earlier.renewed_by(later, &paths, true);
            // A repeat of all doubtful paths replaces the samples that late packets may explain.
            if has_all_doubtful {
                both.late = late;
            }
            outcome = self.judge(options, both);
            // If most paths have passed now, the others may also have been disturbed by chance.
            let rest = doubtful(&outcome.comparison);
            has_all_doubtful = 2 * rest.len() <= paths.len();
            paths = if has_all_doubtful {
                rest
            } else {
                unmeasured(&outcome.comparison)
            };
        }
        Ok(outcome)
    }

    fn allow_for_slow_links(&self, options: MeasureOptions) -> MeasureOptions {
        if self.intended.beyond_delay().is_none() {
            return options;
        }
        let pacing = Pacing {
            network: &self.intended.to_network(),
            tolerance: self.tolerance,
            is_interval_fixed: self.is_interval_fixed,
        };
        pacing.allow_for_slow_links(options)
    }

    /// Measures in parts, adapting the interval after each. On return, `options` holds the last
    /// interval.
    fn take_in_parts(
        &self,
        testbed: &mut dyn Testbed,
        options: &mut MeasureOptions,
        mut before: TestbedStatus,
    ) -> Result<Measurement, OperationError> {
        let nodes = self.intended.matrix().len();
        let everyone = (0..nodes).collect();
        let longest = interval_for(MAX_DURATION[0], *options, nodes).max(options.interval);
        let mut pace =
            IntervalController::new(options.probes, options.interval, self.fastest..=longest);
        let mut all: Option<Measurement> = None;
        let mut lost_time = Duration::ZERO;
        let mut repeated = EmulationFaults::default();
        let mut sent = 0;
        for number in 1u64.. {
            let Some((probes, interval)) = pace.next() else {
                break;
            };
            options.interval = interval;
            let part = MeasureOptions {
                probes,
                run: options.run ^ (number << 44),
                ..*options
            };
            let rest = MeasureOptions {
                probes: options.probes - sent,
                ..part
            };
            (self.listener.steps)("measure", rest.schedule(nodes).as_duration());
            let quiet = MeasurementListener {
                steps: &|_, _| (),
                ..self.listener
            };
            let mut measurement =
                Measurement::take(testbed, &everyone, "measure", part, &before, &quiet)?;
            before = measurement.known.clone();
            let counts = pace.learn(&part_of(&measurement, part, nodes));
            // The pace has already reacted to late probes.
            for report in &mut measurement.measured.reports {
                report.lateness = None;
            }
            let is_interrupted = (self.listener.is_interrupted)();
            if counts || is_interrupted {
                all = Some(match all {
                    Some(earlier) => earlier.and(measurement, sent),
                    None => measurement,
                });
                sent += probes;
            } else {
                lost_time += measurement.took;
                repeated = [repeated, measurement.faults].into_iter().sum();
            }
            if is_interrupted {
                break;
            }
        }
        let mut all = match all {
            Some(all) => all,
            None => Measurement::take(
                testbed,
                &everyone,
                "measure",
                *options,
                &before,
                &self.listener,
            )?,
        };
        all.took += lost_time;
        all.faults = [all.faults, repeated].into_iter().sum();
        Ok(all)
    }

    fn judge(&self, options: MeasureOptions, measurement: Measurement) -> MeasurementOutcome {
        let matrix = self.intended.matrix();
        let data = &measurement.measured;
        let mut samples = data.collected.samples.clone();
        if self.subtract_base {
            let base = BaselineMatrix::from_samples(matrix.len(), &self.base.collected.samples);
            samples = subtract_base(&samples, &base);
        }
        let mut expected = ExpectedResults::from_intended(self.intended, options);
        if self.subtract_base {
            expected = expected.with_subtracted_base();
        }
        let late = &measurement.late;
        let (comparison, check) = expected.judge(matrix, &samples, data, late, self.tolerance);
        MeasurementOutcome {
            interval: options.interval,
            measurement,
            samples,
            expected,
            comparison,
            check,
            links: Vec::new(),
        }
    }
}

/// Summarises the timing of one part of a measurement between `nodes` nodes.
fn part_of(measurement: &Measurement, options: MeasureOptions, nodes: usize) -> BatchTiming {
    let probes = (nodes * (nodes - 1)) as f64 * f64::from(options.probes + options.warm_up);
    BatchTiming {
        interval: options.interval,
        planned: options.schedule(nodes),
        late: measurement.measured.latest(|lateness| lateness.max),
        // Each probe accounts for two packets: the request and its reply.
        late_packets: measurement.late.iter().sum::<u64>() as f64 / (2.0 * probes),
        unheard: measurement.measured.collected.unheard as f64 / probes,
    }
}

impl Measurement {
    /// Measures the paths `among` these nodes once. `before` is the last known status of all nodes.
    pub(super) fn take(
        testbed: &mut dyn Testbed,
        among: &BTreeSet<NodeIndex>,
        what: &str,
        options: MeasureOptions,
        before: &TestbedStatus,
        listener: &MeasurementListener<'_>,
    ) -> Result<Self, OperationError> {
        let started = Instant::now();
        let measurement = in_turns_among(testbed, among, options, what, listener)?;
        let took = started.elapsed();
        let status = TestbedStatus::query(testbed)?;
        Ok(Self {
            measured: measurement,
            took,
            late: status.late_since(before),
            faults: status.faults_since(before),
            known: status,
        })
    }

    /// Appends the `later` part of a measurement. `probes` is the number of probes per path in
    /// `self`.
    fn and(self, later: Self, probes: u32) -> Self {
        let late = self.late.iter().zip(&later.late);
        Self {
            late: late.map(|(a, b)| a + b).collect(),
            measured: self.measured.and(later.measured, probes),
            took: self.took + later.took,
            known: later.known,
            faults: [self.faults, later.faults].into_iter().sum(),
        }
    }

    /// Replaces the samples of the `unmeasured` paths by those of a `later` measurement.
    /// `is_partial` means that it did not include all nodes.
    pub(super) fn renewed_by(
        &self,
        mut later: Self,
        unmeasured: &NodePairs,
        is_partial: bool,
    ) -> Self {
        let earlier = &self.measured.collected;
        let collected = &mut later.measured.collected;
        collected.samples = renewed(&earlier.samples, &collected.samples, unmeasured);
        collected.unread = renewed_paths(&earlier.unread, &collected.unread, unmeasured);
        collected.copies.retain(|path, _| unmeasured.contains(path));
        let kept = earlier.copies.iter();
        collected
            .copies
            .extend(kept.filter(|(path, _)| !unmeasured.contains(path)));
        later.measured.missing.extend(self.measured.missing.clone());
        if is_partial {
            // The earlier measurement still counts for the other paths, and so do its anomalies.
            collected.duplicates += earlier.duplicates;
            collected.backwards += earlier.backwards;
            collected.unexpected += earlier.unexpected;
            collected.unheard += earlier.unheard;
            later.measured.reports.extend(self.measured.reports.clone());
            later.faults = [self.faults, later.faults].into_iter().sum();
        }
        // Packets that were late only in the later measurement cannot excuse earlier samples.
        for (now, then) in later.late.iter_mut().zip(&self.late) {
            *now = (*now).min(*then);
        }
        later.took += self.took;
        later
    }
}

/// Merges two sets of paths, taking the `unmeasured` paths from `later` and all others from
/// `earlier`.
fn renewed_paths(earlier: &NodePairs, later: &NodePairs, unmeasured: &NodePairs) -> NodePairs {
    earlier
        .difference(unmeasured)
        .chain(later.intersection(unmeasured))
        .copied()
        .collect()
}

/// Merges two lists of samples, taking the `unmeasured` paths from `later` and all others from
/// `earlier`.
fn renewed(
    earlier: &[ProbeSample],
    later: &[ProbeSample],
    unmeasured: &NodePairs,
) -> Vec<ProbeSample> {
    let is_new = |sample: &&ProbeSample| unmeasured.contains(&(sample.from, sample.to));
    let kept = earlier.iter().filter(|sample| !is_new(sample));
    let mut all: Vec<ProbeSample> = kept.chain(later.iter().filter(is_new)).copied().collect();
    all.sort_by_key(|sample| (sample.from, sample.to, sample.seq));
    all
}

/// Returns the interval for repeating a measurement between `some` of `all` nodes. It grows by
/// [`SLOWER`], and shrinks in proportion to the number of nodes.
fn relaxed(options: MeasureOptions, fastest: Span, some: usize, all: usize) -> Span {
    let slower = options.interval.as_millis_f64() * SLOWER * some as f64 / all.max(1) as f64;
    let slower = Span::from_millis_f64(slower.ceil()).unwrap_or(options.interval);
    slower
        .min(interval_for(MAX_DURATION[1], options, some))
        .max(fastest)
}

/// Returns a probe interval that this machine can sustain, based on the measurement of the
/// unimpaired paths.
///
/// If half of a node's probes were sent late in that measurement, the machine was the bottleneck,
/// and the measurement's duration gives its maximum probe rate.
pub fn pace(
    options: MeasureOptions,
    first: MeasureOptions,
    nodes: usize,
    base: &MeasurementData,
) -> Span {
    let late = base.latest(|lateness| lateness.p50);
    let rounds = nodes.saturating_sub(1) as f64 * f64::from(first.probes + first.warm_up);
    if late <= MAX_LATENESS || rounds == 0.0 {
        return options.interval;
    }
    // Half the probes were at least `late` behind schedule, so the last ones were about twice as
    // late.
    let took = first.schedule(nodes).as_millis_f64() + 2.0 * late.as_millis_f64();
    let headroom = if nodes > MANY_NODES {
        ADAPTIVE_HEADROOM
    } else {
        HEADROOM
    };
    let interval =
        Span::from_millis_f64((headroom * took / rounds).ceil()).unwrap_or(options.interval);
    interval
        .min(interval_for(MAX_DURATION[0], options, nodes))
        .max(options.interval)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use longhaul_core::units::Delay;
    use longhaul_measure::{ProbeReport, SendLateness};

    fn options(probes: u32, interval: u64) -> MeasureOptions {
        MeasureOptions {
            probes,
            warm_up: 1,
            interval: Span::from_millis(interval),
            ..MeasureOptions::default()
        }
    }

    fn late_by(ms: u64) -> MeasurementData {
        crate::fixtures::measurement(ProbeReport {
            lateness: Some(SendLateness {
                p50: Span::from_millis(ms),
                ..SendLateness::default()
            }),
            ..ProbeReport::default()
        })
    }

    #[test]
    fn only_slow_machine_gets_longer_interval() {
        let pace = |late, nodes| pace(options(10, 8), options(3, 8), nodes, &late_by(late));
        assert_eq!(pace(20, 60), Span::from_millis(8));
        // 49 rounds of 4 probes took 1,323 ms plus twice the lateness of 500 ms. 59 rounds took
        // 1,593 ms plus the same amount.
        assert_eq!(pace(500, 50), Span::from_millis(36));
        assert_eq!(pace(500, 60), Span::from_millis(17));
        // 199 rounds of 10 probes must take at most 75 s.
        assert_eq!(pace(60_000, 200), Span::from_millis(37));
    }

    #[test]
    fn only_unmeasured_paths_get_new_samples() {
        let sample = |from, ms| ProbeSample {
            from,
            to: 1 - from,
            seq: 0,
            sent_ns: 1,
            one_way: Some(Delay::from_millis(ms)),
            rtt: None,
        };
        let unmeasured = NodePairs::from([(1, 0)]);
        let later = [sample(0, 30), sample(1, 9)];
        let all = renewed(&[sample(0, 9)], &later, &unmeasured);
        assert_eq!(all, [sample(0, 9), sample(1, 9)]);
    }

    #[test]
    fn partial_repeat_keeps_earlier_anomalies() {
        let measurement = |count: u64, late| {
            let mut measurement = late_by(count);
            let collected = &mut measurement.collected;
            collected.duplicates = count;
            collected.backwards = 2 * count;
            collected.unexpected = 3 * count;
            collected.unheard = 4 * count;
            Measurement {
                measured: measurement,
                took: Duration::from_secs(count),
                known: TestbedStatus {
                    statuses: vec![],
                    silent: BTreeMap::new(),
                },
                late,
                faults: EmulationFaults {
                    dropped: count,
                    late: 2 * count,
                },
            }
        };
        // After a partial repeat, the earlier measurement still counts for the other paths.
        for (is_partial, count, reports) in [(true, 11, 2), (false, 10, 1)] {
            let first = measurement(1, vec![5, 5]);
            let both = first.renewed_by(measurement(10, vec![9, 0]), &NodePairs::new(), is_partial);
            assert_eq!(
                (both.took, both.late),
                (Duration::from_secs(11), vec![5, 0])
            );
            let found = &both.measured.collected;
            let odd = [
                found.duplicates,
                found.backwards,
                found.unexpected,
                found.unheard,
            ];
            assert_eq!(
                odd,
                [1, 2, 3, 4].map(|factor| factor * count),
                "{is_partial}"
            );
            assert_eq!(both.measured.reports.len(), reports);
            assert_eq!((both.faults.dropped, both.faults.late), (count, 2 * count));
        }
    }

    #[test]
    fn repeat_replaces_overflow_flags_only_for_remeasured_paths() {
        let kept = (0, 1);
        let again = (1, 0);
        let found = |earlier: &[(usize, usize)], later: &[(usize, usize)]| {
            let [earlier, later, unmeasured] = [earlier, later, &[again]]
                .map(|paths| paths.iter().copied().collect::<NodePairs>());
            Vec::from_iter(renewed_paths(&earlier, &later, &unmeasured))
        };
        assert_eq!(found(&[], &[again]), [again]);
        assert_eq!(found(&[again], &[kept]), []);
        assert_eq!(found(&[kept], &[]), [kept]);
    }

    #[test]
    fn repeated_measurement_uses_longer_but_bounded_interval() {
        let relaxed = |options, some, all| relaxed(options, Span::from_millis(8), some, all);
        assert_eq!(relaxed(options(10, 8), 60, 60), Span::from_millis(24));
        assert_eq!(relaxed(options(10, 30), 200, 200), Span::from_millis(90));
        assert_eq!(relaxed(options(10, 200), 200, 200), Span::from_millis(301));
        assert_eq!(relaxed(options(10, 30), 50, 200), Span::from_millis(23));
        assert_eq!(relaxed(options(10, 30), 2, 200), Span::from_millis(8));
    }
}
