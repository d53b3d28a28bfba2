//! Prepares captured packets for the schedule. Performs no I/O.
//!
//! Later fragments get the ports of the first, and packets to a neighbour's other addresses get its
//! path. Large (GSO) segments are split on paths whose queues count individual packets.

use std::sync::Mutex;

use longhaul_shaping::{AccessLink, QueueConfig, QueueLimit};

use super::fragment_cache::FragmentCache;
use super::frame_parser::{self, Ports};
use super::monotonic_time::MonotonicTime;
use super::neighbours::FrameReceivers;
use super::packet_buffer::{BufferPool, Packet};
use super::packet_scheduler::{ArrivingPacket, PacketScheduler, SchedulablePacket};
use super::segmentation;
use super::shared_links::SharedLinks;

/// Size in bytes above which a downlink's queue hardly notices whether segments are split.
const LONG_QUEUE: u64 = 4 << 20;
/// Longest transmission time, in milliseconds, of a segment that such a downlink keeps whole.
const WHOLE_SEGMENT_MS: u64 = 2;

#[derive(Debug, Default)]
pub(crate) struct PacketPreprocessor {
    /// True if the line receives the packets that come in by an interface.
    pub(crate) is_downlink: bool,
    ports: FragmentCache<Option<Ports>>,
}

impl PacketPreprocessor {
    pub(crate) fn offer(
        &mut self,
        stamp: MonotonicTime,
        packet: Packet,
        schedule: &mut PacketScheduler<Packet>,
        links: Option<&Mutex<SharedLinks<Packet>>>,
        pool: &mut BufferPool,
    ) {
        let arriving = self.classify(stamp, packet, schedule);
        let is_whole = self.is_downlink
            && schedule
                .shared_link()
                .is_some_and(|link| keeps_whole(link, arriving.packet.length()));
        let is_split = !is_whole && schedule.counts_segments(&arriving, links);
        let bytes = is_split.then(|| arriving.packet.bytes());
        let Some(frames) =
            bytes.and_then(|bytes| segmentation::split(bytes, schedule.framing.link_layer))
        else {
            return schedule.offer(arriving);
        };
        for frame in frames {
            let packet = Packet::Copied(frame);
            schedule.offer(ArrivingPacket {
                size: packet.size(),
                packet,
                ..arriving
            });
        }
        pool.recycle(arriving.packet);
    }

    fn classify(
        &mut self,
        stamp: MonotonicTime,
        packet: Packet,
        schedule: &PacketScheduler<Packet>,
    ) -> ArrivingPacket<Packet> {
        let mut flow = frame_parser::flow(packet.frame(), schedule.framing.link_layer)
            .filter(|flow| !(self.is_downlink && flow.is_link_control()));
        let mut is_multicast = false;
        if let Some(flow) = &mut flow {
            flow.ports = self.ports.value(flow, || flow.ports);
            if self.is_downlink {
                flow.original_destination = Some(flow.destination);
                flow.destination = flow.source;
            }
            match schedule.neighbours.receivers(packet.frame()) {
                FrameReceivers::Unknown => {}
                FrameReceivers::All => is_multicast = true,
                FrameReceivers::One(receiver) => {
                    let addressed = receiver.address_flow(*flow);
                    if addressed.destination != flow.destination && !schedule.has_path(flow) {
                        *flow = addressed;
                    }
                }
            }
        }
        ArrivingPacket {
            stamp,
            flow,
            is_multicast,
            size: packet.size(),
            packet,
        }
    }
}

/// Returns `true` if splitting a segment of `length` bytes would only limit a downlink's
/// throughput.
fn keeps_whole(link: AccessLink, length: usize) -> bool {
    matches!(
        link.queue,
        QueueConfig::TailDrop(QueueLimit::Time(_) | QueueLimit::Bytes(_))
    ) && length as u64 <= link.rate.bytes_per_second() / 1_000 * WHOLE_SEGMENT_MS
        && link.room() > LONG_QUEUE
}
