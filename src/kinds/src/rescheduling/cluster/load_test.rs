//! Steps of load after a trial's `duration`, which measure the capacity of the final placement.

use serde::{Deserialize, Serialize};

use longhaul_core::units::{Moment, Span};
use longhaul_core::yaml::{FromStrValue, Located};
use longhaul_dataplane::workload::RequestRate;
use longhaul_sim::RandomStreams;

use super::invalid;
use crate::rescheduling::metrics::FinishedRequest;
use crate::rescheduling::request_generator::RequestGenerator;
use crate::rescheduling::{RequestSource, ReschedulingScenario};
use crate::shared_plan_fields::profile;
use longhaul_experiment::plan::PlanBuildError;
use longhaul_experiment::result_table::{FixedDecimals, ResultTable, TableRow};
use longhaul_experiment::trial_outcome::{MetricSpec, MetricUnit, TrialOutcome};

const MAX_STEPS: usize = 100;

pub(super) const METRICS: [MetricSpec; 2] = [
    MetricUnit::PerSecond.more(
        "throughput",
        "successful responses in the load test's best step",
    ),
    MetricUnit::Share.more("goodput", "share of successful responses in the load test"),
];

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct LoadTestDocument {
    each: FromStrValue<Span>,
    rates: Vec<FromStrValue<RequestRate>>,
}

#[derive(Debug)]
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
    let LoadTestDocument { each, rates } = &document.value;
    if !(Span::from_secs(1)..=Span::from_secs(3_600)).contains(&each.0)
        || !(1..=MAX_STEPS).contains(&rates.len())
    {
        let message = format!("a load test needs 1 to {MAX_STEPS} rates, each for 1s to 1h");
        return Err(invalid(document, &message).into());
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
