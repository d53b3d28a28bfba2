//! The links of a network: from `links:` or from another tool's topology, and their effect on
//! paths.

mod error;
mod file_syntax;
mod import;
mod link_changes;
mod link_set;
mod notes;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;

pub(crate) use self::error::SharedLinkError;
pub(super) use self::file_syntax::{LinkDocument, RoutingDocument, topology_of};
pub(super) use self::import::ImportedLinks;
pub use self::link_changes::LinkState;
pub(crate) use self::link_changes::{converge, with_default_queue};
pub(crate) use self::link_set::LinkSet;
pub use self::notes::link_notes;
use super::resolved_rule::NodePair;
use super::{ImpairmentFileErrorKind, IntendedNetwork};
use longhaul_core::message::Message;
use longhaul_core::topology::{NodeIndex, NodeName};
use longhaul_shaping::{Impairment, LossModel, PathImpairments, Topology};

const UNSHARED_NOTE: &str = "each path gets the full rate of its slowest link; link rates are shared only in labs, \
     and not with --unshared";

/// The settings of links that their impairments do not show.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct LinkProvenance {
    /// The bursts of each link and sending end with a `burstLength`, even if it loses nothing yet.
    pub(crate) bursts: BTreeMap<(String, String), LossModel>,
    /// A note on paths whose rule removes a rate that their imported links keep.
    pub(super) lifted_rate: Option<String>,
}

impl IntendedNetwork {
    /// Returns the links that the routes of the paths cross.
    pub fn topology(&self) -> Option<&Arc<Topology>> {
        self.topology.as_ref()
    }

    /// Prepares the network for a lab, which routes the paths of an imported topology over its
    /// links as it does those of `links:`.
    #[must_use]
    pub fn for_lab(mut self) -> Self {
        if let Some(imported) = self
            .imported
            .take()
            .filter(|imported| !imported.is_unshared)
        {
            imported.attach_to(&mut self);
        }
        self
    }

    /// Gives each path the rate of its slowest link for itself.
    #[must_use]
    pub fn unshared(mut self) -> Self {
        if let Some(imported) = &mut self.imported {
            imported.is_unshared = true;
        }
        if let Some(topology) = &mut self.topology {
            Arc::make_mut(topology).is_unshared = true;
            self.map_paths(|mut path| {
                if let Some(route) = &mut path.route {
                    route.is_shared = false;
                }
                path
            });
        }
        self
    }

    fn own_or_imported_links(&self) -> Option<&Topology> {
        let imported = self.imported.as_ref().map(|links| &links.topology);
        self.topology.as_deref().or(imported)
    }

    /// Returns `true` if the file has links, or imports them.
    pub fn has_links(&self) -> bool {
        self.own_or_imported_links().is_some()
    }

    /// Returns `true` if paths share the rates of their links.
    pub fn shares_links(&self) -> bool {
        self.topology.as_deref().is_some_and(Topology::is_shared)
    }

    /// Returns `true` if paths compete for the rates of links, which only a lab can emulate.
    pub fn needs_shared_links(&self) -> bool {
        match &self.imported {
            Some(imported) => imported.is_contended(),
            None => {
                self.shares_links() && self.topology.as_deref().is_some_and(Topology::has_rates)
            }
        }
    }

    /// Replaces the links. The caller ensures that the paths agree with them.
    #[must_use]
    pub fn with_topology(self, topology: Option<Arc<Topology>>) -> Self {
        Self { topology, ..self }
    }

    /// Returns a note if links have rates that their paths do not share.
    pub fn unshared_note(&self) -> Option<Message> {
        self.unshared_remark().map(Message::note)
    }

    pub(super) fn unshared_remark(&self) -> Option<String> {
        if let Some(imported) = &self.imported {
            return imported.note();
        }
        let topology = self.topology.as_ref()?;
        (topology.has_rates() && !topology.is_shared()).then(|| UNSHARED_NOTE.to_owned())
    }

    /// Routes all paths over `topology`, and returns those that change.
    pub(super) fn reroute(
        &mut self,
        topology: Topology,
    ) -> Result<Vec<NodePair>, ImpairmentFileErrorKind> {
        let n = self.matrix.len();
        let mut delays = self.matrix.delays().to_vec();
        let mut changed = Vec::new();
        let router = topology.router();
        for from in 0..n {
            for (to, route) in router.routes(from).iter().enumerate() {
                let before = self.path_intent(from, to);
                if before.all.route != *route {
                    let after = before.rerouted(route.as_ref());
                    delays[from * n + to] = after.all.delay;
                    self.paths.insert((from, to), after);
                    changed.push((from, to));
                }
            }
        }
        self.set_matrix(delays)?;
        self.topology = Some(Arc::new(topology));
        Ok(changed)
    }

    /// Keeps the links that routes avoid as they are in `previous`, until they converge. Returns
    /// the paths that differ from those of `previous`.
    pub fn keep_routes_of(
        &mut self,
        previous: &Self,
    ) -> Result<Vec<NodePair>, ImpairmentFileErrorKind> {
        if let Some((now, before)) = self.topology.as_deref().zip(previous.topology.as_deref())
            && now.convergence.as_nanos() > 0
        {
            let mut topology = now.clone();
            for (hop, before) in topology.hops.iter_mut().zip(&before.hops) {
                Arc::make_mut(hop).is_avoided = before.is_avoided;
            }
            self.reroute(topology)?;
        }
        let paths = self.matrix.paths();
        Ok(paths
            .filter(|(from, to)| self.path_intent(*from, *to) != previous.path_intent(*from, *to))
            .collect())
    }

    /// Makes the routes take notice of the state of the link `name`. Returns the paths that change.
    pub fn converge(&mut self, name: &str) -> Result<Vec<NodePair>, ImpairmentFileErrorKind> {
        let Some(mut topology) = self.topology.as_deref().cloned() else {
            return Ok(Vec::new());
        };
        converge(&mut topology, name);
        self.reroute(topology)
    }

    /// Takes over the links of `old`, for nodes that each take the place of one of its nodes.
    pub(super) fn inherit_links(&mut self, old: &Self, places: &[NodeIndex]) {
        let names = self.matrix.names().iter().cloned();
        let nodes: Vec<(NodeName, NodeIndex)> = names.zip(places.iter().copied()).collect();
        self.link_provenance = old.link_provenance.clone();
        let topology = old.topology.as_ref();
        self.topology = topology.map(|topology| Arc::new(topology.for_nodes(nodes.clone())));
        self.imported = old
            .imported
            .as_ref()
            .map(|imported| imported.for_nodes(nodes));
    }

    fn map_paths(&mut self, change: impl Fn(Impairment) -> Impairment) {
        for intent in self.paths.values_mut() {
            *intent = PathImpairments::map(std::mem::take(intent), &change);
        }
    }
}
