//! Regains lost hosts, containers and pods, for holders and observers alike.
//!
//! Each node's [`NodeLink`] decides when to try, and [`HeldDelays`] what to restore. This module
//! only carries that out.

mod containers;
mod login_thread;
mod repair;

use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Instant;

use self::login_thread::LoginThread;
use crate::inventory::HostAccess;
use crate::{HostConnection, HostTestbed};
use longhaul_agent::hold_request::DelayHolder;
use longhaul_agent::protocol::Request;
use longhaul_core::sync::lock;
use longhaul_core::topology::{Node, NodeIndex};
use longhaul_testbed::node_link::{Attempt, Backoff, NodeLink};
use longhaul_testbed::node_loss::LossKind;
use longhaul_testbed::reconcile::HeldDelays;
use longhaul_testbed::{ContainerChange, NodeEvent, TestbedError};

type NodeEvents = Vec<(NodeIndex, NodeEvent)>;

pub(super) struct Recovery {
    pub(super) holder: Option<DelayHolder>,
    pub(super) held: HeldDelays,
    pub(super) nodes: Vec<NodeRecovery>,
    pub(super) is_repairing: bool,
    source: RowSource,
    next_check: Instant,
}

/// The origin of the held rows.
#[derive(Clone, Copy, PartialEq, Eq)]
enum RowSource {
    /// This command has applied them.
    Applied,
    /// They were read when a container departed, and are kept until all are back.
    Snapshot,
    /// They are a step of a replay, whose later steps would not cover a container's new network.
    Replay,
}

#[derive(Default)]
pub(super) struct NodeRecovery {
    link: Arc<Mutex<NodeLink>>,
    login: Option<LoginThread>,
    /// Set while a container whose delays will be restored is away.
    pub(super) departure: Option<ContainerChange>,
    /// True if the engine knew the departed container's addresses.
    had_addresses: bool,
    /// The end of the departed container's delays, if they outlast the command that applied them.
    until: Option<Instant>,
}

impl Recovery {
    pub(super) fn new(nodes: usize) -> Self {
        Self {
            holder: None,
            held: HeldDelays::default(),
            nodes: (0..nodes).map(|_| NodeRecovery::default()).collect(),
            is_repairing: false,
            source: RowSource::Applied,
            next_check: Instant::now(),
        }
    }

    /// Records the rows that a holder applies.
    pub(super) fn note_request(&mut self, nodes: &[Node], node: NodeIndex, request: &Request) {
        match request {
            _ if self.holder.is_none() || self.is_repairing => {}
            Request::Apply { intent, backend } => {
                self.held.insert(node, intent.clone(), *backend, nodes);
            }
            Request::Clear | Request::Replay(_) => self.held.remove(node),
            _ => {}
        }
    }
}

impl HostTestbed {
    fn link(&self, node: NodeIndex) -> MutexGuard<'_, NodeLink> {
        lock(&self.recovery.nodes[node].link)
    }

    pub(super) fn is_ssh_host(&self, node: NodeIndex) -> bool {
        self.starter.ssh.is_ssh() && self.starter.inventory.hosts[node].reach == HostAccess::Program
    }

    fn is_local(&self, node: NodeIndex) -> bool {
        self.starter.inventory.hosts[node].reach.is_local()
    }

    /// Returns `true` if `longhaul panic` has run on a node, which has been up since.
    pub(super) fn is_stopped(&self, node: NodeIndex) -> bool {
        match self.link(node).next_attempt() {
            Some((attempt, _)) => attempt == Attempt::ReadBootId,
            None => {
                matches!(&self.connections[node], HostConnection::Lost(loss) if loss.kind == LossKind::Stopped)
            }
        }
    }

    fn backoff(&self, node: NodeIndex) -> Backoff {
        if self.is_local(node) {
            return Backoff::CONTAINER;
        }
        self.observer
            .interval
            .map_or(Backoff::LOGIN, Backoff::for_rounds)
    }

    fn may_log_in(&self, node: NodeIndex) -> bool {
        if self.observer.interval.is_some() {
            return self.is_ssh_host(node) || self.observer.follows_pods;
        }
        self.is_ssh_host(node)
            && self.recovery.source == RowSource::Applied
            && self.recovery.held.contains(node)
    }

    /// Tells the links of new losses, and gives each lost host or pod a thread.
    pub(super) fn start_logins(&mut self) {
        for node in 0..self.nodes.len() {
            let (HostConnection::Lost(loss), None) =
                (&self.connections[node], &self.recovery.nodes[node].login)
            else {
                continue;
            };

            if self.link(node).failure().is_none() {
                self.link(node)
                    .on_failure(Instant::now(), loss.clone(), self.backoff(node));
            }
            if self.may_log_in(node) && !self.defers_to_peer(node) {
                self.start_login(node, None);
            }
        }
    }

    /// Returns `true` if a jump host has refused this node and an earlier one, which then tries
    /// alone.
    fn defers_to_peer(&self, node: NodeIndex) -> bool {
        let failure = self.link(node).failure().cloned();
        failure.is_some_and(|own| {
            own.kind == LossKind::RefusedByJumpHost
                && (0..node).any(|peer| self.link(peer).failure() == Some(&own))
        })
    }

    /// Returns the lost nodes that have got a session. Those whose handshake failed are lost again.
    pub(super) fn regain_nodes(&mut self) -> Result<Vec<NodeIndex>, TestbedError> {
        for node in 0..self.nodes.len() {
            if self.defers_to_peer(node) {
                self.recovery.nodes[node].login = None;
            }

            // Only the user can end a refusal, so it replaces the first reason for the loss.
            let failure = self.link(node).failure().cloned();
            if let Some(refusal) = failure.filter(|loss| loss.kind.is_refusal())
                && !self.is_connected(node)
            {
                self.lose(node, &refusal.message);
            }
        }
        self.start_logins();
        Ok([self.adopt_logins()?, self.rejoin_containers()].concat())
    }

    pub(super) fn needs_survey(&self) -> bool {
        (0..self.nodes.len())
            .any(|node| self.is_connected(node) && self.link(node).needs_survey(Instant::now()))
    }

    pub(super) fn finish_survey(&self) {
        for node in (0..self.nodes.len()).filter(|node| self.is_connected(*node)) {
            self.link(node).on_survey(Instant::now());
        }
    }
}
