//! Evaluates the samples of a timeline replay: assigns each probe to a timeline step, and checks
//! the delays after each switch from one step to the next.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use longhaul_core::topology::NodeIndex;
use longhaul_core::units::{Delay, Span};
use longhaul_matrix::{DelayMatrix, MatrixError};
use longhaul_measure::{
    ComparisonBasis, DelayComparison, MissingNodes, NodeClocks, PathExpectation, ProbeSample,
    ProbedPath, Tolerance, Verdict, compare_expected, overtaken,
};
use longhaul_network::timeline::{SwitchHistory, SwitchRecord, Timeline};

/// A probe, labelled with the timeline step that was active on its sender when it was sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LabelledProbe {
    pub sample: ProbeSample,
    /// The number of step switches before the probe was sent; 0 before the first.
    pub number: u64,
    /// Index of the active timeline step; `None` before the first.
    pub step: Option<usize>,
    /// True if the probe overlapped a change of its path's delay, and so counts for neither step:
    /// it was in flight during the change, or could overtake a probe sent with the old delay.
    pub straddles: bool,
    /// True if the probe arrived after a later one on its path.
    pub overtaken: bool,
}

/// The delay of each path, stored only for the steps in which it changes.
struct PathDelays {
    nodes: usize,
    steps: u64,
    by_path: Vec<Vec<(usize, Delay)>>,
    before: Vec<Delay>,
}

impl PathDelays {
    fn new(timeline: &Timeline, before: &[Delay]) -> Self {
        let nodes = timeline.names().len();
        let mut by_path = vec![Vec::new(); nodes * nodes];
        for (index, step) in timeline.steps().iter().enumerate() {
            for ((from, to), impairment) in step.paths.iter() {
                by_path[from * nodes + to].push((index, impairment.delay));
            }
        }
        Self {
            nodes,
            steps: timeline.steps().len() as u64,
            by_path,
            before: before.to_vec(),
        }
    }

    /// Returns a path's delay after the replay has switched steps `switch` times.
    fn at(&self, from: NodeIndex, to: NodeIndex, switch: u64) -> Delay {
        let path = from * self.nodes + to;
        let Some(switch) = switch.checked_sub(1) else {
            return self.before.get(path).copied().unwrap_or_default();
        };
        let step = usize::try_from(switch % self.steps).unwrap_or(0);
        let changes = &self.by_path[path];
        let index = changes.partition_point(|(changed, _)| *changed <= step);
        index
            .checked_sub(1)
            .map_or(Delay::ZERO, |index| changes[index].1)
    }
}

/// Converts the times at which a node switched steps to the clock that the samples use.
pub(super) fn force(
    clocks: &NodeClocks,
    node: NodeIndex,
    stamps: &[SwitchRecord],
) -> SwitchHistory {
    let corrected: Vec<SwitchRecord> = stamps
        .iter()
        .map(|stamp| {
            let [begun_ns, done_ns] = [stamp.begun_ns, stamp.done_ns]
                .map(|ns| ns.saturating_add_signed(clocks.correction(node, ns)));
            SwitchRecord {
                begun_ns,
                done_ns,
                ..stamp.clone()
            }
        })
        .collect();
    SwitchHistory::new(&corrected)
}

/// Labels each sample with the timeline step that was active when it was sent. `stamps` holds the
/// times at which each node switched steps, by its own clock.
///
/// `before` holds the row-major delays before the replay. If round trips are compared, a probe is
/// also marked as overlapping a switch if its reply may have, given the clock uncertainty.
pub fn label(
    timeline: &Timeline,
    clocks: &NodeClocks,
    stamps: &[Vec<SwitchRecord>],
    before: &[Delay],
    samples: &[ProbeSample],
) -> Vec<LabelledProbe> {
    let delays = PathDelays::new(timeline, before);
    let switches: Vec<SwitchHistory> = stamps
        .iter()
        .enumerate()
        .map(|(node, stamps)| force(clocks, node, stamps))
        .collect();
    let reply_straddles = |sample: &ProbeSample, number: u64| {
        let from = sample.from;
        let to = sample.to;
        let there = sample
            .one_way
            .unwrap_or_else(|| delays.at(from, to, number));
        let answered_ns = sample.sent_ns.saturating_add(there.as_nanos());
        let bound = clocks.bound(from, to).unwrap_or_default().as_nanos();
        let earliest = answered_ns.saturating_sub(bound);
        let latest = answered_ns.saturating_add(bound);
        [earliest, answered_ns, latest].into_iter().any(|at_ns| {
            let active = switches[to].at(at_ns, |number| delays.at(to, from, number));
            active.straddles || delays.at(to, from, active.number) != delays.at(to, from, number)
        })
    };
    let by_round_trips = clocks.basis() == ComparisonBasis::RoundTrip;
    let steps = timeline.steps().len() as u64;
    let mut labelled: Vec<LabelledProbe> = samples
        .iter()
        .filter(|sample| sample.from < switches.len() && sample.to < switches.len())
        .map(|sample| {
            let active = switches[sample.from].at(sample.sent_ns, |number| {
                delays.at(sample.from, sample.to, number)
            });
            let step = active
                .number
                .checked_sub(1)
                .and_then(|switch| usize::try_from(switch % steps).ok());
            let straddles =
                active.straddles || (by_round_trips && reply_straddles(sample, active.number));
            LabelledProbe {
                sample: *sample,
                number: active.number,
                step,
                straddles,
                overtaken: false,
            }
        })
        .collect();
    let plain: Vec<ProbeSample> = labelled.iter().map(|probe| probe.sample).collect();
    for index in overtaken(&plain) {
        labelled[index].overtaken = true;
    }
    labelled
}

/// If a probe is sent more than this long after its scheduled time, the machine counts as
/// overloaded.
const LATE: Span = Span::from_millis(100);

/// The conditions under which a replay was measured.
#[derive(Debug, Clone, Copy)]
pub struct MeasurementConditions<'a> {
    /// The clocks of the nodes.
    pub clocks: &'a NodeClocks,
    /// The missing nodes, whose paths get no verdict.
    pub missing: &'a MissingNodes,
    /// Disconnected paths, as (sender, receiver) pairs.
    pub apart: &'a BTreeSet<(NodeIndex, NodeIndex)>,
    /// Allowed difference between measured and intended median delays.
    pub tolerance: Tolerance,
    /// Number of packets that each node's delay line released late.
    pub late: &'a [u64],
    /// The longest time by which any probe was sent after its scheduled time.
    pub latest: Span,
    /// True if the probes use IPv6.
    pub ipv6: bool,
}

/// The measurement result for one timeline step, from the switch to it until the next switch.
#[derive(Debug, Clone, PartialEq)]
pub struct StepResult {
    /// The 1-based sequence number of the switch that started this step.
    pub number: u64,
    /// Index of the step in the timeline.
    pub step: usize,
    /// Number of probes that overlapped a delay change and are excluded from the comparison.
    pub straddling: usize,
    /// Number of probes overtaken by later ones.
    pub overtaken: usize,
    /// Number of paths with a verdict.
    pub judged: usize,
    /// Number of judged paths whose median is within tolerance.
    pub within: usize,
    /// Number of paths without a verdict, due to an overloaded machine or too few probes.
    pub unmeasured: usize,
    /// Intended versus measured delays, excluding probes that overlapped a delay change.
    pub comparison: DelayComparison,
}

impl StepResult {
    /// Returns the step's verdict, or `None` if the step was too short for a verdict on any path.
    pub fn verdict(&self) -> Option<Verdict> {
        match (self.judged - self.within, self.unmeasured) {
            (0, 0) => (self.judged > 0).then_some(Verdict::Pass),
            (0, _) => Some(Verdict::NotMeasured),
            _ => Some(Verdict::Fail),
        }
    }
}

/// Compares measured with intended delays for each executed step that has probes, excluding the
/// paths of missing nodes. Uses one-way delays, or round trips if the nodes have separate clocks.
pub fn judge(
    timeline: &Timeline,
    conditions: &MeasurementConditions<'_>,
    labelled: &[LabelledProbe],
) -> Result<Vec<StepResult>, MatrixError> {
    let MeasurementConditions {
        clocks,
        missing,
        apart,
        tolerance,
        latest,
        ipv6,
        ..
    } = *conditions;
    let mut networks = timeline.intents().enumerate();
    // Each late packet explains at most one late probe, across all switches.
    let mut late = conditions.late.to_vec();
    let steps = timeline.steps().len().max(1) as u64;
    let mut matrices: BTreeMap<usize, DelayMatrix> = BTreeMap::new();
    let mut results = Vec::new();
    for (number, probes) in by_switch(labelled, latest) {
        let Ok(step) = usize::try_from((number - 1) % steps) else {
            continue;
        };
        let matrix = match matrices.entry(step) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => entry.insert(timeline.matrix(step)?),
        };
        let clear: Vec<ProbeSample> = probes
            .iter()
            .filter(|probe| !probe.straddles)
            .map(|probe| probe.sample)
            .collect();
        let Some((_, network)) = networks.find(|(index, _)| *index == step).or_else(|| {
            // The timeline has begun again.
            networks = timeline.intents().enumerate();
            networks.nth(step)
        }) else {
            continue;
        };
        let expected = |from: NodeIndex, to: NodeIndex| {
            PathExpectation::impaired(
                &ProbedPath::from_network(&network, from, to).impairment(),
                ipv6,
            )
        };
        let wait = |from, to| {
            ProbedPath::from_network(&network, from, to).contention(matrix.len() - 1, ipv6)
        };
        let comparison = compare_expected(clocks, matrix, expected, &clear, tolerance)
            .allowing_contention(|from, to| {
                if clocks.basis() == ComparisonBasis::RoundTrip {
                    wait(from, to) + wait(to, from)
                } else {
                    wait(from, to)
                }
            })
            .without_paths(apart);
        let needed = comparison.late_packets_needed(late.len());
        let comparison = comparison.with_late_packets(&late).without(missing.clone());
        late.iter_mut()
            .zip(needed)
            .for_each(|(late, needed)| *late = late.saturating_sub(needed));
        results.push(StepResult::new((number, step), &probes, comparison, latest));
    }
    Ok(results)
}

/// Groups the probes by the number of the step switch that preceded them.
fn by_switch(labelled: &[LabelledProbe], latest: Span) -> BTreeMap<u64, Vec<&LabelledProbe>> {
    let mut by_switch: BTreeMap<u64, Vec<&LabelledProbe>> = BTreeMap::new();
    for probe in labelled.iter().filter(|probe| probe.number > 0) {
        by_switch.entry(probe.number).or_default().push(probe);
    }
    if latest > LATE {
        // There may be switches during which no probe left at all.
        let last = by_switch.keys().last().copied().unwrap_or_default();
        for number in 1..last {
            by_switch.entry(number).or_default();
        }
    }
    by_switch
}

impl StepResult {
    /// Counts the probes and paths of one executed step. `latest` is the longest time by which a
    /// probe was sent late.
    fn new(
        (number, step): (u64, usize),
        probes: &[&LabelledProbe],
        comparison: DelayComparison,
        latest: Span,
    ) -> Self {
        let paths = comparison
            .paths
            .iter()
            .filter(|path| !comparison.lacks(path));
        let judged = paths
            .clone()
            .filter(|path| path.verdict != Verdict::NotMeasured);
        // A short step may have no non-straddling probe; that does not count as unmeasured.
        Self {
            number,
            step,
            straddling: probes.iter().filter(|probe| probe.straddles).count(),
            overtaken: probes.iter().filter(|probe| probe.overtaken).count(),
            judged: judged.clone().count(),
            within: judged.filter(|path| path.verdict == Verdict::Pass).count(),
            unmeasured: paths
                .filter(|path| {
                    path.verdict == Verdict::NotMeasured && (path.sent > 0 || latest > LATE)
                })
                .count(),
            comparison,
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::replay::{results_messages, samples_csv};
    use longhaul_core::message::texts;
    use longhaul_core::topology::NodeName;
    use longhaul_measure::clock_offset::{ClockReading, HostClock, RemoteClock};
    use longhaul_shaping::Impairment;
    use longhaul_shaping::{CorrelatedProbability, LossModel};

    const MS: u64 = 1_000_000;

    fn stamp(number: u64) -> SwitchRecord {
        SwitchRecord {
            number,
            step: usize::try_from(number - 1).unwrap(),
            planned_ns: number * 1_000 * MS,
            begun_ns: number * 1_000 * MS,
            done_ns: (number * 1_000 + 1) * MS,
            operations: 1,
            error: None,
        }
    }

    /// Returns a replay on two nodes. The one-way delay changes to 50 ms at 1 s and to 20 ms at 2
    /// s, and each change takes 1 ms to apply.
    fn replayed() -> (Timeline, Vec<Vec<SwitchRecord>>) {
        let networks = [(0, 50), (1_000, 20)].map(|(at, ms)| {
            (
                Span::from_millis(at),
                format!("{ms}.csv"),
                two_node_network(ms),
            )
        });
        let names = vec![NodeName::numbered(1), NodeName::numbered(2)];
        (
            Timeline::from_networks(names, networks).unwrap(),
            vec![vec![stamp(1), stamp(2)]; 2],
        )
    }

    fn two_node_network(ms: u64) -> Vec<Impairment> {
        [0, ms, ms, 0]
            .map(|ms| Impairment::delay(Delay::from_millis(ms)))
            .to_vec()
    }

    /// Returns the samples of an ideal path: probes sent before 2,001 ms take 50 ms, and later ones
    /// 20 ms.
    fn samples() -> Vec<ProbeSample> {
        (0..200u32)
            .map(|seq| {
                let sent_ms = 1_000 + u64::from(seq) * 10;
                let one_way = Some(Delay::from_millis(if sent_ms < 2_001 { 50 } else { 20 }));
                ProbeSample {
                    from: 0,
                    to: 1,
                    seq,
                    sent_ns: sent_ms * MS,
                    one_way,
                    rtt: None,
                }
            })
            .collect()
    }

    fn labelled(
        timeline: &Timeline,
        stamps: &[Vec<SwitchRecord>],
        samples: &[ProbeSample],
    ) -> Vec<LabelledProbe> {
        label(
            timeline,
            &NodeClocks::One,
            stamps,
            &[Delay::ZERO; 4],
            samples,
        )
    }

    /// Returns the sequence numbers of the probes that overlapped a delay change.
    fn straddling(labelled: &[LabelledProbe]) -> Vec<u32> {
        labelled
            .iter()
            .filter(|probe| probe.straddles)
            .map(|probe| probe.sample.seq)
            .collect()
    }

    fn judged(
        timeline: &Timeline,
        clocks: &NodeClocks,
        missing: &MissingNodes,
        labelled: &[LabelledProbe],
    ) -> Vec<StepResult> {
        judge(timeline, &conditions(clocks, missing), labelled).unwrap()
    }

    fn conditions<'a>(
        clocks: &'a NodeClocks,
        missing: &'a MissingNodes,
    ) -> MeasurementConditions<'a> {
        static NONE: BTreeSet<(NodeIndex, NodeIndex)> = BTreeSet::new();
        MeasurementConditions {
            clocks,
            missing,
            apart: &NONE,
            tolerance: Tolerance {
                relative: 0.0,
                absolute: Span::from_millis(1),
            },
            late: &[0, 0],
            latest: Span::ZERO,
            ipv6: false,
        }
    }

    #[test]
    fn probes_in_flight_during_a_delay_change_are_excluded() {
        let (timeline, stamps) = replayed();
        let labelled = labelled(&timeline, &stamps, &samples());
        // The probe at 1,000 ms leaves during the first switch. Probes sent from 1,950 to 2,000 ms
        // are in flight during the second switch, and those sent up to 2,030 ms leave before they
        // have arrived.
        let expected = [0, 95, 96, 97, 98, 99, 100, 101, 102, 103];
        assert_eq!(straddling(&labelled), expected);
        let position = |seq: usize| (labelled[seq].number, labelled[seq].step);
        assert_eq!(position(0), (0, None));
        assert_eq!([position(1), position(100)], [(1, Some(0)); 2]);
        assert_eq!([position(101), position(199)], [(2, Some(1)); 2]);
        // The probes sent at 1,990 and 2,000 ms arrive at 2,040 and 2,050 ms. They are overtaken by
        // those sent at 2,010 and 2,020 ms, which arrive at 2,030 and 2,040 ms.
        let overtaken = labelled.iter().filter(|probe| probe.overtaken);
        assert!(overtaken.map(|probe| probe.sample.seq).eq([99, 100]));
        let results = judged(
            &timeline,
            &NodeClocks::One,
            &MissingNodes::default(),
            &labelled,
        );
        let passed = (Some(Verdict::Pass), 1);
        let verdicts = results
            .iter()
            .map(|result| (result.verdict(), result.judged));
        assert!(verdicts.eq([passed; 2]));
        let (lines, verdict) = results_messages(&results, &labelled);
        // The reverse path has no probes.
        assert_eq!(verdict, Verdict::NotMeasured);
        assert_eq!(
            texts(lines),
            [
                "NOT MEASURED: 2 of 2 judged switches within tolerance; 200 probes sent",
                "not judged: 1 path had only probes that overlapped a step change; use longer steps or a shorter --interval",
                "note: 2 probes were overtaken by later probes on 1 path, 2 of them around a step change",
                "warning: in 2 cases a path was not judged for a step, because no probe was both sent and received during that step",
            ]
        );
        let csv = samples_csv(timeline.names(), &labelled[100..102]);
        insta::assert_snapshot!(csv, @r"
        from,to,seq,sent_unix_ns,one_way_ms,rtt_ms,switch,step,straddles,overtaken
        n1,n2,100,2000000000,50.000000,,1,1,1,1
        n1,n2,101,2010000000,20.000000,,2,2,1,0
        ");
    }

    fn host_clock((boot, ahead): (&str, u64)) -> HostClock {
        HostClock {
            boot: boot.to_owned(),
            clock: RemoteClock::from_readings(&[ClockReading {
                asked_ns: 0,
                answered_ns: 4 * MS,
                theirs_ns: 2 * MS + ahead,
            }]),
        }
    }

    #[test]
    fn round_trips_are_compared_if_nodes_have_separate_clocks() {
        const AHEAD: u64 = 3_600_000 * MS;
        let (timeline, mut stamps) = replayed();
        for stamp in &mut stamps[1] {
            for instant in [
                &mut stamp.planned_ns,
                &mut stamp.begun_ns,
                &mut stamp.done_ns,
            ] {
                *instant += AHEAD;
            }
        }
        // Each clock is known within 2 ms.
        let clocks = NodeClocks::from_hosts([("one", 0), ("two", AHEAD)].map(host_clock).to_vec());
        let mut samples = samples();
        for sample in &mut samples {
            // One-way times include the clock error. A reply leaves when its probe arrives and gets
            // the delay in effect then.
            let arrived = sample.sent_ns + sample.one_way.unwrap().as_nanos();
            let back = if arrived < 2_001 * MS { 50 } else { 20 };
            sample.rtt = Some(sample.one_way.unwrap().round_trip(Delay::from_millis(back)));
            sample.one_way = sample
                .one_way
                .map(|one_way| Delay::from_nanos(one_way.as_nanos() + 2 * MS));
        }
        let labelled = label(&timeline, &clocks, &stamps, &[Delay::ZERO; 4], &samples);
        // From 1,900 ms on, replies may overlap the second switch.
        let expected: Vec<u32> = [0].into_iter().chain(90..=103).collect();
        assert_eq!(straddling(&labelled), expected);
        let results = judged(&timeline, &clocks, &MissingNodes::default(), &labelled);
        for result in &results {
            let found = (result.verdict(), result.comparison.basis);
            assert_eq!(
                found,
                (Some(Verdict::Pass), ComparisonBasis::RoundTrip),
                "{result:?}"
            );
        }
        // The same run fails if the second node is missing.
        let missing = MissingNodes::new([(1, "gone".to_owned())]);
        let results = judged(&timeline, &clocks, &missing, &labelled);
        assert_eq!(results_messages(&results, &labelled).1, Verdict::Fail);
    }

    #[test]
    fn paths_on_overloaded_machine_are_reported_as_unmeasured() {
        let (timeline, stamps) = replayed();
        let mut samples = samples();
        // Half of the probes of the first step take longer than they should.
        for sample in samples.iter_mut().take(60) {
            sample.one_way = sample
                .one_way
                .map(|delay| Delay::from_nanos(delay.as_nanos() + 9 * MS));
        }
        samples.extend(self::samples().into_iter().map(|sample| ProbeSample {
            from: 1,
            to: 0,
            ..sample
        }));
        let labelled = labelled(&timeline, &stamps, &samples);
        let missing = MissingNodes::default();
        let found = |late: u64, latest: u64, labelled: &[LabelledProbe]| {
            let conditions = MeasurementConditions {
                late: &[late, 0],
                latest: Span::from_millis(latest),
                ..conditions(&NodeClocks::One, &missing)
            };
            let results = judge(&timeline, &conditions, labelled).unwrap();
            let (lines, verdict) = results_messages(&results, labelled);
            (texts(lines).remove(0), verdict)
        };
        // Ten late packets are too few to explain the slow probes.
        assert_eq!(found(10, 0, &labelled).1, Verdict::Fail);
        let line = "NOT MEASURED: 1 of 1 judged switches within tolerance; 400 probes sent";
        let expected = (line.to_owned(), Verdict::NotMeasured);
        assert_eq!(found(60, 0, &labelled), expected);
        // No probe of the first step left in time.
        let mut second = labelled.clone();
        second.retain(|probe| probe.number == 2);
        assert_eq!(found(0, 0, &second).1, Verdict::Pass);
        assert_eq!(found(0, 6_755, &second).1, Verdict::NotMeasured);
        assert_eq!(found(0, 0, &[]).1, Verdict::NotMeasured);
    }

    fn lose_seven_in_ten(sample: ProbeSample) -> ProbeSample {
        ProbeSample {
            one_way: sample.one_way.filter(|_| sample.seq % 10 < 3),
            ..sample
        }
    }

    #[test]
    fn configured_packet_loss_does_not_fail_a_step() {
        let lossy = Impairment::delay(Delay::from_millis(50)).with_loss(LossModel::Random(
            CorrelatedProbability::new("70%".parse().unwrap()),
        ));
        let network = vec![
            Impairment::default(),
            lossy.clone(),
            lossy,
            Impairment::default(),
        ];
        let names = vec![NodeName::numbered(1), NodeName::numbered(2)];
        let timeline =
            Timeline::from_networks(names, [(Span::ZERO, "lossy.yaml".to_owned(), network)])
                .unwrap();
        let (_, mut stamps) = replayed();
        for stamps in &mut stamps {
            stamps.truncate(1);
        }
        let samples: Vec<ProbeSample> = samples()
            .into_iter()
            .take(90)
            .map(lose_seven_in_ten)
            .collect();
        let labelled = labelled(&timeline, &stamps, &samples);
        let results = judged(
            &timeline,
            &NodeClocks::One,
            &MissingNodes::default(),
            &labelled,
        );
        assert_eq!(results[0].verdict(), Some(Verdict::Pass), "{results:?}");
    }

    #[test]
    fn step_fails_if_its_delay_was_not_applied() {
        let (timeline, stamps) = replayed();
        let mut samples = samples();
        for sample in &mut samples {
            sample.one_way = Some(Delay::from_millis(50));
        }
        let labelled = labelled(&timeline, &stamps, &samples);
        let results = judged(
            &timeline,
            &NodeClocks::One,
            &MissingNodes::default(),
            &labelled,
        );
        let verdicts = results.iter().map(StepResult::verdict);
        assert!(verdicts.eq([Some(Verdict::Pass), Some(Verdict::Fail)]));
        assert_eq!(results_messages(&results, &labelled).1, Verdict::Fail);
    }
}
