//! Judges a round of moves, for the controller and for `longhaul move`. Performs no I/O.
//!
//! Each comparison of the windows before and after the round gives a finding, and the worst one is
//! the verdict. Missing evidence is a finding too, so `Kept` needs the users' traffic in both
//! windows, and responses that depend on every moved pod.

mod evidence;
mod probe_measurement;
mod response_sizes;
mod response_stats;
pub(crate) mod serde_percentage;
#[cfg(test)]
mod tests;
mod user_traffic;

use std::time::Duration;

use longhaul_matrix::DelayMatrix;

pub(crate) use self::evidence::{Evidence, Reach};
pub(crate) use self::probe_measurement::{ProbeMeasurement, find_burst};
pub(crate) use self::response_stats::{
    MeasurementWindow, ResponseStats, RollbackThresholds, RollbackVerdict, judge,
};
use crate::moves::rollback::WorkloadCheckpoint;

/// The length up to which the window after a round grows while its verdict is inconclusive.
pub(crate) const EXTENDED_WINDOW: Duration = Duration::from_secs(60);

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
    /// The present delays. They apply to both windows, so that only the moves make a difference.
    pub(crate) delays: Option<&'a DelayMatrix>,
    pub(crate) thresholds: RollbackThresholds,
}

impl RoundComparison<'_> {
    pub(crate) fn judge(&self) -> Finding {
        let mut findings = self.compare_probes();
        let is_probed = !findings.is_empty();
        let users = self.before.users.as_ref().zip(self.after.users.as_ref());
        let is_meshed =
            users.is_some_and(|(before, after)| before.has_failures && after.has_failures);
        if let Some((before, after)) = self.windows.filter(|_| !is_probed && !is_meshed) {
            findings.push(judge(before, after, self.thresholds));
        }
        if let Some((before, after)) = users {
            findings.extend(before.compare(after, self));
        }
        let mut gaps = Vec::new();
        gaps.extend(
            self.before
                .gap()
                .map(|why| format!("before the moves, {why}")),
        );
        gaps.extend(
            self.after
                .gap()
                .filter(|_| gaps.is_empty())
                .map(|why| format!("after the moves, {why}")),
        );
        if !is_probed && !is_meshed {
            gaps.push(
                "neither a probe nor a service mesh shows whether requests still succeed"
                    .to_owned(),
            );
        } else if gaps.is_empty() {
            gaps.extend(
                self.moves
                    .iter()
                    .filter_map(|moved| self.check_reached(moved, is_meshed)),
            );
        }
        findings.extend(
            gaps.into_iter()
                .map(|why| (RollbackVerdict::Inconclusive, why)),
        );
        summarise(findings)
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
        if !findings.is_empty() && !self.before.probes.keys().eq(self.after.probes.keys()) {
            findings.push((
                RollbackVerdict::Inconclusive,
                "the probes changed during the round".to_owned(),
            ));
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

    /// Explains why the judged responses say nothing about a moved pod, if that is so.
    fn check_reached(&self, moved: &WorkloadCheckpoint, is_meshed: bool) -> Option<String> {
        let WorkloadCheckpoint { workload, to, .. } = moved;
        if is_meshed {
            let is_called = self.after.users.as_ref()?.calls(workload);
            return (!is_called).then(|| format!("no request of a user reached {workload}"));
        }
        match self.after.reach(workload, to) {
            Reach::Reached => None,
            Reach::Missed => Some(format!(
                "no probe reaches {workload} on {to} (add one whose path calls it, unless connections stay with other replicas)"
            )),
            Reach::Unclear if self.has_probe_followed(moved) => None,
            Reach::Unclear => Some(format!(
                "the traffic does not show whether a probe reaches {workload} on {to} (use a longer window, or make one move at a time)"
            )),
        }
    }

    /// Returns `true` if the only move made a probe faster by most of the distance moved. This
    /// shows that the probe reaches the pod even if the users' calls are too many to count those of
    /// probes.
    fn has_probe_followed(&self, moved: &WorkloadCheckpoint) -> bool {
        let distance = self
            .delays
            .filter(|_| self.moves.len() == 1)
            .and_then(|delays| round_trip_ms(delays, [&moved.from, &moved.to]));
        self.before.probes.iter().any(|(name, before)| {
            self.after
                .probes
                .get(name)
                .zip(distance)
                .is_some_and(|(after, ms)| {
                    let [old, new] = [before, after]
                        .map(|probe| MeasurementWindow::from_responses(probe.capped));
                    before.capped.mean_ms - after.capped.mean_ms > ms / 2.0
                        && judge(new, old, self.thresholds).0 == RollbackVerdict::Slower
                })
        })
    }
}

fn round_trip_ms(delays: &DelayMatrix, nodes: [&String; 2]) -> Option<f64> {
    let [from, to] = nodes.map(|node| delays.names().iter().position(|name| name.as_str() == node));
    Some(delays.round_trip(from?, to?).as_millis_f64())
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
