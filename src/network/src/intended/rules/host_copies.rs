//! The rules of hosts, whose commands may each name other hosts.
//!
//! No command need see all of them, so no copy is the newest. Each host has its own, and a rule is
//! confined to the hosts that its command named.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::node_selection::PathSelection;
use super::{NameScope, Rules};
use crate::intended::LookupNode;
use longhaul_core::random::fnv1a;
use longhaul_core::topology::NodeName;

/// The number of missed changes up to which a host gets them from its peers.
const MAX_ANCESTORS: usize = 200;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Lineage {
    /// The host that keeps this copy.
    holder: NodeName,
    /// A digest of the changes so far.
    history: u64,
    /// The earlier digests since which all changes have named the same hosts.
    ancestors: Vec<u64>,
}

impl Rules {
    /// Returns a number that is equal for copies that have seen the same changes.
    pub fn history(&self) -> u64 {
        self.lineage.as_ref().map_or(0, |lineage| lineage.history)
    }

    /// Prepares the copy of `holder` for a change among the hosts of `scope`. Each command has its
    /// own `id`.
    pub fn begin_change(&mut self, holder: &NodeName, scope: &NameScope, id: u64) {
        if self.lineage.is_none() && self.is_standalone {
            // Version 0.5.0 listed the hosts once for all rules.
            let members = self.members.clone();
            for paths in self.selections() {
                paths.among = Some(members.clone());
            }
        }
        let named: BTreeSet<NodeName> = scope.nodes.iter().map(|node| node.name.clone()).collect();
        let before = self.history();
        let continued = self.lineage.take().filter(|_| self.members == named);
        let mut ancestors = continued
            .map(|lineage| lineage.ancestors)
            .unwrap_or_default();
        ancestors.insert(0, before);
        ancestors.truncate(MAX_ANCESTORS);
        self.members = named;
        self.lineage = Some(Lineage {
            holder: holder.clone(),
            history: fnv1a([before, id].into_iter().flat_map(u64::to_le_bytes)),
            ancestors,
        });
    }

    /// Returns this copy as the one of `holder`.
    #[must_use]
    pub fn held_by(mut self, holder: &NodeName) -> Self {
        if let Some(lineage) = &mut self.lineage {
            lineage.holder.clone_from(holder);
        }
        self
    }

    pub const fn set_standalone(&mut self, is_standalone: bool) {
        self.is_standalone = is_standalone;
    }

    /// Returns the copy of `holder` with the changes that named it, but only reached its `peers`.
    #[must_use]
    pub fn caught_up<'a>(
        &'a self,
        holder: &NodeName,
        peers: impl IntoIterator<Item = &'a Self>,
    ) -> Self {
        let later = peers.into_iter().filter(|peer| match &peer.lineage {
            Some(lineage) => {
                peer.members.contains(holder) && lineage.ancestors.contains(&self.history())
            }
            None => {
                self.lineage.is_none()
                    && (!peer.is_standalone || self.is_standalone && peer.members.contains(holder))
                    && peer.version > self.version
            }
        });
        let latest = later.max_by_key(|peer| (peer.version, peer.history()));
        Self {
            is_standalone: self.is_standalone,
            ..latest.unwrap_or(self).clone()
        }
        .held_by(holder)
    }

    /// Makes the rules refer to the same nodes by their new names.
    pub fn rename(&mut self, nodes: &[(LookupNode, NodeName)]) {
        let find = |name: &str| {
            nodes
                .iter()
                .find(|(old, _)| old.name.as_str() == name)
                .map(|(_, new)| new)
        };
        let renamed = |name: &NodeName| find(name.as_str()).unwrap_or(name).clone();
        let renamed_text = |name: &str| find(name).map_or(name, NodeName::as_str).to_owned();
        for paths in self.selections() {
            paths.from.rename(nodes);
            paths.to.rename(nodes);
            if let Some(among) = &mut paths.among {
                *among = among.iter().map(renamed).collect();
            }
        }
        for cut in &mut self.cuts {
            for name in cut
                .stated
                .a
                .iter_mut()
                .chain(cut.stated.b.iter_mut().flatten())
            {
                *name = renamed_text(name);
            }
        }
        for region in self.regions.values_mut() {
            region.rename(nodes);
        }
        self.profiles = self
            .profiles
            .iter()
            .map(|(name, profile)| (renamed_text(name), *profile))
            .collect();
        self.members = self.members.iter().map(renamed).collect();
        if let Some(lineage) = &mut self.lineage {
            lineage.holder = renamed(&lineage.holder);
        }
    }

    /// Returns a note for each rule whose sides match more hosts of `scope` than it affects.
    pub fn confinement_notes(&self, scope: &NameScope) -> BTreeSet<String> {
        let settings = self
            .settings
            .iter()
            .map(|setting| (format!("rule {}", setting.paths), &setting.paths));
        let cuts = self
            .cuts
            .iter()
            .map(|cut| (format!("partition {}", cut.stated), &cut.paths));
        settings
            .chain(cuts)
            .filter_map(|(rule, paths)| {
                let among = paths
                    .among
                    .as_ref()
                    .filter(|among| !paths.ends(&scope.members).is_subset(among))?;
                let names: Vec<&str> = among.iter().map(NodeName::as_str).collect();
                Some(format!(
                    "note: the {rule} applies only among {}",
                    names.join(",")
                ))
            })
            .collect()
    }

    /// Replaces the rules of paths with those that concern the holder of any of the `copies`.
    pub(super) fn with_rules_of(mut self, mut copies: Vec<Self>) -> Self {
        copies
            .sort_by_cached_key(|copy| copy.lineage.as_ref().map(|lineage| lineage.holder.clone()));
        self.settings.clear();
        self.cuts.clear();
        for copy in copies.iter().filter(|copy| copy.version > 0) {
            self.is_standalone &= copy.is_standalone;
            merge(
                &mut self.settings,
                copy.settings
                    .iter()
                    .filter(|setting| copy.concerns_holder(&setting.paths)),
            );
            merge(
                &mut self.cuts,
                copy.cuts
                    .iter()
                    .filter(|cut| copy.concerns_holder(&cut.paths)),
            );
        }
        self
    }

    /// Returns `false` for a rule between other hosts, which they may have removed since.
    pub(super) fn concerns_holder(&self, paths: &PathSelection) -> bool {
        self.lineage
            .as_ref()
            .is_none_or(|lineage| paths.admits(&lineage.holder))
    }

    pub(super) fn confined(&self, paths: PathSelection, scope: &NameScope) -> PathSelection {
        PathSelection {
            among: self.lineage.is_some().then(|| paths.ends(&scope.members)),
            ..paths
        }
    }

    fn selections(&mut self) -> impl Iterator<Item = &mut PathSelection> {
        let settings = self.settings.iter_mut().map(|setting| &mut setting.paths);
        settings.chain(self.cuts.iter_mut().map(|cut| &mut cut.paths))
    }
}

/// Inserts the `rules` that `all` lacks, each after its predecessors.
fn merge<'a, T: Clone + PartialEq + 'a>(all: &mut Vec<T>, rules: impl Iterator<Item = &'a T>) {
    let mut is_matched = vec![false; all.len()];
    let mut next = 0;
    for rule in rules {
        if let Some(index) =
            (0..all.len()).find(|index| !is_matched[*index] && all[*index] == *rule)
        {
            is_matched[index] = true;
            next = next.max(index + 1);
        } else {
            all.insert(next, rule.clone());
            is_matched.insert(next, true);
            next += 1;
        }
    }
}
