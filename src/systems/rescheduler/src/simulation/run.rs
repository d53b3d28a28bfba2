//! Runs a scenario until the cluster is at rest, and restarts the rescheduler after each crash.

use std::sync::Arc;

use parking_lot::Mutex;
use rand::RngExt;
use serde_json::json;

use super::audit::{condition, is_open};
use super::cluster::Cluster;
use super::scenario::{Disturbance, Planned, Scenario, pick};
use super::server::Server;
use crate::controller::{Controller, Metrics};
use crate::moves::{PodMoveExecutor, SharedWebhookState};
use crate::test_fixtures::at;

const TIME_LIMIT: u64 = 2_000;
/// The time between steps when nothing has changed for a while. It makes timeouts cheap.
const LULL: u64 = 25;

/// Returns the final state of the cluster, or the state at the first violation of an invariant.
pub(super) fn run(scenario: &Scenario) -> Cluster {
    let cluster = Arc::new(Mutex::new(Cluster::new(scenario)));
    loop {
        let server = Server {
            cluster: Arc::clone(&cluster),
            webhook: SharedWebhookState::default(),
        };
        run_process(&server);
        if !cluster.lock().faults.is_crashed {
            break;
        }
        let downtime = pick(&mut cluster.lock().rng, &[1, 5, 20]);
        pass_time(&server, downtime);
        let mut cluster = cluster.lock();
        cluster.faults.is_crashed = false;
        cluster.record_disturbance("restart", "");
    }
    Arc::into_inner(cluster).unwrap().into_inner()
}

/// Runs the rescheduler until it crashes or the run ends.
fn run_process(server: &Server) {
    let metrics = Metrics::default();
    let mut controller = Controller::new(server, "shop", server, &server.webhook, &metrics);
    let mut executor = PodMoveExecutor::new(server, "shop", &server.webhook, &metrics);
    let mut controller_due = 0;
    let mut is_executor_busy = true;
    let mut step = 1;
    loop {
        let now = pass_time(server, step);
        if now >= controller_due
            && let Ok(Some(pause)) = controller.tick(at(now))
        {
            controller_due = now + pause.as_secs();
            let mut cluster = server.cluster.lock();
            if !cluster.faults.is_crashed {
                cluster.check_progress();
                if cluster.audit.last_change == now {
                    cluster.check_metrics(&metrics.encode());
                }
            }
        }
        // An idle executor sleeps until a watch reports a move.
        if is_executor_busy || server.cluster.lock().has_open_move() {
            is_executor_busy = executor.tick(at(now)) != Ok(false);
        }
        let mut cluster = server.cluster.lock();
        if cluster.faults.is_crashed || cluster.audit.violation.is_some() {
            return;
        }
        if cluster.is_at_rest() {
            return cluster.check_rest();
        }
        cluster.require(now < TIME_LIMIT, "the cluster comes to rest");
        step = if now - cluster.audit.last_change > LULL.max(cluster.scenario.window + 10) {
            LULL
        } else {
            cluster.scenario.step
        };
    }
}

/// Lets the cluster run without the rescheduler's loops, and returns the new time.
fn pass_time(server: &Server, seconds: u64) -> u64 {
    for _ in 0..seconds {
        let mut cluster = server.cluster.lock();
        cluster.apply_plan();
        cluster.now += 1;
        // Kubernetes' controllers lag by up to three seconds.
        let is_syncing = cluster.now.is_multiple_of(3) || cluster.rng.random();
        drop(cluster);
        if is_syncing {
            server.sync();
        }
        let mut cluster = server.cluster.lock();
        cluster.run_pods();
        cluster.serve();
    }
    server.cluster.lock().now
}

impl Cluster {
    fn has_open_move(&self) -> bool {
        self.moves.values().any(|found| is_open(found))
    }

    fn due(&self, planned: &Planned) -> Option<u64> {
        Some(self.audit.times(planned.after).first()? + planned.delay)
    }

    fn is_at_rest(&self) -> bool {
        let reason = &condition(self.status(), "Moving")["reason"];
        let is_finished = if self.status()["round"].is_null() {
            reason != "Settling"
        } else {
            reason == "RollbackBlocked" && self.is_rollback_forbidden()
        };
        is_finished
            && self.now > self.audit.last_change.max(self.faults.errors_until) + 15
            && !self.has_open_move()
            && self.pods.iter().all(|pod| pod.unready_until < self.now)
            && self
                .scenario
                .plan
                .iter()
                .all(|planned| self.due(planned) < Some(self.now))
    }

    fn apply_plan(&mut self) {
        for planned in self.scenario.plan.clone() {
            if self.due(&planned) == Some(self.now) {
                let description = format!("{:?}", planned.disturbance);
                let kind = description.split('(').next().unwrap();
                let round = &self.status()["round"];
                let stage = if round["isRollback"] == true {
                    "in a rollback"
                } else if self.has_open_move() {
                    "in a move"
                } else {
                    "between moves"
                };
                self.record_disturbance(&format!("{kind} {stage}"), &description);
                self.disturb(planned.disturbance);
            }
        }
    }

    fn random_pod(&mut self, workload: usize) -> Option<usize> {
        let pods: Vec<usize> = (self.pods.iter().enumerate())
            .filter(|(_, pod)| {
                pod.workload == workload && pod.deleted.is_none() && pod.node.is_some()
            })
            .map(|(index, _)| index)
            .collect();
        (!pods.is_empty()).then(|| pick(&mut self.rng, &pods))
    }

    fn disturb(&mut self, disturbance: Disturbance) {
        match disturbance {
            Disturbance::Scale(workload, replicas) => {
                let deployment = &mut self.deployments[workload];
                deployment.generation += u64::from(deployment.spec.replicas != replicas);
                deployment.spec.replicas = replicas;
            }
            Disturbance::Rollout(workload) => self.roll_out(workload),
            Disturbance::DeletePod(workload) => {
                if let Some(pod) = self.random_pod(workload) {
                    self.delete_pod(pod, "deleted by the user");
                }
            }
            Disturbance::UnreadyFor(workload, seconds) => {
                if let Some(pod) = self.random_pod(workload) {
                    self.pods[pod].unready_until = self.now + seconds;
                }
            }
            Disturbance::MarkNever(workload) => {
                // A Deployment's annotations count towards its generation.
                self.deployments[workload].generation += 1;
                self.deployments[workload].spec.is_marked_never = true;
            }
            Disturbance::UserMove(workload, to) => {
                if let Some(pod) = self.random_pod(workload) {
                    let name = self.deployments[workload].spec.name;
                    let spec = json!({"workload": name, "from": self.pods[pod].node, "to": to});
                    self.create_move(json!({"metadata": {"generateName": "user-"}, "spec": spec}))
                        .unwrap();
                }
            }
            Disturbance::DeleteMove => self.moves.retain(|_, found| !is_open(found)),
            Disturbance::Cordon(node, true) => _ = self.cordoned.insert(node),
            Disturbance::Cordon(node, false) => _ = self.cordoned.remove(node),
            Disturbance::Delays(round_trips) => self.network.change(self.now, round_trips),
            Disturbance::Load(factor) => self.application.load = factor,
            Disturbance::Queries(count) => self.application.queries = count,
            Disturbance::Mode(mode) => {
                self.rescheduler["spec"]["mode"] = json!(mode);
                let generation = &mut self.rescheduler["metadata"]["generation"];
                *generation = json!(generation.as_u64().unwrap() + 1);
            }
            Disturbance::BudgetSpentFor(seconds) => {
                self.faults.budget_spent_until = self.now + seconds;
            }
            Disturbance::ApiErrorsFor(seconds) => self.faults.errors_until = self.now + seconds,
            Disturbance::WebhookDownFor(seconds) => {
                self.faults.webhook_down_until = self.now + seconds;
            }
            Disturbance::Crash(requests) => self.faults.requests_until_crash = Some(requests),
        }
    }
}
