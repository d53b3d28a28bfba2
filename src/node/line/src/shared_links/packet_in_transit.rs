//! A packet on its way over shared links.

use std::cmp::Ordering;
use std::sync::Arc;

use super::HopIndex;
use crate::frame_parser::LinkLayer;
use crate::monotonic_time::MonotonicTime;
use crate::packet_scheduler::{HeldPacket, SchedulablePacket};
use crate::queues::QueueablePacket;
use longhaul_core::units::Span;

/// The links that a packet crosses. It keeps them if the route of its path changes.
#[derive(Debug, Clone)]
pub(crate) struct PacketRoute {
    pub(crate) hops: Arc<[HopIndex]>,
    /// The time by which the packet's own jitter, spread or reordering shortens the links' delays.
    pub(crate) advance: Span,
    /// The hash of the packet's flow.
    pub(crate) flow: u64,
    /// True if `advance` varies, but must not reorder the flow.
    pub(crate) keeps_order: bool,
}

#[derive(Debug)]
pub(crate) struct PacketInTransit<T> {
    /// The packet, or `None` once a link has corrupted it beyond delivery.
    pub(crate) packet: Option<T>,
    pub(crate) sender: u64,
    /// The time of capture.
    pub(crate) stamp: MonotonicTime,
    /// The memory that the packet uses, in bytes.
    pub(crate) size: usize,
    /// Number of queues that have marked the packet with ECN.
    pub(crate) marks: u64,
    pub(super) route: PacketRoute,
    /// Number of links whose queue the packet has passed.
    pub(super) position: usize,
    /// The length on the wire, in bytes.
    pub(super) length: usize,
    /// Number of frames on the wire; more than 1 for a large segment.
    pub(super) frames: u64,
    /// The time at which the packet reached its current link.
    pub(super) queued: MonotonicTime,
    /// True if the current link's queue has marked the packet.
    pub(super) is_marked: bool,
    /// True if the route began with an advance.
    pub(super) is_hurried: bool,
}

impl<T: SchedulablePacket> PacketInTransit<T> {
    pub(crate) fn new(sender: u64, held: HeldPacket<T>, route: PacketRoute) -> Self {
        Self {
            length: held.packet.length(),
            frames: held.packet.frames() as u64,
            packet: Some(held.packet),
            sender,
            stamp: held.stamp,
            size: held.size,
            marks: 0,
            is_hurried: route.advance != Span::ZERO,
            route,
            position: 0,
            queued: held.due,
            is_marked: false,
        }
    }

    pub(super) fn next_hop(&self) -> Option<HopIndex> {
        self.route.hops.get(self.position).copied()
    }

    /// Returns the link on whose wire the packet is, unless it is in a queue.
    pub(super) fn previous_hop(&self) -> Option<HopIndex> {
        self.route.hops.get(self.position.checked_sub(1)?).copied()
    }
}

impl<T: SchedulablePacket> QueueablePacket for PacketInTransit<T> {
    fn flow_hash(&self) -> u64 {
        self.route.flow
    }

    fn mark(&mut self) -> bool {
        let packet = self.packet.as_mut();
        self.is_marked = packet.is_some_and(|packet| packet.mark(LinkLayer::Ethernet));
        self.is_marked
    }
}

/// A packet with the time of its next step, ordered so that a `BinaryHeap` yields the earliest.
#[derive(Debug)]
pub(super) struct ScheduledPacket<T> {
    pub(super) time: MonotonicTime,
    pub(super) sequence: u64,
    pub(super) packet: PacketInTransit<T>,
}

impl<T> Ord for ScheduledPacket<T> {
    fn cmp(&self, other: &Self) -> Ordering {
        (other.time, other.sequence).cmp(&(self.time, self.sequence))
    }
}

impl<T> PartialOrd for ScheduledPacket<T> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl<T> PartialEq for ScheduledPacket<T> {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl<T> Eq for ScheduledPacket<T> {}
