//! Moves packets through the bottlenecks of a schedule. Performs no I/O.
//!
//! Packets wait in the capture socket for a fraction of their delay. Bottlenecks are therefore
//! advanced only when an arrival or a due packet requires it, so that they see all arrivals at
//! their true times. Those that feed another one are advanced together, in the order of time.
//!
//! Each held packet is either in a bottleneck, where `waiting` counts it, or in `heap`. `bytes`
//! covers both, so every `start_waiting` needs a `stop_waiting`, also for a dropped packet. A lane
//! with a next event is listed under that time in exactly one of `feeders` and `last_stages`.

use super::path_state::{PathStateIndex, QueuedPacket};
use super::{PacketScheduler, SchedulablePacket};
use crate::monotonic_time::MonotonicTime;
use crate::queues::QueueEntry;

impl<T: SchedulablePacket> PacketScheduler<T> {
    pub(super) fn enter_uplink(&mut self, now: MonotonicTime, packet: QueuedPacket<T>) {
        let entry = self.start_waiting(now, packet);
        if let Some(uplink) = &mut self.uplink {
            uplink.offer(now, entry, &mut self.drops);
        }
        self.count_drops();
    }

    /// Offers a packet to the bottleneck of `stage`, or starts its delay if there is none.
    pub(super) fn pass_on(
        &mut self,
        now: MonotonicTime,
        stage: Option<PathStateIndex>,
        packet: QueuedPacket<T>,
    ) {
        let Some(lane) = stage else {
            let path = self.path_of(&packet.packet);
            return self.delay(now, packet.packet, path, packet.timing);
        };
        while self.depart(lane, now) {}
        let entry = self.start_waiting(now, packet);
        let event = self.path_states[lane].next_event();
        if let Some(bottleneck) = &mut self.path_states[lane].bottleneck {
            bottleneck.offer(now, entry, &mut self.drops);
        }
        self.reschedule(lane, event);
        self.count_drops();
    }

    /// Passes on the next packet of a lane's bottleneck. Returns `false` if none departs by
    /// `until`.
    pub(super) fn depart(&mut self, lane: PathStateIndex, until: MonotonicTime) -> bool {
        let event = self.path_states[lane].next_event();
        let bottleneck = self.path_states[lane].bottleneck.as_mut();
        let Some((departure, packet)) =
            bottleneck.and_then(|bottleneck| bottleneck.depart(until, &mut self.drops))
        else {
            return false;
        };
        self.reschedule(lane, event);
        self.count_drops();
        self.stop_waiting(&packet);
        self.pass_on(departure, self.path_states[lane].next_stage, packet);
        true
    }

    /// Replaces a lane's `previous` event by its next one.
    pub(super) fn reschedule(&mut self, lane: PathStateIndex, previous: Option<MonotonicTime>) {
        let next = self.path_states[lane].next_event();
        if next == previous {
            return;
        }
        let events = if self.path_states[lane].is_feeder {
            &mut self.feeders
        } else {
            &mut self.last_stages
        };
        if let Some(time) = previous {
            events.remove(&(time, lane));
        }
        events.extend(next.map(|time| (time, lane)));
    }

    /// Returns the next departure from the uplink or from a lane that feeds another.
    fn next_feeder(&self) -> Option<(MonotonicTime, Option<PathStateIndex>)> {
        let uplink = self
            .uplink
            .as_ref()
            .and_then(|uplink| Some((uplink.next_departure()?, None)));
        let lane = self
            .feeders
            .first()
            .map(|(time, lane)| (*time, Some(*lane)));
        lane.into_iter().chain(uplink).min_by_key(|(time, _)| *time)
    }

    pub(super) fn advance_feeders(&mut self, until: MonotonicTime) {
        while let Some((time, lane)) = self.next_feeder().filter(|(time, _)| *time <= until) {
            if let Some(lane) = lane {
                self.depart(lane, time);
            } else if let Some(uplink) = &mut self.uplink
                && let Some((_, packet)) = uplink.depart(time, &mut self.drops)
            {
                self.count_drops();
                self.leave_uplink(time, packet);
            }
        }
    }

    /// Returns the earliest time at which a packet in a bottleneck can be due.
    pub(super) fn next_from_bottlenecks(&self) -> Option<MonotonicTime> {
        let shortest = self.paths.shortest_before_links();
        let feeder = self.next_feeder().map(|(time, _)| time.after(shortest));
        let last = self.last_stages.first().map(|(due, _)| *due);
        feeder.into_iter().chain(last).min()
    }

    /// Removes from the bottlenecks all packets that may be due at `now`.
    pub(super) fn settle(&mut self, now: MonotonicTime) {
        let shortest = self.paths.shortest_before_links();
        self.advance_feeders(now.before(shortest));
        while let Some(&(due, lane)) = self.last_stages.first().filter(|(due, _)| *due <= now) {
            self.depart(lane, due);
        }
    }

    fn start_waiting(
        &mut self,
        now: MonotonicTime,
        mut packet: QueuedPacket<T>,
    ) -> QueueEntry<QueuedPacket<T>> {
        self.waiting += 1;
        self.bytes += packet.packet.size;
        packet.is_marked = false;
        QueueEntry {
            since: now,
            length: packet.packet.packet.length(),
            item: packet,
        }
    }

    pub(super) fn stop_waiting(&mut self, packet: &QueuedPacket<T>) {
        self.waiting -= 1;
        self.bytes -= packet.packet.size;
        self.counts.marked += u64::from(packet.is_marked);
    }

    fn count_drops(&mut self) {
        self.counts.dropped_early += std::mem::take(&mut self.drops.early);
        while let Some(packet) = self.drops.packets.pop() {
            self.stop_waiting(&packet);
            let copies = self.copies(&packet);
            self.counts.captured += copies - 1;
            self.counts.dropped_queue += copies;
        }
    }
}
