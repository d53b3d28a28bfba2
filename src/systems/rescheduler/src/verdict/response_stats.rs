//! Statistics of responses, and the comparison of two windows of them. Performs no I/O.

use serde::{Deserialize, Serialize};

use longhaul_core::units::Span;
use longhaul_policies::placement::trade::rescheduling_trigger::Seen;

use super::serde_percentage;
use crate::statistics::{Moments, log_likelihood_ratio, share_score};
use crate::traffic::TrafficEdge;

/// The standard score from which a deterioration counts as harm. A round has several such tests,
/// which together may undo at most 1 % of harmless rounds.
pub(super) const HARM_SCORE: f64 = 3.3;

/// The score that suffices if the mean has doubled. Requests that hang also inflate the variance.
const DOUBLING_SCORE: f64 = 2.5;

/// The rise in the share of failures, and their number, for which a lower score suffices. A short
/// baseline could otherwise never show such harm, and rare failures cannot imitate it.
const SEVERE_RISE: f64 = 0.2;
const SEVERE_FAILURES: f64 = 10.0;
const SEVERE_SCORE: f64 = 1.65;

/// The standard score from which a deterioration rules out `Kept`.
pub(super) const DOUBT_SCORE: f64 = 2.0;

/// The smallest slowdown that can be distinguished from changes on the way to the application.
pub(super) const RESOLUTION_MS: f64 = 1.0;

/// The number of sampled response times from which their mean is used.
pub(super) const MIN_SAMPLES: f64 = 5.0;

/// If load or network delays rise by more than this factor, responses may slow down in proportion.
const CONFOUNDING_RISE: f64 = 1.25;

/// Minimum absolute rise in network delay that is accepted as an explanation for slower responses.
const MIN_DELAY_RISE_MS: f64 = 0.5;

/// A burst has at least this many failures, and a share that exceeds the tolerated one by
/// [`BURST_EXCESS`] with a log-likelihood ratio of [`BURST_EVIDENCE`]. The test is repeated after
/// every probe, so each one must rarely fail by chance.
const BURST_FAILURES: f64 = 3.0;
const BURST_EXCESS: f64 = 0.1;
const BURST_EVIDENCE: f64 = 10.5;

#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ResponseStats {
    pub(crate) good: f64,
    pub(crate) failed: f64,
    pub(crate) mean_ms: f64,
    pub(crate) deviation_ms: f64,
}

impl ResponseStats {
    /// Summarises response times in milliseconds, where `None` is a failure.
    pub(crate) fn from_samples(samples: &[Option<f64>]) -> Option<Self> {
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
    pub(crate) fn from_edge(edge: &TrafficEdge) -> Option<Self> {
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

    /// Like [`Self::from_edge`], but also accepts the times sampled from sockets, which cannot tell
    /// a failure from a success.
    pub(crate) fn from_any_times(edge: &TrafficEdge) -> Option<Self> {
        Self::from_edge(edge).or(Self::from_times(edge.samples.response_ms))
    }

    fn from_times(times: Moments) -> Option<Self> {
        times
            .mean()
            .filter(|_| times.count >= MIN_SAMPLES)
            .map(|mean_ms| Self {
                good: times.count,
                failed: 0.0,
                mean_ms,
                deviation_ms: times.variance().sqrt(),
            })
    }

    /// Combines the results of several probes. Each has the same weight in the mean, however often
    /// it was sent.
    pub(crate) fn combine(parts: &[Self]) -> Option<Self> {
        let answered = parts.iter().filter(|part| part.good > 0.0).count().max(1) as f64;
        (!parts.is_empty()).then(|| Self {
            good: parts.iter().map(|part| part.good).sum(),
            failed: parts.iter().map(|part| part.failed).sum(),
            mean_ms: parts.iter().map(|part| part.mean_ms / answered).sum(),
            deviation_ms: parts.iter().map(|part| part.deviation_ms / answered).sum(),
        })
    }

    pub(crate) fn failure_share(self) -> f64 {
        self.failed / (self.good + self.failed)
    }

    /// Returns `true` if most requests fail.
    pub(crate) fn is_outage(self) -> bool {
        self.failed >= BURST_FAILURES && self.failed > self.good
    }

    /// Returns `true` if so many more requests fail than `before` that a full window is not needed.
    pub(crate) fn is_burst(self, before: Self, thresholds: RollbackThresholds) -> bool {
        // A short baseline may have missed rare failures.
        let usual = (before.failed + 2.0) / (before.good + before.failed + 2.0);
        let tolerated = usual + thresholds.errors;
        self.failed >= BURST_FAILURES
            && self.failure_share() - tolerated > BURST_EXCESS
            && log_likelihood_ratio(self.failed, self.good, tolerated) > BURST_EVIDENCE
    }

    pub(crate) fn describe_failures(self) -> String {
        format!(
            "{:.0} of the last {:.0} requests failed",
            self.failed,
            self.good + self.failed
        )
    }

    pub(crate) fn variance_of_mean(self) -> f64 {
        self.deviation_ms.powi(2) / self.good.max(1.0)
    }

    /// Converts the statistics to the form that the rescheduling trigger evaluates.
    #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)] // The casts saturate.
    pub(crate) fn seen(self) -> Seen {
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
pub(crate) struct MeasurementWindow {
    pub(crate) responses: ResponseStats,
    /// Calls or bytes per second that arrive at the entry; zero if unknown.
    pub(crate) load: f64,
    /// The mean delay between the nodes.
    pub(crate) delay_ms: f64,
}

impl MeasurementWindow {
    /// Returns a window whose load and delays are unknown.
    pub(crate) fn from_responses(responses: ResponseStats) -> Self {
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
pub(crate) struct RollbackThresholds {
    #[serde(deserialize_with = "serde_percentage::deserialize")]
    pub(crate) worse: f64,
    #[serde(deserialize_with = "serde_percentage::deserialize")]
    pub(crate) errors: f64,
}

impl Default for RollbackThresholds {
    fn default() -> Self {
        Self {
            worse: 0.1,
            errors: 0.01,
        }
    }
}

/// The result of a comparison, from best to worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum RollbackVerdict {
    Kept,
    /// No harm was shown, but neither was its absence.
    Inconclusive,
    Slower,
    /// More requests fail. Nothing excuses that.
    Failing,
}

impl RollbackVerdict {
    pub(crate) fn is_harmful(self) -> bool {
        matches!(self, Self::Slower | Self::Failing)
    }
}

/// Compares the responses before and after a round of moves, and describes the difference.
pub(crate) fn judge(
    before: MeasurementWindow,
    after: MeasurementWindow,
    thresholds: RollbackThresholds,
) -> (RollbackVerdict, String) {
    let old = before.responses;
    let new = after.responses;
    let rise = new.mean_ms - old.mean_ms;
    let is_slower = old.good > 0.0 && rise > RESOLUTION_MS.max(thresholds.worse * old.mean_ms);
    let score = if rise > old.mean_ms {
        DOUBLING_SCORE
    } else {
        HARM_SCORE
    };
    let is_certain = rise > score * (old.variance_of_mean() + new.variance_of_mean()).sqrt();
    let failures = format!(
        "from {:.1} to {:.1} %",
        100.0 * old.failure_share(),
        100.0 * new.failure_share()
    );
    let times = format!(
        "the mean response time went from {:.1} to {:.1} ms",
        old.mean_ms, new.mean_ms
    );
    let change = if old.failed + new.failed <= 0.0 {
        times
    } else if new.good > 0.0 {
        format!("{times}, and the failure rate {failures}")
    } else {
        format!("the failure rate went {failures}")
    };
    // A rise that one more failure would take over the threshold is not known to be below it.
    let failure_rise = new.failure_share() - old.failure_share();
    let may_fail_more =
        failure_rise + failure_rise.min(1.0 / (new.good + new.failed)) > thresholds.errors;
    let failure_score = if failure_rise > thresholds.errors {
        share_score([old, new].map(|side| [side.failed, side.good]))
    } else {
        0.0
    };
    let is_severe = failure_rise > SEVERE_RISE && new.failed >= SEVERE_FAILURES;
    if failure_score > if is_severe { SEVERE_SCORE } else { HARM_SCORE } {
        (RollbackVerdict::Failing, change)
    } else if !is_slower && !may_fail_more && old.good.min(new.good) > 0.0 {
        (RollbackVerdict::Kept, change)
    } else if !(is_slower && is_certain) {
        (
            RollbackVerdict::Inconclusive,
            format!("{change}, which may be chance"),
        )
    } else {
        judge_slowdown(
            before,
            after,
            new.mean_ms / old.mean_ms / (1.0 + thresholds.worse),
            change,
        )
    }
}

/// Judges a time that exceeds its limit by `factor`. A rise in load or delays may explain that.
pub(super) fn judge_slowdown(
    before: MeasurementWindow,
    after: MeasurementWindow,
    factor: f64,
    change: String,
) -> (RollbackVerdict, String) {
    let slowdown = CONFOUNDING_RISE.max(factor);
    if before.load > 0.0 && after.load > slowdown * before.load {
        (
            RollbackVerdict::Inconclusive,
            format!("{change}, but the load rose by a similar factor"),
        )
    } else if after.delay_ms > (slowdown * before.delay_ms).max(before.delay_ms + MIN_DELAY_RISE_MS)
    {
        (
            RollbackVerdict::Inconclusive,
            format!("{change}, but the network delays rose by a similar factor"),
        )
    } else {
        (RollbackVerdict::Slower, change)
    }
}
