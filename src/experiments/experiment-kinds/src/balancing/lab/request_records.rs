//! Converts the load generators' request records into a trial's counts, metrics and tables, undoing
//! the plan's time scaling.

use anyhow::Context;

use super::TrialSchedule;
use crate::balancing::BalancingScenario;
use crate::balancing::metrics::{FinishedRequest, RequestStats};
use crate::balancing::regret::with_regret;
use crate::balancing::table_rows::RequestRow;
use longhaul_core::topology::NodeIndex;
use longhaul_core::units::{Moment, Span};
use longhaul_experiment::kind_traits::Trial;
use longhaul_experiment::lab::trial_programs::RequestRecord;
use longhaul_experiment::result_table::ResultTable;
use longhaul_experiment::trial_outcome::TrialOutcome;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct RecordedRequest {
    /// Index of the client in the trial.
    pub(super) client: usize,
    /// The instance that answered or was tried last, if known.
    pub(super) instance: Option<usize>,
    pub(super) record: RequestRecord,
}

/// Returns the requests of all nodes, sorted by intended send time.
pub(super) fn requests(
    schedule: &TrialSchedule,
    records: Vec<(NodeIndex, RequestRecord)>,
) -> anyhow::Result<Vec<RecordedRequest>> {
    let mut requests = Vec::new();
    for (node, record) in records {
        let client = schedule.members[node]
            .get(record.client)
            .with_context(|| format!("node {} has no client {}", node + 1, record.client))?;
        requests.push(RecordedRequest {
            client: *client,
            instance: record.instance.as_ref().and_then(|name| {
                schedule
                    .instances
                    .iter()
                    .position(|known| known.name == *name)
            }),
            record,
        });
    }
    requests.sort_by_key(|request| (request.record.intended, request.client));
    Ok(requests)
}

/// Computes a trial's outcome as the simulation does, and adds a table of all requests.
pub(super) fn outcome(
    plan: &BalancingScenario,
    trial: &Trial,
    schedule: &TrialSchedule,
    requests: &[RecordedRequest],
) -> TrialOutcome {
    let mut stats = RequestStats::new(plan.qos, plan.warm_up, plan.duration);
    for node in &schedule.clients {
        stats.client(*node);
    }
    for instance in &schedule.instances {
        stats.instance(instance.node);
    }
    for request in requests {
        let answered = request.record.outcome == "ok";
        stats.end(&FinishedRequest {
            client: request.client,
            instance: request.instance,
            sent: request.record.intended,
            latency: request.record.latency,
            answered,
            processing: request.record.processing.filter(|_| answered),
        });
    }
    let names = trial.topology.matrix.names();
    let mut outcome = with_regret(stats.outcome(plan, names), plan, trial);
    let rows = requests.iter().map(|request| {
        let record = &request.record;
        let instance = request.instance.map(|number| format!("i{}", number + 1));
        let processing = record.processing.map(Span::as_millis_f64);
        RequestRow {
            client: format!("c{}", request.client + 1),
            node: names[schedule.clients[request.client]].to_string(),
            instance: instance.unwrap_or_default(),
            intended_ms: record.intended.since(Moment::START).as_millis_f64(),
            lateness_ms: record.lateness.as_millis_f64(),
            latency_ms: record.latency.as_millis_f64(),
            outcome: record.outcome.clone(),
            processing_ms: processing.unwrap_or(f64::NAN),
        }
    });
    outcome.evidence.push(ResultTable::from_rows(rows));
    outcome
}
