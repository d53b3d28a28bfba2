//! Finds the paths that each change of a link affects. Performs no I/O.

use std::collections::{BTreeMap, BTreeSet};

use super::affected_services::{AffectedServices, Treatment, blocks};
use super::{ActiveFault, FaultCommand, NameScope, NodePair, Rules, link_rules};
use crate::intended::PathRule;
use longhaul_shaping::{Route, Row, Topology};

type Routes = BTreeMap<NodePair, Route>;

impl Rules {
    /// Returns the changes of links. They affect the paths that use the link, and those that they
    /// divert. The `current` rows have all rules but partitions.
    pub(super) fn link_faults(
        &self,
        scope: &NameScope,
        base: &[Row],
        current: &[Row],
    ) -> Vec<ActiveFault> {
        let base = base.iter().find_map(|row| row.topology.as_deref());
        let Some(base) = base.filter(|_| !self.links.is_empty()) else {
            return Vec::new();
        };
        let (unchanged, now) = (self.links.part_on(base, |_| false), self.links.on(base));
        let [base_routes, routes] = [base, &now].map(|topology| all_routes(topology, scope));
        let mut faults = Vec::new();
        for (index, (rule, until)) in self.links.all().enumerate() {
            let alone = self.links.part_on(base, |other| other == index);
            if alone.hops == unchanged.hops {
                continue;
            }
            let is_replaced = self.links.part_on(base, |other| other >= index).hops
                == self.links.part_on(base, |other| other > index).hops;
            let is_idle = rule.state().is_none()
                && now
                    .hops
                    .iter()
                    .all(|hop| hop.is_failed || !rule.selects(hop));
            let mut paths = BTreeSet::new();
            if !is_replaced && !is_idle {
                // Only the cause of the first total loss has an effect.
                let causes_loss = alone
                    .hops
                    .iter()
                    .zip(&base.hops)
                    .any(|(changed, hop)| blocks(changed) && !blocks(hop));
                for (path, route) in &routes {
                    let is_affected = match route.hops.iter().find(|hop| blocks(hop)) {
                        Some(hop) => causes_loss && rule.selects(hop),
                        None => route.hops.iter().any(|hop| rule.selects(hop)),
                    };
                    if is_affected {
                        paths.insert(*path);
                    }
                }
                if rule.state().is_some() || rule.0.delay.is_some() {
                    let without = self.links.part_on(base, |other| other != index);
                    paths.extend(diverted(&all_routes(&without, scope), &routes));
                    // Several changes may each suffice to divert a path.
                    let sufficient = diverted(&base_routes, &all_routes(&alone, scope));
                    paths.extend(sufficient.intersection(&diverted(&base_routes, &routes)));
                }
            }
            let paths = paths.into_iter().map(|(from, to): NodePair| {
                let services =
                    AffectedServices::select(&current[from], &scope.nodes[to], |_, treatment| {
                        matches!(treatment, Treatment::Carried | Treatment::Blocked)
                    });
                ((from, to), services)
            });
            faults.push(ActiveFault {
                command: FaultCommand::Set,
                key: format!("{rule} {until:?}"),
                target: self.link_target(rule, base),
                effect: None,
                paths: paths.collect(),
                only: Vec::new(),
                until: None,
            });
        }
        faults
    }

    /// Describes a change. The links that are down because of one node make one fault.
    fn link_target(&self, rule: &PathRule, base: &Topology) -> String {
        let failed_end = self.failed_ends().find(|end| {
            rule.state().is_some()
                && base
                    .hops
                    .iter()
                    .any(|hop| rule.selects(hop) && hop.from == **end)
        });
        failed_end.map_or_else(
            || format!("link {rule}"),
            |end| format!("node {end}: failed"),
        )
    }
}

fn all_routes(topology: &Topology, scope: &NameScope) -> Routes {
    let mut routes = Routes::new();
    for from in 0..scope.nodes.len() {
        let own = link_rules::routes(topology, scope, from)
            .into_iter()
            .enumerate();
        routes.extend(own.filter_map(|(to, route)| Some(((from, to), route?))));
    }
    routes
}

/// Returns the paths that cross other links in `after`. Both have the same paths.
fn diverted(before: &Routes, after: &Routes) -> BTreeSet<NodePair> {
    before
        .iter()
        .zip(after.values())
        .filter(|((_, old), new)| link_names(old).ne(link_names(new)))
        .map(|((path, _), _)| *path)
        .collect()
}

fn link_names(route: &Route) -> impl Iterator<Item = &String> {
    route.hops.iter().map(|hop| &hop.link)
}
