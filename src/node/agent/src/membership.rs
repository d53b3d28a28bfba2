//! [`Membership`]: what each host remembers about its peers, for later commands from any machine.
//! Performs no I/O.

use std::collections::BTreeMap;
use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use crate::matrix_owner::MatrixOwner;
use longhaul_core::topology::{Node, NodeIndex, NodeName};
use longhaul_measure::ProbeSample;
use longhaul_network::intended::{Expiry, LookupNode, NameScope};
use longhaul_shaping::Row;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Membership {
    /// The position of this host in `members`.
    pub own: usize,
    pub members: Vec<Member>,
    /// The values of `--interface`.
    #[serde(default)]
    pub interfaces: Vec<String>,
    /// The owner of the last matrix, which may have ended since.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<MatrixOwner>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    pub node: Node,
    pub region: Option<String>,
    pub role: MemberRole,
    /// The ssh target of a host in a list.
    pub target: Option<String>,
    /// The inventory's entry for an ssh host.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub listed: Option<ListedHost>,
    /// The addresses that each of its names has stood for, but that it does not have.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub public: BTreeMap<String, Vec<IpAddr>>,
    /// The time by which a former member has lost its delays and rules by itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kept_until: Option<Expiry>,
    /// Probes to this member without delays; empty if the path has no latency of its own.
    pub baseline: Option<Vec<ProbeSample>>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListedHost {
    pub target: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum MemberRole {
    /// The applied network includes the member.
    Network,
    /// Only changes have named it.
    Rules,
    /// The last `apply` left it out, so it may still have what came before.
    Former,
}

impl Member {
    fn lookup(&self) -> LookupNode {
        LookupNode {
            name: self.node.name.clone(),
            service: None,
            region: self.region.clone(),
        }
    }
}

impl Membership {
    pub fn find(&self, name: &NodeName) -> Option<&Member> {
        self.members.iter().find(|member| member.node.name == *name)
    }

    /// Returns the members that are not among the `named` nodes.
    pub fn unnamed<'a>(&'a self, named: &'a [Node]) -> impl Iterator<Item = &'a Member> {
        self.members
            .iter()
            .filter(|member| named.iter().all(|node| node.name != member.node.name))
    }

    /// Returns `scope` with the members that it lacks at its end.
    pub fn extend(&self, scope: &NameScope) -> NameScope {
        let mut extended = scope.clone();
        for member in self.unnamed(&scope.nodes) {
            extended.nodes.push(member.node.clone());
            extended.members.push(member.lookup());
        }
        extended
    }

    /// Returns `row` with the addresses that `nodes` have now.
    pub fn readdress(&self, row: &Row, nodes: &[Node]) -> Row {
        let (before, now): (Vec<Node>, Vec<Node>) = nodes
            .iter()
            .filter(|node| node.addresses().next().is_some())
            .filter_map(|node| Some((self.find(&node.name)?.node.clone(), node.clone())))
            .filter(|(before, now)| before != now)
            .unzip();
        row.readdressed(&before, &now)
    }

    /// Gives the members the names and regions that they have in `scope`, where this host is
    /// `own`. Returns every member as it was and as it is, if any differs.
    ///
    /// A member that `has_same_login` as the node of its name is that node, as hosts may swap
    /// addresses. Any other is recognised by its address if that `is_stable`, and otherwise by its
    /// name. If names `may_be_reused` for other nodes, they count only without an address.
    pub fn translate(
        &mut self,
        scope: &NameScope,
        own: NodeIndex,
        is_stable: impl Fn(NodeIndex) -> bool,
        has_same_login: impl Fn(&Member, NodeIndex) -> bool,
        may_be_reused: bool,
    ) -> Option<Vec<(LookupNode, LookupNode)>> {
        let owners: BTreeMap<_, NodeIndex> = (0..scope.nodes.len())
            .filter(|node| *node != own && is_stable(*node))
            .flat_map(|node| {
                scope.nodes[node]
                    .prefixes()
                    .into_iter()
                    .map(move |prefix| (prefix, node))
            })
            .collect();
        let mut matches: Vec<Option<NodeIndex>> = self
            .members
            .iter()
            .map(|member| {
                let mut nodes = 0..scope.nodes.len();
                let namesake = nodes.find(|node| scope.nodes[*node].name == member.node.name);
                let by_login =
                    namesake.filter(|node| *node != own && has_same_login(member, *node));
                by_login.or_else(|| {
                    let mut prefixes = member.node.prefixes().into_iter();
                    prefixes.find_map(|prefix| owners.get(&prefix).copied())
                })
            })
            .collect();
        matches[self.own] = Some(own);
        let before: Vec<LookupNode> = self.members.iter().map(Member::lookup).collect();
        for (member, found) in self.members.iter_mut().zip(&matches) {
            match found.or_else(|| {
                scope
                    .nodes
                    .iter()
                    .position(|node| node.name == member.node.name)
            }) {
                Some(node)
                    if found.is_some()
                        || !(matches.contains(&Some(node))
                            || may_be_reused
                                && [&member.node, &scope.nodes[node]]
                                    .iter()
                                    .all(|node| node.addresses().next().is_some())) =>
                {
                    member.node.name.clone_from(&scope.nodes[node].name);
                    member.region.clone_from(&scope.members[node].region);
                }
                // Its name now belongs to another member.
                Some(_) => {
                    if let Ok(name) = format!("former-{}", member.node.name).parse() {
                        member.node.name = name;
                    }
                }
                None => {}
            }
        }
        let now: Vec<LookupNode> = self.members.iter().map(Member::lookup).collect();
        (now != before).then(|| before.into_iter().zip(now).collect())
    }
}
