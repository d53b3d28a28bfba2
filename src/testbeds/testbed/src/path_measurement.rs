//! Measures every path of a testbed. If a node is lost or fails, the others continue.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::node_operations::{NodeFailure, OperationError, failure_of};
use super::reachability::addresses;
use super::{ReachableNodes, Testbed};
use crate::ProbePlanner;
use longhaul_agent::protocol::{Request, Response};
use longhaul_agent::request_failure::FailureCode;
use longhaul_core::topology::NodeIndex;
use longhaul_core::units::{Span, nanos};
use longhaul_matrix::DelayMatrix;
use longhaul_measure::{
    CollectedSamples, NodeClocks, ProbePattern, ProbePlan, ProbeReport, ProbeRequest, ProbeSample,
    SendLateness, collect_by,
};

/// Number of attempts to start together. One fails on a busy machine, or if another command's
/// measurement has come first, so this is also the number of commands that can measure at once.
const ATTEMPTS: u64 = 10;

/// The largest factor by which repeated attempts lengthen the time to get ready.
const MAX_LEAD_FACTOR: u32 = 16;

/// Minimum number of nodes for a measurement.
const MIN_NODES: usize = 2;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct MeasureOptions {
    pub probes: u32,
    pub warm_up: u32,
    /// Interval between two probes of a path.
    pub interval: Span,
    pub grace: Span,
    pub ipv6: bool,
    pub run: u64,
}

impl MeasureOptions {
    /// Returns the planned duration of all probes between `nodes` nodes.
    pub fn schedule(&self, nodes: usize) -> Span {
        self.duration(nodes, ProbePattern::Rounds)
    }

    fn duration(&self, nodes: usize, pattern: ProbePattern) -> Span {
        let plan = ProbePlan {
            nodes,
            probes: self.probes,
            warm_up: self.warm_up,
            interval: self.interval,
            pattern,
        };
        plan.duration()
    }

    /// Returns the planned time to probe each path once.
    pub fn each_probe(&self, nodes: usize) -> Span {
        let single = Self {
            probes: 1,
            warm_up: 0,
            ..*self
        };
        single.schedule(nodes)
    }

    /// Returns the grace period for late replies: twice the matrix's longest delay, plus half a
    /// second.
    pub fn grace_for(matrix: &DelayMatrix) -> Span {
        let longest = matrix.delays().iter().max().copied().unwrap_or_default();
        Span::from_nanos(2 * longest.as_nanos() + 500_000_000)
    }
}

/// The samples of a measurement, with information on its quality.
#[derive(Debug, Clone)]
pub struct MeasurementData {
    /// All samples and anomaly counters. Probes of missing nodes are not included.
    pub collected: CollectedSamples,
    /// The reports of the nodes that completed the measurement, in node order.
    pub reports: Vec<ProbeReport>,
    pub clocks: NodeClocks,
    /// The nodes that did not complete the measurement, each with the reason.
    pub missing: BTreeMap<NodeIndex, String>,
    /// Nodes without an agent. They only answer pings, so their outgoing paths are measured with
    /// their echo replies. Those that are also `missing` are hosts whose agent cannot be reached.
    pub addresses: BTreeSet<NodeIndex>,
    /// The (sender, receiver) pairs without a path: containers that share no network.
    pub apart: BTreeSet<(NodeIndex, NodeIndex)>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MeasurementStart {
    /// Planned time from the start of the measurement until the last probe is sent.
    pub takes: Duration,
    /// The ID of the measurement, for
    /// `Testbed::finish_measuring`.
    pub run: u64,
}

impl MeasurementData {
    /// Returns a measurement without samples.
    pub fn empty() -> Self {
        Self {
            collected: CollectedSamples::default(),
            reports: Vec::new(),
            clocks: NodeClocks::One,
            missing: BTreeMap::new(),
            addresses: BTreeSet::new(),
            apart: BTreeSet::new(),
        }
    }

    /// Returns the nodes that are not meant to have an agent.
    pub fn targets(&self) -> BTreeSet<NodeIndex> {
        let mut targets = self.addresses.clone();
        targets.retain(|node| !self.missing.contains_key(node));
        targets
    }

    /// Returns the maximum over all nodes of the lateness statistic that `figure` selects.
    pub fn latest(&self, figure: fn(&SendLateness) -> Span) -> Span {
        let nodes = self
            .reports
            .iter()
            .filter_map(|report| report.lateness.as_ref());
        nodes.map(figure).max().unwrap_or_default()
    }

    /// Appends a `later` measurement of the same nodes. `probes` is the number of probes per path
    /// that `self` covers.
    #[must_use]
    pub fn and(mut self, later: Self, probes: u32) -> Self {
        let all = &mut self.collected;
        let later_samples = later.collected.samples.into_iter();
        all.samples.extend(later_samples.map(|sample| ProbeSample {
            seq: sample.seq + probes,
            ..sample
        }));
        all.samples
            .sort_by_key(|sample| (sample.from, sample.to, sample.seq));
        all.duplicates += later.collected.duplicates;
        for (path, count) in later.collected.copies {
            *all.copies.entry(path).or_default() += count;
        }
        all.backwards += later.collected.backwards;
        all.unexpected += later.collected.unexpected;
        all.unheard += later.collected.unheard;
        all.unread.extend(later.collected.unread);
        self.reports.extend(later.reports);
        self.missing.extend(later.missing);
        self.clocks = later.clocks;
        self
    }
}

impl dyn Testbed + '_ {
    /// Measures every path between the reachable nodes, of which there must be at least two.
    /// `on_start` is called beforehand with the planned duration.
    pub fn measure(
        &mut self,
        options: MeasureOptions,
        on_start: &dyn Fn(MeasurementStart),
    ) -> Result<MeasurementData, OperationError> {
        let all = (0..self.nodes().len()).collect();
        self.measure_among(&all, options, on_start)
    }

    /// Like `measure`, but only for the paths between `nodes`.
    pub fn measure_among(
        &mut self,
        nodes: &BTreeSet<NodeIndex>,
        options: MeasureOptions,
        on_start: &dyn Fn(MeasurementStart),
    ) -> Result<MeasurementData, OperationError> {
        self.measure_in_pattern(nodes, options, ProbePattern::Rounds, on_start)
    }

    /// Like `measure_among`, with the given order of the probes.
    pub fn measure_in_pattern(
        &mut self,
        nodes: &BTreeSet<NodeIndex>,
        options: MeasureOptions,
        pattern: ProbePattern,
        on_start: &dyn Fn(MeasurementStart),
    ) -> Result<MeasurementData, OperationError> {
        let clocks = self.clocks()?;
        let run = unique_run_id(options.run, &clocks, self.now_ns());
        let mut factor = 1;
        for attempt in 1..ATTEMPTS {
            // Each attempt has its own ID, so that stray probes of an earlier one are ignored.
            let run = run ^ (attempt << 32);
            let options = MeasureOptions { run, ..options };
            match self.measure_once(nodes, options, pattern, &clocks, factor, on_start) {
                Err(error) if error.missed_start() => factor = MAX_LEAD_FACTOR.min(4 * factor),
                outcome => return outcome,
            }
        }
        let options = MeasureOptions { run, ..options };
        self.measure_once(nodes, options, pattern, &clocks, factor, on_start)
    }

    fn measure_once(
        &mut self,
        nodes: &BTreeSet<NodeIndex>,
        options: MeasureOptions,
        pattern: ProbePattern,
        clocks: &NodeClocks,
        factor: u32,
        on_start: &dyn Fn(MeasurementStart),
    ) -> Result<MeasurementData, OperationError> {
        // Lost nodes are left out from the start. Distant ones have just reported their clocks.
        let asked: Vec<NodeIndex> = (0..self.nodes().len())
            .filter(|node| self.state(*node).distant_round_trip.is_none())
            .collect();
        let mut reachable = self.present_asking(&asked)?.only(nodes);
        let probed = reachable.places().len() + reachable.lost_hosts(options.ipv6).len();
        let has_agent =
            (0..reachable.places().len()).any(|node| reachable.testbed().has_agent(node));
        if probed < MIN_NODES || !has_agent {
            return Err(OperationError::Nodes(reachable.failures()));
        }
        let lead = factor * reachable.testbed().lead()?;
        let start_ns = reachable.now_ns().saturating_add(nanos(lead));
        let start = MeasurementStart {
            takes: lead + options.duration(probed, pattern).as_duration(),
            run: options.run,
        };
        on_start(start);
        reachable.plan_probes(start, options.grace.as_duration());
        let reports = probe(&mut reachable, options, pattern, clocks, start_ns)?;
        self.collect(reports, options, clocks)
    }

    /// Measures every path of all nodes, starting at `start_realtime_ns` on the controller's clock.
    ///
    /// The start must be far enough ahead for all nodes to get ready. The ID in `options` is used
    /// unchanged, and can be passed to `finish_measuring`.
    pub fn measure_from(
        &mut self,
        options: MeasureOptions,
        pattern: ProbePattern,
        start_realtime_ns: u64,
    ) -> Result<MeasurementData, OperationError> {
        let clocks = self.clocks()?;
        let reports = probe(
            &mut self.all(),
            options,
            pattern,
            &clocks,
            start_realtime_ns,
        )?;
        self.collect(reports, options, &clocks)
    }

    /// Ends the measurement `run` early. It then returns the samples taken so far.
    pub fn finish_measuring(&mut self, run: u64) -> Result<(), OperationError> {
        let connected: Vec<NodeIndex> = (0..self.nodes().len())
            .filter(|node| !self.is_lost(*node))
            .collect();
        let answers = self.ask(
            connected
                .iter()
                .map(|node| (*node, Request::FinishProbe { run }))
                .collect(),
        )?;
        let mut failures = Vec::new();
        for (node, answer) in connected.into_iter().zip(answers) {
            // A node that has just been lost has stopped measuring anyway.
            if !matches!(answer, Ok(Response::ProbeFinishes)) && !self.is_lost(node) {
                failures.push(NodeFailure::new(
                    &self.nodes()[node],
                    failure_of(answer).message,
                ));
            }
        }
        if failures.is_empty() {
            Ok(())
        } else {
            Err(OperationError::Nodes(failures))
        }
    }

    fn collect(
        &mut self,
        reports: ProbeReports,
        options: MeasureOptions,
        clocks: &NodeClocks,
    ) -> Result<MeasurementData, OperationError> {
        let ProbeReports {
            by_node,
            missing,
            indices,
            addresses,
        } = reports;
        let agents = by_node.iter().flatten().count();
        if agents + addresses.len() < MIN_NODES.min(by_node.len())
            || (agents == 0 && !missing.is_empty())
        {
            let failures = missing
                .iter()
                .map(|(node, why)| NodeFailure::new(&self.nodes()[*node], why.as_str()));
            return Err(OperationError::Nodes(failures.collect()));
        }
        let clocks = clocks.clone().until(self.clocks()?);
        let mut collected = collect_by(&clocks, &by_node, options.probes);
        // Samples from or to missing nodes are unknown.
        collected
            .samples
            .retain(|sample| by_node[sample.from].is_some() && indices.contains(&sample.to));
        let apart = self.paths_apart();
        let left_out = apart
            .iter()
            .filter(|(from, _)| by_node[*from].is_some())
            .count() as u64
            * u64::from(options.probes);
        collected.unheard = collected.unheard.saturating_sub(left_out);
        Ok(MeasurementData {
            apart,
            collected,
            reports: by_node.into_iter().flatten().collect(),
            clocks,
            missing,
            addresses,
        })
    }
}

/// The results of probing, with node indices that refer to the whole testbed.
struct ProbeReports {
    by_node: Vec<Option<ProbeReport>>,
    /// The nodes without a report, each with the reason.
    missing: BTreeMap<NodeIndex, String>,
    /// The nodes that were probed.
    indices: Vec<NodeIndex>,
    /// The participating nodes that have no agent.
    addresses: BTreeSet<NodeIndex>,
}

/// Makes the reachable nodes probe each other, and the hosts whose agents cannot be reached.
fn probe(
    reachable: &mut ReachableNodes<'_>,
    options: MeasureOptions,
    pattern: ProbePattern,
    clocks: &NodeClocks,
    start_ns: u64,
) -> Result<ProbeReports, OperationError> {
    let addresses = addresses(reachable.nodes(), options.ipv6)?;
    let mut indices = reachable.places().to_vec();
    let lost_hosts = reachable.lost_hosts(options.ipv6);
    let mut without_agent: BTreeSet<NodeIndex> = (0..indices.len())
        .filter(|node| reachable.role(*node) != crate::NodeRole::Agent)
        .map(|node| indices[node])
        .collect();
    let testbed = reachable.testbed();
    let requests = indices
        .iter()
        .enumerate()
        .map(|(me, index)| {
            let order = ProbeRequest {
                run: options.run,
                me,
                addresses: addresses
                    .iter()
                    .enumerate()
                    .map(|(to, usual)| testbed.address_toward(me, to, *usual))
                    .chain(lost_hosts.values().copied())
                    .collect(),
                probes: options.probes,
                warm_up: options.warm_up,
                interval: options.interval,
                pattern,
                start_realtime_ns: clocks.theirs(*index, start_ns),
                grace: options.grace,
            };
            (me, Request::Probe(order))
        })
        .collect();
    let answers = reachable.ask(requests)?;
    indices.extend(lost_hosts.keys());

    let nodes = reachable.whole_nodes();
    let mut by_node = vec![None; nodes.len()];
    let mut missing = reachable.missing().clone();
    let mut too_late = Vec::new();
    for (index, answer) in indices.iter().copied().zip(answers) {
        if let Ok(Response::Probed(report)) = answer {
            by_node[index] = Some(in_whole_testbed(*report, &indices));
            continue;
        }
        if without_agent.contains(&index) {
            continue;
        }
        let failure = failure_of(answer);
        missing.insert(index, failure.message.clone());
        if failure.code == FailureCode::StartMissed {
            too_late.push(NodeFailure::new(&nodes[index], failure));
        }
    }
    if !too_late.is_empty() {
        return Err(OperationError::Nodes(too_late));
    }

    let pinged = missing.keys().filter(|node| indices.contains(node));
    without_agent.extend(pinged.filter(|node| reachable.is_observed_host(**node)));
    Ok(ProbeReports {
        by_node,
        missing,
        indices,
        addresses: without_agent,
    })
}

/// Translates the node indices in a report from positions in `indices` to those of the whole
/// testbed.
fn in_whole_testbed(mut report: ProbeReport, indices: &[NodeIndex]) -> ProbeReport {
    for probe in &mut report.sent {
        probe.to = indices.get(probe.to).copied().unwrap_or(NodeIndex::MAX);
    }
    for probe in &mut report.received {
        probe.from = indices.get(probe.from).copied().unwrap_or(NodeIndex::MAX);
    }
    report
}

/// Returns the ID of a measurement: `run` in a lab, and a unique one on hosts, so that commands
/// that measure the same hosts at once do not confuse their probes.
fn unique_run_id(run: u64, clocks: &NodeClocks, now_ns: u64) -> u64 {
    if *clocks == NodeClocks::One {
        run
    } else {
        (run ^ now_ns.rotate_left(20)) | 2
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::net::IpAddr;

    use super::*;
    use crate::fake::fake;
    use longhaul_agent::replay::now_ns;
    use longhaul_agent::request_failure::RequestFailure;

    fn options() -> MeasureOptions {
        MeasureOptions {
            probes: 1,
            interval: Span::from_millis(1),
            run: 7,
            ..MeasureOptions::default()
        }
    }

    /// Measures two nodes that are initially busy. The second node misses its start `misses` times.
    /// Also returns the ID and lead time of each attempt.
    fn measure_busy(
        mut first_answer_takes: Duration,
        mut misses: usize,
    ) -> (
        Result<MeasurementData, OperationError>,
        Vec<(u64, Duration)>,
    ) {
        let mut starts = Vec::new();
        let mut testbed = fake(2, |_, request| {
            let Request::Probe(order) = request else {
                std::thread::sleep(std::mem::take(&mut first_answer_takes));
                return Ok(Response::Ready { now_realtime_ns: 0 });
            };
            if order.me == 0 {
                let ahead = order.start_realtime_ns.saturating_sub(now_ns());
                starts.push((order.run, Duration::from_nanos(ahead)));
            } else if misses > 0 {
                misses -= 1;
                return Ok(Response::Failed(RequestFailure::start_missed("5s")));
            }
            Ok(Response::Probed(Box::default()))
        });
        let testbed: &mut dyn Testbed = &mut testbed;
        (testbed.measure(options(), &|_| ()), starts)
    }

    #[test]
    fn earlier_backlog_does_not_delay_start() {
        let (measurement, starts) = measure_busy(Duration::from_millis(400), 0);
        measurement.unwrap();
        assert!(starts[0].1 < Duration::from_millis(800), "{starts:?}");
    }

    #[test]
    fn missed_start_is_retried_with_backoff() {
        let (measurement, starts) = measure_busy(Duration::ZERO, 2);
        measurement.unwrap();
        assert!(starts[2].1 > 8 * starts[0].1, "{starts:?}");
        let runs: BTreeSet<u64> = starts.iter().map(|(run, _)| *run).collect();
        assert_eq!((runs.len(), starts.len()), (3, 3));
        let error = measure_busy(Duration::ZERO, 10).0.unwrap_err().to_string();
        assert!(
            error.contains("the common start was missed by 5s"),
            "{error}"
        );
    }

    /// A testbed whose second node is 600 ms away.
    struct Distant<T>(T);

    impl<T: Testbed> Testbed for Distant<T> {
        fn nodes(&self) -> &[longhaul_core::topology::Node] {
            self.0.nodes()
        }

        fn ask(
            &mut self,
            requests: Vec<(NodeIndex, Request)>,
        ) -> Result<crate::NodeResponses, crate::TestbedError> {
            self.0.ask(requests)
        }

        fn state(&self, node: NodeIndex) -> crate::NodeState {
            crate::NodeState {
                distant_round_trip: (node == 1).then_some(Duration::from_millis(600)),
                ..Default::default()
            }
        }
    }

    #[test]
    fn distant_node_is_only_asked_to_probe_and_starts_after_one_round_trip() {
        let mut testbed = Distant(fake(2, |node, request| {
            if matches!(request, Request::Probe(_)) {
                return Ok(Response::Probed(Box::default()));
            }
            assert_eq!(node, 0);
            Ok(Response::Ready { now_realtime_ns: 0 })
        }));
        let testbed: &mut dyn Testbed = &mut testbed;
        let measurement = testbed.measure(options(), &|start| {
            assert!((600..700).contains(&start.takes.as_millis()), "{start:?}");
        });
        assert_eq!(measurement.unwrap().reports.len(), 2);
    }

    fn address(node: NodeIndex) -> IpAddr {
        format!("10.77.0.{}", node + 1).parse().unwrap()
    }

    /// Returns four nodes. Those in `never` do not respond at all, those in `no_more` fail once
    /// asked to probe, and the others receive every probe.
    fn with_failing_nodes(never: &[NodeIndex], no_more: &[NodeIndex]) -> impl Testbed {
        fake(4, move |node, request| {
            let order = match request {
                _ if never.contains(&node) => return Err("no route".to_owned()),
                Request::Probe(_) if no_more.contains(&node) => return Err("killed".to_owned()),
                Request::Probe(order) => order,
                _ => return Ok(Response::Ready { now_realtime_ns: 0 }),
            };
            assert_eq!(order.addresses[order.me], address(node));
            let mut report = ProbeReport::default();
            for (peer, address_of_peer) in order.addresses.iter().enumerate() {
                if peer == order.me {
                    continue;
                }
                report.sent.push((peer, 0, 1_000, Some(3_000)).into());
                // Failed nodes send nothing.
                if !no_more
                    .iter()
                    .any(|gone| address(*gone) == *address_of_peer)
                {
                    report.received.push((peer, 0, 2_000).into());
                }
            }
            Ok(Response::Probed(Box::new(report)))
        })
    }

    type Paths = Vec<(NodeIndex, NodeIndex, bool)>;

    /// Returns the missing nodes, and for each measured path whether its probe arrived.
    fn measure(mut testbed: impl Testbed, among: &[NodeIndex]) -> Result<(String, Paths), String> {
        let testbed: &mut dyn Testbed = &mut testbed;
        let among = among.iter().copied().collect();
        let measurement = testbed
            .measure_among(&among, options(), &|_| ())
            .map_err(|error| error.to_string())?;
        let samples = measurement.collected.samples.iter();
        let paths = samples.map(|sample| (sample.from, sample.to, sample.one_way.is_some()));
        Ok((format!("{:?}", measurement.missing), paths.collect()))
    }

    #[test]
    fn lost_node_affects_only_its_paths() {
        let (missing, paths) = measure(with_failing_nodes(&[0], &[2]), &[0, 1, 2, 3]).unwrap();
        assert_eq!(missing, r#"{0: "no route", 2: "killed"}"#);
        // Probes were sent to node 2, which was lost midway. Its own probes are unknown, and none
        // were sent to node 0.
        let expected = [(1, 2, false), (1, 3, true), (3, 1, true), (3, 2, false)];
        assert_eq!(paths, expected);
    }

    #[test]
    fn measures_only_requested_nodes() {
        let (missing, paths) = measure(with_failing_nodes(&[0], &[]), &[1, 3]).unwrap();
        assert_eq!(paths, [(1, 3, true), (3, 1, true)]);
        assert_eq!(missing, "{}");
    }

    #[test]
    fn single_node_cannot_be_measured() {
        let failed = |never, no_more| {
            measure(with_failing_nodes(never, no_more), &[0, 1, 2, 3]).unwrap_err()
        };
        let expected = "3 nodes failed:\n  n1: no route\n  n2: no route\n  n4: no route";
        assert_eq!(failed(&[0, 1, 3], &[]), expected);
        let killed = expected.replace("n4: no route", "n4: killed");
        assert_eq!(failed(&[0, 1], &[3]), killed);
        // The same holds for a fixed start time.
        let from = |no_more: &[NodeIndex]| {
            let mut testbed = with_failing_nodes(&[], no_more);
            let testbed: &mut dyn Testbed = &mut testbed;
            let measurement = testbed.measure_from(options(), ProbePattern::Rounds, u64::MAX);
            measurement
                .map(|measurement| measurement.missing.into_keys().collect::<Vec<_>>())
                .map_err(|error| error.to_string())
        };
        assert_eq!(
            from(&[0, 1, 3]),
            Err(expected.replace("no route", "killed"))
        );
        assert_eq!(from(&[3]), Ok(vec![3]));
    }
}
