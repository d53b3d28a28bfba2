//! Schedules one service at a time, as kube-scheduler does: filter nodes by capacity, score them,
//! pick the highest. A [`Scorer`] provides the scores and [`OneByOne`] turns it into a [`Placer`].

use std::collections::BTreeMap;

use rand_chacha::ChaCha8Rng;

use longhaul_core::topology::NodeIndex;

use super::problem::ServiceIndex;
use super::{Loads, Placed, Placement, Placer, Problem, TimeUp};
use longhaul_core::random::below;

/// A partial placement with the resulting loads.
#[derive(Debug, Clone)]
pub struct Cluster<'a> {
    problem: &'a Problem,
    nodes: Vec<Option<NodeIndex>>,
    loads: Loads<'a>,
    /// For each service group, the summed delays from every node to its placed members.
    group_delays: BTreeMap<u32, GroupDelays>,
}

/// Summed delays from each node to a group's placed members. Placing a service takes O(nodes), and
/// a mean delay O(1).
#[derive(Debug, Clone, Default)]
struct GroupDelays {
    members: usize,
    /// For each node, the sum of the delays from it to all members, in milliseconds.
    sums: Vec<f64>,
}

impl<'a> Cluster<'a> {
    /// Creates a cluster with no services placed.
    pub fn empty(problem: &'a Problem) -> Self {
        Self {
            problem,
            nodes: vec![None; problem.services().len()],
            loads: Loads::new(problem),
            group_delays: BTreeMap::new(),
        }
    }

    /// Creates a cluster with each service on its current node, if it is allowed there.
    pub fn running(problem: &'a Problem) -> Self {
        let mut cluster = Self::empty(problem);
        for (service, spec) in problem.services().iter().enumerate() {
            if let Some(node) = spec.current.filter(|node| problem.allows(service, *node)) {
                cluster.put(service, node);
            }
        }
        cluster
    }

    pub fn problem(&self) -> &'a Problem {
        self.problem
    }

    pub fn node(&self, service: ServiceIndex) -> Option<NodeIndex> {
        self.nodes[service]
    }

    /// Returns the loads of the nodes.
    pub fn loads(&self) -> &Loads<'a> {
        &self.loads
    }

    pub fn placed(&self) -> impl Iterator<Item = (ServiceIndex, NodeIndex)> + '_ {
        self.nodes
            .iter()
            .enumerate()
            .filter_map(|(service, node)| Some((service, (*node)?)))
    }

    /// Returns the nodes that a service may run on and fits on.
    pub fn candidates(&self, service: ServiceIndex) -> Vec<NodeIndex> {
        self.problem
            .allowed_nodes(service)
            .filter(|node| self.loads.has_room(*node, self.problem.demand(service)))
            .collect()
    }

    /// Returns the number of other placed services in the service's group.
    pub fn peers(&self, service: ServiceIndex) -> usize {
        let group = self.problem.services()[service].group;
        let members = self
            .group_delays
            .get(&group)
            .map_or(0, |group_delays| group_delays.members);
        members - usize::from(self.nodes[service].is_some())
    }

    /// Returns the mean delay in milliseconds from `node` to the other placed services of the
    /// group, or 0 if there are none. This is `f_lat` in the network-aware scheduler study.
    pub fn mean_delay_ms(&self, service: ServiceIndex, node: NodeIndex) -> f64 {
        let peers = self.peers(service);
        let group = self.problem.services()[service].group;
        match self.group_delays.get(&group) {
            Some(group_delays) if peers > 0 => {
                let own = self.nodes[service].map_or(0.0, |own| self.problem.delay_ms(node, own));
                ((group_delays.sums[node] - own) / peers as f64).max(0.0)
            }
            _ => 0.0,
        }
    }

    /// Puts a service on a node, removing it from its previous one.
    pub fn put(&mut self, service: ServiceIndex, node: NodeIndex) {
        self.take(service);
        self.loads.add(node, self.problem.demand(service));
        self.nodes[service] = Some(node);
        let group = self.problem.services()[service].group;
        let group_delays = self.group_delays.entry(group).or_default();
        group_delays.members += 1;
        group_delays.sums.resize(self.problem.hosts().len(), 0.0);
        for (sum, delay) in group_delays
            .sums
            .iter_mut()
            .zip(self.problem.delays_to(node))
        {
            *sum += delay;
        }
    }

    /// Removes a service from its node.
    pub fn take(&mut self, service: ServiceIndex) {
        let Some(node) = self.nodes[service].take() else {
            return;
        };
        self.loads.remove(node, self.problem.demand(service));
        let Some(group_delays) = self
            .group_delays
            .get_mut(&self.problem.services()[service].group)
        else {
            return;
        };
        group_delays.members -= 1;
        if group_delays.members == 0 {
            group_delays.sums.fill(0.0);
            return;
        }
        for (sum, delay) in group_delays
            .sums
            .iter_mut()
            .zip(self.problem.delays_to(node))
        {
            *sum -= delay;
        }
    }

    /// Returns the allowed node on which a service causes the least overload.
    pub fn least_bad(&self, service: ServiceIndex) -> NodeIndex {
        let demand = self.problem.demand(service);
        self.problem
            .allowed_nodes(service)
            .map(|node| (self.loads.excess_added(node, demand), node))
            .min_by(|a, b| a.0.total_cmp(&b.0))
            // Every service has an allowed node.
            .map_or(0, |(_, node)| node)
    }

    /// Returns the placement, or `None` if a service is unplaced.
    pub fn complete(&self) -> Option<Placement> {
        let nodes = self.nodes.iter().copied().collect::<Option<_>>();
        nodes.map(Placement::new)
    }

    /// Returns the placement, with unplaced services on node 0.
    pub(super) fn placement(&self) -> Placement {
        let nodes = self.nodes.iter().map(|node| node.unwrap_or(0));
        Placement::new(nodes.collect())
    }
}

/// Rates nodes for a service.
pub trait Scorer: Send {
    /// Returns a score from 0 to 100 for each of `nodes`, as kube-scheduler expects. Higher is
    /// better. The service is unplaced and fits on all of `nodes`.
    fn scores(
        &mut self,
        cluster: &Cluster<'_>,
        service: ServiceIndex,
        nodes: &[NodeIndex],
    ) -> Vec<f64>;
}

impl<S: Scorer + ?Sized> Scorer for Box<S> {
    fn scores(
        &mut self,
        cluster: &Cluster<'_>,
        service: ServiceIndex,
        nodes: &[NodeIndex],
    ) -> Vec<f64> {
        (**self).scores(cluster, service, nodes)
    }
}

/// The rule for breaking ties between nodes with the highest score.
#[derive(Debug, Clone)]
pub enum Ties {
    Lowest,
    /// Picks one of the tied nodes at random, as kube-scheduler does.
    Random(Box<ChaCha8Rng>),
}

/// Places a service on its highest-scoring node or, if it fits nowhere, where it causes the least
/// overload.
pub fn schedule(
    cluster: &mut Cluster<'_>,
    service: ServiceIndex,
    scorer: &mut dyn Scorer,
    ties: &mut Ties,
) {
    cluster.take(service);
    let nodes = cluster.candidates(service);
    let ratings = scorer.scores(cluster, service, &nodes);
    let highest = ratings.iter().copied().fold(f64::NEG_INFINITY, f64::max);
    let best: Vec<NodeIndex> = nodes
        .iter()
        .zip(&ratings)
        .filter(|(_, score)| **score >= highest)
        .map(|(node, _)| *node)
        .collect();
    let node = match (best.as_slice(), ties) {
        ([], _) => cluster.least_bad(service),
        (best, Ties::Lowest) => best[0],
        (best, Ties::Random(rng)) => best[below(rng, best.len())],
    };
    cluster.put(service, node);
}

/// A placer that schedules services in order with a [`Scorer`].
#[derive(Debug)]
pub struct OneByOne<S> {
    pub scorer: S,
    /// True if running services are rescheduled too, as if the cluster were empty.
    pub anew: bool,
    /// The rule for breaking ties between nodes.
    pub ties: Ties,
}

impl<S: Scorer> Placer for OneByOne<S> {
    /// After the deadline, the remaining services go to the first node that they fit on.
    fn place(&mut self, problem: &Problem, time_up: TimeUp<'_>) -> Placed {
        let mut cluster = if self.anew {
            Cluster::empty(problem)
        } else {
            Cluster::running(problem)
        };
        let mut late = false;
        let mut fallbacks = 0;
        for service in 0..problem.services().len() {
            if cluster.node(service).is_none() {
                late = late || time_up();
                if late {
                    fallbacks += 1;
                    let node = cluster.least_bad(service);
                    cluster.put(service, node);
                } else {
                    schedule(&mut cluster, service, &mut self.scorer, &mut self.ties);
                }
            }
        }
        Placed {
            makeshift: fallbacks,
            ..Placed::new(cluster.placement(), 0)
        }
    }
}
