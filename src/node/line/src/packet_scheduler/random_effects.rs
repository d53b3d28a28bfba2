//! Applies loss, duplication and corruption to the packets that enter a path. Performs no I/O.
//!
//! A large segment stays whole unless one of its frames is hit. It is then split into the frames
//! that are hit and the runs between them, each of which counts as a captured packet.

use super::path_state::PathStateIndex;
use super::{ArrivingPacket, PacketScheduler, SchedulablePacket};
use crate::impairment_sampler::{ImpairmentSampler, PacketCopy, PacketOutcome, PacketTiming};
use crate::monotonic_time::MonotonicTime;
use crate::path_table::PathIndex;

/// The values that all parts of a segment share, so that splitting it reorders nothing.
#[derive(Clone, Copy)]
struct PathArrival {
    now: MonotonicTime,
    path: Option<PathIndex>,
    lane: PathStateIndex,
    timing: PacketTiming,
}

impl<T: SchedulablePacket> PacketScheduler<T> {
    pub(super) fn enter_path(
        &mut self,
        now: MonotonicTime,
        packet: ArrivingPacket<T>,
        path: Option<PathIndex>,
    ) {
        let (Some(lane), Some(flow)) = (path.and_then(|path| self.lane_of[path]), packet.flow)
        else {
            if self.admit(&packet) {
                self.counts.unmatched += u64::from(path.is_none());
                self.delay(now, packet, path, PacketTiming::default());
            }
            return;
        };
        let passed = match path.zip(self.path_states[lane].impairment.hang) {
            Some((path, hang)) => self.pass_hang(packet, path, hang),
            None => Some(packet),
        };
        let Some(packet) = passed else { return };

        let impairment = &self.path_states[lane].impairment;
        let frames = if impairment.hits_wire_packets() {
            packet.packet.separable_frames(self.framing.link_layer)
        } else {
            1
        };
        let mut sampler = ImpairmentSampler {
            states: &mut self.random_states,
            owners: self.path_states[lane].owners,
        };
        let timing = self
            .timings
            .value(&flow, || sampler.timing(PacketCopy::Original));
        let arrival = PathArrival {
            now,
            path,
            lane,
            timing,
        };
        let mut hit = sampler.next_hit(frames);
        if frames == 1 || hit.is_none() {
            let outcome = hit.map_or(PacketOutcome::INTACT, |(_, outcome)| outcome);
            return self.apply_outcome(arrival, packet, outcome);
        }
        let mut next = 0;
        while let Some((distance, outcome)) = hit {
            self.enter_part(arrival, &packet, next, distance, PacketOutcome::INTACT);
            self.enter_part(arrival, &packet, next + distance, 1, outcome);
            next += distance + 1;
            hit = self.sampler(lane).next_hit(frames - next);
        }
        self.enter_part(arrival, &packet, next, frames - next, PacketOutcome::INTACT);
    }

    fn sampler(&mut self, lane: PathStateIndex) -> ImpairmentSampler<'_> {
        ImpairmentSampler {
            states: &mut self.random_states,
            owners: self.path_states[lane].owners,
        }
    }

    fn enter_part(
        &mut self,
        arrival: PathArrival,
        segment: &ArrivingPacket<T>,
        first: usize,
        count: usize,
        outcome: PacketOutcome,
    ) {
        if count > 0
            && let Some((packet, size)) = segment.packet.part(first, count, self.framing.link_layer)
        {
            // The first part has been counted as the segment.
            self.counts.captured += u64::from(first > 0);
            let part = ArrivingPacket {
                size,
                packet,
                ..*segment
            };
            self.apply_outcome(arrival, part, outcome);
        }
    }

    fn apply_outcome(
        &mut self,
        arrival: PathArrival,
        packet: ArrivingPacket<T>,
        outcome: PacketOutcome,
    ) {
        let PathArrival {
            now,
            path,
            lane,
            timing,
        } = arrival;
        if outcome.survivors == 0 {
            self.counts.lost += 1;
            return;
        }
        if outcome.survivors == 2 {
            let mut sampler = self.sampler(lane);
            let corruption = sampler.damage(PacketCopy::Duplicate);
            let timing = match packet.flow.and_then(|flow| flow.fragment) {
                Some(_) => timing,
                None => sampler.timing(PacketCopy::Duplicate),
            };
            let copy = ArrivingPacket {
                packet: packet.packet.copy(),
                ..packet
            };
            self.counts.duplicated += 1;
            self.enter_lane(now, copy, (path, lane), corruption, timing);
        }
        self.enter_lane(now, packet, (path, lane), outcome.corruption, timing);
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::collections::BTreeMap;

    use super::*;
    use crate::frame_parser::{LinkFraming, LinkLayer};
    use crate::offload_header::SegmentKind;
    use crate::packet_buffer::{BufferPool, Packet};
    use crate::packet_preprocessor::PacketPreprocessor;
    use crate::path_table::PathTable;
    use crate::segmentation::{split, tests::large};
    use longhaul_core::units::Probability;
    use longhaul_shaping::{CorrelatedProbability, GilbertElliott, Impairment, LossModel};

    const SEGMENTS: usize = 100;
    const FRAMES: usize = 40;

    fn percent(text: &str) -> Probability {
        text.parse().unwrap()
    }

    fn lossy(loss: LossModel) -> Impairment {
        Impairment::default().with_loss(loss).with_seed(Some(7))
    }

    /// Sends large segments over a path, checks the counters, and returns the packets that leave.
    fn transmit(path: Impairment) -> Vec<Packet> {
        let mut schedule = PacketScheduler::<Packet>::new(1 << 30, 0, LinkFraming::ETHERNET, &[]);
        let paths = BTreeMap::from([("10.4.5.6/32".parse().unwrap(), path)]);
        schedule.replace(PathTable::new(&paths), MonotonicTime::START);
        let segment = large(SegmentKind::Tcp4, false, 0, 10, 10 * FRAMES);
        for _ in 0..SEGMENTS {
            PacketPreprocessor::default().offer(
                MonotonicTime::START,
                Packet::Copied(segment.clone().into()),
                &mut schedule,
                None,
                &mut BufferPool::default(),
            );
        }
        let packets: Vec<Packet> =
            std::iter::from_fn(|| schedule.pop_due(MonotonicTime::END, MonotonicTime::END))
                .map(|held| held.packet)
                .collect();
        let counts = schedule.counts;
        assert_eq!(counts.unmatched, 0);
        assert_eq!(
            counts.captured + counts.duplicated,
            counts.lost + packets.len() as u64
        );
        assert_eq!(schedule.bytes, 0);
        packets
    }

    fn on_the_wire(packets: &[Packet]) -> Vec<Box<[u8]>> {
        packets
            .iter()
            .map(Packet::bytes)
            .flat_map(|bytes| {
                split(bytes, LinkLayer::Ethernet).unwrap_or_else(|| vec![bytes.into()])
            })
            .collect()
    }

    #[test]
    fn segments_get_the_same_hits_as_single_frames() {
        let share = CorrelatedProbability::new(percent("3%"));
        for path in [
            lossy(LossModel::Random(share)),
            lossy(LossModel::Random(CorrelatedProbability {
                probability: percent("20%"),
                correlation: percent("25%"),
            })),
            lossy(LossModel::Gilbert(GilbertElliott {
                to_bad: percent("1%"),
                to_good: percent("20%"),
                bad_loss: percent("90%"),
                good_loss: Probability::ZERO,
            })),
            lossy(LossModel::None).with_duplicate(share),
            lossy(LossModel::None).with_corrupt(share),
            lossy(LossModel::Random(share))
                .with_duplicate(share)
                .with_corrupt(share),
        ] {
            let parts = transmit(path.clone());
            let frames = transmit(path.clone().with_per_packet(true));
            assert_eq!(on_the_wire(&parts), on_the_wire(&frames), "{path}");
            assert!(
                SEGMENTS < parts.len() && parts.len() < frames.len() / 3,
                "{path}"
            );
        }
    }

    #[test]
    fn each_loss_adds_at_most_one_part() {
        let parts = transmit(lossy(percent("0.3%").into()));
        let lost = SEGMENTS * FRAMES - on_the_wire(&parts).len();
        assert!((1..30).contains(&lost), "{lost}");
        assert!(parts.len() <= SEGMENTS + lost);
    }

    #[test]
    fn per_packet_false_loses_whole_segments() {
        let mut path = lossy(percent("30%").into());
        path.set_per_packet(false);
        let packets = transmit(path);
        assert!((50..90).contains(&packets.len()));
        assert!(packets.iter().all(|packet| packet.frames() == FRAMES));
    }
}
