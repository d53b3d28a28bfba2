//! The changes of `set --link`, and the links that result from them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::change::until_suffix;
use super::compaction::switches;
use super::evaluate::impair;
use super::{Expiry, effects, rule_text};
use crate::intended::resolved_rule::NodePair;
use crate::intended::shared_links::with_default_queue;
use crate::intended::{
    DelayChange, ImpairmentFileErrorKind, LinkSet, LinkState, NameScope, PathRule, SharedLinkError,
};
use longhaul_core::topology::NodeIndex;
use longhaul_core::units::Span;
use longhaul_shaping::{Hop, Route, Topology};

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct LinkRules {
    /// The changes of single links. Each failed link has one, whatever made it fail.
    changes: Vec<LinkSetting>,
    /// The changes that end by themselves, which apply on top of the others.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    temporary: Vec<(LinkSetting, Expiry)>,
    /// The links and ends that `set --fail` has named.
    #[serde(skip_serializing_if = "LinkSet::is_empty")]
    failures: LinkSet,
    /// The links whose routes have yet to converge, and whether they avoid them until then.
    converging: BTreeMap<String, bool>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct LinkSetting(#[serde(with = "rule_text")] PathRule);

impl LinkRules {
    pub(super) fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    pub(super) fn failed_ends(&self) -> impl Iterator<Item = &String> {
        self.failures.ends.iter()
    }

    pub(super) fn describe(&self) -> impl Iterator<Item = String> {
        let ends = self.failed_ends().map(|end| format!("node {end}: failed"));
        let links = self.all();
        ends.chain(links.map(|(rule, until)| format!("link {rule}{}", until_suffix(until))))
    }

    pub(super) fn all(&self) -> impl Iterator<Item = (&PathRule, Option<Expiry>)> {
        let lasting = self.changes.iter().map(|LinkSetting(rule)| (rule, None));
        let temporary = self.temporary.iter();
        lasting.chain(temporary.map(|(LinkSetting(rule), until)| (rule, Some(*until))))
    }

    pub(super) fn expiries(&self) -> impl Iterator<Item = Expiry> {
        self.temporary.iter().map(|(_, until)| *until)
    }

    /// Records a rule for a link that ends by itself.
    pub(super) fn set_until(
        &mut self,
        rule: &PathRule,
        until: Expiry,
        base: Option<&Topology>,
    ) -> Result<(), ImpairmentFileErrorKind> {
        self.clone().set(rule, base)?;
        let base = base.ok_or(SharedLinkError::NoLinks)?;
        let before = self.on(base);
        let mut fields = rule.clone();
        fields.0.state = None;
        if !fields.puts_back() {
            // The last end of an equal rule wins, but changes of the delay add up.
            if !is_relative(&fields) {
                self.changes.retain(|LinkSetting(old)| *old != fields);
                self.temporary
                    .retain(|(LinkSetting(old), _)| *old != fields);
            }
            self.temporary.push((LinkSetting(fields), until));
        }
        if let Some(state) = rule.state() {
            let named = rule.checked_links(base).map_err(|(_, problem)| problem)?;
            let hops = base.hops.iter().filter(|hop| named.contains(hop));
            self.failures.record(&named, LinkState::Up);
            for hop in hops.clone() {
                self.update_state(hop, false);
            }
            for link in hops.map(|hop| &hop.link).collect::<BTreeSet<_>>() {
                let rule = PathRule::everywhere().for_link(link, None, Some(state));
                self.temporary.push((LinkSetting(rule), until));
            }
        }
        self.hold_routes(&before, base);
        Ok(())
    }

    /// Removes the changes whose end `is_due`.
    pub(super) fn expire(&mut self, is_due: impl Fn(Expiry) -> bool, base: Option<&Topology>) {
        let before = base.map(|base| self.on(base));
        self.temporary.retain(|(_, until)| !is_due(*until));
        if let Some((before, base)) = before.zip(base) {
            self.hold_routes(&before, base);
        }
    }

    /// Returns the links with all changes, as far as `base` allows them.
    pub(super) fn on(&self, base: &Topology) -> Topology {
        self.part_on(base, |_| true)
    }

    /// Returns the links with only those changes whose positions in [`Self::all`] are selected.
    pub(super) fn part_on(&self, base: &Topology, is_selected: impl Fn(usize) -> bool) -> Topology {
        let mut topology = base.clone();
        for hop in &mut topology.hops {
            let rules = self
                .all()
                .enumerate()
                .filter_map(|(index, (rule, _))| is_selected(index).then_some(rule));
            let rules: Vec<&PathRule> = rules.filter(|rule| rule.selects(hop)).collect();
            if rules.is_empty() {
                continue;
            }
            let hop = Arc::make_mut(hop);
            if let Some(state) = rules.iter().rev().find_map(|rule| rule.state()) {
                hop.is_failed = state == LinkState::Failed;
                hop.is_avoided = hop.is_failed;
            }
            // A rule that 0.8.0 has stored may reset one direction.
            let since_reset = rules.rsplit(|rule| rule.puts_back()).take(1).flatten();
            let effects: Vec<_> = since_reset.flat_map(|rule| effects(rule)).collect();
            hop.impairment = with_default_queue(impair(hop.impairment.clone(), &effects));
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
        rule.on_link(&mut before.clone(), base, &mut self.failures)
            .map_err(|(_, problem)| problem)?;
        let mut fields = rule.clone();
        fields.0.state = None;
        if rule.puts_back() || !fields.puts_back() {
            self.changes
                .retain(|LinkSetting(old)| !replaces(&fields, old));
            // A lasting change would otherwise stay hidden beneath a temporary one.
            self.temporary
                .retain(|(LinkSetting(old), _)| !(replaces(&fields, old) || hides(old, &fields)));
            if !fields.puts_back() {
                self.changes.push(LinkSetting(fields));
            }
        }
        if rule.resulting_state().is_some() {
            let named = rule.checked_links(base).map_err(|(_, problem)| problem)?;
            for hop in base.hops.iter().filter(|hop| named.contains(hop)) {
                self.update_state(hop, rule.state().is_some());
            }
        }
        self.hold_routes(&before, base);
        Ok(())
    }

    /// Makes the rule for the state of a link in the base agree with the failures. A repair leaves
    /// a rule only if it `overrides_base`, and the base has failed the link.
    fn update_state(&mut self, hop: &Hop, overrides_base: bool) {
        self.temporary
            .retain(|(LinkSetting(old), _)| old.link() != Some(&hop.link) || old.state().is_none());
        self.changes.retain_mut(|LinkSetting(old)| {
            let had_state = old.link() == Some(&hop.link) && old.0.state.take().is_some();
            !(had_state && old.puts_back())
        });
        let state = if self.failures.contains(hop) {
            LinkState::Failed
        } else if overrides_base && hop.is_failed {
            LinkState::Up
        } else {
            return;
        };
        let rule = PathRule::everywhere().for_link(&hop.link, None, Some(state));
        self.changes.push(LinkSetting(rule));
    }

    /// Removes all changes.
    pub(super) fn reset(&mut self, base: &Topology) {
        let before = self.on(base);
        self.changes.clear();
        self.temporary.clear();
        self.failures = LinkSet::default();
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

/// Returns `true` if `upper` sets a field of the same link as `lower`.
fn hides(upper: &PathRule, lower: &PathRule) -> bool {
    let mut fields = upper.0.fields();
    upper.link() == lower.link() && fields.any(|field| lower.0.fields().any(|other| other == field))
}

fn is_relative(rule: &PathRule) -> bool {
    (rule.0.delay).is_some_and(|delay| !matches!(delay.value.0, DelayChange::To(_)))
}

/// Returns `true` if `old` has no effect once `new` follows it.
fn replaces(new: &PathRule, old: &PathRule) -> bool {
    let covers = new.link() == old.link()
        && new
            .link_start()
            .is_none_or(|start| old.link_start() == Some(start));
    let has_same_fields = old.0.fields().eq(new.0.fields())
        && old.state().is_none()
        && switches(&old.0) == switches(&new.0);
    // Either direction names a rule for both.
    let is_named = new.link() == old.link() && old.link_start().is_none() && old.state().is_none();
    (covers || is_named) && new.puts_back() || covers && has_same_fields && !is_relative(new)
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
