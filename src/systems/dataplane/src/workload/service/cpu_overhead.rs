//! [`CpuOverheadEstimator`]: estimates the server's own CPU time per request. Performs no I/O.

use longhaul_core::units::Span;

/// Number of recent samples that are kept.
const WINDOW: usize = 15;

/// Resolution of the CPU clock on kernels with tick-based accounting, in nanoseconds.
const TICK: u64 = 1_000_000;

/// Estimator of the CPU time per exchange. An exchange is an incoming request or a downstream call.
#[derive(Debug, Default)]
pub(super) struct CpuOverheadEstimator {
    /// Ring buffer of recent samples of the CPU time per incoming request or downstream call.
    samples: [Span; WINDOW],
    sample_count: usize,
    /// True once the first sample, which includes start-up costs, has been discarded.
    is_warm: bool,
    /// Lower median of the samples.
    median: Span,
    /// Total CPU time at the last sample.
    last_cpu_time: Span,
    exchanges: u64,
    /// Number of requests being handled.
    active: usize,
}

impl CpuOverheadEstimator {
    /// Creates an estimator, given the CPU time that the program has used so far.
    pub(super) fn new(used: Span) -> Self {
        Self {
            last_cpu_time: used,
            ..Self::default()
        }
    }

    /// Registers a request with `calls` downstream calls, and returns its estimated CPU time.
    pub(super) fn begin(&mut self, calls: usize) -> Span {
        let exchanges = calls as u64 + 1;
        self.exchanges += exchanges;
        self.active += 1;
        Span::from_nanos(self.median.as_nanos().saturating_mul(exchanges))
    }

    /// Ends a request, given the total CPU time used so far. Takes a sample if no other request is
    /// active.
    pub(super) fn end(&mut self, used: Span) {
        self.active = self.active.saturating_sub(1);
        let spent = used.saturating_sub(self.last_cpu_time).as_nanos();
        // User-Mode Linux charges a whole tick to whichever thread is running when the tick ends.
        // It does so even in virtual time, where computation takes no time. Counting these ticks
        // would make responses early.
        let spent = if spent.is_multiple_of(TICK) { 0 } else { spent };
        let Some(time) = spent
            .checked_div(self.exchanges)
            .filter(|_| self.active == 0)
        else {
            return;
        };
        self.last_cpu_time = used;
        self.exchanges = 0;
        // Skip the first sample, which includes opening connections and page faults. It would make
        // later responses too early.
        if !std::mem::replace(&mut self.is_warm, true) {
            return;
        }
        self.samples[self.sample_count % WINDOW] = Span::from_nanos(time);
        self.sample_count += 1;
        let mut sorted = self.samples;
        let known = &mut sorted[..self.sample_count.min(WINDOW)];
        known.sort_unstable();
        self.median = known[(known.len() - 1) / 2];
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn us(us: u64) -> Span {
        Span::from_micros(us)
    }

    #[test]
    fn estimate_is_median_of_recent_samples() {
        let mut overhead = CpuOverheadEstimator::new(us(5_000));
        assert_eq!(overhead.begin(0), Span::ZERO, "nothing is known");
        overhead.end(us(5_900));
        assert_eq!(
            overhead.begin(0),
            Span::ZERO,
            "the first is unlike the others"
        );
        overhead.end(us(6_020));
        assert_eq!(overhead.begin(0), us(120));
        overhead.end(us(6_120));
        assert_eq!(
            overhead.begin(2),
            us(300),
            "three exchanges, by the lower of two times"
        );
        overhead.end(us(6_400));
        let mut used = 6_400;
        for _ in 0..WINDOW {
            overhead.begin(0);
            used += 50;
            overhead.end(us(used));
        }
        assert_eq!(overhead.begin(0), us(50), "the oldest are forgotten");
    }

    #[test]
    fn estimate_ignores_whole_clock_ticks() {
        let mut overhead = CpuOverheadEstimator::new(Span::ZERO);
        for ticks in 1..=20 {
            assert_eq!(overhead.begin(0), Span::ZERO);
            overhead.end(us(ticks * 1_000));
        }
    }

    #[test]
    fn concurrent_requests_share_cpu_time() {
        let mut overhead = CpuOverheadEstimator::new(Span::ZERO);
        overhead.begin(0);
        overhead.end(Span::ZERO);
        (0..4).for_each(|_| assert_eq!(overhead.begin(0), Span::ZERO));
        for done in 1..4 {
            overhead.end(us(done * 100));
            assert_eq!(overhead.median, Span::ZERO, "others are here");
        }
        overhead.end(us(400));
        assert_eq!(overhead.begin(0), us(100));
    }
}
