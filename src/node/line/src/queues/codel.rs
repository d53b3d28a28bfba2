//! Controlled Delay (RFC 8289): drops at a rising rate while packets wait too long. Performs no
//! I/O.

use longhaul_core::units::Span;
use longhaul_shaping::AqmSettings;

use super::{Backlog, Fifo, QueueDiscipline, QueueEntry, QueueablePacket};
use crate::monotonic_time::MonotonicTime;

/// If congestion recurs within this many `CoDel` intervals, dropping resumes at the previous drop
/// rate.
const MEMORY_INTERVALS: u64 = 16;

/// The `CoDel` state machine of RFC 8289, section 5, which runs when a packet is dequeued.
///
/// The queue enters the dropping state once the queueing delay has stayed at or above `target` for
/// more than `interval`. It then drops or marks a packet every `interval / sqrt(count)`, until the
/// delay falls below `target` or at most one full frame is left. `count` and `next_drop` outlive
/// that state, so that congestion which soon returns resumes near the previous drop rate.
#[derive(Debug)]
pub(super) struct Codel<T> {
    pub(super) fifo: Fifo<T>,
    target: Span,
    interval: Span,
    ecn: bool,
    full_frame: usize,
    /// The time at which the queueing delay will have exceeded the target for a whole interval.
    first_above_time: Option<MonotonicTime>,
    is_dropping: bool,
    next_drop: MonotonicTime,
    /// The RFC's `count`, which rises with each drop or mark. At least 1 in the dropping state.
    count: u32,
    /// The value of `count` on entering the dropping state, which is the RFC's `lastcount`.
    initial_count: u32,
}

impl<T: QueueablePacket> Codel<T> {
    pub(super) fn new(settings: &AqmSettings, full_frame: usize) -> Self {
        Self {
            fifo: Fifo::default(),
            target: settings.target,
            interval: settings.interval,
            ecn: settings.ecn,
            full_frame,
            first_above_time: None,
            is_dropping: false,
            next_drop: MonotonicTime::START,
            count: 0,
            initial_count: 0,
        }
    }

    /// Removes the next packet to send. `other_bytes` is the backlog of other queues on the same
    /// link.
    pub(super) fn next(
        &mut self,
        now: MonotonicTime,
        other_bytes: usize,
        dropped: &mut Vec<T>,
    ) -> Option<QueueEntry<T>> {
        let (mut entry, is_congested) = self.pop(now, other_bytes)?;
        if !is_congested {
            self.is_dropping = false;
            return Some(entry);
        }
        if !self.is_dropping {
            self.start_dropping(now);
            if self.ecn && entry.item.mark() {
                return Some(entry);
            }
            dropped.push(entry.item);
            return self.pop(now, other_bytes).map(|(entry, _)| entry);
        }
        while self.is_dropping && now >= self.next_drop {
            self.count = self.count.saturating_add(1);
            if self.ecn && entry.item.mark() {
                self.next_drop = self.next_drop.plus(self.gap());
                break;
            }
            dropped.push(entry.item);
            (entry, self.is_dropping) = self.pop(now, other_bytes)?;
            if self.is_dropping {
                self.next_drop = self.next_drop.plus(self.gap());
            }
        }
        Some(entry)
    }

    /// Removes a packet. The flag is `true` if the queueing delay has exceeded the target for a
    /// whole interval.
    fn pop(&mut self, now: MonotonicTime, other_bytes: usize) -> Option<(QueueEntry<T>, bool)> {
        let Some(entry) = self.fifo.pop() else {
            self.first_above_time = None;
            self.is_dropping = false;
            return None;
        };
        // Never drop the last frames, or the link would go idle.
        if now.since(entry.since) < self.target || self.fifo.bytes + other_bytes <= self.full_frame
        {
            self.first_above_time = None;
            return Some((entry, false));
        }
        let until = *self.first_above_time.get_or_insert(now.plus(self.interval));
        Some((entry, now > until))
    }

    fn start_dropping(&mut self, now: MonotonicTime) {
        let previous = self.count.saturating_sub(self.initial_count);
        let is_recent =
            now.since(self.next_drop).as_nanos() < MEMORY_INTERVALS * self.interval.as_nanos();
        // The drop rate that has just controlled the queue is a better start than the lowest one,
        // from which it would take many intervals to rise again.
        self.count = if previous > 1 && is_recent {
            previous
        } else {
            1
        };
        self.initial_count = self.count;
        self.is_dropping = true;
        self.next_drop = now.plus(self.gap());
    }

    /// Returns the time between drops: the interval divided by the square root of the drop count.
    fn gap(&self) -> Span {
        let interval = u128::from(self.interval.as_nanos());
        let nanos = (interval.pow(2) / u128::from(self.count)).isqrt();
        Span::from_nanos(u64::try_from(nanos).unwrap_or(u64::MAX))
    }
}

impl<T: QueueablePacket> QueueDiscipline<T> for Codel<T> {
    fn enqueue(
        &mut self,
        _: MonotonicTime,
        entry: QueueEntry<T>,
        is_full: bool,
        _: &mut Vec<T>,
    ) -> Result<(), T> {
        if is_full {
            return Err(entry.item);
        }
        self.fifo.push(entry);
        Ok(())
    }

    fn dequeue(&mut self, now: MonotonicTime, dropped: &mut Vec<T>) -> Option<QueueEntry<T>> {
        self.next(now, 0, dropped)
    }

    fn backlog(&self) -> Backlog {
        self.fifo.backlog()
    }

    fn drain(&mut self) -> Vec<QueueEntry<T>> {
        self.fifo.drain()
    }
}
