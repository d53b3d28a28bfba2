//! A run's results by sweep point, strategy and metric.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde_json::Value;

use crate::kind_traits::{FlawLookup, PointDescription, TrialRecord, cells};
use crate::lab::{NodeHosts, TcpRecord};
use crate::plan::{ExpectedResult, TestbedKind, TrialId};
use crate::plural::counted;
use crate::run::{MetricDescription, RunDescription};
use crate::trial_outcome::{MetricDirection, limits};
use crate::trials::CampaignMetadata;
use longhaul_report::number;
use longhaul_report::statistics::{IntervalMethod, TrialValues, interval_words};

use super::trial_biases::{TrialBiases, overload};

/// The results of a possibly unfinished run.
///
/// The description must have at least one point, and `records` must stay sorted, because the trials
/// of a point are found by binary search.
#[derive(Debug, Clone)]
pub struct RunResults<'a> {
    pub description: &'a RunDescription,
    /// Records of trials, sorted by point, topology, repetition and strategy.
    pub records: Vec<TrialRecord>,
    /// Records of the simulations that were run for comparison with a testbed, in the same order as
    /// the trial records.
    pub simulated: Vec<TrialRecord>,
    pub metadata: RunMetadata,
}

/// Information about the whole run, from `run.json` and `campaign.json`.
#[derive(Debug, Clone, Default)]
pub struct RunMetadata {
    /// Number of requested trials that are missing.
    pub(super) left: Option<u64>,
    /// The only trial that the plan asks for. It is read only if exactly one trial has failed.
    pub(super) selected_trial: Option<String>,
    /// A caveat if the machine was busy.
    busy: Option<String>,
    /// True if other virtual machines took much of the CPU time.
    has_steal: bool,
    /// The metrics that are wall-clock times even in a simulation.
    timed: BTreeSet<String>,
    pub(super) metadata: CampaignMetadata,
    /// The trials whose last attempt failed.
    pub(super) failed: Vec<TrialId>,
    /// The failed trials that have shown a violation.
    pub(super) violations: Vec<TrialId>,
    /// The trials that succeeded only after they had failed.
    pub(super) retried: Vec<TrialId>,
    /// The share of the planned trials that have no result.
    pub(super) missing: f64,
    pub(super) biases: BTreeMap<TrialId, TrialBiases>,
    /// The TCP settings in force, each with its number of trials.
    pub(super) tcp: Vec<(TcpRecord, usize)>,
    /// The distinct assignments of nodes to hosts.
    pub(super) hosts: Vec<NodeHosts>,
}

impl RunMetadata {
    pub(super) fn new(
        record: Option<&Value>,
        timed: BTreeSet<String>,
        metadata: CampaignMetadata,
        tcp: Vec<(TcpRecord, usize)>,
    ) -> Self {
        Self {
            left: record.and_then(|record| record["left"].as_u64()),
            selected_trial: None,
            busy: record.and_then(busy),
            has_steal: record.and_then(|record| record["hostNoise"]["steal"].as_f64())
                > Some(MAX_STEAL),
            timed,
            metadata,
            failed: Vec::new(),
            violations: Vec::new(),
            retried: Vec::new(),
            missing: 0.0,
            biases: BTreeMap::new(),
            tcp,
            hosts: Vec::new(),
        }
    }
}

/// The policy that is meant to move nothing.
const IDLE_POLICY: &str = "stay";

/// Fraction of CPU time stolen by other virtual machines above which this machine counts as busy.
const MAX_STEAL: f64 = 0.05;

/// Returns a caveat if the machine was overloaded during the run.
fn busy(record: &Value) -> Option<String> {
    let noise = &record["hostNoise"];
    let load = noise["load1"].as_f64()?;
    let stolen = noise["steal"].as_f64()?;
    let processors = record["machine"]["cpus"].as_f64()?;
    (load > processors || stolen > MAX_STEAL).then(|| {
        format!(
            "The machine was busy: the load average was {} on {processors} CPUs at the end, and \
             CPU steal time was {} %. Measured times may be too long, and verdicts on them may \
             be wrong.",
            number(load, 1, false),
            number(stolen * 100.0, 0, false)
        )
    })
}

/// Splits the key of a value in a trial's record into its metric and the rest, which names a kind
/// of request as in `p50 of browse`.
pub(super) fn split_key(key: &str) -> (&str, &str) {
    key.split_at(key.find(" of ").unwrap_or(key.len()))
}

/// A count of the trials that have no value for a metric for a known reason, such as saturation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct MissingValues {
    pub(super) label: &'static str,
    pub(super) count: usize,
    pub(super) total: usize,
}

impl MissingValues {
    /// Returns `true` if there are at least two trials and the value is absent in all of them.
    pub(super) fn is_certain(self) -> bool {
        self.total > 1 && self.count == self.total
    }
}

impl fmt::Display for MissingValues {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} in {} of {}",
            self.label,
            self.count,
            counted(self.total, "trial")
        )
    }
}

impl FlawLookup for RunResults<'_> {
    fn written_flaw(
        &self,
        strategy: usize,
        metric: &str,
        topology: Option<usize>,
    ) -> Option<String> {
        Some(self.flaw(0, strategy, metric, topology)?.to_string())
    }
}

impl RunResults<'_> {
    /// Returns the base point: the plan as written.
    pub fn written(&self) -> &PointDescription {
        &self.description.points[0]
    }

    pub fn metric(&self, name: &str) -> Option<&MetricDescription> {
        self.description
            .metrics
            .iter()
            .find(|metric| metric.name == name)
    }

    /// Returns a strategy's trial records at a sweep point.
    pub(super) fn records_for(
        &self,
        point: usize,
        strategy: usize,
    ) -> impl Iterator<Item = &TrialRecord> {
        let start = self.records.partition_point(|record| record.point < point);
        self.records[start..]
            .iter()
            .take_while(move |record| record.point == point)
            .filter(move |record| record.strategy == strategy)
    }

    /// Returns `true` if a trial ran on the named topology, or if none is named.
    pub(super) fn is_on(&self, record: &TrialRecord, topology: Option<&str>) -> bool {
        let point = &self.description.points[record.point];
        topology.is_none_or(|name| point.topology(name) == Some(record.topology))
    }

    /// Returns the swept values of a sweep point. The plan as written has values only if no sweep
    /// point duplicates it, so that no trial counts twice.
    pub(super) fn values(&self, point: usize) -> &[(String, String)] {
        let metadata = &self.metadata.metadata;
        match point {
            0 if metadata.twin().is_none() => &metadata.written,
            _ => &self.description.points[point].varied,
        }
    }

    /// Names a sweep point by its values, such as `delay 20ms`. A run without a sweep has none.
    pub(super) fn point_labels(&self, point: usize) -> Vec<String> {
        let values = self.values(point);
        if values.is_empty() && self.description.points.len() > 1 {
            return vec!["plan as written".to_owned()];
        }
        values
            .iter()
            .map(|(label, value)| format!("{label} {value}"))
            .collect()
    }

    /// Returns a metric's values for a strategy at a sweep point, by topology and repetition.
    pub fn cells(&self, point: usize, strategy: usize, metric: &str) -> TrialValues {
        let values = cells(self.records_for(point, strategy), metric);
        self.with_method(values, point, strategy, metric)
    }

    /// Gives a metric's values the interval that a verdict on their mean uses.
    pub(super) fn with_method(
        &self,
        values: TrialValues,
        point: usize,
        strategy: usize,
        key: &str,
    ) -> TrialValues {
        let look = self.metadata.metadata.look;
        let Some(metric) = self.metric(split_key(key).0) else {
            return values.at_look(look);
        };
        let name = (self.description.points.get(point))
            .and_then(|point| point.strategies.get(strategy))
            .map(|strategy| &strategy.name);
        let claims = self.description.claims.iter().filter(|claim| {
            (claim.expectation.metric()).is_some_and(|name| claim.metric_key(name) == key)
        });
        let claim = claims.min_by_key(|claim| {
            !matches!(&claim.expectation, ExpectedResult::Between { of, .. } if Some(of) == name)
        });
        let range = limits(&metric.name, metric.unit);
        let method = IntervalMethod::new(range, claim.and_then(|claim| claim.assume), look);
        values.at_look(look).with_method(method)
    }

    /// Counts the trials whose value is absent for a reason such as saturation, on one topology or
    /// on all.
    pub(super) fn absent(
        &self,
        point: usize,
        strategy: usize,
        metric: &str,
        topology: Option<usize>,
    ) -> Option<MissingValues> {
        let parameters = &self.description.points.get(point)?.report_parameters;
        let label = parameters.sections().validity(metric).absence?;
        let values: Vec<&Option<f64>> = self
            .records_for(point, strategy)
            .filter(|record| topology.is_none_or(|topology| record.topology == topology))
            .filter_map(|record| record.metrics.get(metric))
            .collect();
        let count = values.iter().filter(|value| value.is_none()).count();
        (count > 0).then_some(MissingValues {
            label,
            count,
            total: values.len(),
        })
    }

    /// Returns a metric's mean for ranking. A strategy with absent or invalid values ranks last.
    pub(super) fn mean(
        &self,
        point: usize,
        strategy: usize,
        metric: &MetricDescription,
    ) -> Option<f64> {
        if self.absent(point, strategy, &metric.name, None).is_some()
            || self.flaw(point, strategy, &metric.name, None).is_some()
        {
            return Some(match metric.better {
                MetricDirection::More => f64::NEG_INFINITY,
                MetricDirection::Less => f64::INFINITY,
            });
        }
        Some(self.cells(point, strategy, &metric.name).estimate()?.mean)
    }

    /// Formats a strategy's metric for a table cell, without the unit.
    pub(super) fn shown(
        &self,
        point: usize,
        strategy: usize,
        metric: &MetricDescription,
        topology: Option<usize>,
    ) -> String {
        let all = self.cells(point, strategy, &metric.name);
        let values = topology.map_or_else(|| all.clone(), |topology| all.on(topology));
        let mean = metric.bare(&values);
        let omitted = self.omitted(point, strategy, &metric.name, topology);
        let counts = self.counts(point, strategy, &metric.name, topology);
        match (mean.map(|mean| counts.with_exclusions(mean)), omitted) {
            (Some(mean), None) => mean,
            (Some(mean), Some(omitted)) => format!("{mean}; {omitted}"),
            (None, Some(omitted)) if counts.failed + counts.invalid > 0 => omitted,
            (None, _) => self
                .absent(point, strategy, &metric.name, topology)
                .map_or("–", |missing_values| missing_values.label)
                .to_owned(),
        }
    }

    pub(super) fn is_virtual(&self) -> bool {
        TestbedKind::named(&self.description.testbed) == Some(TestbedKind::Virtual)
    }

    /// Returns the trials whose failure is their result. In virtual time, all would fail again.
    pub(super) fn final_failures(&self) -> &[TrialId] {
        if self.is_virtual() {
            &self.metadata.failed
        } else {
            &self.metadata.violations
        }
    }

    /// Returns the number of trials that have a result.
    pub(super) fn done(&self) -> usize {
        self.records.len() + self.final_failures().len()
    }

    /// Returns the number of `ids` that are trials of their own. A sweep point that repeats the
    /// plan as written has only copies, which no count for the user includes.
    pub(super) fn count_distinct(&self, ids: impl IntoIterator<Item = TrialId>) -> usize {
        let ids = ids
            .into_iter()
            .map(|id| self.metadata.metadata.original(id));
        ids.collect::<BTreeSet<_>>().len()
    }

    /// Returns the number of distinct trials that have passed.
    pub(super) fn distinct_passed(&self) -> usize {
        self.count_distinct(self.records.iter().map(TrialRecord::trial_id))
    }

    /// Describes how many distinct trials have a result, as in `3 of 4 trials`.
    pub(super) fn done_of_planned(&self) -> String {
        let failed = self.count_distinct(self.final_failures().iter().copied());
        format!(
            "{} of {}",
            self.distinct_passed() + failed,
            self.planned_in_words()
        )
    }

    /// Describes how many distinct trials the plan has, as in `4 trials`.
    pub(super) fn planned_in_words(&self) -> String {
        counted(self.count_distinct(self.description.trial_ids()), "trial")
    }

    /// Returns the number of planned trials.
    pub fn planned(&self) -> usize {
        self.description
            .points
            .iter()
            .map(|point| point.topologies.len() * point.strategies.len())
            .sum::<usize>()
            * self.description.repetitions as usize
    }

    /// Returns the number of planned trials of the strategies that have at least one result.
    pub(super) fn planned_of_begun(&self) -> usize {
        self.description
            .points
            .iter()
            .enumerate()
            .map(|(index, point)| {
                point.topologies.len()
                    * (0..point.strategies.len())
                        .filter(|strategy| self.records_for(index, *strategy).next().is_some())
                        .count()
            })
            .sum::<usize>()
            * self.description.repetitions as usize
    }

    /// Names the strategies that never moved a service, although their policies are meant to.
    pub(super) fn idle_strategies(&self) -> Option<String> {
        let kind = self.written().kind_sections();
        let mut names = Vec::new();
        for (index, strategy) in self.written().strategies.iter().enumerate() {
            let mut records = self
                .records
                .iter()
                .filter(|record| record.strategy == index)
                .peekable();
            let has_run = records.peek().is_some();
            if has_run
                && strategy.policy != IDLE_POLICY
                && records.all(|record| kind.is_idle(record))
            {
                names.push(strategy.name.as_str());
            }
        }
        (!names.is_empty()).then(|| {
            format!(
                "{} moved no service in any trial, and so had the results of the initial placement",
                names.join(", ")
            )
        })
    }

    /// Returns `true` if the trials have seen enough late requests or packets to limit verdicts.
    pub(super) fn has_overload(&self) -> bool {
        let trials: Vec<_> = self.metadata.biases.values().collect();
        overload(&trials).is_some()
    }

    /// Returns a caveat if a busy machine may have changed any of `metrics`.
    pub(super) fn busy_caveat(&self, metrics: &[MetricDescription]) -> Option<String> {
        let metadata = &self.metadata;
        let is_affected = if TestbedKind::named(&self.description.testbed) == Some(TestbedKind::Lab)
        {
            // The lab's own programs raise the load average, so it takes observed lateness too.
            metadata.has_steal || self.has_overload()
        } else {
            metrics
                .iter()
                .any(|metric| metadata.timed.contains(&metric.name))
        };
        if is_affected {
            metadata.busy.clone()
        } else {
            None
        }
    }

    /// Describes the TCP settings with which the trials ran.
    pub(super) fn tcp(&self) -> Vec<String> {
        if self.metadata.tcp.is_empty()
            && TestbedKind::named(&self.description.testbed).is_some_and(TestbedKind::is_remote)
        {
            return vec![
                "the nodes' existing TCP settings (longhaul neither changed nor recorded them)"
                    .to_owned(),
            ];
        }
        self.metadata
            .tcp
            .iter()
            .map(|(state, count)| format!("{state} ({})", counted(*count, "trial")))
            .collect()
    }

    /// Returns the number of repetitions that have begun.
    pub(super) fn repetitions(&self) -> u32 {
        let failed = self.metadata.failed.iter().map(|id| id.repetition);
        let passed = self.records.iter().map(|record| record.repetition);
        let begun: BTreeSet<u32> = passed.chain(failed).collect();
        u32::try_from(begun.len()).unwrap_or(u32::MAX)
    }

    /// Describes the sample on which confidence intervals are based.
    pub fn interval_words(&self) -> String {
        self.interval_words_for(self.written().topologies.len())
    }

    /// Describes the sample on which a confidence interval over this many topologies is based.
    pub(super) fn interval_words_for(&self, topologies: usize) -> String {
        let text = interval_words(topologies, self.repetitions());
        match self.metadata.metadata.look {
            0 => text,
            look => format!("{text}, widened for interim check {look} of --until-decided"),
        }
    }
}
