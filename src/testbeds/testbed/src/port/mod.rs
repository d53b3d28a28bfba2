//! The port through which commands use every kind of testbed.
//!
//! A [`TestbedSelection`] identifies a set of nodes and connects to them as a [`ConnectedTestbed`].
//! From then on, the differences between kinds of testbeds are in the target's [`TestbedAdapter`].
//! Every adapter fulfils this contract, which `tests/harness/src/contract.rs` checks:
//!
//! 1. Membership is looked up: whatever matches the selection is delayed or reported.
//! 2. Success covers the whole time for which a command holds delays.
//! 3. Delays have one holder. A second one is refused.
//! 4. `clear` and `panic` remove everything that affects the nodes, or list what remains.
//! 5. A path that is meant to lose everything, and does, passes.
//! 6. Only the network namespace that has the node's addresses is changed.
//! 7. `set`, `partition` and `reject` hold through timelines, refreshes and restarts, in any order.

mod adapter;
mod connect_purpose;
mod connected_testbed;
mod delay_check;
mod delay_monitor;
mod fixed_nodes;
mod gap_summary;
mod host_assignment;
mod network_partition;
pub mod node_matching;
pub mod program_launcher;
mod proof;
mod rejection;
mod replay_store;
mod selection;
mod service_ports;
pub mod testbed_lock;

use std::fmt;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use serde::{Deserialize, Deserializer};

pub use self::adapter::{
    ClaimKind, DelayFollower, FaultWitness, NodeTracker, TestbedAdapter, TestbedFacts,
};
pub use self::connect_purpose::ConnectPurpose;
pub use self::connected_testbed::{
    ChangeEnd, ChangeRequest, ConnectedTestbed, NodeListing, keep_for, writes,
};
pub use self::delay_monitor::{CLEARED, follow_restarts};
pub use self::delay_monitor::{DelayGap, MonitorEvent};
pub use self::fixed_nodes::{FixedNodesAdapter, agent_rules, change_on_agents, refresh_on_agents};
pub use self::gap_summary::GapSummary;
pub use self::host_assignment::assign_hosts;
pub use self::node_matching::missing_entry;
pub use self::node_matching::{
    fit_members, in_order, is_positional, mismatch, refuse_node_settings, regions_of,
    without_spare_nodes,
};
pub use self::program_launcher::{LaunchCommand, ProgramLauncher, TrialNodes};
pub use self::proof::{CutState, PartitionCheck, PathCutCheck};
pub use self::rejection::RejectOutcome;
pub use self::replay_store::{ReplayStorage, ReplayStore};
pub use self::selection::{ClusterSelection, DelayDeclaration, TestbedSelection};
pub use self::service_ports::ServicePort;
pub use self::testbed_lock::{
    HOLDER_VARIABLE, TestbedLock, held_error, this_command, wait_for_hold,
};
pub use self::testbed_lock::{LockOwnerSettings, lock_file_name};
pub use crate::transaction::RuleEditOutcome;
pub use longhaul_agent::hold_request::DelayHolder;

use crate::{Testbed, TestbedError};
use longhaul_core::message::{Message, Role, with_role};
use longhaul_core::topology::NodeName;
use longhaul_network::intended::{IntendedNetwork, NameScope, Rules};
use longhaul_shaping::BackendChoice;

/// Opens another connection to the nodes of a [`ConnectedTestbed`].
pub type TestbedConnector = Arc<dyn Fn() -> Result<Box<dyn Testbed>, TestbedError> + Send + Sync>;

/// The terms used for a testbed in messages and JSON.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TestbedIdentity {
    /// `lab` or `testbed`.
    pub kind: &'static str,
    pub name: String,
    /// The command-line option that selects the testbed.
    pub option: &'static str,
    /// The noun for one of the testbed's nodes, such as `pod`.
    pub noun: &'static str,
}

impl fmt::Display for TestbedIdentity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} `{}`", self.kind, self.name)
    }
}

/// Delays as read from a file, before they are matched to nodes.
#[derive(Debug, Clone)]
pub struct UnresolvedDelays {
    pub table: IntendedNetwork,
    /// The name of the file that the delays were read from, for error messages.
    pub place: String,
    pub backends: BackendChoices,
}

/// The choice of backend for each node.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct BackendChoices {
    pub default: BackendChoice,
    /// Per-node overrides, keyed by any name that selects nodes.
    pub by_node: Vec<(String, BackendChoice)>,
}

impl BackendChoices {
    /// Returns the backend choice for each node of `scope`, which gets the network `intended`.
    pub fn choices(
        &self,
        scope: &NameScope,
        intended: &IntendedNetwork,
    ) -> Result<Vec<BackendChoice>, TestbedError> {
        self.choices_under(scope, &Rules::for_file(intended, scope))
    }

    /// Like [`choices`](Self::choices), with the regions that `rules` know.
    pub fn choices_under(
        &self,
        scope: &NameScope,
        rules: &Rules,
    ) -> Result<Vec<BackendChoice>, TestbedError> {
        let mut choices = vec![self.default; scope.nodes.len()];
        for (name, choice) in &self.by_node {
            let nodes = match crate::port::node_matching::find(&scope.nodes, name) {
                Some(node) => vec![node],
                None => rules
                    .select(name, scope)
                    .map_err(|error| mismatch(format!("--node-backend: {error}")))?,
            };
            for node in nodes {
                choices[node] = *choice;
            }
        }
        Ok(choices)
    }
}

/// The expiry of delays that are stored in a Kubernetes object.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DelayExpiry {
    Until(SystemTime),
    /// The delays expire this long after the object was created.
    For(Duration),
}

/// Output lines for the user, and whether the operation succeeded.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OperationReport {
    pub lines: Vec<Message>,
    pub is_success: bool,
}

impl OperationReport {
    pub fn success(line: String) -> Self {
        Self {
            lines: vec![Message::result(line)],
            is_success: true,
        }
    }
}

/// Testbed state that agents cannot report, such as stopped nodes.
#[derive(Debug, Clone, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct AdapterStatus {
    /// True if a record or lock indicates that the nodes should have delays, even if none has any.
    pub expects_delays: bool,
    /// Running nodes that match the selection but cannot be delayed, each with the reason.
    pub absent: Vec<(NodeName, String)>,
    /// Nodes that should be running and are not, each with the reason.
    pub stopped: Vec<(NodeName, String)>,
    /// Notes for the user about nodes that are deliberately excluded.
    #[serde(deserialize_with = "read_notes")]
    pub notes: Vec<Message>,
    /// Descriptions of the processes or objects that maintain the delays. Only Compose
    /// projects send them to other processes, and theirs are warnings of gaps.
    #[serde(deserialize_with = "read_warnings")]
    pub kept: Vec<Message>,
    /// True if one of the processes or objects in `kept` reports a failure.
    pub has_failed: bool,
}

fn read_notes<'de, D: Deserializer<'de>>(input: D) -> Result<Vec<Message>, D::Error> {
    Ok(with_role(Role::Note, Vec::deserialize(input)?).collect())
}

fn read_warnings<'de, D: Deserializer<'de>>(input: D) -> Result<Vec<Message>, D::Error> {
    Ok(with_role(Role::Warning, Vec::deserialize(input)?).collect())
}

/// The result of removing all longhaul state.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CleanupReport {
    pub nodes: Vec<(String, CleanupOutcome)>,
    /// Descriptions of the removed items, other than state on the nodes themselves.
    pub removed: Vec<String>,
    /// Descriptions of anything that still delays packets.
    pub remaining: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CleanupOutcome {
    /// No longhaul state is left. Contains the agent's output lines.
    Clear(Vec<String>),
    /// Some state could not be removed. Contains the agent's output lines.
    Stuck(Vec<String>),
    /// The host is unreachable or has no agent. Contains the reason.
    Unknown(String),
}
