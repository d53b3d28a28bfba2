//! A simulated service instance.

use longhaul_core::topology::NodeIndex;
use longhaul_core::units::{Moment, Span};
use longhaul_sim::{FifoServer, ProcessorSharingServer};

use crate::balancing::{QueueDiscipline, ServiceSettings};

#[derive(Debug)]
pub(super) struct SimulatedInstance {
    pub(super) node: NodeIndex,
    server: QueueModel,
    open: bool,
    failed_at: Option<Moment>,
    /// Incremented whenever a request arrives or leaves, which invalidates the completion checks
    /// already scheduled.
    version: u32,
}

#[derive(Debug)]
enum QueueModel {
    Fifo(FifoServer),
    Sharing(ProcessorSharingServer),
}

impl SimulatedInstance {
    pub(super) fn new(node: NodeIndex, service: ServiceSettings) -> Self {
        let server = match service.discipline {
            QueueDiscipline::Fifo => QueueModel::Fifo(FifoServer::new(service.cores)),
            QueueDiscipline::Sharing => {
                QueueModel::Sharing(ProcessorSharingServer::new(service.cores))
            }
        };
        Self {
            node,
            server,
            open: true,
            failed_at: None,
            version: 0,
        }
    }

    pub(super) fn is_open(&self) -> bool {
        self.open
    }

    /// Marks the instance as failed; its pending requests are lost.
    pub(super) fn fail(&mut self, now: Moment) {
        self.open = false;
        self.failed_at = self.failed_at.or(Some(now));
    }

    /// Returns `true` if the instance failed before `done`, so that a response due then was never
    /// sent.
    pub(super) fn lost(&self, done: Moment) -> bool {
        self.failed_at.is_some_and(|failed| failed < done)
    }

    /// Accepts a request and returns its completion time. Returns `None` under processor sharing,
    /// where that time depends on later arrivals.
    pub(super) fn take(&mut self, now: Moment, slot: u32, work: Span) -> Option<Moment> {
        match &mut self.server {
            QueueModel::Fifo(server) => Some(server.take(now, work)),
            QueueModel::Sharing(server) => {
                server.take(now, u64::from(slot), work);
                self.version += 1;
                None
            }
        }
    }

    /// Returns when to check next for completed requests, and the instance version for which that
    /// check is valid.
    pub(super) fn next_check(&self) -> Option<(Moment, u32)> {
        match &self.server {
            QueueModel::Sharing(server) if self.failed_at.is_none() => {
                Some((server.next()?, self.version))
            }
            _ => None,
        }
    }

    /// Returns `true` if the instance is alive and unchanged since `version`.
    pub(super) fn is_current(&self, version: u32) -> bool {
        self.version == version && self.failed_at.is_none()
    }

    /// Removes and returns completed requests.
    #[allow(clippy::cast_possible_truncation)] // slots came in as 32 bits
    pub(super) fn done(&mut self, now: Moment) -> Vec<u32> {
        self.version += 1;
        match &mut self.server {
            QueueModel::Fifo(_) => Vec::new(),
            QueueModel::Sharing(server) => server
                .done(now)
                .into_iter()
                .map(|slot| slot as u32)
                .collect(),
        }
    }
}
