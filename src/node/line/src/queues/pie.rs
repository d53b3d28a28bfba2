//! PIE (RFC 8033) as in Linux: drops arrivals at random, based on the queueing delay. Performs no
//! I/O.

use longhaul_core::random::{ChaCha8Rng, RandomStreams, unit_interval};
use longhaul_core::units::Span;
use longhaul_shaping::AqmSettings;

use super::{Backlog, Fifo, QueueDiscipline, QueueEntry, QueueablePacket};
use crate::monotonic_time::MonotonicTime;

/// Change of the drop probability per second of queueing delay above the target.
const ALPHA: f64 = 0.125;
/// Change of the drop probability per second of growth in the queueing delay.
const BETA: f64 = 1.25;
/// The time for which an uncongested queue accepts every burst.
const BURST_ALLOWANCE: Span = Span::from_millis(150);
/// Drop probability above which even ECN-capable packets are dropped, and the probability rises
/// only in bounded steps.
const HIGH: f64 = 0.1;
const MAX_STEP: f64 = 0.02;
/// A queueing delay above this raises the probability by an extra step.
const EXCESSIVE_WAIT: Span = Span::from_millis(250);

/// A queue whose drop probability follows the controller of RFC 8033, section 4.2.
///
/// The RFC updates the probability on a timer. This queue has none, so `enqueue` and `dequeue`
/// first run the updates that were due, one per `interval`. The queueing delay comes from
/// timestamps instead of an estimated departure rate.
#[derive(Debug)]
pub(super) struct Pie<T> {
    fifo: Fifo<T>,
    target: Span,
    interval: Span,
    ecn: bool,
    full_frame: usize,
    rng: ChaCha8Rng,
    probability: f64,
    /// Sum of the drop probabilities since the last drop, used to space drops evenly.
    accumulated_probability: f64,
    /// The queueing delay of the last dequeued packet, or zero if it left the queue empty.
    queue_delay: Span,
    /// The value of `queue_delay` at the previous update.
    previous_queue_delay: Span,
    /// The remaining time without early drops. It runs down between dequeues, and is restored when
    /// `probability` is 0 and both delays are below half of `target`.
    burst_allowance: Span,
    last_dequeue: Option<MonotonicTime>,
    next_update: MonotonicTime,
}

impl<T> Pie<T> {
    pub(super) fn new(settings: &AqmSettings, full_frame: usize, seed: u64) -> Self {
        Self {
            fifo: Fifo::default(),
            target: settings.target,
            interval: settings.interval,
            ecn: settings.ecn,
            full_frame,
            rng: RandomStreams::new(seed).stream("pie", 0),
            probability: 0.0,
            accumulated_probability: 0.0,
            queue_delay: Span::ZERO,
            previous_queue_delay: Span::ZERO,
            burst_allowance: BURST_ALLOWANCE,
            last_dequeue: None,
            next_update: MonotonicTime::START,
        }
    }

    /// Runs the periodic updates that were due by `now`.
    fn catch_up(&mut self, now: MonotonicTime) {
        while self.next_update <= now {
            let before = (self.probability.to_bits(), self.previous_queue_delay);
            self.update();
            // Once an update changes nothing, later ones would not either.
            let is_steady = before == (self.probability.to_bits(), self.previous_queue_delay);
            self.next_update = if is_steady { now } else { self.next_update }.plus(self.interval);
        }
    }

    fn update(&mut self) {
        let [wait, previous, target] = [self.queue_delay, self.previous_queue_delay, self.target]
            .map(|span| span.as_duration().as_secs_f64());
        // Small probabilities change in small steps.
        let decades = [1e-2, 1e-3, 1e-4, 1e-5, 1e-6]
            .iter()
            .filter(|bound| self.probability < **bound);
        let scale = decades.fold(
            if self.probability < HIGH { 0.5 } else { 1.0 },
            |scale, _| scale / 4.0,
        );
        let mut step = scale * (ALPHA * (wait - target) + BETA * (wait - previous));
        if self.probability >= HIGH {
            step = step.min(MAX_STEP);
        }
        if self.queue_delay > EXCESSIVE_WAIT {
            step += MAX_STEP;
        }
        self.probability = (self.probability + step).clamp(0.0, 1.0);
        if (self.queue_delay, self.previous_queue_delay, self.fifo.bytes)
            == (Span::ZERO, Span::ZERO, 0)
        {
            self.probability *= 63.0 / 64.0;
        }
        if self.probability == 0.0 && self.is_short(self.queue_delay.max(self.previous_queue_delay))
        {
            self.burst_allowance = BURST_ALLOWANCE;
            self.last_dequeue = None;
            self.accumulated_probability = 0.0;
        }
        self.previous_queue_delay = self.queue_delay;
    }

    fn is_short(&self, wait: Span) -> bool {
        wait.as_nanos() < self.target.as_nanos() / 2
    }

    /// Returns `true` if the next arriving packet should be dropped or marked.
    fn signals_congestion(&mut self) -> bool {
        let is_mild = self.is_short(self.queue_delay) && self.probability < 0.2;
        if self.burst_allowance > Span::ZERO || is_mild || self.fifo.bytes < 2 * self.full_frame {
            return false;
        }
        self.accumulated_probability = if self.probability == 0.0 {
            0.0
        } else {
            self.accumulated_probability + self.probability
        };
        // Independent draws would cluster drops or leave long gaps. These bounds keep the distance
        // between drops within 0.85 to 8.5 times `1 / probability` (RFC 8033, derandomisation).
        let signals = self.accumulated_probability >= 8.5
            || self.accumulated_probability >= 0.85
                && unit_interval(&mut self.rng) < self.probability;
        if signals {
            self.accumulated_probability = 0.0;
        }
        signals
    }
}

impl<T: QueueablePacket> QueueDiscipline<T> for Pie<T> {
    fn enqueue(
        &mut self,
        now: MonotonicTime,
        mut entry: QueueEntry<T>,
        is_full: bool,
        _: &mut Vec<T>,
    ) -> Result<(), T> {
        self.catch_up(now);
        let may_mark = self.ecn && self.probability <= HIGH;
        if is_full || self.signals_congestion() && !(may_mark && entry.item.mark()) {
            self.accumulated_probability = 0.0;
            return Err(entry.item);
        }
        self.fifo.push(entry);
        Ok(())
    }

    fn dequeue(&mut self, now: MonotonicTime, _: &mut Vec<T>) -> Option<QueueEntry<T>> {
        self.catch_up(now);
        let entry = self.fifo.pop()?;
        self.queue_delay = if self.fifo.bytes == 0 {
            Span::ZERO
        } else {
            now.since(entry.since)
        };
        if let Some(last) = self.last_dequeue.replace(now) {
            self.burst_allowance = Span::from_nanos(
                self.burst_allowance
                    .as_nanos()
                    .saturating_sub(now.since(last).as_nanos()),
            );
        }
        Some(entry)
    }

    fn backlog(&self) -> Backlog {
        self.fifo.backlog()
    }

    fn drain(&mut self) -> Vec<QueueEntry<T>> {
        self.fifo.drain()
    }
}
