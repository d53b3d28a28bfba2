//! Converts a trace into timeline steps by applying its lines to the baseline impairments in time
//! order.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use longhaul_core::topology::{NodeIndex, NodeName, lookup};
use longhaul_core::units::Span;

use super::super::builder::TraceChanges;
use super::super::trace_error::{TraceError, TraceErrorKind};
use super::super::{ChangedPaths, TimelineStep, TraceBaseline, write_moment};
use super::shared_links::LinkStates;
use super::{NodeEntry, PathLine, PathValues, RateEntry, Trace};
use crate::intended::unused_burst_length::is_lossy;
use crate::intended::{IntendedNetwork, PathRule};
use longhaul_shaping::{AccessLink, ImpairmentPool, PathImpairments, Topology};

type NodePair = (NodeIndex, NodeIndex);

impl Trace {
    /// Returns a warning if a line has a burst length, but neither the trace nor `base` has loss.
    pub fn burst_length_warning(&self, base: Option<&IntendedNetwork>) -> Option<String> {
        let paths = self.paths.iter().map(|line| (line.line, &line.values));
        let mut lines = paths.chain(
            self.shared_links
                .iter()
                .map(|line| (line.line, &line.values)),
        );
        let (line, _) = lines.clone().find(|(_, values)| {
            values
                .rule
                .as_deref()
                .is_some_and(PathRule::has_burst_length)
        })?;
        let base = base.map_or_default(IntendedNetwork::to_network);
        let mut hops = base.topology.iter().flat_map(|links| &links.hops);
        let has_loss = lines.any(|(_, values)| {
            values.loss.is_some() || values.rule.as_deref().is_some_and(PathRule::has_loss)
        }) || base.paths.iter().any(is_lossy)
            || hops.any(|hop| hop.impairment.expected_loss() > 0.0);
        let file = &self.file;
        (!has_loss).then(|| format!("{file}:{line}: `burst_length` has no effect without `loss`"))
    }

    /// Returns one step per distinct timestamp, and the changes that pings do not show. The first
    /// step also applies the base.
    pub(in super::super) fn steps(
        &self,
        names: &[NodeName],
        base: &TraceBaseline,
    ) -> Result<(Vec<TimelineStep>, TraceChanges), TraceError> {
        let mut network = TraceState::new(self, names, base);
        network.find_listed_paths()?;
        let mut states = LinkStates::new(&self.shared_links, base);
        let mut instants = self.instants();
        instants.extend(states.convergences());
        instants.sort_unstable();
        instants.dedup();
        let has_base = !network.changed.is_empty() || !base.network.downlinks.is_empty();
        let is_base_alone = has_base && instants.first() != Some(&Span::ZERO);
        if is_base_alone {
            instants.insert(0, Span::ZERO);
        }
        let mut steps = Vec::with_capacity(instants.len());
        let mut pool = ImpairmentPool::default();
        let mut changes = TraceChanges {
            networks: base.network.networks.clone(),
            ..TraceChanges::default()
        };
        for (node, link) in &base.network.downlinks {
            changes.downlinks.insert((0, *node), Some(*link));
        }
        let mut paths = &self.paths[..];
        let mut rates = &self.rates[..];
        let mut links = &self.links[..];
        for (step, at) in instants.into_iter().enumerate() {
            let has_new_links = states
                .advance(at)
                .map_err(|(line, problem)| network.error(line, problem))?;
            if let Some(topology) = states.now().filter(|_| has_new_links || step == 0) {
                changes.topologies.insert(step, topology.clone());
                network.reroute(topology)?;
            }
            network.set_paths(
                take_while(&mut paths, |line| line.at == at),
                take_while(&mut rates, |entry| entry.at == at),
            )?;
            for (node, link) in network.set_links(take_while(&mut links, |entry| entry.at == at))? {
                changes.downlinks.insert((step, node), link);
            }
            let name = if is_base_alone && step == 0 {
                "base".to_owned()
            } else {
                format!("trace at {}", write_moment(at))
            };
            let mut pings = Vec::new();
            for (from, to) in std::mem::take(&mut network.changed) {
                let intent = &network.paths[from * names.len() + to];
                pings.push(((from, to), intent.pings()));
                if intent.has_rules_for_services() {
                    changes.intents.insert((step, (from, to)), intent.clone());
                }
            }
            let paths = ChangedPaths::new(pings, &mut pool);
            steps.push(TimelineStep { at, name, paths });
        }
        Ok((steps, changes))
    }
}

/// Removes and returns the leading items that are due.
fn take_while<'a, T>(items: &mut &'a [T], is_due: impl Fn(&T) -> bool) -> &'a [T] {
    let (due, later) = items.split_at(items.partition_point(is_due));
    *items = later;
    due
}

/// Returns the nodes of a region.
fn indices(is_inside: &[bool]) -> Rc<[NodeIndex]> {
    (0..is_inside.len())
        .filter(|node| is_inside[*node])
        .collect()
}

fn set_uplink(intent: &mut PathImpairments, uplink: Option<AccessLink>) {
    intent.all.uplink = uplink;
    for (_, impairment) in &mut intent.ports {
        impairment.uplink = uplink;
    }
}

/// State of all paths after the lines applied so far.
struct TraceState<'a> {
    trace: &'a Trace,
    names: &'a [NodeName],
    /// The nodes that each name of a node or region stands for.
    members: BTreeMap<&'a str, Rc<[NodeIndex]>>,
    base: &'a TraceBaseline,
    /// Impairments in row-major order.
    paths: Vec<PathImpairments>,
    /// The paths with lines of their own, in a trace of round trips.
    listed: BTreeSet<NodePair>,
    /// The latest line of each path.
    lines: BTreeMap<NodePair, &'a PathLine>,
    /// The latest rate of each path that has a delivery trace.
    rates: BTreeMap<NodePair, &'a RateEntry>,
    /// Paths that were set since the last step.
    changed: BTreeSet<NodePair>,
}

impl<'a> TraceState<'a> {
    fn new(trace: &'a Trace, names: &'a [NodeName], base: &'a TraceBaseline) -> Self {
        let n = names.len();
        let mut changed = BTreeSet::new();
        for (index, path) in base.network.paths.iter().enumerate() {
            if index / n != index % n && *path != PathImpairments::default() {
                changed.insert((index / n, index % n));
            }
        }
        let regions = base
            .regions
            .iter()
            .map(|(name, inside)| (name, indices(inside)));
        let nodes = (names.iter().zip(0..)).map(|(name, node)| (name.as_str(), Rc::from([node])));
        Self {
            trace,
            names,
            members: regions.chain(nodes).collect(),
            base,
            paths: base.network.paths.clone(),
            listed: BTreeSet::new(),
            lines: BTreeMap::new(),
            rates: BTreeMap::new(),
            changed,
        }
    }

    fn find_listed_paths(&mut self) -> Result<(), TraceError> {
        let mut seen = BTreeSet::new();
        let mut paths = Vec::new();
        for line in &self.trace.paths {
            if self.trace.has_round_trips && !line.is_implied && seen.insert([&line.from, &line.to])
            {
                self.select([&line.from, &line.to], line.line, &mut paths)?;
            }
        }
        self.listed.extend(paths);
        Ok(())
    }

    fn error(&self, line: u64, problem: TraceErrorKind) -> TraceError {
        TraceError::at_line(&self.trace.file, line, problem)
    }

    fn nodes(&self, name: &NodeName, line: u64) -> Result<Rc<[NodeIndex]>, TraceError> {
        let found = match name.as_str().strip_prefix("region:") {
            Some(region) => (self.base.regions.iter())
                .find(|(known, _)| *known == region)
                .map(|(_, inside)| indices(inside)),
            None => self.members.get(name.as_str()).cloned(),
        };
        found.ok_or_else(|| {
            let nodes: Vec<&str> = self.names.iter().map(NodeName::as_str).collect();
            let bare = name.as_str().trim_start_matches("region:");
            let hint = lookup::suggest(bare, self.members.keys().copied());
            let problem = TraceErrorKind::UnknownNode {
                name: name.to_string(),
                nodes: nodes.join(", ") + &hint.map_or_default(|hint| format!("; {hint}")),
            };
            self.error(line, problem)
        })
    }

    /// Appends the paths between two nodes or regions to `paths`.
    fn select(
        &self,
        [from, to]: [&NodeName; 2],
        line: u64,
        paths: &mut Vec<NodePair>,
    ) -> Result<(), TraceError> {
        let count = paths.len();
        let (senders, receivers) = (self.nodes(from, line)?, self.nodes(to, line)?);
        for &sender in &*senders {
            let others = receivers.iter().filter(|receiver| **receiver != sender);
            paths.extend(others.map(|receiver| (sender, *receiver)));
        }
        if paths.len() == count {
            return Err(self.error(line, TraceErrorKind::Itself(from.to_string())));
        }
        Ok(())
    }

    /// Applies the lines and rates of paths that have the same timestamp.
    fn set_paths(
        &mut self,
        lines: &'a [PathLine],
        rates: &'a [RateEntry],
    ) -> Result<(), TraceError> {
        let mut due = Vec::new();
        for line in lines {
            let start = due.len();
            self.select([&line.from, &line.to], line.line, &mut due)?;
            for &path in &due[start..] {
                if line.is_implied && self.listed.contains(&path) {
                    continue;
                }
                if let Some(first) = self.lines.insert(path, line)
                    && first.at == line.at
                    && first.values != line.values
                {
                    let problem = TraceErrorKind::Twice {
                        from: self.names[path.0].to_string(),
                        to: self.names[path.1].to_string(),
                        first: first.line,
                    };
                    return Err(self.error(line.line, problem));
                }
            }
        }
        for entry in rates {
            let start = due.len();
            self.select([&entry.from, &entry.to], 0, &mut due)?;
            self.rates
                .extend(due[start..].iter().map(|path| (*path, entry)));
        }
        due.into_iter().try_for_each(|path| self.update(path))
    }

    fn reroute(&mut self, topology: &Topology) -> Result<(), TraceError> {
        let n = self.names.len();
        let router = topology.router();
        for from in 0..n {
            for (to, route) in router.routes(from).into_iter().enumerate() {
                let current = &mut self.paths[from * n + to].all.route;
                if current.is_some() && *current != route {
                    *current = route;
                    self.update((from, to))?;
                }
            }
        }
        Ok(())
    }

    fn update(&mut self, path: NodePair) -> Result<(), TraceError> {
        let unset = PathValues::default();
        let (line, values) = self
            .lines
            .get(&path)
            .map_or((0, &unset), |line| (line.line, &line.values));
        let rate = self.rates.get(&path).copied();
        if rate.is_some() && values.rate.is_some_and(|rate| rate.0.is_some()) {
            return Err(self.error(line, TraceErrorKind::TwoRates));
        }
        let n = self.names.len();
        let mut intent = self
            .base
            .path(path, n, values, rate)
            .map_err(|problem| self.error(line, problem))?;
        let current = &mut self.paths[path.0 * n + path.1];
        set_uplink(&mut intent, current.all.uplink);
        if intent.all.route != current.all.route {
            intent = intent.rerouted(current.all.route.as_ref());
        }
        *current = intent;
        self.changed.insert(path);
        Ok(())
    }

    /// Applies a group of trace lines that set access links and have the same timestamp. Returns
    /// the downlinks that they set.
    fn set_links(
        &mut self,
        entries: &[NodeEntry],
    ) -> Result<Vec<(NodeIndex, Option<AccessLink>)>, TraceError> {
        let n = self.names.len();
        let mut seen = BTreeMap::new();
        let mut downlinks = Vec::new();
        let mut named = Vec::new();
        for entry in entries {
            named.extend(
                self.nodes(&entry.node, entry.line)?
                    .iter()
                    .map(|node| (*node, entry)),
            );
        }
        for (node, entry) in named {
            let links = self
                .base
                .links(node, n, entry)
                .map_err(|problem| self.error(entry.line, problem))?;
            let (first, first_links) = *seen.entry(node).or_insert((entry.line, links));
            if first_links != links {
                let node = self.names[node].to_string();
                return Err(self.error(entry.line, TraceErrorKind::NodeTwice { node, first }));
            }
            let [up, down] = links;
            for to in (0..n).filter(|to| *to != node) {
                let path = &mut self.paths[node * n + to];
                if path.all.uplink != up {
                    set_uplink(path, up);
                    self.changed.insert((node, to));
                }
            }
            if entry.down.is_some() || down.is_some() {
                downlinks.push((node, down));
            }
        }
        Ok(downlinks)
    }
}
