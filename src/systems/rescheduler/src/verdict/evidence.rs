//! The observations of one window, as far as a verdict needs them. Performs no I/O.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::user_traffic::UserTraffic;
use super::{ProbeMeasurement, ResponseStats};
use crate::cluster::ClusterSnapshot;
use crate::moves::rollback::WorkloadCheckpoint;
use crate::probe::ProbeSeries;
use crate::probe::schedule::MAX_PROBE_TIME;
use crate::recommend::{CostObjective, CostScale, MAX_UNASSIGNED};
use crate::time::Timestamp;
use crate::traffic::TrafficGraph;
use crate::traffic::prometheus::MetricReadings;

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Evidence {
    /// The results of each probe, by its name.
    pub(crate) probes: BTreeMap<String, ProbeMeasurement>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) users: Option<UserTraffic>,
    /// The reason why `users` is missing, or does not describe the users well.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) gap: Option<String>,
    #[serde(skip_serializing_if = "MetricReadings::is_empty")]
    pub(crate) metrics: MetricReadings,
}

impl Evidence {
    /// Summarises the probes that were sent since `start`.
    pub(crate) fn from_probes(probes: &[&dyn ProbeSeries], start: Timestamp) -> Self {
        let measured = probes.iter().filter_map(|probe| {
            Some((
                probe.name().to_owned(),
                ProbeMeasurement::new(&probe.since(start))?,
            ))
        });
        Self {
            probes: measured.collect(),
            ..Self::default()
        }
    }

    /// Returns the responses of all probes together.
    pub(crate) fn responses(&self) -> Option<ResponseStats> {
        let parts: Vec<_> = self.probes.values().map(|probe| probe.all).collect();
        ResponseStats::combine(&parts)
    }

    /// Adds the traffic of the same window. Without `entries`, one is inferred.
    pub(crate) fn add_traffic(
        &mut self,
        snapshot: &ClusterSnapshot,
        traffic: &TrafficGraph,
        entries: &[String],
    ) {
        let scale = CostScale::new(CostObjective::Calls, snapshot, traffic, entries, &|_| false);
        let unassigned = traffic.unassigned_share(&scale.entries);
        let scarcity = traffic.check_requests(scale.requests.expected, &scale.entries);
        self.gap = if traffic.edges.is_empty() {
            Some("users sent no requests (probes do not count)".to_owned())
        } else if let Err(why) = scarcity {
            Some(why.to_string())
        } else if traffic.is_incomplete {
            Some(format!(
                "some traffic was missed ({})",
                traffic.notes.join(", ")
            ))
        } else if unassigned > MAX_UNASSIGNED {
            Some(format!(
                "{:.0} % of the traffic was unassigned",
                100.0 * unassigned
            ))
        } else {
            self.overlong_probe()
        };
        self.users = Some(UserTraffic::new(snapshot, traffic, &scale));
    }

    /// Describes a probe whose calls last into the quiet slots.
    pub(crate) fn overlong_probe(&self) -> Option<String> {
        let limit = MAX_PROBE_TIME.as_secs_f64();
        let (name, _) = self
            .probes
            .iter()
            .find(|(_, probe)| probe.capped.mean_ms > limit * 1e3)?;
        Some(format!(
            "the probe {name} takes over {limit} s, so its calls would count as those of users; probe a faster path"
        ))
    }

    pub(crate) fn gap(&self) -> Option<&str> {
        self.gap.as_deref().or(self
            .users
            .is_none()
            .then_some("the users' traffic was not observed"))
    }

    pub(crate) fn has_user_times(&self) -> bool {
        self.users
            .as_ref()
            .is_some_and(|users| users.responses.is_some())
    }

    /// Returns the mean response time of the users' own requests, in milliseconds.
    pub(crate) fn user_mean_ms(&self) -> Option<f64> {
        let responses = self.users.as_ref()?.responses?;
        (responses.good > 0.0).then_some(responses.mean_ms)
    }

    pub(crate) fn entries(&self) -> &[String] {
        self.users.as_ref().map_or(&[], |users| &users.entries)
    }

    /// Returns a copy that is small enough for the status of an object.
    pub(crate) fn compact(&self, moves: &[WorkloadCheckpoint]) -> Self {
        let mut copy = self.clone();
        if let Some(users) = &mut copy.users {
            users.truncate(moves);
        }
        copy
    }

    /// Returns the workloads on whose place the gain of `moves` depends.
    pub(crate) fn anchors(&self, moves: &[WorkloadCheckpoint]) -> BTreeSet<&str> {
        self.users
            .as_ref()
            .map_or_default(|users| users.anchors(moves))
    }
}
