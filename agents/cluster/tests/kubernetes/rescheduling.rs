//! Tests of traffic measurement from socket statistics, placement recommendations and the
//! rescheduling controller, on real Deployments.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::process::Command;

use longhaul_harness::executable;
use serde_json::{Value, json};

use crate::cluster::{Cluster, file, program};
use crate::shop::{Load, OnFirstNode, PORT, SERVICES, start_shop};

pub(crate) const OBJECT: &str = "rescheduler longhaul --namespace=shop";

fn parse(json: &str) -> Value {
    serde_json::from_str(json).unwrap()
}

/// Sends 1,000 requests of 200 bytes from a node to the `store` service. Returns the total size of
/// the responses in bytes.
fn call_store(cluster: &Cluster, node: &str, is_persistent: bool) -> usize {
    let client = Cluster::spawn_in(&cluster.namespace(node), move || {
        let request = format!(
            "{:x<196}\r\n\r\n",
            "GET / HTTP/1.1\r\nHost: store\r\nPadding: "
        );
        let mut kept = None;
        let mut received = 0;
        for _ in 0..1_000 {
            let mut stream = kept
                .take()
                .unwrap_or_else(|| TcpStream::connect((SERVICES[2].1, PORT)).unwrap());
            stream.write_all(request.as_bytes()).unwrap();
            received += stream.read(&mut [0; 1_000]).unwrap();
            kept = is_persistent.then_some(stream);
        }
        received
    });
    client.join().unwrap()
}

fn sockets_count_calls_and_bytes(cluster: &Cluster) {
    let responses = [
        call_store(cluster, "n1", true),
        call_store(cluster, "n2", false),
    ];
    let folder = tempfile::tempdir().unwrap();
    let edges = folder.path().join("edges.csv");
    let command = format!(
        "traffic --kube --namespace shop --over 1h --output {}",
        edges.display()
    );
    cluster.longhaul(&command).printed("from sockets");
    let edges = std::fs::read_to_string(edges).unwrap();
    for (node, response) in ["n1", "n2"].into_iter().zip(responses) {
        let line = edges
            .lines()
            .find_map(|line| line.strip_prefix(&format!("node:{node},store,")));
        let found = line
            .expect(&edges)
            .split(',')
            .map(|cell| cell.parse::<usize>().unwrap());
        for (found, expected) in found.zip([200_000, response, 1_000]) {
            assert!(
                found.abs_diff(expected) <= expected / 100,
                "not {expected} in {edges}"
            );
        }
    }
    assert!(!edges.contains("node:n3"), "probes are listed: {edges}");
}

/// Checks that agents close their sockets in a deleted pod, which would otherwise keep its network
/// namespace alive.
fn agents_release_deleted_pods(cluster: &Cluster) {
    let selector = "pods --namespace=longhaul-traffic --field-selector=spec.nodeName=n2";
    let agent = cluster.field(selector, ".items[*].metadata.name");
    let path =
        format!("/api/v1/namespaces/longhaul-traffic/pods/{agent}:9104/proxy/flows?seconds=1");
    let observed = || parse(&cluster.kubectl(&format!("get --raw {path}")))["observed"].clone();
    cluster
        .kubectl_with_objects("apply --namespace=shop", crate::pods::pod("brief", 2, None))
        .succeeded();
    let mut address = Value::Null;
    cluster.eventually("the agent observes the new pod", || {
        address = json!(cluster.field("pod brief --namespace=shop", ".status.podIP"));
        observed().as_array().unwrap().contains(&address)
    });
    cluster.kubectl("delete pod brief --namespace=shop");
    cluster.eventually("the agent has closed its namespace", || {
        !observed().as_array().unwrap().contains(&address)
    });
}

/// Runs `place --kube` as a user who has only the `longhaul-observer` roles.
fn place_as_observer(cluster: &Cluster, options: &str) -> Value {
    let folder = tempfile::tempdir().unwrap();
    let kubectl = folder.path().join("kubectl");
    let script = format!(
        "#!/bin/sh\nexec {}/kubectl --as=reader \"$@\"\n",
        cluster.state.display()
    );
    executable::write(&kubectl, &script);
    let command = format!("place --kube --namespace shop --pin front --over 10s --json {options}");
    let output = Command::new(program("longhaul"))
        .env("LONGHAUL_KUBECTL", kubectl)
        .args(command.split_whitespace())
        .output()
        .unwrap();
    serde_json::from_slice(&output.stdout)
        .unwrap_or_else(|_| json!({"error": String::from_utf8_lossy(&output.stderr)}))
}

fn targets(recommendation: &Value) -> Vec<String> {
    recommendation["moves"]
        .as_array()
        .into_iter()
        .flatten()
        .map(|pod_move| format!("{} {}", pod_move["workload"], pod_move["to"]).replace('"', ""))
        .collect()
}

/// Checks that a read-only user can get a recommendation. Returns the predicted gain in
/// milliseconds.
fn recommendation_needs_only_read_access(cluster: &Cluster) -> f64 {
    cluster
        .kubectl("create clusterrolebinding reader --clusterrole=longhaul-observer --user=reader");
    cluster.kubectl(
        "-n longhaul-traffic create rolebinding reader --role=longhaul-observer --user=reader",
    );
    let mut gain = 0.0;
    cluster.eventually("the measured delays give a gain of two round trips", || {
        let found = place_as_observer(cluster, "");
        gain = found["before"].as_f64().unwrap_or_default()
            - found["after"].as_f64().unwrap_or_default();
        targets(&found) == ["cart n1", "store n1"]
            && found["safe"] == true
            && (64.0..96.0).contains(&gain)
    });
    for node in [
        "n1 topology.kubernetes.io/zone=a",
        "n2 n3 topology.kubernetes.io/zone=b",
    ] {
        cluster.kubectl(&format!("label node {node}"));
    }
    let by_zones = place_as_observer(cluster, "--by zones");
    assert_eq!(by_zones["unit"], "GB a day", "{by_zones}");
    assert_eq!(targets(&by_zones).len(), 2, "{by_zones}");
    gain
}

fn apply_rescheduler(cluster: &Cluster, mode: &str, pinned: &[&str]) {
    cluster.apply(json!({
        "apiVersion": "longhaul.dev/v1alpha1",
        "kind": "Rescheduler",
        "metadata": {"name": "longhaul", "namespace": "shop"},
        "spec": {
            "mode": mode,
            "entry": {"service": "front", "probe": "/"},
            "pinned": pinned,
            // Moving `cart` alone swaps equal delays, which a busy machine may measure as unequal.
            "allowTradeOffs": !pinned.is_empty(),
            "trigger": {"every": "3s", "window": "15s", "target": "30ms", "coolDown": "0s"},
            "budget": {"samePodAfter": "0s"},
        },
    }));
}

pub(crate) fn wait_for_condition(cluster: &Cluster, kind: &str, reason: &str) {
    let path = format!(".status.conditions[?(@.type==\"{kind}\")].reason");
    cluster.within(240, &format!("{kind} is {reason}"), || {
        cluster.field(OBJECT, &path) == reason
    });
}

fn moves(cluster: &Cluster) -> String {
    cluster.field("podmoves --namespace=shop", ".items[*].spec.to")
}

fn slower_responses_are_rolled_back(cluster: &Cluster) {
    cluster.configure_cart(OnFirstNode::Slow);
    // Only `cart` may move, and only to n1.
    cluster.kubectl("cordon n3");
    apply_rescheduler(cluster, "Move", &["store"]);
    wait_for_condition(cluster, "LastRoundKept", "RolledBack");
    wait_for_condition(cluster, "Moving", "Barred");
    assert_eq!(moves(cluster), "n1 n2");
    assert_eq!(cluster.field(OBJECT, ".status.kept.cart"), "");
    assert_eq!(cluster.nodes_of("cart"), "n2");
    cluster.kubectl(&format!("delete {OBJECT}"));
    cluster.eventually("its moves are deleted with it", || {
        moves(cluster).is_empty()
    });
    cluster.configure_cart(OnFirstNode::Normal);
    cluster.kubectl("uncordon n3");
}

fn placement_survives_a_rollout(cluster: &Cluster) {
    assert_eq!(
        parse(&cluster.field(OBJECT, ".status.kept")),
        json!({"cart": ["n1"], "front": ["n1"], "store": ["n1"]})
    );
    cluster.kubectl("rollout restart deployment --namespace=shop");
    for name in ["front", "cart", "store"] {
        cluster.kubectl(&format!(
            "rollout status deployment {name} --namespace=shop"
        ));
        cluster.settled_pod(name);
        assert_eq!(cluster.nodes_of(name), "n1");
    }
    wait_for_condition(cluster, "Moving", "NothingToGain");
    assert_eq!(moves(cluster), "n1 n1");
}

#[test]
fn controller_observes_then_moves_then_rolls_back() {
    let sets = [
        "traffic",
        "testbed",
        "measure --every 10s",
        "rescheduler --namespaces shop",
    ];
    let Some(cluster) = start_shop(&sets) else {
        return;
    };
    cluster.eventually("every node has a traffic agent", || {
        cluster.field(
            "daemonset longhaul-traffic -n longhaul-traffic",
            ".status.numberReady",
        ) == "3"
    });
    sockets_count_calls_and_bytes(&cluster);
    agents_release_deleted_pods(&cluster);

    cluster.wait_for_testbed(3);
    let matrix = file("0,20,20\n20,0,20\n20,20,0\n");
    let apply = format!("apply --kube {} --detach --for 1h", matrix.path().display());
    cluster.longhaul(&apply).succeeded();
    let load = Load::start(&cluster);
    let predicted = recommendation_needs_only_read_access(&cluster);
    slower_responses_are_rolled_back(&cluster);

    let before = load.next_fastest_ms(&cluster);
    apply_rescheduler(&cluster, "Move", &[]);
    wait_for_condition(&cluster, "LastRoundKept", "Kept");
    let after = load.next_fastest_ms(&cluster);
    println!("{before:.1} ms → {after:.1} ms; predicted gain {predicted:.1} ms");
    assert!(before >= 80.0 && after < 15.0, "{before} → {after}");
    placement_survives_a_rollout(&cluster);
    load.assert_lossless();

    let path = "/api/v1/namespaces/longhaul-rescheduler/services/longhaul-rescheduler:metrics/proxy/metrics";
    let metrics = cluster.kubectl(&format!("get --raw {path}"));
    for line in [
        r#"longhaul_rescheduler_moves_total{namespace="shop",phase="Done"} 4"#,
        r#"longhaul_rescheduler_rounds_total{namespace="shop",outcome="RolledBack"} 1"#,
    ] {
        assert!(metrics.contains(line), "{metrics}");
    }
}
