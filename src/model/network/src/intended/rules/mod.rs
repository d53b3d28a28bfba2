//! [`Rules`]: the changes that commands have made to a running testbed, as the user stated them.
//!
//! A node's row is computed in layers, and no layer is ever derived from the result:
//!
//! ```text
//! base (the file, or the current step of a timeline) ──► `set` rules, in order ──► partitions
//! ```

mod active_faults;
mod affected_services;
mod apply_to_network;
mod change;
mod clearing;
mod compaction;
mod cuts;
mod evaluate;
mod expiry;
mod host_copies;
mod journal;
mod link_faults;
mod link_rules;
mod node_rules;
mod node_selection;
mod partition;
mod port_filter;
mod profiles;
mod rejection;
mod restoration;
mod rule_text;
mod setting;
mod stored_text;
mod tags;
#[cfg(test)]
mod tests;
mod timeline_faults;

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

pub use self::active_faults::{ActiveFault, FaultCommand};
pub use self::affected_services::{AffectedServices, PacketClass};
use self::change::until_suffix;
pub use self::change::{Expiry, RuleChange};
use self::cuts::paths_cut_by;
use self::journal::{Journal, Operation};
use self::link_rules::{LinkRules, rerouted_paths};
pub use self::node_rules::NodeRules;
pub use self::node_selection::NameScope;
use self::node_selection::{PathSelection, RuleEndpoint};
pub use self::partition::Partition;
use self::partition::ResolvedPartition;
pub use self::port_filter::PortFilter;
pub use self::rejection::{
    ActiveRejection, NodeRejection, Rejection, RejectionSettings, ServerFilter,
};
pub use self::restoration::RefreshStamp;
use self::setting::{PathSetting, SettingEffect, effects, signed};
use super::resolved_rule::NodePair;
use super::{
    AccessProfile, ImpairmentFileErrorKind, IntendedNetwork, NetworkLoadError, PathRule, Regions,
};
use longhaul_core::sanitize::OneLine;
use longhaul_core::topology::{NodeIndex, NodeName};
use longhaul_shaping::Row;

#[derive(Debug, thiserror::Error)]
pub enum RuleError {
    #[error(transparent)]
    Invalid(#[from] ImpairmentFileErrorKind),
    #[error("a partition {0} cuts no path; name two different sides")]
    CutsNothing(Partition),
    #[error("a link carries all ports; remove --only and --except, or limit a path with --rate")]
    NotForPorts,
    #[error("connections within `{0}` cannot be rejected; choose another node with --client")]
    RejectsNothing(String),
    #[error("only a partition or a rejection can be undone by itself")]
    NotUndoable,
    #[error("there is no partition {0}; {known}", known = list(.1))]
    NoSuchPartition(Partition, Vec<Partition>),
    #[error(
        "no partition or rejection is limited to these servers; `longhaul heal` ends all: {}",
        .0.join("; ")
    )]
    NotLimitedToServers(Vec<String>),
}

/// The `set` rules, partitions and rejections of a testbed.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Rules {
    /// The number of changes so far. Of several copies, the one with the highest counts.
    version: u64,
    /// The regions that the applied file defines, with their nodes.
    regions: BTreeMap<String, RuleEndpoint>,
    settings: Vec<PathSetting>,
    cuts: Vec<ResolvedPartition>,
    #[serde(skip_serializing_if = "LinkRules::is_empty")]
    links: LinkRules,
    /// The access networks that the base includes, by node.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    profiles: BTreeMap<String, AccessProfile>,
    /// True if no network was applied before the first rule.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    is_standalone: bool,
    /// The hosts that the last change named. Each of them keeps a copy of the rules.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    members: BTreeSet<NodeName>,
    #[serde(skip_serializing_if = "Option::is_none")]
    journal: Option<Journal>,
    #[serde(skip_serializing_if = "Option::is_none")]
    network_end: Option<Expiry>,
    /// The last refresh that this copy has got, if the nodes have their own copies.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub refresh: Option<RefreshStamp>,
}

fn list(partitions: &[Partition]) -> String {
    if partitions.is_empty() {
        return "no partition is active, so to undo other changes, use `longhaul set --clear`"
            .to_owned();
    }
    let all: Vec<String> = partitions.iter().map(ToString::to_string).collect();
    format!(
        "`longhaul heal` ends all active partitions: {}",
        all.join("; ")
    )
}

impl Rules {
    /// Returns rules without changes, to which later commands can name the regions of `intended`.
    pub fn for_file(intended: &IntendedNetwork, scope: &NameScope) -> Self {
        let regions = intended.regions().iter();
        Self {
            regions: regions
                .map(|(name, inside)| (name.to_owned(), scope.listing(inside)))
                .collect(),
            profiles: (intended.profiles.iter())
                .map(|(node, profile)| (node.to_string(), *profile))
                .collect(),
            ..Self::default()
        }
    }

    /// Like [`for_file`](Self::for_file), for a table whose entries are services or regions.
    pub fn for_table(table: &IntendedNetwork) -> Self {
        let regions = table.regions().iter().map(|(name, inside)| {
            let entries = table.matrix().names().iter().zip(inside);
            let entries = entries.filter(|(_, is_inside)| **is_inside);
            (
                name.to_owned(),
                RuleEndpoint::entries(entries.map(|(entry, _)| entry.as_str())),
            )
        });
        Self {
            regions: regions.collect(),
            ..Self::default()
        }
    }

    /// Puts the rules on top of a new network, which lasts until `end`. `definitions` is the result
    /// of [`for_file`](Self::for_file).
    pub fn adopt_file(&mut self, definitions: &Self, end: Option<Expiry>) {
        let before = self.clone();
        self.regions.clone_from(&definitions.regions);
        for paths in self.selections() {
            paths.from.follow_groups(&definitions.regions);
            paths.to.follow_groups(&definitions.regions);
        }
        self.profiles.clone_from(&definitions.profiles);
        self.is_standalone = false;
        self.network_end = end;

        // Version 0 stands for a network that no command has changed.
        if *self != before && (self.version > 0 || end.is_some()) {
            self.version += 1;
        }
    }

    pub const fn version(&self) -> u64 {
        self.version
    }

    /// Makes the next change count as more recent than any from before `now`, such as one that a
    /// node has kept when it missed a rollback. Equal changes of two commands then differ too.
    pub fn begin_at(&mut self, now: Expiry) {
        self.version = self.version.max(now.0);
    }

    /// Returns the hosts that the last change named.
    pub const fn members(&self) -> &BTreeSet<NodeName> {
        &self.members
    }

    /// Returns `true` if neither a command nor a file has left anything here.
    pub fn is_unset(&self) -> bool {
        *self == Self::default()
    }

    /// Returns `true` if the rules leave every base unchanged.
    pub fn is_empty(&self) -> bool {
        self.settings.is_empty() && self.cuts.is_empty() && self.links.is_empty()
    }

    /// Removes all `set` rules, partitions and rejections.
    pub fn clear(&mut self) {
        self.settings.clear();
        self.cuts.clear();
        self.links = LinkRules::default();
        self.version += 1;
    }

    /// Returns the links whose failure or repair the routes have yet to notice.
    pub fn converging(&self) -> Vec<String> {
        self.links.converging().map(str::to_owned).collect()
    }

    pub fn partitions(&self) -> impl Iterator<Item = &Partition> {
        self.lossy_cuts().map(|cut| &cut.stated)
    }

    /// Describes each partition, with its end if it has one.
    pub fn partition_list(&self) -> impl Iterator<Item = String> {
        self.lossy_cuts()
            .map(|cut| format!("{cut}{}", until_suffix(cut.until)))
    }

    /// Returns `true` if no network is applied beneath the rules.
    pub const fn is_standalone(&self) -> bool {
        self.is_standalone
    }

    /// Returns the nodes, regions and routers that have failed with all their links.
    pub fn failed_ends(&self) -> impl Iterator<Item = &String> {
        self.links.failed_ends()
    }

    /// Describes each `set` rule, whether or not it makes a difference at present.
    pub fn overrides(&self) -> Vec<String> {
        let paths = self.settings.iter().map(ToString::to_string);
        let all = paths.chain(self.links.describe());
        all.map(|rule| OneLine(rule).to_string()).collect()
    }

    #[must_use]
    pub fn without_partitions(&self) -> Self {
        Self {
            cuts: Vec::new(),
            ..self.clone()
        }
    }

    /// Returns the nodes of `scope` that a name, pattern, region or service selects.
    pub fn select(&self, name: &str, scope: &NameScope) -> Result<Vec<NodeIndex>, RuleError> {
        let end = scope.resolve(&[name.to_owned()], &Regions::default(), &self.regions)?;
        let nodes = 0..scope.members.len();
        Ok(nodes
            .filter(|node| end.contains(&scope.members[*node]))
            .collect())
    }

    /// Returns the paths between the nodes of `scope` that partitions cut for all ports.
    pub fn cut_paths(&self, scope: &NameScope) -> Vec<NodePair> {
        let mut whole = self.cuts.clone();
        whole.retain(|cut| cut.loses_packets() && cut.ports.is_empty());
        paths_cut_by(&whole, scope)
    }

    /// Records a change, and returns the paths that it selects among the nodes of `scope`. Leaves
    /// the rules unchanged if it names something unknown, or is invalid on top of `base`.
    ///
    /// `regions` are further groups of these nodes that the change may name.
    pub fn record(
        &mut self,
        change: &RuleChange,
        scope: &NameScope,
        regions: &Regions,
        base: &[Row],
    ) -> Result<Vec<NodePair>, RuleError> {
        let links = self.links.clone();
        let paths = self.record_until(change, None, scope, regions, base)?;
        if self.links != links {
            self.perform(Operation::Links(self.links.clone()));
        }
        Ok(paths)
    }

    fn record_until(
        &mut self,
        change: &RuleChange,
        until: Option<Expiry>,
        scope: &NameScope,
        regions: &Regions,
        base: &[Row],
    ) -> Result<Vec<NodePair>, RuleError> {
        let topology = base.iter().find_map(|row| row.topology.as_deref());
        let links_before = topology.map(|base| self.links.on(base));
        let all_ports = PortFilter::default();
        let (ports, change) = match change {
            RuleChange::Selected(ports, inner) if inner.accepts_ports() => (ports, &**inner),
            other => (&all_ports, other),
        };
        let mut paths = match change {
            RuleChange::Selected(..) => return Err(RuleError::NotForPorts),
            RuleChange::Set(rule) if rule.link().is_some() => {
                match until {
                    Some(until) => self.links.set_until(rule, until, topology)?,
                    None => self.links.set(rule, topology)?,
                }
                Vec::new()
            }
            RuleChange::Several {
                changes,
                until,
                is_standalone,
            } => {
                let mut rules = self.clone();
                if *is_standalone {
                    rules.is_standalone = true;
                    rules.members = scope.nodes.iter().map(|node| node.name.clone()).collect();
                }
                let mut paths = BTreeSet::new();
                for change in changes {
                    paths.extend(rules.record_until(change, *until, scope, regions, base)?);
                }
                *self = rules;
                Vec::from_iter(paths)
            }
            RuleChange::Tagged(tag, change) => {
                self.record_tagged((*tag, change), until, scope, regions, base)?
            }
            RuleChange::RemoveTagged(tag) => self.remove_tagged(*tag),
            RuleChange::Expire(now) => {
                self.expire(*now, topology);
                Vec::new()
            }
            RuleChange::Profile {
                profile,
                nodes,
                peers,
            } => {
                let paths = self.both_ways(nodes, peers.as_deref(), scope, regions)?;
                let selected = select(&paths, scope)?;
                self.add_settings(
                    &paths,
                    ports,
                    None,
                    &SettingEffect::Profile(*profile),
                    until,
                );
                selected
            }
            RuleChange::Converge(names) => {
                self.links.converge(names);
                Vec::new()
            }
            RuleChange::Set(rule) => {
                let paths = self.set(rule, ports, until, scope, regions, base)?;
                if let Some(topology) = topology
                    && rule.puts_back_all()
                    && ports.is_empty()
                {
                    self.links.reset(topology);
                }
                paths
            }
            RuleChange::Partition(partition) => {
                self.partition(partition, ports, until, scope, regions)?
            }
            RuleChange::Reject(rejection) => self.reject(rejection, until, scope, regions)?,
            RuleChange::Heal(partition) if !ports.is_empty() => {
                self.heal_services(partition.as_ref(), ports, scope, regions)?
            }
            RuleChange::Heal(partition) => self.heal(partition.as_ref(), scope, regions)?,
            RuleChange::Undo(change) => self.undo(change, scope, regions)?,
            RuleChange::EndNetwork(end) => {
                self.network_end = Some(*end);
                Vec::new()
            }
        };
        if let Some((before, base)) = links_before.zip(topology).filter(|_| paths.is_empty()) {
            paths = rerouted_paths(&before, &self.links.on(base), scope);
        }
        self.version += 1;
        Ok(paths)
    }

    fn set(
        &mut self,
        rule: &PathRule,
        ports: &PortFilter,
        until: Option<Expiry>,
        scope: &NameScope,
        regions: &Regions,
        base: &[Row],
    ) -> Result<Vec<NodePair>, ImpairmentFileErrorKind> {
        rule.check()?;
        rule.0.check().map_err(|(_, problem)| problem)?;
        let [from, to] = rule.0.names();
        let paths = PathSelection {
            from: scope.resolve(&from, regions, &self.regions)?,
            to: scope.resolve(&to, regions, &self.regions)?,
            both_ways: rule.0.between.is_some(),
            ..PathSelection::default()
        };
        let paths = self.confined(paths, scope);
        let selected = select(&paths, scope)?;
        if rule.puts_back() {
            return Ok(self.clear_settings(paths, ports, scope));
        }
        let own = rule.0.service.map(|service| service.value);
        for service in ports.services(own) {
            let mut narrowed = rule.clone();
            narrowed.0.service = service.map(super::path_rule::at);
            self.check(&narrowed, &selected, scope, base)?;
        }
        for effect in effects(rule) {
            self.add_settings(&paths, ports, own, &effect, until);
        }
        Ok(selected)
    }

    /// Selects the paths between `nodes` and `peers`, which default to all nodes.
    fn both_ways(
        &self,
        nodes: &[String],
        peers: Option<&[String]>,
        scope: &NameScope,
        regions: &Regions,
    ) -> Result<PathSelection, ImpairmentFileErrorKind> {
        let paths = PathSelection {
            from: scope.resolve(nodes, regions, &self.regions)?,
            to: match peers {
                Some(names) => scope.resolve(names, regions, &self.regions)?,
                None => RuleEndpoint::everyone(),
            },
            both_ways: true,
            ..PathSelection::default()
        };
        Ok(self.confined(paths, scope))
    }
}

/// Lists the selected paths of `scope`. Fails if there are none, and none can follow.
fn select(
    paths: &PathSelection,
    scope: &NameScope,
) -> Result<Vec<NodePair>, ImpairmentFileErrorKind> {
    let selected: Vec<NodePair> = scope
        .paths()
        .filter(|path| paths.contains(scope, *path))
        .collect();
    if !selected.is_empty() || scope.may_gain(paths) {
        Ok(selected)
    } else if paths.both_ways {
        Err(ImpairmentFileErrorKind::NoPathBetween)
    } else {
        Err(ImpairmentFileErrorKind::NoPath)
    }
}

/// Returns the cause of an error in a rule that is not part of a file.
pub(super) fn problem(error: NetworkLoadError) -> ImpairmentFileErrorKind {
    match error {
        NetworkLoadError::File { problem, .. } => *problem,
        NetworkLoadError::Matrix(error) => ImpairmentFileErrorKind::Form(error.to_string()),
    }
}
