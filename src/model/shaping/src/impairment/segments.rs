//! The treatment of offloaded (GSO) segments, each of which holds many wire packets.

use super::Impairment;
use crate::{LossModel, Route};
use longhaul_core::units::{Probability, Rate};

/// The rate at which a segment of 64 KiB takes a tenth of the default queue.
const MIN_SEGMENT_RATE: Rate = Rate::from_bits_per_second(50_000_000);

impl Impairment {
    /// Returns `true` if all offloaded segments are split, so that each wire packet is impaired
    /// separately.
    pub fn is_per_packet(&self) -> bool {
        self.per_packet
            || self.queue.is_some()
            || self.uplink.is_some()
            || self.shared_route().is_some_and(Route::has_memory)
    }

    /// Returns `true` if the rate is so low that whole segments would overfill its queue.
    pub fn splits_for_rate(&self) -> bool {
        !self.whole_segments && self.rate.is_some_and(|rate| rate < MIN_SEGMENT_RATE)
    }

    /// Returns `true` if loss, duplication or corruption is decided for each packet of a segment.
    pub fn hits_wire_packets(&self) -> bool {
        !self.whole_segments && self.selects_packets()
    }

    /// Returns `true` if loss, duplication or corruption is decided once for a segment.
    pub fn hits_whole_segments(&self) -> bool {
        self.whole_segments && self.selects_packets() && !self.is_per_packet()
    }

    /// Returns `true` if segments are split only when one of their packets is hit. netem cannot
    /// do that.
    pub fn splits_on_hit(&self) -> bool {
        let path = self.effective();
        path.hits_wire_packets() && !path.is_per_packet()
    }

    /// Applies an explicit value of `perPacket`.
    pub fn set_per_packet(&mut self, per_packet: bool) {
        self.per_packet = per_packet;
        self.whole_segments = !per_packet;
    }

    /// Returns `true` if there is duplication, corruption or loss, unless nothing arrives at all.
    fn selects_packets(&self) -> bool {
        if self.duplicate.probability != Probability::ZERO {
            return true;
        }
        match self.loss.share().probability {
            Probability::ONE => false,
            Probability::ZERO => {
                self.corrupt.probability != Probability::ZERO
                    || matches!(self.loss, LossModel::Gilbert(_) | LossModel::States(_))
            }
            _ => true,
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::{Backend, BackendChoice, KernelCapabilities, Row, RowPath, choose_for};

    fn lossy(share: &str, whole_segments: bool) -> Impairment {
        Impairment {
            loss: share.parse::<Probability>().unwrap().into(),
            whole_segments,
            ..Impairment::default()
        }
    }

    #[test]
    fn only_partial_loss_of_wire_packets_needs_the_line() {
        for (impairment, needs_line) in [
            (lossy("1%", false), true),
            (lossy("1%", true), false),
            (lossy("100%", false), false),
        ] {
            let row = Row::from_iter([RowPath {
                selectors: vec!["10.0.0.2".parse().unwrap()],
                impairment,
            }]);
            let [auto, forced] = [BackendChoice::Auto, BackendChoice::Netem]
                .map(|choice| choose_for(choice, &KernelCapabilities::all(), &row).unwrap());
            assert_eq!(auto.0 == Backend::Userspace, needs_line, "{row:?}");
            assert_eq!(forced.0, Backend::Netem);
            assert_eq!(forced.1.contains("whole segments"), needs_line, "{row:?}");
        }
    }
}
