//! The history of a run, and the invariants that it must satisfy.

mod delays;
mod pods;
mod users;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;

use serde_json::Value;

use super::cluster::{Cluster, HASH, Pod};
use super::objects::text;
use super::scenario::{API, Defect, HUB, NODES, Sensor};

const CREATED_FOR: &str = "longhaul.dev/created-for";
/// The annotations that record why a pod was created and steered, and therefore stay.
const PROVENANCE: [&str; 5] = [
    "longhaul.dev/replaces",
    CREATED_FOR,
    "longhaul.dev/admission",
    "longhaul.dev/steered-to",
    "longhaul.dev/steering",
];
/// The time in which an undisturbed rollback must remove a harmful pod. It allows for failed
/// attempts, but not for the timeout of a move.
const ROLLBACK_LIMIT: u64 = 200;

/// The move of `api` to the node of its defect, in a round that began with a healthy application.
#[derive(Debug)]
struct HarmfulMove {
    name: String,
    from: String,
}

#[derive(Debug, Default)]
pub(super) struct Audit {
    pub(super) history: Vec<String>,
    /// The times at which each fact was recorded.
    pub(super) facts: BTreeMap<String, Vec<u64>>,
    pub(super) violation: Option<String>,
    pub(super) last_change: u64,
    last_disturbance: u64,
    last_refused_eviction: u64,
    /// The time at which each move was requested.
    requested: BTreeMap<String, u64>,
    /// The workloads that the current round has moved, and those of rounds that were kept.
    moved: BTreeSet<String>,
    kept: BTreeSet<String>,
    drained: BTreeSet<String>,
    has_clean_baseline: bool,
    round_started: u64,
    /// The users' experience in the window before the current round.
    users_before: users::Experience,
    harmful: Option<HarmfulMove>,
    /// The number of consecutive undisturbed steps in which the controller ignored an outage.
    ignored_steps: u64,
}

impl Audit {
    pub(super) fn times(&self, fact: &str) -> &[u64] {
        self.facts.get(fact).map_or(&[], Vec::as_slice)
    }
}

pub(super) fn condition<'a>(status: &'a Value, kind: &str) -> &'a Value {
    let mut conditions = status["conditions"].as_array().into_iter().flatten();
    conditions
        .find(|condition| condition["type"] == kind)
        .unwrap_or(&Value::Null)
}

pub(super) fn is_open(pod_move: &Value) -> bool {
    !matches!(
        text(&pod_move["status"]["phase"]),
        "Done" | "Refused" | "Undone" | "Failed"
    )
}

impl Cluster {
    pub(super) fn record(&mut self, fact: &str, detail: impl Display) {
        self.audit
            .history
            .push(format!("{:5} {fact}: {detail}", self.now));
        self.audit
            .facts
            .entry(fact.to_owned())
            .or_default()
            .push(self.now);
        self.audit.last_change = self.now;
    }

    pub(super) fn record_disturbance(&mut self, fact: &str, detail: impl Display) {
        self.record(fact, detail);
        self.audit.last_disturbance = self.now;
        self.audit.ignored_steps = 0;
    }

    pub(super) fn record_refused_eviction(&mut self, pod: &str) {
        if !self.is_held_by_budget() {
            self.record("eviction refused", pod);
        }
        self.audit.last_refused_eviction = self.now;
    }

    fn is_held_by_budget(&self) -> bool {
        self.now - self.audit.last_refused_eviction < 60
    }

    pub(super) fn require(&mut self, holds: bool, invariant: &str) {
        if !holds && self.audit.violation.is_none() {
            self.record("VIOLATED", invariant);
            self.audit.violation = Some(invariant.to_owned());
        }
    }

    pub(super) fn status(&self) -> &Value {
        &self.rescheduler["status"]
    }

    fn is_rolling_back(&self) -> bool {
        condition(self.status(), "LastRoundKept")["reason"] == "RollingBack"
    }

    fn harmful_pod(&self) -> Option<&Pod> {
        let name = &self.audit.harmful.as_ref()?.name;
        self.pods_of(API)
            .find(|pod| pod.node == Some(HUB) && pod.annotations.get(CREATED_FOR) == Some(name))
    }

    /// Returns `true` if the user has done something that may forbid a move back.
    pub(super) fn is_rollback_forbidden(&self) -> bool {
        let is_cordoned = match self.harmful_pod().and(self.audit.harmful.as_ref()) {
            // In an outage, any other node will do.
            Some(_)
                if self
                    .application
                    .last(30)
                    .iter()
                    .all(|second| second.failure_share > 0.9)
                    && self.scenario.shows_defects() =>
            {
                NODES[1..].iter().all(|node| self.cordoned.contains(node))
            }
            Some(harmful) => self.cordoned.contains(harmful.from.as_str()),
            None => !self.cordoned.is_empty(),
        };
        is_cordoned
            || self.rescheduler["spec"]["mode"] != "Move"
            || self.deployments.iter().any(|found| {
                found.spec.is_marked_never && self.audit.moved.contains(found.spec.name)
            })
    }

    pub(super) fn check_request(&mut self, name: &str, object: &Value) {
        let spec = &object["spec"];
        self.record("requested", format!("{name} {spec}"));
        self.audit.requested.insert(name.to_owned(), self.now);
        if object["metadata"]["ownerReferences"].is_null() {
            return;
        }
        self.require(
            self.rescheduler["spec"]["mode"] == "Move",
            "mode Recommend requests no move",
        );
        if spec["rollback"] == true {
            return;
        }
        self.check_delays_of_move(spec);
        self.audit.moved.insert(text(&spec["workload"]).to_owned());
        if spec["workload"] == "api"
            && spec["to"] == HUB
            && self.scenario.defect != Defect::None
            && self.audit.has_clean_baseline
        {
            self.audit.harmful = Some(HarmfulMove {
                name: name.to_owned(),
                from: text(&spec["from"]).to_owned(),
            });
        }
    }

    pub(super) fn check_move_status(&mut self, name: &str, old: &Value) {
        let pod_move = &self.moves[name];
        let status = &pod_move["status"];
        if status["phase"] == old["phase"] {
            return;
        }
        let find = |name: &Value| {
            self.pods
                .iter()
                .find(|pod| *name == pod.name && pod.deleted.is_none())
        };
        let subject = find(&status["subject"]["pod"]);
        let spec = &pod_move["spec"];
        let phase = text(&status["phase"]);
        let is_true = match phase {
            "Done" => {
                subject.is_none()
                    && self.pods.iter().any(|pod| {
                        pod.node == spec["to"].as_str()
                            && text(&status["message"]).starts_with(&pod.name)
                    })
            }
            "Undone" => subject.is_none_or(is_intact),
            "Refused" => status["subject"].is_null(),
            _ => true,
        };
        let kind = if spec["rollback"] == true {
            "rollback"
        } else {
            "move"
        };
        self.record(
            &format!("{kind} {phase}"),
            format!("{name} {}", status["message"]),
        );
        self.require(is_true, "the phase of a move is true");
    }

    /// Checks the `Rescheduler`'s status after a write.
    pub(super) fn check_status(&mut self, old: &Value) {
        let moving = condition(self.status(), "Moving").clone();
        let reason = text(&moving["reason"]);
        let has_round = !self.status()["round"].is_null();
        if condition(old, "Moving")["reason"] != reason {
            let last_change = self.audit.last_change;
            self.record(&format!("state {reason}"), &moving["message"]);
            if reason == "NothingToGain" {
                self.audit.last_change = last_change;
            }
        }
        let verdict = condition(self.status(), "LastRoundKept").clone();
        let outcome = text(&verdict["reason"]);
        let has_ended = !has_round && !old["round"].is_null();
        if verdict != *condition(old, "LastRoundKept") || (has_ended && reason == outcome) {
            self.record(&format!("round {outcome}"), &verdict["message"]);
            if outcome == "Kept" {
                self.check_kept();
                self.check_delays_of_verdict();
            }
        }
        if has_round && old["round"].is_null() {
            let window = self.application.last(self.scenario.window);
            self.audit.has_clean_baseline = self.count_on(API, Some(HUB)) == 0
                && window
                    .iter()
                    .all(|second| !second.is_harmed && second.failure_share <= 0.0);
            self.audit.users_before = users::Experience::new(window);
            self.audit.moved.clear();
            self.check_delays_of_round();
        }
        if has_ended {
            self.check_end_of_round(outcome, old["round"]["isRollback"] == true);
        }
        let is_pending = condition(self.status(), "Degraded")["reason"] == "RollbackPending";
        self.require(
            is_pending == self.is_rolling_back(),
            "`Degraded` shows a pending rollback",
        );
        self.require(
            has_round || moving["status"] != "True",
            "`Moving` is true only during a round",
        );
    }

    fn check_end_of_round(&mut self, outcome: &str, was_rollback: bool) {
        let has_times = self.scenario.shows_defects();
        if was_rollback {
            self.require(
                self.harmful_pod().is_none(),
                "a rollback ends only when the harmful pod is gone",
            );
            let is_down = self
                .application
                .last(30)
                .iter()
                .all(|second| second.failure_share > 0.5);
            self.require(
                outcome != "RolledBack" || !(has_times && is_down && self.audit.has_clean_baseline),
                "`RolledBack` is not reported during an outage",
            );
            if self.audit.harmful.is_some() {
                self.record(
                    &format!(
                        "reversed {:?} with sensor {:?}",
                        self.scenario.defect, self.scenario.sensor
                    ),
                    outcome,
                );
            }
        } else if let Some(pod) = self.harmful_pod() {
            let window = self.application.last(self.scenario.window);
            let is_visible = pod.defect(&self.scenario, self.now) == Defect::Unready
                || (has_times
                    && !(self.has_new_delays() && self.scenario.defect == Defect::Slow)
                    && window.iter().filter(|second| second.is_harmed).count() * 3 >= window.len());
            self.require(!is_visible, "a visibly harmful move is not kept");
            self.record("harm was invisible", outcome);
        }
        self.audit.harmful = None;
    }

    pub(super) fn check_event(&mut self, event: &Value) {
        let reason = text(&event["reason"]);
        let is_true = match (text(&event["regarding"]["kind"]), reason) {
            ("PodMove", _) => {
                self.moves[text(&event["regarding"]["name"])]["status"]["phase"] == reason
            }
            (_, "Kept" | "Inconclusive" | "RollingBack" | "RolledBack" | "NotRecovered") => {
                condition(self.status(), "LastRoundKept")["reason"] == reason
            }
            (_, "RoundStarted" | "RollbackBlocked") => {
                condition(self.status(), "Moving")["reason"] == reason
            }
            _ => true,
        };
        self.require(is_true, "an event agrees with the stored status");
    }

    /// Checks the deadlines of a rollback after a successful step of the controller.
    pub(super) fn check_progress(&mut self) {
        let Some(pod) = self.harmful_pod() else {
            return;
        };
        if self.is_rolling_back() {
            if self.is_rollback_forbidden() || self.is_held_by_budget() {
                self.audit.last_disturbance = self.now;
            }
            let started = self.audit.times("round RollingBack").last().unwrap();
            let waited = self.now - self.audit.last_disturbance.max(*started);
            return self.require(waited <= ROLLBACK_LIMIT, "a rollback does not stall");
        }
        let is_outage = self
            .application
            .last(self.scenario.step)
            .iter()
            .all(|second| second.failure_share >= 0.5);
        let is_moving = self
            .audit
            .harmful
            .iter()
            .filter_map(|harmful| self.moves.get(&harmful.name))
            .any(|found| is_open(found));
        let is_unready = !is_moving && !pod.is_ready();
        let limit = match self.scenario.sensor {
            // Two slots for probes, as the first may be cut short or hold a handover.
            Sensor::Probe if is_outage && !is_unready && self.scenario.shows_defects() => 14,
            Sensor::Mesh if is_outage => 12 + self.scenario.window.min(60) / 4,
            _ if is_unready => 10 + self.scenario.step,
            _ => {
                self.audit.ignored_steps = 0;
                return;
            }
        };
        self.require(
            self.audit.ignored_steps <= limit.div_ceil(self.scenario.step),
            "an outage starts its rollback promptly",
        );
        self.audit.ignored_steps += 1;
    }

    /// Compares the metrics with the history. Counters miss what a crash or a lost response hides.
    pub(super) fn check_metrics(&mut self, metrics: &str) {
        let value = |series: &str| -> usize {
            let line = metrics.lines().find(|line| line.contains(series));
            line.map_or(0, |line| line.rsplit(' ').next().unwrap().parse().unwrap())
        };
        self.require(
            value("_rollback_pending{") == usize::from(self.is_rolling_back()),
            "the metric shows a pending rollback",
        );
        let count = |kind: &str, name: &str| self.audit.times(&format!("{kind} {name}")).len();
        let is_exact =
            self.audit.times("crash").is_empty() && self.audit.times("response lost").is_empty();
        let names = [
            "Kept",
            "Inconclusive",
            "RolledBack",
            "NotRecovered",
            "Done",
            "Undone",
            "Refused",
            "Failed",
        ];
        let is_true = names.into_iter().all(|name| {
            let actual = count("round", name) + count("move", name) + count("rollback", name);
            let counted = value(&format!("\"{name}\""));
            counted == actual || (counted < actual && !is_exact)
        });
        self.require(is_true, "the counters agree with the history");
    }

    /// Checks the state in which a run has come to rest.
    pub(super) fn check_rest(&mut self) {
        self.require(
            self.pods.iter().all(is_intact),
            "no released pod or lost label is left",
        );
        let is_marked = self.pods.iter().any(|pod| {
            pod.labels.len() > 2
                || pod
                    .annotations
                    .keys()
                    .any(|key| !PROVENANCE.contains(&key.as_str()))
        });
        self.require(!is_marked, "no mark is left");
        if self.is_rolling_back() {
            return self.record("ended blocked", "");
        }
        let recent = self.application.last(self.scenario.window + 20);
        let is_degraded = condition(self.status(), "Degraded")["status"] == "True";
        if recent.iter().all(|second| second.failure_share <= 0.0) {
            self.require(!is_degraded, "a healthy application is not `Degraded`");
        } else if self.scenario.shows_defects()
            && recent.iter().all(|second| second.failure_share > 0.9)
        {
            let is_steering = self.status()["kept"]
                .as_object()
                .is_some_and(|kept| !kept.is_empty());
            self.require(
                is_degraded && !is_steering,
                "an outage is reported, and ends all steering",
            );
        }
    }
}

fn is_intact(pod: &Pod) -> bool {
    pod.labels.contains_key("app")
        && pod.labels.contains_key(HASH)
        && pod
            .owner
            .as_ref()
            .is_some_and(|owner| owner.kind == "ReplicaSet")
}
