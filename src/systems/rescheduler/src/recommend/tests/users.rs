//! Tests of the entry, of the limits on a prediction, and of the patch.

use serde_json::Value;

use super::*;
use crate::statistics::Moments;
use crate::test_fixtures::object;

fn served_shop() -> ClusterSnapshot {
    let mut snapshot = shop();
    for name in ["front", "cart", "store"] {
        snapshot.services.push(object(
            json!({"spec": {"selector": {"app": name}}}),
            &json!({}),
        ));
    }
    snapshot
}

fn advise_on(
    snapshot: &ClusterSnapshot,
    traffic: &TrafficGraph,
) -> Result<Recommendation, RecommendError> {
    let request = RecommendationRequest {
        snapshot,
        traffic,
        delays: Some(&delays(3, |_, _| 20_000)),
        objective: CostObjective::Calls,
        entries: &[],
        restrictions: &MoveRestrictions {
            pinned: [("front".to_owned(), String::new())].into(),
            is_rollout: true,
            ..MoveRestrictions::default()
        },
    };
    recommend(request, &mut *placer("search", 1), NO_DEADLINE)
}

#[test]
fn entry_is_the_callee_of_a_load_generator() {
    let mut snapshot = served_shop();
    snapshot.deploy("load", &["n1"], &json!({}));
    let found = advise_on(&snapshot, &traffic("load,front,,,60\nfront,cart,,,30")).unwrap();
    assert_eq!(found.entries, ["front"]);
}

#[test]
fn probes_and_health_checks_alone_give_no_recommendation() {
    let mut idle = traffic("node:n1,front,,,2\nfront,cart,,,30");
    idle.source = "sockets".to_owned();
    let probed =
        traffic("x/longhaul-rescheduler,front,,,240\nnode:n1,front,,,60\nfront,cart,,,300");
    for (traffic, expected) in [(idle, "only 2 requests"), (probed, "240 probes")] {
        let error = advise_on(&served_shop(), &traffic).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn no_gain_exceeds_the_response_time() {
    for (response_ms, expected) in [(30.0, "30.0 ms"), (90.0, "80.0 ms")] {
        let mut traffic = traffic(CHAIN);
        for edge in traffic.edges.values_mut() {
            edge.samples.response_ms = Moments::repeated(response_ms, 20.0);
        }
        let found = advise_on(&shop(), &traffic).unwrap();
        assert_eq!(found.unit.range(found.gain), expected);
    }
}

#[test]
fn gain_of_a_worker_may_exceed_the_response_time() {
    let mut snapshot = served_shop();
    snapshot.deploy("queue", &["n1"], &json!({}));
    let mut traffic = traffic("node:n1,front,,,600\nfront,queue,,,600\ncart,queue,,,2400");
    for edge in traffic.edges.values_mut() {
        edge.samples.response_ms = Moments::repeated(3.0, 20.0);
    }
    let found = advise_on(&snapshot, &traffic).unwrap();
    assert_eq!(found.response_ms, Some(3.0));
    assert_eq!(found.unit.range(found.gain), "160 ms");
}

#[test]
fn outside_server_in_a_file_holds_its_caller() {
    let edges = "front,cart,,,600\ncart,outside:192.0.2.1:5432,,,60";
    let found = advise_on(&shop(), &traffic(edges)).unwrap();
    assert_eq!(found.moves, []);
    assert!(why(&found, "cart").contains("delay from n1 is unknown"));
}

#[test]
fn patch_keeps_own_terms_replaces_earlier_ones_and_spares_local_data() {
    const PREFERRED: &str = "preferredDuringSchedulingIgnoredDuringExecution";
    let mut snapshot = served_shop();
    let own = json!({"weight": 5, "preference": {"matchExpressions": [{"key": "ssd", "operator": "In", "values": ["yes"]}]}});
    snapshot.deployments[1].spec.template =
        json!({"spec": {"affinity": {"nodeAffinity": {PREFERRED: [own]}}}});
    snapshot.pods[1].spec.containers[0].readiness_probe = None;
    snapshot.pods[2].set_node("n1");
    snapshot.pods[2]
        .spec
        .volumes
        .push(object(json!({"name": "rows", "emptyDir": {}}), &json!({})));
    let traffic = traffic(CHAIN);
    let found = advise_on(&snapshot, &traffic).unwrap();
    let patch = AffinityPatch::new(&snapshot, &traffic, &found);
    assert_eq!(json!(patch.nodes), json!({"cart": ["n1"], "front": ["n1"]}));
    assert!(patch.warnings[0].contains("store is not patched"));

    let cart: Value = longhaul_core::yaml::parse(patch.files[1].1.as_bytes()).unwrap();
    let affinity = &cart["spec"]["template"]["spec"]["affinity"];
    let terms = &affinity["nodeAffinity"][PREFERRED];
    assert_eq!(terms[0], own);
    assert_eq!(
        terms[1]["preference"]["matchExpressions"][0]["values"],
        json!(["n1"])
    );
    assert_eq!(
        affinity["podAffinity"][PREFERRED][0]["podAffinityTerm"]["labelSelector"],
        json!({"matchLabels": {"app": "store"}})
    );

    assert_eq!(
        affinity["podAntiAffinity"][PREFERRED][0]["podAffinityTerm"],
        json!({
            "topologyKey": "kubernetes.io/hostname",
            "labelSelector": {"matchLabels": {"app": "cart"}},
            "matchLabelKeys": ["pod-template-hash"],
        })
    );
    let (_, component) = patch.files.last().unwrap();
    let component: Value = longhaul_core::yaml::parse(component.as_bytes()).unwrap();
    assert_eq!(
        component["patches"][1]["target"],
        json!({"kind": "Deployment", "name": "cart", "namespace": "shop|default"})
    );
    assert_eq!(component["transformers"], json!(["check-names.yaml"]));
    snapshot.deployments[1] = object(crate::test_fixtures::deployment("cart", 1), &cart);
    assert_eq!(
        AffinityPatch::new(&snapshot, &traffic, &found).files,
        patch.files
    );
}

#[test]
fn noise_is_the_disagreement_of_both_ends() {
    for (forward, back, expected) in [
        (100.0, 100.0, 0.1),
        (100.0, 100.2, 0.4),
        (50.0, 150.0, 1.0),
        (1.0, 3.0, 0.2),
    ] {
        let noise = crate::recommend::edge_length::noise_ms(forward, back);
        assert!(
            (noise - expected).abs() < 1e-9,
            "{forward}, {back}: {noise}"
        );
    }
}

#[test]
fn neighbours_that_exceed_the_limit_name_it() {
    let mut snapshot = cluster(&["a", "b"]);
    for (name, node) in [("front", "n1"), ("cart", "n2"), ("store", "n2")] {
        snapshot.deploy(name, &[node], &json!({}));
    }
    let request = RecommendationRequest {
        snapshot: &snapshot,
        traffic: &traffic(CHAIN),
        delays: Some(&delays(2, |_, _| 20_000)),
        objective: CostObjective::Calls,
        entries: &[],
        restrictions: &MoveRestrictions {
            max_moves: Some(1),
            ..MoveRestrictions::default()
        },
    };
    let found = recommend(request, &mut *placer("search", 1), NO_DEADLINE).unwrap();
    for name in ["cart", "store"] {
        assert!(why(&found, name).contains("maximum number of moves"));
    }
    assert!(why(&found, "front").starts_with("no other node"));
}
