//! [`NodeRules`]: the rules as one node gets them, with the members that they refer to.

use std::borrow::Cow;
use std::collections::BTreeSet;

use ipnet::IpNet;
use serde::{Deserialize, Serialize};

use super::{NameScope, NodeRejection, PortFilter, Rules};
use crate::intended::LookupNode;
use longhaul_core::topology::{Node, NodeIndex};
use longhaul_shaping::Row;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct NodeRules {
    list: Rules,
    /// `None` if no rule concerns the node, which keeps the messages of large testbeds small.
    #[serde(skip_serializing_if = "Option::is_none")]
    members: Option<Members>,
    /// The row that the rules lead to, if the node cannot derive it. Requests to a cluster IP
    /// depend on the rows of other pods. It lasts until the rules change.
    #[serde(skip_serializing_if = "Option::is_none")]
    result: Option<Row>,
}

/// The nodes of a testbed, and the position of one among them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "(NameScope, NodeIndex)", into = "(NameScope, NodeIndex)")]
struct Members {
    scope: NameScope,
    own: NodeIndex,
}

impl TryFrom<(NameScope, NodeIndex)> for Members {
    type Error = &'static str;

    fn try_from((scope, own): (NameScope, NodeIndex)) -> Result<Self, Self::Error> {
        if own >= scope.nodes.len() || scope.members.len() != scope.nodes.len() {
            return Err("the list of nodes is incomplete");
        }
        Ok(Self { scope, own })
    }
}

impl From<Members> for (NameScope, NodeIndex) {
    fn from(members: Members) -> Self {
        (members.scope, members.own)
    }
}

impl Rules {
    /// Returns the rules for node `own` of `scope`.
    pub fn for_node(&self, scope: &NameScope, own: NodeIndex) -> NodeRules {
        let mut settings = self.settings.iter();
        let is_concerned = !self.links.is_empty()
            || settings.any(|setting| setting.paths.starts_at(scope, own))
            || self.cuts.iter().any(|cut| cut.paths.touches(scope, own));
        NodeRules {
            list: self.clone(),
            members: is_concerned.then(|| Members {
                scope: scope.clone(),
                own,
            }),
            result: None,
        }
    }

    /// Returns the most recent of the nodes' `copies`. Hosts keep their own rules, so for them the
    /// result has those of all.
    pub fn newest<'a>(copies: impl IntoIterator<Item = &'a Self>) -> Self {
        let copies = Vec::from_iter(copies);
        let newest = Self::default().or_newer(copies.iter().copied());
        if newest.journal.is_none() {
            return newest;
        }
        newest.with_rules_of(copies.into_iter().cloned().collect())
    }

    /// Returns these rules, unless one of the `copies` is more recent.
    #[must_use]
    pub fn or_newer<'a>(&self, copies: impl IntoIterator<Item = &'a Self>) -> Self {
        let copies = copies.into_iter().filter(|copy| !copy.is_unset());
        match copies.max_by_key(|copy| copy.version) {
            Some(copy) if copy.version > self.version || self.version == 0 => copy.clone(),
            _ => self.clone(),
        }
    }
}

impl NodeRules {
    pub const fn list(&self) -> &Rules {
        &self.list
    }

    /// Returns the rules for a change that the node makes by itself, such as the end of one.
    pub fn list_mut(&mut self) -> &mut Rules {
        self.result = None;
        &mut self.list
    }

    pub fn is_unset(&self) -> bool {
        self.list.is_unset() && self.result.is_none()
    }

    /// Makes the rules lead to `result` on any base, or else to the row that the node derives.
    pub fn set_result(&mut self, result: Option<Row>) {
        self.result = result;
    }

    /// Returns the row that the rules make of `base`.
    pub fn on<'a>(&'a self, base: &'a Row) -> Cow<'a, Row> {
        match (&self.result, &self.members) {
            (Some(result), _) => Cow::Borrowed(result),
            (None, Some(Members { scope, own })) if !self.list.is_empty() => {
                let mut row = self.list.row(scope, *own, base);
                // A stopped node has no address.
                row.paths.retain(|path| !path.selectors.is_empty());
                Cow::Owned(row)
            }
            (None, _) => Cow::Borrowed(base),
        }
    }

    pub fn rejections(&self) -> Vec<NodeRejection> {
        let members = self.members.as_ref();
        members.map_or_default(|Members { scope, own }| self.list.rejections_on(scope, *own))
    }

    /// Returns the addresses and ports that each partition of hosts cuts off from this one. Other
    /// testbeds cut all packets on their bridges.
    pub fn cut_senders(&self) -> Vec<(Vec<IpNet>, &PortFilter)> {
        let (Some(Members { scope, own }), Some(_)) = (&self.members, &self.list.journal) else {
            return Vec::new();
        };
        let mut senders = Vec::new();
        for cut in self.list.lossy_cuts().filter(|cut| !cut.ports.hang) {
            let peers = scope.peers(*own);
            let cut_off = peers.filter(|peer| cut.paths.separates(scope, (*peer, *own)));
            let addresses: Vec<_> = cut_off
                .flat_map(|peer| scope.nodes[peer].prefixes())
                .collect();
            senders.extend((!addresses.is_empty()).then_some((addresses, &cut.ports)));
        }
        senders
    }

    /// Adds the members that `scope` lacks, or has no address for, such as a host that is down.
    /// The paths to them would otherwise fall back to the base.
    pub fn complete(&self, scope: &mut Cow<'_, NameScope>) {
        let Some(Members { scope: known, .. }) = &self.members else {
            return;
        };
        let taken: BTreeSet<IpNet> = scope.nodes.iter().flat_map(Node::prefixes).collect();
        for (node, member) in known.nodes.iter().zip(&known.members) {
            let prefixes = node.prefixes();
            if prefixes.is_empty() || prefixes.iter().any(|prefix| taken.contains(prefix)) {
                continue;
            }
            match scope.nodes.iter().position(|named| named.name == node.name) {
                Some(index) if scope.nodes[index].prefixes().is_empty() => {
                    scope.to_mut().nodes[index].clone_from(node);
                }
                Some(_) => {}
                None => {
                    scope.to_mut().nodes.push(node.clone());
                    scope.to_mut().members.push(member.clone());
                }
            }
        }
    }

    /// Gives the members the addresses that the nodes of the same names have `now`.
    pub fn readdress(&mut self, now: &[Node]) {
        self.result = None;
        for node in self.members.iter_mut().flat_map(|it| &mut it.scope.nodes) {
            if let Some(current) = now.iter().find(|current| current.name == node.name) {
                node.clone_from(current);
            }
        }
    }

    /// Makes the rules refer to the same nodes by their new names.
    pub fn rename(&mut self, names: &[(LookupNode, LookupNode)]) {
        self.list.rename(names);
        let Some(Members { scope, .. }) = &mut self.members else {
            return;
        };
        for (node, member) in scope.nodes.iter_mut().zip(&mut scope.members) {
            if let Some((_, new)) = names.iter().find(|(old, _)| old.name == node.name) {
                node.name.clone_from(&new.name);
                member.name.clone_from(&new.name);
            }
        }
    }
}
