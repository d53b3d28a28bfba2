//! The processor time of a node, which the threads of several servers share.

use std::collections::VecDeque;

use longhaul_core::units::{Moment, Span};

use crate::FifoServer;

const MILLICORES_PER_CORE: u128 = 1_000;

/// The processor time that a thread would have received if it had always been busy.
///
/// All busy threads of a node advance equally fast. The value at which a job ends is therefore
/// known on its arrival, although the time is not.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct CpuProgress(Moment);

/// A node's cores under a fair scheduler: with `n` busy threads on `c` cores, each runs at speed
/// `min(1, c / n)`.
///
/// The threads belong to [`FifoServer`]s, whose times are then values of [`CpuProgress`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SharedCpu {
    millicores: u64,
    /// The time of the last update of `progress`.
    at: Moment,
    progress: Moment,
    /// The progress at which each busy thread runs out of work, in ascending order.
    busy_until: VecDeque<Moment>,
}

impl SharedCpu {
    /// Creates an idle node with at least one millicore.
    pub fn new(millicores: u64) -> Self {
        Self {
            millicores: millicores.max(1),
            at: Moment::START,
            progress: Moment::START,
            busy_until: VecDeque::new(),
        }
    }

    /// Queues a job for the first free thread of `server`, and returns the progress at its end.
    pub fn take(&mut self, now: Moment, server: &mut FifoServer, work: Span) -> CpuProgress {
        self.advance(now);
        let start = self.progress + server.wait(self.progress);
        let end = server.take(self.progress, work);

        if let Ok(thread) = self.busy_until.binary_search(&start) {
            self.busy_until.remove(thread);
        }
        if end > self.progress {
            let position = self.busy_until.partition_point(|other| *other < end);
            self.busy_until.insert(position, end);
        }
        CpuProgress(end)
    }

    /// Returns the time at which the node reaches `goal`, unless further jobs delay it. For a goal
    /// that the node had reached at the last arrival, it is the time of that arrival.
    pub fn reaches(&self, goal: CpuProgress) -> Moment {
        let (mut at, mut progress) = (self.at, self.progress);
        for (ended, end) in self.busy_until.iter().enumerate() {
            if progress >= goal.0 {
                break;
            }
            let next = goal.0.min(*end);
            at += self.time_for(next.since(progress), self.busy_until.len() - ended);
            progress = next;
        }
        at + goal.0.since(progress)
    }

    /// Returns the state as numbers, without the capacity.
    pub fn to_words(&self) -> impl Iterator<Item = u64> {
        let moments = [&self.at, &self.progress].into_iter();
        moments.chain(&self.busy_until).map(|at| at.as_nanos())
    }

    /// Restores the state of [`to_words`](Self::to_words). No words give an idle node.
    pub fn from_words(millicores: u64, words: impl Iterator<Item = u64>) -> Self {
        let mut moments = words.map(Moment::from_nanos);
        Self {
            at: moments.next().unwrap_or(Moment::START),
            progress: moments.next().unwrap_or(Moment::START),
            busy_until: moments.collect(),
            ..Self::new(millicores)
        }
    }

    fn advance(&mut self, now: Moment) {
        while let Some(&end) = self.busy_until.front() {
            let threads = self.busy_until.len();
            let ends_at = self.at + self.time_for(end.since(self.progress), threads);
            if ends_at > now {
                break;
            }
            (self.at, self.progress) = (ends_at, end);
            self.busy_until.pop_front();
        }

        let passed = u128::from(now.since(self.at).as_nanos());
        let (demand, supply) = self.demand_and_supply(self.busy_until.len());
        self.progress += span(passed * supply / demand);
        self.at = self.at.max(now);
    }

    /// Returns the time in which each of `threads` threads does `work`.
    fn time_for(&self, work: Span, threads: usize) -> Span {
        match self.demand_and_supply(threads) {
            (demand, supply) if demand == supply => work,
            (demand, supply) => span((u128::from(work.as_nanos()) * demand).div_ceil(supply)),
        }
    }

    /// Returns the slowdown of `threads` busy threads, as numerator and denominator.
    fn demand_and_supply(&self, threads: usize) -> (u128, u128) {
        let supply = u128::from(self.millicores);
        (supply.max(threads as u128 * MILLICORES_PER_CORE), supply)
    }
}

fn span(nanos: u128) -> Span {
    Span::from_nanos(u64::try_from(nanos).unwrap_or(u64::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    const WORK: Span = Span::from_millis(10);

    fn ms(millis: u64) -> Moment {
        Moment::from_millis(millis)
    }

    #[test]
    fn servers_share_a_core_and_queue_their_own_jobs() {
        let mut cpu = SharedCpu::new(1_000);
        let [mut first, mut second] = [1, 1].map(FifoServer::new);
        let early = cpu.take(ms(0), &mut first, WORK);
        let queued = cpu.take(ms(0), &mut first, WORK);
        assert_eq!(
            [early, queued].map(|job| cpu.reaches(job)),
            [ms(10), ms(20)]
        );

        // The first server gets half of the core from 4 to 24 ms.
        let other = cpu.take(ms(4), &mut second, WORK);
        let ends = [early, other, queued].map(|job| cpu.reaches(job));
        assert_eq!(ends, [ms(16), ms(24), ms(30)]);
        assert_eq!(SharedCpu::from_words(1_000, cpu.to_words()), cpu);

        let later = cpu.take(ms(100), &mut first, WORK);
        assert_eq!(cpu.reaches(later), ms(110));
    }

    #[test]
    fn speed_is_limited_by_the_node_and_by_one_core() {
        for (millicores, jobs, end) in [(250, 1, 40), (4_000, 1, 10), (1_500, 3, 20)] {
            let mut cpu = SharedCpu::new(millicores);
            let mut server = FifoServer::new(8);
            let ends: Vec<_> = (0..jobs)
                .map(|_| cpu.take(ms(0), &mut server, WORK))
                .collect();
            assert_eq!(cpu.reaches(ends[0]), ms(end), "{millicores}");
        }
    }
}
