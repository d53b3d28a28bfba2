//! Steps of load after a trial's `duration`, which measure the capacity of the final placement.

use serde::{Deserialize, Serialize};

use longhaul_core::units::{Moment, Span};
use longhaul_core::yaml::{FromStrValue, Located};
use longhaul_dataplane::workload::RequestRate;
use longhaul_sim::RandomStreams;

use super::metrics::FinishedRequest;
use super::request_generator::RequestGenerator;
use super::{RequestSource, ReschedulingScenario};
use crate::shared_plan_fields::profile;
use longhaul_experiment::kind_traits::ScenarioDescription;
use longhaul_experiment::plan::{PlanBuildError, PlanErrorKind, out_of_range};
use longhaul_experiment::result_table::{FixedDecimals, ResultTable, TableRow};
use longhaul_experiment::trial_outcome::{MetricSpec, MetricUnit, TrialOutcome};

const MAX_STEPS: usize = 100;

const MAX_IN_FLIGHT: usize = 10_000;

pub(super) const METRICS: [MetricSpec; 2] = [
    MetricUnit::PerSecond.more(
        "throughput",
        "successful responses in the load test's best step",
    ),
    MetricUnit::Share.more("goodput", "share of successful responses in the load test"),
];

#[derive(Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(super) struct LoadTestDocument {
    /// Duration of each step.
    each: FromStrValue<Span>,
    /// Request rate of each step, such as `[15/s, 30/s]`.
    rates: Vec<FromStrValue<RequestRate>>,
    /// Maximum number of open requests from one node. Further requests fail at once.
    pub(super) in_flight: Option<Located<usize>>,
}

/// The load test of synthetic services. It has no steps if the plan asks for none.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct LoadTest {
    pub(super) steps: Vec<Step>,
    /// Maximum number of open requests from one node. Further requests fail at once.
    pub(super) in_flight: Option<usize>,
}

impl LoadTest {
    pub(super) fn read(
        document: &Located<LoadTestDocument>,
        arrivals: Option<&Located<String>>,
        plan: &ReschedulingScenario,
    ) -> Result<Self, PlanBuildError> {
        let in_flight = document.value.in_flight.as_ref();
        if let Some(limit) = in_flight.filter(|at| !(1..=MAX_IN_FLIGHT).contains(&at.value)) {
            return Err(
                out_of_range(limit.spot, "inFlight", &limit.value, "from 1 to 10000").into(),
            );
        }
        Ok(Self {
            steps: steps(document, arrivals, plan)?,
            in_flight: in_flight.map(|limit| limit.value),
        })
    }

    pub(super) fn end(&self) -> Option<Moment> {
        self.steps.last().map(Step::end)
    }

    /// Returns the send time and kind of each request.
    pub(super) fn sends(&self, streams: RandomStreams) -> impl Iterator<Item = (Moment, usize)> {
        self.steps.iter().flat_map(move |step| step.sends(streams))
    }

    pub(super) fn describe(&self, description: &mut ScenarioDescription) {
        describe_steps(&self.steps, description);
        if let Some(limit) = self.in_flight {
            description.add("load test, requests in flight", format!("at most {limit}"));
        }
    }
}

pub(super) fn describe_steps(steps: &[Step], description: &mut ScenarioDescription) {
    for (step, number) in steps.iter().zip(1..) {
        let load = format!(
            "for {}: {}",
            step.plan.duration,
            step.plan.describe_requests()
        );
        description.add(&format!("load test, step {number}"), load);
    }
}

#[derive(Debug, Clone, PartialEq)]
pub(super) struct Step {
    start: Moment,
    /// The scenario with this step's rate and duration.
    pub(super) plan: ReschedulingScenario,
}

impl Step {
    pub(super) fn end(&self) -> Moment {
        self.start + self.plan.duration
    }

    /// Returns the send time and kind of each request.
    pub(super) fn sends(&self, streams: RandomStreams) -> impl Iterator<Item = (Moment, usize)> {
        RequestGenerator::new(&self.plan, streams)
            .map(|(at, kind)| (self.start + at.since(Moment::START), kind))
    }

    fn per_second(&self, moments: impl Iterator<Item = Moment>) -> f64 {
        let count = moments
            .filter(|at| (self.start..self.end()).contains(at))
            .count();
        count as f64 / self.plan.duration.as_secs_f64()
    }
}

pub(super) fn steps(
    document: &Located<LoadTestDocument>,
    arrivals: Option<&Located<String>>,
    plan: &ReschedulingScenario,
) -> Result<Vec<Step>, PlanBuildError> {
    let LoadTestDocument { each, rates, .. } = &document.value;
    if !(Span::from_secs(1)..=Span::from_secs(3_600)).contains(&each.0)
        || !(1..=MAX_STEPS).contains(&rates.len())
    {
        let message = format!("a load test needs 1 to {MAX_STEPS} rates, each for 1s to 1h");
        return Err((document.spot, PlanErrorKind::Form(message)).into());
    }
    let mut steps = Vec::new();
    for rate in rates {
        let start = steps
            .last()
            .map_or(Moment::START + plan.duration, Step::end);
        let mut plan = plan.clone();
        plan.duration = each.0;
        plan.load.source = RequestSource::Drawn(profile(rate.0, arrivals, &[], each.0)?);
        steps.push(Step { start, plan });
    }
    Ok(steps)
}

#[derive(Debug, Default, Serialize, Deserialize)]
struct StepRow {
    step: usize,
    #[serde(with = "FixedDecimals::<3>")]
    sent_per_s: f64,
    #[serde(with = "FixedDecimals::<3>")]
    answered_per_s: f64,
}

impl TableRow for StepRow {
    const TABLE: &'static str = "steps";
}

/// Adds the metrics and the table of a load test. An answer counts in the step in which it arrives,
/// so that a growing queue does not pass for throughput.
pub(super) fn add_results(
    outcome: &mut TrialOutcome,
    steps: &[Step],
    requests: &[FinishedRequest],
) {
    if requests.is_empty() {
        return;
    }
    let answers = requests
        .iter()
        .filter_map(|request| Some(request.sent + request.took?));
    let rows: Vec<StepRow> = (steps.iter().zip(1..))
        .map(|(step, number)| StepRow {
            step: number,
            sent_per_s: step.per_second(requests.iter().map(|request| request.sent)),
            answered_per_s: step.per_second(answers.clone()),
        })
        .collect();
    let throughput = rows
        .iter()
        .map(|row| row.answered_per_s)
        .fold(0.0, f64::max);
    let goodput = answers.count() as f64 / requests.len() as f64;
    outcome.metrics.extend([
        ("throughput".to_owned(), throughput),
        ("goodput".to_owned(), goodput),
    ]);
    outcome.tables.push(ResultTable::from_rows(rows));
}
