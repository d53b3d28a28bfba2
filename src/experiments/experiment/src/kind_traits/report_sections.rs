//! The part that a kind of experiment has in a report: [`KindReportSections`], and the
//! [`FigureInput`] from which it draws its figures.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::sync::Arc;

use serde::de::DeserializeOwned;
use serde::ser::SerializeMap;
use serde::{Deserialize, Serialize, Serializer};
use serde_json::{Map, Value};

use super::trial_results::{TrialRecord, TrialTables, cells};
use crate::metric_validity::{MetricValidity, Occasions};
use crate::plural::counted;
use crate::result_table::ResultTable;
use crate::trial_outcome::PerRequestMetrics;
use longhaul_core::units::Moment;
use longhaul_matrix::DelayMatrix;
use longhaul_report::page::{Block, PageFigure};
use longhaul_report::plot::{Line, LinePoint};
use longhaul_report::statistics::TrialValues;

#[derive(Debug, Clone, Copy)]
pub struct FigureInput<'a> {
    /// The plan as written.
    pub point: &'a PointDescription,
    pub trials: &'a [TrialTables],
    /// The delay matrix of the plan's first topology.
    pub matrix: &'a DelayMatrix,
    /// The sample behind the means, as in `3 topologies × 5 repetitions`.
    pub over: &'a str,
    /// The run, which knows the invalid means.
    pub(crate) results: Option<&'a dyn FlawLookup>,
    pub(crate) event_labels: &'a [(Moment, String)],
}

/// Finds the invalid means of the plan as written, so that figures mark what tables mark.
pub(crate) trait FlawLookup: Debug + Sync {
    fn written_flaw(
        &self,
        strategy: usize,
        metric: &str,
        topology: Option<usize>,
    ) -> Option<String>;
}

impl<'a> FigureInput<'a> {
    pub fn trials_for(self, strategy: usize) -> impl Iterator<Item = &'a TrialTables> {
        self.trials
            .iter()
            .filter(move |trial| trial.record.strategy == strategy)
    }

    /// Returns a strategy's trials on one topology.
    pub fn on(self, topology: usize, strategy: usize) -> impl Iterator<Item = &'a TrialTables> {
        self.trials_for(strategy)
            .filter(move |trial| trial.record.topology == topology)
    }

    pub fn on_first(self, strategy: usize) -> impl Iterator<Item = &'a TrialTables> {
        self.on(0, strategy)
    }

    /// Returns the first of the repetitions on a topology that the most strategies have finished.
    fn shown_repetition(self, topology: usize) -> u32 {
        let mut counts: BTreeMap<u32, usize> = BTreeMap::new();
        for trial in self.trials {
            if trial.record.topology == topology {
                *counts.entry(trial.record.repetition).or_default() += 1;
            }
        }
        let most = counts.into_iter().min_by_key(|(_, count)| Reverse(*count));
        most.map_or(0, |(repetition, _)| repetition)
    }

    /// Returns a strategy's trial for a figure of single nodes, instances or requests, which differ
    /// between repetitions. The trials of all strategies are from the same repetition.
    pub fn shown_trial(self, topology: usize, strategy: usize) -> Option<&'a TrialTables> {
        let repetition = self.shown_repetition(topology);
        self.on(topology, strategy)
            .find(|trial| trial.record.repetition == repetition)
    }

    /// Returns subtitle lines that name the trials of [`Self::shown_trial`].
    pub fn shown_trial_subtitle(self, topology: usize) -> Vec<String> {
        let mut subtitle = self.subtitle_for(topology);
        let repetition = self.shown_repetition(topology);
        subtitle[1] = format!("one trial per strategy: p0-t{topology}-r{repetition}");
        subtitle
    }

    /// Returns the index and name of each strategy.
    pub fn strategies(self) -> impl Iterator<Item = (usize, &'a str)> {
        self.point
            .strategies
            .iter()
            .enumerate()
            .map(|(number, strategy)| (number, strategy.name.as_str()))
    }

    /// Returns one line per strategy.
    pub fn lines(self, points: impl Fn(usize) -> Vec<LinePoint>) -> Vec<Line> {
        self.strategies()
            .map(|(category, name)| Line::new(name, category, points(category)))
            .collect()
    }

    /// Returns the marks of `events` on a time axis. The plan's labels replace the descriptions of
    /// the events at their times.
    pub fn event_marks(self, events: &[(Moment, String)]) -> Vec<(f64, String)> {
        let labelled: BTreeSet<Moment> = self.event_labels.iter().map(|(at, _)| *at).collect();
        let others = events.iter().filter(|(at, _)| !labelled.contains(at));
        let mut marks: Vec<_> = others.chain(self.event_labels).collect();
        marks.sort_by_key(|(at, _)| *at);
        marks
            .into_iter()
            .map(|(at, text)| (at.as_secs_f64(), text.clone()))
            .collect()
    }

    /// Returns a metric's values in all trials of a strategy.
    pub fn cells(self, strategy: usize, metric: &str) -> TrialValues {
        cells(self.trials_for(strategy).map(|trial| &trial.record), metric)
    }

    /// Returns the reason why a strategy's mean of a metric is invalid on a topology, or on any.
    pub fn flaw(self, strategy: usize, metric: &str, topology: Option<usize>) -> Option<String> {
        self.results?.written_flaw(strategy, metric, topology)
    }

    pub fn subtitle(self) -> Vec<String> {
        self.subtitle_for(0)
    }

    /// Returns subtitle lines for a topology, such as "scenario-1" and "5 repetitions".
    pub fn subtitle_for(self, topology: usize) -> Vec<String> {
        let name = self.point.topologies.get(topology);
        // If only some strategies were run, the first strategy may have no trials.
        let counts =
            (0..self.point.strategies.len()).map(|strategy| self.on(topology, strategy).count());
        vec![
            name.map_or_else(String::new, |topology| topology.name.clone()),
            counted(counts.max().unwrap_or(0), "repetition"),
        ]
    }
}

/// The kind-specific parts of a report.
pub trait KindReportSections: Debug + Send + Sync {
    /// Returns the headline metrics, which get their own figures and sweep plots.
    fn headlines(&self) -> Vec<&str>;

    /// Returns this kind's figures for the plan as written, ignoring any sweep.
    fn figures(&self, input: &FigureInput) -> Vec<Block>;

    /// Returns a picture of the plan as written that is not a chart. It ends the results.
    fn diagram(&self, _point: &PointDescription, _trials: &[TrialTables]) -> Option<PageFigure> {
        None
    }

    /// Returns a phrase for what the strategies of one topology and repetition have in common, such
    /// as "solve the same problem".
    fn shared(&self) -> &'static str;

    /// Returns the events that a summary lists, each with the nodes that its names have selected.
    fn timeline(&self) -> &[(Moment, String)] {
        &[]
    }

    /// Returns a caveat about simulations of this kind that replaces the default one.
    fn caveat(&self) -> Option<&'static str> {
        None
    }

    /// Returns a phrase that the answer must carry, as it rests on an assumption.
    fn reservation(&self) -> Option<&'static str> {
        None
    }

    /// Returns the conditions under which a metric's value means something.
    fn validity(&self, _metric: &str) -> MetricValidity {
        MetricValidity::ALWAYS
    }

    /// Returns the events without which no claim on a metric could be violated.
    fn occasions(&self, _metric: &str) -> Option<Occasions> {
        None
    }

    /// Returns `true` if a trial's policy has left every service where it was.
    fn is_idle(&self, _record: &TrialRecord) -> bool {
        false
    }

    /// Returns the metrics per request kind, if trials have them.
    fn by_request(&self) -> Option<PerRequestMetrics<'_>> {
        None
    }

    /// Reads a metric of one request kind from the table that [`PerRequestMetrics`] names.
    fn of_request(&self, _table: &ResultTable, _metric: &str, _request: &str) -> Option<f64> {
        None
    }

    /// Adds the metrics that are computed across all trials.
    fn compare(&self, _records: &mut [TrialRecord]) {}
}

/// Scenario parameters for the report, serialized as an object with one field named after the kind.
#[derive(Debug, Clone)]
pub struct ReportParameters {
    kind: &'static str,
    written: Value,
    sections: Arc<dyn KindReportSections>,
}

impl ReportParameters {
    /// Wraps the report parameters of a scenario of the given kind.
    pub fn new(
        kind: &'static str,
        parameters: impl KindReportSections + Serialize + 'static,
    ) -> Self {
        // Parameters hold only numbers, strings and lists, so this cannot fail.
        let written = serde_json::to_value(&parameters).unwrap_or_default();
        Self {
            kind,
            written,
            sections: Arc::new(parameters),
        }
    }

    /// Deserializes the stored report parameters of a scenario of the given kind.
    pub fn read<T: KindReportSections + Serialize + DeserializeOwned + 'static>(
        kind: &'static str,
        written: Value,
    ) -> serde_json::Result<Self> {
        Ok(Self::new(
            kind,
            longhaul_core::json::from_value::<T>(written)?,
        ))
    }

    pub fn sections(&self) -> &dyn KindReportSections {
        &*self.sections
    }
}

impl PartialEq for ReportParameters {
    fn eq(&self, other: &Self) -> bool {
        (self.kind, &self.written) == (other.kind, &other.written)
    }
}

impl Serialize for ReportParameters {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(Some(1))?;
        map.serialize_entry(self.kind, &self.written)?;
        map.end()
    }
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct PointDescription {
    pub varied: Vec<(String, String)>,
    pub topologies: Vec<TopologyDescription>,
    /// Delay matrices that the timeline applies during a trial. They are listed only for the plan
    /// as written.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub later: Vec<TopologyDescription>,
    pub strategies: Vec<StrategyDescription>,
    /// Human-readable description of the scenario, as name-value pairs.
    pub setting: Vec<(String, String)>,
    #[serde(rename = "facts")]
    pub report_parameters: ReportParameters,
}

impl PointDescription {
    pub(crate) fn kind_sections(&self) -> &dyn KindReportSections {
        self.report_parameters.sections()
    }

    /// Returns the index of the strategy called `name`.
    pub(crate) fn strategy(&self, name: &str) -> Option<usize> {
        self.strategies
            .iter()
            .position(|strategy| strategy.name == name)
    }

    /// Returns the topologies that reports show separately: each of them if the plan names any,
    /// and otherwise `None` for all together.
    pub fn shown_topologies(&self) -> Vec<Option<usize>> {
        let mut topologies = self.topologies.iter().enumerate();
        // Stored runs hold only the resulting names.
        let is_named =
            topologies.any(|(index, topology)| topology.name != format!("topology-{}", index + 1));
        if is_named && self.topologies.len() > 1 {
            (0..self.topologies.len()).map(Some).collect()
        } else {
            vec![None]
        }
    }

    /// Returns the index of the topology called `name`.
    pub(crate) fn topology(&self, name: &str) -> Option<usize> {
        self.topologies
            .iter()
            .position(|topology| topology.name == name)
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TopologyDescription {
    pub name: String,
    pub nodes: usize,
    /// Path of the topology's delay matrix in the run directory.
    pub file: String,
    /// Impairments other than delay, as text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub beyond: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct StrategyDescription {
    pub name: String,
    pub policy: String,
    pub parameters: Map<String, Value>,
    /// Command line of the external program, if the strategy uses one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub program: Option<Vec<String>>,
}
