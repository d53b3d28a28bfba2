//! A queue in front of a rate limiter. Each packet is sent at the rate in effect when it leaves the
//! queue. Performs no I/O.
//!
//! A bottleneck has no clock. Before adding a packet or changing the settings at a given time, the
//! caller must remove all packets that depart up to that time.

use longhaul_core::units::{Rate, Span};
use longhaul_shaping::{AccessLink, DeliveryTimes, Impairment, QueueConfig, QueueLimit};

use super::frame_parser::LinkFraming;
use super::monotonic_time::MonotonicTime;
use super::queues::{self, QueueDiscipline, QueueEntry, QueueablePacket};
use super::transmission_timing::{Transmission, Transmitter};

/// Capacity in packets of a queue with a time limit that has only ever had a rate of 0.
const PACKETS_WITHOUT_RATE: usize = 1_000;

/// Shortest queue that may have [ample room](Bottleneck::has_ample_room). A shorter one can fill up
/// while a packet is on its way to it.
const AMPLE_QUEUE: Span = Span::from_millis(10);

/// The settings of a bottleneck.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct BottleneckConfig {
    pub(crate) rate: Rate,
    pub(crate) queue: QueueConfig,
    pub(crate) deliveries: Option<DeliveryTimes>,
}

impl BottleneckConfig {
    pub(crate) fn from_impairment(impairment: &Impairment) -> Option<Self> {
        let link = AccessLink {
            rate: impairment.rate?,
            queue: impairment.effective_queue(),
        };
        Some(Self {
            deliveries: impairment.deliveries.clone(),
            ..link.into()
        })
    }
}

impl From<AccessLink> for BottleneckConfig {
    fn from(link: AccessLink) -> Self {
        Self {
            rate: link.rate,
            queue: link.effective_queue(),
            deliveries: None,
        }
    }
}

/// Packets that queues have dropped.
#[derive(Debug)]
pub(crate) struct DropCounts<T> {
    pub(crate) packets: Vec<T>,
    /// How many of them a discipline dropped although its queue had room.
    pub(crate) early: u64,
}

impl<T> Default for DropCounts<T> {
    fn default() -> Self {
        Self {
            packets: Vec::new(),
            early: 0,
        }
    }
}

/// A queue and the transmitter that empties it, one packet at a time.
///
/// The packet in `current` has left `queue`, so the discipline can no longer drop or mark it. Its
/// unsent part counts towards a limit in bytes or time, but not towards one in packets. During an
/// outage it has no departure time and blocks the queue.
#[derive(Debug)]
pub(crate) struct Bottleneck<T> {
    settings: QueueConfig,
    seed: u64,
    /// The length of a full-sized frame, in bytes.
    full_frame: usize,
    queue: Box<dyn QueueDiscipline<T>>,
    transmitter: Transmitter,
    /// The packet that is being sent. If this is `None`, the queue is empty.
    current: Option<(Transmission, T)>,
    /// The departure time of the previous packet.
    last_departure: MonotonicTime,
}

impl<T: QueueablePacket> Bottleneck<T> {
    pub(crate) fn new(
        now: MonotonicTime,
        bottleneck: BottleneckConfig,
        framing: LinkFraming,
        seed: u64,
    ) -> Self {
        let mut transmitter = Transmitter::new(bottleneck.rate, framing.link_layer);
        transmitter.set(now, bottleneck.rate, bottleneck.deliveries, None);
        Self {
            queue: queues::build(&bottleneck.queue, framing.full_frame(), seed),
            settings: bottleneck.queue,
            seed,
            full_frame: framing.full_frame(),
            transmitter,
            current: None,
            last_departure: MonotonicTime::START,
        }
    }

    /// Changes the rate and the queue settings. Waiting packets are kept, even if they exceed the
    /// new limit.
    pub(crate) fn set(&mut self, now: MonotonicTime, bottleneck: BottleneckConfig) {
        let old = std::mem::replace(&mut self.settings, bottleneck.queue);
        let new = &self.settings;
        if old.with_limit(new.limit()) != *new {
            let entries = self.queue.drain();
            self.queue = queues::build(new, self.full_frame, self.seed);
            for entry in entries {
                // No queue discipline drops a packet before it has sent one, unless the queue is
                // full.
                let _ = self.queue.enqueue(now, entry, false, &mut Vec::new());
            }
        }
        let current = self.current.as_mut().map(|(transmission, _)| transmission);
        self.transmitter
            .set(now, bottleneck.rate, bottleneck.deliveries, current);
    }

    /// Adds a packet that arrives at `now`.
    pub(crate) fn offer(
        &mut self,
        now: MonotonicTime,
        entry: QueueEntry<T>,
        dropped: &mut DropCounts<T>,
    ) {
        let is_full = self.is_full(now, entry.length);
        if let Err(packet) = self
            .queue
            .enqueue(now, entry, is_full, &mut dropped.packets)
        {
            dropped.packets.push(packet);
            dropped.early += u64::from(!is_full);
        } else if self.current.is_none() {
            self.begin_next(now.max(self.last_departure), dropped);
        }
    }

    fn is_full(&self, now: MonotonicTime, length: usize) -> bool {
        let Some((transmission, _)) = self.current else {
            return false;
        };
        let backlog = self.queue.backlog();
        match self.settings.limit() {
            QueueLimit::Time(longest) => match self.wait(now) {
                Some(wait) => wait > longest,
                None => backlog.packets >= PACKETS_WITHOUT_RATE,
            },
            QueueLimit::Bytes(limit) => {
                (self.transmitter.bytes_left(transmission, now) + backlog.bytes + length) as u64
                    > limit
            }
            QueueLimit::Packets(limit) => backlog.packets >= limit as usize,
        }
    }

    /// Returns `true` for a long, plain queue that is at most a quarter full.
    pub(crate) fn has_ample_room(&self, now: MonotonicTime) -> bool {
        let capacity = match self.settings {
            QueueConfig::TailDrop(QueueLimit::Time(longest)) => Some(longest),
            QueueConfig::TailDrop(QueueLimit::Bytes(bytes)) => usize::try_from(bytes)
                .ok()
                .and_then(|bytes| self.transmitter.duration(bytes)),
            _ => None,
        };
        capacity
            .zip(self.wait(now))
            .is_some_and(|(capacity, wait)| {
                capacity >= AMPLE_QUEUE && wait.as_nanos() <= capacity.as_nanos() / 4
            })
    }

    fn begin_next(&mut self, now: MonotonicTime, dropped: &mut DropCounts<T>) {
        let before = dropped.packets.len();
        let entry = self.queue.dequeue(now, &mut dropped.packets);
        dropped.early += (dropped.packets.len() - before) as u64;
        self.current = entry.map(|entry| {
            (
                self.transmitter
                    .begin(entry.since, entry.since.max(now), entry.length),
                entry.item,
            )
        });
    }

    /// Returns the time of the next departure, or `None` if the bottleneck is empty or in an
    /// outage.
    pub(crate) fn next_departure(&self) -> Option<MonotonicTime> {
        self.current.as_ref()?.0.end
    }

    /// Removes and returns the next packet if its departure time is at or before `until`.
    pub(crate) fn depart(
        &mut self,
        until: MonotonicTime,
        dropped: &mut DropCounts<T>,
    ) -> Option<(MonotonicTime, T)> {
        let (transmission, item) = self
            .current
            .take_if(|(transmission, _)| transmission.end.is_some_and(|end| end <= until))?;
        self.last_departure = transmission.end?;
        self.begin_next(self.last_departure, dropped);
        Some((self.last_departure, item))
    }

    /// Returns the time needed to send all packets at the last rate above 0, if there was one.
    pub(crate) fn wait(&self, now: MonotonicTime) -> Option<Span> {
        let Some((transmission, _)) = self.current else {
            return Some(Span::ZERO);
        };
        let waiting = self.queue.backlog().bytes;
        match transmission.end {
            Some(end) => Some(end.plus(self.transmitter.duration(waiting)?).since(now)),
            None => self
                .transmitter
                .duration(waiting + self.transmitter.bytes_left(transmission, now)),
        }
    }

    /// Removes all packets.
    pub(crate) fn release(mut self) -> impl Iterator<Item = T> {
        let waiting = self.queue.drain().into_iter().map(|entry| entry.item);
        self.current
            .map(|(_, item)| item)
            .into_iter()
            .chain(waiting)
    }
}
