//! Tests of the rules for movable pods and permitted nodes.
#![allow(clippy::unwrap_used)]

use serde_json::{Value, json};

use super::{
    ClusterSnapshot, DrainBlocker, LocalData, MoveBlocker, PodAssignment, SchedulingObstacle,
};
use crate::test_fixtures::{cluster, deployment, object};

const ZONE: &str = "topology.kubernetes.io/zone";
const HOST: &str = "kubernetes.io/hostname";
const REQUIRED: &str = "requiredDuringSchedulingIgnoredDuringExecution";

fn with_cart(pod: &Value) -> ClusterSnapshot {
    let mut snapshot = cluster(&["a", "a", "b"]);
    snapshot.deploy("cart", &["n1"], pod);
    snapshot
}

fn verdict(snapshot: &ClusterSnapshot) -> Result<(), MoveBlocker> {
    snapshot.check_movable(&snapshot.pods[0], &[0])
}

fn named<T: serde::de::DeserializeOwned>(spec: &Value) -> T {
    object(json!({"metadata": {"name": "x"}, "spec": spec}), &json!({}))
}

fn by_hash(kind: &'static str) -> Result<(), MoveBlocker> {
    Err(MoveBlocker::SelectedByHash(kind, "x".into()))
}

#[test]
fn pod_is_immovable_due_to_its_owner_metadata_or_spec() {
    let requests = json!({"requests": {"cpu": "1"}});
    let owner = json!([{"kind": "StatefulSet", "name": "cart", "controller": true}]);
    let claim = json!({"name": "data", "persistentVolumeClaim": {"claimName": "x"}});
    let evict = "cluster-autoscaler.kubernetes.io/safe-to-evict";
    let karpenter = "karpenter.sh/do-not-disrupt";
    let descheduler = "descheduler.alpha.kubernetes.io/prefer-no-eviction";
    for (patch, expected) in [
        (
            json!({"metadata": {"ownerReferences": owner}}),
            MoveBlocker::Kind("StatefulSet".into()),
        ),
        (
            json!({"metadata": {"ownerReferences": null}}),
            MoveBlocker::Kind("Pod".into()),
        ),
        (
            json!({"metadata": {"labels": {"longhaul.dev/move": "never"}}}),
            MoveBlocker::Marked("longhaul.dev/move"),
        ),
        (
            json!({"metadata": {"annotations": {karpenter: "true"}}}),
            MoveBlocker::Marked(karpenter),
        ),
        (
            json!({"metadata": {"annotations": {descheduler: ""}}}),
            MoveBlocker::Marked(descheduler),
        ),
        (
            json!({"metadata": {"annotations": {evict: "false"}}}),
            MoveBlocker::Marked(evict),
        ),
        (
            json!({"spec": {"volumes": [{"name": "data", "hostPath": {}}]}}),
            MoveBlocker::Volume("data".into()),
        ),
        (
            json!({"spec": {"volumes": [claim]}}),
            MoveBlocker::Volume("data".into()),
        ),
        (
            json!({"spec": {"hostNetwork": true}}),
            MoveBlocker::HostPorts,
        ),
        (
            json!({"spec": {"containers": [{"ports": [{"hostPort": 80}]}]}}),
            MoveBlocker::HostPorts,
        ),
        (
            json!({"spec": {"resourceClaims": [{}]}}),
            MoveBlocker::ResourceClaims,
        ),
        (
            json!({"spec": {"priority": 2_000_000_000}}),
            MoveBlocker::Critical,
        ),
        (
            json!({"spec": {"containers": [{}]}}),
            MoveBlocker::UnknownDemand,
        ),
        (
            json!({"spec": {"containers": [{"resources": requests}]}}),
            MoveBlocker::NoReadinessProbe,
        ),
        (json!({"status": {"conditions": []}}), MoveBlocker::Unready),
    ] {
        assert_eq!(verdict(&with_cart(&patch)), Err(expected));
    }
}

#[test]
fn local_data_needs_its_own_consent() {
    let safe = json!({"annotations": {"longhaul.dev/move": "safe"}});
    let rows = Some(LocalData::Volumes(vec!["rows".into()]));
    for (volume, container, expected) in [
        (
            json!({"name": "rows", "emptyDir": {}}),
            json!({}),
            rows.clone(),
        ),
        (json!({"name": "rows", "ephemeral": {}}), json!({}), rows),
        (
            json!({"name": "keys", "csi": {"readOnly": true}}),
            json!({}),
            None,
        ),
        (
            json!({"name": "istio-data", "emptyDir": {}}),
            json!({}),
            None,
        ),
        (
            json!({"secret": {}}),
            json!({"image": "example.org/demo:2.0-kafka"}),
            Some(LocalData::Store("kafka")),
        ),
        (
            json!({"secret": {}}),
            json!({"command": ["/bin/redis-server"]}),
            Some(LocalData::Store("redis")),
        ),
        (
            json!({"secret": {}}),
            json!({"ports": [{"containerPort": 5432}]}),
            Some(LocalData::Port(5432)),
        ),
        (
            json!({"secret": {}}),
            json!({"image": "cache.example.org/feedback"}),
            None,
        ),
    ] {
        let mut snapshot = with_cart(&json!({"metadata": safe, "spec": {"volumes": [volume]}}));
        snapshot.deployments[0].spec.template = json!({"spec": {"containers": [container]}});
        assert_eq!(
            verdict(&snapshot).err(),
            expected.map(MoveBlocker::LocalData)
        );
    }
}

#[test]
fn pod_behind_node_local_service_stays() {
    for policy in ["internalTrafficPolicy", "externalTrafficPolicy"] {
        let mut snapshot = with_cart(&json!({}));
        snapshot.services.push(named(
            &json!({"selector": {"app": "cart"}, policy: "Local"}),
        ));
        assert_eq!(verdict(&snapshot), Err(MoveBlocker::NodeLocal("x".into())));
    }
}

#[test]
fn injected_probe_does_not_count() {
    let app = json!({"name": "app", "resources": {"requests": {"cpu": "1"}}});
    let proxy = json!({"name": "istio-proxy", "readinessProbe": {}, "lifecycle": {"preStop": {}}});
    let mut snapshot = with_cart(&json!({
        "metadata": {"annotations": {"longhaul.dev/overlap": "accept"}},
        "spec": {"containers": [app, proxy]},
    }));
    snapshot.deployments[0].spec.template = json!({"spec": {"containers": [app]}});
    snapshot
        .services
        .push(named(&json!({"selector": {"app": "cart"}})));
    assert_eq!(
        snapshot.blockers(&snapshot.pods[0], &[0]),
        [
            MoveBlocker::NoReadinessProbe,
            MoveBlocker::Undrainable(DrainBlocker::Mesh)
        ]
    );
}

#[test]
fn single_replica_needs_consent_if_its_rollout_has_no_overlap() {
    let mut snapshot = with_cart(&json!({}));
    for (unavailable, expected) in [
        (json!("25%"), Ok(())),
        (json!(1), Err(MoveBlocker::Overlap)),
    ] {
        snapshot.deployments[0].spec.strategy =
            json!({"rollingUpdate": {"maxUnavailable": unavailable}});
        assert_eq!(verdict(&snapshot), expected);
    }
}

#[test]
fn drain_keeps_the_labels_of_network_policies() {
    let labels = json!({"tier": "web", "longhaul.dev/overlap": "accept"});
    let app = json!({"resources": {"requests": {"cpu": "1"}}, "readinessProbe": {}});
    let mut snapshot =
        with_cart(&json!({"metadata": {"labels": labels}, "spec": {"containers": [app]}}));
    snapshot
        .services
        .push(named(&json!({"selector": {"app": "cart", "tier": "web"}})));
    snapshot.network_policies.push(named(
        &json!({"podSelector": {"matchLabels": {"app": "cart"}}}),
    ));
    assert_eq!(verdict(&snapshot), Ok(()));
    let drain = snapshot.drain(&snapshot.pods[0], &snapshot.deployments[0]);
    assert_eq!(
        json!(drain.unwrap()),
        json!({"labels": {"tier": "web"}, "time": "30s"})
    );
    let mut with_cilium = snapshot.clone();
    with_cilium.deploy(
        "agent",
        &["n2"],
        &json!({"metadata": {"labels": {"k8s-app": "cilium"}}}),
    );
    assert_eq!(
        verdict(&with_cilium),
        Err(MoveBlocker::Undrainable(DrainBlocker::Cilium))
    );
    snapshot
        .services
        .push(named(&json!({"selector": {"app": "cart"}})));
    assert_eq!(
        verdict(&snapshot),
        Err(MoveBlocker::Undrainable(DrainBlocker::NetworkPolicy(
            "x".into()
        )))
    );
}

#[test]
fn pod_with_consent_is_movable_with_local_and_shared_volumes() {
    let mut snapshot = with_cart(&json!({
        "metadata": {"annotations": {
            "longhaul.dev/move": "safe",
            "longhaul.dev/local-data": "discard",
            "cluster-autoscaler.kubernetes.io/safe-to-evict": "true",
        }},
        "spec": {
            "containers": [{}],
            "volumes": [{"emptyDir": {}}, {"persistentVolumeClaim": {"claimName": "x"}}],
        },
    }));
    snapshot
        .claims
        .push(named(&json!({"accessModes": ["ReadWriteMany"]})));
    snapshot
        .budgets
        .push(named(&json!({"selector": {}, "minAvailable": 1})));
    let usage = object(json!({"cpu": "12000000n"}), &json!({}));
    std::sync::Arc::make_mut(&mut snapshot.usage).insert(("shop".into(), "cart-h-0".into()), usage);
    assert_eq!(verdict(&snapshot), Ok(()));
}

#[test]
fn pod_is_immovable_due_to_deployment_spec_or_rollout() {
    for (patch, expected) in [
        (
            json!({"spec": {"strategy": {"type": "Recreate"}}}),
            MoveBlocker::NoSurge,
        ),
        (
            json!({"spec": {"strategy": {"rollingUpdate": {"maxSurge": "0%"}}}}),
            MoveBlocker::NoSurge,
        ),
        (
            json!({"spec": {"template": {"spec": {"nodeName": "n1"}}}}),
            MoveBlocker::NodeName,
        ),
        (json!({"spec": {"paused": true}}), MoveBlocker::Paused),
        (json!({"spec": {"replicas": 2}}), MoveBlocker::Changing),
        (
            json!({"metadata": {"generation": 2}}),
            MoveBlocker::Changing,
        ),
        (
            json!({"status": {"updatedReplicas": 0}}),
            MoveBlocker::Changing,
        ),
    ] {
        let mut snapshot = with_cart(&json!({}));
        snapshot.deployments = vec![object(deployment("cart", 1), &patch)];
        assert_eq!(verdict(&snapshot), Err(expected), "{patch}");
    }
}

#[test]
fn pod_is_immovable_due_to_hash_selectors_or_disruption_budgets() {
    let hash = json!({"pod-template-hash": "h"});
    let mut snapshot = with_cart(&json!({}));
    let peer = json!({"podSelector": {"matchLabels": hash}});
    snapshot
        .network_policies
        .push(named(&json!({"ingress": [{"from": [peer]}]})));
    assert_eq!(verdict(&snapshot), by_hash("NetworkPolicy"));
    snapshot
        .budgets
        .push(named(&json!({"selector": {"matchLabels": hash}})));
    assert_eq!(verdict(&snapshot), by_hash("disruption budget"));
    snapshot.services.push(named(&json!({"selector": hash})));
    assert_eq!(verdict(&snapshot), by_hash("Service"));
    snapshot
        .budgets
        .push(named(&json!({"selector": {}, "maxUnavailable": 0})));
    assert_eq!(verdict(&snapshot), Err(MoveBlocker::TwoBudgets));
    snapshot.budgets.remove(0);
    assert_eq!(verdict(&snapshot), Err(MoveBlocker::Budget("x".into())));
}

/// Returns, for each node, the obstacle to moving the first pod there.
fn obstacles(snapshot: &ClusterSnapshot) -> Vec<Option<SchedulingObstacle>> {
    let constraints = PodAssignment::new(snapshot).constraints(0);
    snapshot
        .nodes
        .iter()
        .map(|node| constraints.check(node).err())
        .collect()
}

fn affinity(kind: &str, app: &str, key: &str) -> Value {
    let term = json!({"labelSelector": {"matchLabels": {"app": app}}, "topologyKey": key});
    json!({"spec": {"affinity": {kind: {REQUIRED: [term]}}}})
}

#[test]
fn taints_node_selectors_and_cordons_exclude_nodes() {
    let tolerations = json!([{"key": "a", "operator": "Exists"}]);
    let mut snapshot =
        with_cart(&json!({"spec": {"tolerations": tolerations, "nodeSelector": {ZONE: "a"}}}));
    for (node, key) in snapshot.nodes.iter_mut().zip(["a", "b"]) {
        node.spec.taints.push(object(
            json!({"key": key, "effect": "NoSchedule"}),
            &json!({}),
        ));
    }
    assert_eq!(
        obstacles(&snapshot),
        [
            None,
            Some(SchedulingObstacle::Taint("b".into())),
            Some(SchedulingObstacle::NodeSelector)
        ]
    );
    snapshot.nodes[0].spec.unschedulable = true;
    assert_eq!(obstacles(&snapshot)[0], Some(SchedulingObstacle::Cordoned));
}

#[test]
fn affinity_added_by_webhook_does_not_prevent_later_moves() {
    let term = json!({
        "matchExpressions": [{"key": ZONE, "operator": "In", "values": ["a"]}],
        "matchFields": [{"key": "metadata.name", "operator": "In", "values": ["n1"]}],
    });
    let mut patch =
        json!({"spec": {"affinity": {"nodeAffinity": {REQUIRED: {"nodeSelectorTerms": [term]}}}}});
    assert_eq!(
        obstacles(&with_cart(&patch))[1],
        Some(SchedulingObstacle::NodeSelector)
    );
    patch["metadata"]["annotations"]["longhaul.dev/steering"] = json!("required");
    assert_eq!(
        obstacles(&with_cart(&patch)),
        [None, None, Some(SchedulingObstacle::NodeSelector)]
    );
}

#[test]
fn anti_affinity_also_applies_to_the_pod_being_replaced() {
    let apart = Some(SchedulingObstacle::AntiAffinity);
    let snapshot = with_cart(&affinity("podAntiAffinity", "cart", ZONE));
    assert_eq!(obstacles(&snapshot), [apart.clone(), apart, None]);
}

#[test]
fn affinities_of_other_pods_restrict_target_nodes() {
    let mut snapshot = with_cart(&json!({}));
    snapshot.deploy("batch", &["n2"], &affinity("podAntiAffinity", "cart", HOST));
    snapshot.deploy("cache", &["n2"], &affinity("podAffinity", "cart", ZONE));
    assert_eq!(
        obstacles(&snapshot),
        [
            None,
            Some(SchedulingObstacle::AntiAffinity),
            Some(SchedulingObstacle::Affinity)
        ]
    );
}

/// The scheduler would accept a move that changes the spread from 1:1 to 0:2, because it still
/// counts the old pod.
#[test]
fn topology_spread_must_hold_after_old_pod_is_evicted() {
    let spread = json!({
        "maxSkew": 1,
        "topologyKey": ZONE,
        "whenUnsatisfiable": "DoNotSchedule",
        "labelSelector": {"matchLabels": {"app": "cart"}},
    });
    let mut snapshot = cluster(&["a", "a", "b"]);
    snapshot.deploy(
        "cart",
        &["n1", "n3"],
        &json!({"spec": {"topologySpreadConstraints": [spread]}}),
    );
    assert_eq!(
        obstacles(&snapshot),
        [None, None, Some(SchedulingObstacle::Spread(ZONE.into()))]
    );
}

#[test]
fn requests_include_sidecars_and_overhead() {
    let init = json!([{"restartPolicy": "Always", "resources": {"requests": {"cpu": "200m"}}}, {"resources": {"requests": {"cpu": "1500m"}}}]);
    let snapshot =
        with_cart(&json!({"spec": {"initContainers": init, "overhead": {"cpu": "50m"}}}));
    assert_eq!(snapshot.pods[0].requests().get("cpu"), 1_750);
}
