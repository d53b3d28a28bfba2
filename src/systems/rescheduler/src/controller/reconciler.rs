//! Reconciles the `Rescheduler` of one namespace.
//!
//! A decision is stored in the status before the next step acts on it.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::custom_resource::{Mode, MoveRound, NAME, Spec, Status};
use super::data_sources::TrafficAndDelaySource;
use super::metrics::{GaugeValues, Metrics};
use super::namespace_monitor::{HEALTH_PROBES, NamespaceMonitor};
use super::round_evaluation::EntryHealth;
use super::round_planner::{READY, RoundPlanner};
use crate::TRIAL_NAMESPACE;
use crate::api::{
    ApiClient, ApiError, POD_MOVES, PODS, PatchKind, RESCHEDULERS, find, list, status_patch,
};
use crate::cluster::{Metadata, Pod};
use crate::kubernetes_events::{KubernetesEvent, publish};
use crate::moves::rollback::{Rollback, RollbackProgress, is_steered};
use crate::moves::{MoveSpec, Phase, PodMove, SharedWebhookState};
use crate::recommend::CostObjective;
use crate::time::Timestamp;
use crate::verdict::ResponseStats;

/// The time between two steps during a round, and the longest such time otherwise.
const ROUND_INTERVAL: Duration = Duration::from_secs(1);
const IDLE_INTERVAL: Duration = Duration::from_secs(5);

/// The time for which responses must be worse before steering ends. A rollout disturbs them for
/// less, and must not end the steering that it needs.
const MAX_DOUBT: Duration = Duration::from_secs(15);
/// The number of probes that must show a recovery.
const RECOVERY_PROBES: usize = 20;
/// The time for which a moved pod may be unready before its round is rolled back.
const MAX_UNREADY: Duration = Duration::from_secs(10);

/// The controller of one namespace.
///
/// Each step reads the round's progress from the object's status, so a restarted controller
/// continues the round. Observations and timers are kept only in memory, and start afresh when the
/// object's UID or generation changes.
pub struct Controller<'a> {
    api: &'a dyn ApiClient,
    namespace: &'a str,
    source: &'a dyn TrafficAndDelaySource,
    webhook: &'a SharedWebhookState,
    metrics: &'a Metrics,
    reconciler: Option<Reconciler<'a>>,
    /// True if the namespace, or the role binding in it, was missing at the last step.
    is_forbidden: bool,
}

impl<'a> Controller<'a> {
    pub fn new(
        api: &'a dyn ApiClient,
        namespace: &'a str,
        source: &'a dyn TrafficAndDelaySource,
        webhook: &'a SharedWebhookState,
        metrics: &'a Metrics,
    ) -> Self {
        Self {
            api,
            namespace,
            source,
            webhook,
            metrics,
            reconciler: None,
            is_forbidden: namespace == TRIAL_NAMESPACE,
        }
    }

    /// Performs one reconciliation step. Returns the time until the next one is due if the
    /// `Rescheduler` does not change, or `None` if there is no such object.
    pub fn tick(&mut self, now: Timestamp) -> Result<Option<Duration>, ApiError> {
        let address = RESCHEDULERS.named(Some(self.namespace), NAME);
        let found = match find::<Value>(self.api, address) {
            Err(error @ ApiError::Forbidden(_)) => {
                if !std::mem::replace(&mut self.is_forbidden, true) {
                    tracing::warn!(%error, self.namespace, "the namespace was deleted or withdrawn");
                }
                self.stop();
                return Ok(None);
            }
            found => found?,
        };
        self.is_forbidden = self.namespace == TRIAL_NAMESPACE;
        let Some(object) = found else {
            self.stop();
            self.metrics.set_health(self.namespace, false, false);
            return Ok(None);
        };
        let metadata: Metadata = field(&object, "metadata")?;
        let stored = field::<Option<Status>>(&object, "status")?.unwrap_or_default();
        let mut status = stored.clone();
        if status.observed_generation != metadata.generation {
            status.observed_generation = metadata.generation;
            status.rollbacks = 0;
            status.working_probes.clear();
        }
        if let Some(round) = &mut status.round {
            round.migrate(now);
        }
        let (mut spec, error) = match longhaul_core::json::from_ref::<Option<Spec>>(&object["spec"])
        {
            Ok(spec) => (spec.unwrap_or_default(), None),
            Err(error) => (Spec::default(), Some(error)),
        };
        // Experiments compare the policies' own objectives, whichever release has started them.
        spec.allow_trade_offs |= self.namespace == TRIAL_NAMESPACE;
        let mut rounds = RoundPlanner::new(&spec, &mut status, now);
        let result = if let Some(error) = error {
            rounds
                .status
                .set_condition(READY, false, "InvalidSpec", &error.to_string(), now);
            Ok(IDLE_INTERVAL)
        } else {
            self.reconciler(&metadata, now).step(&mut rounds)
        };
        let RoundPlanner {
            events, outcome, ..
        } = rounds;
        // A placement is steered only after its verdict is stored, but forgotten at once.
        let mut steered = status.kept.clone();
        steered.retain(|name, _| spec.mode == Mode::Move && stored.kept.contains_key(name));
        self.webhook.set_placement(self.namespace, steered);
        if status != stored {
            self.api.patch(
                address,
                PatchKind::Status,
                &status_patch(&metadata, &status),
            )?;
        }
        if spec.mode == Mode::Move {
            self.webhook.set_placement(self.namespace, status.kept);
        }
        if let Some(outcome) = outcome {
            self.metrics.count_round(self.namespace, outcome);
        }
        for event in &events {
            publish(self.api, "Rescheduler", &metadata, event);
        }
        result.map(Some)
    }

    fn stop(&mut self) {
        self.reconciler = None;
        self.webhook.set_placement(self.namespace, BTreeMap::new());
        self.metrics.remove(self.namespace);
    }

    fn reconciler(&mut self, object: &Metadata, now: Timestamp) -> &mut Reconciler<'a> {
        self.reconciler.take_if(|old| {
            old.object.uid != object.uid || old.object.generation != object.generation
        });
        self.reconciler.get_or_insert_with(|| Reconciler {
            api: self.api,
            namespace: self.namespace,
            metrics: self.metrics,
            object: object.clone(),
            monitor: NamespaceMonitor::new(self.api, self.namespace, self.source, now),
            next_check: now,
            unready_since: None,
            degraded_since: None,
        })
    }
}

/// The in-memory state for one generation of a `Rescheduler`.
struct Reconciler<'a> {
    api: &'a dyn ApiClient,
    namespace: &'a str,
    metrics: &'a Metrics,
    object: Metadata,
    monitor: NamespaceMonitor<'a>,
    next_check: Timestamp,
    /// The time since which a pod that the round has moved is unready.
    unready_since: Option<Timestamp>,
    /// The time since which responses have been worse than before the last kept round.
    degraded_since: Option<Timestamp>,
}

impl Reconciler<'_> {
    /// Updates the status, also if a request fails. Returns the time until the next step.
    fn step(&mut self, rounds: &mut RoundPlanner<'_>) -> Result<Duration, ApiError> {
        let now = rounds.now;
        let result = if let Some(round) = rounds.status.round.clone() {
            self.supervise(&round, rounds)
        } else {
            self.unready_since = None;
            Ok(())
        };
        self.publish_health(rounds);
        // A round is not judged while the state of its pods is in doubt.
        if now >= self.next_check && result.is_ok() && self.unready_since.is_none() {
            self.next_check = now + rounds.spec.trigger.every.0;
            self.check(rounds);
            self.publish_health(rounds);
        }
        self.monitor.set_pace(rounds);
        result.map(|()| match rounds.status.round {
            Some(_) => ROUND_INTERVAL,
            None => self
                .next_check
                .since(now)
                .clamp(ROUND_INTERVAL, IDLE_INTERVAL),
        })
    }

    /// Ends all steering once the responses have been in doubt for [`MAX_DOUBT`].
    fn review_kept(&mut self, rounds: &mut RoundPlanner<'_>, is_failing: bool) {
        let RoundPlanner { spec, now, .. } = *rounds;
        let status = &mut *rounds.status;
        let latest = self.monitor.latest(HEALTH_PROBES, None, now);
        let is_in_doubt = (is_failing && status.round.is_none())
            || latest.is_some_and(|latest| status.is_kept_in_doubt(latest, spec.rollback));
        if status.kept.is_empty() || !is_in_doubt {
            self.degraded_since = None;
        } else if now.since(*self.degraded_since.get_or_insert(now)) >= MAX_DOUBT {
            status.end_steering();
            rounds.events.push(KubernetesEvent {
                reason: "SteeringEnded",
                note: "responses are worse than before the last kept round, so new pods are no longer steered".to_owned(),
                is_warning: true,
            });
        }
    }

    fn publish_health(&mut self, rounds: &mut RoundPlanner<'_>) {
        let health = self.monitor.health(rounds.status, rounds.now);
        let is_failing = matches!(health, EntryHealth::Failing(_));
        if !matches!(health, EntryHealth::Unknown(_)) {
            self.review_kept(rounds, is_failing);
        }
        rounds.publish_health(health);
        let is_pending = rounds
            .status
            .round
            .as_ref()
            .is_some_and(|round| round.is_rollback);
        self.metrics
            .set_health(self.namespace, is_pending, is_failing);
    }

    /// Runs the periodic check. While pods move, it only publishes the latest response times.
    fn check(&mut self, rounds: &mut RoundPlanner<'_>) {
        let mut readings = GaugeValues::default();
        let round = rounds.status.round.as_ref();
        let responses = if round.is_some_and(|round| round.is_rollback || !round.pending.is_empty())
        {
            let latest = self.monitor.latest(RECOVERY_PROBES, None, rounds.now);
            let has_samples = round.is_some_and(|round| round.before.has_user_times());
            rounds.publish_responses(latest, has_samples);
            latest
        } else {
            let observation = self.monitor.observe(rounds);
            rounds.check(&observation);
            if let Ok(found) = &observation.recommendation {
                readings.gain_ratio = Some((found.before - found.after) / found.before.max(1e-12));
                readings.unassigned_ratio = Some(found.unassigned);
            }
            observation
                .measurements
                .window
                .map(|window| window.responses)
        };
        readings.response_seconds = responses
            .filter(|responses| responses.good > 0.0)
            .map(|responses| responses.mean_ms / 1e3);
        self.metrics.set(self.namespace, readings);
    }

    /// Advances a round's moves or its rollback, and looks for harm that cannot wait for a window.
    fn supervise(
        &mut self,
        round: &MoveRound,
        rounds: &mut RoundPlanner<'_>,
    ) -> Result<(), ApiError> {
        let RoundPlanner { spec, now, .. } = *rounds;
        if round.baseline.is_some()
            && let Err(error) = self.monitor.refresh(spec, now)
        {
            tracing::warn!(%error, self.namespace, "cannot measure the response times of the entry point");
        }
        if round.is_rollback {
            self.unready_since = None;
            let progress = self
                .roll_back(round, rounds)
                .unwrap_or_else(|error| RollbackProgress::Blocked(error.to_string()));
            let responses =
                (self
                    .monitor
                    .latest(RECOVERY_PROBES, round.restored.or(Some(now)), now))
                .filter(|responses| responses.good + responses.failed >= RECOVERY_PROBES as f64);
            rounds.follow_rollback(progress, responses);
            if rounds.outcome.is_some() {
                // The next check replaces the outcome in the condition `Moving`.
                self.next_check = now + spec.trigger.every.0;
            }
            return Ok(());
        }
        if let Some(burst) = self.find_burst(round, rounds) {
            rounds.start_rollback(burst, true);
            return Ok(());
        }
        let Some(harm) = self.find_unready(round)? else {
            self.unready_since = None;
            return self.drive_move(round, rounds);
        };
        if now.since(*self.unready_since.get_or_insert(now)) >= MAX_UNREADY {
            rounds.start_rollback(harm, true);
        }
        Ok(())
    }

    /// Describes a burst of failures that the handover of the running move does not explain.
    fn find_burst(&self, round: &MoveRound, rounds: &RoundPlanner<'_>) -> Option<String> {
        self.monitor.burst(round, rounds.spec, rounds.now)?;
        let name = self.move_name(rounds, round.attempts + 1);
        let mut round = round.clone();
        if let Ok(Some(running)) =
            find::<PodMove>(self.api, POD_MOVES.named(Some(self.namespace), &name))
        {
            round.handover_end = round.handover_end.max(running.status.handover_end);
        }
        self.monitor.burst(&round, rounds.spec, rounds.now)
    }

    /// Describes an unready pod that a finished move of the round has placed, if there is one.
    fn find_unready(&self, round: &MoveRound) -> Result<Option<String>, ApiError> {
        if round.attempts == 0 {
            return Ok(None);
        }
        let pods: Vec<Pod> = list(self.api, &PODS.path(Some(self.namespace)))?;
        let mut unready = pods
            .iter()
            .filter(|pod| pod.is_active() && !pod.is_ready() && is_steered(pod));
        Ok(unready.find_map(|pod| {
            let mut finished = round.checkpoints.iter().take(round.attempts);
            let moved = finished.find(|moved| {
                pod.workload().1 == moved.workload && pod.node() == Some(&moved.to)
            })?;
            Some(format!(
                "{} is not ready on {}",
                pod.metadata.name, moved.to
            ))
        }))
    }

    fn roll_back(
        &self,
        round: &MoveRound,
        rounds: &RoundPlanner<'_>,
    ) -> Result<RollbackProgress, ApiError> {
        let name = self.move_name(rounds, round.attempts + 1);
        let address = POD_MOVES.named(Some(self.namespace), &name);
        // If the old pod of the interrupted move still runs, returning to it is the fastest cure.
        if find::<PodMove>(self.api, address)?.is_some_and(|found| !found.status.phase.is_final()) {
            self.api.delete(&address.path())?;
            return Ok(RollbackProgress::Moving(format!(
                "cancelling the PodMove {name}"
            )));
        }
        let latest = self.monitor.latest(HEALTH_PROBES, None, rounds.now);
        let rollback = Rollback {
            namespace: self.namespace,
            checkpoints: &round.checkpoints,
            prefix: &format!("{}-", self.move_name(rounds, "back")),
            owners: &[self.owner()],
            is_outage: round.is_outage || latest.is_some_and(ResponseStats::is_outage),
        };
        if rounds.spec.mode == Mode::Move {
            return rollback.advance(self.api, rounds.now);
        }
        let (progress, requests) = rollback.inspect(self.api, rounds.now)?;
        Ok(match requests.first() {
            Some(spec) => RollbackProgress::Blocked(format!("set `mode: Move` to allow {spec}")),
            None => progress,
        })
    }

    /// Returns the name of a `PodMove`. It follows from the status, so that a restart cannot create
    /// the move twice.
    fn move_name(&self, rounds: &RoundPlanner<'_>, step: impl std::fmt::Display) -> String {
        let uid = self.object.uid.get(..8).unwrap_or_default();
        format!("round-{}-{step}-{uid}", rounds.status.rounds)
    }

    fn owner(&self) -> Value {
        json!({
            "apiVersion": "longhaul.dev/v1alpha1",
            "kind": "Rescheduler",
            "name": self.object.name,
            "uid": self.object.uid,
        })
    }

    /// Returns `true` if the round was chosen by delays that are no longer in force.
    fn has_new_delays(&mut self, rounds: &mut RoundPlanner<'_>) -> Result<bool, ApiError> {
        if rounds.spec.by == CostObjective::Zones {
            return Ok(false);
        }
        self.monitor.read_delays(rounds)?;
        Ok(rounds.status.has_outdated_round())
    }

    /// Creates the `PodMove` for the current move, or processes its result.
    fn drive_move(
        &mut self,
        round: &MoveRound,
        rounds: &mut RoundPlanner<'_>,
    ) -> Result<(), ApiError> {
        let Some(current) = rounds.current_move().cloned() else {
            return Ok(());
        };
        let name = self.move_name(rounds, round.attempts + 1);
        let mut is_requested = false;
        match find::<PodMove>(self.api, POD_MOVES.named(Some(self.namespace), &name))? {
            Some(PodMove { status, .. }) if status.phase.is_final() => {
                if let Some(round) = &mut rounds.status.round {
                    round.handover_end = round.handover_end.max(status.handover_end);
                }
                rounds.finish_move(status.phase, &status.message);
            }
            Some(_) => is_requested = true,
            None if round.is_requested => {
                rounds.finish_move(Phase::Failed, "the PodMove object was deleted");
            }
            None if rounds.spec.mode == Mode::Recommend => {
                rounds.finish_move(Phase::Refused, "the Rescheduler is in Recommend mode");
            }
            None if self.has_new_delays(rounds)? => {
                rounds.finish_move(
                    Phase::Refused,
                    "the delays have changed since it was chosen",
                );
            }
            None => {
                let spec = MoveSpec {
                    workload: current.workload,
                    pod: current.pod,
                    from: current.from,
                    to: current.to,
                    steering: rounds.spec.steering,
                    ..MoveSpec::default()
                };
                let object = spec.object(&json!({"name": name, "ownerReferences": [self.owner()]}));
                self.api
                    .create(&POD_MOVES.path(Some(self.namespace)), &object)?;
                is_requested = true;
            }
        }
        if let Some(round) = &mut rounds.status.round {
            round.is_requested = is_requested;
            let probes = self
                .monitor
                .probes_since(round.started.unwrap_or(rounds.now));
            let failed = probes
                .iter()
                .filter(|sample| sample.error().is_some())
                .count();
            round.failed_probes = round.failed_probes.max(failed);
        }
        Ok(())
    }
}

fn field<T: DeserializeOwned>(object: &Value, name: &str) -> Result<T, ApiError> {
    longhaul_core::json::from_ref::<T>(&object[name])
        .map_err(|error| ApiError::Other(format!("cannot read the Rescheduler: {error}")))
}
