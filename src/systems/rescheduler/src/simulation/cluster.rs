//! The state of the model cluster, and Kubernetes' own controllers.

use std::cell::OnceCell;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::Value;

use super::application::Application;
use super::audit::Audit;
use super::network::Network;
use super::objects::{self, Document};
use super::scenario::{API, Budget, Defect, HUB, NODES, Scenario, Workload};
use super::server::Faults;

pub(super) const HASH: &str = "pod-template-hash";
const DELETION_COST: &str = "controller.kubernetes.io/pod-deletion-cost";
/// The time at which the rescheduler starts. The first pods were created at zero.
pub(super) const START: u64 = 100;
const TERMINATION_TIME: u64 = 2;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Owner {
    pub(super) kind: String,
    /// The name, which in the model is also the UID.
    pub(super) name: String,
}

#[derive(Debug, Default)]
pub(super) struct Pod {
    pub(super) name: String,
    pub(super) workload: usize,
    pub(super) version: u64,
    pub(super) labels: BTreeMap<String, String>,
    pub(super) annotations: BTreeMap<String, String>,
    pub(super) owner: Option<Owner>,
    pub(super) affinity: Value,
    pub(super) node: Option<&'static str>,
    pub(super) is_unschedulable: bool,
    pub(super) created: u64,
    pub(super) deleted: Option<u64>,
    /// The time at which the program has finished starting.
    pub(super) started: u64,
    pub(super) unready_until: u64,
    pub(super) ready_since: Option<u64>,
    /// True if the Service sends requests to the pod.
    pub(super) is_routed: bool,
    /// The time for which `is_routed` has been out of date.
    stale_for: u64,
    /// The last time at which the Service routed to the pod.
    pub(super) last_routed: u64,
    pub(super) text: OnceCell<String>,
}

impl Pod {
    pub(super) fn touch(&mut self) {
        self.version += 1;
        self.text.take();
    }

    pub(super) fn is_ready(&self) -> bool {
        self.ready_since.is_some() && self.deleted.is_none()
    }

    /// Returns `true` if the pod is ready, and selected by its Service and its budget.
    pub(super) fn is_healthy(&self) -> bool {
        self.is_ready() && self.labels.contains_key("app")
    }

    pub(super) fn is_serving(&self) -> bool {
        self.is_healthy() && self.is_routed
    }

    pub(super) fn defect(&self, scenario: &Scenario, now: u64) -> Defect {
        if self.workload == API && self.node == Some(HUB) && now >= self.started + scenario.onset {
            scenario.defect
        } else {
            Defect::None
        }
    }

    /// Returns the node that the pod's affinity names, and whether it is required.
    pub(super) fn wanted_node(&self) -> Option<(&str, bool)> {
        let affinity = &self.affinity["nodeAffinity"];
        let required =
            &affinity["requiredDuringSchedulingIgnoredDuringExecution"]["nodeSelectorTerms"][0];
        let preferred =
            &affinity["preferredDuringSchedulingIgnoredDuringExecution"][0]["preference"];
        [(required, true), (preferred, false)]
            .into_iter()
            .find_map(|(term, is_required)| {
                Some((term["matchFields"][0]["values"][0].as_str()?, is_required))
            })
    }

    fn belongs_to(&self, set: &ReplicaSet) -> bool {
        self.deleted.is_none()
            && self
                .owner
                .as_ref()
                .is_some_and(|owner| owner.name == set.name)
    }
}

#[derive(Debug)]
pub(super) struct ReplicaSet {
    pub(super) name: String,
    hash: String,
    workload: usize,
    pub(super) replicas: usize,
}

impl ReplicaSet {
    fn as_owner(&self) -> Owner {
        Owner {
            kind: "ReplicaSet".to_owned(),
            name: self.name.clone(),
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct DeploymentStatus {
    pub(super) generation: u64,
    pub(super) replicas: usize,
    pub(super) updated: usize,
    pub(super) available: usize,
}

#[derive(Debug)]
pub(super) struct Deployment {
    pub(super) spec: Workload,
    pub(super) generation: u64,
    pub(super) status: DeploymentStatus,
}

pub(super) struct Cluster {
    pub(super) scenario: Scenario,
    pub(super) now: u64,
    pub(super) rng: ChaCha8Rng,
    /// A separate stream, so that noise does not change the rest of a run.
    pub(super) noise: ChaCha8Rng,
    pub(super) cordoned: BTreeSet<&'static str>,
    pub(super) deployments: Vec<Deployment>,
    pub(super) sets: Vec<ReplicaSet>,
    pub(super) pods: Vec<Pod>,
    pub(super) moves: BTreeMap<String, Document>,
    pub(super) rescheduler: Document,
    pub(super) application: Application,
    pub(super) network: Network,
    pub(super) faults: Faults,
    pub(super) audit: Audit,
}

impl Cluster {
    pub(super) fn new(scenario: &Scenario) -> Self {
        let mut cluster = Self {
            scenario: scenario.clone(),
            now: 0,
            rng: ChaCha8Rng::seed_from_u64(!scenario.seed),
            noise: ChaCha8Rng::seed_from_u64(scenario.seed << 32),
            cordoned: BTreeSet::new(),
            deployments: Vec::new(),
            sets: Vec::new(),
            pods: Vec::new(),
            moves: BTreeMap::new(),
            rescheduler: objects::rescheduler(scenario),
            application: Application::default(),
            network: Network::default(),
            faults: Faults::default(),
            audit: Audit::default(),
        };
        for (index, spec) in scenario.workloads.iter().enumerate() {
            cluster.deployments.push(Deployment {
                spec: spec.clone(),
                generation: 0,
                status: DeploymentStatus::default(),
            });
            cluster.roll_out(index);
            for replica in 0..spec.replicas {
                let mut pod = cluster.new_pod(index);
                pod.node = Some(if index == 0 {
                    HUB
                } else {
                    NODES[1 + replica % 2]
                });
                pod.ready_since = Some(0);
                pod.is_routed = true;
                cluster.pods.push(pod);
            }
            cluster.sync_deployment(index);
        }
        cluster.now = START;
        cluster.record("start", "");
        cluster
    }

    /// Returns a random suffix, so that the order of names says nothing about age.
    pub(super) fn suffix(&mut self) -> String {
        format!("{:08x}", self.rng.random::<u32>())
    }

    /// Returns the pods of a workload that are not terminating.
    pub(super) fn pods_of(&self, workload: usize) -> impl Iterator<Item = &Pod> {
        self.pods
            .iter()
            .filter(move |pod| pod.workload == workload && pod.deleted.is_none())
    }

    pub(super) fn count_on(&self, workload: usize, node: Option<&str>) -> usize {
        self.pods_of(workload)
            .filter(|pod| pod.node == node)
            .count()
    }

    fn members(&self, set: usize) -> impl Iterator<Item = &Pod> {
        self.pods
            .iter()
            .filter(move |pod| pod.belongs_to(&self.sets[set]))
    }

    fn available(&self, set: usize) -> usize {
        let min_ready = self.deployments[self.sets[set].workload].spec.min_ready;
        self.members(set)
            .filter(|pod| {
                pod.is_ready()
                    && pod
                        .ready_since
                        .is_some_and(|since| since == 0 || since + min_ready <= self.now)
            })
            .count()
    }

    pub(super) fn roll_out(&mut self, workload: usize) {
        let deployment = &mut self.deployments[workload];
        deployment.generation += 1;
        let hash = format!("h{}", self.sets.len());
        self.sets.push(ReplicaSet {
            name: format!("{}-{hash}", deployment.spec.name),
            hash,
            workload,
            replicas: 0,
        });
    }

    pub(super) fn new_pod(&mut self, set: usize) -> Pod {
        let suffix = self.suffix();
        let set = &self.sets[set];
        let labels = [
            ("app", self.deployments[set.workload].spec.name),
            (HASH, &set.hash),
        ];
        Pod {
            name: format!("{}-{suffix}", set.name),
            workload: set.workload,
            labels: labels
                .map(|(key, value)| (key.to_owned(), value.to_owned()))
                .into(),
            owner: Some(set.as_owner()),
            created: self.now,
            ..Pod::default()
        }
    }

    pub(super) fn delete_pod(&mut self, index: usize, fact: &str) {
        self.pods[index].deleted.get_or_insert(self.now);
        self.pods[index].touch();
        self.record(fact, self.pods[index].name.clone());
    }

    /// Runs the controllers of Deployments and `ReplicaSet`s. Returns the pods to be admitted.
    pub(super) fn sync(&mut self) -> Vec<Pod> {
        for workload in 0..self.deployments.len() {
            self.sync_deployment(workload);
        }
        (0..self.sets.len())
            .flat_map(|set| self.sync_replica_set(set))
            .collect()
    }

    /// Takes one step of a rolling update with `maxSurge: 1` and `maxUnavailable: 0`.
    fn sync_deployment(&mut self, workload: usize) {
        let sets: Vec<usize> = (0..self.sets.len())
            .filter(|set| self.sets[*set].workload == workload)
            .collect();
        let (&new, old) = sets.split_last().unwrap();
        let wanted = self.deployments[workload].spec.replicas;
        let outdated: usize = old.iter().map(|set| self.sets[*set].replicas).sum();
        self.sets[new].replicas = (wanted + 1)
            .saturating_sub(outdated)
            .max(self.sets[new].replicas)
            .min(wanted);
        let mut spare = (outdated + self.available(new).min(wanted)).saturating_sub(wanted);
        // Unavailable replicas go first.
        for keeps_available in [true, false] {
            for &set in old {
                let floor = if keeps_available {
                    self.available(set)
                } else {
                    0
                };
                let removed = self.sets[set].replicas.saturating_sub(floor).min(spare);
                self.sets[set].replicas -= removed;
                spare -= removed;
            }
        }
        self.deployments[workload].status = DeploymentStatus {
            generation: self.deployments[workload].generation,
            replicas: sets.iter().map(|set| self.members(*set).count()).sum(),
            updated: self.members(new).count(),
            available: sets.iter().map(|set| self.available(*set)).sum(),
        };
    }

    fn sync_replica_set(&mut self, index: usize) -> Vec<Pod> {
        let set = &self.sets[index];
        let mut adopted = None;
        for (position, pod) in self.pods.iter_mut().enumerate() {
            if pod.workload != set.workload || pod.deleted.is_some() {
                continue;
            }
            let is_selected =
                pod.labels.get(HASH) == Some(&set.hash) && pod.labels.contains_key("app");
            if is_selected && pod.owner.is_none() {
                pod.owner = Some(set.as_owner());
                pod.touch();
                adopted = Some(position);
            } else if !is_selected && pod.belongs_to(set) {
                pod.owner = None;
                pod.touch();
            }
        }
        let wanted = set.replicas;
        let present = self.members(index).count();
        for _ in wanted..present {
            let surplus = (0..self.pods.len())
                .filter(|pod| self.pods[*pod].belongs_to(&self.sets[index]))
                .min_by_key(|pod| self.deletion_rank(&self.pods[*pod]))
                .unwrap();
            if let Some(adopted) = adopted {
                self.check_displacement(adopted, surplus);
            }
            self.delete_pod(surplus, "surplus deleted");
        }
        (present..wanted).map(|_| self.new_pod(index)).collect()
    }

    /// Returns the key by which a `ReplicaSet` orders its pods for deletion.
    fn deletion_rank(&self, pod: &Pod) -> impl Ord + use<> {
        let cost: i32 = pod
            .annotations
            .get(DELETION_COST)
            .map_or(0, |cost| cost.parse().unwrap());
        (
            pod.node.is_some(),
            pod.is_ready(),
            cost,
            Reverse(self.count_on(pod.workload, pod.node)),
            (self.now - pod.ready_since.unwrap_or(pod.created)).checked_ilog2(),
        )
    }

    /// Runs the scheduler, the kubelets and the controller of endpoints for one second.
    pub(super) fn run_pods(&mut self) {
        let now = self.now;
        self.pods.retain(|pod| {
            pod.is_routed || pod.deleted.is_none_or(|at| now < at + TERMINATION_TIME)
        });
        for index in 0..self.pods.len() {
            if self.pods[index].node.is_none() && self.pods[index].deleted.is_none() {
                self.schedule(index);
            }
            let pod = &mut self.pods[index];
            let is_ready = pod.node.is_some()
                && now >= pod.started.max(pod.unready_until)
                && pod.defect(&self.scenario, now) != Defect::Unready;
            if is_ready != pod.ready_since.is_some() && pod.deleted.is_none() {
                pod.ready_since = is_ready.then_some(now);
                pod.touch();
                let name = pod.name.clone();
                self.record(if is_ready { "ready" } else { "unready" }, name);
            }
            let pod = &mut self.pods[index];
            if pod.is_routed == pod.is_healthy() || pod.stale_for >= self.scenario.endpoint_lag {
                pod.is_routed = pod.is_healthy();
                pod.stale_for = 0;
            } else {
                pod.stale_for += 1;
            }
            if pod.is_routed {
                pod.last_routed = now;
            }
        }
    }

    fn schedule(&mut self, index: usize) {
        let is_outscored = self.rng.random_bool(self.scenario.preference_loss);
        let mut nodes = NODES;
        nodes.rotate_left(self.rng.random_range(0..NODES.len()));
        let pod = &self.pods[index];
        let (wanted, is_required) = pod.wanted_node().unwrap_or_default();
        let node = nodes
            .into_iter()
            .filter(|node| !self.cordoned.contains(node) && (!is_required || *node == wanted))
            .min_by_key(|node| {
                (
                    is_outscored || *node != wanted,
                    self.count_on(pod.workload, Some(node)),
                )
            });
        if let Some(node) = node {
            let fact = if wanted.is_empty() || wanted == node {
                "scheduled"
            } else {
                "preference lost"
            };
            self.record(fact, format!("{} on {node}", pod.name));
        }
        let pod = &mut self.pods[index];
        pod.node = node;
        pod.is_unschedulable = node.is_none();
        pod.started = self.now + self.deployments[pod.workload].spec.start_time;
        pod.touch();
    }

    /// Applies the disruption budget with the default policy for unready pods, `IfHealthyBudget`.
    pub(super) fn may_evict(&self, pod: &Pod) -> bool {
        let spec = &self.deployments[pod.workload].spec;
        let needed = match spec.budget {
            Budget::None => 0,
            _ if self.now < self.faults.budget_spent_until => usize::MAX,
            Budget::OneAvailable => 1,
            Budget::OneUnavailable => spec.replicas - 1,
        };
        let others = self
            .pods_of(pod.workload)
            .filter(|other| other.is_healthy() && other.name != pod.name);
        !pod.labels.contains_key("app") || pod.deleted.is_some() || others.count() >= needed
    }
}
