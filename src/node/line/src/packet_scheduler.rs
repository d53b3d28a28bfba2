//! Decides which packets are held, until when, and in which order they leave. Performs no I/O.
//!
//! ```text
//! offer ─► uplink ─► copies ─► loss, … ─► service's rate ─► path's rate ─► delay ─► pop_due
//! ```
//!
//! A packet with a constant delay goes straight into a heap by due time. Packets of one path leave
//! in the order of their capture stamps, whatever the order in which they were offered, unless
//! there is independent jitter, reordering, or flow queuing. That also holds when the table is
//! replaced.

mod bottlenecks;
mod hanging_connections;
mod held_packet;
mod path_state;
mod path_table_update;
mod random_effects;
mod reorder_prevention;

use std::collections::{BTreeMap, BTreeSet, BinaryHeap};
use std::fmt::Debug;
use std::sync::{Arc, Mutex};

use self::hanging_connections::HangingConnections;
pub(crate) use self::held_packet::HeldPacket;
use self::path_state::{PathState, PathStateIndex, QueuedPacket};
use self::reorder_prevention::OrderingBounds;
use super::bottleneck::{Bottleneck, DropCounts};
use super::fragment_cache::FragmentCache;
use super::frame_parser::{Flow, LinkFraming, LinkLayer};
use super::impairment_sampler::{ImpairmentSampler, PacketTiming, RandomState};
use super::monotonic_time::MonotonicTime;
use super::neighbours::{Neighbour, Neighbours};
use super::path_table::{PathIndex, PathTable};
use super::shared_links::{PacketRoute, SharedLinks};
use super::tcp_segment::TcpSegment;
use longhaul_core::sync::lock;
use longhaul_core::units::{Delay, Span};
use longhaul_shaping::{AccessLink, Corruption, PacketSelector};

/// A packet that the schedule can measure, duplicate, mark and corrupt.
pub(crate) trait SchedulablePacket: Sized + Debug + Send + 'static {
    fn length(&self) -> usize;

    /// Returns the number of frames on the wire.
    fn frames(&self) -> usize {
        1
    }

    /// Returns the number of frames that [`part`](Self::part) can separate.
    fn separable_frames(&self, _link_layer: LinkLayer) -> usize {
        1
    }

    /// Returns `count` frames from number `first` on as one packet, with the memory that it uses.
    /// Returns `None` if the packet cannot be split.
    fn part(&self, _first: usize, _count: usize, _link_layer: LinkLayer) -> Option<(Self, usize)> {
        None
    }

    /// Returns the segment of a packet that is known to be TCP.
    fn tcp_segment(&self, _link_layer: LinkLayer) -> Option<TcpSegment<'_>> {
        None
    }

    fn copy(&self) -> Self;

    /// Returns a copy that is addressed to `receiver`.
    fn copy_for(&self, receiver: &Neighbour) -> Self;

    /// Sets the ECN mark. Returns `false` if the sender does not support ECN.
    fn mark(&mut self, link_layer: LinkLayer) -> bool;

    /// Returns the packet with one bit flipped, or `None` if it must be dropped instead.
    fn damaged(self, corruption: Corruption) -> Option<Self>;
}

#[derive(Debug)]
pub(crate) struct ArrivingPacket<T> {
    pub(crate) stamp: MonotonicTime,
    /// The fields that select the packet's path; `None` for non-IP packets.
    pub(crate) flow: Option<Flow>,
    /// True if each neighbour gets a copy.
    pub(crate) is_multicast: bool,
    pub(crate) size: usize,
    pub(crate) packet: T,
}

/// Packet counts, as described by [`LineCounters`](crate::LineCounters).
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct PacketCounts {
    pub(crate) captured: u64,
    pub(crate) unmatched: u64,
    pub(crate) lost: u64,
    pub(crate) duplicated: u64,
    pub(crate) dropped_memory: u64,
    pub(crate) dropped_queue: u64,
    pub(crate) dropped_early: u64,
    pub(crate) marked: u64,
}

/// The packets being delayed, and the path table that determines their delays.
#[derive(Debug)]
pub(crate) struct PacketScheduler<T> {
    paths: PathTable,
    pub(crate) framing: LinkFraming,
    pub(crate) neighbours: Neighbours,
    path_states: Vec<PathState<T>>,
    /// The random state of each lane.
    random_states: Vec<RandomState>,
    /// Random states of former lanes, which continue if their effects return.
    dormant: BTreeMap<PacketSelector, RandomState>,
    /// For each path, its lane, if it has one.
    lane_of: Vec<Option<PathStateIndex>>,
    /// The next event of each busy bottleneck that feeds another.
    feeders: BTreeSet<(MonotonicTime, PathStateIndex)>,
    /// The next event of each other busy bottleneck.
    last_stages: BTreeSet<(MonotonicTime, PathStateIndex)>,
    /// The rate-limited uplink that the paths share, if any.
    uplink: Option<Bottleneck<QueuedPacket<T>>>,
    next_seed: u64,
    /// The lower bounds for each path's due times.
    ordering_bounds: Vec<OrderingBounds>,
    /// The latest due time on paths that the table no longer has.
    removed_due: MonotonicTime,
    /// The latest due time of a packet whose path may have been cut since it was sent.
    cut_due: MonotonicTime,
    /// The latest due time of any packet so far.
    pub(crate) last_due: MonotonicTime,
    timings: FragmentCache<PacketTiming>,
    hanging: HangingConnections<T>,
    heap: BinaryHeap<HeldPacket<T>>,
    sequence: u64,
    /// Number of packets waiting in bottlenecks.
    waiting: usize,
    /// Memory used by all held packets, in bytes.
    bytes: usize,
    /// Memory used by this sender's packets on shared links, in bytes.
    pub(crate) bytes_on_links: usize,
    /// Upper limit for `bytes` and `bytes_on_links` together.
    memory_limit: usize,
    /// Dropped packets that have not been counted yet.
    drops: DropCounts<QueuedPacket<T>>,
    /// The counts since the owner last reset them.
    pub(crate) counts: PacketCounts,
}

impl<T: SchedulablePacket> PacketScheduler<T> {
    /// Creates an empty schedule that holds at most `memory_limit` bytes. `next_seed` seeds
    /// impairments that have no seed of their own.
    pub(crate) fn new(
        memory_limit: usize,
        next_seed: u64,
        framing: LinkFraming,
        neighbours: &[Neighbour],
    ) -> Self {
        Self {
            paths: PathTable::default(),
            framing,
            neighbours: Neighbours::new(neighbours),
            path_states: Vec::new(),
            random_states: Vec::new(),
            dormant: BTreeMap::new(),
            lane_of: Vec::new(),
            feeders: BTreeSet::new(),
            last_stages: BTreeSet::new(),
            uplink: None,
            next_seed,
            ordering_bounds: Vec::new(),
            removed_due: MonotonicTime::START,
            cut_due: MonotonicTime::START,
            last_due: MonotonicTime::START,
            timings: FragmentCache::default(),
            hanging: HangingConnections::new(),
            heap: BinaryHeap::new(),
            sequence: 0,
            waiting: 0,
            bytes: 0,
            bytes_on_links: 0,
            memory_limit,
            drops: DropCounts::default(),
            counts: PacketCounts::default(),
        }
    }

    pub(crate) fn offer(&mut self, packet: ArrivingPacket<T>) {
        let now = packet.stamp;
        if self.waiting > 0 {
            self.advance_feeders(now);
        }
        if packet.is_multicast {
            return self.offer_multicast(packet);
        }
        self.counts.captured += 1;
        let path = self.path_of(&packet);
        if !self.uses_uplink(path) {
            self.enter_path(now, packet, path);
        } else if self.admit(&packet) {
            self.enter_uplink(now, self.to_waiting(packet, PacketTiming::default()));
        }
    }

    /// Sends the copies that bypass the uplink. All others pass it as a single packet.
    fn offer_multicast(&mut self, arriving: ArrivingPacket<T>) {
        let now = arriving.stamp;
        let mut served = Vec::new();
        let mut needs_uplink = false;
        for (index, receiver) in self.neighbours.clone().iter().enumerate() {
            let path = arriving
                .flow
                .and_then(|flow| self.paths.lookup(&receiver.address_flow(flow)));
            if self.uses_uplink(path) {
                needs_uplink = true;
            } else {
                served.push(index);
                self.counts.captured += 1;
                self.send_copy(now, &arriving, receiver);
            }
        }
        self.counts.captured += u64::from(needs_uplink);
        if needs_uplink && self.admit(&arriving) {
            let mut packet = self.to_waiting(arriving, PacketTiming::default());
            packet.served = served.into();
            self.enter_uplink(now, packet);
        }
    }

    fn leave_uplink(&mut self, now: MonotonicTime, packet: QueuedPacket<T>) {
        self.stop_waiting(&packet);
        if !packet.packet.is_multicast {
            let path = self.path_of(&packet.packet);
            return self.enter_path(now, packet.packet, path);
        }
        self.counts.captured += self.copies(&packet) - 1;
        for (index, receiver) in self.neighbours.clone().iter().enumerate() {
            if packet.served.binary_search(&index).is_err() {
                self.send_copy(now, &packet.packet, receiver);
            }
        }
    }

    /// Returns the number of receivers that still wait for a packet.
    fn copies(&self, packet: &QueuedPacket<T>) -> u64 {
        if packet.packet.is_multicast {
            (self.neighbours.iter().count() - packet.served.len()) as u64
        } else {
            1
        }
    }

    fn send_copy(
        &mut self,
        now: MonotonicTime,
        multicast: &ArrivingPacket<T>,
        receiver: &Neighbour,
    ) {
        let copy = ArrivingPacket {
            flow: multicast.flow.map(|flow| receiver.address_flow(flow)),
            is_multicast: false,
            packet: multicast.packet.copy_for(receiver),
            ..*multicast
        };
        let path = self.path_of(&copy);
        self.enter_path(now, copy, path);
    }

    fn path_of(&self, packet: &ArrivingPacket<T>) -> Option<PathIndex> {
        self.paths.lookup(packet.flow.as_ref()?)
    }

    fn uses_uplink(&self, path: Option<PathIndex>) -> bool {
        self.uplink.is_some() && path.is_some_and(|path| self.paths.uplink(path).is_some())
    }

    /// Returns `true` if there is memory for a packet, and counts it as dropped otherwise.
    fn admit(&mut self, packet: &ArrivingPacket<T>) -> bool {
        let fits = self.bytes + self.bytes_on_links + packet.size <= self.memory_limit;
        self.counts.dropped_memory += u64::from(!fits);
        fits
    }

    fn to_waiting(&self, packet: ArrivingPacket<T>, timing: PacketTiming) -> QueuedPacket<T> {
        QueuedPacket {
            packet,
            link_layer: self.framing.link_layer,
            timing,
            is_marked: false,
            served: Box::default(),
        }
    }

    fn enter_lane(
        &mut self,
        now: MonotonicTime,
        mut arriving: ArrivingPacket<T>,
        (path, lane): (Option<PathIndex>, PathStateIndex),
        corruption: Option<Corruption>,
        timing: PacketTiming,
    ) {
        if !self.admit(&arriving) {
            return;
        }
        if let Some(corruption) = corruption {
            let Some(packet) = arriving.packet.damaged(corruption) else {
                self.counts.lost += 1;
                return;
            };
            arriving.packet = packet;
        }
        match self.path_states[lane].first_stage {
            None => self.delay(now, arriving, path, timing),
            stage => self.pass_on(now, stage, self.to_waiting(arriving, timing)),
        }
    }

    /// Holds a packet that has passed all bottlenecks at `now` for the delay of its path.
    fn delay(
        &mut self,
        now: MonotonicTime,
        packet: ArrivingPacket<T>,
        path: Option<PathIndex>,
        timing: PacketTiming,
    ) {
        let mut due = now;
        let mut route = None;
        if let Some(path) = path {
            due = self.due(now, path, timing);
            let impairment = self.paths.impairment(path);
            if let Some(spread) = impairment.spread.as_ref().filter(|_| !timing.overtakes)
                && let Some(flow) = packet.flow.as_ref().and_then(Flow::symmetric_hash)
            {
                due = due.shifted(spread.offset(flow));
            }
            route = self.paths.hops(path).map(|hops| PacketRoute {
                hops: Arc::clone(hops),
                advance: now.since(due),
                flow: packet.flow.map_or(0, |flow| flow.hash()),
                keeps_order: impairment.wanders(),
            });
            due = due.max(now);
        }
        if let Some(bounds) = path.map(|path| &mut self.ordering_bounds[path]) {
            bounds.last_due = bounds.last_due.max(due);
        }
        self.last_due = self.last_due.max(due);
        self.bytes += packet.size;
        self.sequence += 1;
        self.heap.push(HeldPacket {
            due,
            stamp: packet.stamp,
            sequence: self.sequence,
            size: packet.size,
            packet: packet.packet,
            route,
        });
    }

    /// Returns the time at which a packet's own delay ends. Before links, that may be earlier than
    /// `now`: the links then make up the difference.
    fn due(&mut self, now: MonotonicTime, path: PathIndex, timing: PacketTiming) -> MonotonicTime {
        let impairment = self.paths.impairment(path);
        let links = impairment.route_delay();
        let earliest = now.before(links);
        if timing.overtakes && impairment.reorder.is_some() {
            return earliest;
        }
        let bounds = &mut self.ordering_bounds[path];
        let mut due = bounds
            .nominal
            .raise(now.after(impairment.delay).before(links));
        let has_jitter = impairment.jitter.span != Span::ZERO;
        if has_jitter && let Some(lane) = self.lane_of[path] {
            let mut sampler = ImpairmentSampler {
                states: &mut self.random_states,
                owners: self.path_states[lane].owners,
            };
            let offset = sampler.jitter_offset(impairment, now, timing.jitter);
            due = due.shifted(offset).max(earliest);
        }
        if let Some(lane) = self.lane_of[path]
            && let Some(order) = self.path_states[lane].order
        {
            due = bounds.due.raise(
                due.max(self.path_states[lane].last_due)
                    .max(self.path_states[order].last_due),
            );
            self.path_states[lane].last_due = due;
            self.path_states[order].last_due = due;
            due
        } else if has_jitter {
            due.max(bounds.due.bound())
        } else {
            bounds.due.raise(due)
        }
    }

    /// Returns `true` if a large (GSO) segment must be split, because it may pass through a queue
    /// that counts individual packets.
    pub(crate) fn counts_segments(
        &self,
        packet: &ArrivingPacket<T>,
        links: Option<&Mutex<SharedLinks<T>>>,
    ) -> bool {
        if !self.paths.has_queues() || packet.packet.frames() == 1 {
            return false;
        }
        packet.is_multicast
            || self.path_of(packet).is_some_and(|path| {
                let route = self.paths.only_links(path).zip(links);
                let length = packet.packet.length();
                self.paths.is_behind_queue(path)
                    && !route.is_some_and(|(hops, links)| lock(links).keeps_whole(hops, length))
            })
    }

    pub(crate) fn shared_link(&self) -> Option<AccessLink> {
        self.paths.shared_uplink()
    }

    /// Returns the time at which the uplink's backlog will have been sent, if there is an uplink.
    pub(crate) fn uplink_free(&self, now: MonotonicTime) -> Option<MonotonicTime> {
        Some(now.plus(self.uplink.as_ref()?.wait(now).unwrap_or_default()))
    }

    /// Returns the earliest time at which a packet can be due.
    pub(crate) fn next_due(&self) -> Option<MonotonicTime> {
        let held = self.heap.peek().map(|held| held.due);
        if self.waiting == 0 {
            return held;
        }
        held.into_iter().chain(self.next_from_bottlenecks()).min()
    }

    /// Returns the shortest delay of the packets that are captured.
    pub(crate) fn shortest_delay(&self) -> Option<Delay> {
        if self.paths.forwards_unimpaired() {
            Some(Delay::ZERO)
        } else {
            self.paths.shortest()
        }
    }

    pub(crate) fn has_path(&self, flow: &Flow) -> bool {
        self.paths.lookup(flow).is_some()
    }

    /// Removes the next packet that is due. Packets captured after the time `complete` must wait,
    /// because older ones may not have been added to the schedule yet.
    pub(crate) fn pop_due(
        &mut self,
        now: MonotonicTime,
        complete: MonotonicTime,
    ) -> Option<HeldPacket<T>> {
        self.pop_due_if(now, complete, |_| true)
    }

    /// Like [`pop_due`](Self::pop_due), but keeps the next packet unless `accept` returns `true`.
    pub(crate) fn pop_due_if(
        &mut self,
        now: MonotonicTime,
        complete: MonotonicTime,
        accept: impl FnOnce(&HeldPacket<T>) -> bool,
    ) -> Option<HeldPacket<T>> {
        if self.waiting > 0 {
            self.settle(now);
        }
        let next = self.heap.peek()?;
        if next.due > now || next.stamp > complete || !accept(next) {
            return None;
        }
        let held = self.heap.pop()?;
        self.bytes -= held.size;
        Some(held)
    }

    pub(crate) fn len(&self) -> usize {
        self.heap.len() + self.waiting
    }

    /// Frees the memory that was allocated during a burst.
    pub(crate) fn shrink(&mut self) {
        // The gap between an eighth and the new half-full heap keeps a varying load from
        // reallocating it again and again.
        if self.heap.capacity() > 1024 && self.heap.len() < self.heap.capacity() / 8 {
            self.heap.shrink_to(self.heap.len() * 2);
        }
    }
}

#[cfg(test)]
mod tests;
