//! Computes a trial's metrics and tables, for simulation and testbeds.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use longhaul_core::topology::NodeName;
use longhaul_core::units::{Moment, Span};
use longhaul_policies::placement::trade::rescheduling_trigger::Reason;

use super::trial_driver::{HistoryEntry, HistoryEvent};
use super::{ReschedulingScenario, TimelineEvent};
use longhaul_experiment::metric_validity::{MetricValidity, Requirement};
use longhaul_experiment::result_table::{
    FixedDecimals, FullPrecision, LatencyCdfPoint, ResultTable, TableRow,
};
use longhaul_experiment::trial_outcome::MetricUnit::{Count, Milliseconds, PerSecond, Share};
use longhaul_experiment::trial_outcome::{MetricSpec, TrialOutcome, percentile};

/// Name of the metric for the time until the response time target is met again. It has no value if
/// that never happens.
pub(super) const RECOVERY: &str = "recovery";

pub(super) fn validity(metric: &str, has_changes: bool) -> MetricValidity {
    // The target is also about the mean of the answered requests.
    let answered = MetricValidity::requiring(Requirement::MostAnswered("good"));
    match metric {
        "meanTime" | "p50" | "p95" | "p99" | "onTarget" => answered,
        RECOVERY if has_changes => MetricValidity {
            requirement: answered.requirement,
            ..MetricValidity::AWAITED
        },
        _ => MetricValidity::ALWAYS,
    }
}

pub(crate) static METRICS: [MetricSpec; 15] = [
    Milliseconds.less("meanTime", "mean response time"),
    Milliseconds.less("p50", "median response time"),
    Milliseconds.less("p95", "95th percentile of response time"),
    Milliseconds.less("p99", "99th percentile of response time"),
    PerSecond.more(
        "answered",
        "rate of requests answered before the client timeout",
    ),
    Share.more(
        "good",
        "share of requests answered before the client timeout",
    ),
    Count.less(
        "lost",
        "requests that failed or timed out before any load test",
    ),
    Share.more(
        "onTarget",
        "share of time in which the mean response time meets its target",
    ),
    Milliseconds.less(
        RECOVERY,
        "time until response times meet the target after a delay change",
    ),
    Count.less("moves", "services that moved"),
    Milliseconds.less("decision", "time to place all services"),
    Milliseconds.less(
        "serviceTime",
        "mean service time per call, including downstream calls",
    ),
    Milliseconds.less("serviceP50", "median service time per call"),
    Milliseconds.less("serviceP90", "90th percentile of service time per call"),
    Milliseconds.less("serviceP99", "99th percentile of service time per call"),
];

/// A finished client request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct FinishedRequest {
    pub(super) kind: usize,
    pub(super) sent: Moment,
    /// Response time; `None` if there was no successful response.
    pub(super) took: Option<Span>,
}

/// The client requests recorded during a trial.
#[derive(Debug, Default)]
pub(super) struct RequestStats {
    finished: Vec<FinishedRequest>,
}

/// Request counts and the sum of their response times, in milliseconds.
#[derive(Debug, Clone, Copy, PartialEq, Default)]
struct RequestTotals {
    requests: u32,
    good: u32,
    ms: f64,
}

impl RequestTotals {
    fn add(&mut self, finished: &FinishedRequest) {
        self.requests += 1;
        if let Some(took) = finished.took {
            self.good += 1;
            self.ms += took.as_millis_f64();
        }
    }

    fn mean(self) -> f64 {
        self.ms / f64::from(self.good)
    }
}

/// Returns the number of failed requests. It is undefined if none was sent, so that no claim holds
/// for lack of requests.
fn lost(requests: u32, good: u32) -> f64 {
    if requests == 0 {
        f64::NAN
    } else {
        f64::from(requests - good)
    }
}

/// A table row with the statistics of one request kind.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct RequestKindRow {
    pub(super) request: String,
    pub(super) requests: u32,
    pub(super) good: u32,
    #[serde(with = "FixedDecimals::<3>")]
    pub(super) mean_ms: f64,
    #[serde(with = "FixedDecimals::<3>")]
    p50_ms: f64,
    #[serde(with = "FixedDecimals::<3>")]
    p95_ms: f64,
    #[serde(with = "FixedDecimals::<3>")]
    p99_ms: f64,
}

impl TableRow for RequestKindRow {
    const TABLE: &'static str = "requests";
}

impl RequestKindRow {
    /// Returns the metric `name` for this request kind, whose requests were sent during `sent_for`.
    pub(super) fn metric(&self, name: &str, sent_for: Span) -> Option<f64> {
        match name {
            "meanTime" => Some(self.mean_ms),
            "p50" => Some(self.p50_ms),
            "p95" => Some(self.p95_ms),
            "p99" => Some(self.p99_ms),
            "answered" => Some(f64::from(self.good) / sent_for.as_secs_f64()),
            "good" => Some(f64::from(self.good) / f64::from(self.requests)),
            "lost" => Some(lost(self.requests, self.good)),
            _ => None,
        }
    }
}

/// A table row with the requests of one kind that were sent during one second.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct PerSecondRow {
    pub(super) second: usize,
    pub(super) request: String,
    requests: u32,
    pub(super) good: u32,
    #[serde(with = "FixedDecimals::<3>")]
    pub(super) sum_ms: f64,
}

impl TableRow for PerSecondRow {
    const TABLE: &'static str = "seconds";
}

/// A point of one request kind's latency distribution.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct LatencyCdfRow {
    pub(super) request: String,
    #[serde(with = "FullPrecision")]
    pub(super) share: f64,
    #[serde(with = "FixedDecimals::<3>")]
    pub(super) latency_ms: f64,
}

impl TableRow for LatencyCdfRow {
    const TABLE: &'static str = "latency";
}

/// A row of a trial's history.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct HistoryRow {
    #[serde(with = "FixedDecimals::<3>")]
    pub(super) at_s: f64,
    pub(super) event: String,
    pub(super) service: String,
    pub(super) from: String,
    pub(super) to: String,
    pub(super) why: String,
}

impl TableRow for HistoryRow {
    const TABLE: &'static str = "history";
}

/// Returns a caveat for each service whose `failMove` events were followed by no failed move.
fn idle_failures(plan: &ReschedulingScenario, happened: &[HistoryEntry]) -> Vec<String> {
    let mut caveats = Vec::new();
    let mut named = BTreeSet::new();
    for (at, change) in &plan.changes {
        let TimelineEvent::FailMove(service) = change else {
            continue;
        };
        let has_failed = happened.iter().any(|entry| {
            entry.at >= *at
                && matches!(&entry.what, HistoryEvent::Stayed(tried, _) if tried.service == *service)
        });
        // Its later events have had no effect either.
        if !has_failed && named.insert(*service) {
            let name = &plan.application.services[*service].name;
            caveats.push(format!(
                "`failMove` at {at} had no effect, as no later move of {name} failed"
            ));
        }
    }
    caveats
}

impl RequestStats {
    pub(super) fn end(&mut self, finished: FinishedRequest) {
        self.finished.push(finished);
    }

    /// Computes the trial's outcome; `nodes` are the node names.
    pub(super) fn outcome(
        mut self,
        plan: &ReschedulingScenario,
        nodes: &[NodeName],
        happened: &[HistoryEntry],
    ) -> TrialOutcome {
        let begin = Moment::START + plan.warm_up;
        self.finished.retain(|finished| finished.sent >= begin);
        // From here on, a kind is an operation.
        let (_, operations) = plan.application.operations();
        for finished in &mut self.finished {
            finished.kind = operations[finished.kind];
        }
        self.finished
            .sort_by_key(|finished| (finished.sent, finished.kind));
        let (sum, times) = self.summed(None);
        let seconds = totals_by_second(plan, &self.finished);
        let recovery = recovery(plan, &self.finished);
        let counted = plan.duration.saturating_sub(plan.warm_up).as_secs_f64();
        let moves = happened
            .iter()
            .filter(|event| matches!(event.what, HistoryEvent::Moved(_)));
        let metrics = [
            ("meanTime", sum.mean()),
            ("p50", percentile(&times, 0.5)),
            ("p95", percentile(&times, 0.95)),
            ("p99", percentile(&times, 0.99)),
            ("answered", f64::from(sum.good) / counted),
            ("good", f64::from(sum.good) / f64::from(sum.requests)),
            ("lost", lost(sum.requests, sum.good)),
            ("onTarget", on_target(plan, &seconds)),
            (RECOVERY, recovery),
            ("moves", moves.count() as f64),
        ];
        let history = happened.iter().map(|event| event.row(plan, nodes));
        let tables = vec![
            self.kind_table(plan),
            second_table(plan, &seconds),
            self.latency_table(plan),
            ResultTable::from_rows(history),
        ];
        let mut outcome = TrialOutcome::new(metrics, tables);
        let decision = decision(happened).map(|ms| ("decision".to_owned(), ms));
        outcome.clocked.extend(decision);
        let end = Moment::START + plan.duration;
        if recovery.is_infinite() && plan.path_changes().any(|at| at + plan.trigger.window > end) {
            outcome.metrics.remove(RECOVERY);
            outcome.caveats.push(format!(
                "`{RECOVERY}` is unknown, as the trial ended too soon after an event; lengthen `duration`"
            ));
        }
        outcome.caveats.extend(idle_failures(plan, happened));
        outcome
    }

    /// Returns the request totals and the sorted response times in milliseconds, for one request
    /// kind or all.
    fn summed(&self, kind: Option<usize>) -> (RequestTotals, Vec<f64>) {
        let mut sum = RequestTotals::default();
        let mut times = Vec::new();
        for finished in &self.finished {
            if kind.is_none_or(|kind| finished.kind == kind) {
                sum.add(finished);
                times.extend(finished.took.map(Span::as_millis_f64));
            }
        }
        times.sort_by(f64::total_cmp);
        (sum, times)
    }

    fn kind_table(&self, plan: &ReschedulingScenario) -> ResultTable {
        ResultTable::from_rows(names(plan).map(|(kind, name)| {
            let (sum, times) = self.summed(Some(kind));
            RequestKindRow {
                request: name.to_owned(),
                requests: sum.requests,
                good: sum.good,
                mean_ms: sum.mean(),
                p50_ms: percentile(&times, 0.5),
                p95_ms: percentile(&times, 0.95),
                p99_ms: percentile(&times, 0.99),
            }
        }))
    }

    fn latency_table(&self, plan: &ReschedulingScenario) -> ResultTable {
        let mut rows = Vec::new();
        for (kind, name) in names(plan) {
            let (_, times) = self.summed(Some(kind));
            rows.extend(LatencyCdfPoint::all(&times).map(|row| LatencyCdfRow {
                request: name.to_owned(),
                share: row.share,
                latency_ms: row.latency_ms,
            }));
        }
        ResultTable::from_rows(rows)
    }
}

const SECOND: u64 = 1_000_000_000;

fn names(plan: &ReschedulingScenario) -> impl Iterator<Item = (usize, &str)> {
    (plan.application.operations().0.into_iter()).enumerate()
}

/// Returns the request totals, grouped by the second in which requests were sent and by request
/// kind.
fn totals_by_second<'a>(
    plan: &ReschedulingScenario,
    requests: impl IntoIterator<Item = &'a FinishedRequest>,
) -> Vec<Vec<RequestTotals>> {
    let count = usize::try_from(plan.duration.as_nanos().div_ceil(SECOND)).unwrap_or(usize::MAX);
    let mut seconds = vec![vec![RequestTotals::default(); names(plan).count()]; count];
    for request in requests {
        let second = usize::try_from(request.sent.as_nanos() / SECOND).unwrap_or(usize::MAX);
        if let Some(kinds) = seconds.get_mut(second) {
            kinds[request.kind].add(request);
        }
    }
    seconds
}

fn warm_up_seconds(plan: &ReschedulingScenario) -> usize {
    usize::try_from(plan.warm_up.as_nanos().div_ceil(SECOND)).unwrap_or(0)
}

/// Returns the seconds in which the sliding window missed the response time target.
fn late_seconds(plan: &ReschedulingScenario, seconds: &[Vec<RequestTotals>]) -> Vec<usize> {
    let length = usize::try_from(plan.trigger.window.as_nanos() / SECOND)
        .unwrap_or(1)
        .max(1);
    (warm_up_seconds(plan)..seconds.len())
        .filter(|&second| {
            let (good, ms) = seconds[(second + 1).saturating_sub(length)..=second]
                .iter()
                .flatten()
                .fold((0, 0.0), |(good, ms), sum| (good + sum.good, ms + sum.ms));
            // A window without a good response also misses the target.
            good == 0 || ms / f64::from(good) > plan.trigger.rule.target.as_millis_f64()
        })
        .collect()
}

/// Returns the fraction of seconds in which the sliding window met the response time target. It is
/// undefined without requests.
fn on_target(plan: &ReschedulingScenario, seconds: &[Vec<RequestTotals>]) -> f64 {
    if seconds.iter().flatten().all(|sum| sum.requests == 0) {
        return f64::NAN;
    }
    let counted = seconds.len().saturating_sub(warm_up_seconds(plan));
    1.0 - late_seconds(plan, seconds).len() as f64 / counted as f64
}

/// Returns the mean recovery time in milliseconds.
///
/// Recovery lasts from a network change to the last window that missed the target. It is infinite
/// if the target was not met again before the next change or the end.
fn recovery(plan: &ReschedulingScenario, requests: &[FinishedRequest]) -> f64 {
    let mut changes: Vec<Moment> = plan.path_changes().collect();
    changes.sort();
    // A request counts in the second in which it was sent. If a change slowed it down on its way,
    // it would look like a failure to recover from the change before.
    let undisturbed = requests.iter().filter(|request| {
        let next = changes.get(changes.partition_point(|&at| at <= request.sent));
        next.zip(request.took)
            .is_none_or(|(&at, took)| request.sent + took <= at)
    });
    let seconds = totals_by_second(plan, undisturbed);
    let late = late_seconds(plan, &seconds);
    let ends = plan
        .path_changes()
        .skip(1)
        .map(Moment::as_secs_f64)
        .chain([seconds.len() as f64]);
    let recoveries: Vec<f64> = plan
        .path_changes()
        .zip(ends)
        .map(|(at, end)| {
            let begin = at.as_secs_f64();
            let mut last = late
                .iter()
                .map(|second| (*second + 1) as f64)
                .filter(|second| *second > begin && *second <= end);
            match last.next_back() {
                None => 0.0,
                Some(last) if last + 1.0 > end => f64::INFINITY,
                Some(last) => (last - begin) * 1_000.0,
            }
        })
        .collect();
    recoveries.iter().sum::<f64>() / recoveries.len() as f64
}

/// Returns the mean time to compute a placement, in milliseconds.
fn decision(happened: &[HistoryEntry]) -> Option<f64> {
    let times: Vec<f64> = happened
        .iter()
        .filter_map(|event| match event.what {
            HistoryEvent::Placed(.., took) => Some(took.as_millis_f64()),
            _ => None,
        })
        .collect();
    (!times.is_empty()).then(|| times.iter().sum::<f64>() / times.len() as f64)
}

fn second_table(plan: &ReschedulingScenario, seconds: &[Vec<RequestTotals>]) -> ResultTable {
    let (names, _) = plan.application.operations();
    let mut rows = Vec::new();
    for (second, kinds) in seconds.iter().enumerate() {
        for (&name, sum) in names.iter().zip(kinds) {
            rows.push(PerSecondRow {
                second,
                request: name.to_owned(),
                requests: sum.requests,
                good: sum.good,
                sum_ms: sum.ms,
            });
        }
    }
    ResultTable::from_rows(rows)
}

impl HistoryEntry {
    fn row(&self, plan: &ReschedulingScenario, nodes: &[NodeName]) -> HistoryRow {
        let (event, moved, why) = match &self.what {
            HistoryEvent::Delays => ("delays", None, String::new()),
            HistoryEvent::Links(text) => ("links", None, text.clone()),
            HistoryEvent::Placed(reason, gain, moves, _) => {
                let reason = match reason {
                    Reason::Slow(mean) => {
                        format!("mean response time {:.1} ms", mean.as_millis_f64())
                    }
                    Reason::Failing(share) => format!("{:.1} % of requests failed", share * 100.0),
                };
                let why = format!("{reason}; {gain}; {moves} to move");
                ("placed", None, why)
            }
            HistoryEvent::Moved(moved) => ("moved", Some(moved), String::new()),
            HistoryEvent::Stayed(moved, why) => ("stayed", Some(moved), why.clone()),
        };
        let mut row = HistoryRow {
            at_s: self.at.as_secs_f64(),
            event: event.to_owned(),
            why,
            ..HistoryRow::default()
        };
        if let Some(migrations) = moved {
            let service = &plan.application.services[migrations.service];
            row.service.clone_from(&service.name);
            row.from = nodes[migrations.from].to_string();
            row.to = nodes[migrations.to].to_string();
        }
        row
    }
}
