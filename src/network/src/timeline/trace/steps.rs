//! Converts a trace into timeline steps by applying its lines to the baseline impairments in time
//! order.

use std::collections::BTreeMap;

use longhaul_core::topology::{NodeIndex, NodeName};
use longhaul_core::units::Span;

use super::super::build::DownlinkChanges;
use super::super::trace_error::{TraceError, TraceProblem};
use super::super::{TimelineStep, TraceBase, write_moment};
use super::fields::trace_problem;
use super::{NodeEntry, Trace, TraceEntry};
use longhaul_shaping::{Impairment, Link};

impl Trace {
    /// Returns one step per distinct timestamp, and the downlinks that the steps set. The first
    /// step also applies the baseline impairments.
    pub(in super::super) fn steps(
        &self,
        names: &[NodeName],
        base: &TraceBase,
    ) -> Result<(Vec<TimelineStep>, DownlinkChanges), TraceError> {
        let mut network = Network::new(self, names, base);
        let mut instants = self.instants();
        let has_base = !network.changed.is_empty() || !base.downlinks.is_empty();
        let is_base_alone = has_base && instants.first() != Some(&Span::ZERO);
        if is_base_alone {
            instants.insert(0, Span::ZERO);
        }
        let mut steps = Vec::with_capacity(instants.len());
        let mut downlinks = DownlinkChanges::new();
        for (node, link) in &base.downlinks {
            downlinks.insert((0, *node), Some(*link));
        }
        let mut paths = &self.entries[..];
        let mut links = &self.links[..];
        for (step, at) in instants.into_iter().enumerate() {
            let (now, later) = paths.split_at(paths.partition_point(|entry| entry.at == at));
            network.set_paths(now)?;
            paths = later;
            let (now, later) = links.split_at(links.partition_point(|entry| entry.at == at));
            for (node, link) in network.set_links(now)? {
                downlinks.insert((step, node), link);
            }
            links = later;
            let name = if is_base_alone && step == 0 {
                "base".to_owned()
            } else {
                format!("trace at {}", write_moment(at))
            };
            let paths = std::mem::take(&mut network.changed).into_iter().collect();
            steps.push(TimelineStep { at, name, paths });
        }
        Ok((steps, downlinks))
    }
}

/// State of all paths after the lines applied so far.
struct Network<'a> {
    trace: &'a Trace,
    names: &'a [NodeName],
    indices: BTreeMap<&'a NodeName, NodeIndex>,
    base: &'a TraceBase,
    /// Impairments in row-major order.
    paths: Vec<Impairment>,
    /// Paths that were set since the last step.
    changed: BTreeMap<(NodeIndex, NodeIndex), Impairment>,
}

impl<'a> Network<'a> {
    fn new(trace: &'a Trace, names: &'a [NodeName], base: &'a TraceBase) -> Self {
        let n = names.len();
        let mut changed = BTreeMap::new();
        for (index, path) in base.paths.iter().enumerate() {
            if index / n != index % n && *path != Impairment::default() {
                changed.insert((index / n, index % n), path.clone());
            }
        }
        Self {
            trace,
            names,
            indices: names.iter().zip(0..).collect(),
            base,
            paths: base.paths.clone(),
            changed,
        }
    }

    fn error(&self, line: u64, problem: TraceProblem) -> TraceError {
        TraceError::at_line(&self.trace.file, line, problem)
    }

    fn node_index(&self, name: &NodeName, line: u64) -> Result<NodeIndex, TraceError> {
        self.indices.get(name).copied().ok_or_else(|| {
            let nodes: Vec<&str> = self.names.iter().map(NodeName::as_str).collect();
            let problem = TraceProblem::UnknownNode {
                name: name.to_string(),
                nodes: nodes.join(", "),
            };
            self.error(line, problem)
        })
    }

    /// Applies a group of trace lines that set paths and have the same timestamp.
    fn set_paths(&mut self, entries: &[TraceEntry]) -> Result<(), TraceError> {
        let mut seen = BTreeMap::new();
        for entry in entries {
            let from = self.node_index(&entry.from, entry.line)?;
            let to = self.node_index(&entry.to, entry.line)?;
            let first: &TraceEntry = seen.entry((from, to)).or_insert(entry);
            let rule = self.trace.rules.get(&entry.line);
            if first.does != entry.does || self.trace.rules.get(&first.line) != rule {
                let problem = TraceProblem::Twice {
                    from: entry.from.to_string(),
                    to: entry.to.to_string(),
                    first: first.line,
                };
                return Err(self.error(entry.line, problem));
            }
            let index = from * self.names.len() + to;
            let mut path = self
                .base
                .path(index, entry.does.clone(), self.trace.fields.as_deref())
                .map_err(|problem| self.error(entry.line, problem))?;
            if let Some(rule) = rule {
                path = rule
                    .on(path)
                    .map_err(|problem| self.error(entry.line, trace_problem(&problem)))?;
            }
            path.uplink = self.paths[index].uplink;
            self.paths[index] = path.clone();
            self.changed.insert((from, to), path);
        }
        Ok(())
    }

    /// Applies a group of trace lines that set access links and have the same timestamp. Returns
    /// the downlinks that they set.
    fn set_links(
        &mut self,
        entries: &[NodeEntry],
    ) -> Result<Vec<(NodeIndex, Option<Link>)>, TraceError> {
        let n = self.names.len();
        let mut seen = BTreeMap::new();
        let mut downlinks = Vec::new();
        for entry in entries {
            let node = self.node_index(&entry.node, entry.line)?;
            let links = self
                .base
                .links(node, n, entry)
                .map_err(|problem| self.error(entry.line, problem))?;
            let (first, first_links) = *seen.entry(node).or_insert((entry.line, links));
            if first_links != links {
                let node = entry.node.to_string();
                return Err(self.error(entry.line, TraceProblem::NodeTwice { node, first }));
            }
            let [up, down] = links;
            for to in (0..n).filter(|to| *to != node) {
                let path = &mut self.paths[node * n + to];
                if path.uplink != up {
                    path.uplink = up;
                    self.changed.insert((node, to), path.clone());
                }
            }
            if entry.down.is_some() || down.is_some() {
                downlinks.push((node, down));
            }
        }
        Ok(downlinks)
    }
}
