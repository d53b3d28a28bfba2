//! [`RunDescription`]: a resolved plan with everything that a report needs. Performs no I/O.

use serde::{Deserialize, Serialize};

use super::rules::Rules;
use crate::kind_traits::{PointDescription, StrategyDescription, SweepPoint, TopologyDescription};
use crate::plan::{Claim, CrossCheckBound, NodeDraws, TestbedOptions, TrialId};
use crate::trial_outcome::{MetricDirection, MetricUnit};
use crate::trials::Plan;
use longhaul_core::formats::{self, WithFormat};
use longhaul_network::intended::IntendedNetwork;

/// A resolved plan, as stored in `plan.json`.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct RunDescription {
    /// The version of longhaul that resolved the plan.
    pub version: String,
    /// The rules by which the trials have run.
    pub rules: Rules,
    pub name: String,
    pub question: String,
    /// Name of the testbed, such as `simulation` or `lab`.
    pub testbed: String,
    pub seed: u64,
    pub repetitions: u32,
    /// Plan seconds per testbed second.
    pub time_scale: f64,
    /// The points of the sweep; the first is the plan as written.
    pub points: Vec<PointDescription>,
    pub metrics: Vec<MetricDescription>,
    pub claims: Vec<Claim>,
    /// Bounds on how far the lab's metrics may deviate from the simulation's.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub cross_check: Vec<CrossCheckBound>,
    /// Plan values that this run overrides, as `(path, value)` pairs.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub settings: Vec<(String, String)>,
    pub(crate) draws: NodeDraws,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MetricDescription {
    pub name: String,
    pub what: String,
    pub unit: MetricUnit,
    pub better: MetricDirection,
}

impl RunDescription {
    pub fn new(plan: &Plan, version: &str) -> Self {
        let written = plan.points.first();
        let metrics = written
            .map_or(&[][..], |point| point.scenario.metrics())
            .iter()
            .map(|metric| MetricDescription {
                name: metric.name.to_string(),
                what: metric.what.to_string(),
                unit: metric.unit,
                better: metric.better,
            });
        Self {
            version: version.to_owned(),
            rules: Rules::CURRENT,
            name: plan.name.clone(),
            question: plan.question.clone(),
            testbed: plan.testbed.labels().name.to_owned(),
            seed: plan.seed,
            repetitions: plan.repetitions,
            time_scale: plan.time_scale.plan_seconds(),
            points: plan
                .points
                .iter()
                .enumerate()
                .map(|(number, point)| {
                    PointDescription::new(number, point, plan.options.get(number))
                })
                .collect(),
            metrics: metrics.collect(),
            claims: plan.claims.clone(),
            cross_check: plan.cross_check.clone(),
            settings: plan.settings.clone(),
            draws: plan.draws.clone(),
        }
    }

    /// Returns `true` if nodes are drawn at random, but only once for all repetitions.
    pub(crate) fn has_fixed_nodes(&self) -> bool {
        !self.draws.redraw && self.draws.has_nodes()
    }

    /// Returns `true` if all repetitions share their random nodes or their order of services.
    pub(crate) fn has_fixed_draws(&self) -> bool {
        !self.draws.redraw && !self.draws.is_empty()
    }

    /// Returns the number of planned trials.
    pub fn planned(&self) -> u64 {
        let per_repetition: usize = self
            .points
            .iter()
            .map(|point| point.topologies.len() * point.strategies.len())
            .sum();
        per_repetition as u64 * u64::from(self.repetitions)
    }

    /// Returns the identifiers of all trials of the plan.
    pub(crate) fn trial_ids(&self) -> Vec<TrialId> {
        let mut ids = Vec::new();
        for (point, description) in self.points.iter().enumerate() {
            for topology in 0..description.topologies.len() {
                for repetition in 0..self.repetitions {
                    ids.extend((0..description.strategies.len()).map(|strategy| TrialId {
                        point,
                        topology,
                        repetition,
                        strategy,
                    }));
                }
            }
        }
        ids
    }

    /// Serializes to indented JSON with a trailing newline.
    pub fn to_json(&self) -> String {
        WithFormat {
            format: formats::EXPERIMENT,
            document: self,
        }
        .to_json()
    }

    /// Returns `true` if this plan's trials can be added to the existing run described by `kept`.
    ///
    /// The longhaul version and the rules are ignored. If `same_text` is set, differences that
    /// another version may cause are also allowed: reworded descriptions, and additional parameters
    /// and metrics.
    pub fn goes_on(&self, kept: &Self, same_text: bool) -> bool {
        // Round-trip through JSON like `kept`, since that can change the last digit of numbers.
        let Ok(mut own) = longhaul_core::json::from_str::<Self>(&self.to_json()) else {
            return false;
        };
        // Margins are not part of the JSON, and do not affect trials.
        for (own, kept) in own.claims.iter_mut().zip(&kept.claims) {
            own.margin = kept.margin;
        }
        if own.draws.is_empty() && kept.draws.is_empty() {
            own.draws.clone_from(&kept.draws);
        }
        let version = kept.version.clone();
        if (Self {
            version,
            rules: kept.rules,
            ..own.clone()
        }) == *kept
        {
            return true;
        }
        let mut pairs = own.points.iter().zip(&kept.points);
        own.version != kept.version
            && same_text
            && own.points.len() == kept.points.len()
            && pairs.all(|(own, kept)| own.goes_on(kept))
    }
}

impl PointDescription {
    /// Returns `true` if both sweep points run the same experiment, ignoring how their descriptions
    /// are worded.
    fn goes_on(&self, kept: &Self) -> bool {
        self.strategies.len() == kept.strategies.len() && self.contains(kept)
    }

    /// Like [`Self::goes_on`], but allows further strategies after those of `kept`.
    pub(super) fn contains(&self, kept: &Self) -> bool {
        self.topologies.len() == kept.topologies.len()
            && self.strategies.len() >= kept.strategies.len()
            && self
                .strategies
                .iter()
                .zip(&kept.strategies)
                .all(|(own, kept)| {
                    (&own.name, &own.policy, &own.program)
                        == (&kept.name, &kept.policy, &kept.program)
                        && kept
                            .parameters
                            .iter()
                            .all(|(name, value)| own.parameters.get(name) == Some(value))
                })
    }

    fn new(number: usize, point: &SweepPoint, options: Option<&TestbedOptions>) -> Self {
        let topologies = point
            .topologies
            .iter()
            .enumerate()
            .map(|(index, topology)| TopologyDescription {
                name: topology.name.clone(),
                nodes: topology.matrix.len(),
                file: matrix_file(number, index),
                beyond: topology
                    .impaired
                    .as_ref()
                    .and_then(IntendedNetwork::beyond_delay),
            });
        let later = if number == 0 {
            point.scenario.later_delays()
        } else {
            Vec::new()
        };
        let later = later
            .into_iter()
            .enumerate()
            .map(|(index, (name, matrix))| TopologyDescription {
                name,
                nodes: matrix.len(),
                file: later_file(index),
                beyond: None,
            });
        let strategies = point.strategies.iter().map(|strategy| {
            let known = strategy
                .parameters
                .iter()
                .map(|(name, value)| (name.to_owned(), serde_json::json!(value)));
            let free = strategy
                .free
                .iter()
                .map(|(name, value)| (name.clone(), value.as_str().into()));
            StrategyDescription {
                name: strategy.name.clone(),
                policy: strategy.policy.name.to_owned(),
                parameters: known.chain(free).collect(),
                program: strategy.program.clone(),
            }
        });
        let tcp = point.topologies.iter().filter_map(|topology| {
            Some((
                format!("tcp of {}", topology.name),
                topology.tcp()?.to_string(),
            ))
        });
        Self {
            varied: point.varied.clone(),
            topologies: topologies.collect(),
            later: later.collect(),
            strategies: strategies.collect(),
            setting: tcp
                .chain(options.into_iter().flat_map(TestbedOptions::fields))
                .chain(point.scenario.describe())
                .collect(),
            report_parameters: point.scenario.report_parameters(),
        }
    }
}

/// Returns the path of a delay matrix that takes effect during a trial.
pub(super) fn later_file(index: usize) -> String {
    format!("matrices/later-{}.csv", index + 1)
}

/// Returns the path of a topology's delay matrix in the run directory.
pub(super) fn matrix_file(point: usize, topology: usize) -> String {
    format!("matrices/p{point}-t{topology}.csv")
}
