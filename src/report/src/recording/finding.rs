//! An incident on a single path, before it is compared with the other paths.

use super::{DelayChange, IncidentKind, LossEpisode, Period};
use longhaul_core::units::Probability;

#[derive(Debug, Clone, Copy)]
pub(super) struct Finding {
    pub kind: IncidentKind,
    pub period: Period,
    /// Shows that the path shares an incident of other paths, but neither proves nor measures it.
    pub is_weak: bool,
}

impl Finding {
    pub(super) fn new(kind: IncidentKind, period: Period) -> Self {
        Self {
            kind,
            period,
            is_weak: false,
        }
    }

    pub(super) fn delay_change(&self) -> Option<DelayChange> {
        match self.kind {
            IncidentKind::LastingChange { before, after }
            | IncidentKind::Drift { before, after }
            | IncidentKind::TemporaryChange {
                usual: before,
                during: after,
            } => Some(DelayChange {
                period: self.period,
                before,
                after,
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

    /// Weighs size against duration. A loss of 20 % counts as much as a tripled delay.
    pub(super) fn severity(&self) -> f64 {
        let size = match (self.kind, self.delay_change()) {
            (_, Some(change)) => {
                (self.shift().abs() / change.before.as_millis_f64().max(5.0)).ln_1p()
            }
            (IncidentKind::Loss { loss }, _) => 5.0 * loss.as_f64(),
            (IncidentKind::Outage, _) => 5.0,
            (IncidentKind::Gap, _) => 0.05,
            _ => 0.01,
        };
        size * (1.0 + self.period.length().as_secs_f64()).powf(0.25)
    }

    /// Returns the kind without its values, and whether the delay fell.
    pub(super) fn class(&self) -> (u8, bool) {
        let kind = match self.kind {
            IncidentKind::LastingChange { .. } => 0,
            IncidentKind::TemporaryChange { .. } => 1,
            IncidentKind::Drift { .. } => 2,
            IncidentKind::Loss { .. } => 3,
            IncidentKind::Outage => 4,
            IncidentKind::Gap => 5,
            IncidentKind::Joined => 6,
            IncidentKind::Left => 7,
        };
        (kind, self.shift() < 0.0)
    }
}
