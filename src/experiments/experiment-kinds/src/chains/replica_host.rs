//! [`ReplicaHost`]: a replica's host, which serves a bounded number of requests concurrently.

use std::collections::VecDeque;

use longhaul_core::units::{Moment, Span};
use longhaul_sim::{FifoServer, ProcessorSharingServer};

#[derive(Debug)]
pub(super) struct ReplicaHost {
    cores: CoreModel,
    /// Number of requests at the host or in flight to it.
    pub(super) load: u32,
    pub(super) served: u64,
}

#[derive(Debug)]
enum CoreModel {
    /// At most one request per core.
    Own(FifoServer),
    /// More concurrent requests than cores, which they share evenly (processor sharing). `version`
    /// invalidates completion checks that were scheduled earlier.
    Shared {
        sharing: ProcessorSharingServer,
        capacity: usize,
        waiting: VecDeque<u32>,
        version: u32,
    },
}

/// The next event to schedule for a host.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum HostEvent {
    /// The request finishes at this time.
    Done(Moment),
    /// Check for finished requests at this time, unless the host's version has changed.
    Check(Moment, u32),
}

impl ReplicaHost {
    pub(super) fn new(cores: usize, actors: usize) -> Self {
        let cores = if actors <= cores {
            CoreModel::Own(FifoServer::new(actors))
        } else {
            CoreModel::Shared {
                sharing: ProcessorSharingServer::new(cores),
                capacity: actors,
                waiting: VecDeque::new(),
                version: 0,
            }
        };
        Self {
            cores,
            load: 0,
            served: 0,
        }
    }

    pub(super) fn take(&mut self, now: Moment, request: u32, work: Span) -> HostEvent {
        self.served += 1;
        match &mut self.cores {
            CoreModel::Own(fifo) => HostEvent::Done(fifo.take(now, work)),
            CoreModel::Shared {
                sharing,
                capacity,
                waiting,
                version,
            } => {
                if sharing.len() < *capacity {
                    sharing.take(now, u64::from(request), work);
                } else {
                    waiting.push_back(request);
                }
                *version += 1;
                HostEvent::Check(sharing.next().unwrap_or(now), *version)
            }
        }
    }

    /// Returns the finished requests and when to check again, or `None` if the host has changed
    /// since this check was scheduled.
    pub(super) fn check(
        &mut self,
        now: Moment,
        expected_version: u32,
        work: Span,
    ) -> Option<(Vec<u32>, Option<HostEvent>)> {
        let CoreModel::Shared {
            sharing,
            capacity,
            waiting,
            version,
        } = &mut self.cores
        else {
            return None;
        };
        if *version != expected_version {
            return None;
        }
        let done: Vec<u32> = sharing
            .done(now)
            .into_iter()
            .filter_map(|job| u32::try_from(job).ok())
            .collect();
        while sharing.len() < *capacity {
            let Some(next) = waiting.pop_front() else {
                break;
            };
            sharing.take(now, u64::from(next), work);
        }
        *version += 1;
        Some((
            done,
            sharing.next().map(|at| HostEvent::Check(at, *version)),
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// GOLDEN: 36 concurrent requests on 24 cores take 1.5 times as long as a single request.
    #[test]
    fn excess_requests_share_cores() {
        let work = Span::from_millis(50);
        let now = Moment::START;
        let mut host = ReplicaHost::new(24, 48);
        let checks: Vec<HostEvent> = (0..36)
            .map(|request| host.take(now, request, work))
            .collect();
        assert_eq!(
            checks.last(),
            Some(&HostEvent::Check(Moment::from_millis(75), 36))
        );
        assert_eq!(host.check(Moment::from_millis(75), 35, work), None);
        let (done, next) = host
            .check(Moment::from_millis(75), 36, work)
            .unwrap_or_default();
        assert_eq!((done.len(), next), (36, None));
        let mut host = ReplicaHost::new(24, 16);
        let done: Vec<HostEvent> = (0..17)
            .map(|request| host.take(now, request, work))
            .collect();
        assert_eq!(
            (done[15], done[16]),
            (
                HostEvent::Done(Moment::from_millis(50)),
                HostEvent::Done(Moment::from_millis(100))
            )
        );
    }
}
