//! Reconciles the `Rescheduler` of one namespace.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::time::{Duration, Instant, SystemTime};

use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use longhaul_matrix::DelayMatrix;
use longhaul_policies::parameters::Parameters;
use longhaul_policies::placement::{self, Placer, Setting};

use super::error::CheckError;
use super::metrics::{Metrics, Readings};
use super::object::{Mode, NAME, Spec, Status};
use super::probe::{self, Prober};
use super::response::{Responses, Window};
use super::rounds::{Observation, READY, Rounds};
use super::smoothing::RecentDelays;
use crate::TRIAL_NAMESPACE;
use crate::api::{Api, ApiError, POD_MOVES, Patch, RESCHEDULERS, find, status_patch};
use crate::cluster::{Metadata, Snapshot};
use crate::events::publish;
use crate::moves::{MoveSpec, Phase, PodMove, Webhook};
use crate::recommend::{Recommendation, Request, recommend};
use crate::time::Timestamp;
use crate::traffic::prometheus::Prometheus;
use crate::traffic::{Traffic, TrafficError, sockets};

/// Time limit for the placement policy's search.
const SEARCH_TIME: Duration = Duration::from_secs(5);

/// The range of observation window lengths that the per-node traffic agents support.
const WINDOWS: RangeInclusive<Duration> = Duration::from_secs(5)..=Duration::from_secs(3_600);

/// The sources of traffic and delay data, which are chosen when the rescheduler is installed.
pub struct Sources<'a> {
    /// The Prometheus server to query. If `None`, the traffic agents are used.
    pub prometheus: Option<&'a Prometheus>,
    /// Returns the latest measured delays.
    pub delays: &'a (dyn Fn() -> Result<Option<DelayMatrix>, ApiError> + Sync),
}

/// The measurements that remain available even if computing a recommendation fails.
#[derive(Debug, Default)]
struct Measured {
    window: Option<Window>,
    is_incomplete: bool,
}

/// In-memory state, which is lost on a restart and reset when the spec changes.
#[derive(Debug)]
struct Memory {
    /// The UID and the generation of the object.
    version: (String, i64),
    since: Instant,
    last_check: Option<Instant>,
    prober: Option<Prober>,
    delays: RecentDelays,
}

impl Memory {
    fn new(version: (String, i64)) -> Self {
        Self {
            version,
            since: Instant::now(),
            last_check: None,
            prober: None,
            delays: RecentDelays::default(),
        }
    }
}

pub struct Controller<'a> {
    api: &'a dyn Api,
    namespace: &'a str,
    sources: &'a Sources<'a>,
    webhook: &'a Webhook,
    metrics: &'a Metrics,
    memory: Memory,
}

impl<'a> Controller<'a> {
    pub fn new(
        api: &'a dyn Api,
        namespace: &'a str,
        sources: &'a Sources<'a>,
        webhook: &'a Webhook,
        metrics: &'a Metrics,
    ) -> Self {
        Self {
            api,
            namespace,
            sources,
            webhook,
            metrics,
            memory: Memory::new(Default::default()),
        }
    }

    /// Performs one reconciliation step.
    pub fn tick(&mut self) -> Result<(), ApiError> {
        let address = RESCHEDULERS.named(Some(self.namespace), NAME);
        let found = match find::<Value>(self.api, address) {
            Err(ApiError::Forbidden(_)) if self.namespace == TRIAL_NAMESPACE => None,
            found => found?,
        };
        let Some(object) = found else {
            self.memory = Memory::new(Default::default());
            self.webhook.set_placement(self.namespace, BTreeMap::new());
            self.metrics.set(self.namespace, Readings::default());
            return Ok(());
        };
        let metadata: Metadata = field(&object, "metadata")?;
        let stored = field::<Option<Status>>(&object, "status")?.unwrap_or_default();
        let mut status = stored.clone();
        let version = (metadata.uid.clone(), metadata.generation);
        if self.memory.version != version {
            self.memory = Memory::new(version);
        }
        if status.observed_generation != metadata.generation {
            status.observed_generation = metadata.generation;
            status.rollbacks = 0;
        }
        let now = Timestamp(SystemTime::now());
        let mut events = Vec::new();
        let mut steered = BTreeMap::new();
        match Option::<Spec>::deserialize(&object["spec"]) {
            Ok(spec) => {
                let spec = spec.unwrap_or_default();
                let mut rounds = Rounds {
                    spec: &spec,
                    status: &mut status,
                    now,
                    events: Vec::new(),
                };
                self.reconcile(&metadata, &mut rounds)?;
                events = rounds.events;
                if spec.mode == Mode::Move {
                    steered.clone_from(&status.placement);
                }
            }
            Err(error) => {
                status.set_condition(READY, false, "InvalidSpec", &error.to_string(), now);
            }
        }
        self.webhook.set_placement(self.namespace, steered);
        if status != stored {
            self.api
                .patch(address, Patch::Status, &status_patch(&metadata, &status))?;
        }
        for event in &events {
            publish(self.api, "Rescheduler", &metadata, event);
        }
        Ok(())
    }

    fn reconcile(&mut self, metadata: &Metadata, rounds: &mut Rounds<'_>) -> Result<(), ApiError> {
        if rounds.current_move().is_some() {
            return self.drive_move(metadata, rounds);
        }
        let every = rounds.spec.trigger.every.0;
        if self
            .memory
            .last_check
            .is_some_and(|at| at.elapsed() < every)
        {
            return Ok(());
        }
        self.memory.last_check = Some(Instant::now());
        let observation = self.observe(rounds);
        let found = observation.recommendation.as_ref().ok();
        let responses = observation.window.map(|window| window.responses);
        self.metrics.set(
            self.namespace,
            Readings {
                response_seconds: responses
                    .filter(|responses| responses.good > 0.0)
                    .map(|responses| responses.mean_ms / 1e3),
                gain_ratio: found
                    .map(|found| (found.before - found.after) / found.before.max(1e-12)),
                unassigned_ratio: found.map(|found| found.unassigned),
            },
        );
        if let Some(verdict) = rounds.check(&observation) {
            self.metrics.count_round(self.namespace, verdict.name());
        }
        Ok(())
    }

    /// Creates the `PodMove` for the current move, or processes its result. The object's name is
    /// derived from the `Rescheduler`'s status, so a restart cannot create it twice.
    fn drive_move(&self, owner: &Metadata, rounds: &mut Rounds<'_>) -> Result<(), ApiError> {
        let (Some(current), Some(round)) = (rounds.current_move(), &rounds.status.round) else {
            return Ok(());
        };
        let uid = owner.uid.get(..8).unwrap_or_default();
        let name = format!(
            "round-{}-{}-{uid}",
            rounds.status.rounds,
            round.attempts + 1
        );
        match find::<PodMove>(self.api, POD_MOVES.named(Some(self.namespace), &name))? {
            Some(found) if found.status.phase.is_final() => rounds.finish_move(found.status.phase),
            Some(_) => {}
            // The `PodMove` was deleted, which undoes the move.
            None if round.is_requested => rounds.finish_move(Phase::Undone),
            None if rounds.spec.mode == Mode::Recommend => rounds.finish_move(Phase::Refused),
            None => {
                let spec = MoveSpec {
                    workload: current.workload.clone(),
                    from: current.from.clone(),
                    to: current.to.clone(),
                    steering: rounds.spec.steering,
                    timeout: None,
                };
                let owners = json!([{
                    "apiVersion": "longhaul.dev/v1alpha1",
                    "kind": "Rescheduler",
                    "name": owner.name,
                    "uid": owner.uid,
                }]);
                let object = spec.object(&json!({"name": name, "ownerReferences": owners}));
                self.api
                    .create(&POD_MOVES.path(Some(self.namespace)), &object)?;
                if let Some(round) = &mut rounds.status.round {
                    round.is_requested = true;
                }
            }
        }
        Ok(())
    }

    fn observe(&mut self, rounds: &mut Rounds<'_>) -> Observation {
        let mut measured = Measured::default();
        let recommendation = self.recommend(rounds, &mut measured);
        // Probes allow the round to be evaluated even if the traffic is unknown, for example after
        // a move that broke the application.
        let window = measured.window.or_else(|| {
            let responses = self.memory.prober.as_ref().and_then(Prober::responses);
            responses.map(Window::from_responses)
        });
        Observation {
            recommendation,
            window,
            is_full: self.memory.since.elapsed() >= rounds.spec.trigger.window.0,
            is_incomplete: measured.is_incomplete,
        }
    }

    /// Recommends moves, and stores the measurements in `measured` as they become available.
    fn recommend(
        &mut self,
        rounds: &mut Rounds<'_>,
        measured: &mut Measured,
    ) -> Result<Recommendation, CheckError> {
        let spec = rounds.spec;
        let window = spec.trigger.window.0;
        if !WINDOWS.contains(&window) {
            return Err(CheckError::Window);
        }
        let mut placer = placer(spec)?;
        let snapshot = Snapshot::read(self.api, self.namespace)?;
        record_placement(&snapshot, rounds.status);
        self.update_prober(spec, &snapshot)?;
        let entries = entries(spec, &snapshot)?;
        let traffic = self.traffic(&snapshot, window)?;
        let latest = (self.sources.delays)()?;
        let responses = match &self.memory.prober {
            Some(prober) => prober.responses(),
            None => Responses::from_edge(&traffic.arriving_at(&entries)),
        };
        measured.is_incomplete = traffic.is_incomplete || traffic.window < window / 2;
        measured.window = responses.map(|responses| Window {
            responses,
            load: load(&traffic),
            delay_ms: latest.as_ref().map_or(0.0, mean_delay_ms),
        });
        let delays = latest.map(|latest| self.memory.delays.add(latest, window, rounds.now));
        let request = Request {
            snapshot: &snapshot,
            traffic: &traffic,
            delays: delays.as_ref(),
            by: spec.by,
            entries: &entries,
            restrictions: &rounds.restrictions(&entries),
        };
        let deadline = Instant::now() + SEARCH_TIME;
        let mut found = recommend(request, &mut *placer, &|| Instant::now() >= deadline)?;
        found.notes.extend(traffic.notes);
        Ok(found)
    }

    fn traffic(&self, snapshot: &Snapshot, window: Duration) -> Result<Traffic, TrafficError> {
        let mut traffic = match self.sources.prometheus {
            Some(prometheus) => prometheus.observe(self.api, self.namespace, window)?,
            None => sockets::observe(self.api, snapshot, window)?,
        };
        traffic.resolve(snapshot);
        Ok(traffic)
    }

    fn update_prober(&mut self, spec: &Spec, snapshot: &Snapshot) -> Result<(), CheckError> {
        let Some((entry, Some(path))) = spec.entry.as_ref().map(|entry| (entry, &entry.probe))
        else {
            return Ok(());
        };
        let url = probe::url(entry, path, &snapshot.services);
        // The address of a deleted Service may be given to another one.
        self.memory
            .prober
            .take_if(|prober| url.as_ref().ok() != Some(&prober.url));
        let url = url?;
        if self.memory.prober.is_none() {
            self.memory.prober = Some(Prober::start(url, spec.trigger.window.0));
            self.memory.since = Instant::now();
        }
        Ok(())
    }
}

fn field<T: DeserializeOwned>(object: &Value, name: &str) -> Result<T, ApiError> {
    T::deserialize(&object[name])
        .map_err(|error| ApiError::Other(format!("cannot read the Rescheduler: {error}")))
}

fn placer(spec: &Spec) -> Result<Box<dyn Placer>, CheckError> {
    let name = spec.policy.as_deref().unwrap_or("search");
    let policy = placement::find(name).ok_or_else(|| CheckError::NoPolicy(name.to_owned()))?;
    let setting = Setting {
        parameters: Parameters::new(policy.name, policy.parameters, &spec.parameters)?,
        // The same input must give the same moves in successive checks.
        stream: ChaCha8Rng::seed_from_u64(1),
    };
    Ok(placement::build(policy, setting))
}

/// Returns the workloads at which requests enter: those behind the configured entry Service, or the
/// workload of that name. Fails if an entry workload or a pinned workload does not exist, because a
/// typo would otherwise allow the intended workload to be moved.
fn entries(spec: &Spec, snapshot: &Snapshot) -> Result<Vec<String>, CheckError> {
    let workloads = snapshot.workloads();
    if let Some(name) = spec
        .pinned
        .iter()
        .find(|name| !workloads.contains_key(*name) && snapshot.deployment(name).is_none())
    {
        return Err(CheckError::NoPinnedWorkload(name.clone()));
    }
    let Some(entry) = &spec.entry else {
        return Ok(Vec::new());
    };
    let service = snapshot
        .services
        .iter()
        .find(|service| service.metadata.name == entry.service);
    let names: BTreeSet<&String> = workloads
        .iter()
        .filter(|(name, replicas)| match service {
            Some(service) => {
                !name.contains('/') && service.selects(&snapshot.pods[replicas[0]].metadata.labels)
            }
            None => **name == entry.service,
        })
        .map(|(name, _)| name)
        .collect();
    if names.is_empty() {
        return Err(CheckError::NoEntryPods(entry.service.clone()));
    }
    Ok(names.into_iter().cloned().collect())
}

/// Records the nodes of the Deployments that are in a steady state. Other Deployments keep their
/// previously recorded nodes.
fn record_placement(snapshot: &Snapshot, status: &mut Status) {
    status
        .placement
        .retain(|name, _| snapshot.deployment(name).is_some());
    for (name, replicas) in snapshot.workloads() {
        let deployment = snapshot.deployment(&name);
        if deployment
            .is_some_and(|deployment| snapshot.check_settled(deployment, &replicas).is_ok())
        {
            let mut nodes: Vec<String> = replicas
                .iter()
                .filter_map(|index| snapshot.pods[*index].node())
                .map(str::to_owned)
                .collect();
            nodes.sort_unstable();
            status.placement.insert(name, nodes);
        }
    }
}

/// Returns the total load in calls per second, or in bytes per second if the traffic has no call
/// counts.
fn load(traffic: &Traffic) -> f64 {
    let mut total = crate::traffic::Edge::default();
    for edge in traffic.edges.values() {
        total.add(edge);
    }
    total.calls.or(total.bytes()).unwrap_or_default() / traffic.window.as_secs_f64()
}

fn mean_delay_ms(matrix: &DelayMatrix) -> f64 {
    let total: f64 = matrix
        .delays()
        .iter()
        .map(|delay| delay.as_millis_f64())
        .sum();
    total / matrix.paths().count().max(1) as f64
}
