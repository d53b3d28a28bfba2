//! [`HeldDelays`]: what a running command remembers in order to restore its nodes.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::{Drift, Observation, ObservedNode};
use crate::membership::{has_network, is_replaying};
use longhaul_agent::intent::NodeIntent;
use longhaul_agent::protocol::NodeStatus;
use longhaul_core::topology::{Node, NodeIndex};
use longhaul_network::intended::{Expiry, NameScope, Rules};
use longhaul_shaping::{BackendChoice, Row};

#[derive(Debug, Default)]
pub struct HeldDelays {
    rows: BTreeMap<NodeIndex, HeldRow>,
}

#[derive(Debug)]
struct HeldRow {
    /// The intent as it was applied.
    intent: NodeIntent,
    /// The last rules seen on the node.
    rules: Rules,
    backend: BackendChoice,
    /// The nodes with the addresses that `intent` refers to.
    nodes: Arc<[Node]>,
    /// Set from the node's return until its row is restored. Any other node without delays has
    /// been cleared on purpose.
    absence: Option<Absence>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Absence {
    LostConnection,
    Restart,
}

/// An intent that brings a node to its desired state.
#[derive(Debug)]
pub struct Repair {
    pub node: NodeIndex,
    pub intent: NodeIntent,
    pub backend: BackendChoice,
    /// True if the node has been away.
    pub is_restoration: bool,
    /// The difference that this removes, if the node has stayed connected.
    pub drift: Option<Drift>,
}

impl HeldDelays {
    pub fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    pub fn contains(&self, node: NodeIndex) -> bool {
        self.rows.contains_key(&node)
    }

    pub fn insert(
        &mut self,
        node: NodeIndex,
        intent: NodeIntent,
        backend: BackendChoice,
        nodes: &[Node],
    ) {
        let mut known = self.rows.values().map(|held| &held.nodes);
        let nodes = known
            .find(|known| ***known == *nodes)
            .map_or_else(|| nodes.into(), Arc::clone);
        self.rows.insert(
            node,
            HeldRow {
                rules: intent.rules().clone(),
                intent,
                backend,
                nodes,
                absence: None,
            },
        );
    }

    pub fn remove(&mut self, node: NodeIndex) {
        self.rows.remove(&node);
    }

    /// Records the rules that other commands have given to a node.
    pub fn on_status(&mut self, node: NodeIndex, status: &NodeStatus) {
        if self
            .rows
            .get(&node)
            .is_some_and(|held| held.rules != *status.intent.rules() && held.is_on(status))
        {
            self.adopt_rules(node, status.intent.rules());
        }
    }

    pub fn adopt_rules(&mut self, node: NodeIndex, rules: &Rules) {
        if let Some(held) = self.rows.get_mut(&node) {
            held.rules.clone_from(rules);
        }
    }

    /// Records that a node has a new session. It `has_restarted` if its network namespace is new.
    pub fn on_return(&mut self, node: NodeIndex, has_restarted: bool) {
        let absence = if has_restarted {
            Absence::Restart
        } else {
            Absence::LostConnection
        };
        if let Some(held) = self.rows.get_mut(&node) {
            held.absence = held.absence.max(Some(absence));
        }
    }

    pub fn on_repaired(&mut self, repair: &Repair) {
        self.adopt_rules(repair.node, repair.intent.rules());
        if let Some(held) = self.rows.get_mut(&repair.node) {
            held.absence = None;
        }
    }

    fn observed<'a>(
        &'a self,
        observation: &'a Observation,
    ) -> impl Iterator<Item = (&'a ObservedNode, &'a HeldRow)> {
        observation
            .nodes
            .iter()
            .filter_map(|observed| Some((observed, self.rows.get(&observed.node)?)))
    }

    /// Returns `true` if another command has cleared all nodes that have stayed connected.
    pub fn are_cleared(&self, observation: &Observation) -> bool {
        let mut witnesses = self
            .observed(observation)
            .filter(|(_, held)| held.absence.is_none())
            .peekable();
        witnesses.peek().is_some()
            && !witnesses.any(|(observed, held)| held.is_on(&observed.status))
    }

    /// Returns the intents for the nodes that differ from their desired state, or for all if
    /// `renews_all` is set. `scope_of` returns the members that a node had when it was last seen.
    pub fn repairs(
        &self,
        observation: &Observation,
        renews_all: bool,
        scope_of: impl Fn(NodeIndex) -> NameScope,
    ) -> Vec<Repair> {
        if self.are_cleared(observation) {
            return Vec::new();
        }

        // A node that is away may be the only one that has seen a change.
        let remembered = self.rows.values().map(|held| &held.rules);
        let current = observation.nodes.iter().map(ObservedNode::rules);
        let has_temporary_rules = current.clone().any(|rules| rules.next_expiry().is_some());

        let mut repairs = Vec::new();
        for (observed @ ObservedNode { node, status }, held) in self.observed(observation) {
            let mut own = match held.absence {
                _ if is_replaying(status) => continue,
                _ if held.is_on(status) => observed.rules().clone(),
                Some(_) => held.rules.clone(),
                None => continue,
            };
            if held.absence == Some(Absence::LostConnection) && !has_temporary_rules {
                // Temporary rules outlast a lost connection, so these have been removed meanwhile.
                own.expire(Expiry(u64::MAX), None);
            }
            let rules = own.caught_up(
                observation.name(observed),
                current.clone().chain(remembered.clone()),
            );

            let drift = match held.absence {
                Some(_) => None,
                None => observation.drift(observed, &rules),
            };
            if renews_all || held.absence.is_some() || drift.is_some() || rules != own {
                let moved = held
                    .intent
                    .readdressed(&held.nodes, &observation.scope.nodes);
                let base = if rules.is_standalone() {
                    Row::default()
                } else {
                    moved.base().clone()
                };
                repairs.push(Repair {
                    node: *node,
                    intent: moved.replacing(base, rules.for_node(&scope_of(*node), *node)),
                    backend: held.backend,
                    is_restoration: held.absence.is_some(),
                    drift,
                });
            }
        }
        repairs
    }
}

impl HeldRow {
    /// Returns `false` if the node has nothing, or only the rules that outlast this row's network.
    fn is_on(&self, status: &NodeStatus) -> bool {
        has_network(status) || status.backend.is_some() && self.rules.is_standalone()
    }
}
