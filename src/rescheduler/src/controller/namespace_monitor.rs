//! Collects the traffic, delays and response times of one namespace, and recommends moves.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::time::{Duration, Instant};

use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;

use longhaul_matrix::DelayMatrix;
use longhaul_policies::parameters::Parameters;
use longhaul_policies::placement::{self, Placer, Setting};

use super::custom_resource::Spec;
use super::delay_smoothing::RecentDelays;
use super::error::PeriodicCheckError;
use super::response_stats::{MeasurementWindow, ResponseStats};
use super::response_time_probe::{self, Prober, RunningProbe};
use super::round_planner::{NamespaceObservation, RoundPlanner};
use crate::api::{ApiClient, ApiError};
use crate::cluster::ClusterSnapshot;
use crate::moves::rollback::WorkloadCheckpoint;
use crate::recommend::{Recommendation, RecommendationRequest, recommend};
use crate::time::Timestamp;
use crate::traffic::prometheus::PrometheusClient;
use crate::traffic::{TrafficError, TrafficGraph, sockets};

/// Time limit for the placement policy's search.
const SEARCH_TIME: Duration = Duration::from_secs(5);

/// The range of observation window lengths that the per-node traffic agents support.
const WINDOWS: RangeInclusive<Duration> = Duration::from_secs(5)..=Duration::from_secs(3_600);

/// The period that counts as the present. It holds four scrapes of a mesh at the usual interval.
const RECENT: Duration = Duration::from_secs(60);
/// The time between two queries for a mesh's response times during a round.
const REFRESH_INTERVAL: Duration = Duration::from_secs(10);

/// The controller's view of everything but the API server.
pub trait TrafficAndDelaySource {
    /// Returns the traffic of a snapshot's namespace in a window that ends now.
    fn traffic(
        &self,
        api: &dyn ApiClient,
        snapshot: &ClusterSnapshot,
        window: Duration,
    ) -> Result<TrafficGraph, TrafficError>;
    /// Returns the latest measured delays.
    fn delays(&self) -> Result<Option<DelayMatrix>, ApiError>;
    /// Starts to request `url`, often enough to judge windows of this length.
    fn probe(&self, url: &str, window: Duration) -> Box<dyn RunningProbe>;
}

/// The sources of traffic and delay data, which are chosen when the rescheduler is installed.
pub struct DataSources<'a> {
    /// The Prometheus server to query. If `None`, the traffic agents are used.
    pub prometheus: Option<&'a PrometheusClient>,
    /// Returns the latest measured delays.
    pub delays: &'a (dyn Fn() -> Result<Option<DelayMatrix>, ApiError> + Sync),
}

impl TrafficAndDelaySource for DataSources<'_> {
    fn traffic(
        &self,
        api: &dyn ApiClient,
        snapshot: &ClusterSnapshot,
        window: Duration,
    ) -> Result<TrafficGraph, TrafficError> {
        match self.prometheus {
            Some(prometheus) => prometheus.observe(api, &snapshot.namespace, window),
            None => sockets::observe(api, snapshot, window),
        }
    }

    fn delays(&self) -> Result<Option<DelayMatrix>, ApiError> {
        (self.delays)()
    }

    fn probe(&self, url: &str, window: Duration) -> Box<dyn RunningProbe> {
        Box::new(Prober::start(url.to_owned(), window))
    }
}

/// The measurements that remain available even if computing a recommendation fails.
#[derive(Debug, Default)]
struct NamespaceMeasurements {
    window: Option<MeasurementWindow>,
    is_incomplete: bool,
    checkpoints: Vec<WorkloadCheckpoint>,
}

/// The observations of one namespace. They are lost on a restart, and when the spec changes.
pub(super) struct NamespaceMonitor<'a> {
    api: &'a dyn ApiClient,
    namespace: &'a str,
    observer: &'a dyn TrafficAndDelaySource,
    since: Timestamp,
    /// The probe of the entry, with its URL.
    probe: Option<(String, Box<dyn RunningProbe>)>,
    /// The time of the last query of a mesh, and the responses that it reported.
    reported: Option<(Timestamp, Option<ResponseStats>)>,
    delays: RecentDelays,
}

impl<'a> NamespaceMonitor<'a> {
    pub(super) fn new(
        api: &'a dyn ApiClient,
        namespace: &'a str,
        observer: &'a dyn TrafficAndDelaySource,
        now: Timestamp,
    ) -> Self {
        Self {
            api,
            namespace,
            observer,
            since: now,
            probe: None,
            reported: None,
            delays: RecentDelays::default(),
        }
    }

    /// Returns the results of the probes sent since `start`, if the entry is probed.
    pub(super) fn probes_since(&self, start: Timestamp) -> Option<Vec<Option<f64>>> {
        self.probe.as_ref().map(|(_, probe)| probe.since(start))
    }

    /// Summarises the last `count` probes of those sent since `start`. Without a probe, returns
    /// what a mesh has reported since then.
    pub(super) fn latest(
        &self,
        count: usize,
        start: Option<Timestamp>,
        now: Timestamp,
    ) -> Option<ResponseStats> {
        let Some(samples) = self.probes_since(start.unwrap_or(now - RECENT)) else {
            return self.reported.filter(|(at, _)| Some(*at) > start)?.1;
        };
        ResponseStats::from_samples(&samples[samples.len().saturating_sub(count)..])
    }

    /// Keeps [`Self::latest`] current during a round, also directly after a restart.
    pub(super) fn refresh(
        &mut self,
        spec: &Spec,
        now: Timestamp,
    ) -> Result<(), PeriodicCheckError> {
        if self.probe.is_some()
            || self
                .reported
                .is_some_and(|(at, _)| now.since(at) < REFRESH_INTERVAL)
        {
            return Ok(());
        }
        let snapshot = ClusterSnapshot::read(self.api, self.namespace)?;
        self.reported = Some((now, None));
        self.update_probe(spec, &snapshot, now)?;
        if self.probe.is_none() {
            let traffic =
                self.observer
                    .traffic(self.api, &snapshot, RECENT.min(spec.trigger.window.0))?;
            self.reported = Some((
                now,
                ResponseStats::from_edge(&traffic.arriving_at(&entries(spec, &snapshot)?)),
            ));
        }
        Ok(())
    }

    pub(super) fn observe(&mut self, rounds: &mut RoundPlanner<'_>) -> NamespaceObservation {
        let now = rounds.now;
        let length = rounds.spec.trigger.window.0;
        let mut measured = NamespaceMeasurements::default();
        let recommendation = self.recommend(rounds, &mut measured);
        // Probes allow the round to be judged even if the traffic is unknown, for example after a
        // move that broke the application.
        let window = measured.window.or_else(|| {
            ResponseStats::from_samples(&self.probes_since(now - length)?)
                .map(MeasurementWindow::from_responses)
        });
        if rounds.status.round.is_none() {
            self.reported = Some((now, window.map(|window| window.responses)));
        }
        NamespaceObservation {
            recommendation,
            checkpoints: measured.checkpoints,
            window,
            is_full: now.since(self.since) >= length,
            is_incomplete: measured.is_incomplete,
        }
    }

    /// Recommends moves, and stores the measurements in `measured` as they become available.
    fn recommend(
        &mut self,
        rounds: &mut RoundPlanner<'_>,
        measured: &mut NamespaceMeasurements,
    ) -> Result<Recommendation, PeriodicCheckError> {
        let RoundPlanner { spec, now, .. } = *rounds;
        let window = spec.trigger.window.0;
        if !WINDOWS.contains(&window) {
            return Err(PeriodicCheckError::Window);
        }
        let mut placer = placer(spec)?;
        let snapshot = ClusterSnapshot::read(self.api, self.namespace)?;
        rounds.status.record_placement(&snapshot, now);
        self.update_probe(spec, &snapshot, now)?;
        let entries = entries(spec, &snapshot)?;
        let mut traffic = self.observer.traffic(self.api, &snapshot, window)?;
        traffic.resolve(&snapshot);
        let latest = self.observer.delays()?;
        // Calls between the workloads include retries, so they do not measure the load.
        let arriving = traffic.arriving_at(&entries);
        let responses = match self.probes_since(now - window) {
            Some(samples) => ResponseStats::from_samples(&samples),
            None => ResponseStats::from_edge(&arriving),
        };
        measured.is_incomplete = traffic.is_incomplete || traffic.window < window / 2;
        measured.window = responses.map(|responses| MeasurementWindow {
            responses,
            load: arriving.calls.or(arriving.bytes()).unwrap_or_default()
                / traffic.window.as_secs_f64().max(1.0),
            delay_ms: latest.as_ref().map_or(0.0, mean_delay_ms),
        });
        let delays = latest.map(|latest| self.delays.add(latest, window, now));
        let request = RecommendationRequest {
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
        measured.checkpoints = checkpoints(&found, &snapshot);
        Ok(found)
    }

    fn update_probe(
        &mut self,
        spec: &Spec,
        snapshot: &ClusterSnapshot,
        now: Timestamp,
    ) -> Result<(), PeriodicCheckError> {
        let Some((entry, Some(path))) = spec.entry.as_ref().map(|entry| (entry, &entry.probe))
        else {
            return Ok(());
        };
        let url = response_time_probe::url(entry, path, &snapshot.services);
        // The address of a deleted Service may be given to another one.
        self.probe
            .take_if(|(old, _)| url.as_ref().ok() != Some(old));
        let url = url?;
        if self.probe.is_none() {
            let probe = self.observer.probe(&url, spec.trigger.window.0);
            self.probe = Some((url, probe));
            self.since = now;
        }
        Ok(())
    }
}

pub(super) fn checkpoints(
    recommendation: &Recommendation,
    snapshot: &ClusterSnapshot,
) -> Vec<WorkloadCheckpoint> {
    (recommendation.moves.iter())
        .map(|planned| {
            WorkloadCheckpoint::new(snapshot, &planned.workload, &planned.from, &planned.to)
        })
        .collect()
}

fn placer(spec: &Spec) -> Result<Box<dyn Placer>, PeriodicCheckError> {
    let name = spec.policy.as_deref().unwrap_or("search");
    let policy =
        placement::find(name).ok_or_else(|| PeriodicCheckError::NoPolicy(name.to_owned()))?;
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
fn entries(spec: &Spec, snapshot: &ClusterSnapshot) -> Result<Vec<String>, PeriodicCheckError> {
    let workloads = snapshot.workloads();
    if let Some(name) = spec
        .pinned
        .iter()
        .find(|name| !workloads.contains_key(*name) && snapshot.deployment(name).is_none())
    {
        return Err(PeriodicCheckError::NoPinnedWorkload(name.clone()));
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
        return Err(PeriodicCheckError::NoEntryPods(entry.service.clone()));
    }
    Ok(names.into_iter().cloned().collect())
}

fn mean_delay_ms(matrix: &DelayMatrix) -> f64 {
    let total: f64 = matrix
        .delays()
        .iter()
        .map(|delay| delay.as_millis_f64())
        .sum();
    total / matrix.paths().count().max(1) as f64
}
