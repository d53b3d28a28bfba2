//! The observations of one window, as far as a verdict needs them. Performs no I/O.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::user_traffic::UserTraffic;
use super::{ProbeMeasurement, ResponseStats};
use crate::cluster::ClusterSnapshot;
use crate::moves::rollback::WorkloadCheckpoint;
use crate::probe::ProbeSeries;
use crate::probe::schedule::{MAX_PROBE_TIME, PROBE_SHARE, Slot};
use crate::recommend::{CostObjective, CostScale, MAX_UNASSIGNED};
use crate::statistics::Moments;
use crate::time::Timestamp;
use crate::traffic::TrafficGraph;

/// The share of a probe's requests that must cause a call, and the standard score that shows it.
const MIN_REACHING_SHARE: f64 = 0.3;
const REACH_SCORE: f64 = 2.6;

/// The answer to whether probes cause calls to a pod.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reach {
    Reached,
    Missed,
    /// The users' calls vary too much to tell, or there are too few slots.
    Unclear,
}

impl Reach {
    /// Tests whether at least `least` more calls per second arrive in the slots for probes.
    pub(super) fn from_slots(rates: &BTreeMap<Slot, f64>, least: f64) -> Self {
        let [probed, quiet, raised] =
            [(false, 0.0), (true, 0.0), (true, least)].map(|(is_quiet, extra)| {
                let slots = rates.iter().filter(|(slot, _)| slot.is_quiet() == is_quiet);
                slots.map(|(_, rate)| rate + extra).collect::<Moments>()
            });
        if probed.mean() >= raised.mean() && probed.rise_score(quiet) >= REACH_SCORE {
            Self::Reached
        } else if raised.rise_score(probed) >= 1.0 {
            Self::Missed
        } else {
            Self::Unclear
        }
    }
}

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
    /// The reach of the probes, by workload and node.
    #[serde(skip)]
    reach: BTreeMap<[String; 2], Reach>,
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
        let users = UserTraffic::new(snapshot, traffic, &scale);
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
        } else if users.unassigned > MAX_UNASSIGNED {
            Some(format!(
                "{:.0} % of the traffic was unassigned",
                100.0 * users.unassigned
            ))
        } else {
            self.overlong_probe()
        };
        self.users = Some(users);
        let Some(fewest) = self
            .probes
            .values()
            .map(|probe| probe.all.good)
            .reduce(f64::min)
        else {
            return;
        };
        let rate = fewest / (PROBE_SHARE * traffic.window.as_secs_f64());
        for (key @ [workload, _], rates) in &traffic.slot_rates {
            let replicas = snapshot
                .deployment(workload)
                .map_or(1, |found| found.spec.replicas.max(1));
            self.reach.insert(
                key.clone(),
                Reach::from_slots(rates, MIN_REACHING_SHARE * rate / replicas as f64),
            );
        }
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

    pub(crate) fn entries(&self) -> &[String] {
        self.users.as_ref().map_or(&[], |users| &users.entries)
    }

    pub(crate) fn reach(&self, workload: &str, node: &str) -> Reach {
        let key = [workload, node].map(str::to_owned);
        self.reach.get(&key).copied().unwrap_or(Reach::Unclear)
    }

    /// Returns the slowest probe's response time, if probes reach every workload that users call.
    pub(crate) fn representative_probe_ms(&self) -> Option<f64> {
        let users = self.users.as_ref().filter(|_| !self.reach.is_empty())?;
        let is_covered = self
            .reach
            .iter()
            .all(|([workload, _], reach)| *reach == Reach::Reached || !users.calls(workload));
        self.probes
            .values()
            .map(|probe| probe.all.mean_ms)
            .reduce(f64::max)
            .filter(|_| is_covered)
    }

    /// Returns a copy that is small enough for the status of an object.
    pub(crate) fn compact(&self, moves: &[WorkloadCheckpoint]) -> Self {
        let mut copy = Self {
            reach: BTreeMap::new(),
            ..self.clone()
        };
        if let Some(users) = &mut copy.users {
            users.truncate(moves);
        }
        copy
    }

    /// Returns the workloads on whose place the gain of `moves` depends.
    pub(crate) fn anchors(&self, moves: &[WorkloadCheckpoint]) -> BTreeSet<&str> {
        self.users
            .as_ref()
            .map(|users| users.anchors(moves))
            .unwrap_or_default()
    }
}
