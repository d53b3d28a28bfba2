//! Options of an [`Impairment`] that have no dedicated field.
//!
//! The struct was released with only public fields, so adding one would be a breaking change. Each
//! option is encoded as an otherwise meaningless value of a related field, known only to this
//! module.

use super::{Impairment, Reorder, Share};
use crate::Queue;
use longhaul_core::units::{Probability, Rate};

/// The sentinel value of the `reorder` field that encodes `keeps_order`.
const IN_ORDER: Reorder = Reorder {
    share: Share::new(Probability::ZERO),
    gap: 0,
};

/// A rate so high that it adds no delay; like any rate, it preserves packet order.
const UNLIMITED: Rate = Rate::from_gigabits(1_000_000);

/// The sentinel value of the `queue` field that encodes per-packet impairment. It is an unlimited
/// queue, which like any queue splits offloaded TCP segments into packets.
const PER_PACKET: Queue = Queue::Packets(u32::MAX);

impl Impairment {
    /// Returns a placeholder impairment that stands for that of the path to the packet's receiver,
    /// as identified by its MAC address. Only a lab's delay line can resolve it; other delay lines
    /// forward such packets unchanged.
    #[doc(hidden)]
    pub fn by_receiver() -> Self {
        Self {
            stream: u16::MAX,
            ..Self::default()
        }
    }

    /// Returns `true` if packets keep their order despite jitter, even without a rate limit.
    pub fn keeps_order(&self) -> bool {
        self.reorder == Some(IN_ORDER)
    }

    /// Sets [`keeps_order`](Self::keeps_order), which replaces any reordering.
    #[must_use]
    pub fn with_kept_order(self, is_kept: bool) -> Self {
        let reorder = if is_kept {
            Some(IN_ORDER)
        } else {
            self.overtaking()
        };
        Self { reorder, ..self }
    }

    /// Returns the reordering parameters, if packets are reordered.
    pub fn overtaking(&self) -> Option<Reorder> {
        self.reorder.filter(|reorder| *reorder != IN_ORDER)
    }

    /// Returns the rate limit that the back-end applies, if any.
    #[doc(hidden)]
    pub fn serving_rate(&self) -> Option<Rate> {
        self.rate.or(self.keeps_order().then_some(UNLIMITED))
    }

    /// Returns `true` if segmentation offload buffers are split, so that each wire packet is
    /// impaired separately.
    pub fn is_per_packet(&self) -> bool {
        self.queue.is_some() || self.uplink.is_some()
    }

    /// Returns `true` if per-packet impairment was requested explicitly, rather than implied by a
    /// queue.
    pub(crate) fn asks_per_packet(&self) -> bool {
        self.queue == Some(PER_PACKET)
    }

    /// Sets whether segmentation offload buffers are split into wire packets even without a queue
    /// or an uplink.
    #[must_use]
    pub fn with_per_packet(self, is_per_packet: bool) -> Self {
        let queue = self.sized_queue().or(is_per_packet.then_some(PER_PACKET));
        Self { queue, ..self }
    }

    /// Returns the queue of the rate limit, if it has an explicit size or discipline.
    pub fn sized_queue(&self) -> Option<Queue> {
        self.queue.filter(|queue| *queue != PER_PACKET)
    }
}
