//! A node's latest measurement, with the fields that the released types lack. Performs no I/O.

use std::collections::BTreeSet;
use std::time::{Duration, SystemTime};

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::latency_matrix::{ClusterLatencies, latencies_without, max_age, measured_at};
use crate::node_latencies::{LatenciesObject, part, read_row};
use crate::serde_units;
use longhaul_core::units::{Rtt, Span};

/// Interval between consecutive probes on one path.
pub(crate) const PROBE_INTERVAL: Span = Span::from_millis(20);
/// Allowance for a slow API server, and for clocks that disagree.
const AGE_MARGIN: Duration = Duration::from_secs(60);

/// An entry of `status.paths`. Agents before 0.6.0 write no `min`, `max` and `probes`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MeasuredPath {
    pub to: String,
    #[serde(
        default,
        with = "serde_units::optional",
        skip_serializing_if = "Option::is_none"
    )]
    pub p50: Option<Rtt>,
    #[serde(
        default,
        with = "serde_units::optional",
        skip_serializing_if = "Option::is_none"
    )]
    pub p99: Option<Rtt>,
    #[serde(
        default,
        with = "serde_units::optional",
        skip_serializing_if = "Option::is_none"
    )]
    pub min: Option<Rtt>,
    #[serde(
        default,
        with = "serde_units::optional",
        skip_serializing_if = "Option::is_none"
    )]
    pub max: Option<Rtt>,
    pub lost: u32,
    pub probes: Option<u32>,
}

/// A `NodeLatencies` object with all statistics of its paths.
#[derive(Debug, Clone)]
pub struct NodeMeasurement {
    pub object: LatenciesObject,
    pub(crate) paths: Vec<MeasuredPath>,
}

impl NodeMeasurement {
    /// Parses an object as leniently as [`read_row`].
    pub(crate) fn read(value: &Value) -> (Option<Self>, Vec<String>) {
        let (object, mut faults) = read_row(value);
        let measurement = object.map(|object| {
            let paths = object
                .status
                .as_ref()
                .filter(|status| !status.paths.is_empty())
                .and_then(|_| part(&value["status"], "paths", &mut faults))
                .unwrap_or_default();
            Self { object, paths }
        });
        (measurement, faults)
    }

    pub fn node(&self) -> &str {
        &self.object.metadata.name
    }

    /// Drops the paths that do not lead to one of the `nodes`.
    pub(crate) fn restrict_to(&mut self, nodes: &BTreeSet<String>) {
        self.paths.retain(|path| nodes.contains(&path.to));
        self.object
            .spec
            .peers
            .retain(|peer| nodes.contains(&peer.node));
        if let Some(status) = &mut self.object.status {
            status.paths.retain(|path| nodes.contains(&path.to));
        }
    }

    /// Returns the start of the measurement, or `None` if there is none or it is stale.
    pub(crate) fn fresh_at(&self, now: SystemTime) -> Option<SystemTime> {
        measured_at(&self.object).filter(|at| now <= *at + self.max_age())
    }

    pub(crate) fn max_age(&self) -> Duration {
        let interval = self.object.spec.interval.as_duration();
        // Agents that count their probes also write every measurement.
        match self
            .paths
            .iter()
            .filter_map(|path| path.probes)
            .reduce(u32::saturating_add)
        {
            Some(probes) => (interval + PROBE_INTERVAL.as_duration() * probes) * 2 + AGE_MARGIN,
            None => max_age(interval),
        }
    }
}

/// Combines the measurements that are still current at `now`.
pub fn current_latencies(measurements: &[NodeMeasurement], now: SystemTime) -> ClusterLatencies {
    let objects: Vec<_> = measurements.iter().map(|row| row.object.clone()).collect();
    let stale = measurements
        .iter()
        .filter(|row| row.fresh_at(now).is_none())
        .map(|row| row.node().to_owned())
        .collect();
    latencies_without(&objects, &stale, now)
}
