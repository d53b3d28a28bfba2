//! Tests on larger clusters: a full delay matrix, agents killed at random times, and nodes that
//! join and leave.

use std::time::Duration;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

use crate::cluster::{Cluster, list, node_delays, root, start};
use crate::processes::{processes, with_their_containers};

const NODES: usize = 9;

/// Number of rounds in which the agents of all nodes are killed.
const ROUNDS: usize = 12;

#[test]
fn delays_pass_verification_and_are_cleared_on_agent_exit() {
    let Some(cluster) = start(NODES, "routes", &[]) else {
        return;
    };
    cluster.install("testbed");
    cluster.wait_for_testbed(NODES);
    all_paths_are_proved(&cluster);
    killed_agents_leave_nothing(&cluster);
}

fn all_paths_are_proved(cluster: &Cluster) {
    let matrix = root().join("matrices/trade.csv");
    let file = matrix.display();
    let apply = || {
        let applied = cluster.longhaul(&format!("apply --kube {file} --map=sorted --for=1h"));
        applied.printed("pings confirm them on 9 of 9 nodes");
        applied.stderr + &applied.stdout
    };
    apply();
    let verified = cluster.verify("--map=sorted", &matrix);
    let verdict = format!("PASS: all {} paths are within", NODES * (NODES - 1));
    assert!(
        verified.is_success() && verified.stdout.contains(&verdict),
        "{verified:?}"
    );
    let again = apply();
    assert!(again.contains("nothing had to change"), "{again}");
    cluster.longhaul("clear --kube").succeeded();
}

/// Returns the qdiscs and filters of a node's interface, without counters.
fn settings(cluster: &Cluster, node: usize) -> String {
    let commands = [
        "tc qdisc show dev eth0",
        "tc filter show dev eth0 ingress",
        "tc filter show dev eth0 egress",
    ];
    commands
        .map(|command| cluster.on(&format!("n{node}"), command).stdout)
        .concat()
}

/// Kills the agents repeatedly and checks that no state remains. In half of the rounds the guard
/// process is killed too, so only the restarted processes can clean up.
fn killed_agents_leave_nothing(cluster: &Cluster) {
    for node in 1..=NODES {
        for command in [
            "tc qdisc add dev eth0 clsact",
            "tc filter add dev eth0 ingress pref 7 protocol ip u32 match u32 0 0 flowid :1",
        ] {
            cluster.on(&format!("n{node}"), command).succeeded();
        }
    }
    let before: Vec<String> = (1..=NODES).map(|node| settings(cluster, node)).collect();
    let mut rng = ChaCha8Rng::seed_from_u64(19);
    let mut delayed = 0;
    for round in 0..ROUNDS {
        declare_ring(cluster);
        std::thread::sleep(Duration::from_millis(rng.random_range(0..1_500)));
        delayed += usize::from(!is_undelayed(cluster, 1));
        let commands = if round % 2 == 0 {
            &["delays"][..]
        } else {
            &["delays", "guard"]
        };
        for node in 1..=NODES {
            let name = format!("n{node}");
            let first: Vec<i32> = commands
                .iter()
                .flat_map(|command| processes(cluster, &name, command))
                .collect();
            assert!(
                first.len() >= commands.len(),
                "{commands:?} of {name}: {first:?}"
            );
            for pid in with_their_containers(&first) {
                let _ = kill(Pid::from_raw(pid), Signal::SIGKILL);
            }
        }
        cluster.kubectl("delete nodedelays --all");
        // A guard needs 6 s to clean up. If it was killed too, the kubelet must restart it first,
        // which takes longer on a busy machine.
        let seconds = if commands.len() == 1 { 10 } else { 30 };
        cluster.within(seconds, "killed agents leave no delay", || {
            (1..=NODES).all(|node| is_undelayed(cluster, node))
        });
        cluster.within(20, "other settings are as before", || {
            (1..=NODES).all(|node| settings(cluster, node) == before[node - 1])
        });
        // Container restarts back off after the first one, so start over with new pods.
        if round % 2 == 1 {
            cluster.kubectl("--namespace=longhaul-testbed delete pods --all --grace-period=1");
        }
        cluster.eventually("every node has an agent and a guard again", || {
            (1..=NODES).all(|node| {
                ["delays", "guard"]
                    .iter()
                    .all(|command| !processes(cluster, &format!("n{node}"), command).is_empty())
            })
        });
        cluster.wait_for_testbed(NODES);
    }
    assert!(
        delayed > ROUNDS / 4,
        "packets were delayed in {delayed} rounds only when their agents were killed"
    );
}

fn next(node: usize) -> usize {
    node % NODES + 1
}

/// Creates `NodeDelays` objects that delay the packets from each node to the next, forming a ring.
fn declare_ring(cluster: &Cluster) {
    cluster.apply(list((1..=NODES).map(|node| {
        let next = next(node);
        let address = format!("10.77.0.{}", 10 + next);
        let path = json!({"to": format!("n{next}"), "selectors": [address], "delay": "100ms"});
        let spec = json!({"permanent": true, "paths": [path]});
        node_delays(&format!("n{node}"), &spec)
    })));
}

fn is_undelayed(cluster: &Cluster, node: usize) -> bool {
    cluster
        .ping(&format!("n{node}"), &format!("n{}", next(node)))
        .is_some_and(|rtt| rtt < 50.0)
}

#[test]
fn matrix_follows_joining_and_leaving_nodes() {
    let Some(cluster) = start(8, "routes", &[]) else {
        return;
    };
    cluster.install("measure --every 10s");
    cluster.eventually("eight nodes are measured", || is_measured(&cluster, 8));
    for node in 6..=8 {
        cluster.remove_node(node);
    }
    cluster.eventually("five nodes are measured", || is_measured(&cluster, 5));
    for node in 6..=8 {
        cluster.restart_node(node);
    }
    cluster.eventually("eight nodes are measured again", || {
        is_measured(&cluster, 8)
    });
    for node in 5..=8 {
        cluster.remove_node(node);
    }
    cluster.eventually("four nodes are measured", || is_measured(&cluster, 4));
}

/// Returns `true` if exactly the first `nodes` nodes are measured and have a `NodeLatencies`
/// object.
fn is_measured(cluster: &Cluster, nodes: usize) -> bool {
    let names: Vec<String> = (1..=nodes).map(|node| format!("n{node}")).collect();
    let (code, found) = cluster.latencies();
    let objects = cluster.kubectl("get nodelatencies --no-headers");
    code == Some(0) && found["nodes"] == Value::from(names) && objects.lines().count() == nodes
}
