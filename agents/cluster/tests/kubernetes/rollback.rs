//! One move and one rollback under load, short enough for the system tier.

use std::thread;

use serde_json::json;

use crate::cluster::Cluster;
use crate::rescheduling::{OBJECT, wait_for_condition};
use crate::shop::{Load, OnFirstNode, start_shop};

/// Restarts `front` on n1 without its `preStop` hook, and returns its pod.
fn remove_hook(cluster: &Cluster) -> String {
    let patch = json!({"spec": {"template": {"spec": {
        "terminationGracePeriodSeconds": 20,
        "containers": [{"name": "nginx", "lifecycle": null}],
    }}}});
    cluster.kubectl("--namespace=shop annotate deployment front longhaul.dev/overlap=accept");
    cluster.kubectl("cordon n2 n3");
    cluster.kubectl(&format!(
        "--namespace=shop patch deployment front --patch={patch}"
    ));
    cluster.kubectl("--namespace=shop rollout status deployment front --timeout=120s");
    cluster.kubectl("uncordon n2 n3");
    cluster.settled_pod("front")
}

/// Moves `front` to n3. Its clients do not retry, so they notice every refused connection.
fn pod_without_hook_moves(cluster: &Cluster, pod: &str, load: &Load) {
    thread::scope(|scope| {
        let command = scope.spawn(|| cluster.move_pod("front n1 n3 --timeout 90s").succeeded());
        cluster.eventually("the old pod is draining", || {
            assert!(!command.is_finished(), "the move ended without draining");
            cluster
                .field("podmoves --namespace=shop", ".items[*].status.message")
                .contains("was removed from its Services")
        });
        cluster
            .try_kubectl(
                "drain n1 --dry-run=server --pod-selector=longhaul.dev/leaving \
                 --delete-emptydir-data --timeout=60s",
            )
            .printed(&format!("evicting pod shop/{pod}"));
    });
    assert_ne!(cluster.settled_pod("front"), pod);
    assert_eq!(cluster.nodes_of("front"), "n3");
    assert_eq!(
        cluster.field("pdb front --namespace=shop", ".status.currentHealthy"),
        "1",
        "the budget still counts the drained pod"
    );
    load.wait_for_requests(cluster);
    load.assert_lossless();
}

/// Makes n1, where `cart` fails, the only node on which it can join the zone of its peers.
fn failing_move_is_rolled_back(cluster: &Cluster) {
    cluster.configure_cart(OnFirstNode::Failing);
    cluster.kubectl("label node n1 n3 topology.kubernetes.io/zone=a");
    cluster.kubectl("label node n2 topology.kubernetes.io/zone=b");
    cluster.kubectl("cordon n3");
    cluster.apply(json!({
        "apiVersion": "longhaul.dev/v1alpha1",
        "kind": "Rescheduler",
        "metadata": {"name": "longhaul", "namespace": "shop"},
        "spec": {
            "mode": "Move",
            "entry": {"service": "front", "probe": "/"},
            "by": "zones",
            "pinned": ["store"],
            "trigger": {"every": "3s", "window": "15s"},
        },
    }));
    wait_for_condition(cluster, "LastRoundKept", "RolledBack");
    let verdict = cluster.field(
        OBJECT,
        ".status.conditions[?(@.type==\"LastRoundKept\")].message",
    );
    assert!(
        verdict.contains("requests failed (status 503") && verdict.contains("now cart runs on n2"),
        "{verdict}"
    );
    assert_eq!(cluster.field(OBJECT, ".status.budget.barred[*].to"), "n1");
    cluster.settled_pod("cart");
    assert_eq!(cluster.nodes_of("cart"), "n2");
}

#[test]
fn move_loses_nothing_and_harm_is_rolled_back() {
    let Some(cluster) = start_shop(&["traffic", "rescheduler --namespaces shop"]) else {
        return;
    };
    cluster.wait_for_rescheduler();
    let pod = remove_hook(&cluster);
    let load = Load::start(&cluster);
    pod_without_hook_moves(&cluster, &pod, &load);
    failing_move_is_rolled_back(&cluster);
    drop(load);

    let recovered = Load::start(&cluster);
    recovered.wait_for_requests(&cluster);
    recovered.assert_lossless();
}
