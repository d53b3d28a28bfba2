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

mod connect_purpose;
mod connected_testbed;
mod delay_check;
mod delay_monitor;
mod gap_summary;
mod network_partition;
pub mod node_matching;
pub mod program_launcher;
mod proof;
mod rejection;
mod replay_store;
pub mod testbed_lock;

use std::fmt;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use serde_json::Value;

pub use self::connect_purpose::ConnectPurpose;
pub use self::connected_testbed::{
    ChangeEnd, ChangeRequest, ConnectedTestbed, NodeListing, keep_for, writes,
};
pub use self::delay_monitor::{CLEARED, follow_restarts};
pub use self::delay_monitor::{DelayGap, MonitorEvent};
pub use self::gap_summary::GapSummary;
pub use self::node_matching::missing_entry;
pub use self::node_matching::{
    fit_members, in_order, is_positional, mismatch, refuse_node_settings, regions_of,
};
pub use self::program_launcher::{FixedNodesAdapter, LaunchCommand, ProgramLauncher, TrialNodes};
pub use self::proof::{CutState, PartitionCheck, PathCutCheck, prove_cut};
pub use self::rejection::RejectOutcome;
pub use self::replay_store::{ReplayStorage, ReplayStore};
pub use self::testbed_lock::{
    HOLDER_VARIABLE, TestbedLock, held_error, this_command, wait_for_hold,
};
pub use self::testbed_lock::{LockOwnerSettings, lock_file_name};
pub use crate::transaction::RuleEditOutcome;
pub use longhaul_agent::hold_request::DelayHolder;

use crate::effective_tcp::EffectiveTcpSettings;
use crate::evidence::TrafficEvidence;
use crate::link_counters::SharedLinks;
use crate::refresh::RefreshOutcome;
use crate::transaction::{AgentStore, BaseChange, MatrixRefresh, RuleEdit, commit};
use crate::{ErrorKind, Testbed, TestbedError};
use longhaul_agent::protocol::ReplayRequest;
use longhaul_core::topology::{Node, NodeName};
use longhaul_network::intended::{
    IntendedNetwork, LookupNode, NameScope, Regions, RuleChange, Rules,
};
use longhaul_shaping::{BackendChoice, PacketSelector, Row};

/// Opens another connection to the nodes of a [`ConnectedTestbed`].
pub type TestbedConnector = Arc<dyn Fn() -> Result<Box<dyn Testbed>, TestbedError> + Send + Sync>;

/// Identifies a testbed: a lab, an inventory, a compose project, or nodes or pods of a cluster.
pub trait TestbedSelection {
    /// Looks up the nodes that match now, and connects to them.
    fn connect(&self, purpose: ConnectPurpose) -> Result<ConnectedTestbed, TestbedError>;

    /// Connects through the command that holds the testbed, if that knows more of its state.
    fn connect_to_holder(&self) -> Result<Option<ConnectedTestbed>, TestbedError> {
        Ok(None)
    }

    /// Connects to one node for each of the `names` of a plan's topology, in that order.
    fn connect_for_trials(&self, _names: &[NodeName]) -> Result<TrialNodes, TestbedError> {
        Err(TestbedError::new(
            ErrorKind::Unsupported,
            "plans run only in their own labs, on ssh hosts, or on the nodes of a cluster",
        ))
    }

    /// Returns `true` if delays persist after the command that applied them exits.
    fn keeps_delays(&self) -> bool {
        false
    }

    /// Returns the nodes with their services and regions, for matching against a delay table of
    /// regions or services. Returns `None` if the testbed does not accept such tables, for example
    /// because no node has a region.
    fn members(&self) -> Result<Option<Vec<LookupNode>>, TestbedError> {
        Ok(None)
    }

    /// Leaves out new nodes, which a file with the nodes `in_file` does not cover, and returns
    /// their names.
    fn leave_out_new_nodes(
        &mut self,
        _in_file: &[NodeName],
        _purpose: ConnectPurpose,
    ) -> Result<Vec<String>, TestbedError> {
        Ok(Vec::new())
    }

    /// Returns a warning for each rule of `table` that would miss its traffic on this testbed.
    fn missed_traffic(&self, _table: &IntendedNetwork) -> Vec<String> {
        Vec::new()
    }

    /// Declares delays for the duration `stay` without connecting to the nodes. Returns `None` if
    /// this kind of testbed needs a connection for that.
    fn declare(
        &self,
        _delays: &UnresolvedDelays,
        _stay: Duration,
    ) -> Result<Option<OperationReport>, TestbedError> {
        Ok(None)
    }

    /// Like [`declare`](Self::declare), but replaces only the matrix.
    fn refresh_declared(
        &self,
        _delays: &UnresolvedDelays,
        _stay: Duration,
    ) -> Result<Option<RefreshOutcome>, TestbedError> {
        Ok(None)
    }

    /// Returns the Kubernetes objects that would maintain these delays.
    fn objects(
        &self,
        _delays: &UnresolvedDelays,
        _expiry: DelayExpiry,
    ) -> Result<Value, TestbedError> {
        Err(TestbedError::new(
            ErrorKind::Unsupported,
            "--objects needs --kube",
        ))
    }

    /// Describes longhaul's changes other than delays, such as moves of pods.
    fn activity(&self) -> Vec<String> {
        Vec::new()
    }

    /// Describes any delays that remain configured while none of the selected nodes is running.
    fn kept_without_nodes(&self) -> Result<Option<OperationReport>, TestbedError> {
        Ok(None)
    }

    /// Removes the delays, and anything that would restore them.
    fn clear(&self) -> Result<OperationReport, TestbedError> {
        self.connect(ConnectPurpose::Inspect)?.clear()
    }

    /// Removes all longhaul state without the help of running agents; `None` if there are no nodes
    /// to visit.
    fn sweep(&self, _dry_run: bool) -> Result<Option<CleanupReport>, TestbedError> {
        Ok(None)
    }
}

/// The operations on a connected testbed that differ between kinds of testbeds.
pub trait TestbedAdapter: Send {
    /// Converts a delay table between regions or services into a table between the nodes.
    fn fit(&self, table: IntendedNetwork, _source: &str) -> Result<IntendedNetwork, TestbedError> {
        Ok(table)
    }

    /// Returns the names under which the testbed's `nodes` appear in a file, given the file's node
    /// names `in_file`.
    fn aliases(&self, _in_file: &[NodeName], nodes: Vec<NodeName>) -> Vec<NodeName> {
        nodes
    }

    /// Returns advice for a file whose nodes do not match the testbed.
    fn advice_on_mismatch(&self) -> Option<&'static str> {
        None
    }

    /// Returns, for each node, selectors for the incoming packets that are never impaired.
    fn protected(&self) -> Vec<Vec<PacketSelector>> {
        Vec::new()
    }

    /// Returns the regions that `longhaul set` accepts in place of node names.
    fn regions(&self) -> Regions {
        Regions::default()
    }

    /// Claims the nodes for exclusive use by this command.
    fn claim(
        &mut self,
        testbed: &mut dyn Testbed,
        holder: &DelayHolder,
    ) -> Result<(), TestbedError> {
        wait_for_hold(testbed, holder)
    }

    /// As [`claim`](Self::claim), for a command that will [`detach`](Self::detach) the delays.
    fn claim_to_detach(
        &mut self,
        testbed: &mut dyn Testbed,
        holder: &DelayHolder,
    ) -> Result<(), TestbedError> {
        self.claim(testbed, holder)
    }

    /// Looks up the testbed state that the connected agents cannot report, such as stopped nodes.
    fn survey(&self) -> Result<AdapterStatus, TestbedError> {
        Ok(AdapterStatus::default())
    }

    /// Returns the packets that each fault has affected, if the testbed belongs to a test.
    fn evidence(
        &mut self,
        _testbed: &mut dyn Testbed,
    ) -> Result<Option<TrafficEvidence>, TestbedError> {
        Ok(None)
    }

    /// Returns `true` if all nodes are on this machine.
    fn is_local(&self) -> bool {
        false
    }

    /// Returns `true` if the network between the nodes may have a latency of its own.
    fn has_real_network(&self) -> bool {
        false
    }

    /// Returns the links that the testbed's paths can share, if it supports that.
    fn shared_links(&self) -> Option<SharedLinks> {
        None
    }

    /// Returns the nodes' TCP settings, if the testbed controls them.
    fn tcp(&self) -> Option<EffectiveTcpSettings> {
        None
    }

    /// Returns `true` if delays also apply to multicast, broadcast, and addresses that nodes add
    /// later.
    fn delays_all_addresses(&self) -> bool {
        false
    }

    /// Returns notes for the user about traffic that the per-node impairments in `rows` do not
    /// affect.
    fn notes(&self, _rows: &[Row]) -> Vec<String> {
        Vec::new()
    }

    /// Returns the `nodes` with the names by which rules select them.
    fn scope(&self, nodes: &[Node]) -> NameScope {
        NameScope {
            protected: self.protected(),
            ..NameScope::new(nodes, &self.regions())
        }
    }

    /// Returns the rules in force.
    fn rules(&self, testbed: &mut dyn Testbed) -> Result<Rules, TestbedError> {
        let statuses = testbed.statuses()?;
        Rules::newest(statuses.iter().flatten().map(|status| &status.row)).map_err(mismatch)
    }

    /// Records a change in the rules, and applies it.
    fn change(
        &mut self,
        testbed: &mut dyn Testbed,
        identity: &TestbedIdentity,
        change: &RuleChange,
        regions: &Regions,
    ) -> Result<RuleEditOutcome, TestbedError> {
        let edit = RuleEdit::for_rules(identity, self.scope(testbed.nodes()), change, regions);
        commit(&mut AgentStore::new(testbed), &edit)
    }

    /// Replaces the matrix beneath the rules, and leaves it in place for its time. `matrix` is the
    /// result of matching `delays` to the nodes.
    fn refresh(
        &mut self,
        testbed: &mut dyn Testbed,
        identity: &TestbedIdentity,
        _delays: &UnresolvedDelays,
        matrix: &MatrixRefresh,
    ) -> Result<RuleEditOutcome, TestbedError> {
        let scope = self.scope(testbed.nodes());
        let edit = RuleEdit::for_base(identity, scope, BaseChange::Refresh(matrix));
        commit(&mut AgentStore::new(testbed), &edit)
    }

    /// Keeps the current delays for `stay` after this command exits. `delays` is `None` for a
    /// replay.
    fn detach(
        &mut self,
        testbed: &mut dyn Testbed,
        identity: &TestbedIdentity,
        _delays: Option<&UnresolvedDelays>,
        stay: Duration,
    ) -> Result<OperationReport, TestbedError> {
        keep_for(testbed, identity, stay)
    }

    /// Returns the place in which a detached replay on `nodes` is kept. `timelines` builds the
    /// timeline of each.
    fn replay_storage(
        &self,
        _nodes: &[Node],
        _timelines: &dyn Fn() -> Vec<ReplayRequest>,
    ) -> Result<ReplayStorage, TestbedError> {
        Ok(ReplayStorage::Agents)
    }

    /// Declares the next delays a step of a timeline, whose latest outage began at step `outage`.
    fn announce_step(&mut self, _outage: Option<usize>) -> Result<(), TestbedError> {
        Ok(())
    }

    /// Sets the delays that are applied to nodes that appear later.
    fn follow(&mut self, _delays: &UnresolvedDelays) -> Result<(), TestbedError> {
        Ok(())
    }

    /// Keeps this command's delays up to date as nodes come and go. It is called several times per
    /// second, and may replace the connection.
    fn maintain(
        &mut self,
        testbed: &mut Box<dyn Testbed>,
    ) -> Result<Vec<MonitorEvent>, TestbedError> {
        follow_restarts(&mut **testbed)
    }

    /// Like [`maintain`](Self::maintain), but forces an immediate lookup of all nodes.
    fn settle(
        &mut self,
        testbed: &mut Box<dyn Testbed>,
    ) -> Result<Vec<MonitorEvent>, TestbedError> {
        self.maintain(testbed)
    }

    /// Connects `testbed` to the nodes that match now, without changing any delays. It is called
    /// once per `interval`.
    fn refresh_nodes(
        &mut self,
        _testbed: &mut Box<dyn Testbed>,
        _interval: Duration,
    ) -> Result<(), TestbedError> {
        Ok(())
    }

    /// Reports, once each, nodes that have started to match the selection but get no delays. The
    /// lookup may be skipped unless `is_final` is set.
    fn find_newcomers(&mut self, _is_final: bool) -> Result<Vec<MonitorEvent>, TestbedError> {
        Ok(Vec::new())
    }

    /// Stops tracking which nodes match the selection. Called before the delays are cleared.
    fn release(&mut self) {}
}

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
    pub lines: Vec<String>,
    pub is_success: bool,
}

impl OperationReport {
    pub fn success(line: String) -> Self {
        Self {
            lines: vec![line],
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
    pub notes: Vec<String>,
    /// Descriptions of the processes or objects that maintain the delays.
    pub kept: Vec<String>,
    /// True if one of the processes or objects in `kept` reports a failure.
    pub has_failed: bool,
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
