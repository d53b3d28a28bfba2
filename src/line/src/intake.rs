//! Prepares captured packets for the delay schedule.
//!
//! Multicast and broadcast packets are copied once per receiver. Large (GSO) segments are split on
//! paths whose queues count individual packets.

use super::buffer::{OFFLOAD_HEADER, Packet, Pool};
use super::frame::{Flow, Medium};
use super::neighbours::{Neighbours, Receivers};
use super::schedule::{Arrival, Offered, Payload, Schedule};
use super::segments;

/// Outcome counters for the packets captured in one iteration of the event loop.
#[derive(Debug, Default)]
pub(crate) struct IntakeCounts {
    pub(crate) held: u64,
    pub(crate) unmatched: u64,
    pub(crate) dropped: u64,
    pub(crate) lost: u64,
    pub(crate) queue_full: u64,
    pub(crate) duplicated: u64,
    pub(crate) refused: u64,
    pub(crate) more: bool,
}

impl IntakeCounts {
    fn count(&mut self, offered: Offered) {
        match offered {
            Offered::Held => self.held += 1,
            Offered::Unmatched => self.unmatched += 1,
            Offered::Dropped => self.dropped += 1,
            Offered::Lost => self.lost += 1,
            Offered::QueueFull => self.queue_full += 1,
            Offered::Duplicated => {
                self.held += 1;
                self.duplicated += 1;
            }
        }
    }

    pub(crate) fn captured(&self) -> u64 {
        self.held + self.unmatched + self.dropped + self.lost + self.queue_full
    }
}

pub(crate) struct Intake<'a> {
    pub(crate) schedule: &'a mut Schedule<Packet>,
    pub(crate) pool: &'a mut Pool,
    pub(crate) medium: Medium,
    pub(crate) counts: &'a mut IntakeCounts,
}

impl Intake<'_> {
    pub(crate) fn offer(&mut self, mut arrival: Arrival<Packet>, neighbours: &Neighbours) {
        let Some(flow) = arrival.flow else {
            return self.offer_segments(arrival);
        };
        match neighbours.receivers(arrival.packet.frame()) {
            Receivers::Unknown => self.offer_segments(arrival),
            Receivers::One(receiver) => {
                let destination = receiver.address_like(flow.destination);
                if destination != flow.destination && !self.schedule.has_path(&flow) {
                    arrival.flow = Some(Flow {
                        destination,
                        ..flow
                    });
                }
                self.offer_segments(arrival);
            }
            Receivers::All(receivers) => {
                for receiver in receivers {
                    let mut packet = arrival.packet.copy();
                    receiver.address_frame(&mut packet.bytes_mut()[OFFLOAD_HEADER..]);
                    let destination = receiver.address_like(flow.destination);
                    self.offer_segments(Arrival {
                        stamp: arrival.stamp,
                        flow: Some(Flow {
                            destination,
                            ..flow
                        }),
                        size: packet.size(),
                        packet,
                    });
                }
                self.pool.recycle(arrival.packet);
            }
        }
    }

    fn offer_segments(&mut self, arrival: Arrival<Packet>) {
        let is_split = self.schedule.counts_segments(arrival.flow.as_ref());
        let bytes = is_split.then(|| arrival.packet.bytes());
        let Some(frames) = bytes.and_then(|bytes| segments::split(bytes, self.medium)) else {
            return self.counts.count(self.schedule.offer(arrival));
        };
        for frame in frames {
            let packet = Packet::Copied(frame);
            self.counts.count(self.schedule.offer(Arrival {
                size: packet.size(),
                packet,
                ..arrival
            }));
        }
        self.pool.recycle(arrival.packet);
    }
}
