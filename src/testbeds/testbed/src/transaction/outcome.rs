//! [`RuleEditOutcome`]: the result of a transaction.

use std::collections::{BTreeMap, BTreeSet};
use std::time::SystemTime;

use super::RuleEdit;
use super::draft::NodePair;
use longhaul_agent::intent::NodeIntent;
use longhaul_core::topology::{Node, NodeName};
use longhaul_core::units::Span;
use longhaul_network::intended::{
    NameScope, NetworkChanges, PathOverride, Regions, RuleChange, Rules,
};
use longhaul_shaping::{Row, Topology};

#[derive(Debug, Default)]
pub struct RuleEditOutcome {
    /// The nodes at the time of the change, to which `paths` and `intents` refer.
    pub nodes: Vec<Node>,
    /// All paths that the change selects, including those that it leaves as they were.
    pub paths: Vec<PathOverride>,
    /// Each node's intent before and after the change.
    pub intents: Vec<(NodeIntent, NodeIntent)>,
    /// The rules after the change.
    pub rules: Rules,
    /// The end of a temporary change.
    pub end: Option<SystemTime>,
    pub operations: usize,
    /// Says why a node has left netem, or how netem deviates from the new impairments.
    pub backend_note: Option<String>,
    /// The paths of a partition that `paths` omits, as one of their ends does not run.
    pub pending: Vec<[NodeName; 2]>,
    /// Known ways across a partition, other than its paths. After `heal` or
    /// `set --clear`, the rules that should have gone, but remain.
    pub leaks: Vec<String>,
    /// Describes the nodes and the traffic that the change does not reach.
    pub notes: Vec<String>,
    /// The nodes that have not got the change, each with the reason.
    pub missed: BTreeMap<NodeName, String>,
    /// The nodes that had no network before the change.
    pub undelayed: BTreeSet<NodeName>,
    /// The nodes whose current addresses no peer delayed before the change.
    pub readdressed: BTreeSet<NodeName>,
}

impl RuleEditOutcome {
    /// Returns the links before and after the change, if there are any.
    pub fn topologies(&self) -> Option<[&Topology; 2]> {
        self.intents.iter().find_map(|(before, now)| {
            let [before, now] = [before, now].map(|it| it.row().topology.as_deref());
            Some([before?, now?])
        })
    }

    /// Returns what the change has done to the network. `scope` is that of the testbed.
    pub fn changes(&self, scope: NameScope) -> NetworkChanges {
        // Members may have started or stopped since the testbed was connected.
        let scope = if scope.nodes == self.nodes {
            scope
        } else {
            NameScope::new(&self.nodes, &Regions::default())
        };
        let intents: (Vec<_>, Vec<_>) = self.intents.iter().map(|(a, b)| (a, b)).unzip();
        let [before, after] = <[_; 2]>::from(intents)
            .map(|intents| NodeIntent::network(&scope, intents).without_rule_list());
        NetworkChanges::between(&before, &after)
    }

    /// Returns `true` if the change has added or removed a `set` rule.
    pub fn has_other_overrides(&self) -> bool {
        let earlier = Rules::newest(self.intents.iter().map(|(before, _)| before.rules()));
        earlier.overrides() != self.rules.overrides()
    }

    /// Returns `true` if rules keep a link down that is up in the base.
    pub fn keeps_link_down(&self, link: &str) -> bool {
        let is_down = |row: &Row| {
            let mut hops = row.topology.iter().flat_map(|topology| &topology.hops);
            hops.any(|hop| hop.link == link && hop.is_failed)
        };
        let first = self.intents.first();
        first.is_some_and(|(_, now)| is_down(now.row()) && !is_down(now.base()))
    }

    /// Names the wider rules that a `set --clear` leaves on its `paths`. They are leaks if it has
    /// removed no other rule.
    pub(super) fn report_kept_rules(&mut self, edit: &RuleEdit<'_>, paths: &BTreeSet<NodePair>) {
        let Some(ports) = edit.change.and_then(|(change, _)| change.cleared_ports()) else {
            return;
        };
        let kept = self.rules.overrides_on(paths, &ports, &edit.scope);
        if !self.has_other_overrides() {
            let leaks = kept.iter();
            self.leaks
                .extend(leaks.map(|rule| format!("this names no whole rule; {rule}")));
        } else if ports.is_empty() {
            self.notes.extend(kept);
        }
    }

    /// Returns the change that lets routes converge, and the time until it is due.
    pub(crate) fn convergence(&self) -> Option<(Span, RuleChange)> {
        let links = self.rules.converging();
        let [_, topology] = self.topologies().filter(|_| !links.is_empty())?;
        Some((topology.convergence, RuleChange::Converge(links)))
    }

    /// Combines this change with the convergence of routes that followed it.
    pub(crate) fn followed_by(self, mut later: Self) -> Self {
        if self.nodes != later.nodes {
            return later;
        }
        let paths = self.paths.iter().chain(&later.paths);
        let paths: BTreeSet<NodePair> = paths.map(|path| (path.from, path.to)).collect();
        for ((before, _), (first, _)) in later.intents.iter_mut().zip(self.intents) {
            *before = first;
        }
        later.paths.clear();
        later.operations += self.operations;
        later.backend_note = self.backend_note.or(later.backend_note);
        later.selecting(&Vec::from_iter(paths))
    }

    /// Lists `paths` with their impairments before and after the change.
    #[must_use]
    pub fn selecting(mut self, paths: &[NodePair]) -> Self {
        for &(from, to) in paths {
            let (before, now) = &self.intents[from];
            let base = before.base();
            self.paths.push(PathOverride {
                from,
                to,
                before: before.row().current_intent(&self.nodes[to], base),
                now: now.row().current_intent(&self.nodes[to], base),
            });
        }
        self
    }
}
