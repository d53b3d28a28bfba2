//! Notes on links that make a path differ from what its own settings suggest.

use super::import::ImportedLinks;
use crate::intended::resolved_rule::NodePair;
use crate::intended::setting_warnings::describe_paths;
use crate::intended::{DelayChange, IntendedNetwork, PathRule};
use longhaul_core::message::Message;
use longhaul_core::topology::NodeName;
use longhaul_core::units::Delay;
use longhaul_shaping::{Hop, Impairment, Route};

/// Returns notes on those `paths` whose delay adds to that of their links, and on those whose rate
/// a link undercuts.
pub fn link_notes<'a>(
    names: &[NodeName],
    paths: impl IntoIterator<Item = (NodePair, &'a Impairment)>,
) -> Vec<Message> {
    link_remarks(names, paths)
        .into_iter()
        .map(Message::note)
        .collect()
}

fn link_remarks<'a>(
    names: &[NodeName],
    paths: impl IntoIterator<Item = (NodePair, &'a Impairment)>,
) -> Vec<String> {
    let mut sums = Vec::new();
    let mut limited = Vec::new();
    for (ends, path) in paths {
        let links = path.fixed_delay();
        if links != Delay::ZERO && path.delay > links {
            sums.push((ends, path));
        }
        let slowest = path.route.as_ref().and_then(slowest_link);
        if let Some((rate, link)) = path.rate.zip(slowest)
            && link.impairment.rate.is_some_and(|limit| limit < rate)
        {
            limited.push((ends, (rate, link)));
        }
    }
    let sum = sums.first().map(|(_, path)| {
        let links = path.fixed_delay();
        let own = Delay::from_nanos(path.delay.as_nanos() - links.as_nanos());
        format!(
            "a path's delay adds to that of its links on {}: {own} + {links} = {}",
            describe_paths(names, &ends_of(&sums)),
            path.delay
        )
    });
    let limit = limited
        .first()
        .map(|(_, (rate, link))| limit_note(&rate.to_string(), link, names, &ends_of(&limited)));
    sum.into_iter().chain(limit).collect()
}

fn ends_of<T>(paths: &[(NodePair, T)]) -> Vec<NodePair> {
    paths.iter().map(|(ends, _)| *ends).collect()
}

pub(super) fn slowest_link(route: &Route) -> Option<&Hop> {
    let limits = route
        .hops
        .iter()
        .filter(|hop| hop.impairment.rate.is_some());
    limits
        .min_by_key(|hop| hop.impairment.rate)
        .map(|hop| &**hop)
}

pub(super) fn limit_note(rate: &str, link: &Hop, names: &[NodeName], paths: &[NodePair]) -> String {
    let limit = link.impairment.rate.map(|limit| limit.to_string());
    format!(
        "`rate: {rate}` is not reached on {}, as link `{}` has a rate of {}; change the link",
        describe_paths(names, paths),
        link.link,
        limit.unwrap_or_default()
    )
}

impl IntendedNetwork {
    /// Returns notes if links keep `paths` from having the delay or rate that `rule` has just set.
    pub fn notes_on_rule(&self, rule: &PathRule, paths: &[NodePair]) -> Vec<String> {
        let delay = rule.0.delay.as_ref().map(|at| at.value.0);
        let is_absolute = matches!(delay, Some(DelayChange::To(_))) || rule.0.rate.is_some();
        if !is_absolute || rule.link().is_some() {
            return Vec::new();
        }
        let mut changed = Vec::new();
        for ends in paths {
            if let Some(path) = self.paths.get(ends) {
                changed.push((*ends, &path.all));
                changed.extend(path.ports.iter().map(|(_, service)| (*ends, service)));
            }
        }
        link_remarks(self.matrix.names(), changed)
    }

    pub(in crate::intended) fn notes_on_links(&self) -> Vec<String> {
        if self
            .imported
            .as_ref()
            .is_some_and(ImportedLinks::may_limit_rules)
        {
            return self.clone().for_lab().notes_on_links();
        }
        let paths = self.paths.iter().map(|(ends, path)| (*ends, &path.all));
        let mut notes = link_remarks(self.matrix.names(), paths);
        notes.extend(self.link_provenance.lifted_rate.clone());
        notes.extend(self.equal_routes_note());
        notes
    }

    fn equal_routes_note(&self) -> Option<String> {
        let router = self.own_or_imported_links()?.router();
        let mut paths = Vec::new();
        for from in 0..self.matrix.len() {
            paths.extend(
                router
                    .with_equal_routes(from)
                    .into_iter()
                    .map(|to| (from, to)),
            );
        }
        (!paths.is_empty()).then(|| {
            format!(
                "several routes are equally good for {}; all packets take the first in the \
                 file, and the others carry them only after a failure",
                describe_paths(self.matrix.names(), &paths)
            )
        })
    }
}
