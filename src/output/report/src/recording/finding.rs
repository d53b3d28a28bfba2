//! An incident on a single path, before it is compared with the other paths.

use super::sample::HOUR;
use super::{DelayChange, IncidentKind, IncidentState, LossEpisode, Period};
use longhaul_core::outage_cause::OutageCause;
use longhaul_core::units::{Probability, nanos};

/// Time after which a change counts as normal, in nanoseconds.
pub(super) const NEW_NORMAL: u64 = 24 * HOUR;
/// Loss that never becomes normal.
const INTOLERABLE_LOSS: f64 = 0.1;

#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct Finding {
    /// A loss leaves out the outages in the period, and a steady one also the episodes.
    pub kind: IncidentKind,
    pub period: Period,
    pub state: IncidentState,
    /// Shows that the path shares an incident of other paths, but neither proves nor measures it.
    pub is_weak: bool,
    /// The finding is the background loss of the whole recording.
    pub is_steady: bool,
    pub cause: Option<OutageCause>,
}

impl Finding {
    pub(super) fn new(kind: IncidentKind, period: Period) -> Self {
        Self {
            kind,
            period,
            state: IncidentState::Ended,
            is_weak: false,
            is_steady: false,
            cause: None,
        }
    }

    pub(super) fn state_at_end(&self, is_ongoing: bool) -> IncidentState {
        let is_new = nanos(self.period.length()) < NEW_NORMAL;
        let is_wrong = match self.kind {
            // That depends on the other changes of the path.
            IncidentKind::Delay { .. } => self.state == IncidentState::Wrong,
            IncidentKind::Loss { loss } => is_new || loss.as_f64() >= INTOLERABLE_LOSS,
            IncidentKind::Outage | IncidentKind::Gap => true,
            IncidentKind::Left => is_new,
            IncidentKind::Joined => false,
        };

        match (is_ongoing, is_wrong) {
            (false, _) => IncidentState::Ended,
            (true, false) => IncidentState::Tolerated,
            (true, true) => IncidentState::Wrong,
        }
    }

    pub(super) fn delay_change(&self) -> Option<DelayChange> {
        match self.kind {
            IncidentKind::Delay { before, during } => Some(DelayChange {
                period: self.period,
                before,
                after: during,
            }),
            _ => None,
        }
    }

    pub(super) fn loss_episode(&self) -> Option<LossEpisode> {
        let loss = match self.kind {
            IncidentKind::Loss { loss } if !self.is_weak => loss,
            IncidentKind::Outage => Probability::ONE,
            _ => return None,
        };
        Some(LossEpisode {
            period: self.period,
            loss,
        })
    }

    /// Returns the signed change of delay in milliseconds, or zero for other kinds.
    pub(super) fn shift(&self) -> f64 {
        self.delay_change().map_or(0.0, |change| {
            change.after.as_millis_f64() - change.before.as_millis_f64()
        })
    }

    /// Returns the loss as a fraction, or the absolute change of delay in milliseconds.
    pub(super) fn size(&self) -> f64 {
        match self.kind {
            IncidentKind::Loss { loss } => loss.as_f64(),
            _ => self.shift().abs(),
        }
    }

    /// Returns `true` if neither chance nor a common factor explains the excess over `typical`.
    pub(super) fn is_far_worse_than(&self, typical: &Self) -> bool {
        match self.delay_change().zip(typical.delay_change()) {
            Some((own, other)) => {
                let factor = own.before.as_millis_f64() / other.before.as_millis_f64();
                self.size() > typical.size() * (1.5 * factor).max(3.0)
            }
            None => self.size() > 2.0 * typical.size() + 0.2,
        }
    }

    /// Weighs size against duration. A loss of 20 % counts as much as a tripled delay, and a fall
    /// half as much as a rise.
    pub(super) fn severity(&self) -> f64 {
        let size = match self.kind {
            IncidentKind::Delay { before, during } => {
                let base = before.min(during).as_millis_f64().max(1.0);
                let weight = if during > before { 1.0 } else { 0.5 };
                weight * (self.shift().abs() / base).ln_1p()
            }
            IncidentKind::Loss { loss } => 5.0 * loss.as_f64(),
            IncidentKind::Outage => 5.0,
            IncidentKind::Gap => 0.05,
            IncidentKind::Joined | IncidentKind::Left => 0.01,
        };
        size * (1.0 + self.period.length().as_secs_f64()).powf(0.75)
    }
}
