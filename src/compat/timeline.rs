//! Timelines and traces, and the reports of their replay.

use std::collections::BTreeMap;
use std::slice::Iter;
use std::sync::OnceLock;

use longhaul_core::topology::{Node, NodeIndex, NodeName};
use longhaul_core::units::{Delay, Span};
use longhaul_matrix::{DelayMatrix, MatrixError};
use longhaul_measure::{NodeClocks, ProbeSample};
use longhaul_network::compat::{
    FromEngine, Impairment, Link, NetworkIntent, Queue, ToEngine, TraceError, forward, mirror,
    released, wrapper,
};
use longhaul_network::intended::IntendedNetwork;
use longhaul_network::timeline::{
    self as engine, DeliveryTrace, ReplaySchedule, StepChange, StepSwitch, SwitchRecord,
    TimelineError,
};
use longhaul_report::replay::{
    self as report, LabelledProbe, MeasurementConditions, ReplayRecord, StepResult, SwitchSummary,
};
use longhaul_shaping::PacketSelector;
use serde_json::Value;

use super::shaping::RowChange;

type Path = (NodeIndex, NodeIndex);

/// A slice of the engine, converted on first use. It takes no part in comparisons.
#[derive(Debug, Clone)]
struct Converted<T>(OnceLock<Vec<T>>);

impl<T: FromEngine<Engine: Clone>> Converted<T> {
    fn new() -> Self {
        Self(OnceLock::new())
    }

    fn get(&self, engine: &[T::Engine]) -> &[T] {
        self.0.get_or_init(|| released(engine.to_vec()))
    }
}

impl<T> PartialEq for Converted<T> {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl<T> Eq for Converted<T> {}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Timeline {
    pub(super) engine: engine::Timeline,
    steps: Converted<TimelineStep>,
}

impl FromEngine for Timeline {
    type Engine = engine::Timeline;

    fn from_engine(engine: engine::Timeline) -> Self {
        Self {
            engine,
            steps: Converted::new(),
        }
    }
}

impl Timeline {
    forward! { to [.engine]
        pub fn has_more_than_paths(&self) -> bool;
        pub fn has_whole_networks(&self) -> bool;
        #[must_use]
        pub fn protecting(self, protected: Vec<Vec<PacketSelector>>) -> Self;
        pub fn paced(self, pace: ReplaySchedule) -> Result<Self, TimelineError>;
        pub fn names(&self) -> &[NodeName];
        pub fn pace(&self) -> ReplaySchedule;
        pub fn begins_again(&self) -> bool;
        pub fn end(&self) -> Option<Span>;
        pub fn path(&self, step: usize, from: NodeIndex, to: NodeIndex) -> Impairment;
        pub fn network(&self, step: usize) -> Vec<Impairment>;
        pub fn matrix(&self, step: usize) -> Result<DelayMatrix, MatrixError>;
        pub fn rows_of(&self, nodes: &[Node], from: NodeIndex) -> Vec<RowChange>;
    }

    pub fn of_networks(
        names: Vec<NodeName>,
        networks: impl IntoIterator<Item = (Span, String, Vec<Impairment>)>,
    ) -> Result<Self, TimelineError> {
        let networks = networks
            .into_iter()
            .map(|(at, name, paths)| (at, name, paths.to_engine()));
        released(engine::Timeline::from_networks(names, networks))
    }

    pub fn of_trace(names: Vec<NodeName>, trace: &Trace) -> Result<Self, TraceError> {
        Ok(released(engine::Timeline::from_trace(
            names,
            &trace.engine,
        )?))
    }

    pub fn of_trace_on(
        names: Vec<NodeName>,
        trace: &Trace,
        base: &[Impairment],
    ) -> Result<Self, TraceError> {
        Ok(released(engine::Timeline::from_trace_on(
            names,
            &trace.engine,
            &base.to_vec().to_engine(),
        )?))
    }

    pub fn of_trace_over(
        names: Vec<NodeName>,
        trace: &Trace,
        base: &TraceBase,
    ) -> Result<Self, TraceError> {
        Ok(released(engine::Timeline::from_trace_over(
            names,
            &trace.engine,
            &base.to_engine(),
        )?))
    }

    pub fn downlinks_at(&self, step: usize) -> impl Iterator<Item = Link> {
        self.engine.downlinks_at(step).map(Link::from_engine)
    }

    pub fn steps(&self) -> &[TimelineStep] {
        self.steps.get(self.engine.steps())
    }

    pub fn switches(&self) -> impl Iterator<Item = StepSwitch> + use<> {
        self.engine.switches()
    }
}

wrapper! {
    #[derive(Debug)]
    pub struct TimelineBuilder(engine::TimelineBuilder);
}

impl TimelineBuilder {
    forward! { to [.0]
        pub fn new(names: Vec<NodeName>) -> Self;
        pub fn finish(self) -> Result<Timeline, TimelineError>;
    }

    pub fn add_network(
        &mut self,
        at: Span,
        name: String,
        paths: Vec<Impairment>,
    ) -> Result<(), TimelineError> {
        self.0.add_network(at, name, paths.to_engine())
    }

    pub fn add_intent(
        &mut self,
        at: Span,
        name: String,
        network: NetworkIntent,
    ) -> Result<(), TimelineError> {
        self.0.add_intent(at, name, network.to_engine())
    }
}

mirror! {
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct TimelineStep: output engine::TimelineStep {
        pub at: Span,
        pub name: String,
        pub paths: ChangedPaths,
    }
}

/// Impairments, sorted by their paths.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct ChangedPaths(Vec<(Path, Impairment)>);

impl FromEngine for ChangedPaths {
    type Engine = engine::ChangedPaths;

    fn from_engine(paths: engine::ChangedPaths) -> Self {
        Self(released(paths.iter().collect::<Vec<_>>()))
    }
}

impl ChangedPaths {
    pub fn iter(&self) -> Iter<'_, (Path, Impairment)> {
        self.0.iter()
    }

    pub fn values(&self) -> impl Iterator<Item = &Impairment> {
        self.iter().map(|(_, impairment)| impairment)
    }

    pub fn get(&self, path: Path) -> Option<&Impairment> {
        let index = self.0.binary_search_by_key(&path, |(path, _)| *path).ok()?;
        Some(&self.0[index].1)
    }

    pub fn from_node(&self, from: NodeIndex) -> &[(Path, Impairment)] {
        let first = self.0.partition_point(|((node, _), _)| *node < from);
        let end = self.0.partition_point(|((node, _), _)| *node <= from);
        &self.0[first..end]
    }
}

impl FromIterator<(Path, Impairment)> for ChangedPaths {
    fn from_iter<I: IntoIterator<Item = (Path, Impairment)>>(paths: I) -> Self {
        let mut paths = Vec::from_iter(paths);
        paths.sort_unstable_by_key(|(path, _)| *path);
        Self(paths)
    }
}

impl<'a> IntoIterator for &'a ChangedPaths {
    type Item = &'a (Path, Impairment);
    type IntoIter = Iter<'a, (Path, Impairment)>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Trace {
    engine: engine::Trace,
    entries: Converted<TraceEntry>,
}

impl FromEngine for Trace {
    type Engine = engine::Trace;

    fn from_engine(engine: engine::Trace) -> Self {
        Self {
            engine,
            entries: Converted::new(),
        }
    }
}

impl Trace {
    forward! { to [.engine]
        pub fn names(&self) -> Vec<NodeName>;
        pub fn base(&self) -> Option<&str>;
        pub fn instants(&self) -> Vec<Span>;
    }

    pub fn of_rates(paths: &[RatedPath]) -> (Self, Span) {
        let (trace, length) = engine::Trace::from_rates(&paths.to_vec().to_engine());
        (released(trace), length)
    }

    pub fn entries(&self) -> &[TraceEntry] {
        self.entries
            .0
            .get_or_init(|| released(self.engine.entries()))
    }
}

mirror! {
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct TraceEntry: output engine::TraceEntry {
        pub line: u64,
        pub at: Span,
        pub from: NodeName,
        pub to: NodeName,
        pub does: Impairment,
    }
}

mirror! {
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct RatedPath: exact engine::DeliveryTracePath {
        pub from: NodeName,
        pub to: NodeName,
        pub beside: Impairment,
        pub deliveries: DeliveryTrace,
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TraceBase {
    pub paths: Vec<Impairment>,
    pub downlinks: BTreeMap<NodeIndex, Link>,
    pub queue: Option<Queue>,
}

impl FromEngine for TraceBase {
    type Engine = engine::TraceBaseline;

    fn from_engine(base: engine::TraceBaseline) -> Self {
        Self {
            paths: base
                .network
                .paths
                .iter()
                .map(|path| released(path.pings()))
                .collect(),
            downlinks: released(base.network.downlinks),
            queue: released(base.queue),
        }
    }
}

impl ToEngine for TraceBase {
    fn to_engine(&self) -> engine::TraceBaseline {
        let mut base = engine::TraceBaseline::from_paths(self.paths.to_engine());
        base.network.downlinks = self.downlinks.to_engine();
        base.queue = self.queue.to_engine();
        base
    }
}

impl TraceBase {
    pub fn of(intended: &IntendedNetwork) -> Self {
        released(engine::TraceBaseline::from_intended(intended))
    }
}

pub fn parse_trace(file: &str, text: &str) -> Result<Trace, TraceError> {
    Ok(released(engine::parse_trace(file, text)?))
}

pub fn parse_deliveries(file: &str, text: &str) -> Result<DeliveryTrace, TraceError> {
    Ok(engine::parse_deliveries(file, text)?)
}

pub fn changes(timeline: &Timeline) -> impl Iterator<Item = StepChange> {
    engine::changes(&timeline.engine)
}

pub fn changes_from<'a>(
    timeline: &'a Timeline,
    before: &[Impairment],
) -> impl Iterator<Item = StepChange> + use<'a> {
    engine::changes_from(&timeline.engine, &before.to_vec().to_engine())
}

pub fn plan_line(timeline: &Timeline) -> String {
    report::plan_line(&timeline.engine)
}

pub fn plan_table(timeline: &Timeline) -> String {
    report::plan_table(&timeline.engine)
}

pub fn plan_table_from(timeline: &Timeline, before: &[Impairment]) -> String {
    report::plan_table_from(&timeline.engine, &before.to_vec().to_engine())
}

pub fn switch_line(timeline: &Timeline, summary: &SwitchSummary) -> String {
    report::switch_line(&timeline.engine, summary)
}

pub fn replay_json(timeline: &Timeline, record: &ReplayRecord, measured: Option<&Value>) -> String {
    report::replay_json(&timeline.engine, record, measured)
}

pub fn label(
    timeline: &Timeline,
    clocks: &NodeClocks,
    stamps: &[Vec<SwitchRecord>],
    before: &[Delay],
    samples: &[ProbeSample],
) -> Vec<LabelledProbe> {
    report::label(&timeline.engine, clocks, stamps, before, samples)
}

pub fn judge(
    timeline: &Timeline,
    conditions: &MeasurementConditions<'_>,
    samples: &[LabelledProbe],
) -> Result<Vec<StepResult>, MatrixError> {
    report::judge(&timeline.engine, conditions, samples)
}

pub fn results_table(
    timeline: &Timeline,
    switches: &[SwitchSummary],
    results: &[StepResult],
    max_rows: usize,
) -> String {
    report::results_table(&timeline.engine, switches, results, max_rows)
}
