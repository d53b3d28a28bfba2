//! The changes of `set --link`, and the links that result from them.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::serialization::as_text;
use crate::intended::resolved_rule::NodePair;
use crate::intended::{
    DelayChange, ImpairmentFileErrorKind, NameScope, PathRule, SharedLinkError, converge,
};
use longhaul_core::topology::NodeIndex;
use longhaul_core::units::Span;
use longhaul_shaping::{Route, Topology};

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct LinkRules {
    changes: Vec<LinkSetting>,
    /// The links whose routes have yet to converge, and whether they avoid them until then.
    converging: BTreeMap<String, bool>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct LinkSetting(#[serde(with = "as_text")] PathRule);

impl LinkRules {
    pub(super) fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Returns the links with all changes. A change that `base` does not allow is left out.
    pub(super) fn on(&self, base: &Topology) -> Topology {
        let mut topology = base.clone();
        for LinkSetting(rule) in &self.changes {
            let mut changed = topology.clone();
            if rule.on_link(&mut changed, base).is_ok() {
                topology = changed;
            }
            if let Some(name) = rule.link().filter(|_| rule.changes_state()) {
                converge(&mut topology, name);
            }
        }
        for hop in &mut topology.hops {
            if let Some(is_avoided) = self.converging.get(&hop.link) {
                Arc::make_mut(hop).is_avoided = *is_avoided;
            }
        }
        topology
    }

    /// Records a rule for a link.
    pub(super) fn set(
        &mut self,
        rule: &PathRule,
        base: Option<&Topology>,
    ) -> Result<(), ImpairmentFileErrorKind> {
        let base = base.ok_or(SharedLinkError::NoLinks)?;
        let before = self.on(base);
        rule.on_link(&mut before.clone(), base)
            .map_err(|(_, problem)| problem)?;
        self.changes.retain(|LinkSetting(old)| !replaces(rule, old));
        if !rule.puts_back() || rule.link_start().is_some() {
            self.changes.push(LinkSetting(rule.clone()));
        }
        self.hold_routes(&before, base);
        Ok(())
    }

    /// Removes all changes.
    pub(super) fn reset(&mut self, base: &Topology) {
        let before = self.on(base);
        self.changes.clear();
        self.hold_routes(&before, base);
    }

    /// Keeps routes from noticing the failures and repairs since `before`.
    fn hold_routes(&mut self, before: &Topology, base: &Topology) {
        if base.convergence == Span::ZERO {
            return;
        }
        for (before, now) in before.hops.iter().zip(&self.on(base).hops) {
            if before.is_failed != now.is_failed {
                self.converging
                    .entry(now.link.clone())
                    .or_insert(before.is_avoided);
            }
        }
    }

    pub(super) fn converging(&self) -> impl Iterator<Item = &str> {
        self.converging.keys().map(String::as_str)
    }

    pub(super) fn converge(&mut self, names: &[String]) {
        self.converging.retain(|name, _| !names.contains(name));
    }
}

/// Returns `true` if `old` has no effect once `new` follows it.
fn replaces(new: &PathRule, old: &PathRule) -> bool {
    let covers = new.link() == old.link()
        && new
            .link_start()
            .is_none_or(|start| old.link_start() == Some(start));
    let is_relative =
        (new.0.delay).is_some_and(|delay| !matches!(delay.value.0, DelayChange::To(_)));
    // A rule that only sets a rate or a state is the one that scripts repeat.
    let has_same_fields = old.0.fields().eq(new.0.fields())
        && old.0.state.is_some() == new.0.state.is_some()
        && old
            .0
            .fields()
            .all(|field| ["delay", "loss", "corrupt"].contains(&field))
        || [old, new].iter().all(|rule| sets_only_a_rate(rule));
    covers && (new.puts_back() || has_same_fields && !is_relative)
}

fn sets_only_a_rate(rule: &PathRule) -> bool {
    rule.0.state.is_none()
        && rule.0.fields().eq(["rate"])
        && rule.0.rate.is_some_and(|rate| rate.value.0.is_some())
}

/// Returns the routes from node `from` of `scope` to each of its nodes. A node that `topology` does
/// not list has none.
pub(super) fn routes(
    topology: &Topology,
    scope: &NameScope,
    from: NodeIndex,
) -> Vec<Option<Route>> {
    let indices: BTreeMap<_, _> = topology
        .nodes
        .iter()
        .map(|known| &known.node)
        .zip(0..)
        .collect();
    let Some(start) = indices.get(&scope.nodes[from].name) else {
        return vec![None; scope.nodes.len()];
    };
    let routes = topology.router().routes(*start);
    let ends = scope.nodes.iter().map(|node| indices.get(&node.name));
    ends.map(|end| routes[*end?].clone()).collect()
}

/// Returns the paths whose routes differ between two states of the links.
pub(super) fn rerouted_paths(
    before: &Topology,
    after: &Topology,
    scope: &NameScope,
) -> Vec<NodePair> {
    let mut paths = Vec::new();
    for from in (0..scope.nodes.len()).filter(|_| before != after) {
        let [old, new] = [before, after].map(|topology| routes(topology, scope, from));
        paths.extend(
            scope
                .peers(from)
                .filter(|to| old[*to] != new[*to])
                .map(|to| (from, to)),
        );
    }
    paths
}
