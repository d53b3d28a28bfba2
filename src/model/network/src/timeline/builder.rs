//! [`Timeline`]: a validated sequence of steps, and the network state at each of them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::TimelineError;
use ipnet::IpNet;

use super::{ChangedPaths, RepeatCount, ReplaySchedule, StepSwitch, Trace, TraceBaseline};
use longhaul_core::topology::{Node, NodeIndex, NodeName};
use longhaul_core::units::Span;
use longhaul_matrix::{DelayMatrix, MatrixError};
use longhaul_shaping::{
    AccessLink, Downlink, Impairment, ImpairmentPool, NetworkImpairments, PacketSelector,
    PathImpairments, Row, RowChange, Topology,
};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TimelineStep {
    /// Time of the step, relative to the start of each pass through the timeline.
    pub at: Span,
    /// Display name: the step's matrix file, or its lines in the trace.
    pub name: String,
    /// The paths that the step changes, each with the new impairment that applies to pings. The
    /// first step starts from unimpaired paths.
    pub paths: ChangedPaths,
}

/// The parts of a trace's steps that the impairments of pings do not show.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct TraceChanges {
    /// Downlink changes by step index and node; `None` removes the downlink.
    pub(super) downlinks: BTreeMap<(usize, NodeIndex), Option<AccessLink>>,
    /// The changed paths that have service rules or exceptions, by step index.
    pub(super) intents: BTreeMap<(usize, (NodeIndex, NodeIndex)), PathImpairments>,
    /// The networks that are reached through each node, in all steps.
    pub(super) networks: BTreeMap<NodeIndex, Vec<IpNet>>,
    /// The links, by the index of the step from which they apply.
    pub(super) topologies: BTreeMap<usize, Arc<Topology>>,
}

/// A sequence of timed steps, each of which changes path impairments between a fixed set of nodes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Timeline {
    names: Vec<NodeName>,
    steps: Vec<TimelineStep>,
    /// The complete network state by step index, for steps that have service rules, exempt
    /// services, networks reached through a node, or downlinks.
    pub(super) whole: BTreeMap<usize, NetworkImpairments>,
    pub(super) traced: TraceChanges,
    /// For each node, the incoming traffic that is excluded from impairment on every path.
    protected: Vec<Vec<PacketSelector>>,
    schedule: ReplaySchedule,
}

impl Timeline {
    /// Builds a single-pass timeline without an explicit end. Each item has an instant, a name and
    /// the row-major impairments of all paths between `names`.
    pub fn from_networks(
        names: Vec<NodeName>,
        networks: impl IntoIterator<Item = (Span, String, Vec<Impairment>)>,
    ) -> Result<Self, TimelineError> {
        let mut builder = TimelineBuilder::new(names);
        for (at, name, network) in networks {
            builder.add_network(at, name, network)?;
        }
        builder.finish()
    }

    /// Returns `true` if any step has service rules, exceptions, node networks or downlinks.
    pub fn has_more_than_paths(&self) -> bool {
        self.has_whole_networks() || self.traced != TraceChanges::default()
    }

    /// Returns `true` if any step comes from an impairment file with more than per-path
    /// impairments.
    pub fn has_whole_networks(&self) -> bool {
        !self.whole.is_empty()
    }

    /// Returns the downlinks that a step of a trace sets.
    pub fn downlinks_at(&self, step: usize) -> impl Iterator<Item = AccessLink> {
        self.traced
            .downlinks
            .range((step, 0)..(step + 1, 0))
            .filter_map(|(_, link)| *link)
    }

    /// Builds a timeline from a trace. `names` must include all nodes of the trace.
    pub fn from_trace(names: Vec<NodeName>, trace: &Trace) -> Result<Self, super::TraceError> {
        let base = vec![Impairment::default(); names.len() * names.len()];
        Self::from_trace_on(names, trace, &base)
    }

    /// Like [`Timeline::from_trace`], but each path keeps its impairment from the row-major `base`
    /// until the trace sets it.
    pub fn from_trace_on(
        names: Vec<NodeName>,
        trace: &Trace,
        base: &[Impairment],
    ) -> Result<Self, super::TraceError> {
        let base = TraceBaseline::from_paths(base.iter().cloned());
        Self::from_trace_over(names, trace, &base)
    }

    /// Like [`Timeline::from_trace_on`], for a base with all that an impairment file can have.
    pub fn from_trace_over(
        names: Vec<NodeName>,
        trace: &Trace,
        base: &TraceBaseline,
    ) -> Result<Self, super::TraceError> {
        let (steps, traced) = trace.steps(&names, base)?;
        let timeline = Self::new(names, steps).map_err(|error| trace.error(error))?;
        Ok(Self { traced, ..timeline })
    }

    fn new(names: Vec<NodeName>, steps: Vec<TimelineStep>) -> Result<Self, TimelineError> {
        if steps.is_empty() {
            return Err(TimelineError::Empty);
        }
        if let Some([first, second]) = steps.windows(2).find(|pair| pair[0].at >= pair[1].at) {
            return Err(TimelineError::Order {
                first: first.at,
                second: second.at,
            });
        }
        Ok(Self {
            names,
            steps,
            whole: BTreeMap::new(),
            traced: TraceChanges::default(),
            protected: Vec::new(),
            schedule: ReplaySchedule::default(),
        })
    }

    /// Excludes each node's `protected` traffic from impairment, unless a path has an explicit rule
    /// for that traffic.
    #[must_use]
    pub fn protecting(self, protected: Vec<Vec<PacketSelector>>) -> Self {
        Self { protected, ..self }
    }

    /// Sets the length of a pass, the number of passes and the end, checking them against the
    /// steps.
    pub fn paced(self, schedule: ReplaySchedule) -> Result<Self, TimelineError> {
        let ReplaySchedule {
            length,
            repeat,
            until,
        } = schedule;
        let first = self.steps[0].at;
        let last = self.steps[self.steps.len() - 1].at;
        if let Some(length) = length.filter(|length| *length <= last) {
            return Err(TimelineError::Short { length, last });
        }
        if repeat != RepeatCount::Times(1) {
            if length.is_none() {
                return Err(TimelineError::NoLength(last));
            }
            if first != Span::ZERO {
                return Err(TimelineError::LateStart(first));
            }
        }
        match until.filter(|until| *until <= first) {
            Some(until) => Err(TimelineError::Over { until, first }),
            None => Ok(Self { schedule, ..self }),
        }
    }

    pub fn names(&self) -> &[NodeName] {
        &self.names
    }

    pub fn steps(&self) -> &[TimelineStep] {
        &self.steps
    }

    pub fn pace(&self) -> ReplaySchedule {
        self.schedule
    }

    /// Returns `true` if the timeline wraps around from its last step to the first for a second
    /// pass.
    pub fn begins_again(&self) -> bool {
        self.schedule.length.is_some() && self.switches().nth(self.steps.len()).is_some()
    }

    /// Returns the end of the replay, or `None` if it is endless. Without an explicit end or pass
    /// length, the last step lasts as long as the one before it.
    pub fn end(&self) -> Option<Span> {
        let mut instants = self.steps.iter().rev().map(|step| step.at.as_nanos());
        let last = instants.next()?;
        let before = instants.next().unwrap_or(last);
        let pass = self
            .schedule
            .length
            .map_or(2 * last - before, Span::as_nanos);
        let passes = match self.schedule.repeat {
            RepeatCount::Times(times) => {
                Some(Span::from_nanos(pass.saturating_mul(u64::from(times))))
            }
            RepeatCount::Forever => None,
        };
        match (self.schedule.until, passes) {
            // A single pass without a length has no requested end.
            (Some(until), _) if self.schedule.length.is_none() => Some(until),
            (Some(until), Some(passes)) => Some(until.min(passes)),
            (until, passes) => until.or(passes),
        }
    }

    /// Iterates over all step transitions of the replay in order. The iterator is infinite if the
    /// replay repeats forever and has no end time.
    pub fn switches(&self) -> impl Iterator<Item = StepSwitch> + use<> {
        let instants = self.steps.iter().map(|step| step.at);
        self.schedule.switches(instants.collect())
    }

    pub fn path(&self, step: usize, from: NodeIndex, to: NodeIndex) -> Impairment {
        self.steps[..=step]
            .iter()
            .rev()
            .find_map(|step| step.paths.get((from, to)))
            .unwrap_or_default()
    }

    /// Returns the row-major impairments of all paths at a step.
    pub fn network(&self, step: usize) -> Vec<Impairment> {
        let n = self.names.len();
        let mut network = vec![Impairment::default(); n * n];
        for step in &self.steps[..=step] {
            for ((from, to), impairment) in step.paths.iter() {
                network[from * n + to] = impairment;
            }
        }
        network
    }

    /// Returns the delay matrix at a step.
    pub fn matrix(&self, step: usize) -> Result<DelayMatrix, MatrixError> {
        let delays = self
            .network(step)
            .into_iter()
            .map(|impairment| impairment.delay);
        DelayMatrix::new(self.names.clone(), delays.collect())
    }

    /// Returns how the outgoing impairments and the downlink of node `from` change at each step;
    /// `nodes` are the timeline's nodes. The first change replaces the whole row, so that every
    /// pass starts from the same state.
    pub fn rows_of(&self, nodes: &[Node], from: NodeIndex) -> Vec<RowChange> {
        self.row_changes(nodes, from).collect()
    }

    /// Like [`rows_of`](Self::rows_of), but computes each change when it is needed.
    pub fn row_changes(&self, nodes: &[Node], from: NodeIndex) -> impl Iterator<Item = RowChange> {
        let nodes = NetworkImpairments {
            networks: self.traced.networks.clone(),
            ..NetworkImpairments::default()
        }
        .nodes(nodes);
        let mut now = vec![PathImpairments::default(); self.names.len()];
        let mut row = Row::default();
        let mut downlink = None;
        let mut topology = None;
        self.steps.iter().enumerate().map(move |(index, step)| {
            let nodes = &nodes;
            // Service rules of the previous step may have ended.
            let mut touched = index > 0 && self.whole.contains_key(&(index - 1));
            for ((_, to), impairment) in step.paths.from_node(from) {
                now[to] = self.changed_intent(index, (from, to), impairment);
                touched = true;
            }
            if let Some(link) = self.traced.downlinks.get(&(index, from)) {
                downlink = link.map(|link| Downlink::new(link, nodes, from));
                touched = true;
            }
            if let Some(links) = self.traced.topologies.get(&index) {
                topology = Some(links.named(nodes));
                touched = true;
            }
            let next = match self.whole.get(&index) {
                Some(network) => network.row(nodes, from).protecting(&self.protected, from),
                None if touched => Row {
                    downlink: downlink.clone(),
                    topology: topology.clone(),
                    ..Row::from_intents(nodes, from, |to| now[to].clone())
                        .protecting(&self.protected, from)
                },
                None => row.clone(),
            };
            let change = if index == 0 {
                RowChange::Whole(next.clone())
            } else {
                RowChange::between(&row, &next)
            };
            row = next;
            change
        })
    }
}

/// Builder that adds steps to a [`Timeline`] one by one, storing only their changes.
#[derive(Debug)]
pub struct TimelineBuilder {
    names: Vec<NodeName>,
    before: Vec<Impairment>,
    steps: Vec<TimelineStep>,
    /// The distinct sets of path changes so far, so that identical steps can share memory.
    changes: BTreeSet<ChangedPaths>,
    pool: ImpairmentPool,
    whole: BTreeMap<usize, NetworkImpairments>,
}

impl TimelineBuilder {
    pub fn new(names: Vec<NodeName>) -> Self {
        Self {
            before: vec![Impairment::default(); names.len() * names.len()],
            names,
            steps: Vec::new(),
            changes: BTreeSet::new(),
            pool: ImpairmentPool::default(),
            whole: BTreeMap::new(),
        }
    }

    /// Adds a step with the row-major impairments of all paths.
    pub fn add_network(
        &mut self,
        at: Span,
        name: String,
        network: Vec<Impairment>,
    ) -> Result<(), TimelineError> {
        let n = self.names.len();
        if network.len() != n * n {
            return Err(TimelineError::Size {
                step: name,
                found: network.len(),
                nodes: n,
            });
        }
        let changed = (0..n * n)
            .filter(|index| index / n != index % n && network[*index] != self.before[*index])
            .map(|index| ((index / n, index % n), network[index].clone()));
        let changed = ChangedPaths::new(changed, &mut self.pool);
        let paths = self.shared(changed);
        self.steps.push(TimelineStep { at, name, paths });
        self.before = network;
        Ok(())
    }

    /// Adds a step that may also have service rules, exempt services, networks reached through a
    /// node, and downlinks.
    pub fn add_intent(
        &mut self,
        at: Span,
        name: String,
        network: NetworkImpairments,
    ) -> Result<(), TimelineError> {
        let pings = network.paths.iter().map(PathImpairments::pings).collect();
        self.add_network(at, name, pings)?;
        if !network.is_plain() {
            self.whole.insert(self.steps.len() - 1, network);
        }
        Ok(())
    }

    /// Deduplicates a step's changes, since schedules often repeat their matrices.
    fn shared(&mut self, paths: ChangedPaths) -> ChangedPaths {
        if let Some(known) = self.changes.get(&paths) {
            return known.clone();
        }
        self.changes.insert(paths.clone());
        paths
    }

    pub fn finish(self) -> Result<Timeline, TimelineError> {
        Ok(Timeline {
            whole: self.whole,
            ..Timeline::new(self.names, self.steps)?
        })
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use proptest::prelude::*;

    use super::*;
    use longhaul_core::units::Delay;

    fn names(count: usize) -> Vec<NodeName> {
        (1..=count).map(NodeName::numbered).collect()
    }

    fn nodes(count: usize) -> Vec<Node> {
        (1..=count).map(|n| serde_json::json!({ "name": format!("n{n}"), "ipv4": format!("10.0.0.{n}"), "ipv6": format!("fd00::{n}") })).map(|node| longhaul_core::json::from_value(node).unwrap()).collect()
    }

    fn ms(ms: u64) -> Span {
        Span::from_millis(ms)
    }

    /// Builds a two-node timeline from `(time, delay of the first path)` pairs, both in
    /// milliseconds.
    fn steps(delays: &[(u64, u64)]) -> Result<Timeline, TimelineError> {
        let networks = delays.iter().map(|(at, delay)| {
            let paths = [0, *delay, 0, 0].map(|ms| Impairment::delay(Delay::from_millis(ms)));
            (ms(*at), format!("{delay}.csv"), paths.to_vec())
        });
        Timeline::from_networks(names(2), networks)
    }

    fn pace(length: Option<Span>, repeat: RepeatCount, until: Option<Span>) -> ReplaySchedule {
        ReplaySchedule {
            length,
            repeat,
            until,
        }
    }

    fn first_switches(timeline: &Timeline) -> Vec<(u64, u64, usize)> {
        timeline
            .switches()
            .take(7)
            .map(|switch| (switch.number, switch.at.as_nanos() / 1_000_000, switch.step))
            .collect()
    }

    #[test]
    fn passes_repeat_until_end() {
        let day = steps(&[(0, 10), (300, 20)]).unwrap();
        assert_eq!(first_switches(&day), [(1, 0, 0), (2, 300, 1)]);
        assert_eq!(day.end(), Some(ms(600)));
        let paced = |length, repeat, until| day.clone().paced(pace(length, repeat, until)).unwrap();
        let pass = Some(ms(500));
        let twice = paced(pass, RepeatCount::Times(2), None);
        let passes = [(1, 0, 0), (2, 300, 1), (3, 500, 0), (4, 800, 1)];
        assert_eq!(first_switches(&twice), passes);
        assert_eq!(twice.end(), Some(ms(1_000)));
        let cut = paced(pass, RepeatCount::Forever, Some(ms(800)));
        assert_eq!((first_switches(&cut).len(), cut.end()), (3, Some(ms(800))));
        let endless = paced(pass, RepeatCount::Forever, None);
        assert_eq!(
            (first_switches(&endless)[6], endless.end()),
            ((7, 1_500, 0), None)
        );
        let long = paced(None, RepeatCount::default(), Some(ms(9_000)));
        assert_eq!(
            (first_switches(&long).len(), long.end()),
            (2, Some(ms(9_000)))
        );
        assert_eq!(steps(&[(7, 1)]).unwrap().end(), Some(ms(7)));
    }

    fn assert_rejected(outcome: Result<Timeline, TimelineError>, message: &str) {
        assert_eq!(outcome.unwrap_err().to_string(), message);
    }

    fn assert_pace_rejected(
        length: Option<u64>,
        repeat: RepeatCount,
        until: Option<u64>,
        message: &str,
    ) {
        let day = steps(&[(100, 10), (300, 20)]).unwrap();
        assert_rejected(
            day.paced(pace(length.map(ms), repeat, until.map(ms))),
            message,
        );
    }

    #[test]
    fn rejects_invalid_timelines() {
        assert_rejected(steps(&[]), "the timeline has no steps");
        let twice = "the step at 5ms must be later than the previous step at 5ms";
        assert_rejected(steps(&[(5, 1), (5, 2)]), twice);
        let small = (ms(0), "a.csv".to_owned(), vec![Impairment::default(); 4]);
        let size = "step `a.csv` has 4 delay matrix entries, but 3 nodes need 9";
        assert_rejected(Timeline::from_networks(names(3), [small]), size);
        let length = "a repeating timeline needs a length; set `length` to a time after the last step at 300ms";
        assert_pace_rejected(None, RepeatCount::Forever, None, length);
        let short =
            "the timeline's length (300ms) must be greater than the time of its last step (300ms)";
        assert_pace_rejected(Some(300), RepeatCount::default(), None, short);
        let late = "the first step of a repeating timeline must be at 0, not at 100ms, so that every repetition starts from the same state";
        assert_pace_rejected(Some(400), RepeatCount::Times(2), None, late);
        let over = "the replay would end at 100ms, before its first step at 100ms";
        assert_pace_rejected(None, RepeatCount::default(), Some(100), over);
    }

    fn impairments(delays: &[u64]) -> Vec<Impairment> {
        delays
            .iter()
            .map(|ms| Impairment::delay(Delay::from_millis(*ms)))
            .collect()
    }

    fn sorted_paths(row: &Row) -> Vec<String> {
        let mut paths: Vec<String> = row.paths.iter().map(|path| format!("{path:?}")).collect();
        paths.sort();
        paths
    }

    proptest! {
        #[test]
        fn row_changes_reproduce_networks(
            networks in prop::collection::vec(prop::collection::vec(0u64..4, 9), 1..6)
        ) {
            let nodes = nodes(3);
            let all = networks.iter().zip(0u64..).map(|(network, index)| (ms(index), index.to_string(), impairments(network)));
            let timeline = Timeline::from_networks(names(3), all).unwrap();
            for from in 0..3 {
                let mut row = Row::default();
                for (step, change) in timeline.rows_of(&nodes, from).iter().enumerate() {
                    row = change.on(&row);
                    let wanted = Row::from_paths(&nodes, from, |to| impairments(&networks[step])[from * 3 + to].clone());
                    prop_assert_eq!(sorted_paths(&row), sorted_paths(&wanted));
                    for to in (0..3).filter(|to| *to != from) {
                        prop_assert_eq!(timeline.path(step, from, to), impairments(&networks[step])[from * 3 + to].clone());
                    }
                }
            }
        }
    }
}
