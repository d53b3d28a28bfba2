//! A server that shares its cores evenly among all jobs.

use std::collections::BTreeMap;

use longhaul_core::units::{Moment, Span};

/// A processor-sharing server: with `n` jobs on `c` cores, each runs at speed `min(1, c / n)`.
///
/// All jobs receive the same service, so one counter of attained service suffices. A job is done
/// when the counter has grown by its work since its arrival. The unit is 2^-16 ns, which keeps
/// rounding errors far below a nanosecond.
#[derive(Debug, Clone)]
pub struct ProcessorSharingServer {
    cores: u64,
    /// Total service that a job would have received if it had been present from the start.
    attained: u128,
    /// Time of the last update of `attained`.
    at: Moment,
    /// Jobs by the value of `attained` at which they complete, then by arrival.
    jobs: BTreeMap<(u128, u64), u64>,
    arrivals: u64,
}

/// Fixed-point scale of the attained-service counter: units per nanosecond of work.
const PARTS: u128 = 1 << 16;

impl ProcessorSharingServer {
    /// Creates an idle server with at least one core.
    pub fn new(cores: usize) -> Self {
        Self {
            cores: (cores as u64).max(1),
            attained: 0,
            at: Moment::START,
            jobs: BTreeMap::new(),
            arrivals: 0,
        }
    }

    /// Adds a job that arrives at `now`.
    #[inline]
    pub fn take(&mut self, now: Moment, job: u64, work: Span) {
        self.advance(now);
        self.jobs.insert(
            (
                self.attained + u128::from(work.as_nanos()) * PARTS,
                self.arrivals,
            ),
            job,
        );
        self.arrivals += 1;
    }

    /// Returns the next completion time, assuming no further arrivals.
    #[inline]
    pub fn next(&self) -> Option<Moment> {
        let ((done, _), _) = self.jobs.first_key_value()?;
        let left = done.saturating_sub(self.attained);
        let real = (left * self.slowdown().0).div_ceil(self.slowdown().1 * PARTS);
        Some(self.at + Span::from_nanos(u64::try_from(real).unwrap_or(u64::MAX)))
    }

    /// Removes and returns the jobs that have completed by `now`, in order of completion.
    pub fn done(&mut self, now: Moment) -> Vec<u64> {
        let mut done = Vec::new();
        while let Some(next) = self.next().filter(|next| *next <= now) {
            self.advance(next);
            let ready = self.attained + PARTS;
            while let Some(entry) = self
                .jobs
                .first_entry()
                .filter(|entry| entry.key().0 < ready)
            {
                done.push(entry.remove());
            }
        }
        self.advance(now);
        done
    }

    pub fn len(&self) -> usize {
        self.jobs.len()
    }

    /// Returns `true` if there is no job.
    pub fn is_empty(&self) -> bool {
        self.jobs.is_empty()
    }

    /// Returns a job's slowdown relative to running alone, as numerator and denominator.
    fn slowdown(&self) -> (u128, u128) {
        let jobs = (self.jobs.len() as u64).max(self.cores);
        (u128::from(jobs), u128::from(self.cores))
    }

    fn advance(&mut self, now: Moment) {
        let passed = u128::from(now.since(self.at).as_nanos());
        let (slow, fast) = self.slowdown();
        self.attained += passed * PARTS * fast / slow;
        self.at = self.at.max(now);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn jobs_share_the_cores_evenly() {
        let ms = Moment::from_millis;
        let mut server = ProcessorSharingServer::new(1);
        server.take(ms(0), 1, Span::from_millis(10));
        assert_eq!(server.next(), Some(ms(10)));
        // From 4 ms both share the core. The first has 6 ms left and ends at 16 ms; the second then
        // has 2 ms left.
        server.take(ms(4), 2, Span::from_millis(8));
        assert_eq!(server.next(), Some(ms(16)));
        assert_eq!(server.done(ms(15)), [] as [u64; 0]);
        assert_eq!(server.done(ms(16)), [1]);
        assert_eq!(server.next(), Some(ms(18)));
        assert_eq!(server.done(ms(30)), [2]);
        assert!(server.is_empty() && server.next().is_none());
    }

    #[test]
    fn jobs_with_own_core_run_at_full_speed() {
        let ms = Moment::from_millis;
        let mut server = ProcessorSharingServer::new(2);
        server.take(ms(0), 1, Span::from_millis(10));
        server.take(ms(0), 2, Span::from_millis(10));
        assert_eq!(server.done(ms(10)), [1, 2]);
        for job in 0..3 {
            server.take(ms(20), job, Span::from_millis(10));
        }
        assert_eq!(server.next(), Some(ms(35)));
        assert_eq!(server.len(), 3);
    }
}
