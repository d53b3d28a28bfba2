//! Follows the agent pods of a cluster, for a command that only measures.

use std::sync::mpsc::channel;

use super::agent_upgrade::SessionStarter;
use super::local_namespaces::LocalNamespaces;
use super::recovery::NodeRecovery;
use super::session::Session;
use super::{HostConnection, HostTestbed, node_list};
use crate::inventory::Inventory;
use longhaul_agent::request_failure::{FailureCode, RequestFailure};
use longhaul_core::topology::NodeIndex;
use longhaul_testbed::node_loss::{LossKind, NodeLoss};
use longhaul_testbed::{Sessions, Testbed, TestbedError};

const POD_STOPPED: &str = "the agent has ended: its pod was stopped, or its node was cleaned up";

/// Replaces the nodes of `testbed` with those of a cluster's current agent pods. New agents are
/// connected in the background.
pub fn follow_pods(testbed: &mut dyn Testbed, pods: Inventory) -> Result<(), TestbedError> {
    sessions_of(testbed)
        .ok_or_else(|| "the testbed has no sessions with pods".to_owned())?
        .replace_pods(pods)
}

fn sessions_of(testbed: &mut dyn Testbed) -> Option<&mut HostTestbed> {
    (testbed.sessions()? as &mut dyn std::any::Any).downcast_mut()
}

impl HostTestbed {
    /// Keeps the sessions of unchanged pods, closes the others, and starts logins to new pods.
    pub(super) fn replace_pods(&mut self, mut pods: Inventory) -> Result<(), TestbedError> {
        self.observer.follows_pods = true;
        let local = LocalNamespaces::find(&mut pods)?;
        let known = &self.starter.inventory.hosts;
        if pods.hosts == *known {
            return Ok(());
        }
        tracing::debug!(nodes = pods.hosts.len(), "the agents' pods have changed");
        let nodes = node_list::build(&pods, &vec![None; pods.hosts.len()])?;
        let origins: Vec<Option<NodeIndex>> = pods
            .hosts
            .iter()
            .map(|host| known.iter().position(|old| old == host))
            .collect();
        // Events with the old indices stay in the old channel, which is drained below.
        let (sender, incoming) = channel();
        for (old, connection) in self.connections.iter_mut().enumerate() {
            let new = origins.iter().position(|origin| *origin == Some(old));
            if new != Some(old) {
                self.recovery.nodes[old] = NodeRecovery::default();
            }
            match (connection, new) {
                (HostConnection::Up(session), Some(new)) => session.redirect(new, sender.clone()),
                (HostConnection::Up(session), None) => session.close(),
                (HostConnection::Lost(_), _) => {}
            }
        }
        self.newly_lost();
        rearrange(&mut self.connections, &origins, || {
            HostConnection::Lost("connecting to its new agent".to_owned().into())
        });
        rearrange(&mut self.interfaces, &origins, || None);
        rearrange(&mut self.recovery.nodes, &origins, NodeRecovery::default);
        rearrange(&mut self.boot_ids, &origins, String::new);
        rearrange(&mut self.agent_versions, &origins, || None);
        self.nodes = nodes;
        self.local = local;
        self.incoming = incoming;
        self.starter.incoming = sender;
        self.starter.inventory = pods;
        self.start_logins();
        Ok(())
    }
}

impl SessionStarter {
    /// Reaps a session that has ended, and returns the reason. The agent of a pod ends as after
    /// `longhaul panic` whenever its pod stops.
    pub(super) fn reap(&self, session: Session) -> NodeLoss {
        let loss = session.remove();
        if self.ssh.is_exec() && loss.kind == LossKind::Stopped {
            return POD_STOPPED.to_owned().into();
        }
        loss
    }

    /// Corrects the same reason in the failure of a request.
    pub(super) fn explain(&self, failure: RequestFailure) -> RequestFailure {
        if self.ssh.is_exec() && failure.code == FailureCode::Stopped {
            return POD_STOPPED.into();
        }
        failure
    }
}

/// Gives each position the item from its origin, or a new one if it has none.
fn rearrange<T>(items: &mut Vec<T>, origins: &[Option<NodeIndex>], new: impl Fn() -> T) {
    let mut old: Vec<Option<T>> = items.drain(..).map(Some).collect();
    items.extend(origins.iter().map(|origin| {
        origin
            .and_then(|origin| old[origin].take())
            .unwrap_or_else(&new)
    }));
}
