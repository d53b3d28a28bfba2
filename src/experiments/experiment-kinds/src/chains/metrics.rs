//! Computes the metrics and tables of a service chain trial.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use longhaul_core::units::{Moment, Span};

use super::ChainsScenario;
use longhaul_experiment::metric_validity::{MetricValidity, Requirement};
use longhaul_experiment::result_table::{LatencyCdfPoint, ResultTable};
use longhaul_experiment::trial_outcome::MetricUnit::{
    Index, Joules, Micrograms, Milliseconds, Share,
};
use longhaul_experiment::trial_outcome::{MetricSpec, TrialOutcome, percentile};

pub(crate) static METRICS: [MetricSpec; 10] = [
    Milliseconds.less("makespan", "mean end-to-end latency"),
    Milliseconds.less("p50", "median end-to-end latency"),
    Milliseconds.less("p95", "95th percentile end-to-end latency"),
    Milliseconds.less("p99", "99th percentile end-to-end latency"),
    Share.less("unfinished", "requests that did not finish"),
    Share.less("schedulerLoad", "utilisation of the central scheduler"),
    Milliseconds.less("decision", "scheduling time per request, if measured"),
    Joules.less("energy", "energy per request"),
    Micrograms.less("emissions", "carbon dioxide per request"),
    Index.more("jain", "Jain's index of the replicas' request counts"),
];

/// The metrics of a plan with failures.
pub(super) static FAILURE_METRICS: LazyLock<Vec<MetricSpec>> = LazyLock::new(|| {
    [
        &METRICS[..],
        &[Share.less("lost", "requests that a failure lost")],
    ]
    .concat()
});

pub(super) fn validity(metric: &str) -> MetricValidity {
    match metric {
        "energy" | "emissions" => {
            MetricValidity::requiring(Requirement::FewUnanswered("unfinished"))
        }
        _ if TIMES.contains(&metric) => MetricValidity {
            absence: Some("saturated"),
            requirement: Some(Requirement::FewUnanswered("lost")),
        },
        _ => MetricValidity::ALWAYS,
    }
}

/// Time metrics, which are undefined if a strategy cannot keep up with the load.
const TIMES: [&str; 4] = ["makespan", "p50", "p95", "p99"];

/// Maximum fraction of requests that may be unfinished. Beyond it, latencies reflect the trial's
/// length rather than the system.
const MAX_UNFINISHED: f64 = 0.01;

#[derive(Debug, Default)]
pub(super) struct ChainStats {
    /// Number of requests sent per [`SLICE`].
    sent: BTreeMap<u64, u64>,
    /// Send time and latency of each finished request.
    finished: Vec<(Moment, Span)>,
    /// Send time of each request that a failure lost.
    pub(super) lost: Vec<Moment>,
    pub(super) decided: Span,
    /// Carbon dioxide emitted, in micrograms.
    pub(super) emission: f64,
}

impl ChainStats {
    pub(super) fn sent(&mut self, now: Moment) {
        *self.sent.entry(now.as_nanos() / SLICE).or_default() += 1;
    }

    pub(super) fn finished(&mut self, sent: Moment, now: Moment) {
        self.finished.push((sent, now.since(sent)));
    }
}

/// Width of the buckets in which sent requests are counted, in nanoseconds.
const SLICE: u64 = 10_000_000;

/// Computes a trial's outcome. `served` is the request count per host, and `measured` the decision
/// time if it was measured.
pub(super) fn outcome(
    plan: &ChainsScenario,
    stats: &ChainStats,
    served: &[u64],
    schedulers: usize,
    measured: Option<Span>,
) -> TrialOutcome {
    // Requests sent just before the end cannot have finished. Three times the unloaded latency is
    // enough time for all earlier ones.
    let alone = plan.transfer(plan.link.within_region) + plan.work;
    let grace = Span::from_nanos(alone.as_nanos() * 3 * plan.services as u64);
    let end = (Moment::START + plan.duration)
        .since(Moment::START + grace)
        .as_nanos();
    let counted = plan.warm_up.as_nanos() / SLICE..end.max(plan.warm_up.as_nanos() + SLICE) / SLICE;
    let sent: u64 = stats
        .sent
        .range(counted.clone())
        .map(|(_, count)| count)
        .sum();
    let mut times: Vec<f64> = stats
        .finished
        .iter()
        .filter(|(sent, _)| counted.contains(&(sent.as_nanos() / SLICE)))
        .map(|(_, took)| took.as_millis_f64())
        .collect();
    times.sort_by(f64::total_cmp);
    let unfinished = 1.0 - times.len() as f64 / sent as f64;
    let lost = stats
        .lost
        .iter()
        .filter(|sent| counted.contains(&(sent.as_nanos() / SLICE)));
    let lost = lost.count() as f64 / sent as f64;
    let is_steady = unfinished - lost <= MAX_UNFINISHED;
    let time = |value: f64| if is_steady { value } else { f64::NAN };
    let load = stats.decided.as_secs_f64() / (plan.duration.as_secs_f64() * schedulers as f64);
    let metrics = [
        (
            "makespan",
            time(times.iter().sum::<f64>() / times.len() as f64),
        ),
        ("p50", time(percentile(&times, 0.5))),
        ("p95", time(percentile(&times, 0.95))),
        ("p99", time(percentile(&times, 0.99))),
        ("unfinished", unfinished),
        ("schedulerLoad", load.min(1.0)),
        (
            "energy",
            plan.core_power * plan.work.as_secs_f64() * plan.services as f64,
        ),
        ("emissions", stats.emission / stats.finished.len() as f64),
        ("jain", jain(served)),
    ];
    let clocked = measured.map(|time| ("decision".to_owned(), time.as_millis_f64()));
    TrialOutcome {
        metrics: metrics
            .into_iter()
            .chain((!plan.failures.is_empty()).then_some(("lost", lost)))
            // If no request was sent, or all were lost, omit the latencies so that the trial is not
            // reported as saturated.
            .filter(|(name, _)| sent > 0 && lost < 1.0 || !TIMES.contains(name))
            .map(|(name, value)| (name.to_owned(), value))
            .collect(),
        clocked: clocked.into_iter().collect(),
        tables: vec![ResultTable::from_rows(LatencyCdfPoint::all(&times))],
        ..TrialOutcome::default()
    }
}

/// Returns Jain's fairness index, (Σx)² / (n Σx²).
fn jain(counts: &[u64]) -> f64 {
    let (sum, squares) = counts.iter().fold((0.0, 0.0), |(sum, squares), count| {
        let count = *count as f64;
        (sum + count, squares + count * count)
    });
    sum * sum / (counts.len() as f64 * squares)
}
