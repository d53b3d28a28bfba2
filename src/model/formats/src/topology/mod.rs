//! Reads other emulators' topologies and combines their links' delay, jitter, loss and rate into
//! end-to-end paths.

mod containerlab;
mod error;
mod kollaps;

use std::collections::{BTreeSet, HashMap};

pub use crate::routes::LinkEffects;
pub use containerlab::recognises as is_containerlab;
pub(crate) use error::TopologyProblem;
pub use kollaps::{TopologySchedule, TopologyStep, parse_schedule};

use super::error::{Problem, ReadError};
use super::format_types::DetectedFormat;
use super::graph::GraphProblem;
use super::imported_network::{ImportScope, ImportedNetwork, NonDelayImpairments};
use super::interpretation_notes::{drop_rates, is_quantity};
use super::read_options::ReadOptions;
use super::routes::{self, DirectedLink, LinkGraph, Routes, Routing};
use longhaul_core::text_decoding;
use longhaul_core::topology::{NodeIndex, NodeName};
use longhaul_core::units::{Probability, Span};
use longhaul_matrix::{DelayMatrix, Metadata};

/// Maximum number of nodes in a topology, including bridges.
pub const MAX_VERTICES: usize = 2_048;

/// An error and its line number, which is 0 if the error concerns the whole file.
type ErrorAtLine = (u64, Problem);

/// A topology as read from a file.
#[derive(Debug, Default)]
struct Topology {
    /// The hosts, which become the matrix nodes, followed by the bridges.
    names: Vec<NodeName>,
    /// Number of hosts.
    hosts: usize,
    links: Vec<Link>,
    jitter: JitterShape,
    routing: Routing,
    /// The lowest MTU of a link and its line, if a lab would let larger packets pass.
    small_mtu: Option<(u32, u64)>,
    comments: Vec<String>,
    remarks: Vec<String>,
}

/// A link in one direction.
#[derive(Debug, Clone, Copy)]
struct Link {
    from: NodeIndex,
    to: NodeIndex,
    effects: LinkEffects,
    line: u64,
}

/// Distribution of the jitter of a topology's links.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum JitterShape {
    #[default]
    Uniform,
    Normal,
}

/// The end-to-end delay, jitter, loss and rate of all paths in a topology.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TopologyPaths {
    pub matrix: DelayMatrix,
    /// The delay, jitter, loss and rate of each path in row-major order; the delays equal those in
    /// `matrix`.
    pub effects: Vec<LinkEffects>,
    pub jitter: JitterShape,
}

pub(super) const CONTAINERLAB: DetectedFormat = DetectedFormat {
    recognises: containerlab::recognises,
    parse: |file, text, options, scope| import(file, containerlab::parse(text), options, scope),
};

pub(super) const KOLLAPS: DetectedFormat = DetectedFormat {
    recognises: kollaps::recognises,
    parse: |file, text, options, scope| import(file, kollaps::parse(text), options, scope),
};

/// Parses a topology, including the jitter, loss and rate of its links. Returns `None` for other
/// formats. Also returns the links, unless there are too many.
pub fn parse_topology(
    file: &str,
    bytes: &[u8],
    options: ReadOptions,
) -> Result<Option<(TopologyPaths, Option<LinkGraph>)>, ReadError> {
    let Ok(text) = text_decoding::decode(bytes) else {
        return Ok(None);
    };
    let topology = if containerlab::recognises(&text) {
        containerlab::parse(&text)
    } else if kollaps::recognises(&text) {
        kollaps::parse(&text)
    } else {
        return Ok(None);
    };
    check(options).map_err(|problem| error(file, (0, problem)))?;
    topology
        .and_then(|topology| {
            let routes = topology.routes();
            Ok((topology.paths(&routes)?, topology.graph(&routes)))
        })
        .map(Some)
        .map_err(|failure| error(file, failure))
}

fn import(
    file: &str,
    topology: Result<Topology, ErrorAtLine>,
    options: ReadOptions,
    scope: ImportScope,
) -> Result<ImportedNetwork, ReadError> {
    check(options).map_err(|problem| error(file, (0, problem)))?;
    topology
        .and_then(|topology| match scope {
            ImportScope::Delays => topology.delays(options).map(ImportedNetwork::from),
            ImportScope::All => topology.import(),
        })
        .map_err(|failure| error(file, failure))
}

fn non_zero<T: Default + PartialEq>(value: T) -> Option<T> {
    (value != T::default()).then_some(value)
}

/// Rejects read options that do not apply. The delays in a topology are always one-way, have units,
/// and name both endpoints.
fn check(options: ReadOptions) -> Result<(), Problem> {
    if options.rows.is_some() {
        return Err(Problem::NoRows);
    }
    if options.split_rtt.is_some() {
        return Err(GraphProblem::OneWay.into());
    }
    if options.latency_unit.is_some() {
        return Err(GraphProblem::UnitUnused.into());
    }
    Ok(())
}

fn error(file: &str, (line, problem): ErrorAtLine) -> ReadError {
    ReadError::at_line(file, line, problem)
}

/// Returns a note listing the ignored parts of a file that may have been intended as link settings.
fn unread_note(parts: BTreeSet<String>) -> Option<String> {
    const MAX_PARTS: usize = 8;
    let count = parts.len();
    let mut parts: Vec<String> = parts.into_iter().take(MAX_PARTS).collect();
    if count > MAX_PARTS {
        parts.push(format!("and {} more", count - MAX_PARTS));
    }
    (count > 0).then(|| {
        format!(
            "ignored settings, which have no effect on links: {}",
            parts.join(", ")
        )
    })
}

impl Topology {
    /// Returns only the delays. Rates are dropped with a note, and other impairments are an error
    /// unless `ignore_unsupported` is set.
    fn delays(&self, options: ReadOptions) -> Result<DelayMatrix, ErrorAtLine> {
        let unsupported = self
            .links
            .iter()
            .find_map(|link| Some((link.line, link.effects.beyond_delay()?)));
        let has_unsupported = unsupported.is_some();
        if let Some((line, what)) = unsupported.filter(|_| !options.ignore_unsupported) {
            return Err((line, TopologyProblem::BeyondDelay(what).into()));
        }
        let routes = self.routes();
        if let Some(path) = self.unreachable(&routes).first() {
            return Err(self.no_route(*path));
        }
        let mut matrix = self.matrix(&routes)?;
        if has_unsupported {
            let comment = "dropped: jitter, loss and corruption of links";
            matrix.metadata.comments.push(comment.to_owned());
        }
        if self.links.iter().any(|link| link.effects.rate.is_some()) {
            drop_rates(&mut matrix, "link rates");
        }
        Ok(matrix)
    }

    fn import(&self) -> Result<ImportedNetwork, ErrorAtLine> {
        let routes = self.routes();
        Ok(ImportedNetwork {
            matrix: self.paths(&routes)?.matrix,
            impairments: NonDelayImpairments {
                jitter: routes.grid(self.hosts, |effects| non_zero(effects.jitter)),
                is_jitter_deviation: self.jitter == JitterShape::Normal,
                is_jitter_independent: true,
                loss: routes.grid(self.hosts, |effects| non_zero(effects.loss)),
                corrupt: routes.grid(self.hosts, |effects| non_zero(effects.corrupt)),
                rate: routes.grid(self.hosts, |effects| effects.rate),
                unreachable: self.unreachable(&routes),
                links: self.graph(&routes),
                ..NonDelayImpairments::default()
            },
        })
    }

    /// Builds the paths of a topology that does not change.
    fn paths(&self, routes: &Routes) -> Result<TopologyPaths, ErrorAtLine> {
        if let Some((mtu, line)) = self.small_mtu {
            return Err((line, TopologyProblem::SmallMtu(mtu).into()));
        }
        let note = self.check_components(&self.unreachable(routes))?;
        let mut paths = self.resolved(routes)?;
        if let Some(note) = note {
            paths.matrix.remark(note);
        }
        Ok(paths)
    }

    fn unreachable(&self, routes: &Routes) -> BTreeSet<(NodeIndex, NodeIndex)> {
        (0..routes.effects.len())
            .filter(|index| routes.effects[*index].is_none())
            .map(|index| (index / self.hosts, index % self.hosts))
            .collect()
    }

    /// Returns a note if the topology has separate components. Fails on a host without links and on
    /// a route without a way back, which suggest a missing link.
    fn check_components(
        &self,
        unreachable: &BTreeSet<(NodeIndex, NodeIndex)>,
    ) -> Result<Option<String>, ErrorAtLine> {
        let linked: BTreeSet<NodeIndex> = self.links.iter().map(|link| link.to).collect();
        let mistake = unreachable
            .iter()
            .find(|(from, to)| !linked.contains(to) || !unreachable.contains(&(*to, *from)));
        if let Some(path) = mistake {
            return Err(self.no_route(*path));
        }
        Ok(unreachable.first().map(|(from, to)| {
            format!(
                "the topology has disconnected parts; the {} paths between them, such as {} → {}, \
                 lose all packets",
                unreachable.len(),
                self.names[*from],
                self.names[*to]
            )
        }))
    }

    fn no_route(&self, (from, to): (NodeIndex, NodeIndex)) -> ErrorAtLine {
        let from = self.names[from].clone();
        let to = self.names[to].clone();
        (0, GraphProblem::NoWay { from, to }.into())
    }

    fn routes(&self) -> Routes {
        routes::between(
            &self.directed_links(),
            [self.names.len(), self.hosts],
            self.routing,
        )
    }

    fn directed_links(&self) -> Vec<DirectedLink> {
        self.links
            .iter()
            .map(|link| (link.from, link.to, link.effects))
            .collect()
    }

    fn graph(&self, routes: &Routes) -> Option<LinkGraph> {
        Some(LinkGraph {
            is_jitter_normal: self.jitter == JitterShape::Normal,
            unshared_remark: routes.link_loads.note(&self.names),
            ..LinkGraph::new(&self.names, &self.directed_links(), self.routing)?
        })
    }

    /// Builds the paths from their routes. A path without a route has 100% loss.
    fn resolved(&self, routes: &Routes) -> Result<TopologyPaths, ErrorAtLine> {
        let mut matrix = self.matrix(routes)?;
        if let Some(note) = routes.link_loads.note(&self.names) {
            matrix.remark(note);
        }
        Ok(TopologyPaths {
            matrix,
            effects: routes.effects_or_cut().collect(),
            jitter: self.jitter,
        })
    }

    fn matrix(&self, routes: &Routes) -> Result<DelayMatrix, ErrorAtLine> {
        let delays = routes
            .effects_or_cut()
            .map(|effects| effects.delay)
            .collect();
        let names = self.names[..self.hosts].to_vec();
        let mut matrix = DelayMatrix::new(names, delays).map_err(|error| (0, error.into()))?;
        matrix.metadata = Metadata {
            comments: self.comments.clone(),
            ..Metadata::default()
        };
        for remark in &self.remarks {
            matrix.remark(remark.clone());
        }
        if let Some((from, to)) = routes.ambiguous {
            matrix.remark(format!(
                "several routes from {} to {} have the same hop count but different delays; using \
                 the lowest delay",
                self.names[from], self.names[to]
            ));
        }
        Ok(matrix)
    }
}

/// The unique node names of a topology, with their indices.
#[derive(Debug, Default)]
struct NodeTable {
    names: Vec<NodeName>,
    indices: HashMap<String, NodeIndex>,
}

impl NodeTable {
    fn add(&mut self, line: u64, name: &str) -> Result<(), ErrorAtLine> {
        let parsed = name
            .parse::<NodeName>()
            .map_err(|error| (line, Problem::Name(error)))?;
        if self.names.len() == MAX_VERTICES {
            return Err((line, TopologyProblem::TooManyNodes(MAX_VERTICES).into()));
        }
        let index = self.names.len();
        if self.indices.insert(name.to_owned(), index).is_some() {
            return Err((line, TopologyProblem::NameTwice(parsed).into()));
        }
        self.names.push(parsed);
        Ok(())
    }

    fn find(&self, name: &str) -> Option<NodeIndex> {
        self.indices.get(name).copied()
    }
}

impl LinkEffects {
    /// Describes an impairment that a delay matrix cannot hold, if there is one. Rates do not
    /// count, since nearly every link has one.
    fn beyond_delay(&self) -> Option<String> {
        if self.jitter != Span::ZERO {
            return Some(format!("a jitter of {}", self.jitter));
        }
        if self.loss != Probability::ZERO {
            return Some(format!("a loss of {}", self.loss));
        }
        (self.corrupt != Probability::ZERO)
            .then(|| format!("a corruption rate of {}", self.corrupt))
    }
}

#[cfg(test)]
mod tests;
