//! Judges a round of moves, and reports on its rollback. Performs no I/O.

use std::time::Duration;

use super::custom_resource::{GainStatus, RecentMove};
use super::round_planner::{DEGRADED, LAST_ROUND, MOVING, NamespaceObservation, RoundPlanner};
use crate::kubernetes_events::KubernetesEvent;
use crate::moves::rollback::RollbackProgress;
use crate::recommend::{CostObjective, MoveSafety};
use crate::verdict::{
    EXTENDED_WINDOW, MeasurementWindow, ResponseStats, RollbackVerdict, RoundComparison,
    across_change, judge,
};

/// The time for which the pods must have been back before a rollback ends.
const MIN_RESTORED: Duration = Duration::from_secs(5);
/// The time that responses get to recover after the pods are back.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(120);

/// The reason of the conditions while a probe has never succeeded.
pub(super) const PROBE_FAILING: &str = "ProbeFailing";

/// The state of the entry point, with a description of the problem.
#[derive(Debug)]
pub(super) enum EntryHealth {
    Working,
    Failing(String),
    /// A probe has never succeeded, which says nothing about the users' requests.
    Unknown(String),
}

impl RoundPlanner<'_> {
    /// Compares the first full window after a round with the one before it.
    pub(super) fn judge_round(&mut self, observation: &NamespaceObservation) {
        let Some(round) = &self.status.round else {
            return;
        };
        let measurements = &observation.measurements;
        let windows = round.baseline.zip(measurements.window);
        let safety = round.completed_safety();
        let comparison = RoundComparison {
            moves: round.completed(),
            before: &round.before,
            after: &measurements.evidence,
            windows,
            safety: &safety,
            thresholds: self.spec.rollback,
        };
        let has_new_delays = round.delays_changed.is_some();
        let (verdict, mut note) = if has_new_delays {
            across_change(comparison.judge())
        } else {
            comparison.judge()
        };
        if verdict == RollbackVerdict::Inconclusive && !has_new_delays {
            let waited = self
                .now
                .since(self.status.last_round_ended.unwrap_or(self.now));
            let is_early = waited < self.spec.trigger.window.0 + RECOVERY_TIMEOUT;
            if round.baseline.is_some()
                && !measurements.has_traffic
                && (windows.is_none() || is_early)
            {
                let message =
                    "the last round of moves cannot be evaluated yet; see the Ready condition";
                return self.hold(&("CannotObserve", message.to_owned()));
            }
            if waited < EXTENDED_WINDOW {
                return self.hold(&("Settling", format!("waiting for more evidence: {note}")));
            }
        }
        if round.failed_probes > 0 {
            note = format!(
                "{note}; failed probes while pods were moving: {}",
                round.failed_probes
            );
        }
        self.status.last_gain = windows
            .filter(|_| {
                self.spec.by == CostObjective::Calls
                    && verdict != RollbackVerdict::Failing
                    && (verdict != RollbackVerdict::Inconclusive || safety.is_safe())
                    && !round.done.is_empty()
                    && !has_new_delays
            })
            .map(|(before, after)| GainStatus {
                predicted_ms: round.done.iter().map(|done| done.gain).sum(),
                observed_ms: before.responses.mean_ms - after.responses.mean_ms,
            });
        if verdict.is_harmful() {
            return self.start_rollback(note, verdict == RollbackVerdict::Failing);
        }
        let Some(round) = self
            .status
            .round
            .take()
            .filter(|round| !round.done.is_empty())
        else {
            return;
        };
        self.status.rollbacks = 0;
        if verdict == RollbackVerdict::Kept {
            self.status.keep(&round, &measurements.evidence);
            self.end_round(true, "Kept", note);
        } else {
            if !safety.is_safe() && !has_new_delays {
                let back: Vec<String> = round
                    .done
                    .iter()
                    .rev()
                    .map(|done| format!("{} {} {}", done.workload, done.to, done.from))
                    .collect();
                note = format!(
                    "{note}; to undo the moves, set `mode: Recommend`, and run `longhaul move \
                     --kube {}` in this namespace",
                    back.join(" ")
                );
            }
            self.end_round(true, "Inconclusive", note);
        }
    }

    /// Rolls back a safe round that has stopped at a point where an edge is longer.
    pub(super) fn reverse_unsafe_part(&mut self) {
        if let Some(round) = &self.status.round
            && self.spec.forbids_trade_offs()
            && round.delays_changed.is_none()
            && round.done.len() < round.safety.len()
            && let safety @ MoveSafety::Lengthens(_) = round.completed_safety()
        {
            self.start_rollback(format!("the round stopped early, and {safety}"), false);
        }
    }

    fn end_round(&mut self, is_kept: bool, outcome: &'static str, note: String) {
        self.status.round = None;
        self.status
            .set_condition(LAST_ROUND, is_kept, outcome, &note, self.now);
        self.hold(&(outcome, note.clone()));
        self.events.push(KubernetesEvent {
            reason: outcome,
            note,
            is_warning: outcome != "Kept",
        });
        self.outcome = Some(outcome);
    }

    /// Stops the round, and makes the state before it the desired one.
    pub(super) fn start_rollback(&mut self, harm: String, is_outage: bool) {
        let status = &mut *self.status;
        let Some(round) = &mut status.round else {
            return;
        };
        // The first pending move may have begun.
        round.checkpoints.truncate(round.attempts + 1);
        round.pending.clear();
        round.is_rollback = true;
        round.is_outage = is_outage;
        round.harm.clone_from(&harm);
        status
            .budget
            .barred
            .extend(round.checkpoints.iter().map(|checkpoint| RecentMove {
                workload: checkpoint.workload.clone(),
                to: checkpoint.to.clone(),
                at: self.now,
                has_new_delays: false,
            }));
        status.rollbacks += 1;
        status.recommendation = None;
        status.last_gain.take_if(|_| is_outage);
        let reason = "RollingBack";
        status.set_condition(LAST_ROUND, false, reason, &harm, self.now);
        status.set_condition(MOVING, true, reason, &harm, self.now);
        self.events.push(KubernetesEvent {
            reason,
            note: harm,
            is_warning: true,
        });
    }

    /// Reports the state of the rollback, and ends it once the pods are back and `responses`, the
    /// latest ones since then, are no worse than before the round.
    pub(super) fn follow_rollback(
        &mut self,
        progress: RollbackProgress,
        responses: Option<ResponseStats>,
    ) {
        let now = self.now;
        let Some(round) = &mut self.status.round else {
            return;
        };
        let restored = round.restored.take().unwrap_or(now);
        let (placement, is_ready) = match progress {
            RollbackProgress::Moving(message) => {
                return self
                    .status
                    .set_condition(MOVING, true, "RollingBack", &message, now);
            }
            RollbackProgress::Blocked(message) => return self.report_blocked(message),
            RollbackProgress::Restored {
                placement,
                is_ready,
            } => (placement, is_ready),
        };
        round.restored = Some(restored);
        let problem = match (round.baseline, responses) {
            (Some(before), Some(after)) => {
                let (verdict, change) = judge(
                    before,
                    MeasurementWindow::from_responses(after),
                    self.spec.rollback,
                );
                verdict.is_harmful().then_some(change)
            }
            (Some(_), None) => Some("too few responses were observed".to_owned()),
            (None, _) => (!is_ready).then(|| "not all pods are ready".to_owned()),
        };
        let harm = &round.harm;
        let (outcome, note) = match problem {
            None if now.since(restored) >= MIN_RESTORED => {
                ("RolledBack", format!("{harm}; now {placement}"))
            }
            Some(problem) if now.since(restored) >= RECOVERY_TIMEOUT => (
                "NotRecovered",
                format!("the moves were rolled back and {placement}, but {problem}"),
            ),
            _ => {
                return self.hold(&(
                    "Recovering",
                    format!("{placement}; waiting for the application to recover"),
                ));
            }
        };
        self.status.last_round_ended = Some(now);
        self.end_round(false, outcome, note);
    }

    fn report_blocked(&mut self, note: String) {
        let reason = "RollbackBlocked";
        let is_known = self
            .status
            .condition(MOVING)
            .is_some_and(|condition| condition.reason == reason);
        self.hold(&(reason, note.clone()));
        if !is_known {
            self.events.push(KubernetesEvent {
                reason,
                note,
                is_warning: true,
            });
        }
    }

    /// Describes a probe that has never succeeded.
    pub(super) fn probe_problem(&self) -> Option<String> {
        let degraded = self.status.condition(DEGRADED)?;
        (degraded.reason == PROBE_FAILING).then(|| degraded.message.clone())
    }

    /// Sets the condition `Degraded`.
    pub(super) fn publish_health(&mut self, health: EntryHealth) {
        let rollback = self.status.round.as_ref().filter(|round| round.is_rollback);
        let (is_degraded, reason, message) = match (rollback, health) {
            (Some(round), _) => (true, "RollbackPending", round.harm.clone()),
            (None, EntryHealth::Failing(why)) => (true, "EntryFailing", why),
            (None, EntryHealth::Unknown(why)) => (false, PROBE_FAILING, why),
            (None, EntryHealth::Working) => (false, "NoHarmSeen", String::new()),
        };
        if reason == PROBE_FAILING && self.probe_problem().is_none() {
            self.events.push(KubernetesEvent {
                reason,
                note: message.clone(),
                is_warning: true,
            });
        }
        self.status
            .set_condition(DEGRADED, is_degraded, reason, &message, self.now);
    }
}
