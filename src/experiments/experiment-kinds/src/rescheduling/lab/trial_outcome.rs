//! Converts proxy reports and load generator records into a trial's outcome, in plan time.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Context;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::rescheduling::ReschedulingScenario;
use crate::rescheduling::load_test::{Step, add_results};
use crate::rescheduling::metrics::{FinishedRequest, RequestStats};
use crate::rescheduling::rescheduler::LoadCounters;
use crate::rescheduling::trial_driver::HistoryEntry;
use longhaul_application::GraphService;
use longhaul_core::topology::NodeIndex;
use longhaul_core::units::{Moment, Span};
use longhaul_experiment::kind_traits::Trial;
use longhaul_experiment::lab::trial_programs::RequestRecord;
use longhaul_experiment::result_table::{FixedDecimals, ResultTable, TableRow};
use longhaul_experiment::time_scale::TimeScale;
use longhaul_experiment::trial_outcome::TrialOutcome;

/// A row in the response from a proxy's `/traffic` endpoint.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct ProxyTrafficRow {
    caller: String,
    service: String,
    request_bytes: u64,
    response_bytes: u64,
    good: u64,
    failed: u64,
    time_ns: u64,
}

/// Sums the traffic reports of all proxies.
pub(super) fn counted(
    plan: &ReschedulingScenario,
    scale: TimeScale,
    answers: &[Value],
) -> serde_json::Result<LoadCounters> {
    let services = &plan.application.services;
    let mut counters = LoadCounters::default();
    let shows_clients = plan.shows_clients();
    for (node, answer) in answers.iter().enumerate() {
        for row in longhaul_core::json::from_ref::<Vec<ProxyTrafficRow>>(answer)? {
            let from = if row.caller.is_empty() {
                let seen = &mut counters.seen;
                seen.good += row.good;
                seen.failed += row.failed;
                seen.time = seen.time + scale.in_plan(Span::from_nanos(row.time_ns));
                shows_clients.then(|| plan.client_caller(node))
            } else {
                service_index(services, &row.caller)
            };
            if let (Some(from), Some(to)) = (from, service_index(services, &row.service)) {
                let flow = counters.traffic.entry((from, to)).or_default();
                flow.calls += row.good + row.failed;
                flow.request += row.request_bytes;
                flow.response += row.response_bytes;
            }
        }
    }
    Ok(counters)
}

fn service_index(services: &[GraphService], name: &str) -> Option<usize> {
    services.iter().position(|service| service.name == name)
}

/// Pairs each record with the index of its request kind.
pub(super) fn requests(
    plan: &ReschedulingScenario,
    records: Vec<(NodeIndex, RequestRecord)>,
) -> anyhow::Result<Vec<(usize, RequestRecord)>> {
    let kinds = &plan.application.requests;
    let mut requests = Vec::new();
    for (number, record) in records {
        let name = record.request.as_deref().unwrap_or_default();
        let kind = kinds
            .iter()
            .position(|kind| kind.name == name)
            .with_context(|| {
                format!(
                    "load generator {} recorded an unknown request type `{name}`",
                    number + 1
                )
            })?;
        requests.push((kind, record));
    }
    Ok(requests)
}

/// Computes a trial's outcome. `calls` holds the call counts from the proxies.
pub(super) fn outcome(
    plan: &ReschedulingScenario,
    trial: &Trial,
    requests: &[(usize, RequestRecord)],
    history: &[HistoryEntry],
    calls: &LoadCounters,
) -> TrialOutcome {
    let mut outcome = outcome_with_load_test(plan, trial, requests, history, &plan.load_test.steps);
    outcome.evidence.push(call_table(plan, requests, calls));
    outcome
}

/// Computes a trial's outcome from its request records alone. The requests of the load test count
/// only for its own metrics.
pub(in crate::rescheduling) fn outcome_with_load_test(
    plan: &ReschedulingScenario,
    trial: &Trial,
    requests: &[(usize, RequestRecord)],
    history: &[HistoryEntry],
    steps: &[Step],
) -> TrialOutcome {
    // Rounding can move the last request of a plan without a load test to the very end.
    let (regular, tested): (Vec<_>, Vec<_>) = requests
        .iter()
        .cloned()
        .partition(|(_, record)| steps.is_empty() || !plan.is_load_test(record.intended));
    let tested: Vec<_> = tested
        .iter()
        .map(|(kind, record)| ended(plan, *kind, record))
        .collect();
    let mut outcome = outcome_of_requests(plan, trial, &regular, history);
    add_results(&mut outcome, steps, &tested);
    outcome
}

fn outcome_of_requests(
    plan: &ReschedulingScenario,
    trial: &Trial,
    requests: &[(usize, RequestRecord)],
    history: &[HistoryEntry],
) -> TrialOutcome {
    let mut stats = RequestStats::default();
    for (kind, record) in requests {
        stats.end(ended(plan, *kind, record));
    }
    let mut outcome = stats.outcome(plan, trial.topology.matrix.names(), history);
    let every = requests.iter().map(|(kind, record)| RequestRow {
        request: plan.application.requests[*kind].name.clone(),
        intended_ms: record.intended.since(Moment::START).as_millis_f64(),
        lateness_ms: record.departure().map_or(f64::NAN, Span::as_millis_f64),
        latency_ms: record.latency.as_millis_f64(),
        outcome: record.outcome.clone(),
    });
    outcome.evidence = vec![ResultTable::from_rows(every)];
    outcome
}

fn ended(plan: &ReschedulingScenario, kind: usize, record: &RequestRecord) -> FinishedRequest {
    let is_good = record.outcome == "ok" && record.latency <= plan.timeout;
    FinishedRequest {
        kind,
        sent: record.intended,
        took: is_good.then_some(record.latency),
    }
}

#[derive(Debug, Default, Serialize, Deserialize)]
struct RequestRow {
    request: String,
    #[serde(with = "FixedDecimals::<3>")]
    intended_ms: f64,
    #[serde(with = "FixedDecimals::<3>")]
    lateness_ms: f64,
    #[serde(with = "FixedDecimals::<3>")]
    latency_ms: f64,
    outcome: String,
}

impl TableRow for RequestRow {
    const TABLE: &'static str = "every-request";
}

/// A table row with the observed and expected number of calls between two services. Too many calls
/// indicate duplicates, and too few indicate lost calls.
#[derive(Debug, Default, Serialize, Deserialize)]
struct CallRow {
    caller: String,
    service: String,
    expected: u64,
    calls: u64,
    request_bytes: u64,
    response_bytes: u64,
}

impl TableRow for CallRow {
    const TABLE: &'static str = "calls";
}

fn call_table(
    plan: &ReschedulingScenario,
    requests: &[(usize, RequestRecord)],
    counters: &LoadCounters,
) -> ResultTable {
    let mut expected: BTreeMap<(usize, usize), f64> = BTreeMap::new();
    for (kind, record) in requests {
        if record.departure().is_none() {
            continue;
        }
        let kind = &plan.application.requests[*kind];
        for call in &kind.calls {
            for inner in kind.inner_calls(call) {
                // Each further round trip is an empty call.
                *expected.entry((call.to, inner.to)).or_default() +=
                    inner.round_trips.as_f64().max(1.0);
            }
        }
    }
    let services = &plan.application.services;
    let between_services = counters
        .traffic
        .keys()
        .filter(|(from, _)| *from < services.len());
    let pairs: BTreeSet<_> = expected.keys().chain(between_services).collect();
    ResultTable::from_rows(pairs.into_iter().map(|pair| {
        let flow = counters.traffic.get(pair).copied().unwrap_or_default();
        CallRow {
            caller: services[pair.0].name.clone(),
            service: services[pair.1].name.clone(),
            #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)] // A count.
            expected: expected.get(pair).map_or(0, |calls| calls.round() as u64),
            calls: flow.calls,
            request_bytes: flow.request,
            response_bytes: flow.response,
        }
    }))
}
