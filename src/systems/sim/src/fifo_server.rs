//! A first-come, first-served server with one or more cores.

use longhaul_core::units::{Moment, Span};

/// A FIFO server. Since no job overtakes another, completion times are known on arrival.
#[derive(Debug, Clone)]
pub struct FifoServer {
    /// Time at which each core becomes free.
    free: Vec<Moment>,
}

impl FifoServer {
    /// Creates an idle server with at least one core.
    pub fn new(cores: usize) -> Self {
        Self {
            free: vec![Moment::START; cores.max(1)],
        }
    }

    /// Enqueues a job on the core that becomes free first, and returns its completion time. Ties go
    /// to the core with the lowest index.
    #[inline]
    pub fn take(&mut self, now: Moment, work: Span) -> Moment {
        let first = self
            .free
            .iter()
            .enumerate()
            .min_by_key(|(core, free)| (**free, *core))
            .map_or(0, |(core, _)| core);
        self.free[first] = self.free[first].max(now) + work;
        self.free[first]
    }

    /// Returns the waiting time of a job that arrives now.
    pub fn wait(&self, now: Moment) -> Span {
        self.free
            .iter()
            .min()
            .map_or(Span::ZERO, |free| free.since(now))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{RandomStreams, unit_interval};

    #[test]
    fn job_takes_first_free_core() {
        let ms = Moment::from_millis;
        let mut one = FifoServer::new(1);
        assert_eq!(one.take(ms(0), Span::from_millis(5)), ms(5));
        assert_eq!(one.take(ms(2), Span::from_millis(5)), ms(10));
        assert_eq!(one.wait(ms(4)), Span::from_millis(6));
        assert_eq!(one.take(ms(20), Span::from_millis(1)), ms(21));
        let mut two = FifoServer::new(2);
        assert_eq!(two.take(ms(0), Span::from_millis(5)), ms(5));
        assert_eq!(two.take(ms(1), Span::from_millis(5)), ms(6));
        assert_eq!(two.take(ms(2), Span::from_millis(5)), ms(10));
    }

    /// M/M/1 at load 0.5: the mean time in the system is 1 / (μ − λ), here 20 ms.
    #[test]
    fn matches_mm1_response_time() {
        let mut rng = RandomStreams::new(1).stream("queue", 0);
        let mut exponential =
            |mean: f64| Span::from_millis_f64(-mean * (1.0 - unit_interval(&mut rng)).ln());
        let mut server = FifoServer::new(1);
        let mut now = Moment::START;
        let mut total = 0.0;
        for _ in 0..200_000 {
            now += exponential(20.0).expect("finite");
            let work = exponential(10.0).expect("finite");
            total += server.take(now, work).since(now).as_millis_f64();
        }
        let mean = total / 200_000.0;
        assert!((mean - 20.0).abs() < 1.0, "{mean}");
    }
}
