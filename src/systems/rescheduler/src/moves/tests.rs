//! Tests of the state machine of a move. Whole moves are tested in `simulation`.
#![allow(clippy::unwrap_used)]

use serde_json::{Value, json};

use super::move_validation::admit;
use super::pod_move::{MoveSpec, MoveStatus, Phase};
use super::state_machine::{MoveObjects, MoveStateMachine, OldPodAction};
use crate::test_fixtures::{at, deployment, object, pod, shop};

fn spec(workload: &str, from: &str, to: &str) -> MoveSpec {
    MoveSpec {
        workload: workload.to_owned(),
        from: from.to_owned(),
        to: to.to_owned(),
        ..MoveSpec::default()
    }
}

/// A move of `cart` from n2 to n1 that is in progress and started at t = 100 s.
struct Running {
    status: MoveStatus,
    objects: MoveObjects,
}

impl Running {
    fn new() -> Self {
        let mut snapshot = shop();
        snapshot.deployments[1]
            .metadata
            .annotations
            .insert("longhaul.dev/overlap".to_owned(), "accept".to_owned());
        let status = MoveStatus {
            subject: admit(&spec("cart", "n2", "n1"), &snapshot).ok(),
            ..MoveStatus::default().enter(Phase::Starting, "", at(100))
        };
        let objects = MoveObjects {
            deployment: snapshot.deployment("cart").cloned(),
            replica_set: Some(object(json!({"spec": {"replicas": 1}}), &json!({}))),
            pods: snapshot.pods,
            slices: Vec::new(),
        };
        Self { status, objects }
    }

    /// Returns a move whose old pod is detached from its `ReplicaSet` and whose replacement is
    /// ready on `node`.
    fn replaced_on(node: &str) -> Self {
        let mut running = Self::new();
        running.objects.pods[1] = object(pod("cart", 0, "n2"), &released());
        running
            .objects
            .pods
            .push(object(pod("cart", 101, node), &json!({})));
        running
    }

    fn route_to(&mut self, uids: &[&str]) {
        let endpoints: Vec<Value> = uids
            .iter()
            .map(|uid| json!({"targetRef": {"uid": uid}}))
            .collect();
        let labels = json!({"kubernetes.io/service-name": "cart"});
        let slice = json!({"metadata": {"labels": labels}, "endpoints": endpoints});
        self.objects.slices = vec![object(slice, &json!({}))];
    }

    fn step(&mut self, second: u64) -> (Phase, Option<OldPodAction>) {
        let (status, action) = MoveStateMachine {
            spec: &spec("cart", "n2", "n1"),
            status: &self.status,
            pod: self.status.subject.as_ref().unwrap(),
            objects: &self.objects,
            is_preempted: false,
            now: at(second),
        }
        .next();
        // Round-trip the status through JSON, so that each step starts from what a new executor
        // would read.
        self.status = longhaul_core::json::from_value(json!(status)).unwrap();
        (self.status.phase, action)
    }
}

fn released() -> Value {
    json!({"metadata": {
        "labels": {"pod-template-hash": null, "longhaul.dev/leaving": "h"},
        "ownerReferences": [{"kind": "Deployment", "name": "cart"}],
    }})
}

#[test]
fn eviction_waits_for_serving_replacement() {
    assert_eq!(
        Running::new().step(101),
        (Phase::Starting, Some(OldPodAction::Release))
    );
    let mut running = Running::replaced_on("n1");
    running.route_to(&["cart-h-0"]);
    assert_eq!(running.step(102), (Phase::Starting, None));
    assert_eq!(running.step(120), (Phase::Starting, None));
    running.route_to(&["cart-h-0", "cart-h-101"]);
    assert_eq!(running.step(121), (Phase::Starting, None));
    assert_eq!(running.step(125), (Phase::Starting, None));
    assert_eq!(
        running.step(126),
        (Phase::Evicting, Some(OldPodAction::Evict))
    );
    running.objects.pods[1].metadata.deletion_timestamp = Some(at(126));
    assert_eq!(running.step(127), (Phase::Evicting, None));
    running.objects.pods.remove(1);
    assert_eq!(running.step(128), (Phase::Done, None));
}

#[test]
fn eviction_pauses_when_replacement_fails() {
    let mut running = Running::replaced_on("n1");
    running.step(102);
    assert_eq!(
        running.step(107),
        (Phase::Evicting, Some(OldPodAction::Evict))
    );
    running.objects.pods[3] = object(
        pod("cart", 101, "n1"),
        &json!({"status": {"conditions": []}}),
    );
    assert_eq!(running.step(108), (Phase::Evicting, None));
    assert_eq!(
        running.step(407),
        (Phase::Undoing, Some(OldPodAction::Restore))
    );
}

#[test]
fn undone_move_reports_deleted_old_pod() {
    let mut running = Running::replaced_on("n3");
    assert_eq!(
        running.step(102),
        (Phase::Undoing, Some(OldPodAction::Restore))
    );
    let old = running.objects.pods.remove(1).metadata.name.clone();
    assert_eq!(running.step(103), (Phase::Undone, None));
    assert_eq!(
        running.status.message,
        format!(
            "the scheduler put the replacement pod on n3 instead of n1; {old} has since been \
             deleted"
        )
    );
}

#[test]
fn replacement_on_wrong_node_undoes_move() {
    let mut running = Running::replaced_on("n3");
    assert_eq!(
        running.step(102),
        (Phase::Undoing, Some(OldPodAction::Restore))
    );
    running.objects.pods[1] = object(pod("cart", 0, "n2"), &json!({}));
    assert_eq!(running.step(103), (Phase::Undoing, None));
    running.objects.pods.pop();
    assert_eq!(running.step(104), (Phase::Undone, None));
    assert_eq!(
        running.status.message,
        "the scheduler put the replacement pod on n3 instead of n1"
    );
}

#[test]
fn deployment_change_undoes_move() {
    for patch in [
        json!({"spec": {"replicas": 2}}),
        json!({"metadata": {"generation": 2}}),
    ] {
        let mut running = Running::replaced_on("n1");
        running.objects.deployment = Some(object(deployment("cart", 1), &patch));
        assert_eq!(
            running.step(102),
            (Phase::Undoing, Some(OldPodAction::Restore))
        );
    }
}

#[test]
fn no_undo_when_old_pod_is_gone() {
    let mut running = Running::replaced_on("n3");
    running.objects.pods.remove(1);
    assert_eq!(running.step(102), (Phase::Failed, None));
}

#[test]
fn refused_move_reports_the_reason() {
    let mut snapshot = shop();
    snapshot.deploy("big", &["n1"; 3], &json!({}));
    for (spec, expected) in [
        (
            spec("kart", "n2", "n1"),
            "there is no running workload `kart` in the namespace",
        ),
        (
            spec("cart", "n3", "n1"),
            "the workload has no pod on n3; its pods run on n2",
        ),
        (spec("cart", "n2", "n9"), "there is no node `n9`"),
        (
            spec("cart", "n2", "n2"),
            "`n2` is both source and target of the move",
        ),
        (spec("cart", "n2", "n1"), "the node has insufficient cpu"),
    ] {
        assert_eq!(admit(&spec, &snapshot).unwrap_err().to_string(), expected);
    }
}
