//! Builder-style setters of an [`Impairment`].

use super::{CorrelatedProbability, Impairment, Jitter, ReorderSettings};
use crate::{AccessLink, LossModel, QueueConfig};
use longhaul_core::units::{Delay, Rate, Span};

impl Impairment {
    /// Reduces the jitter, spread and reordering to what the delay allows.
    pub fn fit_to_delay(&mut self) {
        if self.jitter.least_delay() > self.delay {
            self.jitter.span = self.delay.into();
        }
        if self.delay == Delay::ZERO {
            self.reorder = None;
            self.jitter = Some(self.jitter.clone())
                .filter(|jitter| jitter.span != Span::ZERO)
                .unwrap_or_default();
        }
        let delay = Span::from(self.delay);
        if let Some(spread) = self.spread.as_mut().filter(|spread| spread.below() > delay) {
            *spread = spread.map(|offset| offset.max(-delay.as_nanos().cast_signed()));
        }
    }

    #[must_use]
    pub fn with_delay(self, delay: Delay) -> Self {
        Self { delay, ..self }
    }

    #[must_use]
    pub fn with_jitter(self, jitter: Jitter) -> Self {
        Self { jitter, ..self }
    }

    #[must_use]
    pub fn with_loss(self, loss: LossModel) -> Self {
        Self { loss, ..self }
    }

    #[must_use]
    pub fn with_duplicate(self, duplicate: CorrelatedProbability) -> Self {
        Self { duplicate, ..self }
    }

    #[must_use]
    pub fn with_corrupt(self, corrupt: CorrelatedProbability) -> Self {
        Self { corrupt, ..self }
    }

    #[must_use]
    pub fn with_reorder(self, reorder: Option<ReorderSettings>) -> Self {
        Self { reorder, ..self }
    }

    #[must_use]
    pub fn with_rate(self, rate: Option<Rate>) -> Self {
        Self { rate, ..self }
    }

    #[must_use]
    pub fn with_queue(self, queue: Option<QueueConfig>) -> Self {
        Self { queue, ..self }
    }

    #[must_use]
    pub fn with_uplink(self, uplink: Option<AccessLink>) -> Self {
        Self { uplink, ..self }
    }

    #[must_use]
    pub fn with_seed(self, seed: Option<u64>) -> Self {
        Self { seed, ..self }
    }

    #[must_use]
    pub fn with_stream(self, stream: u16) -> Self {
        Self { stream, ..self }
    }

    /// Sets [`keep_order`](Self::keep_order), where `Some(true)` removes any reordering.
    #[must_use]
    pub fn with_kept_order(self, keep_order: Option<bool>) -> Self {
        Self {
            keep_order,
            reorder: self.reorder.filter(|_| keep_order != Some(true)),
            ..self
        }
    }

    #[must_use]
    pub fn with_per_packet(self, per_packet: bool) -> Self {
        Self { per_packet, ..self }
    }
}
