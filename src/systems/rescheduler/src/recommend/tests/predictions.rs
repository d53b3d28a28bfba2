//! Compares predictions with a model of applications whose true pod-to-pod calls are known.

use std::time::Duration;

use longhaul_harness::seeds::scaled;

use super::*;
use crate::test_fixtures::object;
use crate::traffic::{TrafficEdge, TrafficEndpoint};

const REQUESTS: f64 = 600.0;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Client {
    /// Opens a connection for each call, to each replica in turn.
    Short,
    /// Keeps this number of connections, each to a random replica.
    Pool(usize),
    /// Uses a Service that selects only the first replica.
    Primary,
}

#[derive(Debug, Clone)]
struct Call {
    from: usize,
    to: usize,
    times: f64,
    client: Client,
    /// The number of segments that are counted for each call.
    overcount: f64,
    is_counted: bool,
    /// The replicas to which each caller is connected.
    connections: Vec<Vec<usize>>,
}

impl Call {
    fn pooled(from: usize, to: usize, times: f64, replica: usize) -> Self {
        Self {
            from,
            to,
            times,
            client: Client::Pool(1),
            overcount: 1.0,
            is_counted: true,
            connections: vec![vec![replica]],
        }
    }
}

/// An application whose requests enter at the workload 0.
#[derive(Debug, Clone)]
struct Application {
    delays: DelayMatrix,
    /// The node of each replica of each workload.
    nodes: Vec<Vec<usize>>,
    /// Calls in topological order.
    calls: Vec<Call>,
}

impl Application {
    fn generate(rng: &mut ChaCha8Rng) -> Self {
        let hosts = rng.random_range(3..7);
        let mut nodes = vec![vec![0]];
        let mut calls = Vec::new();
        for to in 1..rng.random_range(2..6) {
            let replicas = rng.random_range(0..4_usize).max(1);
            nodes.push((0..replicas).map(|_| rng.random_range(0..hosts)).collect());
            let client = [
                Client::Short,
                Client::Pool(1),
                Client::Pool(3),
                Client::Primary,
            ][rng.random_range(0..4)];
            for from in BTreeSet::from([rng.random_range(0..to), rng.random_range(0..to)]) {
                let connections = nodes[from].iter().map(|_| match client {
                    Client::Short => (0..replicas).collect(),
                    Client::Pool(size) => {
                        (0..size).map(|_| rng.random_range(0..replicas)).collect()
                    }
                    Client::Primary => vec![0],
                });
                calls.push(Call {
                    from,
                    to,
                    client,
                    connections: connections.collect(),
                    times: rng.random_range(0.7..2.0),
                    overcount: rng.random_range(-3.0..3.0_f64).max(1.0),
                    is_counted: rng.random_bool(0.9),
                });
            }
        }
        Self {
            delays: delays(hosts, |_, _| rng.random_range(100..50_000)),
            nodes,
            calls,
        }
    }

    /// Returns the true calls on each connection, with the calling and the called replica.
    fn flows(&self) -> Vec<(&Call, usize, usize, f64)> {
        let mut load: Vec<_> = self
            .nodes
            .iter()
            .map(|nodes| vec![0.0; nodes.len()])
            .collect();
        load[0][0] = REQUESTS;
        let mut flows = Vec::new();
        for call in &self.calls {
            for (client, servers) in call.connections.iter().enumerate() {
                for server in servers {
                    let count = load[call.from][client] * call.times / servers.len() as f64;
                    load[call.to][*server] += count;
                    flows.push((call, client, *server, count));
                }
            }
        }
        flows
    }

    fn response_ms(&self) -> f64 {
        let times = self
            .flows()
            .into_iter()
            .map(|(call, client, server, count)| {
                let round_trip = self
                    .delays
                    .round_trip(self.nodes[call.from][client], self.nodes[call.to][server]);
                let trips = if call.client == Client::Short {
                    2.0
                } else {
                    1.0
                };
                trips * count * round_trip.as_millis_f64()
            });
        times.sum::<f64>() / REQUESTS
    }

    fn observe(&self, has_pairs: bool) -> TrafficGraph {
        let mut traffic = TrafficGraph::new("model", Duration::from_secs(60));
        let requests = TrafficEdge {
            calls: Some(REQUESTS),
            ..TrafficEdge::default()
        };
        traffic.add(
            TrafficEndpoint::Unknown,
            TrafficEndpoint::Workload("w0".to_owned()),
            &requests,
        );
        for (call, client, server, count) in self.flows() {
            let segments = count * call.overcount;
            let edge = TrafficEdge {
                request: Some(count * 150.0),
                calls: call.is_counted.then_some(segments),
                excess_calls: if call.overcount > 1.0 {
                    segments * 2.0 / 3.0
                } else {
                    0.0
                },
                connections: (call.client == Client::Short).then_some(count),
                ..TrafficEdge::default()
            };
            let [from, to] =
                [call.from, call.to].map(|index| TrafficEndpoint::Workload(format!("w{index}")));
            let pods = [format!("{from}-h-{client}"), format!("{to}-h-{server}")];
            if has_pairs {
                traffic.add_pair(from, to, [&pods[0], &pods[1]], &edge);
            } else {
                traffic.add(from, to, &edge);
            }
        }
        traffic
    }

    fn recommend(&self, has_pairs: bool, policy: &'static str) -> Recommendation {
        let mut snapshot = cluster(&vec!["a"; self.delays.names().len()]);
        let mut restrictions = MoveRestrictions::default();
        for (index, nodes) in self.nodes.iter().enumerate() {
            let name = format!("w{index}");
            let nodes: Vec<&str> = nodes
                .iter()
                .map(|node| self.delays.names()[*node].as_str())
                .collect();
            let first = snapshot.pods.len();
            snapshot.deploy(&name, &nodes, &json!({}));
            if index == 0
                || self
                    .calls
                    .iter()
                    .any(|call| call.to == index && call.client == Client::Primary)
            {
                for pod in &mut snapshot.pods[first..] {
                    pod.metadata.owner_references[0].kind = "StatefulSet".to_owned();
                    pod.metadata.owner_references[0].name.clone_from(&name);
                }
                snapshot.pods[first]
                    .metadata
                    .labels
                    .insert("primary".to_owned(), name.clone());
                snapshot.services.push(object(
                    json!({"spec": {"selector": {"primary": name}}}),
                    &json!({}),
                ));
                restrictions.pinned.insert(name, String::new());
            }
        }
        let request = RecommendationRequest {
            snapshot: &snapshot,
            traffic: &self.observe(has_pairs),
            delays: Some(&self.delays),
            objective: CostObjective::Calls,
            entries: &["w0".to_owned()],
            restrictions: &restrictions,
        };
        recommend(request, &mut *placer(policy, 1), NO_DEADLINE).unwrap()
    }

    fn apply(&mut self, step: &RecommendedMove) {
        let (workload, replica) = step.pod.as_ref().unwrap()[1..].split_once("-h-").unwrap();
        let [workload, replica, to] =
            [workload, replica, &step.to[1..]].map(|text| text.parse::<usize>().unwrap());
        self.nodes[workload][replica] = to - 1;
    }

    /// Returns the mean response time over all replicas to which the pools may connect.
    fn mean_response_ms(&self) -> f64 {
        let mut spread = self.clone();
        for call in &mut spread.calls {
            if matches!(call.client, Client::Pool(_)) {
                call.connections
                    .fill((0..self.nodes[call.to].len()).collect());
            }
        }
        spread.response_ms()
    }
}

fn contains(estimate: RangeEstimate, value: f64) -> bool {
    (estimate.low - 1e-5..=estimate.high + 1e-5).contains(&value)
}

#[test]
fn seeded_gains_are_within_their_range_and_never_a_loss() {
    let mut recommended = 0;
    let mut exact = 0;
    for seed in 0..scaled(4_000) {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let application = Application::generate(&mut rng);
        let policy = ["netmarks", "pga", "random"][rng.random_range(0..3)];
        let found = application.recommend(rng.random_bool(0.75), policy);
        let before = application.mean_response_ms();
        assert!(contains(found.cost, before), "seed {seed}");

        let mut moved = application.clone();
        for (step, detail) in found.moves.iter().zip(&found.details) {
            moved.apply(step);
            let gain = before - moved.mean_response_ms();
            assert!(contains(detail.total_gain, gain), "seed {seed}");
        }
        let gain = before - moved.mean_response_ms();
        assert!(
            gain > -1e-5 && contains(found.gain, gain),
            "seed {seed}: {gain}, {:?}",
            found.gain
        );
        if !found.moves.is_empty() {
            recommended += 1;
            exact += usize::from(found.gain.high - found.gain.low < 1e-5);
        }
    }
    // Recommending nothing, or stating only wide ranges, must not pass.
    assert!(
        recommended > scaled(1_200) && exact > scaled(200),
        "{recommended}, {exact}"
    );
}

/// Returns an application on three nodes with round trips of 20 ms (n1, n2), 40 ms (n1, n3) and
/// 30 ms.
fn on_three_nodes(nodes: &[&[usize]], calls: &[Call]) -> Application {
    Application {
        delays: delays(3, |a, b| [0, 10_000, 20_000, 15_000][a + b]),
        nodes: nodes.iter().map(|nodes| nodes.to_vec()).collect(),
        calls: calls.to_vec(),
    }
}

#[test]
fn caller_stays_with_the_primary_of_its_database() {
    let queries = Call {
        client: Client::Primary,
        ..Call::pooled(1, 2, 5.0, 0)
    };
    let application = on_three_nodes(
        &[&[0], &[0], &[0, 2, 2]],
        &[Call::pooled(0, 1, 1.0, 0), queries],
    );
    for has_pairs in [true, false] {
        let found = application.recommend(has_pairs, "search");
        assert!(found.moves.is_empty() && found.before < 1e-9);
    }
}

#[test]
fn advice_is_the_same_whichever_replica_a_connection_uses() {
    for replica in [0, 1] {
        let found = on_three_nodes(&[&[0], &[1, 2]], &[Call::pooled(0, 1, 1.0, replica)])
            .recommend(true, "search");
        assert_eq!(moves(&found), ["w1 n3 n1 20.0 ms"]);
        assert!(found.is_mean && found.safety().is_safe());
    }
}

#[test]
fn lengthened_edge_is_reported_or_if_uncounted_avoided() {
    let [counted, uncounted] = [true, false].map(|is_counted| {
        let queries = Call {
            client: Client::Primary,
            is_counted,
            ..Call::pooled(1, 2, 0.01, 0)
        };
        let calls = [Call::pooled(0, 1, 0.5, 0), queries];
        on_three_nodes(&[&[0], &[1], &[1]], &calls).recommend(true, "search")
    });
    assert_eq!(counted.lengthened, [["w1", "w2"]]);
    assert!(
        why(&uncounted, "w1")
            .ends_with("the move could add latency to w1 → w2, whose call count is unknown")
    );
}
