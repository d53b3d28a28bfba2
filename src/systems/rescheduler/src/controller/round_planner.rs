//! Decides when a round of moves starts and continues. Performs no I/O.

use longhaul_core::units::{Moment, Span};
use longhaul_policies::placement::trade::rescheduling_trigger::{Rule, Trigger};

use super::custom_resource::{Mode, MoveRound, RecentMove, RecommendationStatus, Spec, Status};
use super::error::PeriodicCheckError;
use super::round_evaluation::PROBE_FAILING;
use super::withheld_gain::describe_trade_off;
use crate::kubernetes_events::KubernetesEvent;
use crate::moves::Phase;
use crate::moves::rollback::WorkloadCheckpoint;
use crate::recommend::{MIN_GAIN_MS, MoveSafety, Recommendation, RecommendedMove, is_enough};
use crate::time::Timestamp;
use crate::verdict::{Evidence, MeasurementWindow, ResponseStats};

/// The status condition that reports whether traffic and delays can be observed.
pub(super) const READY: &str = "Ready";
/// The status condition that reports whether a round of moves is running, or why none starts.
pub(super) const MOVING: &str = "Moving";
/// The status condition that reports whether the controller can detect harmful moves and roll them
/// back.
pub(super) const ROLLBACK_AVAILABLE: &str = "RollbackAvailable";
/// The status condition that reports whether the last round of moves was kept or rolled back.
pub(super) const LAST_ROUND: &str = "LastRoundKept";
/// The status condition that reports a pending rollback or a failing entry.
pub(super) const DEGRADED: &str = "Degraded";

const MAX_ROLLBACKS: u32 = 2;

/// The result of observing a namespace.
#[derive(Debug)]
pub(super) struct NamespaceObservation {
    pub(super) recommendation: Result<Recommendation, PeriodicCheckError>,
    pub(super) measurements: NamespaceMeasurements,
    /// True if data was collected for the full length of the observation window.
    pub(super) is_full: bool,
}

/// The parts of an observation that remain available if computing a recommendation fails.
#[derive(Debug, Default)]
pub(super) struct NamespaceMeasurements {
    /// The present state of the workloads that the recommendation moves.
    pub(super) checkpoints: Vec<WorkloadCheckpoint>,
    /// The measurements of the observation window, or `None` if no response times are available.
    pub(super) window: Option<MeasurementWindow>,
    pub(super) evidence: Evidence,
    pub(super) has_traffic: bool,
    /// A better recommendation that the budget or a blocker rules out.
    pub(super) unlimited: Option<Recommendation>,
    /// True if the traffic source is known to have missed some traffic.
    pub(super) is_incomplete: bool,
}

/// The reason and message of the `Moving` condition when no round starts.
pub(super) type WaitReason = (&'static str, String);

pub(super) struct RoundPlanner<'a> {
    pub(super) spec: &'a Spec,
    pub(super) status: &'a mut Status,
    pub(super) now: Timestamp,
    pub(super) events: Vec<KubernetesEvent>,
    /// The outcome of a round that has just ended.
    pub(super) outcome: Option<&'static str>,
}

impl<'a> RoundPlanner<'a> {
    pub(super) fn new(spec: &'a Spec, status: &'a mut Status, now: Timestamp) -> Self {
        Self {
            spec,
            status,
            now,
            events: Vec::new(),
            outcome: None,
        }
    }

    /// Returns the move that should be running.
    pub(super) fn current_move(&self) -> Option<&RecommendedMove> {
        self.status.round.as_ref()?.pending.first()
    }

    /// Records the end of the current move. A failed move is the last of its round.
    pub(super) fn finish_move(&mut self, phase: Phase, message: &str) {
        let Some(round) = self
            .status
            .round
            .as_mut()
            .filter(|round| !round.pending.is_empty())
        else {
            return;
        };
        let finished = round.pending.remove(0);
        round.attempts += 1;
        round.is_requested = false;
        self.status.budget.spent.push(RecentMove {
            workload: finished.workload.clone(),
            to: finished.to.clone(),
            at: self.now,
            has_new_delays: round.delays_changed.is_some(),
        });
        if phase == Phase::Done {
            let mut nodes = self
                .status
                .placement
                .get_mut(&finished.workload)
                .into_iter()
                .flatten();
            if let Some(node) = nodes.find(|node| **node == finished.from) {
                node.clone_from(&finished.to);
            }
            round.done.push(finished);
        } else {
            self.events.push(KubernetesEvent {
                reason: "MoveFailed",
                note: format!("{} did not complete: {message}", describe(&[finished])),
                is_warning: true,
            });
        }
        if phase != Phase::Done || self.spec.mode == Mode::Recommend {
            round.pending.clear();
        }
        if round.pending.is_empty() {
            // A move that started and failed may have left its replacement, so it is judged too.
            round
                .checkpoints
                .truncate(round.attempts - usize::from(phase == Phase::Refused));
            self.status.last_round_ended = Some(self.now).max(round.handover_end);
            self.status
                .round
                .take_if(|round| round.checkpoints.is_empty());
            self.status.recommendation = None;
            self.hold(&(
                "Settling",
                "waiting for a full window of traffic data after the moves".to_owned(),
            ));
            self.reverse_unsafe_part();
        }
    }

    /// Processes an observation, which may judge the last round of moves or start a new one.
    pub(super) fn check(&mut self, observation: &NamespaceObservation) {
        let previous = self.status.recommendation.take();
        self.publish(observation);
        if let Some(problem) = self.probe_problem().filter(|_| self.status.round.is_none()) {
            return self.hold(&(PROBE_FAILING, problem));
        }
        let window = self.required_window();
        let steady = self.status.steady_since();
        if !observation.is_full || steady.is_some_and(|at| self.now.since(at) < window) {
            self.hold(&(
                "Settling",
                "waiting for a full window of traffic data".to_owned(),
            ));
            return;
        }
        if self.status.round.is_some() {
            return self.judge_round(observation);
        }
        match self.choose_moves(observation, previous.as_ref()) {
            Ok(found) => self.start_round(found, observation),
            Err(hold) => self.hold(&hold),
        }
    }

    pub(super) fn hold(&mut self, (reason, message): &WaitReason) {
        self.status
            .set_condition(MOVING, false, reason, message, self.now);
    }

    pub(super) fn publish_responses(&mut self, all: Option<ResponseStats>, has_samples: bool) {
        let problem = self.probe_problem();
        let status = &mut *self.status;
        let responses = all.filter(|responses| responses.good > 0.0);
        status.response_time = responses.map(|responses| format!("{:.1}ms", responses.mean_ms));
        if let Some(problem) = problem {
            return status.set_condition(
                ROLLBACK_AVAILABLE,
                false,
                PROBE_FAILING,
                &problem,
                self.now,
            );
        }
        let (reason, message) = match (responses, all) {
            (Some(_), _) => (
                "ResponseTimesKnown",
                "response times are measured, so moves that worsen them or the failure rate are \
                 rolled back",
            ),
            (None, Some(_)) => ("EntryFailing", "all requests to the entry point fail"),
            (None, None) if self.spec.queries.latency.is_some() => (
                "QueryConfigured",
                "moves that worsen the result of queries.latency are rolled back",
            ),
            (None, None) if has_samples => (
                "ResponseTimesSampled",
                "moves that worsen the sampled response times are rolled back; only a probe, a \
                 mesh or a query shows failures",
            ),
            (None, None) => (
                "NoResponseTimes",
                "response times are unknown; set a working probe in entry.probes, or use a service mesh that reports \
                 response times",
            ),
        };
        status.set_condition(
            ROLLBACK_AVAILABLE,
            !matches!(reason, "EntryFailing" | "NoResponseTimes"),
            reason,
            message,
            self.now,
        );
    }

    fn publish(&mut self, observation: &NamespaceObservation) {
        self.publish_responses(
            observation
                .measurements
                .window
                .map(|window| window.responses),
            observation.measurements.evidence.has_user_times(),
        );
        let status = &mut *self.status;
        match &observation.recommendation {
            Ok(recommendation) => {
                status.recommendation = Some(advice(recommendation));
                let notes = recommendation.notes.join("; ");
                status.set_condition(READY, true, "Observing", &notes, self.now);
            }
            // The next measurement ends this state.
            Err(PeriodicCheckError::Outdated(_)) => {
                status.set_condition(READY, true, "Observing", "", self.now);
            }
            Err(cause) => {
                status.set_condition(READY, false, "CannotObserve", &cause.to_string(), self.now);
            }
        }
    }

    /// Returns the moves of a new round, or the reason why no round starts.
    fn choose_moves<'o>(
        &self,
        observation: &'o NamespaceObservation,
        previous: Option<&RecommendationStatus>,
    ) -> Result<&'o Recommendation, WaitReason> {
        let spec = self.spec;
        if let Some(degraded) = self
            .status
            .condition(DEGRADED)
            .filter(|condition| condition.status == "True")
        {
            return Err(("EntryFailing", degraded.message.clone()));
        }
        if let Err(PeriodicCheckError::Outdated(cause)) = &observation.recommendation {
            return Err(("Measuring", cause.to_string()));
        }
        let Ok(recommendation) = &observation.recommendation else {
            return Err((
                "CannotObserve",
                "no moves can be recommended; see the Ready condition".to_owned(),
            ));
        };
        if !self.is_worth(recommendation) {
            let unlimited = observation
                .measurements
                .unlimited
                .as_ref()
                .filter(|found| self.is_worth(found));
            if let Some(reason) = unlimited.and_then(|found| self.explain_withheld(found)) {
                return Err(reason);
            }
            if !recommendation.unknown_delays.is_empty() {
                return Err(("OutsideServer", recommendation.unknown_delays.join("; ")));
            }
            if let Some(found) = &recommendation.trade_off
                && self.is_worth(found)
            {
                return Err(("TradeOff", describe_trade_off(found)));
            }
        }
        if recommendation.moves.is_empty() {
            return Err((
                "NothingToGain",
                "no permitted move lowers the network cost".to_owned(),
            ));
        }
        if spec.mode == Mode::Recommend {
            return Err((
                "RecommendOnly",
                "set `mode: Move` to carry out the moves".to_owned(),
            ));
        }
        if self.status.rollbacks >= MAX_ROLLBACKS {
            let message = "two consecutive rounds of moves were rolled back; change the spec to \
                allow moves again";
            return Err(("Suspended", message.to_owned()));
        }
        if observation.measurements.is_incomplete || recommendation.is_unreliable() {
            let percent = 100.0 * recommendation.unassigned;
            let message = format!(
                "the traffic data is incomplete, or too much traffic ({percent:.0} %) cannot be \
                 assigned to a workload"
            );
            return Err(("TrafficUnknown", message));
        }
        if let Some(problem) = observation.measurements.evidence.metrics.problem() {
            return Err(("QueryFailing", problem));
        }
        self.check_trigger(observation, recommendation)?;
        self.check_pace(recommendation)?;
        let is_confirmed = previous.is_some_and(|previous| {
            targets(&previous.moves) == targets(&recommendation.moves)
                && is_enough(
                    previous.before,
                    previous.after,
                    spec.by,
                    spec.trigger.least_gain,
                )
        });
        if !is_confirmed {
            return Err((
                "Confirming",
                "waiting for the next check to confirm the recommended moves".to_owned(),
            ));
        }
        Ok(recommendation)
    }

    fn trigger(&self) -> Trigger {
        let settings = self.spec.trigger;
        Trigger::new(Rule {
            target: settings
                .target
                .map_or(Span::ZERO, crate::time::DurationWithUnit::span),
            errors: self.spec.rollback.errors,
            // The cool-down is kept in the status, so that it survives a restart.
            cool_down: Span::ZERO,
            least_gain: settings.least_gain,
        })
    }

    /// Returns `true` if a recommendation gains enough for a round.
    pub(super) fn is_worth(&self, found: &Recommendation) -> bool {
        found.is_worthwhile(self.spec.by, self.spec.trigger.least_gain)
    }

    /// Checks that `TraDE`'s trigger fires and that the recommended moves reach the minimum gain,
    /// using the same rules as the simulation.
    fn check_trigger(
        &self,
        observation: &NamespaceObservation,
        found: &Recommendation,
    ) -> Result<(), WaitReason> {
        let settings = self.spec.trigger;
        let mut trigger = self.trigger();
        let responses = observation
            .measurements
            .window
            .map(|window| window.responses);
        // A probe that always fails is more likely a wrong path than a slow network.
        let is_probed = self
            .spec
            .entry
            .as_ref()
            .is_some_and(|entry| entry.all_probes().next().is_some());
        if (is_probed || settings.target.is_some())
            && responses.is_none_or(|responses| responses.good <= 0.0)
        {
            return Err((
                "NoResponseTimes",
                "no probe or mesh reports response times; set a working probe in entry.probes"
                    .to_owned(),
            ));
        }
        if let Some((target, responses)) = settings.target.zip(responses)
            && trigger
                .look(Moment::from_nanos(0), responses.seen())
                .is_none()
        {
            return Err((
                "WithinTarget",
                format!("the mean response time is within the target of {target}"),
            ));
        }
        if !self.is_worth(found) {
            let percent = 100.0 * settings.least_gain;
            let message = format!(
                "{}, which is less than trigger.leastGain ({percent:.0} %) or {MIN_GAIN_MS} ms",
                advice(found).summary
            );
            return Err(("GainTooSmall", message));
        }
        Ok(())
    }

    fn start_round(&mut self, found: &Recommendation, observation: &NamespaceObservation) {
        let reason = "RoundStarted";
        let note = format!("{}; {}", describe(&found.moves), found.safety());
        self.status
            .set_condition(MOVING, true, reason, &note, self.now);
        self.events.push(KubernetesEvent {
            reason,
            note,
            is_warning: false,
        });
        self.status.rounds += 1;
        for pod_move in &found.moves {
            self.status.kept.remove(&pod_move.workload);
        }
        self.status.round = Some(MoveRound {
            pending: found.moves.clone(),
            safety: found
                .details
                .iter()
                .map(|step| step.safety.clone())
                .collect(),
            baseline: observation.measurements.window,
            checkpoints: observation.measurements.checkpoints.clone(),
            before: observation
                .measurements
                .evidence
                .compact(&observation.measurements.checkpoints),
            started: Some(self.now),
            ..MoveRound::default()
        });
    }
}

/// Returns the moves as a set, ignoring their gains and their order.
fn targets(moves: &[RecommendedMove]) -> std::collections::BTreeSet<[&String; 3]> {
    moves
        .iter()
        .map(|pod_move| [&pod_move.workload, &pod_move.from, &pod_move.to])
        .collect()
}

pub(super) fn describe(moves: &[RecommendedMove]) -> String {
    moves
        .iter()
        .map(|pod_move| format!("{} {} → {}", pod_move.workload, pod_move.from, pod_move.to))
        .collect::<Vec<_>>()
        .join(", ")
}

fn advice(recommendation: &Recommendation) -> RecommendationStatus {
    let Recommendation {
        unit,
        before,
        after,
        moves,
        ..
    } = recommendation;
    let caveat = match recommendation.safety() {
        safety @ MoveSafety::Lengthens(_) => format!("; {safety}"),
        _ => String::new(),
    };
    RecommendationStatus {
        summary: match moves.as_slice() {
            [] => format!("no moves; {}", unit.amount(*before)),
            _ => format!(
                "{}: {} → {}{caveat}",
                describe(moves),
                unit.amount(*before),
                unit.amount(*after)
            ),
        },
        unit: format!("{} of {unit}", unit.symbol()),
        before: *before,
        after: *after,
        moves: moves.clone(),
        trade_off: recommendation.trade_off.as_deref().map(describe_trade_off),
    }
}
