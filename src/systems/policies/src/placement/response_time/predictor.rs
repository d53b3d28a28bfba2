//! [`Predictor`]: computes the mean response time of a placement.
//!
//! A call takes its round trips, its wait for a thread of its replica (M/G/c), its work as the
//! node's other threads lengthen it (processor sharing), and its own calls.

use std::collections::BTreeSet;
use std::fmt;

use longhaul_core::topology::NodeIndex;
use longhaul_core::units::Span;

use super::queueing::wait_factor;
use super::{Call, RandomTime, RequestTree, Workload};
use crate::placement::problem::ServiceIndex;
use crate::placement::{Placement, Problem};

/// The utilisation that a node should not exceed, since a measured load is never exact.
const SAFE_UTILISATION: f64 = 0.95;

/// The milliseconds that the score adds for a utilisation of 1 beyond the safe one. Each percent
/// thus outweighs any path.
const OVERLOAD_PENALTY: f64 = 100_000.0;

#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Prediction {
    /// The mean response time in milliseconds.
    pub(super) millis: f64,
    /// The sum of the nodes' and replicas' utilisations beyond [`SAFE_UTILISATION`].
    unsafe_load: f64,
    /// The node with the highest utilisation, and that utilisation.
    pub busiest: (NodeIndex, f64),
    /// The replica with the highest utilisation of its own cores, and that utilisation.
    pub busiest_replica: (ServiceIndex, f64),
}

impl Prediction {
    /// Returns the mean response time, or `None` if a node or a replica cannot keep up with its
    /// load.
    pub fn mean(self) -> Option<Span> {
        Span::from_millis_f64(self.millis)
            .filter(|_| self.busiest.1.max(self.busiest_replica.1) < 1.0)
    }

    /// Returns the value to minimise: the mean in milliseconds, plus a penalty for full nodes.
    pub fn score(self) -> f64 {
        self.millis + OVERLOAD_PENALTY * self.unsafe_load
    }

    /// Counts the utilisation of a node or a replica, and keeps the highest in `busiest`.
    fn note_load(
        &mut self,
        index: usize,
        utilisation: f64,
        busiest: fn(&mut Self) -> &mut (usize, f64),
    ) {
        self.unsafe_load += (utilisation - SAFE_UTILISATION).max(0.0);
        if utilisation > busiest(self).1 {
            *busiest(self) = (index, utilisation);
        }
    }
}

impl fmt::Display for Prediction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.mean() {
            Some(_) => f.pad(&format!("{:.1} ms", self.millis)),
            None => f.pad("overload"),
        }
    }
}

#[derive(Debug, Clone, Copy, Default)]
struct ReplicaState {
    cores: f64,
    /// The mean number of cores that the replica keeps busy.
    load: f64,
    /// The sum over its calls of their rate per millisecond times the mean square of their work.
    load_of_squares: f64,
    /// The node for which `wait` and `own_factor` were computed.
    node: Option<NodeIndex>,
    /// The mean wait for a thread, in milliseconds.
    wait: f64,
    /// The part of the node's wait factor that `wait` already covers.
    own_factor: f64,
}

#[derive(Debug, Clone, Copy)]
struct NodeState {
    /// The speed of a single thread, which is below 1 on a fraction of a core.
    speed: f64,
    /// The number of threads that can run at `speed`.
    cores: f64,
    load: f64,
    threads: f64,
    factor: f64,
    /// The share of the node's calls that queue for a thread instead of sharing a core.
    queued: f64,
}

/// A kind of request, with what its prediction needs besides the placement.
#[derive(Debug)]
struct IndexedTree<'a> {
    tree: &'a RequestTree,
    /// For each call, the call for which it is made.
    parents: Vec<usize>,
    /// The nodes of the clients and their shares. Without a node, the way takes no time.
    clients: Vec<(Option<NodeIndex>, f64)>,
}

/// Predicts the response times of a problem's placements.
#[derive(Debug)]
pub struct Predictor<'a> {
    problem: &'a Problem,
    workload: &'a Workload,
    trees: Vec<IndexedTree<'a>>,
    /// The largest number of replicas of a service.
    width: usize,
    /// True if the loads of `replicas` hold for every placement.
    has_loads: bool,
    replicas: Vec<ReplicaState>,
    nodes: Vec<NodeState>,
    /// By call and replica of its caller, the time until the call and its followers are answered.
    chains: Vec<RandomTime>,
    /// By replica, the time of the current call from its arrival to its response.
    served: Vec<RandomTime>,
}

impl<'a> Predictor<'a> {
    /// Returns `None` if the problem has no workload.
    pub fn new(problem: &'a Problem) -> Option<Self> {
        let workload = problem.workload()?;
        let mut replicas = vec![ReplicaState::default(); problem.services().len()];
        for service in &workload.services {
            for replica in &service.replicas {
                replicas[*replica].cores = service.cores as f64;
            }
        }

        let cpu = problem.resources().iter().position(|it| it.name == "cpu");
        let nodes = (0..problem.hosts().len()).map(|node| {
            let cores = cpu.map_or(f64::MAX, |cpu| {
                problem.free(node)[cpu].max(1) as f64 / problem.resources()[cpu].unit as f64
            });
            NodeState {
                speed: cores.min(1.0),
                cores: cores.max(1.0),
                load: 0.0,
                threads: 0.0,
                factor: 0.0,
                queued: 0.0,
            }
        });

        let trees = workload.requests.iter().filter(|tree| tree.share > 0.0);
        let widths = workload.services.iter().map(|it| it.replicas.len());
        let width = widths.max().unwrap_or(1);
        let calls = trees.clone().map(|tree| tree.calls.len()).max();
        Some(Self {
            problem,
            workload,
            trees: trees.map(|tree| IndexedTree::new(tree, workload)).collect(),
            width,
            has_loads: false,
            replicas,
            nodes: nodes.collect(),
            chains: vec![RandomTime::default(); calls.unwrap_or(0) * width],
            served: vec![RandomTime::default(); width],
        })
    }

    /// Returns a number that is proportional to the time of one prediction.
    pub(super) fn size(&self) -> usize {
        let calls: usize = self.trees.iter().map(|it| it.tree.calls.len()).sum();
        calls * self.width + self.replicas.len() + self.nodes.len()
    }

    /// Returns for each service of the problem those that it calls or is called by.
    pub(super) fn peers(&self) -> Vec<Vec<ServiceIndex>> {
        let mut pairs = BTreeSet::new();
        for IndexedTree { tree, parents, .. } in &self.trees {
            for (call, parent) in tree.calls.iter().zip(parents).skip(1) {
                let caller = tree.calls[*parent].to;
                pairs.extend([(caller, call.to), (call.to, caller)]);
            }
        }

        let mut peers = vec![Vec::new(); self.replicas.len()];
        for (service, other) in pairs {
            for replica in self.replicas_of(service) {
                peers[*replica].extend(self.replicas_of(other));
            }
        }
        peers
    }

    pub fn predict(&mut self, placement: &Placement) -> Prediction {
        if !self.has_loads {
            self.compute_loads(placement);
        }
        let mut prediction = self.fill_nodes(placement);
        for index in 0..self.trees.len() {
            let time = self.request_time(index, placement);
            prediction.millis += self.trees[index].tree.share * time.mean;
        }
        prediction
    }

    fn replicas_of(&self, service: usize) -> &'a [ServiceIndex] {
        &self.workload.services[service].replicas
    }

    fn round_trip(&self, from: Option<NodeIndex>, to: NodeIndex) -> f64 {
        match from {
            None => 0.0,
            Some(from) if from == to => self.workload.local_rtt.as_millis_f64(),
            Some(from) => self.problem.delay_ms(from, to) + self.problem.delay_ms(to, from),
        }
    }

    /// Returns the replicas of `service` that receive the calls from a node: the position of each
    /// among all replicas, its share of the calls, and the round trip to it.
    fn routes(
        &self,
        from: Option<NodeIndex>,
        service: usize,
        placement: &Placement,
    ) -> impl Iterator<Item = (usize, f64, f64)> {
        let replicas = self.replicas_of(service).iter();
        let trips = replicas.map(move |replica| self.round_trip(from, placement.node(*replica)));
        let limit = if self.workload.routes_to_nearest {
            trips.clone().fold(f64::INFINITY, f64::min)
        } else {
            f64::INFINITY
        };
        let used = trips.enumerate().filter(move |(_, trip)| *trip <= limit);
        let share = 1.0 / used.clone().count() as f64;
        used.map(move |(position, trip)| (position, share, trip))
    }

    /// Follows the requests from the clients to all replicas.
    fn compute_loads(&mut self, placement: &Placement) {
        let mut loads = vec![(0.0, 0.0); self.replicas.len()];
        for indexed in &self.trees {
            let calls = &indexed.tree.calls;
            let per_milli = self.workload.rate * indexed.tree.share / 1_000.0;
            let mut shares = vec![0.0; calls.len() * self.width];
            for (index, call) in calls.iter().enumerate() {
                let parent = indexed.parents[index];
                let callers = if index == 0 {
                    indexed.clients.clone()
                } else {
                    let replicas = self.replicas_of(calls[parent].to).iter();
                    let nodes = replicas.map(|replica| Some(placement.node(*replica)));
                    Vec::from_iter(nodes.zip(shares[parent * self.width..].iter().copied()))
                };
                for (from, sent) in callers {
                    for (position, share, _) in self.routes(from, call.to, placement) {
                        shares[index * self.width + position] += sent * share;
                        let load = &mut loads[self.replicas_of(call.to)[position]];
                        load.0 += per_milli * sent * share * call.work.mean;
                        load.1 += per_milli * sent * share * call.work.mean_square();
                    }
                }
            }
        }

        for (replica, load) in self.replicas.iter_mut().zip(loads) {
            (replica.load, replica.load_of_squares) = load;
            replica.node = None;
        }
        self.has_loads = !self.workload.routes_to_nearest || self.width == 1;
    }

    /// Computes the waits of all replicas and nodes. The result has no response time yet.
    fn fill_nodes(&mut self, placement: &Placement) -> Prediction {
        let mut prediction = Prediction {
            millis: 0.0,
            unsafe_load: 0.0,
            busiest: (0, 0.0),
            busiest_replica: (0, 0.0),
        };
        for node in &mut self.nodes {
            (node.load, node.threads) = (0.0, 0.0);
        }
        for (replica, (service, index)) in self.replicas.iter_mut().zip(placement.iter()) {
            if replica.load <= 0.0 {
                continue;
            }
            let node = &mut self.nodes[index];
            let load = replica.load / node.speed;
            node.load += load;
            node.threads += replica.cores;
            prediction.note_load(service, replica.load / replica.cores, |it| {
                &mut it.busiest_replica
            });
            if replica.node.replace(index) != Some(index) {
                let residual = replica.load_of_squares / (2.0 * replica.load * node.speed);
                replica.wait = wait_factor(replica.cores, load) * residual;
                replica.own_factor = wait_factor(replica.cores.max(node.cores), load);
            }
        }

        for (index, node) in self.nodes.iter_mut().enumerate() {
            node.factor = if node.threads > node.cores {
                wait_factor(node.cores, node.load)
            } else {
                0.0
            };
            let calls = node.load * (1.0 + node.factor);
            node.queued = calls / (calls + node.threads).max(f64::MIN_POSITIVE);
            prediction.note_load(index, node.load / node.cores, |it| &mut it.busiest);
        }
        prediction
    }

    /// Returns the time of a call at a replica, without its own calls.
    fn own_time(&self, call: &Call, replica: ServiceIndex, node: NodeIndex) -> RandomTime {
        let (replica, node) = (&self.replicas[replica], &self.nodes[node]);
        // Queues are shorter for even times, whereas processor sharing depends only on the mean.
        let shape = 1.0 + node.queued * (call.work.squared_cv() - 1.0) / 2.0;
        let factor = (node.factor - replica.own_factor).max(0.0) * shape;
        let work = call.work * (1.0 / node.speed);
        let waits = RandomTime::from_millis(replica.wait + work.mean * factor, 1.0);
        work + waits + call.wait
    }

    /// Returns the time until the last of `calls` has ended with its followers.
    fn latest(&self, calls: &[usize], caller: usize) -> RandomTime {
        let times = calls.iter().map(|it| self.chains[it * self.width + caller]);
        times.reduce(RandomTime::later).unwrap_or_default()
    }

    /// Returns the time of the call in `served` for a caller on this node.
    fn call_time(&self, call: &Call, from: Option<NodeIndex>, placement: &Placement) -> RandomTime {
        let time = |position: usize, trip: f64| {
            self.served[position] + RandomTime::from_millis(call.round_trips * trip, 0.0)
        };
        if let [replica] = self.replicas_of(call.to) {
            return time(0, self.round_trip(from, placement.node(*replica)));
        }
        let routes = self.routes(from, call.to, placement);
        RandomTime::mixture(routes.map(|(position, share, trip)| (share, time(position, trip))))
    }

    fn request_time(&mut self, kind: usize, placement: &Placement) -> RandomTime {
        let calls = &self.trees[kind].tree.calls;
        for (index, call) in calls.iter().enumerate().rev() {
            for (position, replica) in self.replicas_of(call.to).iter().enumerate() {
                let own = self.own_time(call, *replica, placement.node(*replica));
                let steps = call.steps.iter().map(|step| self.latest(step, position));
                self.served[position] = steps.fold(own, |sum, step| sum + step);
            }
            if index > 0 {
                let callers = self.replicas_of(calls[self.trees[kind].parents[index]].to);
                for (position, caller) in callers.iter().enumerate() {
                    self.chains[index * self.width + position] =
                        self.call_time(call, Some(placement.node(*caller)), placement)
                            + self.latest(&call.followers, position);
                }
            }
        }

        let clients = self.trees[kind].clients.iter();
        RandomTime::mixture(
            clients.map(|(node, share)| (*share, self.call_time(&calls[0], *node, placement))),
        )
    }
}

impl<'a> IndexedTree<'a> {
    fn new(tree: &'a RequestTree, workload: &Workload) -> Self {
        let mut parents = vec![0; tree.calls.len()];
        for (index, call) in tree.calls.iter().enumerate() {
            for inner in call.steps.iter().flatten() {
                parents[*inner] = index;
            }
            for follower in &call.followers {
                parents[*follower] = parents[index];
            }
        }

        let own = workload.clients.iter();
        let own = own.filter(|clients| clients.service == tree.calls[0].to);
        let sum: f64 = own.clone().map(|clients| clients.weight).sum();
        let mut clients = Vec::from_iter(own.map(|it| (Some(it.node), it.weight / sum)));
        if clients.is_empty() {
            clients.push((None, 1.0));
        }
        Self {
            tree,
            parents,
            clients,
        }
    }
}
