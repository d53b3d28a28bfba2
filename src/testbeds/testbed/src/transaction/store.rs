//! [`RuleStore`]: the place in which a testbed keeps its intents.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::{NodeFailure, TestbedError};
use longhaul_agent::intent::NodeIntent;
use longhaul_agent::protocol::{ApplyOutcome, NodeStatus};
use longhaul_agent::request_failure::RequestFailure;
use longhaul_core::topology::{Node, NodeIndex};
use longhaul_network::intended::{Expiry, Rules};
use longhaul_shaping::BackendChoice;

/// The agents of a testbed, or the objects of a cluster. A store makes no decisions: it only locks,
/// reads and writes. Nodes are numbered as in the scope of the edit.
pub trait RuleStore {
    /// Keeps other commands from writing until [`unlock`](Self::unlock). A store without a lock
    /// fails its write with [`ErrorKind::Conflict`](crate::ErrorKind::Conflict) instead.
    fn lock(&mut self) -> Result<(), TestbedError>;

    fn unlock(&mut self);

    fn read(&mut self) -> Result<StoredNetwork, TestbedError>;

    /// Writes as much of `update` as possible. A node that fails may have either state.
    fn write(&mut self, update: NetworkUpdate<'_>) -> Result<WriteReport, TestbedError>;
}

/// The contents of a store.
#[derive(Debug)]
pub struct StoredNetwork {
    /// The nodes that can be read. One without a backend has neither delays nor rules.
    pub present: Vec<(NodeIndex, NodeStatus)>,
    pub absent: AbsentNodes,
    /// The nodes that keep nothing themselves, such as a host that is only an address.
    pub agentless: BTreeSet<NodeIndex>,
    pub layout: RuleLayout,
    /// True if the delays end unless a command holds them, or has given them a time.
    pub needs_lease: bool,
    pub now: Expiry,
}

impl StoredNetwork {
    /// Returns the nodes that are present and keep an intent.
    pub(super) fn agents(&self) -> impl Iterator<Item = &(NodeIndex, NodeStatus)> {
        let present = self.present.iter();
        present.filter(|(node, _)| !self.agentless.contains(node))
    }
}

/// The relation between the nodes' copies of the rules.
#[derive(Debug)]
pub enum RuleLayout {
    /// Every command names all nodes, so the newest copy counts. The store may have one more.
    Shared(Box<Rules>),
    /// Commands may name any of the hosts, so each keeps its own rules and a journal.
    PerHost,
}

pub type AbsentNodes = BTreeMap<NodeIndex, Absence>;

/// The reason why a node cannot be read or written.
#[derive(Debug, Clone)]
pub struct Absence {
    pub failure: RequestFailure,
    /// True if the node does not answer at all.
    pub is_down: bool,
    /// True for a container that has stopped, and has lost its delays with that.
    pub has_exited: bool,
    /// True if the node can come back with its earlier rules.
    pub may_return: bool,
}

impl Absence {
    /// Returns the absence of a node that is running.
    pub fn failed(failure: impl Into<RequestFailure>) -> Self {
        Self {
            failure: failure.into(),
            is_down: false,
            has_exited: false,
            may_return: false,
        }
    }

    pub(super) const fn is_running(&self) -> bool {
        !self.is_down && !self.has_exited
    }
}

/// Returns the failures of the `absent` nodes for which `is_selected` holds.
pub(super) fn failures(
    nodes: &[Node],
    absent: &AbsentNodes,
    is_selected: impl Fn(&Absence) -> bool,
) -> Vec<NodeFailure> {
    absent
        .iter()
        .filter(|(_, absence)| is_selected(absence))
        .map(|(node, absence)| NodeFailure::new(&nodes[*node], absence.failure.clone()))
        .collect()
}

/// The new contents of a store.
#[derive(Debug)]
pub struct NetworkUpdate<'a> {
    /// The intent and backend of each node, or `None` to leave the node without delays.
    pub nodes: Vec<(NodeIndex, Option<(NodeIntent, BackendChoice)>)>,
    /// The shared rules, which the intents carry too.
    pub rules: Option<&'a Rules>,
    /// The time from now on for which the delays last, or `None` to keep their end.
    pub stay: Option<Duration>,
}

/// The result of a write.
#[derive(Debug, Default)]
pub struct WriteReport {
    pub failed: AbsentNodes,
    /// The answers of the agents that have got their intents directly.
    pub applied: BTreeMap<NodeIndex, ApplyOutcome>,
    /// The number of writes to kernels, delay lines and objects.
    pub operations: usize,
}
