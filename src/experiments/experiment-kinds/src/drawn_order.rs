//! The order in which a trial presents services and nodes to schedulers.
//!
//! Schedulers take services one by one and break ties by position, so a fixed order would bias all
//! repetitions alike. The draw depends on names only, so reordering a file does not change it.

use std::borrow::Cow;

use longhaul_core::topology::{NodeIndex, NodeName};
use longhaul_experiment::kind_traits::Trial;
use longhaul_policies::placement::problem::{Draft, Edge, Service, ServiceIndex};
use longhaul_policies::placement::{Placement, Problem, ProblemError, start};
use longhaul_sim::RandomStreams;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TrialOrder {
    /// The order of the plan and its files.
    Listed,
    Drawn(RandomStreams),
    /// The same order of services as `Drawn`, but the listed order of nodes.
    DrawnServices(RandomStreams),
}

impl TrialOrder {
    /// Returns the order that all strategies of the trial's repetition share.
    pub(crate) fn new(trial: &Trial) -> Self {
        if trial.has_own_layout() {
            Self::Drawn(trial.layout)
        } else {
            Self::Listed
        }
    }

    /// Returns the order in which the trial's policy sees a problem. Programs get the nodes as
    /// listed, because they may index `oneWayMs` by the order of their own matrix.
    pub(crate) fn for_policy(self, trial: &Trial) -> Self {
        match self {
            Self::Drawn(streams) if trial.strategy.program.is_some() => {
                Self::DrawnServices(streams)
            }
            _ => self,
        }
    }

    /// Returns the position of each service in this order.
    pub(crate) fn service_positions<'a>(self, names: impl Iterator<Item = &'a str>) -> Vec<usize> {
        inverse(&self.sorted("service order", names))
    }

    /// Returns the indices of `names` in this order.
    pub(crate) fn nodes<'a>(self, names: impl Iterator<Item = &'a NodeName>) -> Vec<NodeIndex> {
        match self {
            Self::Drawn(_) => self.sorted("node order", names.map(NodeName::as_str)),
            Self::Listed | Self::DrawnServices(_) => (0..names.count()).collect(),
        }
    }

    fn sorted<'a>(self, purpose: &str, names: impl Iterator<Item = &'a str>) -> Vec<usize> {
        let mut entries: Vec<(usize, &str)> = names.enumerate().collect();
        if let Self::Drawn(streams) | Self::DrawnServices(streams) = self {
            let streams = streams.below(purpose, 0);
            entries.sort_by_cached_key(|(_, name)| streams.below(name, 0).seed());
        }
        entries.into_iter().map(|(index, _)| index).collect()
    }

    /// Renumbers the services and nodes of `listed` in this order.
    pub(crate) fn apply(self, listed: &Problem) -> Result<OrderedProblem<'_>, ProblemError> {
        let names = listed
            .services()
            .iter()
            .map(|service| service.name.as_str());
        let positions = self.service_positions(names);
        let nodes = self.nodes(listed.hosts().iter().map(|host| &host.name));
        let problem = match self {
            Self::Listed => Cow::Borrowed(listed),
            Self::Drawn(_) | Self::DrawnServices(_) => {
                let problem = Problem::new(renumber(listed.draft(), &positions, &nodes))?;
                Cow::Owned(match listed.workload().cloned() {
                    Some(workload) => {
                        problem.with_workload(workload.renumbered(&positions, &inverse(&nodes)))
                    }
                    None => problem,
                })
            }
        };
        Ok(OrderedProblem {
            problem,
            positions,
            nodes,
        })
    }
}

/// A placement problem as a scheduler sees it.
pub(crate) struct OrderedProblem<'a> {
    pub(crate) problem: Cow<'a, Problem>,
    /// The index in `problem` of each listed service.
    positions: Vec<ServiceIndex>,
    /// The listed index of each node of `problem`.
    nodes: Vec<NodeIndex>,
}

impl OrderedProblem<'_> {
    /// Converts a placement of this problem to the listed order.
    pub(crate) fn restore(&self, placement: &Placement) -> Placement {
        let nodes = self
            .positions
            .iter()
            .map(|position| self.nodes[placement.node(*position)]);
        Placement::new(nodes.collect())
    }

    /// Returns the current nodes, and Kubernetes' choice for new services, in the listed order.
    pub(crate) fn start(&self) -> Placement {
        self.restore(&start(&self.problem))
    }
}

fn inverse(permutation: &[usize]) -> Vec<usize> {
    let mut positions = vec![0; permutation.len()];
    for (position, index) in permutation.iter().enumerate() {
        positions[*index] = position;
    }
    positions
}

fn renumber(draft: &Draft, positions: &[ServiceIndex], nodes: &[NodeIndex]) -> Draft {
    let node_positions = inverse(nodes);
    let mut services: Vec<Service> = inverse(positions)
        .into_iter()
        .map(|index| draft.services[index].clone())
        .collect();
    for service in &mut services {
        service.current = service.current.map(|node| node_positions[node]);
        if let Some(allowed) = &mut service.allowed {
            for node in &mut *allowed {
                *node = node_positions[*node];
            }
            allowed.sort_unstable();
        }
    }
    let mut edges: Vec<Edge> = draft
        .edges
        .iter()
        .map(|edge| Edge {
            from: positions[edge.from],
            to: positions[edge.to],
            ..*edge
        })
        .collect();
    // Greedy mappers take pairs with equal traffic in the order of the edges.
    edges.sort_by_key(|edge| (edge.from, edge.to));
    let mut delays = Vec::with_capacity(draft.delays.len());
    for from in nodes {
        delays.extend(nodes.iter().map(|to| draft.delays[from * nodes.len() + to]));
    }
    Draft {
        resources: draft.resources.clone(),
        hosts: nodes
            .iter()
            .map(|node| draft.hosts[*node].clone())
            .collect(),
        services,
        edges,
        delays,
        weights: draft.weights,
        objective: draft.objective,
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::path::Path;

    use longhaul_experiment::kind_traits::TrialClockReading;
    use longhaul_experiment::trials::Plan;
    use longhaul_formats::ReadError;

    const HEAD: &str = "apiVersion: longhaul/v1\nname: it\nquestion: what\ntestbed: simulation\n\
        repetitions: 6\ntopologies: [{matrix: m.csv}]\nstrategies: [{policy: stay}, {policy: pga}]\n";
    const PLACEMENT: &str = "placement:\n  services: {graph: app.yaml}\n";
    const RESCHEDULING: &str = "rescheduling:\n  application: app.yaml\n  pinned: [a]\n  \
        duration: 6s\n  load: {rate: 2/s, arrivals: fixed}\n  service: {time: {fixed: 1ms}}\n  \
        trigger: {every: 1s, target: 1ms, window: 1s, coolDown: 9s}\n";
    const TRAFFIC: &str = "calls: [{from: a, to: b, request: 9, response: 1}, {from: b, to: c, request: 4, response: 2}]\n\
        requests: {get: {to: a, then: [{to: b, requestBytes: 900, then: [{to: c, requestBytes: 400}]}]}}\n";

    /// The names of services, and a delay matrix.
    type Listing = ([&'static str; 4], &'static str);

    const SORTED: Listing = (
        ["a", "b", "c", "d"],
        ",x,y,z\nx,0,3,20\ny,5,0,47\nz,22,41,0\n",
    );
    const SHUFFLED: Listing = (
        ["c", "a", "d", "b"],
        ",z,x,y\nz,0,22,41\nx,20,0,3\ny,47,5,0\n",
    );

    /// Returns the rounded `metric` of each trial.
    fn results(text: &str, metric: &str, listing: Listing) -> Vec<String> {
        let (names, matrix) = listing;
        let services = names.map(|name| format!("{{name: {name}, cpu: 400, memory: 1}}"));
        let graph = format!(
            "apiVersion: longhaul/v1\nservices: [{}]\n{TRAFFIC}",
            services.join(", ")
        );
        let plan = Plan::load_with(
            Path::new("plan.yaml"),
            &[],
            |path: &Path| -> Result<Vec<u8>, ReadError> {
                let content = match path.to_str() {
                    Some("plan.yaml") => text,
                    Some("app.yaml") => graph.as_str(),
                    _ => matrix,
                };
                Ok(content.as_bytes().to_vec())
            },
        )
        .expect("a plan");
        plan.trials()
            .map(|trial| {
                let result = trial
                    .point
                    .scenario
                    .simulate(&trial, &TrialClockReading::default);
                format!("{:.3}", result.expect("a trial").outcome.metrics[metric])
            })
            .collect()
    }

    #[test]
    fn order_of_files_matters_only_without_draws() {
        for (section, start, metric) in [
            (PLACEMENT, "spread", "cost"),
            (PLACEMENT, "nowhere", "cost"),
            (RESCHEDULING, "spread", "meanTime"),
            (RESCHEDULING, "kubernetes", "meanTime"),
        ] {
            let text =
                format!("{HEAD}{section}  nodes: {{cpu: 1000, memory: 9}}\n  start: {start}\n");
            let drawn = results(&text, metric, SORTED);
            assert_eq!(drawn, results(&text, metric, SHUFFLED), "{text}");
            let unmoved: BTreeSet<&String> = drawn.iter().step_by(2).collect();
            assert!(unmoved.len() > 1, "{text}");

            let fixed = format!("{text}redraw: false\n");
            assert_ne!(
                results(&fixed, metric, SORTED),
                results(&fixed, metric, SHUFFLED),
                "{text}"
            );
        }
    }
}
