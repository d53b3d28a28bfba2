//! Response time statistics, and the decision to keep or roll back a round of moves. Performs no
//! I/O.

use serde::{Deserialize, Serialize};

use longhaul_core::units::Span;
use longhaul_policies::placement::trade::trigger::Seen;

use super::percentage;
use crate::traffic::Edge;

/// The quantile of the normal distribution for a two-sided 95 % interval.
const Z_95: f64 = 1.96;

/// If load or network delays rise by this factor, slower responses are not attributed to the moves.
const CONFOUNDING_RISE: f64 = 1.25;

/// Minimum absolute rise in network delay that is accepted as an explanation for slower responses.
const MIN_DELAY_RISE_MS: f64 = 0.5;

#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Responses {
    pub(super) good: f64,
    pub(super) failed: f64,
    pub(super) mean_ms: f64,
    pub(super) deviation_ms: f64,
}

impl Responses {
    /// Summarises response times in milliseconds, where `None` is a failure.
    pub(super) fn from_samples(samples: &[Option<f64>]) -> Option<Self> {
        let times = samples.iter().flatten();
        let good = times.clone().count() as f64;
        let mean_ms = times.clone().sum::<f64>() / good.max(1.0);
        let squares: f64 = times.map(|time| (time - mean_ms).powi(2)).sum();
        (!samples.is_empty()).then(|| Self {
            good,
            failed: samples.len() as f64 - good,
            mean_ms,
            deviation_ms: (squares / (good - 1.0).max(1.0)).sqrt(),
        })
    }

    /// Summarises the totals that a service mesh reports. They include no variance, so response
    /// times are assumed to be exponentially distributed.
    pub(super) fn from_edge(edge: &Edge) -> Option<Self> {
        let calls = edge.calls.filter(|calls| *calls > 0.0)?;
        let failed = edge.failed.unwrap_or_default().min(calls);
        let mean_ms = edge.milliseconds? / calls;
        Some(Self {
            good: calls - failed,
            failed,
            mean_ms,
            deviation_ms: mean_ms,
        })
    }

    fn failure_share(self) -> f64 {
        self.failed / (self.good + self.failed)
    }

    fn variance_of_mean(self) -> f64 {
        self.deviation_ms.powi(2) / self.good.max(1.0)
    }

    /// Converts the statistics to the form that the rescheduling trigger evaluates.
    #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)] // The casts saturate.
    pub(super) fn seen(self) -> Seen {
        Seen {
            good: self.good.round() as u64,
            failed: self.failed.round() as u64,
            time: Span::from_nanos((self.good.round() * self.mean_ms * 1e6) as u64),
        }
    }
}

/// The measurements of one time window, used to decide on a rollback.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Window {
    pub(super) responses: Responses,
    /// Calls or bytes per second between the workloads.
    pub(super) load: f64,
    /// The mean delay between the nodes.
    pub(super) delay_ms: f64,
}

impl Window {
    /// Returns a window whose load and delays are unknown.
    pub(super) fn from_responses(responses: Responses) -> Self {
        Self {
            responses,
            load: 0.0,
            delay_ms: 0.0,
        }
    }
}

/// The increases in response time and failure rate beyond which a round of moves is rolled back.
#[derive(Debug, Clone, Copy, PartialEq, Deserialize)]
#[serde(default)]
pub(super) struct Rollback {
    #[serde(deserialize_with = "percentage::deserialize")]
    pub(super) worse: f64,
    #[serde(deserialize_with = "percentage::deserialize")]
    pub(super) errors: f64,
}

impl Default for Rollback {
    fn default() -> Self {
        Self {
            worse: 0.1,
            errors: 0.01,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Verdict {
    Kept,
    /// Responses got worse, but so did the load or the delays.
    Inconclusive,
    RolledBack,
}

impl Verdict {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Kept => "Kept",
            Self::Inconclusive => "Inconclusive",
            Self::RolledBack => "RolledBack",
        }
    }
}

/// Decides whether to keep a round of moves by comparing the measurements before and after it. Also
/// returns a description of the difference.
pub(super) fn judge(before: Window, after: Window, limits: Rollback) -> (Verdict, String) {
    let old = before.responses;
    let new = after.responses;
    let rise = new.mean_ms - old.mean_ms;
    let is_slower = old.good > 0.0
        && rise > limits.worse * old.mean_ms
        && rise > Z_95 * (old.variance_of_mean() + new.variance_of_mean()).sqrt();
    let fails_more = new.failure_share() - old.failure_share() > limits.errors;
    let change = format!(
        "the mean response time went from {:.1} to {:.1} ms, and failures from {:.1} to {:.1} %",
        old.mean_ms,
        new.mean_ms,
        100.0 * old.failure_share(),
        100.0 * new.failure_share()
    );
    if !is_slower && !fails_more {
        (Verdict::Kept, change)
    } else if after.load > CONFOUNDING_RISE * before.load {
        (
            Verdict::Inconclusive,
            format!("{change}, but the load rose too"),
        )
    } else if after.delay_ms
        > (CONFOUNDING_RISE * before.delay_ms).max(before.delay_ms + MIN_DELAY_RISE_MS)
    {
        (
            Verdict::Inconclusive,
            format!("{change}, but the delays rose too"),
        )
    } else {
        (Verdict::RolledBack, change)
    }
}
