//! The rules of hosts, whose commands may each name other hosts.
//!
//! No command need see all of them, so no copy is the newest. Each host has its own, and a rule is
//! confined to the hosts that its command named, and to those that join their network later.

use std::collections::BTreeSet;

use super::journal::Journal;
use super::node_selection::PathSelection;
use super::{NameScope, NodePair, Rules, paths_cut_by};
use crate::intended::LookupNode;
use longhaul_core::topology::NodeName;

impl Rules {
    pub const fn set_standalone(&mut self, is_standalone: bool) {
        self.is_standalone = is_standalone;
    }

    /// Makes the rules refer to the same nodes by their new names, and follow a node to its new
    /// region. `nodes` has each as it was, and as it is.
    pub fn rename(&mut self, nodes: &[(LookupNode, LookupNode)]) {
        let find = |name: &str| new_name(name, nodes);
        let renamed = |name: &NodeName| find(name.as_str()).unwrap_or(name).clone();
        let renamed_text = |name: &str| find(name).map_or(name, NodeName::as_str).to_owned();
        for paths in self.selections() {
            rename_paths(paths, nodes);
        }
        let logged = self.journal.iter_mut().flat_map(Journal::partitions);
        for stated in self
            .cuts
            .iter_mut()
            .map(|cut| &mut cut.stated)
            .chain(logged)
        {
            for name in stated.a.iter_mut().chain(stated.b.iter_mut().flatten()) {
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
        if let Some(journal) = &mut self.journal {
            journal.rename(renamed);
        }
    }

    /// Extends the rules to the hosts of `scope` that join the `network`. A rule whose command has
    /// left out a member of that network stays confined.
    pub fn admit_newcomers(&mut self, network: &BTreeSet<NodeName>, scope: &NameScope) {
        for paths in self.selections() {
            let ends = paths.ends(&scope.members);
            if let Some(among) = &mut paths.among
                && ends.intersection(network).all(|name| among.contains(name))
            {
                among.extend(ends);
            }
        }
    }

    /// Returns a note for each rule whose sides match more hosts of `scope` than it affects.
    pub fn confinement_notes(&self, scope: &NameScope) -> BTreeSet<String> {
        self.labelled()
            .filter_map(|(rule, paths)| {
                let among = paths
                    .among
                    .as_ref()
                    .filter(|among| !paths.ends(&scope.members).is_subset(among))?;
                let names: Vec<&str> = among.iter().map(NodeName::as_str).collect();
                Some(format!("the {rule} applies only among {}", names.join(",")))
            })
            .collect()
    }

    /// Returns the names of the rules, such as "rule from a to b".
    pub fn labels(&self) -> BTreeSet<String> {
        self.labelled().map(|(label, _)| label).collect()
    }

    fn labelled(&self) -> impl Iterator<Item = (String, &PathSelection)> {
        let settings = self
            .settings
            .iter()
            .map(|setting| (format!("rule {}", setting.paths), &setting.paths));
        settings.chain(self.cuts.iter().map(|cut| (cut.label(), &cut.paths)))
    }

    /// Returns the rules of paths that concern the holder of any of the `copies`.
    pub fn from_copies(copies: Vec<Self>) -> Self {
        Self::default().with_rules_of(copies)
    }

    /// Returns the paths of the partitions and rejections that `earlier` has, but these rules lack.
    pub fn healed_paths(&self, earlier: &Self, scope: &NameScope) -> Vec<NodePair> {
        let mut healed = earlier.cuts.clone();
        healed.retain(|cut| !self.cuts.contains(cut));
        if healed.is_empty() {
            return Vec::new();
        }
        paths_cut_by(&healed, scope)
    }

    /// Replaces the rules of paths with those that concern the holder of any of the `copies`.
    pub(super) fn with_rules_of(mut self, mut copies: Vec<Self>) -> Self {
        copies
            .sort_by_cached_key(|copy| copy.journal.as_ref().map(|journal| journal.holder.clone()));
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
        self.journal
            .as_ref()
            .is_none_or(|journal| paths.admits(&journal.holder))
    }

    pub(super) fn confined(&self, paths: PathSelection, scope: &NameScope) -> PathSelection {
        PathSelection {
            among: self.journal.is_some().then(|| paths.ends(&scope.members)),
            ..paths
        }
    }

    pub(super) fn selections(&mut self) -> impl Iterator<Item = &mut PathSelection> {
        let settings = self.settings.iter_mut().map(|setting| &mut setting.paths);
        settings
            .chain(self.cuts.iter_mut().map(|cut| &mut cut.paths))
            .chain(self.journal.iter_mut().flat_map(Journal::selections))
    }
}

fn new_name<'a>(name: &str, nodes: &'a [(LookupNode, LookupNode)]) -> Option<&'a NodeName> {
    let found = nodes.iter().find(|(old, _)| old.name.as_str() == name);
    found.map(|(_, new)| &new.name)
}

fn rename_paths(paths: &mut PathSelection, nodes: &[(LookupNode, LookupNode)]) {
    let (before, now): (Vec<_>, Vec<_>) = nodes.iter().cloned().unzip();
    let earlier_ends = paths.ends(&before);
    paths.from.rename(nodes);
    paths.to.rename(nodes);
    let ends = paths.ends(&now);
    if let Some(among) = &mut paths.among {
        let has_all = earlier_ends.is_subset(among);
        let renamed = |name: &NodeName| new_name(name.as_str(), nodes).unwrap_or(name).clone();
        *among = among.iter().map(renamed).collect();
        among.extend(ends.into_iter().filter(|_| has_all));
    }
    for spared in &mut paths.spared {
        rename_paths(spared, nodes);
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
