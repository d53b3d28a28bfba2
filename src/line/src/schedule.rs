//! Decides which packets are held, until when, and in which order they leave. Performs no I/O.
//!
//! ```text
//! offer ─► uplink ─► loss, jitter, … ─► bottleneck of the path ─► heap by due time ─► pop_due
//! ```
//!
//! A packet with a constant delay goes straight into the heap. Packets of one path leave in the
//! order of their capture stamps, whatever the order in which they were offered, unless there is
//! jitter without a rate, reordering, or flow queuing. That also holds when the table is replaced.
//!
//! Packets wait in the capture socket for a fraction of their delay. Bottlenecks are therefore
//! advanced only when an arrival or a due packet requires it, so that they see all arrivals at
//! their true times.

mod held;
mod lane;
mod table;

use std::collections::{BTreeSet, BinaryHeap};
use std::fmt::Debug;
use std::sync::Arc;

pub(crate) use self::held::Held;
use self::lane::{Lane, Waiting};
use super::bottleneck::Bottleneck;
use super::fate::Fate;
use super::frame::{Flow, Medium};
use super::moment::Moment;
use super::paths::{PathIndex, Paths};
use super::queues::Entry;
use longhaul_core::units::Delay;
use longhaul_shaping::Damage;

/// A packet that the schedule can measure, duplicate, mark and corrupt.
pub(crate) trait Payload: Sized + Debug + Send + 'static {
    fn length(&self) -> usize;

    fn copy(&self) -> Self;

    /// Sets the ECN mark. Returns `false` if the sender does not support ECN.
    fn mark(&mut self, medium: Medium) -> bool;

    /// Returns the packet with one bit flipped, or `None` if it must be dropped instead.
    fn damaged(self, damage: Damage) -> Option<Self>;
}

#[derive(Debug)]
pub(crate) struct Arrival<T> {
    pub(crate) stamp: Moment,
    /// The fields that select the packet's path; `None` for non-IP packets.
    pub(crate) flow: Option<Flow>,
    pub(crate) size: usize,
    pub(crate) packet: T,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Offered {
    Held,
    /// No path matches the packet, or its path has no impairment. The packet leaves immediately.
    Unmatched,
    /// Dropped, because the memory limit or the path's packet limit is reached.
    Dropped,
    /// Dropped, because the queue of a link was full.
    QueueFull,
    /// Dropped by the path's configured loss.
    Lost,
    Duplicated,
}

/// Counts of outcomes that were decided after [`Schedule::offer`] had accepted the packet.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct DeferredCounts {
    pub(crate) dropped: u64,
    pub(crate) queue_full: u64,
    pub(crate) lost: u64,
    pub(crate) duplicated: u64,
}

/// The packets being delayed, and the path table that determines their delays.
#[derive(Debug)]
pub(crate) struct Schedule<T> {
    paths: Paths,
    medium: Medium,
    /// Shared state (a lane) for each distinct impairment that needs random numbers or a rate
    /// limiter.
    lanes: Vec<Lane<T>>,
    /// For each path, the index of its entry in `lanes`, if it has one.
    lane_of: Vec<Option<usize>>,
    /// Due time and index in `lanes` of each rate limiter that is currently sending a packet,
    /// earliest first.
    busy_lanes: BTreeSet<(Moment, usize)>,
    /// The rate-limited uplink that the paths share, if any.
    uplink: Option<Bottleneck<Waiting<T>>>,
    next_seed: u64,
    /// For each path, the earliest due time for new packets.
    floors: Vec<Moment>,
    /// For each path, the latest due time so far.
    latest: Vec<Moment>,
    heap: BinaryHeap<Held<T>>,
    sequence: u64,
    /// Number of packets waiting in rate limiters.
    waiting: usize,
    /// Memory used by all held packets, in bytes.
    bytes: usize,
    /// Upper limit for `bytes`.
    memory: usize,
    /// Packets that a queue has dropped and that have not been counted yet.
    dropped: Vec<Waiting<T>>,
    deferred: DeferredCounts,
}

impl<T: Payload> Schedule<T> {
    /// Creates an empty schedule that holds at most `memory` bytes. `next_seed` seeds impairments
    /// that have no seed of their own.
    pub(crate) fn new(memory: usize, next_seed: u64, medium: Medium) -> Self {
        Self {
            paths: Paths::default(),
            medium,
            lanes: Vec::new(),
            lane_of: Vec::new(),
            busy_lanes: BTreeSet::new(),
            uplink: None,
            next_seed,
            floors: Vec::new(),
            latest: Vec::new(),
            heap: BinaryHeap::new(),
            sequence: 0,
            waiting: 0,
            bytes: 0,
            memory,
            dropped: Vec::new(),
            deferred: DeferredCounts::default(),
        }
    }

    pub(crate) fn offer(&mut self, arrival: Arrival<T>) -> Offered {
        if self.bytes + arrival.size > self.memory {
            return Offered::Dropped;
        }
        let now = arrival.stamp;
        let path = self.path_of(&arrival);
        self.advance_uplink(now);
        let has_uplink = path.is_some_and(|path| self.paths.uplink(path).is_some());
        let Some(uplink) = self.uplink.as_mut().filter(|_| has_uplink) else {
            return self.enter_path(now, arrival, path);
        };
        let size = arrival.size;
        let entry = Entry {
            since: now,
            length: arrival.packet.length(),
            item: Waiting {
                arrival,
                medium: self.medium,
                delay: Delay::ZERO,
                permit: None,
            },
        };
        let is_accepted = uplink.offer(now, entry, &mut self.dropped).is_ok();
        self.count_offer(is_accepted, size)
    }

    fn path_of(&self, arrival: &Arrival<T>) -> Option<PathIndex> {
        self.paths.lookup(arrival.flow.as_ref()?)
    }

    /// Updates the packet and memory counters after a bottleneck has accepted or rejected a packet.
    fn count_offer(&mut self, is_accepted: bool, size: usize) -> Offered {
        if is_accepted {
            self.waiting += 1;
            self.bytes += size;
        }
        self.count_dropped();
        if is_accepted {
            Offered::Held
        } else {
            Offered::QueueFull
        }
    }

    fn count_dropped(&mut self) {
        while let Some(packet) = self.dropped.pop() {
            self.stop_waiting(&packet);
            self.deferred.queue_full += 1;
        }
    }

    fn stop_waiting(&mut self, packet: &Waiting<T>) {
        self.waiting -= 1;
        self.bytes -= packet.arrival.size;
    }

    /// Passes the packets that have left the uplink by `until` on to their paths.
    fn advance_uplink(&mut self, until: Moment) {
        while let Some((departure, packet)) = self
            .uplink
            .as_mut()
            .and_then(|uplink| uplink.depart(until, &mut self.dropped))
        {
            self.leave_uplink(departure, packet);
        }
    }

    fn leave_uplink(&mut self, departure: Moment, packet: Waiting<T>) {
        self.stop_waiting(&packet);
        self.count_dropped();
        let path = self.path_of(&packet.arrival);
        match self.enter_path(departure, packet.arrival, path) {
            Offered::Held | Offered::Unmatched => {}
            Offered::Dropped => self.deferred.dropped += 1,
            Offered::QueueFull => self.deferred.queue_full += 1,
            Offered::Lost => self.deferred.lost += 1,
            Offered::Duplicated => self.deferred.duplicated += 1,
        }
    }

    fn enter_path(&mut self, now: Moment, arrival: Arrival<T>, path: Option<PathIndex>) -> Offered {
        let Some(path) = path else {
            self.hold(arrival, now, None);
            return Offered::Unmatched;
        };
        let Some(lane) = self.lane_of[path] else {
            let due = self.in_order(path, now.after(self.paths.delay(path)));
            self.hold(arrival, due, None);
            return Offered::Held;
        };
        let (fate, copy) = self.lanes[lane].fates.decide();
        let has_room = self.bytes + 2 * arrival.size <= self.memory;
        let has_copy = copy.filter(|_| has_room).is_some_and(|fate| {
            let copy = Arrival {
                packet: arrival.packet.copy(),
                ..arrival
            };
            self.apply_fate(now, copy, (path, lane), fate) == Offered::Held
        });
        match (self.apply_fate(now, arrival, (path, lane), fate), has_copy) {
            (Offered::Held, true) => Offered::Duplicated,
            // Only the duplicate survived.
            (_, true) => Offered::Held,
            (offered, false) => offered,
        }
    }

    fn apply_fate(
        &mut self,
        now: Moment,
        mut arrival: Arrival<T>,
        (path, lane): (PathIndex, usize),
        fate: Fate,
    ) -> Offered {
        let (delay, damage, permit) = match fate {
            Fate::Leaves {
                delay,
                damage,
                permit,
            } => (delay, damage, Some(permit)),
            Fate::Lost => return Offered::Lost,
            Fate::Overflow => return Offered::Dropped,
        };
        if let Some(damage) = damage {
            let Some(packet) = arrival.packet.damaged(damage) else {
                return Offered::Lost;
            };
            arrival.packet = packet;
        }
        match delay {
            Some(delay) if self.lanes[lane].bottleneck.is_some() => self.enqueue(
                now,
                lane,
                Waiting {
                    arrival,
                    medium: self.medium,
                    delay,
                    permit,
                },
            ),
            _ => {
                let due = self.in_order(path, now.after(delay.unwrap_or(Delay::ZERO)));
                self.hold(arrival, due, permit);
                Offered::Held
            }
        }
    }

    /// Offers a packet to the bottleneck of `lanes[lane]`. If it has an explicit queue size, the
    /// delay is applied after the bottleneck. Otherwise it is applied before, as in netem.
    fn enqueue(&mut self, now: Moment, lane: usize, mut packet: Waiting<T>) -> Offered {
        self.advance_lane(lane, now);
        let mut since = now;
        if self.lanes[lane].fates.impairment().queue.is_none() {
            since = now.after(std::mem::take(&mut packet.delay));
        }
        let size = packet.arrival.size;
        let entry = Entry {
            since,
            length: packet.arrival.packet.length(),
            item: packet,
        };
        let result = self.with_bottleneck(lane, |bottleneck, dropped| {
            bottleneck.offer(now, entry, dropped)
        });
        self.count_offer(matches!(result, Some(Ok(()))), size)
    }

    /// Modifies the bottleneck of `lanes[index]` and updates `busy_lanes` to match.
    fn with_bottleneck<R>(
        &mut self,
        index: usize,
        change: impl FnOnce(&mut Bottleneck<Waiting<T>>, &mut Vec<Waiting<T>>) -> R,
    ) -> Option<R> {
        let lane = &mut self.lanes[index];
        let before = lane.next_due();
        let result = change(lane.bottleneck.as_mut()?, &mut self.dropped);
        let after = lane.next_due();
        if before != after {
            if let Some(due) = before {
                self.busy_lanes.remove(&(due, index));
            }
            self.busy_lanes.extend(after.map(|due| (due, index)));
        }
        Some(result)
    }

    fn advance_lane(&mut self, lane: usize, until: Moment) {
        while self.depart(lane, until) {}
    }

    /// Moves the next packet from the bottleneck of `lanes[lane]` to the heap of delayed packets.
    /// Returns `false` if no packet departs by `until`.
    fn depart(&mut self, lane: usize, until: Moment) -> bool {
        let left = self.with_bottleneck(lane, |bottleneck, dropped| {
            bottleneck.depart(until, dropped)
        });
        let Some((departure, packet)) = left.flatten() else {
            return false;
        };
        self.count_dropped();
        self.leave_lane(lane, departure, packet);
        true
    }

    fn leave_lane(&mut self, lane: usize, departure: Moment, packet: Waiting<T>) {
        self.stop_waiting(&packet);
        let last_due = &mut self.lanes[lane].last_due;
        let mut due = departure.after(packet.delay).max(*last_due);
        *last_due = due;
        if let Some(path) = self.path_of(&packet.arrival) {
            due = self.in_order(path, due);
        }
        self.hold(packet.arrival, due, packet.permit);
    }

    /// Postpones `due` if necessary, so that the packet does not overtake packets that were delayed
    /// under an earlier path table.
    fn in_order(&mut self, path: PathIndex, due: Moment) -> Moment {
        let due = due.max(self.floors[path]);
        self.latest[path] = self.latest[path].max(due);
        due
    }

    fn hold(&mut self, arrival: Arrival<T>, due: Moment, permit: Option<Arc<()>>) {
        let Arrival {
            stamp,
            size,
            packet,
            ..
        } = arrival;
        self.bytes += size;
        self.sequence += 1;
        self.heap.push(Held {
            due,
            stamp,
            sequence: self.sequence,
            _permit: permit,
            size,
            packet,
        });
    }

    pub(crate) fn has_path(&self, flow: &Flow) -> bool {
        self.paths.lookup(flow).is_some()
    }

    /// Returns `true` if a flow passes through a queue. Its large (GSO) segments must then be
    /// split, because queues count individual packets.
    pub(crate) fn counts_segments(&self, flow: Option<&Flow>) -> bool {
        let path = flow
            .filter(|_| self.paths.has_queues())
            .and_then(|flow| self.paths.lookup(flow));
        path.is_some_and(|path| self.paths.is_behind_queue(path))
    }

    /// Returns the time at which the uplink's backlog will have been sent.
    pub(crate) fn uplink_free(&self) -> Moment {
        self.uplink
            .as_ref()
            .map_or(Moment::START, Bottleneck::busy_until)
    }

    /// Returns the time at which the next packet leaves the uplink, and the earliest time at which
    /// that packet can be due.
    fn next_from_uplink(&self) -> Option<(Moment, Moment)> {
        let (departure, _) = self.uplink.as_ref()?.peek()?;
        Some((
            departure,
            departure.after(self.paths.shortest().unwrap_or(Delay::ZERO)),
        ))
    }

    /// Returns the earliest time at which a packet can be due.
    pub(crate) fn next_due(&self) -> Option<Moment> {
        let held = self.heap.peek().map(|held| held.due);
        if self.waiting == 0 {
            return held;
        }
        let of_lanes = self.busy_lanes.first().map(|(due, _)| *due);
        let of_uplink = self.next_from_uplink().map(|(_, due)| due);
        [held, of_lanes, of_uplink].into_iter().flatten().min()
    }

    /// Removes from the bottlenecks all packets that may be due at `now`.
    fn settle(&mut self, now: Moment) {
        while let Some((departure, _)) = self.next_from_uplink().filter(|(_, due)| *due <= now) {
            self.advance_uplink(departure);
        }
        while let Some((due, lane)) = self
            .busy_lanes
            .first()
            .copied()
            .filter(|(due, _)| *due <= now)
        {
            self.depart(lane, due);
        }
    }

    /// Removes the next packet that is due. Packets captured after the time `complete` must wait,
    /// because older ones may not have been added to the schedule yet.
    pub(crate) fn pop_due(&mut self, now: Moment, complete: Moment) -> Option<Held<T>> {
        if self.waiting > 0 {
            self.settle(now);
        }
        let next = self.heap.peek()?;
        if next.due > now || next.stamp > complete {
            return None;
        }
        let held = self.heap.pop()?;
        self.bytes -= held.size;
        Some(held)
    }

    /// Returns and resets the counts of outcomes that were decided after a packet was accepted.
    pub(crate) fn take_deferred(&mut self) -> DeferredCounts {
        std::mem::take(&mut self.deferred)
    }

    pub(crate) fn len(&self) -> usize {
        self.heap.len() + self.waiting
    }

    pub(crate) fn shortest_delay(&self) -> Option<Delay> {
        self.paths.shortest()
    }

    /// Frees the memory that was allocated during a burst.
    pub(crate) fn shrink(&mut self) {
        if self.heap.capacity() > 1024 && self.heap.len() < self.heap.capacity() / 8 {
            self.heap.shrink_to(self.heap.len() * 2);
        }
    }
}

#[cfg(test)]
mod tests;
