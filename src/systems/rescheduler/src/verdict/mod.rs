//! Judges a round of moves, for the controller and for `longhaul move`. Performs no I/O.
//!
//! Each comparison of the windows before and after the round gives a finding, and the worst one is
//! the verdict. Missing evidence is a finding too: every round needs the traffic of both windows,
//! and one that may lengthen an edge also needs a query for the users' response times.
//!
//! A socket shows a response time only until its next request, so slow responses are the likeliest
//! to be missed. Such samples can refute a trade-off, but never prove one.

mod evidence;
mod probe_measurement;
mod response_sizes;
mod response_stats;
pub(crate) mod serde_percentage;
#[cfg(test)]
mod tests;
mod user_traffic;

use std::time::Duration;

pub(crate) use self::evidence::Evidence;
pub(crate) use self::probe_measurement::{ProbeMeasurement, find_burst};
use self::response_stats::{DOUBT_SCORE, HARM_SCORE, RESOLUTION_MS, judge_slowdown};
pub(crate) use self::response_stats::{
    MeasurementWindow, ResponseStats, RollbackThresholds, RollbackVerdict, judge,
};
use crate::moves::rollback::WorkloadCheckpoint;
use crate::recommend::MoveSafety;
use crate::statistics::{TimeHistogram, share_score};

/// The length up to which the window after a round grows while its verdict is inconclusive.
pub(crate) const EXTENDED_WINDOW: Duration = Duration::from_secs(60);

/// The resolution of a single time from a socket: a usual tick of the kernel, and some rounding.
const TICK_MS: f64 = 5.0;

/// The reason why a trade-off without a latency query is never kept.
pub(crate) const NEEDS_QUERY: &str =
    "the users' 95th percentile is unknown without a latency query, and a trade-off needs it";

/// A verdict with its reason.
pub(crate) type Finding = (RollbackVerdict, String);

#[derive(Debug, Clone, Copy)]
pub(crate) struct RoundComparison<'a> {
    /// The moves that were completed.
    pub(crate) moves: &'a [WorkloadCheckpoint],
    pub(crate) before: &'a Evidence,
    pub(crate) after: &'a Evidence,
    /// The overall responses before and after, with the load and delays that may excuse a slowdown.
    pub(crate) windows: Option<(MeasurementWindow, MeasurementWindow)>,
    pub(crate) safety: &'a MoveSafety,
    pub(crate) thresholds: RollbackThresholds,
}

impl RoundComparison<'_> {
    pub(crate) fn judge(&self) -> Finding {
        let mut findings = vec![(RollbackVerdict::Kept, self.safety.to_string())];
        findings.extend(self.compare());
        findings.extend(self.gap().map(|why| (RollbackVerdict::Inconclusive, why)));
        let remark = "any requests of users that failed during the moves are not counted";
        findings.push((RollbackVerdict::Kept, remark.to_owned()));
        summarise(findings)
    }

    /// Compares everything that was observed in both windows.
    pub(crate) fn compare(&self) -> Vec<Finding> {
        let mut findings = self.compare_probes();
        let users = self.before.users.as_ref().zip(self.after.users.as_ref());
        let has_statuses = !findings.is_empty()
            || users.is_some_and(|(before, after)| before.has_failures && after.has_failures);
        if let Some((before, after)) = self.windows.filter(|_| !has_statuses) {
            findings.push(judge(before, after, self.thresholds));
        }
        findings.extend(self.compare_latency_query());
        findings.extend(self.compare_error_query());
        if let Some((before, after)) = users {
            findings.extend(before.compare(after, self));
            if !has_statuses && self.after.metrics.error_share.is_none() {
                let remark = "no probe, mesh or query shows whether requests fail";
                findings.push((RollbackVerdict::Kept, remark.to_owned()));
            }
        }
        findings
    }

    /// Describes the evidence that `Kept` needs and the round lacks.
    fn gap(&self) -> Option<String> {
        for (when, evidence) in [("before", self.before), ("after", self.after)] {
            if let Some(why) = evidence.metrics.problem().as_deref().or(evidence.gap()) {
                return Some(format!("{when} the moves, {why}"));
            }
        }
        if !self.before.probes.keys().eq(self.after.probes.keys()) {
            return Some("the probes changed during the round".to_owned());
        }
        if !self.has_same_queries() {
            return Some("the queries changed during the round".to_owned());
        }
        self.lacks_latency_query().then(|| NEEDS_QUERY.to_owned())
    }

    fn has_same_queries(&self) -> bool {
        self.before.metrics.queries == self.after.metrics.queries
    }

    fn lacks_latency_query(&self) -> bool {
        !self.safety.is_safe() && self.after.metrics.latency_ms.is_none()
    }

    /// Compares each probe that ran in both windows.
    pub(crate) fn compare_probes(&self) -> Vec<Finding> {
        let mut findings = Vec::new();
        for (name, before) in &self.before.probes {
            if let Some(after) = self.after.probes.get(name) {
                let plain = self.compare_responses(before.all, after.all);
                let capped = self.compare_responses(before.capped, after.capped);
                findings.push(if capped.0 > plain.0 {
                    (
                        capped.0,
                        format!("for the probe {name} without outliers, {}", capped.1),
                    )
                } else {
                    (plain.0, format!("for the probe {name}, {}", plain.1))
                });
            }
        }
        findings
    }

    fn compare_responses(&self, before: ResponseStats, after: ResponseStats) -> Finding {
        let plain = MeasurementWindow::from_responses(before);
        let (mut old, mut new) = self.windows.unwrap_or((plain, plain));
        old.responses = before;
        new.responses = after;
        judge(old, new, self.thresholds)
    }

    fn compare_latency_query(&self) -> Option<Finding> {
        let old = self.before.metrics.latency_ms?;
        let new = self
            .after
            .metrics
            .latency_ms
            .filter(|_| self.has_same_queries())?;
        let change = format!("the latency query went from {old:.1} to {new:.1} ms");
        let limit = old + RESOLUTION_MS.max(self.thresholds.worse * old);
        Some(if new > limit {
            self.slowdown(new / limit, change)
        } else {
            (RollbackVerdict::Kept, change)
        })
    }

    fn compare_error_query(&self) -> Option<Finding> {
        let old = self.before.metrics.error_share?;
        let new = self
            .after
            .metrics
            .error_share
            .filter(|_| self.has_same_queries())?;
        let verdict = if new - old > self.thresholds.errors {
            RollbackVerdict::Failing
        } else {
            RollbackVerdict::Kept
        };
        Some((
            verdict,
            format!(
                "the error query went from {:.1} to {:.1} %",
                100.0 * old,
                100.0 * new
            ),
        ))
    }

    /// Compares the 95th percentiles, by the shares of the times above the tolerated one.
    fn compare_tails(&self, before: &TimeHistogram, after: &TimeHistogram) -> Option<Finding> {
        let old = before.p95_ms()?;
        let new = after.p95_ms()?;
        let change =
            format!("the users' sampled 95th percentile went from {old:.0} to {new:.0} ms");
        let limit = old + TICK_MS.max(self.thresholds.worse * old);
        let score = if new > limit {
            share_score([before.split_at(limit), after.split_at(limit)])
        } else {
            0.0
        };
        Some(if score > HARM_SCORE {
            self.slowdown(new / limit, change)
        } else if score > DOUBT_SCORE {
            (
                RollbackVerdict::Inconclusive,
                format!("{change}, which may be chance"),
            )
        } else {
            (RollbackVerdict::Kept, change)
        })
    }

    fn slowdown(&self, factor: f64, change: String) -> Finding {
        match self.windows {
            Some((before, after)) => judge_slowdown(before, after, factor, change),
            None => (RollbackVerdict::Slower, change),
        }
    }
}

/// Returns the worst verdict. Its description starts with the reasons for it.
pub(crate) fn summarise(mut findings: Vec<Finding>) -> Finding {
    findings.sort_by_key(|(verdict, _)| std::cmp::Reverse(*verdict));
    let worst = findings
        .first()
        .map_or(RollbackVerdict::Inconclusive, |(verdict, _)| *verdict);
    findings.retain(|(verdict, _)| verdict.is_harmful() == worst.is_harmful());
    let reasons: Vec<String> = findings.into_iter().map(|(_, why)| why).collect();
    (worst, reasons.join("; "))
}

/// Corrects a finding whose windows had different delays. Only failures can then be blamed on the
/// moves, and no gain can be credited to them.
pub(crate) fn across_change(finding: Finding) -> Finding {
    if finding.0 == RollbackVerdict::Failing {
        return finding;
    }
    let why = "the delays changed meanwhile, so the response times cannot be compared";
    (RollbackVerdict::Inconclusive, why.to_owned())
}
