//! Collects the traffic, delays and response times of one namespace, and recommends moves.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::time::{Duration, Instant, SystemTime};

use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;

use longhaul_matrix::DelayMatrix;
use longhaul_policies::parameters::Parameters;
use longhaul_policies::placement::{self, Placer, Setting};

use super::custom_resource::{MoveRound, Spec, Status};
use super::data_sources::TrafficAndDelaySource;
use super::entry_probes::EntryProbes;
use super::error::PeriodicCheckError;
use super::round_evaluation::EntryHealth;
use super::round_planner::{NamespaceMeasurements, NamespaceObservation, RoundPlanner};
use crate::api::{ApiClient, ApiError};
use crate::cluster::ClusterSnapshot;
use crate::measured_delays::MeasuredDelays;
use crate::moves::rollback::WorkloadCheckpoint;
use crate::probe::ProbeSample;
use crate::recommend::{CostObjective, Recommendation, RecommendationRequest, possible, recommend};
use crate::time::Timestamp;
use crate::verdict::{
    EXTENDED_WINDOW, Evidence, MeasurementWindow, ProbeMeasurement, ResponseStats, find_burst,
};

/// Time limit for the placement policy's search.
const SEARCH_TIME: Duration = Duration::from_secs(5);

/// The range of observation window lengths that the per-node traffic agents support.
const WINDOWS: RangeInclusive<Duration> = Duration::from_secs(5)..=Duration::from_secs(3_600);

/// The period that counts as the present. It holds four scrapes of a mesh at the usual interval.
const RECENT: Duration = Duration::from_secs(60);
/// The time between two queries for a mesh's response times during a round.
const REFRESH_INTERVAL: Duration = Duration::from_secs(10);

/// The number of probes that decide whether the entry is failing.
pub(super) const HEALTH_PROBES: usize = 10;
/// The window that holds enough probes at their lower rate.
const LONG_WINDOW: Duration = Duration::from_secs(120);

/// The observations of one namespace. They are lost on a restart, and when the spec changes.
pub(super) struct NamespaceMonitor<'a> {
    api: &'a dyn ApiClient,
    namespace: &'a str,
    source: &'a dyn TrafficAndDelaySource,
    /// The start of the observation, or the last change of the probes. A window is full only if it
    /// begins no earlier.
    observed_since: Timestamp,
    probes: EntryProbes,
    /// The time of the last query of a mesh, and the responses that it reported.
    reported: Option<(Timestamp, Option<ResponseStats>)>,
    /// The last change of the delays, according to the objects that were last read.
    stored_change: Option<SystemTime>,
}

impl<'a> NamespaceMonitor<'a> {
    pub(super) fn new(
        api: &'a dyn ApiClient,
        namespace: &'a str,
        source: &'a dyn TrafficAndDelaySource,
        now: Timestamp,
    ) -> Self {
        Self {
            api,
            namespace,
            source,
            observed_since: now,
            probes: EntryProbes::default(),
            reported: None,
            stored_change: None,
        }
    }

    fn is_probing(&self) -> bool {
        !self.probes.series().is_empty()
    }

    /// Returns the results of all probes sent since `start`.
    pub(super) fn probes_since(&self, start: Timestamp) -> Vec<ProbeSample> {
        self.probes
            .series()
            .iter()
            .flat_map(|probe| probe.since(start))
            .collect()
    }

    /// Probes faster during a round, which shows harm sooner.
    pub(super) fn set_pace(&self, rounds: &RoundPlanner<'_>) {
        for probe in self.probes.series() {
            probe.set_idle(
                rounds.status.round.is_none() && rounds.spec.trigger.window.0 >= LONG_WINDOW,
            );
        }
    }

    /// Judges the latest responses, and records the probes that work in `status`.
    pub(super) fn health(&self, status: &mut Status, now: Timestamp) -> EntryHealth {
        let failing = "most requests to the entry point fail";
        if !self.is_probing()
            && self
                .latest(HEALTH_PROBES, None, now)
                .is_some_and(ResponseStats::is_outage)
        {
            return EntryHealth::Failing(failing.to_owned());
        }
        let mut health = EntryHealth::Working;
        for probe in self.probes.series() {
            let name = probe.name();
            let samples = probe.since(now - RECENT);
            if samples.iter().any(|sample| sample.error().is_none()) {
                status.working_probes.insert(name.to_owned());
            }
            if !summarise_last(&samples, HEALTH_PROBES).is_some_and(ResponseStats::is_outage) {
                continue;
            }
            let cause = samples
                .iter()
                .rev()
                .find_map(ProbeSample::error)
                .unwrap_or_default();
            if status.working_probes.contains(name)
                || !matches!(samples.last(), Some(ProbeSample::Rejected(_)))
            {
                return EntryHealth::Failing(format!("{failing}; the probe {name}: {cause}"));
            }
            health = EntryHealth::Unknown(format!(
                "the probe {name} has never succeeded, so check its settings and the network policies: {cause}"
            ));
        }
        health
    }

    /// Describes a recent burst of failures during a round.
    pub(super) fn burst(&self, round: &MoveRound, spec: &Spec, now: Timestamp) -> Option<String> {
        let baseline = round.baseline?.responses;
        if !self.is_probing() {
            let latest = self.latest(HEALTH_PROBES, round.started, now)?;
            // A mesh reports totals, from which the failures of a handover cannot be removed.
            let has_handover = round.handover_end
                > Some(now - RECENT.min(spec.trigger.window.0) - REFRESH_INTERVAL);
            let is_burst =
                latest.is_burst(baseline, spec.rollback) && (!has_handover || latest.is_outage());
            return is_burst.then(|| latest.describe_failures());
        }
        let start = round.started.max(round.handover_end)?.max(now - RECENT);
        self.probes.series().iter().find_map(|probe| {
            let before = round
                .before
                .probes
                .get(probe.name())
                .map_or(baseline, |found| found.all);
            find_burst(before, &probe.since(start), spec.rollback)
        })
    }

    /// Summarises the last `count` probes of those sent since `start`. Without a probe, returns
    /// what a mesh has reported since then.
    pub(super) fn latest(
        &self,
        count: usize,
        start: Option<Timestamp>,
        now: Timestamp,
    ) -> Option<ResponseStats> {
        if !self.is_probing() {
            return self.reported.filter(|(at, _)| Some(*at) > start)?.1;
        }
        let start = start.unwrap_or(now - RECENT);
        let parts: Option<Vec<_>> = self
            .probes
            .series()
            .iter()
            .map(|probe| summarise_last(&probe.since(start), count))
            .collect();
        ResponseStats::combine(&parts?)
    }

    /// Keeps [`Self::latest`] current during a round, also directly after a restart.
    pub(super) fn refresh(
        &mut self,
        spec: &Spec,
        now: Timestamp,
    ) -> Result<(), PeriodicCheckError> {
        if self.is_probing()
            || self
                .reported
                .is_some_and(|(at, _)| now.since(at) < REFRESH_INTERVAL)
        {
            return Ok(());
        }
        let snapshot = ClusterSnapshot::read(self.api, self.namespace)?;
        self.reported = Some((now, None));
        self.update_probe(spec, &snapshot, now)?;
        if !self.is_probing() {
            let window = RECENT.min(spec.trigger.window.0);
            let mut traffic = self.source.traffic(self.api, &snapshot, window, None)?;
            traffic.ignore_callers(&snapshot, &spec.ignored);
            self.reported = Some((
                now,
                ResponseStats::from_edge(&traffic.arriving_at(&entries(spec, &snapshot)?)),
            ));
        }
        Ok(())
    }

    /// Reads the measured delays, and records their last change in the status.
    pub(super) fn read_delays(
        &mut self,
        rounds: &mut RoundPlanner<'_>,
    ) -> Result<Option<MeasuredDelays>, ApiError> {
        let Some(mut measured) = self.source.delays()? else {
            return Ok(None);
        };

        // A deleted object takes the time of its last change with it.
        if measured.changed_at < std::mem::replace(&mut self.stored_change, measured.changed_at) {
            rounds.status.record_change(rounds.now);
        } else if let Some(at) = measured.changed_at {
            rounds.status.record_change(Timestamp(at));
        }
        measured.changed_at = rounds.status.delays_changed.map(|at| at.0);
        Ok(Some(measured))
    }

    pub(super) fn observe(&mut self, rounds: &mut RoundPlanner<'_>) -> NamespaceObservation {
        let now = rounds.now;
        let measured = self.read_delays(rounds);

        let start = (rounds.status.steady_since()).map_or(self.observed_since, |steady| {
            steady.max(self.observed_since)
        });
        let mut longest = rounds.spec.trigger.window.0;
        if rounds.status.round.is_some() {
            longest = longest.max(EXTENDED_WINDOW);
        }
        let available = Duration::from_secs(now.since(start).as_secs());
        let length = rounds.required_window().max(available.min(longest));

        // Probes can show harm even if the traffic is unknown, as after a move that broke the
        // application.
        let mut evidence = Evidence::from_probes(&self.probes.series(), now - length);
        evidence.metrics =
            self.source
                .metrics(self.api, &rounds.spec.queries, self.namespace, length);
        let mut measurements = NamespaceMeasurements {
            window: evidence.responses().map(MeasurementWindow::from_responses),
            evidence,
            ..NamespaceMeasurements::default()
        };
        let recommendation = self.recommend(rounds, length, measured, &mut measurements);
        if let Err(error) = &recommendation
            && !measurements.has_traffic
        {
            measurements.evidence.gap = Some(format!("the users' traffic was unknown: {error}"));
        }
        if rounds.status.round.is_none() {
            self.reported = Some((now, measurements.window.map(|window| window.responses)));
        }
        NamespaceObservation {
            recommendation,
            measurements,
            is_full: now.since(self.observed_since) >= length,
        }
    }

    /// Recommends moves, and stores the measurements in `measurements` as they become available.
    fn recommend(
        &mut self,
        rounds: &mut RoundPlanner<'_>,
        window: Duration,
        measured: Result<Option<MeasuredDelays>, ApiError>,
        measurements: &mut NamespaceMeasurements,
    ) -> Result<Recommendation, PeriodicCheckError> {
        let RoundPlanner { spec, now, .. } = *rounds;
        if !WINDOWS.contains(&spec.trigger.window.0) {
            return Err(PeriodicCheckError::Window);
        }
        let mut placer = placer(spec)?;
        let snapshot = ClusterSnapshot::read(self.api, self.namespace)?;
        rounds.status.record_placement(&snapshot, now);
        self.update_probe(spec, &snapshot, now)?;
        let entries = entries(spec, &snapshot)?;
        let probes = self
            .is_probing()
            .then(|| self.probes_since(now - window).len());
        let mut traffic = self.source.traffic(self.api, &snapshot, window, probes)?;
        traffic.ignore_callers(&snapshot, &spec.ignored);
        traffic.resolve(&snapshot);
        // An inferred entry must be the same in both windows of a round.
        let judged = rounds
            .status
            .round
            .as_ref()
            .filter(|_| entries.is_empty())
            .map_or(&entries[..], |round| round.before.entries());
        measurements
            .evidence
            .add_traffic(&snapshot, &traffic, judged);
        measurements.has_traffic = true;
        let measured = measured?;
        let delays = measured.as_ref().map(|measured| &measured.matrix);
        // Calls between the workloads include retries, so they do not measure the load.
        let arriving = traffic.arriving_at(&entries);
        let responses = if self.is_probing() {
            measurements.evidence.responses()
        } else {
            ResponseStats::from_edge(&arriving)
        };
        measurements.is_incomplete = traffic.is_incomplete || traffic.window < window / 2;
        measurements.window = responses.map(|responses| MeasurementWindow {
            responses,
            load: arriving.calls.or(arriving.bytes()).unwrap_or_default()
                / traffic.window.as_secs_f64().max(1.0),
            delay_ms: delays.map_or(0.0, mean_delay_ms),
        });
        if let Some(why) = measurements.evidence.overlong_probe() {
            return Err(PeriodicCheckError::SlowProbe(why));
        }
        if spec.by != CostObjective::Zones
            && let Some(measured) = &measured
        {
            measured.check_coverage()?;
            measured.check()?;
        }
        let request = RecommendationRequest {
            snapshot: &snapshot,
            traffic: &traffic,
            delays,
            objective: spec.by,
            entries: &entries,
            restrictions: &rounds.restrictions(&entries),
        };
        let deadline = Instant::now() + SEARCH_TIME;
        let mut found = recommend(request, &mut *placer, &|| Instant::now() >= deadline)?;
        if rounds.status.round.is_none() && !rounds.is_worth(&found) {
            let unlimited = RecommendationRequest {
                restrictions: &rounds.lasting_restrictions(&entries),
                ..request
            };
            let deadline = Instant::now() + SEARCH_TIME;
            measurements.unlimited = possible(
                unlimited,
                &found,
                request.restrictions,
                &mut *placer,
                &|| Instant::now() >= deadline,
            )?;
        }
        found.notes.extend(traffic.notes);
        measurements.checkpoints = checkpoints(&found, &snapshot);
        Ok(found)
    }

    fn update_probe(
        &mut self,
        spec: &Spec,
        snapshot: &ClusterSnapshot,
        now: Timestamp,
    ) -> Result<(), PeriodicCheckError> {
        if let Some(entry) = &spec.entry
            && self.probes.update(entry, self.api, snapshot, self.source)?
        {
            self.observed_since = now;
        }
        Ok(())
    }
}

fn summarise_last(samples: &[ProbeSample], count: usize) -> Option<ResponseStats> {
    Some(ProbeMeasurement::new(&samples[samples.len().saturating_sub(count)..])?.all)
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
    let name = spec.policy_name();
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
