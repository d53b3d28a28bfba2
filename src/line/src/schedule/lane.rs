//! A lane: the random number generator and bottleneck shared by all paths with the same impairment.

use std::sync::Arc;

use longhaul_core::units::Delay;
use longhaul_shaping::Impairment;

use super::{Arrival, Payload};
use crate::bottleneck::Bottleneck;
use crate::fate::Fates;
use crate::frame::Medium;
use crate::moment::Moment;
use crate::queues::Item;

/// A packet in a bottleneck.
#[derive(Debug)]
pub(super) struct Waiting<T> {
    pub(super) arrival: Arrival<T>,
    pub(super) medium: Medium,
    /// The delay to apply after the packet leaves the bottleneck.
    pub(super) delay: Delay,
    /// Guard that counts the packet towards its impairment's packet limit.
    pub(super) permit: Option<Arc<()>>,
}

impl<T: Payload> Item for Waiting<T> {
    fn flow_hash(&self) -> u64 {
        self.arrival.flow.map_or(0, |flow| flow.hash())
    }

    fn mark(&mut self) -> bool {
        self.arrival.packet.mark(self.medium)
    }
}

#[derive(Debug)]
pub(super) struct Lane<T> {
    pub(super) fates: Fates,
    /// The rate limiter and its queue, or `None` if the impairment has no rate.
    pub(super) bottleneck: Option<Bottleneck<Waiting<T>>>,
    /// The due time of the last packet that left the bottleneck. Later packets must not overtake
    /// it.
    pub(super) last_due: Moment,
}

impl<T: Payload> Lane<T> {
    /// Creates a lane at `now`. `fallback_seed` is used if the impairment has no seed.
    pub(super) fn new(
        now: Moment,
        impairment: Impairment,
        medium: Medium,
        fallback_seed: u64,
    ) -> Self {
        let seed = impairment.seed.unwrap_or(fallback_seed);
        Self {
            fates: Fates::new(impairment.clone(), seed),
            bottleneck: impairment.netem().rate.map(|shape| shape.rate).map(|rate| {
                Bottleneck::new(
                    now,
                    rate,
                    impairment.queue,
                    impairment.deliveries.clone(),
                    medium,
                    seed,
                )
            }),
            last_due: Moment::START,
        }
    }

    /// Takes over the queued packets of `previous`, which served the same paths in the old table.
    /// `self` must have a rate limit.
    pub(super) fn take_over(&mut self, now: Moment, previous: Self) {
        let impairment = self.fates.impairment().clone();
        self.fates.take_over(previous.fates);
        self.last_due = previous.last_due;
        if let (Some(rate), Some(mut bottleneck)) = (
            impairment.netem().rate.map(|shape| shape.rate),
            previous.bottleneck,
        ) {
            bottleneck.set(now, rate, impairment.queue, impairment.deliveries.clone());
            self.bottleneck = Some(bottleneck);
        }
    }

    /// Returns the due time, including the delay, of the packet that is being sent.
    pub(super) fn next_due(&self) -> Option<Moment> {
        let (departure, waiting) = self.bottleneck.as_ref()?.peek()?;
        Some(departure.after(waiting.delay))
    }
}
