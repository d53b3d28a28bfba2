//! Reads other emulators' topologies and combines their links' delay, jitter, loss and rate into
//! end-to-end paths.

mod containerlab;
mod kollaps;
mod problem;
mod routes;

use std::collections::{BTreeSet, HashMap};

pub use containerlab::recognises as is_containerlab;
pub use kollaps::{TopologySchedule, TopologyStep, parse_schedule};
pub use problem::TopologyProblem;
pub use routes::LinkEffects;

use super::error::{Problem, ReadError};
use super::graph::GraphProblem;
use super::options::ReadOptions;
use super::reader::Format;
use longhaul_core::sheet::{Column, Field, text};
use longhaul_core::topology::{NodeIndex, NodeName};
use longhaul_core::units::{Probability, Span};
use longhaul_matrix::{DelayMatrix, Metadata};

/// Maximum number of nodes in a topology, including bridges.
#[doc(hidden)]
pub const MAX_VERTICES: usize = 2_048;

/// An error and its line number, which is 0 if the error concerns the whole file.
type Failure = (u64, Problem);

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
    comments: Vec<String>,
    remarks: Vec<String>,
}

/// The rule for choosing a path's route.
#[derive(Debug, Clone, Copy, Default)]
enum Routing {
    #[default]
    FewestLinks,
    ShortestDelay,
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

pub(super) const CONTAINERLAB: Format = Format {
    recognises: containerlab::recognises,
    parse: |file, text, options| delays(file, containerlab::parse(text), options),
};

pub(super) const KOLLAPS: Format = Format {
    recognises: kollaps::recognises,
    parse: |file, text, options| delays(file, kollaps::parse(text), options),
};

/// Parses a topology, including the jitter, loss and rate of its links. Returns `None` for other
/// formats.
pub fn parse_topology(
    file: &str,
    bytes: &[u8],
    options: ReadOptions,
) -> Result<Option<TopologyPaths>, ReadError> {
    let Ok(text) = text::decode(bytes) else {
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
        .and_then(|topology| topology.paths())
        .map(Some)
        .map_err(|failure| error(file, failure))
}

/// Returns only the delays of a topology. Impairments that a matrix cannot hold, such as jitter or
/// loss, are an error unless `ignore_unsupported` is set.
fn delays(
    file: &str,
    topology: Result<Topology, Failure>,
    options: ReadOptions,
) -> Result<DelayMatrix, ReadError> {
    check(options).map_err(|problem| error(file, (0, problem)))?;
    let topology = topology.map_err(|failure| error(file, failure))?;
    let unsupported = topology
        .links
        .iter()
        .find_map(|link| Some((link.line, link.effects.beyond_delay()?)));
    let has_unsupported = unsupported.is_some();
    if let Some((line, what)) = unsupported
        && !options.ignore_unsupported
    {
        return Err(ReadError::at_line(
            file,
            line,
            TopologyProblem::BeyondDelay(what),
        ));
    }
    let mut matrix = topology
        .paths()
        .map_err(|failure| error(file, failure))?
        .matrix;
    if has_unsupported {
        let comment = "dropped: jitter, loss and corruption of links";
        matrix.metadata.comments.push(comment.to_owned());
    }
    Ok(matrix)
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

fn error(file: &str, (line, problem): Failure) -> ReadError {
    ReadError::at_line(file, line, problem)
}

/// Returns `true` if `name` denotes a link property such as delay or loss.
fn is_quantity(name: &str) -> bool {
    matches!(
        Column::from_header(name, 0).field,
        Some(Field::Delay | Field::Rtt | Field::Jitter | Field::Loss | Field::Rate)
    )
}

/// Returns a note listing the ignored parts of a file that may have been intended as link settings.
fn unread_note(parts: BTreeSet<String>) -> Option<String> {
    const MAX_PARTS: usize = 8;
    let count = parts.len();
    let mut parts: Vec<String> = parts.into_iter().take(MAX_PARTS).collect();
    if count > MAX_PARTS {
        parts.push(format!("and {} more", count - MAX_PARTS));
    }
    (count > 0).then(|| format!("not read, so without effect on links: {}", parts.join(", ")))
}

impl Topology {
    /// Computes all paths between hosts. Fails if any pair is unreachable.
    fn paths(&self) -> Result<TopologyPaths, Failure> {
        let routes = self.routes();
        if let Some(index) = routes.effects.iter().position(Option::is_none) {
            let from = self.names[index / self.hosts].clone();
            let to = self.names[index % self.hosts].clone();
            return Err((0, GraphProblem::NoWay { from, to }.into()));
        }
        self.resolved(routes)
    }

    fn routes(&self) -> routes::Routes {
        let mut neighbours = vec![Vec::new(); self.names.len()];
        for link in &self.links {
            neighbours[link.from].push((link.to, link.effects));
        }
        routes::between(&neighbours, self.hosts, self.routing)
    }

    /// Builds the paths from their routes. A path without a route has 100% loss.
    fn resolved(&self, routes: routes::Routes) -> Result<TopologyPaths, Failure> {
        let cut = LinkEffects {
            loss: Probability::ONE,
            ..LinkEffects::default()
        };
        let effects: Vec<LinkEffects> = routes
            .effects
            .into_iter()
            .map(|route| route.unwrap_or(cut))
            .collect();
        let delays = effects.iter().map(|effects| effects.delay).collect();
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
                "several ways with as few links lead from {} to {}, with different delays; the shortest counts",
                self.names[from], self.names[to]
            ));
        }
        if routes.shares_rates {
            matrix.remark(
                "paths over the same link have its rate each, not together; a link that many use at once is faster here"
                    .to_owned(),
            );
        }
        Ok(TopologyPaths {
            matrix,
            effects,
            jitter: self.jitter,
        })
    }
}

/// The unique node names of a topology, with their indices.
#[derive(Debug, Default)]
struct NodeTable {
    names: Vec<NodeName>,
    indices: HashMap<String, NodeIndex>,
}

impl NodeTable {
    fn add(&mut self, line: u64, name: &str) -> Result<(), Failure> {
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
    /// Describes an impairment that a delay matrix cannot hold, if there is one. Rates are ignored
    /// silently, since every link has one.
    fn beyond_delay(&self) -> Option<String> {
        if self.jitter != Span::ZERO {
            return Some(format!("a jitter of {}", self.jitter));
        }
        if self.loss != Probability::ZERO {
            return Some(format!("a loss of {}", self.loss));
        }
        (self.corrupt != Probability::ZERO).then(|| format!("a corruption of {}", self.corrupt))
    }
}

#[cfg(test)]
mod tests;
