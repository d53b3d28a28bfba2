//! Applications whose requests are trees of calls, of which a recommendation sees only the totals.

use std::collections::BTreeMap;
use std::time::Duration;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::json;

use longhaul_matrix::DelayMatrix;
use longhaul_policies::placement::NO_DEADLINE;

use super::scenario::pick;
use crate::cluster::ClusterSnapshot;
use crate::recommend::{
    CostObjective, MoveRestrictions, MoveSafety, Recommendation, RecommendationRequest, recommend,
};
use crate::statistics::Moments;
use crate::test_fixtures::{cluster, delays, placer};
use crate::traffic::{TrafficEdge, TrafficEndpoint, TrafficGraph};

/// The number of nodes. The location with this index is outside the cluster.
const NODES: usize = 3;

/// The indices of a workload and of one of its replicas.
type Replica = (usize, usize);

/// The probability of each time in milliseconds.
type Distribution = BTreeMap<u64, f64>;

#[derive(Debug, Clone)]
struct Call {
    to: usize,
    times: u32,
    /// True if the repetitions overlap, and so do the callee's own calls.
    is_parallel: bool,
    calls: Vec<Call>,
}

fn call(to: usize, times: u32, calls: &[Call]) -> Call {
    Call {
        to,
        times,
        is_parallel: false,
        calls: calls.to_vec(),
    }
}

fn draw_calls(from: usize, workloads: usize, rng: &mut ChaCha8Rng) -> Vec<Call> {
    let mut calls = Vec::new();
    for to in from + 1..workloads {
        if to == 1 || rng.random_bool(0.3) {
            calls.push(Call {
                to,
                times: pick(rng, &[1, 1, 2, 8]),
                is_parallel: rng.random(),
                calls: draw_calls(to, workloads, rng),
            });
        }
    }
    calls
}

#[derive(Debug, Clone)]
struct Application {
    delays: DelayMatrix,
    /// The location of each replica of each workload. Requests enter at the first workload.
    nodes: Vec<Vec<usize>>,
    pinned: Vec<usize>,
    /// The kinds of requests, each with its number in the window.
    requests: Vec<(f64, Call)>,
    /// The replica of a workload that a caller is connected to. Empty if a mesh balances calls.
    connections: BTreeMap<(Replica, usize), usize>,
    max_moves: Option<usize>,
}

impl Application {
    fn draw(rng: &mut ChaCha8Rng, max_replicas: usize, has_outside_server: bool) -> Self {
        let mut nodes = vec![(0..pick(rng, &[1, max_replicas])).collect()];
        for _ in 0..rng.random_range(2..6) {
            let replicas = pick(rng, &[1, 1, max_replicas]);
            nodes.push((0..replicas).map(|_| rng.random_range(0..NODES)).collect());
        }
        let pinned = vec![0, rng.random_range(0..nodes.len())];
        nodes.extend(has_outside_server.then(|| vec![NODES]));
        let mut application = Self {
            // Round trips are equal, or differ by more than the noise.
            delays: delays(NODES + 1, |_, _| {
                pick(rng, &[5_000, 10_000, 15_000, 30_000])
            }),
            requests: [1_000.0, 100.0, 1.0]
                .map(|count| (count, call(0, 1, &draw_calls(0, nodes.len(), rng))))
                .into(),
            nodes,
            pinned,
            connections: BTreeMap::new(),
            max_moves: pick(rng, &[None, None, Some(1), Some(2)]),
        };
        if rng.random() {
            for (from, replicas) in application.nodes.iter().enumerate() {
                for replica in 0..replicas.len() {
                    for (to, targets) in application.nodes.iter().enumerate() {
                        application
                            .connections
                            .insert(((from, replica), to), rng.random_range(0..targets.len()));
                    }
                }
            }
        }
        application
    }

    fn targets(&self, from: Replica, to: usize) -> Vec<Replica> {
        match self.connections.get(&(from, to)) {
            Some(replica) => vec![(to, *replica)],
            None => (0..self.nodes[to].len())
                .map(|replica| (to, replica))
                .collect(),
        }
    }

    fn round_trip_ms(&self, from: Replica, to: Replica) -> f64 {
        self.delays
            .round_trip(self.nodes[from.0][from.1], self.nodes[to.0][to.1])
            .as_millis_f64()
    }

    /// Returns the distribution of the time that `server` takes for a call, over all replicas to
    /// which its connections may open.
    fn wait_ms(&self, server: Replica, parent: &Call) -> Distribution {
        let mut total = Distribution::from([(0, 1.0)]);
        for next in &parent.calls {
            let replicas = self.nodes[next.to].len();
            let times = if next.is_parallel { 1 } else { next.times };
            let mut waits = Distribution::new();
            for target in (0..replicas).map(|replica| (next.to, replica)) {
                let round_trip = self.delays.round_trip(
                    self.nodes[server.0][server.1],
                    self.nodes[next.to][target.1],
                );
                for (ms, probability) in self.wait_ms(target, next) {
                    let wait = (round_trip.as_nanos() / 1_000_000 + ms) * u64::from(times);
                    *waits.entry(wait).or_default() += probability / replicas as f64;
                }
            }

            let mut combined = Distribution::new();
            for (a, first) in &total {
                for (b, second) in &waits {
                    let ms = if parent.is_parallel { *a.max(b) } else { a + b };
                    *combined.entry(ms).or_default() += first * second;
                }
            }
            total = combined;
        }
        total
    }

    /// Returns `true` if any percentile of any kind of request is higher than `before`.
    fn is_slower_than(&self, before: &Self) -> bool {
        self.requests.iter().any(|(_, root)| {
            (0..self.nodes[0].len()).any(|entry| {
                let mut surplus = self.wait_ms((0, entry), root);
                for (ms, probability) in before.wait_ms((0, entry), root) {
                    *surplus.entry(ms).or_default() -= probability;
                }

                let mut above = 0.0;
                surplus.values().rev().any(|probability| {
                    above += probability;
                    above > 1e-9
                })
            })
        })
    }

    /// Returns the number of calls between each two replicas.
    fn flows(&self) -> BTreeMap<(Replica, Replica), f64> {
        let mut flows = BTreeMap::new();
        let mut pending: Vec<(Replica, &Call, f64)> = self
            .requests
            .iter()
            .flat_map(|(count, root)| {
                let entries = self.nodes[0].len();
                (0..entries).map(move |entry| ((0, entry), root, count / entries as f64))
            })
            .collect();
        while let Some((from, parent, count)) = pending.pop() {
            for next in &parent.calls {
                let targets = self.targets(from, next.to);
                let share = count * f64::from(next.times) / targets.len() as f64;
                for to in targets {
                    *flows.entry((from, to)).or_insert(0.0) += share;
                    pending.push((to, next, share));
                }
            }
        }
        flows
    }

    fn traffic(&self) -> TrafficGraph {
        let mut traffic = TrafficGraph::new("model", Duration::from_secs(60));
        let arriving = TrafficEdge {
            calls: Some(self.requests.iter().map(|(count, _)| count).sum()),
            ..TrafficEdge::default()
        };
        traffic.add(
            TrafficEndpoint::Unknown,
            TrafficEndpoint::parse("w0"),
            &arriving,
        );
        for ((from, to), count) in self.flows() {
            let [client, mut server] =
                [from, to].map(|(workload, _)| TrafficEndpoint::Workload(format!("w{workload}")));
            if self.nodes[to.0] == [NODES] {
                server = TrafficEndpoint::parse("outside:192.0.2.1:5432");
                let known = traffic
                    .outside_round_trips
                    .entry(server.clone())
                    .or_default();
                for node in &self.nodes[from.0] {
                    let ms = self.delays.round_trip(*node, NODES).as_millis_f64();
                    known.insert(format!("n{}", node + 1), Moments::repeated(ms, 1.0));
                }
            }
            let edge = TrafficEdge {
                calls: Some(count),
                request: Some(100.0 * count),
                ..TrafficEdge::default()
            };
            if self.connections.is_empty() {
                traffic.add(client, server, &edge);
            } else {
                let pods = [from, to].map(|(workload, replica)| format!("w{workload}-h-{replica}"));
                traffic.add_pair(client, server, [&pods[0], &pods[1]], &edge);
            }
        }
        traffic
    }

    fn snapshot(&self) -> ClusterSnapshot {
        let mut snapshot = cluster(&["a"; NODES]);
        let small = json!({"spec": {"containers": [{
            "resources": {"requests": {"cpu": "20m"}},
            "readinessProbe": {},
            "lifecycle": {"preStop": {}},
        }]}});
        for (index, nodes) in self.nodes.iter().enumerate() {
            if *nodes != [NODES] {
                let names: Vec<&str> = nodes
                    .iter()
                    .map(|node| self.delays.names()[*node].as_str())
                    .collect();
                snapshot.deploy(&format!("w{index}"), &names, &small);
            }
        }
        snapshot
    }

    fn recommend(&self, forbids_trade_offs: bool) -> Recommendation {
        let request = RecommendationRequest {
            snapshot: &self.snapshot(),
            traffic: &self.traffic(),
            delays: Some(&self.delays),
            objective: CostObjective::Calls,
            entries: &["w0".to_owned()],
            restrictions: &MoveRestrictions {
                pinned: self
                    .pinned
                    .iter()
                    .map(|index| (format!("w{index}"), String::new()))
                    .collect(),
                max_moves: self.max_moves,
                forbids_trade_offs,
                ..MoveRestrictions::default()
            },
        };
        recommend(request, &mut *placer("exact", 1), NO_DEADLINE).unwrap()
    }

    fn after(&self, found: &Recommendation) -> Self {
        let mut moved = self.clone();
        for step in &found.moves {
            let (workload, replica) = step.pod.as_ref().unwrap()[1..].split_once("-h-").unwrap();
            let pod: Replica = (workload.parse().unwrap(), replica.parse().unwrap());
            moved.nodes[pod.0][pod.1] = step.to[1..].parse::<usize>().unwrap() - 1;
        }
        moved
    }

    /// Tries every placement of single replicas, and returns the largest safe gain per request.
    fn best_safe_gain_ms(&self) -> f64 {
        let flows = self.flows();
        let mut other = self.clone();
        let mut best = 0.0_f64;
        for mut code in 0..NODES.pow(self.nodes.len().try_into().unwrap()) {
            for nodes in &mut other.nodes {
                nodes[0] = code % NODES;
                code /= NODES;
            }
            let moved: Vec<usize> = (0..self.nodes.len())
                .filter(|index| other.nodes[*index] != self.nodes[*index])
                .collect();
            let gains = flows.iter().map(|((from, to), count)| {
                count * (self.round_trip_ms(*from, *to) - other.round_trip_ms(*from, *to))
            });
            if self.max_moves.is_none_or(|limit| moved.len() <= limit)
                && !moved.iter().any(|index| self.pinned.contains(index))
                && gains.clone().all(|gain| gain >= 0.0)
            {
                best = best.max(gains.sum());
            }
        }
        best / self.requests.iter().map(|(count, _)| count).sum::<f64>()
    }
}

#[test]
fn safe_moves_slow_no_kind_of_request() {
    let mut rounds = 0;
    let mut harmful_trade_offs = 0;
    let mut shares = Vec::new();
    for seed in 0..600 {
        let rng = &mut ChaCha8Rng::seed_from_u64(seed);
        let replicas = pick(rng, &[1, 2, 3]);
        let application = Application::draw(rng, replicas, seed % 3 == 0);
        let safe = application.recommend(true);
        assert_eq!(safe.safety(), MoveSafety::Safe, "seed {seed}");
        assert!(
            application
                .max_moves
                .is_none_or(|limit| safe.moves.len() <= limit),
            "seed {seed}"
        );
        assert!(
            !application.after(&safe).is_slower_than(&application),
            "seed {seed}"
        );

        let balanced = Application {
            connections: BTreeMap::new(),
            ..application.clone()
        };
        let assessed = MoveSafety::assess(
            &balanced.snapshot(),
            &balanced.traffic(),
            Some(&balanced.delays),
            &safe.moves,
        );
        assert_eq!(assessed, MoveSafety::Safe, "seed {seed}");

        rounds += usize::from(!safe.moves.is_empty());
        let free = safe.trade_off.as_deref().unwrap_or(&safe);
        if application.after(free).is_slower_than(&application) {
            assert!(!free.safety().is_safe(), "seed {seed}");
            harmful_trade_offs += 1;
        }
        if !free.moves.is_empty() {
            shares.push(safe.gain.expected / free.gain.expected);
        }
    }
    let percent = 100.0 * shares.iter().sum::<f64>() / shares.len() as f64;
    println!("{rounds} safe rounds, {harmful_trade_offs} harmful trade-offs");
    println!("on average, {percent:.0} % of the unconstrained gain remains");
    // Neither recommending nothing nor a model without harm may pass.
    assert!(rounds > 100 && harmful_trade_offs > 10);
}

#[test]
fn search_finds_the_best_safe_moves_and_an_assessment_agrees() {
    for seed in 0..200 {
        let application = Application::draw(&mut ChaCha8Rng::seed_from_u64(seed), 1, false);
        let safe = application.recommend(true);
        let error = safe.gain.expected - application.best_safe_gain_ms();
        assert!(error.abs() <= 1e-4 * safe.before, "seed {seed}: {error}");
        for found in std::iter::once(&safe).chain(safe.trade_off.as_deref()) {
            let assessed = MoveSafety::assess(
                &application.snapshot(),
                &application.traffic(),
                Some(&application.delays),
                &found.moves,
            );
            assert_eq!(assessed, found.safety(), "seed {seed}");
        }
    }
}

/// Moving `w1` next to `w3` leaves the sorted round trips of every edge as they are, or shorter.
#[test]
fn swapping_the_distances_of_callers_is_a_trade_off() {
    let both = Call {
        is_parallel: true,
        ..call(0, 1, &[call(1, 1, &[]), call(2, 1, &[])])
    };
    let application = Application {
        delays: delays(NODES, |_, _| 20_000),
        nodes: vec![vec![0, 1], vec![0], vec![0], vec![1]],
        pinned: vec![0, 2, 3],
        requests: vec![
            (100.0, both),
            (100.0, call(0, 1, &[call(1, 1, &[call(3, 1, &[])])])),
        ],
        connections: BTreeMap::new(),
        max_moves: None,
    };

    let safe = application.recommend(true);
    assert_eq!(safe.moves, []);
    let swapped = application.after(&safe.trade_off.unwrap());
    assert_eq!(swapped.nodes[1], [1]);
    assert!(swapped.is_slower_than(&application));
}

#[test]
fn caller_may_swap_its_distances_from_replicas_that_call_nothing() {
    let booking = call(1, 1, &[call(2, 1, &[]), call(3, 2, &[])]);
    let application = Application {
        delays: delays(NODES, |a, b| [0, 20_000, 40_000, 30_000][a + b]),
        nodes: vec![vec![0], vec![1, 2], vec![0, 2], vec![0]],
        pinned: vec![0, 2, 3],
        requests: vec![(100.0, call(0, 1, &[booking]))],
        connections: BTreeMap::new(),
        max_moves: None,
    };
    assert_eq!(
        application.after(&application.recommend(true)).nodes[1],
        [1, 0]
    );
}

/// Returns the calls of Online Boutique. Its Redis holds local data, and so stays.
fn boutique() -> Application {
    let [
        currency,
        catalog,
        basket,
        redis,
        recommender,
        ads,
        shipping,
        checkout,
        payment,
        email,
    ] = std::array::from_fn(|index| index + 1);
    let cart = call(basket, 1, &[call(redis, 1, &[])]);
    let suggest = call(recommender, 1, &[call(catalog, 1, &[])]);
    let order = [
        cart.clone(),
        cart.clone(),
        call(catalog, 1, &[]),
        call(currency, 2, &[]),
        call(shipping, 2, &[]),
        call(payment, 1, &[]),
        call(email, 1, &[]),
    ];
    // The number of requests, their calls to `currency` and to `catalog`, and their other calls.
    let pages = [
        (200.0, 10, 1, vec![cart.clone(), call(ads, 1, &[])]),
        (
            500.0,
            2,
            6,
            vec![cart.clone(), suggest.clone(), call(ads, 1, &[])],
        ),
        (
            200.0,
            3,
            6,
            vec![cart, suggest.clone(), call(shipping, 1, &[])],
        ),
        (100.0, 1, 5, vec![call(checkout, 1, &order), suggest]),
    ];
    let requests = pages.map(|(count, prices, products, mut calls)| {
        calls.extend([call(currency, prices, &[]), call(catalog, products, &[])]);
        (count, call(0, 1, &calls))
    });
    Application {
        delays: delays(NODES, |a, b| [0, 10_000, 20_000, 15_000][a + b]),
        nodes: [0, 2, 1, 2, 1, 2, 1, 0, 0, 2, 0]
            .map(|node| vec![node])
            .into(),
        pinned: vec![0, redis],
        requests: requests.into(),
        connections: BTreeMap::new(),
        max_moves: None,
    }
}

#[test]
fn most_of_the_gain_remains_for_online_boutique() {
    let rng = &mut ChaCha8Rng::seed_from_u64(1);
    let mut application = boutique();
    let mut shares = Vec::new();
    for _ in 0..=20 {
        let safe = application.recommend(true);
        assert!(!application.after(&safe).is_slower_than(&application));
        shares.push(100.0 * safe.gain.expected / application.recommend(false).gain.expected);
        for nodes in &mut application.nodes[1..] {
            nodes[0] = rng.random_range(0..NODES);
        }
    }
    let fixed = shares[0];
    let random = shares[1..].iter().sum::<f64>() / 20.0;
    println!(
        "{fixed:.0} % of the unconstrained gain remains, and {random:.0} % from random starts"
    );
    assert!(fixed >= 80.0);
}
