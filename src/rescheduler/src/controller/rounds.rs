//! Decides when a round of moves starts, continues and is rolled back. Performs no I/O.

use std::time::Duration;

use longhaul_core::units::{Moment, Span};
use longhaul_policies::placement::Cost;
use longhaul_policies::placement::trade::trigger::{Rule, Trigger};

use super::error::CheckError;
use super::object::{Advice, Gain, Mode, Record, Round, Spec, Status};
use super::response::{Verdict, Window, judge};
use crate::events::Event;
use crate::moves::Phase;
use crate::recommend::{By, Move, Recommendation, Restrictions};
use crate::time::Timestamp;

/// The status condition that reports whether traffic and delays can be observed.
pub(super) const READY: &str = "Ready";
/// The status condition that reports whether a round of moves is running, or why none starts.
pub(super) const MOVING: &str = "Moving";
/// The status condition that reports whether the controller can detect harmful moves and roll them
/// back.
pub(super) const ROLLBACK_AVAILABLE: &str = "RollbackAvailable";
/// The status condition that reports whether the last round of moves was kept or rolled back.
pub(super) const LAST_ROUND: &str = "LastRoundKept";

const HOUR: Duration = Duration::from_secs(3_600);
const BARRED_FOR: Duration = Duration::from_secs(86_400);
const MAX_ROLLBACKS: u32 = 2;
/// The minimum time saved per request that justifies moves, if the objective is calls times
/// round-trip time.
const MIN_GAIN_MS: f64 = 1.0;

/// The result of observing a namespace.
#[derive(Debug)]
pub(super) struct Observation {
    pub(super) recommendation: Result<Recommendation, CheckError>,
    /// The measurements of the observation window, or `None` if no response times are available.
    pub(super) window: Option<Window>,
    /// True if data was collected for the full length of the observation window.
    pub(super) is_full: bool,
    /// True if the traffic source is known to have missed some traffic.
    pub(super) is_incomplete: bool,
}

/// The reason and message of the `Moving` condition when no round starts.
type Hold = (&'static str, String);

pub(super) struct Rounds<'a> {
    pub(super) spec: &'a Spec,
    pub(super) status: &'a mut Status,
    pub(super) now: Timestamp,
    pub(super) events: Vec<Event>,
}

impl Rounds<'_> {
    /// Removes expired records of earlier moves, and returns the restrictions on the next round of
    /// moves.
    pub(super) fn restrictions(&mut self, entries: &[String]) -> Restrictions {
        let now = self.now;
        let limits = self.spec.budget;
        let ledger = &mut self.status.budget;
        ledger
            .spent
            .retain(|record| now.since(record.at) < HOUR.max(limits.same_pod_after.0));
        ledger
            .barred
            .retain(|record| now.since(record.at) < BARRED_FOR);
        let spent = ledger
            .spent
            .iter()
            .filter(|record| now.since(record.at) < HOUR);
        ledger.left = limits.per_hour.saturating_sub(spent.count());

        let recent = ledger
            .spent
            .iter()
            .filter(|record| now.since(record.at) < limits.same_pod_after.0)
            .map(|record| (&record.workload, "it was moved recently"));
        let pinned = self.spec.pinned.iter().map(|name| (name, "it is pinned"));
        let entries = entries.iter().map(|name| (name, "it is the entry"));
        Restrictions {
            pinned: recent
                .chain(pinned)
                .chain(entries)
                .map(|(name, why)| (name.clone(), why.to_owned()))
                .collect(),
            barred: (ledger.barred.iter())
                .map(|record| (record.workload.clone(), record.to.clone()))
                .collect(),
            max_moves: Some(match ledger.left {
                0 => limits.per_round,
                left => left.min(limits.per_round),
            }),
        }
    }

    /// Returns the move that should be running.
    pub(super) fn current_move(&self) -> Option<&Move> {
        self.status.round.as_ref()?.pending.first()
    }

    /// Records the end of the current move. A failed move ends the round, unless the round is a
    /// rollback, which continues with its next move.
    pub(super) fn finish_move(&mut self, phase: Phase) {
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
        if !round.is_rollback {
            self.status.budget.spent.push(record(&finished, self.now));
        }
        if phase == Phase::Done {
            let nodes = self
                .status
                .placement
                .get_mut(&finished.workload)
                .into_iter()
                .flatten();
            if let Some(node) = nodes.into_iter().find(|node| **node == finished.from) {
                node.clone_from(&finished.to);
            }
            round.done.push(finished);
        } else {
            self.events.push(Event {
                reason: "MoveFailed",
                note: format!("{} ended as {}", describe(&[finished]), phase.name()),
                is_warning: true,
            });
            if !round.is_rollback {
                round.pending.clear();
            }
        }
        if self.spec.mode == Mode::Recommend {
            round.pending.clear();
        }
        if round.pending.is_empty() {
            self.status.last_round_ended = Some(self.now);
            self.status.recommendation = None;
            if round.is_rollback || round.done.is_empty() || round.baseline.is_none() {
                self.status.round = None;
            }
            self.hold(&(
                "Settling",
                "waiting for a full window after the moves".to_owned(),
            ));
        }
    }

    /// Processes an observation. If it decides whether the last round of moves is kept or rolled
    /// back, returns that verdict.
    pub(super) fn check(&mut self, observation: &Observation) -> Option<Verdict> {
        let previous = self.status.recommendation.take();
        self.publish(observation);
        let window = self.spec.trigger.window.0;
        let ended = self.status.last_round_ended;
        if !observation.is_full || ended.is_some_and(|at| self.now.since(at) < window) {
            self.hold(&(
                "Settling",
                "waiting for a full window of observations".to_owned(),
            ));
            return None;
        }
        if self.status.round.is_some() {
            return self.judge_round(observation);
        }
        match self.choose_moves(observation, previous.as_ref()) {
            Ok(moves) => self.start_round(moves, observation.window, false),
            Err(hold) => self.hold(&hold),
        }
        None
    }

    fn hold(&mut self, (reason, message): &Hold) {
        self.status
            .set_condition(MOVING, false, reason, message, self.now);
    }

    fn publish(&mut self, observation: &Observation) {
        let status = &mut *self.status;
        let responses = observation
            .window
            .map(|window| window.responses)
            .filter(|responses| responses.good > 0.0);
        status.response_time = responses.map(|responses| format!("{:.1}ms", responses.mean_ms));
        let (reason, message) = match (responses, observation.window) {
            (Some(_), _) => (
                "ResponseTimesKnown",
                "a round that makes responses worse is rolled back",
            ),
            (None, Some(_)) => ("EntryFailing", "no request to the entry succeeds"),
            (None, None) => (
                "NoResponseTimes",
                "set entry.probe, or use a mesh that reports times",
            ),
        };
        status.set_condition(
            ROLLBACK_AVAILABLE,
            responses.is_some(),
            reason,
            message,
            self.now,
        );
        match &observation.recommendation {
            Ok(recommendation) => {
                status.recommendation = Some(advice(recommendation));
                let notes = recommendation.notes.join("; ");
                status.set_condition(READY, true, "Observing", &notes, self.now);
            }
            Err(cause) => {
                status.set_condition(READY, false, "CannotObserve", &cause.to_string(), self.now);
            }
        }
    }

    /// Returns the moves of a new round, or the reason why no round starts.
    fn choose_moves(
        &self,
        observation: &Observation,
        previous: Option<&Advice>,
    ) -> Result<Vec<Move>, Hold> {
        let spec = self.spec;
        let Ok(recommendation) = &observation.recommendation else {
            return Err(("CannotObserve", "see the condition Ready".to_owned()));
        };
        if recommendation.moves.is_empty() {
            return Err((
                "NothingToGain",
                "no permitted move lowers the cost".to_owned(),
            ));
        }
        if spec.mode == Mode::Recommend {
            return Err((
                "RecommendOnly",
                "set mode: Move to carry out the moves".to_owned(),
            ));
        }
        if self.status.rollbacks >= MAX_ROLLBACKS {
            let message = "two rounds in a row were rolled back; change the spec to move again";
            return Err(("Suspended", message.to_owned()));
        }
        if observation.is_incomplete || recommendation.is_unreliable() {
            let percent = 100.0 * recommendation.unassigned;
            let message = format!("traffic was missed, or too much ({percent:.0} %) is unassigned");
            return Err(("TrafficUnknown", message));
        }
        self.check_trigger(observation, recommendation)?;
        let ended = self.status.last_round_ended;
        if ended.is_some_and(|at| self.now.since(at) < spec.trigger.cool_down.0) {
            return Err((
                "CoolingDown",
                format!("rounds are {} apart", spec.trigger.cool_down),
            ));
        }
        if self.status.budget.left == 0 {
            return Err((
                "BudgetSpent",
                "the moves of this hour are used up".to_owned(),
            ));
        }
        if previous
            .is_none_or(|previous| targets(&previous.moves) != targets(&recommendation.moves))
        {
            return Err((
                "Confirming",
                "the next check must find the same moves".to_owned(),
            ));
        }
        Ok(recommendation.moves.clone())
    }

    /// Checks that `TraDE`'s trigger fires and that the recommended moves reach the minimum gain,
    /// using the same rules as the simulation.
    fn check_trigger(&self, observation: &Observation, found: &Recommendation) -> Result<(), Hold> {
        let settings = self.spec.trigger;
        let mut trigger = Trigger::new(Rule {
            target: settings
                .target
                .map_or(Span::ZERO, crate::time::Period::span),
            errors: self.spec.rollback.errors,
            // The cool-down is kept in the status, so that it survives a restart.
            cool_down: Span::ZERO,
            least_gain: settings.least_gain,
        });
        let responses = observation.window.map(|window| window.responses);
        // A probe that always fails is more likely a wrong path than a slow network.
        let is_probed = self
            .spec
            .entry
            .as_ref()
            .is_some_and(|entry| entry.probe.is_some());
        if (is_probed || settings.target.is_some())
            && responses.is_none_or(|responses| responses.good <= 0.0)
        {
            return Err((
                "NoResponseTimes",
                "see the condition RollbackAvailable".to_owned(),
            ));
        }
        if let Some((target, responses)) = settings.target.zip(responses)
            && trigger
                .look(Moment::from_nanos(0), responses.seen())
                .is_none()
        {
            return Err((
                "WithinTarget",
                format!("the mean response time is within {target}"),
            ));
        }
        let is_tiny = self.spec.by == By::Calls && found.before - found.after < MIN_GAIN_MS;
        if is_tiny
            || !trigger.is_worth(
                Cost::from_kb_ms(found.before),
                Cost::from_kb_ms(found.after),
            )
        {
            return Err(("GainTooSmall", advice(found).summary));
        }
        Ok(())
    }

    fn start_round(&mut self, moves: Vec<Move>, baseline: Option<Window>, is_rollback: bool) {
        let reason = if is_rollback {
            "RollingBack"
        } else {
            "RoundStarted"
        };
        let note = describe(&moves);
        self.status
            .set_condition(MOVING, true, reason, &note, self.now);
        self.events.push(Event {
            reason,
            note,
            is_warning: is_rollback,
        });
        self.status.rounds += 1;
        self.status.round = Some(Round {
            pending: moves,
            done: Vec::new(),
            attempts: 0,
            is_requested: false,
            is_rollback,
            baseline,
        });
    }

    fn judge_round(&mut self, observation: &Observation) -> Option<Verdict> {
        let round = self.status.round.take()?;
        let (verdict, note) = match round.baseline.zip(observation.window) {
            Some((before, after)) => judge(before, after, self.spec.rollback),
            None => (
                Verdict::Inconclusive,
                "there are no response times after the round".to_owned(),
            ),
        };
        let windows = round
            .baseline
            .zip(observation.window)
            .filter(|_| self.spec.by == By::Calls);
        self.status.last_gain = windows.map(|(before, after)| Gain {
            predicted_ms: round.done.iter().map(|done| done.gain).sum(),
            observed_ms: before.responses.mean_ms - after.responses.mean_ms,
        });
        let is_kept = verdict != Verdict::RolledBack;
        self.status
            .set_condition(LAST_ROUND, is_kept, verdict.name(), &note, self.now);
        self.hold(&(verdict.name(), note.clone()));
        self.events.push(Event {
            reason: verdict.name(),
            note,
            is_warning: verdict != Verdict::Kept,
        });
        if is_kept {
            self.status.rollbacks = 0;
            return Some(verdict);
        }
        self.status.rollbacks += 1;
        let barred = round.done.iter().map(|done| record(done, self.now));
        self.status.budget.barred.extend(barred);
        if self.spec.mode == Mode::Move {
            let back = round.done.into_iter().rev().map(|done| Move {
                workload: done.workload,
                from: done.to,
                to: done.from,
                gain: -done.gain,
            });
            self.start_round(back.collect(), None, true);
        }
        Some(verdict)
    }
}

fn record(pod_move: &Move, at: Timestamp) -> Record {
    Record {
        workload: pod_move.workload.clone(),
        to: pod_move.to.clone(),
        at,
    }
}

/// Returns the moves as a set, ignoring their gains and their order.
fn targets(moves: &[Move]) -> std::collections::BTreeSet<[&String; 3]> {
    moves
        .iter()
        .map(|pod_move| [&pod_move.workload, &pod_move.from, &pod_move.to])
        .collect()
}

fn describe(moves: &[Move]) -> String {
    moves
        .iter()
        .map(|pod_move| format!("{} {} → {}", pod_move.workload, pod_move.from, pod_move.to))
        .collect::<Vec<_>>()
        .join(", ")
}

fn advice(recommendation: &Recommendation) -> Advice {
    let Recommendation {
        unit,
        before,
        after,
        moves,
        ..
    } = recommendation;
    Advice {
        summary: match moves.as_slice() {
            [] => format!("no moves; {}", unit.amount(*before)),
            _ => format!(
                "{}: {} → {}",
                describe(moves),
                unit.amount(*before),
                unit.amount(*after)
            ),
        },
        unit: format!("{} of {unit}", unit.symbol()),
        before: *before,
        after: *after,
        moves: moves.clone(),
    }
}
