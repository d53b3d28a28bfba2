//! The controller's reaction to the changes that longhaul makes to the delays. Performs no I/O.
//!
//! Response times from before a change say nothing about the moves after it. So a change starts a
//! new observation, which may be short, as users wait for its result.

use std::time::Duration;

use super::custom_resource::Status;
use super::round_planner::RoundPlanner;
use crate::time::Timestamp;

/// The observation that suffices after a recent change.
const SHORT_WINDOW: Duration = Duration::from_secs(60);

impl Status {
    /// Records a change of the delays, unless it is known.
    pub(super) fn record_change(&mut self, at: Timestamp) {
        if Some(at) <= self.delays_changed {
            return;
        }
        self.delays_changed = Some(at);

        // The time of a change is rounded down to a second.
        let latest = at + Duration::from_secs(1);
        if let Some(round) = &mut self.round {
            round.delays_changed.get_or_insert(at);
        }
        let has_round = self.round.is_some();
        for record in &mut self.budget.spent {
            record.has_new_delays |= has_round || record.at < latest;
        }
    }

    /// Returns `true` if the delays have changed since the current round was chosen.
    pub(super) fn has_outdated_round(&self) -> bool {
        (self.round.as_ref()).is_some_and(|round| round.delays_changed.is_some())
    }

    /// Returns the time since which neither the delays nor the placement have been changed.
    pub(super) fn steady_since(&self) -> Option<Timestamp> {
        self.last_round_ended.max(self.delays_changed)
    }
}

impl RoundPlanner<'_> {
    /// Returns the length of the observation that a decision needs.
    pub(super) fn required_window(&self) -> Duration {
        let window = self.spec.trigger.window.0;
        match self.status.delays_changed {
            Some(at) if self.now.since(at) < window => window.min(SHORT_WINDOW),
            _ => window,
        }
    }
}
