//! Compares what each node should have with what it has. Performs no I/O.
//!
//! A node should have its row of the applied network, all rules whose commands have named it, and
//! the current addresses of its peers. `status` prints the [`Drift`], a holder applies the
//! [`HeldDelays::repairs`], and each change of the rules starts from the same desired state.

mod held_delays;

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

pub use self::held_delays::{HeldDelays, Repair};
use crate::membership::{has_network, is_replaying, left_behind, network_members};
use longhaul_agent::difference::Difference;
use longhaul_agent::intent::NodeIntent;
use longhaul_agent::membership::{MemberRole, Membership};
use longhaul_agent::protocol::NodeStatus;
use longhaul_core::topology::{Node, NodeIndex, NodeName};
use longhaul_network::intended::{Expiry, NameScope, Rules};
use longhaul_shaping::Row;

/// The way in which a node differs from its desired state. The text follows "the node has".
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Drift {
    #[error("no delays, although the testbed has some; run `apply --refresh`, or repeat `clear`")]
    NoDelays,
    #[error(
        "an earlier network, which `{0}` has left; apply the delays to all, or clear this host"
    )]
    EarlierNetwork(NodeName),
    #[error("missed a change that its peers have; `apply --refresh` or the next change adds it")]
    MissedChange,
    #[error("missed a matrix that `{0}` has; the next `apply --refresh` adds it")]
    MissedRefresh(NodeName),
    #[error("other rules than its peers list; repeat the last changes, or `clear` the hosts")]
    OtherRules,
    #[error(
        "outdated addresses of `{0}`{now}; `apply --refresh` or the next change updates them",
        now = .1.map_or_else(String::new, |address| format!(", which has {address} now"))
    )]
    OldAddress(NodeName, Option<IpAddr>),
    #[error("no delays on {0}, which now leads to a peer")]
    NewRoute(String),
}

impl From<Drift> for Difference {
    fn from(drift: Drift) -> Self {
        Self::Drift {
            description: drift.to_string(),
            has_remedy: !matches!(drift, Drift::NewRoute(_)),
        }
    }
}

/// The nodes of a testbed that have answered.
pub struct Observation {
    /// All nodes that the command names, with their current addresses.
    pub(crate) scope: NameScope,
    pub(crate) nodes: Vec<ObservedNode>,
    now: Expiry,
}

pub(crate) struct ObservedNode {
    pub(crate) node: NodeIndex,
    pub(crate) status: NodeStatus,
}

impl ObservedNode {
    pub(crate) fn rules(&self) -> &Rules {
        self.status.intent.rules()
    }

    pub(crate) fn membership(&self) -> Option<&Membership> {
        self.status.membership()
    }

    /// Returns `false` if the node was cleared or given another network since it met `peer`. It
    /// must not get old rules back then.
    pub(crate) fn knows(&self, peer: &NodeName) -> bool {
        self.status.backend.is_some()
            && self.membership().is_none_or(|known| {
                known
                    .find(peer)
                    .is_some_and(|member| member.role != MemberRole::Former)
            })
    }

    /// Returns the `named` nodes, followed by the other members that this one knows.
    pub(crate) fn scope<'a>(&self, named: &'a NameScope) -> Cow<'a, NameScope> {
        match self.membership() {
            Some(known) => Cow::Owned(known.extend(named)),
            None => Cow::Borrowed(named),
        }
    }

    /// Returns the node's base with the addresses that the `named` nodes have now.
    pub(crate) fn base(&self, named: &NameScope) -> Row {
        let base = self.status.intent.base();
        let known = self.membership();
        known.map_or_else(|| base.clone(), |known| known.readdress(base, &named.nodes))
    }

    /// Returns `true` if the node impairs a former address of one of `nodes`.
    pub(crate) fn has_old_address_of(&self, nodes: &[Node]) -> bool {
        let row = self.status.row();
        self.membership()
            .is_some_and(|known| known.readdress(row, nodes).paths != row.paths)
    }

    /// Returns the intent that puts `rules` on top of the node's own base, or its timeline.
    pub(crate) fn intent_with(&self, rules: &Rules, named: &NameScope) -> NodeIntent {
        let mut scope = self.scope(named);
        self.status.intent.node_rules().complete(&mut scope);
        self.intent_on(self.base(named), rules, &scope)
    }

    pub(crate) fn intent_on(&self, base: Row, rules: &Rules, scope: &NameScope) -> NodeIntent {
        let mut intent = NodeIntent::new(base, rules.for_node(scope, self.node));
        intent.follows_timeline = is_replaying(&self.status);
        intent
    }
}

impl Observation {
    pub fn new(
        scope: NameScope,
        statuses: impl IntoIterator<Item = (NodeIndex, NodeStatus)>,
        now: Expiry,
    ) -> Self {
        let nodes = statuses.into_iter();
        let nodes = nodes.map(|(node, status)| ObservedNode { node, status });
        Self {
            scope,
            nodes: nodes.collect(),
            now,
        }
    }

    pub(crate) fn name(&self, observed: &ObservedNode) -> &NodeName {
        &self.scope.nodes[observed.node].name
    }

    /// Returns the rules that a node should have: its own, and those that its peers keep for it.
    pub(crate) fn desired_rules(&self, observed: &ObservedNode) -> Rules {
        let mut rules = self.caught_up(observed);
        for peer in self.peers(observed) {
            if rules.awaits(self.name(peer)) && has_network(&peer.status) {
                rules.adopt_pair(self.name(peer), &self.caught_up(peer));
            }
        }
        rules
    }

    /// Returns a node's rules with the changes that named it, but only reached its peers.
    fn caught_up(&self, observed: &ObservedNode) -> Rules {
        let copies = self.peers(observed).map(ObservedNode::rules);
        observed.rules().caught_up(self.name(observed), copies)
    }

    fn peers(&self, observed: &ObservedNode) -> impl Iterator<Item = &ObservedNode> {
        let nodes = self.nodes.iter();
        nodes.filter(|peer| observed.knows(self.name(peer)))
    }

    /// Returns `true` if a peer has had a network without this node, which still counts on it.
    pub(crate) fn was_left_out(&self, observed: &ObservedNode) -> bool {
        let name = self.name(observed);
        self.peers(observed).any(|peer| {
            let member = peer.membership().and_then(|known| known.find(name));
            member.is_some_and(|member| member.role == MemberRole::Former)
        })
    }

    /// Returns the peers that have other addresses than those which a node delays.
    fn moved_peers(&self, observed: &ObservedNode) -> impl Iterator<Item = &Node> {
        let known = observed.membership().into_iter();
        known.flat_map(move |known| {
            self.scope.nodes.iter().filter(move |peer| {
                known
                    .find(&peer.name)
                    .is_some_and(|member| !has_same_addresses(&member.node, peer))
                    && observed.has_old_address_of(std::slice::from_ref(peer))
            })
        })
    }

    /// Returns the nodes that have addresses which no peer delays yet.
    pub(crate) fn newly_moved(&self) -> BTreeSet<NodeName> {
        let is_known = |node: &Node| {
            let copies = self.nodes.iter().filter_map(|it| it.membership());
            let mut members = copies.filter_map(|known| known.find(&node.name));
            members.any(|member| has_same_addresses(&member.node, node))
        };
        let moved = self.nodes.iter().flat_map(|it| self.moved_peers(it));
        moved
            .filter(|node| !is_known(node))
            .map(|node| node.name.clone())
            .collect()
    }

    /// Returns the nodes that differ from their desired state. `expects_network` is true if a
    /// record outside the nodes says that they should have delays.
    pub fn differences(&self, expects_network: bool) -> BTreeMap<NodeIndex, Drift> {
        let statuses: Vec<_> = self
            .nodes
            .iter()
            .map(|observed| (observed.node, &observed.status))
            .collect();
        let listed = Rules::newest(self.nodes.iter().map(ObservedNode::rules));
        let members = network_members(
            &self.scope.nodes,
            statuses.iter().map(|(_, status)| *status),
        );
        let mut left = left_behind(&self.scope.nodes, &statuses);

        let mut differences = BTreeMap::new();
        for observed @ ObservedNode { node, status } in &self.nodes {
            let lacks_delays = if has_network(status) {
                false
            } else if expects_network && !listed.is_standalone()
                || members.contains(self.name(observed))
            {
                true
            } else if members.is_empty() {
                // Without a network, only the nodes that a rule changes need to have anything.
                status.backend.is_none()
                    && listed.row(&self.scope, *node, &Row::default()) != Row::default()
            } else {
                // A newcomer needs the network too, unless an overlapping list has given it rules.
                Rules::newest([observed.rules()]).is_empty()
            };

            let drift = match left.remove(node) {
                Some(peer) => Some(Drift::EarlierNetwork(peer)),
                None if lacks_delays && listed.is_standalone() && members.is_empty() => {
                    Some(Drift::OtherRules)
                }
                None if lacks_delays => Some(Drift::NoDelays),
                // Other testbeds have a process that gives all nodes the same rules.
                None if observed.membership().is_none() => None,
                None => self
                    .missed_refresh(observed)
                    .or_else(|| self.drift(observed, &self.desired_rules(observed)))
                    .or_else(|| {
                        self.lacks_listed_rules(observed, &listed)
                            .then_some(Drift::OtherRules)
                    }),
            };
            differences.extend(drift.map(|drift| (*node, drift)));
        }
        differences
    }

    /// Compares a node's matrix with that of the latest refresh among its peers.
    fn missed_refresh(&self, observed: &ObservedNode) -> Option<Drift> {
        let stamps = self
            .peers(observed)
            .filter_map(|peer| Some((peer.rules().refresh?, peer)));
        let (latest, peer) = stamps.max_by_key(|(stamp, _)| stamp.time)?;
        let has_it = observed
            .rules()
            .refresh
            .is_some_and(|own| own.matrix == latest.matrix);
        (has_network(&observed.status) && !has_it)
            .then(|| Drift::MissedRefresh(self.name(peer).clone()))
    }

    /// Returns `true` if a node without a network disagrees with the rules of all nodes. Such a
    /// node loses its journal with its last rule, so no journal need show the difference.
    fn lacks_listed_rules(&self, observed: &ObservedNode, listed: &Rules) -> bool {
        if has_network(&observed.status) {
            return false;
        }

        let [own, listed] = [observed.rules(), listed].map(|rules| self.effect(observed, rules));
        own.downlink != listed.downlink
            || self
                .scope
                .nodes
                .iter()
                .any(|peer| own.to_node(peer) != listed.to_node(peer))
    }

    /// Compares a node that has delays with its `desired` rules and its peers' addresses.
    fn drift(&self, observed: &ObservedNode, desired: &Rules) -> Option<Drift> {
        if !desired.is_alike(observed.rules())
            && self.effect(observed, desired) != self.effect(observed, observed.rules())
        {
            return Some(Drift::MissedChange);
        }

        let moved = self.moved_peers(observed).next()?;
        let known = &observed.membership()?.find(&moved.name)?.node;
        let added = moved
            .prefixes()
            .into_iter()
            .find(|prefix| !known.prefixes().contains(prefix));
        Some(Drift::OldAddress(
            moved.name.clone(),
            added.map(|prefix| prefix.addr()),
        ))
    }

    /// Returns the impairments that `rules` give a node now.
    fn effect(&self, observed: &ObservedNode, rules: &Rules) -> Row {
        let mut rules = rules.clone();
        rules.expire(self.now, None);
        observed.intent_with(&rules, &self.scope).row().clone()
    }
}

fn has_same_addresses(a: &Node, b: &Node) -> bool {
    let [a, b] = [a, b].map(|node| BTreeSet::from_iter(node.prefixes()));
    a == b
}
