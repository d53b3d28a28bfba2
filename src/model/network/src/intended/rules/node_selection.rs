//! The names in rules, and the nodes that they select at a given time.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::intended::lookup_table::fold;
use crate::intended::node_resolver::{REGION, matches_pattern};
use crate::intended::resolved_rule::NodePair;
use crate::intended::{ImpairmentFileErrorKind, LookupNode, Regions};
use longhaul_core::topology::{Node, NodeIndex, NodeName, lookup};
use longhaul_shaping::PacketSelector;

/// The current nodes of a testbed, and the other names that rules may use.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NameScope {
    pub nodes: Vec<Node>,
    /// The name, service and region by which rules select each node.
    pub members: Vec<LookupNode>,
    /// For each node, the incoming packets that are never impaired. May be empty.
    pub protected: Vec<Vec<PacketSelector>>,
    /// Members that may start later.
    pub absent: Vec<LookupNode>,
    /// The entries of the delay table, if members may join as any of them.
    pub entries: Vec<String>,
}

/// One end of a rule.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct RuleEndpoint {
    /// Names and patterns of nodes and services.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    names: BTreeSet<String>,
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    regions: BTreeSet<String>,
    /// The regions of a file whose nodes are among `names`. A refresh adds their new nodes.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    groups: BTreeSet<String>,
}

/// The paths that a rule selects, whichever nodes exist.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct PathSelection {
    pub(super) from: RuleEndpoint,
    pub(super) to: RuleEndpoint,
    pub(super) both_ways: bool,
    /// The only nodes that can be ends, if the rule must not extend to hosts that are named later.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) among: Option<BTreeSet<NodeName>>,
    /// The paths that `set --clear` of 0.8.0 has taken out of a stored rule.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) spared: Vec<Self>,
}

impl NameScope {
    /// Creates the scope of a fixed set of nodes, each in at most one of `regions`.
    pub fn new(nodes: &[Node], regions: &Regions) -> Self {
        Self {
            nodes: nodes.to_vec(),
            members: fixed_members(nodes.iter().map(|node| &node.name), regions),
            ..Self::default()
        }
    }

    /// Returns those of `nodes` that a name or a pattern selects in a command such as `partition`.
    pub fn select(
        nodes: &[NodeName],
        regions: &Regions,
        name: &str,
    ) -> Result<Vec<NodeName>, ImpairmentFileErrorKind> {
        let scope = Self {
            members: fixed_members(nodes.iter(), regions),
            ..Self::default()
        };
        let side = scope.resolve(&[name.to_owned()], regions, &BTreeMap::new())?;
        let selected = scope.members.iter().filter(|node| side.contains(node));
        Ok(selected.map(|node| node.name.clone()).collect())
    }

    pub(super) fn peers(&self, from: NodeIndex) -> impl Iterator<Item = NodeIndex> + use<> {
        (0..self.nodes.len()).filter(move |to| *to != from)
    }

    pub(super) fn paths(&self) -> impl Iterator<Item = NodePair> {
        (0..self.nodes.len()).flat_map(|from| self.peers(from).map(move |to| (from, to)))
    }

    /// Returns `true` if members that start later may be at the ends of `paths`.
    pub(super) fn may_gain(&self, paths: &PathSelection) -> bool {
        let is_one_node = paths.from == paths.to
            && (self.members.iter())
                .any(|node| paths.from == RuleEndpoint::named(node.name.as_str()));
        let is_open = !self.absent.is_empty() || !self.entries.is_empty();
        is_open && !is_one_node
    }

    /// Returns the side that lists the nodes for which `inside` is true.
    pub(super) fn listing(&self, inside: &[bool]) -> RuleEndpoint {
        let members = self.members.iter().zip(inside);
        RuleEndpoint {
            names: members
                .filter(|(_, is_inside)| **is_inside)
                .map(|(node, _)| node.name.to_string())
                .collect(),
            ..RuleEndpoint::default()
        }
    }

    /// Decides what each of `names` refers to, so that its meaning stays as members come and go.
    /// The regions `given` with the command take precedence, and those of the `file` come last.
    pub(super) fn resolve(
        &self,
        names: &[String],
        given: &Regions,
        file: &BTreeMap<String, RuleEndpoint>,
    ) -> Result<RuleEndpoint, ImpairmentFileErrorKind> {
        let mut all = RuleEndpoint::default();
        for text in names {
            let region = text.strip_prefix(REGION);
            let name = region.unwrap_or(text);
            let side = self
                .given_region(name, given)
                .or_else(|| self.find(name, region.is_some()))
                .or_else(|| Some(file.get(name)?.clone().into_group(name)))
                .or_else(|| self.by_host_name(text))
                .ok_or_else(|| match region {
                    Some(_) => ImpairmentFileErrorKind::UnknownRegion(name.to_owned()),
                    None => self.unknown(name, given, file),
                })?;
            all.names.extend(side.names);
            all.regions.extend(side.regions);
            all.groups.extend(side.groups);
        }
        Ok(all)
    }

    /// Finds a node by another spelling of its name, as `lab exec` does.
    fn by_host_name(&self, name: &str) -> Option<RuleEndpoint> {
        let names: Vec<NodeName> = self.members.iter().map(|own| own.name.clone()).collect();
        // Numbers would shift as members come and go, and mislead beside names such as `n5`.
        let has_numbers = self.absent.is_empty()
            && self.entries.is_empty()
            && self
                .members
                .iter()
                .all(|node| node.service.is_none() && !lookup::is_numbered(node.name.as_str()));
        let node = lookup::find_node(&names, name)?;
        let is_own_name = names[node].as_str().eq_ignore_ascii_case(name);
        (is_own_name || has_numbers || !lookup::is_numbered(name))
            .then(|| RuleEndpoint::named(names[node].as_str()))
    }

    fn unknown(
        &self,
        name: &str,
        given: &Regions,
        file: &BTreeMap<String, RuleEndpoint>,
    ) -> ImpairmentFileErrorKind {
        let members = self.members.iter().chain(&self.absent);
        let mut known: Vec<&str> = members.clone().map(|own| own.name.as_str()).collect();
        known.extend(
            members
                .flat_map(|own| [&own.service, &own.region])
                .flatten()
                .map(String::as_str),
        );
        known.extend(given.iter().map(|(region, _)| region));
        known.extend(file.keys().chain(&self.entries).map(String::as_str));
        let mut seen = BTreeSet::new();
        known.retain(|name| seen.insert(*name));
        let error = ImpairmentFileErrorKind::UnknownNode(name.to_owned());
        ImpairmentFileErrorKind::Form(format!(
            "{error}; {}",
            lookup::suggest_or_list(name, &known)
        ))
    }

    fn given_region(&self, name: &str, given: &Regions) -> Option<RuleEndpoint> {
        let (_, inside) = given.iter().find(|(known, _)| *known == name)?;
        let by_label = [RuleEndpoint::region(name), RuleEndpoint::named(name)]
            .into_iter()
            .find(|side| {
                let selected = self.members.iter().map(|node| side.contains(node));
                selected.eq(inside.iter().copied())
            });
        Some(by_label.unwrap_or_else(|| self.listing(inside).into_group(name)))
    }

    fn find(&self, name: &str, is_region: bool) -> Option<RuleEndpoint> {
        let known = || self.members.iter().chain(&self.absent);
        let region = RuleEndpoint::region(name);
        let named = RuleEndpoint::named(name);
        let has_region = known().any(|node| region.contains(node));
        let entry = self.entries.iter().find(|entry| fold(entry) == fold(name));
        if is_region {
            return (has_region || entry.is_some()).then_some(region);
        }
        // A pattern is never a region, although `eu*` and `eu-` fold to the same text.
        let is_node = name.contains('*') || known().any(|node| node.name.as_str() == name);
        if has_region && !is_node {
            Some(region)
        } else if named.is_everyone() || known().any(|node| named.contains(node)) {
            Some(named)
        } else {
            entry.map(|entry| RuleEndpoint::entries([entry.as_str()]))
        }
    }
}

/// Gives each node the first of `regions` that contains it.
fn fixed_members<'a>(
    names: impl Iterator<Item = &'a NodeName>,
    regions: &Regions,
) -> Vec<LookupNode> {
    let members = names.enumerate().map(|(index, name)| LookupNode {
        name: name.clone(),
        service: None,
        region: regions
            .iter()
            .find(|(_, inside)| inside.get(index) == Some(&true))
            .map(|(name, _)| name.to_owned()),
    });
    members.collect()
}

impl RuleEndpoint {
    pub(super) fn everyone() -> Self {
        Self::named("*")
    }

    /// Selects the members of entries of a table, each of which may be a service or a region.
    pub(super) fn entries<'a>(entries: impl IntoIterator<Item = &'a str>) -> Self {
        let (names, regions) = entries
            .into_iter()
            .map(|entry| (entry.to_owned(), fold(entry)))
            .unzip();
        Self {
            names,
            regions,
            ..Self::default()
        }
    }

    fn into_group(mut self, name: &str) -> Self {
        self.groups.insert(name.to_owned());
        self
    }

    /// Adds the nodes that its groups have in a new file with these `regions`.
    pub(super) fn follow_groups(&mut self, regions: &BTreeMap<String, Self>) {
        for region in self.groups.iter().filter_map(|name| regions.get(name)) {
            self.names.extend(region.names.iter().cloned());
        }
    }

    fn named(name: &str) -> Self {
        Self {
            names: [name.to_owned()].into(),
            ..Self::default()
        }
    }

    fn region(name: &str) -> Self {
        Self {
            regions: [fold(name)].into(),
            ..Self::default()
        }
    }

    /// Selects the same nodes by their new names. A region that still has nodes stays one.
    pub(super) fn rename(&mut self, nodes: &[(LookupNode, LookupNode)]) {
        if self.is_everyone() {
            return;
        }
        let has_nodes = |region: &String| {
            let region = Self::region(region);
            nodes.iter().any(|(_, new)| region.contains(new))
        };
        let kept = self.regions.extract_if(.., has_nodes).collect();
        let selected = nodes.iter().filter(|(old, _)| self.contains(old));
        self.names = selected.map(|(_, new)| new.name.to_string()).collect();
        self.regions = kept;
    }

    pub(super) fn is_everyone(&self) -> bool {
        self.names.contains("*")
    }

    pub(super) fn contains(&self, node: &LookupNode) -> bool {
        let matches =
            |name: &str| (self.names.iter()).any(|pattern| matches_pattern(pattern, name));
        let region = node.region.as_ref().filter(|_| !self.regions.is_empty());
        matches(node.name.as_str())
            || node.service.as_deref().is_some_and(matches)
            || region.is_some_and(|region| self.regions.contains(&fold(region)))
    }

    /// Returns `true` if this selects all nodes of `other`, whichever exist.
    pub(super) fn covers(&self, other: &Self) -> bool {
        self.is_everyone()
            || self.names.is_superset(&other.names) && self.regions.is_superset(&other.regions)
    }

    /// Like [`covers`](Self::covers), but also if that holds only for the members of `scope`.
    pub(super) fn includes(&self, other: &Self, scope: &NameScope) -> bool {
        let known = scope.members.iter().chain(&scope.absent);
        let mut selected = known.filter(|node| other.contains(node)).peekable();
        self.covers(other)
            || !other.is_everyone()
                && selected.peek().is_some()
                && selected.all(|node| self.contains(node))
    }
}

impl fmt::Display for RuleEndpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let all: Vec<&str> = self
            .names
            .union(&self.regions)
            .map(String::as_str)
            .collect();
        f.write_str(&all.join(","))
    }
}

impl fmt::Display for PathSelection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { from, to, .. } = self;
        if self.both_ways {
            write!(f, "between {from} and {to}")?;
        } else {
            write!(f, "from {from} to {to}")?;
        }
        let mut spared = self.spared.iter();
        spared.try_for_each(|paths| write!(f, ", but not {paths}"))
    }
}

impl PathSelection {
    /// Returns `true` if a selected path can start at `from`.
    pub(super) fn starts_at(&self, scope: &NameScope, from: NodeIndex) -> bool {
        let node = &scope.members[from];
        let spares_all = |paths: &Self| {
            scope
                .peers(from)
                .all(|to| paths.contains(scope, (from, to)))
        };
        self.admits(&node.name)
            && (self.from.contains(node) || self.both_ways && self.to.contains(node))
            && !self.spared.iter().any(spares_all)
    }

    /// Returns `true` if a selected path can start or end at `node`.
    pub(super) fn touches(&self, scope: &NameScope, node: NodeIndex) -> bool {
        let node = &scope.members[node];
        self.admits(&node.name) && (self.from.contains(node) || self.to.contains(node))
    }

    /// Returns `false` if the two selections are confined to hosts without a common path.
    pub(super) fn shares_hosts(&self, other: &Self) -> bool {
        let hosts = self.among.as_ref().zip(other.among.as_ref());
        hosts.is_none_or(|(own, theirs)| own.intersection(theirs).nth(1).is_some())
    }

    pub(super) fn admits(&self, node: &NodeName) -> bool {
        self.among.as_ref().is_none_or(|among| among.contains(node))
    }

    /// Returns the names of those `nodes` that are on either side.
    pub(super) fn ends(&self, nodes: &[LookupNode]) -> BTreeSet<NodeName> {
        let ends = nodes
            .iter()
            .filter(|node| self.from.contains(node) || self.to.contains(node));
        ends.map(|node| node.name.clone()).collect()
    }

    /// Returns whether the sides select a path in the stated direction, and in the reverse one.
    fn directions(&self, scope: &NameScope, (from, to): NodePair) -> [bool; 2] {
        if !self.admits(&scope.members[from].name) || !self.admits(&scope.members[to].name) {
            return [false; 2];
        }
        [(from, to), (to, from)].map(|(first, second)| {
            self.from.contains(&scope.members[first]) && self.to.contains(&scope.members[second])
        })
    }

    pub(super) fn contains(&self, scope: &NameScope, path: NodePair) -> bool {
        let [forward, reverse] = self.directions(scope, path);
        (forward || self.both_ways && reverse)
            && !self.spared.iter().any(|paths| paths.contains(scope, path))
    }

    /// Like [`contains`](Self::contains), except for a path whose nodes are both on both sides.
    pub(super) fn separates(&self, scope: &NameScope, path: NodePair) -> bool {
        let [forward, reverse] = self.directions(scope, path);
        forward != reverse && (forward || self.both_ways)
    }

    /// Returns `true` if these paths include those of `other` for any set of nodes.
    pub(super) fn covers(&self, other: &Self) -> bool {
        if !self.spared.is_empty() {
            return false;
        }
        if let Some(among) = &self.among
            && !other
                .among
                .as_ref()
                .is_some_and(|theirs| theirs.is_subset(among))
        {
            return false;
        }
        let forward = self.from.covers(&other.from) && self.to.covers(&other.to);
        let reverse = self.from.covers(&other.to) && self.to.covers(&other.from);
        if self.both_ways {
            forward || reverse
        } else {
            forward && (reverse || !other.both_ways)
        }
    }
}
