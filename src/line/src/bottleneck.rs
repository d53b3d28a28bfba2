//! A queue in front of a rate limiter. Each packet is sent at the rate in effect when it leaves the
//! queue. Performs no I/O.
//!
//! A bottleneck has no clock. Before adding a packet or changing the settings at a given time, the
//! caller must remove all packets that depart up to that time.

use longhaul_core::units::Rate;
use longhaul_shaping::{DeliveryTimes, Queue, QueueLimit};

use super::frame::Medium;
use super::moment::Moment;
use super::queues::{self, Discipline, Entry, Item};
use super::server::{Server, Transmission};

#[derive(Debug)]
pub(crate) struct Bottleneck<T> {
    settings: Queue,
    seed: u64,
    queue: Box<dyn Discipline<T>>,
    server: Server,
    /// The packet that is being sent. If this is `None`, the queue is empty.
    current: Option<(Transmission, T)>,
    /// The departure time of the previous packet.
    free: Moment,
}

impl<T: Item> Bottleneck<T> {
    /// Creates an empty bottleneck at `now`. If `queue` is `None`, the queue length is unlimited.
    pub(crate) fn new(
        now: Moment,
        rate: Rate,
        queue: Option<Queue>,
        deliveries: Option<DeliveryTimes>,
        medium: Medium,
        seed: u64,
    ) -> Self {
        let settings = settings(queue);
        let mut server = Server::new(rate, medium);
        server.set(now, rate, deliveries, None);
        Self {
            queue: queues::build(&settings, seed),
            settings,
            seed,
            server,
            current: None,
            free: Moment::START,
        }
    }

    /// Changes the rate and the queue settings. Waiting packets are kept, even if they exceed the
    /// new limit.
    pub(crate) fn set(
        &mut self,
        now: Moment,
        rate: Rate,
        queue: Option<Queue>,
        deliveries: Option<DeliveryTimes>,
    ) {
        let old = std::mem::replace(&mut self.settings, settings(queue));
        let new = &self.settings;
        if old.with_limit(new.limit()) != *new {
            let entries = self.queue.drain();
            self.queue = queues::build(new, self.seed);
            for entry in entries {
                // No queue discipline drops a packet before it has sent one, unless the queue is
                // full.
                let _ = self.queue.enqueue(now, entry, false, &mut Vec::new());
            }
        }
        let current = self.current.as_mut().map(|(transmission, _)| transmission);
        self.server.set(now, rate, deliveries, current);
    }

    /// Adds a packet that arrives at `now`, or returns it if the queue refuses it.
    pub(crate) fn offer(
        &mut self,
        now: Moment,
        entry: Entry<T>,
        dropped: &mut Vec<T>,
    ) -> Result<(), T> {
        let is_full = self.is_full(now, entry.length);
        self.queue.enqueue(now, entry, is_full, dropped)?;
        if self.current.is_none() {
            self.begin_next(now.max(self.free), dropped);
        }
        Ok(())
    }

    fn is_full(&self, now: Moment, length: usize) -> bool {
        let Some((transmission, _)) = self.current else {
            return false;
        };
        let backlog = self.queue.backlog();
        match self.settings.limit() {
            QueueLimit::Time(longest) => self.busy_until().since(now) > longest,
            QueueLimit::Bytes(limit) => {
                (self.server.bytes_left(transmission, now) + backlog.bytes + length) as u64 > limit
            }
            QueueLimit::Packets(limit) => backlog.packets >= limit as usize,
        }
    }

    fn begin_next(&mut self, now: Moment, dropped: &mut Vec<T>) {
        self.current = self.queue.dequeue(now, dropped).map(|entry| {
            (
                self.server
                    .begin(entry.since, entry.since.max(now), entry.length),
                entry.item,
            )
        });
    }

    /// Returns the packet that is being sent, and the time of its departure.
    pub(crate) fn peek(&self) -> Option<(Moment, &T)> {
        self.current
            .as_ref()
            .map(|(transmission, item)| (transmission.end, item))
    }

    /// Removes and returns the next packet if its departure time is at or before `until`.
    pub(crate) fn depart(&mut self, until: Moment, dropped: &mut Vec<T>) -> Option<(Moment, T)> {
        let (transmission, item) = self
            .current
            .take_if(|(transmission, _)| transmission.end <= until)?;
        self.free = transmission.end;
        self.begin_next(transmission.end, dropped);
        Some((transmission.end, item))
    }

    /// Returns the time at which all waiting packets will have left at the current rate.
    pub(crate) fn busy_until(&self) -> Moment {
        let end = self.peek().map_or(self.free, |(end, _)| end);
        end.plus(self.server.duration(self.queue.backlog().bytes))
    }

    /// Removes the rate limit at `now`. Returns all packets with their departure times.
    pub(crate) fn release(mut self, now: Moment) -> Vec<(Moment, T)> {
        let current = self
            .current
            .map(|(transmission, item)| (transmission.start.max(now), item));
        let waiting = self
            .queue
            .drain()
            .into_iter()
            .map(|entry| (entry.since.max(now), entry.item));
        current.into_iter().chain(waiting).collect()
    }
}

fn settings(queue: Option<Queue>) -> Queue {
    queue.unwrap_or(Queue::packets(u32::MAX))
}
