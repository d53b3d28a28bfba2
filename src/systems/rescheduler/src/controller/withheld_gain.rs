//! The limits on a round of moves, and the gain that they withhold. Performs no I/O.
//!
//! A limit that the spec sets counts all moves. A default limit guards against chasing noise, so it
//! counts only the moves that were chosen for the present delays.

use std::time::Duration;

use super::custom_resource::RecentMove;
use super::round_planner::{RoundPlanner, WaitReason, describe};
use crate::recommend::{MoveRestrictions, Recommendation};
use crate::time::Timestamp;

const HOUR: Duration = Duration::from_secs(3_600);
const BARRED_FOR: Duration = Duration::from_hours(24);
const DEFAULT_COOL_DOWN: Duration = Duration::from_mins(15);
const DEFAULT_PER_HOUR: usize = 6;

fn until(end: Timestamp) -> String {
    format!("until {}", humantime::format_rfc3339_seconds(end.0))
}

fn withheld(limit: &str, found: &Recommendation) -> String {
    format!(
        "a gain of {} is withheld ({}): {limit}",
        found.unit.range(found.gain),
        describe(&found.moves)
    )
}

pub(super) fn describe_trade_off(found: &Recommendation) -> String {
    let limit = format!(
        "{}; set `allowTradeOffs: true` to accept that",
        found.safety()
    );
    withheld(&limit, found)
}

impl RoundPlanner<'_> {
    /// Returns the restrictions that do not depend on earlier moves or on the budget.
    pub(super) fn lasting_restrictions(&self, entries: &[String]) -> MoveRestrictions {
        let pinned = self
            .spec
            .pinned
            .iter()
            .map(|name| (name, "the workload is pinned"));
        let entries = entries
            .iter()
            .map(|name| (name, "the workload is the entry point"));
        MoveRestrictions {
            pinned: pinned
                .chain(entries)
                .map(|(name, why)| (name.clone(), why.to_owned()))
                .collect(),
            forbids_trade_offs: self.spec.forbids_trade_offs(),
            ..MoveRestrictions::default()
        }
    }

    /// Removes expired records of earlier moves, and returns the restrictions on the next round.
    pub(super) fn restrictions(&mut self, entries: &[String]) -> MoveRestrictions {
        let mut restrictions = self.lasting_restrictions(entries);
        let now = self.now;
        let limits = self.spec.budget;
        let kept_for = HOUR.max(limits.same_pod_after.map_or(HOUR, |time| time.0));
        let budget = &mut self.status.budget;
        budget
            .spent
            .retain(|record| now.since(record.at) < kept_for);
        budget
            .barred
            .retain(|record| now.since(record.at) < BARRED_FOR);

        let per_hour = limits.per_hour.unwrap_or(DEFAULT_PER_HOUR);
        self.status.budget.left = per_hour.saturating_sub(self.hourly_moves().count());
        let budget = &self.status.budget;
        for record in &budget.spent {
            if self.held_until(record).is_some() {
                restrictions
                    .pinned
                    .entry(record.workload.clone())
                    .or_insert_with(|| "the workload was moved recently".to_owned());
            }
        }
        restrictions.barred = budget
            .barred
            .iter()
            .map(|record| (record.workload.clone(), record.to.clone()))
            .collect();
        restrictions.max_moves = Some(match budget.left {
            0 => limits.per_round,
            left => left.min(limits.per_round),
        });
        restrictions
    }

    /// Returns the moves that count towards `budget.perHour`, the oldest first.
    fn hourly_moves(&self) -> impl DoubleEndedIterator<Item = &RecentMove> {
        let is_set = self.spec.budget.per_hour.is_some();
        (self.status.budget.spent.iter()).filter(move |record| {
            self.now.since(record.at) < HOUR && (is_set || !record.has_new_delays)
        })
    }

    /// Returns the end of `budget.samePodAfter` for a move, unless it has passed.
    fn held_until(&self, record: &RecentMove) -> Option<Timestamp> {
        let time = match self.spec.budget.same_pod_after {
            Some(time) => time.0,
            None if record.has_new_delays => return None,
            None => HOUR,
        };
        Some(record.at + time).filter(|end| *end > self.now)
    }

    /// Returns the end of `trigger.coolDown`, unless it has passed.
    fn cooling_until(&self) -> Option<Timestamp> {
        let last = self.status.budget.spent.last();
        let has_new_delays = last.is_some_and(|record| record.has_new_delays);
        let time = match self.spec.trigger.cool_down {
            Some(time) => time.0,
            None if has_new_delays && self.status.rollbacks == 0 => return None,
            None => DEFAULT_COOL_DOWN,
        };
        Some(self.status.last_round_ended? + time).filter(|end| *end > self.now)
    }

    /// Checks the cool-down and the hourly budget.
    pub(super) fn check_pace(&self, found: &Recommendation) -> Result<(), WaitReason> {
        if let Some(end) = self.cooling_until() {
            return Err((
                "CoolingDown",
                withheld(&format!("trigger.coolDown lasts {}", until(end)), found),
            ));
        }
        match self.hourly_limit(found.moves.len()) {
            Some((reason, limit)) => Err((reason, withheld(&limit, found))),
            None => Ok(()),
        }
    }

    fn hourly_limit(&self, moves: usize) -> Option<WaitReason> {
        let left = self.status.budget.left;
        let per_hour = self.spec.budget.per_hour.unwrap_or(DEFAULT_PER_HOUR);
        // The record whose expiry first raises `left`.
        let oldest = (per_hour.saturating_sub(left))
            .checked_sub(1)
            .and_then(|age| self.hourly_moves().rev().nth(age));
        let end = oldest.map_or("until it is raised".to_owned(), |record| {
            until(record.at + HOUR)
        });
        (moves > left).then(|| {
            (
                "BudgetSpent",
                format!("budget.perHour allows {left} more moves {end}"),
            )
        })
    }

    /// Names the limits that rule out `unlimited`, a recommendation that ignores them.
    pub(super) fn explain_withheld(&self, unlimited: &Recommendation) -> Option<WaitReason> {
        let budget = &self.status.budget;
        let mut limits = Vec::new();
        let mut blocked = Vec::new();
        for (step, details) in unlimited.moves.iter().zip(&unlimited.details) {
            let name = &step.workload;
            let barred = budget
                .barred
                .iter()
                .rfind(|record| record.workload == *name && record.to == step.to);
            limits.extend(barred.map(|record| {
                (
                    "Barred",
                    format!(
                        "a rollback bars {name} from {} {}",
                        step.to,
                        until(record.at + BARRED_FOR)
                    ),
                )
            }));
            let moved = budget.spent.iter().rfind(|record| record.workload == *name);
            let end = moved.and_then(|record| self.held_until(record));
            limits.extend(end.map(|end| {
                (
                    "MovedRecently",
                    format!("budget.samePodAfter holds {name} {}", until(end)),
                )
            }));
            blocked.extend(
                details
                    .blockers
                    .iter()
                    .map(|blocker| match blocker.consent() {
                        Some(annotation) => (
                            "NeedsConsent",
                            format!(
                                "{name} stays until it is annotated with {annotation}, as {blocker}"
                            ),
                        ),
                        None => ("Blocked", format!("{name} stays while {blocker}")),
                    }),
            );
        }
        limits.extend(blocked);
        let per_round = self.spec.budget.per_round;
        if limits.is_empty() && unlimited.moves.len() > per_round {
            limits.push((
                "RoundTooSmall",
                format!(
                    "the moves pay or are safe only together, and budget.perRound is {per_round}"
                ),
            ));
        }
        limits.extend(self.hourly_limit(unlimited.moves.len().min(per_round)));
        let (reasons, texts): (Vec<_>, Vec<_>) = limits.into_iter().unzip();
        Some((*reasons.first()?, withheld(&texts.join("; "), unlimited)))
    }
}
