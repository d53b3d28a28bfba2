//! The links of another tool's topology.
//!
//! Such a file is read into paths that each have the combined impairments of their links, and the
//! rules of an impairment file apply to those. Only a lab moves the impairments back to the links.

use std::collections::HashMap;
use std::sync::Arc;

use super::notes::{limit_note, slowest_link};
use super::{RoutingDocument, SharedLinkError};
use crate::intended::IntendedNetwork;
use crate::intended::error::LocatedFileError;
use crate::intended::from_topology::impairment;
use longhaul_core::topology::{NodeIndex, NodeName};
use longhaul_core::units::Span;
use longhaul_core::yaml::Located;
use longhaul_formats::LinkGraph;
use longhaul_formats::topology::JitterShape;
use longhaul_shaping::{
    CorrelatedProbability, Hop, Impairment, Jitter, LossModel, NodeAttachment, QueueConfig,
    Topology,
};

#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::intended) struct ImportedLinks {
    pub(super) topology: Topology,
    /// The description of the links that carry too much if their paths do not share them.
    remark: Option<String>,
    /// True if a lab, too, keeps the paths as they are.
    pub(super) is_unshared: bool,
    /// True if rules or tables may have changed the rates that the paths had from their links.
    has_rate_rules: bool,
}

/// The effects that can move from the paths to their links.
#[derive(Debug, Clone, Copy)]
struct PerLinkImpairments {
    jitter: bool,
    loss: bool,
    corrupt: bool,
}

impl IntendedNetwork {
    /// Remembers the links from which the paths were computed.
    #[must_use]
    pub fn with_imported_links(mut self, graph: Option<&LinkGraph>) -> Self {
        let Some(graph) = graph else { return self };
        if let Some(remark) = &graph.unshared_remark {
            self.matrix.withdraw_remark(remark);
        }
        let nodes = self.matrix.names().iter().map(|node| NodeAttachment {
            node: node.clone(),
            end: Some(node.to_string()),
        });
        self.imported = Some(ImportedLinks {
            topology: Topology {
                hops: hops(graph),
                nodes: nodes.collect(),
                metric: graph.metric,
                convergence: Span::ZERO,
                is_imported: true,
                is_unshared: false,
            },
            remark: graph.unshared_remark.clone(),
            is_unshared: false,
            has_rate_rules: false,
        });
        self
    }

    /// Applies the settings of an impairment file without links of its own to the imported ones.
    pub(in crate::intended) fn configure_imported_links(
        &mut self,
        routing: Option<&Located<RoutingDocument>>,
        has_rate_rules: bool,
    ) -> Result<(), LocatedFileError> {
        if let Some(imported) = &mut self.imported {
            imported.has_rate_rules = has_rate_rules;
        }
        let Some(Located { value, spot }) = routing.filter(|_| self.topology.is_none()) else {
            return Ok(());
        };
        let Some(ImportedLinks { topology, .. }) = &mut self.imported else {
            return Err((*spot, SharedLinkError::WithoutLinks("routing").into()));
        };
        if value.by.is_some_and(|metric| metric != topology.metric) {
            return Err((*spot, SharedLinkError::ImportedMetric.into()));
        }
        topology.convergence = value.convergence();
        Ok(())
    }
}

/// Names each link after its ends, as in `a-b`, and further ones between the same ends `a-b-2`.
fn hops(graph: &LinkGraph) -> Vec<Arc<Hop>> {
    let shape = if graph.is_jitter_normal {
        JitterShape::Normal
    } else {
        JitterShape::Uniform
    };
    let mut counts: HashMap<(NodeIndex, NodeIndex), usize> = HashMap::new();
    // The ends that have each name, as names of nodes may contain hyphens too.
    let mut owners = HashMap::new();
    let hops = graph.links.iter().map(|&(from, to, effects)| {
        let parallel = counts.entry((from, to)).or_default();
        *parallel += 1;
        let owner = (from.min(to), from.max(to), *parallel);
        let stem = format!("{}-{}", graph.names[owner.0], graph.names[owner.1]);
        let mut link = stem.clone();
        let mut number = 1;
        while *owners.entry(link.clone()).or_insert(owner) != owner {
            number += 1;
            link = format!("{stem}-{number}");
        }
        Arc::new(Hop {
            link,
            from: graph.names[from].to_string(),
            to: graph.names[to].to_string(),
            impairment: impairment(effects, shape),
            is_failed: false,
            is_avoided: false,
        })
    });
    hops.collect()
}

impl ImportedLinks {
    /// Returns `true` if paths are to share a link that they can overload.
    pub(super) fn is_contended(&self) -> bool {
        !self.is_unshared && self.remark.is_some()
    }

    pub(super) fn note(&self) -> Option<String> {
        let place = if self.is_unshared {
            ""
        } else {
            "outside a lab, "
        };
        Some(format!("{place}{}", self.remark.as_ref()?))
    }

    pub(super) fn for_nodes(&self, nodes: Vec<(NodeName, NodeIndex)>) -> Self {
        Self {
            topology: self.topology.for_nodes(nodes),
            remark: self.remark.clone(),
            ..*self
        }
    }

    /// Returns `true` if the links of a lab may be slower than what rules give to their paths.
    pub(super) fn may_limit_rules(&self) -> bool {
        self.has_rate_rules && !self.is_unshared && self.topology.has_rates()
    }

    /// Gives the paths of `intended` their routes, in place of what they had from their links.
    pub(super) fn attach_to(self, intended: &mut IntendedNetwork) {
        let mut topology = self.topology;
        let movable = movable(&topology, intended);
        let default_queue = intended.default_queue;
        for hop in topology.hops.iter_mut().map(Arc::make_mut) {
            let link = &mut hop.impairment;
            link.queue = link
                .rate
                .map(|_| default_queue.unwrap_or(QueueConfig::DEFAULT));
            movable.remove_from(link, false);
        }
        topology.seed(intended.paths.values().find_map(|path| path.all.seed));
        let mut lifted = Vec::new();
        let mut first_lifted = None;
        let router = topology.router();
        for from in 0..intended.matrix.len() {
            for (to, route) in router.routes(from).into_iter().enumerate() {
                let Some(route) = route.filter(|route| !route.is_broken()) else {
                    continue;
                };
                let link = slowest_link(&route);
                let slowest = link.and_then(|link| link.impairment.rate);
                if let Some(link) = link.filter(|_| intended.impairment(from, to).rate.is_none()) {
                    lifted.push((from, to));
                    first_lifted.get_or_insert_with(|| link.clone());
                }
                let intent = intended.path_intent(from, to).map(|mut path| {
                    movable.remove_from(&mut path, true);
                    if path.rate == slowest
                        && path.queue.is_none_or(|own| Some(own) == default_queue)
                    {
                        path.rate = None;
                        path.queue = None;
                    }
                    path.route = Some(route.clone());
                    path
                });
                intended.paths.insert((from, to), intent);
            }
        }
        intended.link_provenance.lifted_rate =
            first_lifted.map(|link| limit_note("none", &link, intended.matrix.names(), &lifted));
        intended.topology = Some(Arc::new(topology));
    }
}

/// Finds the effects that no rule has changed on any path. The others stay with the paths.
fn movable(topology: &Topology, intended: &IntendedNetwork) -> PerLinkImpairments {
    let mut movable = PerLinkImpairments {
        jitter: true,
        loss: true,
        corrupt: true,
    };
    let router = topology.router();
    for from in 0..intended.matrix.len() {
        for (to, route) in router.routes(from).into_iter().enumerate() {
            let Some(route) = route.filter(|route| !route.is_broken()) else {
                continue;
            };
            let links = Impairment::default().rerouted(Some(route)).collapsed();
            let intent = intended.path_intent(from, to);
            for path in intent.ports.iter().map(|(_, own)| own).chain([&intent.all]) {
                movable.jitter &= path.jitter == links.jitter && path.keep_order != Some(true);
                movable.loss &= path.loss == links.loss;
                movable.corrupt &= path.corrupt == links.corrupt;
            }
        }
    }
    movable
}

impl PerLinkImpairments {
    /// Removes the effects that move if `moved` is set, and else those that do not.
    fn remove_from(self, impairment: &mut Impairment, moved: bool) {
        if self.jitter == moved {
            impairment.jitter = Jitter::default();
        }
        if self.loss == moved {
            impairment.loss = LossModel::None;
        }
        if self.corrupt == moved {
            impairment.corrupt = CorrelatedProbability::default();
        }
    }
}
