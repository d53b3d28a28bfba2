//! Moves the packets of all senders over the links that they share. Performs no I/O.
//!
//! ```text
//! enter ─► loss ─► queue ─► transmission ─► delay ─► next link … ─► pop_due
//! ```
//!
//! Every step happens at its computed time, in the order of those times. The caller must not
//! [`advance`](SharedLinks::advance) beyond a time before which further packets may enter.

mod direction_state;
mod packet_in_transit;
#[cfg(test)]
mod tests;
mod usage;

use std::collections::{BTreeMap, BTreeSet, BinaryHeap};
use std::num::NonZeroUsize;
use std::sync::Arc;

use self::direction_state::LinkDirectionState;
use self::packet_in_transit::ScheduledPacket;
pub(crate) use self::packet_in_transit::{PacketInTransit, PacketRoute};
pub use self::usage::{LinkLoad, LinkUsage};
use crate::bottleneck::{Bottleneck, DropCounts};
use crate::frame_parser::LinkFraming;
use crate::monotonic_time::MonotonicTime;
use crate::packet_scheduler::SchedulablePacket;
use crate::queues::QueueEntry;
use crate::sender_group::GroupIndex;
use longhaul_core::units::{Delay, Span};
use longhaul_shaping::Hop;

pub(crate) type HopIndex = usize;

/// Longest time that all links of a route together may take to transmit a segment that stays
/// whole. Its frames are late by at most this time, a fifth of the default tolerance.
const WHOLE_SEGMENT_TIME: Span = Span::from_micros(200);

/// The reason why a packet does not leave its links.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum DropReason {
    /// Random loss, a failed link or a missing route.
    Lost,
    FullQueue,
    /// A queue discipline dropped it although the queue had room.
    Early,
}

/// Returns the group that serves a sender, of `groups` in all.
pub(crate) fn group_of(sender: u64, groups: usize) -> GroupIndex {
    usize::try_from(sender % groups as u64).unwrap_or(0)
}

/// The packets of one group of senders that have left the queues.
#[derive(Debug)]
struct GroupOutput<T> {
    /// The packets that have passed their last queue.
    deliveries: BinaryHeap<ScheduledPacket<T>>,
    dropped: Vec<(DropReason, PacketInTransit<T>)>,
}

/// A discrete-event simulation of all shared links.
///
/// Each packet is in `arrivals`, in the bottleneck of one direction, or in the output of its
/// group. It leaves through `pop_due` or `take_dropped`. `clock` never goes back, and at equal
/// times a departure precedes an arrival. Directions are never removed, so the indices in a
/// packet's route stay valid when the network changes.
#[derive(Debug)]
pub(crate) struct SharedLinks<T> {
    directions: Vec<LinkDirectionState<T>>,
    /// The index of each direction, by the name of its link and of its start.
    indices: BTreeMap<(String, String), HopIndex>,
    /// The packets that are on their way to a queue.
    arrivals: BinaryHeap<ScheduledPacket<T>>,
    /// The next departure from each busy queue.
    departures: BTreeSet<(MonotonicTime, HopIndex)>,
    outputs: Vec<GroupOutput<T>>,
    /// The time of the latest step.
    clock: MonotonicTime,
    /// The shortest delay that any link has ever had.
    shortest_delay: Delay,
    /// Number of packets for which links may take less than their delay.
    hurried: usize,
    /// Orders packets with equal times by their insertion into a heap.
    sequence: u64,
    next_seed: u64,
    /// Receives the drops of a bottleneck. They move to `outputs` within the same step.
    drops: DropCounts<PacketInTransit<T>>,
}

impl<T: SchedulablePacket> SharedLinks<T> {
    /// Creates a network without links. `next_seed` seeds the links that have no seed of their own.
    pub(crate) fn new(next_seed: u64) -> Self {
        Self::with_groups(next_seed, NonZeroUsize::MIN)
    }

    /// Like [`new`](Self::new), for senders in several groups.
    pub(crate) fn with_groups(next_seed: u64, groups: NonZeroUsize) -> Self {
        let outputs = (0..groups.get()).map(|_| GroupOutput {
            deliveries: BinaryHeap::new(),
            dropped: Vec::new(),
        });
        Self {
            directions: Vec::new(),
            indices: BTreeMap::new(),
            arrivals: BinaryHeap::new(),
            departures: BTreeSet::new(),
            outputs: outputs.collect(),
            clock: MonotonicTime::START,
            shortest_delay: Delay::from_nanos(u64::MAX),
            hurried: 0,
            sequence: 0,
            next_seed,
            drops: DropCounts::default(),
        }
    }

    fn output(&mut self, sender: u64) -> &mut GroupOutput<T> {
        let group = group_of(sender, self.outputs.len());
        &mut self.outputs[group]
    }

    /// Returns the index of a direction, which is created if it is new.
    pub(crate) fn index(
        &mut self,
        hop: &Arc<Hop>,
        framing: LinkFraming,
        now: MonotonicTime,
    ) -> HopIndex {
        let key = (hop.link.clone(), hop.from.clone());
        if let Some(index) = self.indices.get(&key) {
            return *index;
        }
        self.next_seed = self.next_seed.wrapping_add(1);
        self.shortest_delay = self.shortest_delay.min(hop.impairment.shortest_delay());
        self.directions
            .push(LinkDirectionState::new(hop, framing, self.next_seed, now));
        self.indices.insert(key, self.directions.len() - 1);
        self.directions.len() - 1
    }

    /// Changes a direction at `now`. Waiting packets leave at the new rate, and those on the wire
    /// keep their time. A failure drops both.
    pub(crate) fn set(&mut self, hop: &Arc<Hop>, framing: LinkFraming, now: MonotonicTime) {
        self.advance(now);
        let now = now.max(self.clock);
        let index = self.index(hop, framing, now);
        if self.directions[index].hop == *hop {
            return;
        }
        self.shortest_delay = self.shortest_delay.min(hop.impairment.shortest_delay());
        let previous = self.directions[index].next_departure();
        let released = self.directions[index].set(hop, framing, now);
        self.reschedule(index, previous);
        for packet in released.into_iter().flat_map(Bottleneck::release) {
            if hop.is_failed {
                self.drop_at_failure(index, now, packet);
            } else {
                self.transmit(index, now, packet);
            }
        }
        if hop.is_failed {
            self.empty_wire(index, now);
        }
    }

    fn empty_wire(&mut self, index: HopIndex, now: MonotonicTime) {
        let mut lost = Vec::new();
        let deliveries = self.outputs.iter_mut().map(|output| &mut output.deliveries);
        for heap in std::iter::once(&mut self.arrivals).chain(deliveries) {
            let mut all = std::mem::take(heap).into_vec();
            lost.extend(all.extract_if(.., |timed| {
                timed.time > now && timed.packet.previous_hop() == Some(index)
            }));
            *heap = all.into();
        }
        for timed in lost {
            self.drop_at_failure(index, now, timed.packet);
        }
    }

    fn drop_at_failure(&mut self, index: HopIndex, now: MonotonicTime, packet: PacketInTransit<T>) {
        self.directions[index].record(now, |load| load.failure_drops += packet.frames);
        self.discard(DropReason::Lost, packet);
    }

    /// Returns `true` if the links would treat all frames of a segment of `length` bytes alike, so
    /// that it need not be split.
    pub(crate) fn keeps_whole(&self, hops: &[HopIndex], length: usize) -> bool {
        let mut time = Span::ZERO;
        hops.iter().all(|index| {
            let direction = &self.directions[*index];
            time = time + direction.sending_time(length);
            time <= WHOLE_SEGMENT_TIME && direction.passes_all(self.clock)
        })
    }

    /// Adds a packet that reaches its first link at `time`.
    pub(crate) fn enter(&mut self, time: MonotonicTime, packet: PacketInTransit<T>) {
        self.hurried += usize::from(packet.is_hurried);
        if packet.next_hop().is_none() {
            return self.discard(DropReason::Lost, packet);
        }
        self.push(time, packet);
    }

    fn push(&mut self, time: MonotonicTime, packet: PacketInTransit<T>) {
        self.sequence += 1;
        let sequence = self.sequence;
        let heap = match packet.next_hop() {
            Some(_) => &mut self.arrivals,
            None => &mut self.output(packet.sender).deliveries,
        };
        heap.push(ScheduledPacket {
            time,
            sequence,
            packet,
        });
    }

    /// Takes all steps up to `until`.
    pub(crate) fn advance(&mut self, until: MonotonicTime) {
        while let Some(time) = self.next_step().filter(|time| *time <= until) {
            // A packet that its sender's socket has delivered late enters now.
            self.clock = self.clock.max(time);
            // A queue must release what is due before it takes a packet.
            if let Some(&(_, index)) = self
                .departures
                .first()
                .filter(|(due, _)| *due <= self.clock)
            {
                self.depart(index);
            } else if let Some(ScheduledPacket { packet, .. }) = self.arrivals.pop() {
                self.arrive(packet);
            }
        }
    }

    fn next_step(&self) -> Option<MonotonicTime> {
        let arrival = self.arrivals.peek().map(|timed| timed.time);
        let departure = self.departures.first().map(|(time, _)| *time);
        arrival.into_iter().chain(departure).min()
    }

    fn arrive(&mut self, mut packet: PacketInTransit<T>) {
        let now = self.clock;
        let Some(index) = packet.next_hop() else {
            return;
        };
        let direction = &mut self.directions[index];
        if direction.hop.is_failed {
            return self.drop_at_failure(index, now, packet);
        }
        if !direction.survives(&mut packet) {
            direction.record(now, |load| load.lost += packet.frames);
            return self.discard(DropReason::Lost, packet);
        }
        packet.queued = now;
        let previous = direction.next_departure();
        let Some(bottleneck) = &mut direction.bottleneck else {
            return self.transmit(index, now, packet);
        };
        let entry = QueueEntry {
            since: now,
            length: packet.length,
            item: packet,
        };
        bottleneck.offer(now, entry, &mut self.drops);
        self.reschedule(index, previous);
        self.count_drops(index);
    }

    fn depart(&mut self, index: HopIndex) {
        let direction = &mut self.directions[index];
        let previous = direction.next_departure();
        let bottleneck = direction.bottleneck.as_mut();
        let departed = bottleneck.and_then(|queue| queue.depart(self.clock, &mut self.drops));
        self.reschedule(index, previous);
        self.count_drops(index);
        if let Some((time, packet)) = departed {
            self.transmit(index, time, packet);
        }
    }

    /// Puts a packet on the wire of a link at `now`.
    fn transmit(&mut self, index: HopIndex, now: MonotonicTime, mut packet: PacketInTransit<T>) {
        let arrival = self.directions[index].transmit(now, &mut packet);
        packet.position += 1;
        self.push(arrival, packet);
    }

    fn reschedule(&mut self, index: HopIndex, previous: Option<MonotonicTime>) {
        let next = self.directions[index].next_departure();
        if next != previous {
            if let Some(time) = previous {
                self.departures.remove(&(time, index));
            }
            self.departures.extend(next.map(|time| (time, index)));
        }
    }

    fn count_drops(&mut self, index: HopIndex) {
        while let Some(packet) = self.drops.packets.pop() {
            let is_early = self.drops.early > 0;
            self.drops.early -= u64::from(is_early);
            self.directions[index].record(self.clock, |load| {
                load.queue_drops += packet.frames;
                load.early_drops += u64::from(is_early) * packet.frames;
            });
            self.discard(
                if is_early {
                    DropReason::Early
                } else {
                    DropReason::FullQueue
                },
                packet,
            );
        }
    }

    fn discard(&mut self, reason: DropReason, packet: PacketInTransit<T>) {
        self.leave(&packet);
        self.output(packet.sender).dropped.push((reason, packet));
    }

    fn leave(&mut self, packet: &PacketInTransit<T>) {
        self.hurried -= usize::from(packet.is_hurried);
    }

    /// Returns `1 / divisor` of the least time from a step until its packet can be due.
    fn lookahead(&self, divisor: u64) -> Delay {
        if self.hurried > 0 {
            Delay::ZERO
        } else {
            Delay::from_nanos(self.shortest_delay.as_nanos() / divisor)
        }
    }

    /// Returns the time to which the links should have advanced at `now`, if any step is due.
    pub(crate) fn required_time(&self, now: MonotonicTime) -> Option<MonotonicTime> {
        let is_due = self.next_step()? <= now;
        is_due.then(|| now.before(self.lookahead(4)))
    }

    /// Returns the time at which a packet of `group` is due, or by which the links must advance,
    /// which is `not_before` at the earliest. They advance well before their packets can be due, as
    /// a very short sleep would end late.
    pub(crate) fn next_due(
        &self,
        group: GroupIndex,
        not_before: Option<MonotonicTime>,
    ) -> Option<MonotonicTime> {
        let output = &self.outputs[group];
        if !output.dropped.is_empty() {
            return Some(self.clock);
        }

        let queued = self.next_step().map(|time| {
            let due = time.after(self.lookahead(2));
            due.max(not_before.unwrap_or(due))
        });
        let delivery = output.deliveries.peek().map(|timed| timed.time);
        queued.into_iter().chain(delivery).min()
    }

    /// Removes the next packet of `group` that has crossed its last link by `now`, with the time
    /// at which it did.
    pub(crate) fn pop_due(
        &mut self,
        group: GroupIndex,
        now: MonotonicTime,
    ) -> Option<(MonotonicTime, PacketInTransit<T>)> {
        let deliveries = &mut self.outputs[group].deliveries;
        if deliveries.peek()?.time > now {
            return None;
        }
        let ScheduledPacket { time, packet, .. } = deliveries.pop()?;
        self.leave(&packet);
        Some((time, packet))
    }

    pub(crate) fn take_dropped(
        &mut self,
        group: GroupIndex,
    ) -> std::vec::Drain<'_, (DropReason, PacketInTransit<T>)> {
        self.outputs[group].dropped.drain(..)
    }

    /// Returns what each direction has carried up to `now`.
    pub(crate) fn usage(&self, now: MonotonicTime, with_history: bool) -> Vec<LinkUsage> {
        let directions = self.directions.iter();
        directions
            .map(|direction| direction.usage(now, with_history))
            .collect()
    }

    /// Discards the history of all links, and records it from `now` on in intervals of `step`.
    pub(crate) fn record_history(&mut self, now: MonotonicTime, step: Span) {
        for direction in &mut self.directions {
            direction.record_history(now, step);
        }
    }
}
