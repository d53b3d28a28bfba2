//! The invariants on the creation, relabelling and removal of pods.

use serde_json::Value;

use super::{CREATED_FOR, is_open};
use crate::simulation::cluster::{Cluster, HASH, Pod};
use crate::simulation::scenario::Data;

/// The time that a pod without a hook needs to finish its requests.
const REQUEST_TIME: u64 = 5;

impl Cluster {
    /// Checks a pod that is about to be created.
    pub(crate) fn check_steering(&mut self, pod: &Pod) {
        let Some((node, _)) = pod.wanted_node() else {
            return;
        };
        if let Some(name) = pod.annotations.get(CREATED_FOR) {
            self.record("steered for a move", format!("{} to {node}", pod.name));
            let is_second = self
                .pods_of(pod.workload)
                .any(|other| other.annotations.get(CREATED_FOR) == Some(name));
            self.require(!is_second, "a move has one steered pod");
            let is_wanted = self
                .moves
                .get(name)
                .is_none_or(|found| is_open(found) && found["spec"]["to"] == node);
            return self.require(is_wanted, "only a running move steers, and to its target");
        }
        self.record(
            "steered to a kept placement",
            format!("{} to {node}", pod.name),
        );
        let name = self.deployments[pod.workload].spec.name;
        let kept = self.status()["kept"][name].as_array().into_iter().flatten();
        let places = kept.filter(|kept| *kept == node).count();
        let taken = self
            .pods_of(pod.workload)
            .filter(|other| other.owner == pod.owner && other.node == Some(node))
            .count();
        self.require(
            self.audit.kept.contains(name) && taken < places,
            "other pods are steered only to vacant, kept placements",
        );
    }

    /// Checks a patch of a pod's labels before it is applied.
    pub(crate) fn check_labels(&mut self, index: usize, patch: &Value) {
        let pod = &self.pods[index];
        let name = pod.name.clone();
        let spec = self.scenario.workloads[pod.workload].clone();
        if patch.get("app") == Some(&Value::Null) {
            self.record("drained", &name);
            self.require(
                self.may_evict(&self.pods[index]),
                "draining respects the budget",
            );
            self.check_removal(index);
            self.audit.drained.insert(name.clone());
        } else if patch["app"].is_string() && !pod.labels.contains_key("app") {
            self.record("rejoined", &name);
        }
        match patch.get(HASH) {
            Some(Value::Null) => {
                self.record(&format!("released with data {:?}", spec.data), name);
                self.require(spec.data != Data::Protected, "data moves only with consent");
                self.require(!spec.is_marked_never, "a workload marked `never` stays");
            }
            Some(_) => self.record("restored", name),
            None => {}
        }
    }

    pub(crate) fn check_eviction(&mut self, index: usize) {
        let pod = &self.pods[index];
        let spec = &self.deployments[pod.workload].spec;
        let is_brief = !spec.accepts_overlap
            && self.moves.values().any(|found| {
                let subject = &found["status"]["subject"];
                subject["pod"] == pod.name && subject["replicas"] == 1
            });
        let is_idle = !pod.is_routed && self.now - pod.last_routed >= REQUEST_TIME;
        self.require(
            is_idle || spec.has_hook || is_brief,
            "a pod without a hook is evicted only after its last request",
        );
        self.check_removal(index);
    }

    /// Checks that a workload can spare a pod. A rollback need not wait for other replicas.
    fn check_removal(&mut self, index: usize) {
        let pod = &self.pods[index];
        let Some((name, pod_move)) = self
            .moves
            .iter()
            .find(|(_, found)| is_open(found) && found["status"]["subject"]["pod"] == pod.name)
        else {
            return self.require(false, "only the pod of a running move is removed");
        };
        let others: Vec<&Pod> = self
            .pods_of(pod.workload)
            .filter(|other| other.name != pod.name && other.is_healthy())
            .collect();
        let is_replaced = others.iter().any(|other| {
            other.created >= self.audit.requested[name] && (other.is_routed || !pod.is_serving())
        });
        let is_complete = pod_move["spec"]["rollback"] == true
            || others.len() >= self.deployments[pod.workload].spec.replicas;
        self.require(
            is_replaced && is_complete,
            "serving pods do not fall short through a move",
        );
    }

    /// Checks the deletion of a pod that the return of another one has made surplus.
    pub(crate) fn check_displacement(&mut self, adopted: usize, surplus: usize) {
        let adopted = &self.pods[adopted];
        let serving = self
            .pods_of(adopted.workload)
            .filter(|pod| pod.is_serving())
            .count();
        let is_short = self.pods[surplus].is_serving()
            && serving <= self.deployments[adopted.workload].spec.replicas;
        let is_still_drained = self.audit.drained.contains(&adopted.name)
            && !adopted.is_routed
            && adopted.unready_until + self.scenario.endpoint_lag < self.now;
        self.require(
            !(is_short && is_still_drained),
            "serving pods do not fall short through an undo",
        );
    }
}
