//! Queue disciplines: which packet a bottleneck sends next, and which it drops or marks. Performs
//! no I/O.

mod codel;
mod fq_codel;
mod pie;
mod tail_drop;
#[cfg(test)]
mod tests;

use std::collections::VecDeque;
use std::fmt::Debug;

use longhaul_shaping::QueueConfig;

use crate::monotonic_time::MonotonicTime;

/// A packet that can wait in a queue.
pub(crate) trait QueueablePacket: Debug + Send + 'static {
    /// Returns a hash of the header fields that identify the packet's flow.
    fn flow_hash(&self) -> u64;

    /// Sets the ECN mark. Returns `false` if the sender does not support ECN.
    fn mark(&mut self) -> bool;
}

#[derive(Debug)]
pub(crate) struct QueueEntry<T> {
    /// The earliest time at which the packet can be sent.
    pub(crate) since: MonotonicTime,
    pub(crate) length: usize,
    pub(crate) item: T,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Backlog {
    pub(crate) packets: usize,
    pub(crate) bytes: usize,
}

/// A queue discipline. Its methods append to `dropped` any packets that they drop after having
/// accepted them.
pub(crate) trait QueueDiscipline<T>: Debug + Send {
    /// Adds a packet, or returns it if it is rejected. `is_full` is `true` if the packet exceeds
    /// the queue's limit.
    fn enqueue(
        &mut self,
        now: MonotonicTime,
        entry: QueueEntry<T>,
        is_full: bool,
        dropped: &mut Vec<T>,
    ) -> Result<(), T>;

    /// Removes the next packet to send.
    fn dequeue(&mut self, now: MonotonicTime, dropped: &mut Vec<T>) -> Option<QueueEntry<T>>;

    fn backlog(&self) -> Backlog;

    /// Removes all packets in the order of their arrival, without dropping any.
    fn drain(&mut self) -> Vec<QueueEntry<T>>;
}

/// Returns an empty queue for frames of up to `full_frame` bytes.
pub(crate) fn build<T: QueueablePacket>(
    queue: &QueueConfig,
    full_frame: usize,
    seed: u64,
) -> Box<dyn QueueDiscipline<T>> {
    match queue {
        QueueConfig::Codel(settings) => Box::new(codel::Codel::new(settings, full_frame)),
        QueueConfig::FqCodel(settings) => Box::new(fq_codel::FqCodel::new(settings, full_frame)),
        QueueConfig::Pie(settings) => Box::new(pie::Pie::new(settings, full_frame, seed)),
        _ => Box::new(tail_drop::TailDrop::default()),
    }
}

/// A first-in, first-out packet queue.
#[derive(Debug)]
struct Fifo<T> {
    entries: VecDeque<QueueEntry<T>>,
    bytes: usize,
}

impl<T> Default for Fifo<T> {
    fn default() -> Self {
        Self {
            entries: VecDeque::new(),
            bytes: 0,
        }
    }
}

impl<T> Fifo<T> {
    fn push(&mut self, entry: QueueEntry<T>) {
        self.bytes += entry.length;
        self.entries.push_back(entry);
    }

    fn pop(&mut self) -> Option<QueueEntry<T>> {
        let entry = self.entries.pop_front()?;
        self.bytes -= entry.length;
        Some(entry)
    }

    fn backlog(&self) -> Backlog {
        Backlog {
            packets: self.entries.len(),
            bytes: self.bytes,
        }
    }

    fn drain(&mut self) -> Vec<QueueEntry<T>> {
        std::mem::take(self).entries.into()
    }
}
