//! [`CoreQueue`]: the queueing model of a service's cores. Performs no I/O.

use rand_chacha::ChaCha8Rng;

use crate::workload::ServiceTime;
use longhaul_core::units::{Moment, Span};
use longhaul_sim::FifoServer;

/// Error for a request that finds the queue full.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the queue is full")]
pub struct QueueFull;

/// A set of cores with a bounded FIFO queue.
#[derive(Debug)]
pub struct CoreQueue {
    fifo: FifoServer,
    time: ServiceTime,
    stream: ChaCha8Rng,
    /// Maximum number of requests that are queued or in service.
    capacity: usize,
    taken: usize,
}

impl CoreQueue {
    /// Creates an idle set of `cores` cores with room for `queue` waiting requests.
    pub fn new(cores: usize, queue: usize, time: ServiceTime, stream: ChaCha8Rng) -> Self {
        Self {
            fifo: FifoServer::new(cores),
            time,
            stream,
            capacity: cores.max(1).saturating_add(queue),
            taken: 0,
        }
    }

    /// Admits a request and returns its completion time and service time.
    ///
    /// The service time is `requested_work` if given, and is drawn at random otherwise. `extra`
    /// adds to it. Rejected requests do not advance the random number generator.
    pub fn arrive(
        &mut self,
        now: Moment,
        requested_work: Option<Span>,
        extra: Span,
    ) -> Result<(Moment, Span), QueueFull> {
        if self.taken >= self.capacity {
            return Err(QueueFull);
        }
        self.taken += 1;
        let work = requested_work.unwrap_or_else(|| self.time.draw(&mut self.stream)) + extra;
        Ok((self.fifo.take(now, work), work))
    }

    /// Removes a finished request.
    pub fn leave(&mut self) {
        self.taken = self.taken.saturating_sub(1);
    }

    /// Returns the number of requests that are queued or in service.
    pub fn taken(&self) -> usize {
        self.taken
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use longhaul_sim::RandomStreams;

    fn station(cores: usize, queue: usize) -> CoreQueue {
        let time = ServiceTime::Fixed(Span::from_millis(10));
        CoreQueue::new(
            cores,
            queue,
            time,
            RandomStreams::new(1).stream("service", 0),
        )
    }

    #[test]
    fn serves_requests_in_fifo_order() {
        let mut single_core = station(1, 10);
        let done = [0, 1, 2, 40].map(|ms| {
            single_core
                .arrive(Moment::from_millis(ms), None, Span::ZERO)
                .unwrap()
                .0
        });
        assert_eq!(done, [10, 20, 30, 50].map(Moment::from_millis));
        let mut dual_core = station(2, 10);
        let done = [0, 1, 2, 40].map(|ms| {
            dual_core
                .arrive(Moment::from_millis(ms), None, Span::ZERO)
                .unwrap()
                .0
        });
        assert_eq!(done, [10, 11, 20, 50].map(Moment::from_millis));
    }

    #[test]
    fn full_queue_rejects_without_side_effects() {
        let mut queue = station(1, 1);
        assert!(
            queue.arrive(Moment::START, None, Span::ZERO).is_ok()
                && queue.arrive(Moment::START, None, Span::ZERO).is_ok()
        );
        assert_eq!(
            queue.arrive(Moment::START, None, Span::ZERO),
            Err(QueueFull)
        );
        queue.leave();
        assert_eq!(
            queue
                .arrive(Moment::from_millis(10), None, Span::ZERO)
                .unwrap()
                .0,
            Moment::from_millis(30)
        );
        assert_eq!(queue.taken(), 2);
    }
}
