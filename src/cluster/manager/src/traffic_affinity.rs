//! Derives the affinities between services from observed traffic.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, Receiver};
use std::thread;

use anyhow::{Context, bail, ensure};
use serde::Deserialize;

use longhaul_consensus::{DomainModel, ServiceIndex};
use longhaul_core::limited_reader;
use longhaul_core::units::Span;
use longhaul_core::yaml::FromStrValue;
use longhaul_dataplane::workload::RequestRate;
use longhaul_kubernetes::kubectl::Kubectl;
use longhaul_rescheduler::api::parse_name;
use longhaul_rescheduler::cluster::ClusterSnapshot;
use longhaul_rescheduler::moves::zone_migration;
use longhaul_rescheduler::traffic::prometheus::{ClusterSelector, Endpoint, PrometheusClient};
use longhaul_rescheduler::traffic::{MetricSourceQueries, TrafficGraph, observe};

/// Maximum affinity, given to two services whose call rate is at least the `full` setting.
const FULL_AFFINITY: f64 = 100.0;

/// The `observe` section of the configuration.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct TrafficObservationConfig {
    file: Option<PathBuf>,
    namespace: Option<String>,
    context: Option<String>,
    prometheus: Option<FromStrValue<Endpoint>>,
    /// Directory with the credentials for Prometheus.
    credentials: Option<PathBuf>,
    cluster: Option<FromStrValue<ClusterSelector>>,
    every: Option<FromStrValue<Span>>,
    window: Option<FromStrValue<Span>>,
    /// The call rate that maps to the maximum affinity. Defaults to the highest rate observed.
    full: Option<FromStrValue<RequestRate>>,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct TrafficObservation {
    pub(crate) links: Vec<Vec<(ServiceIndex, u32)>>,
    /// For each service, the reason why it cannot leave this manager's zone, if any.
    pub(crate) immovable: Vec<Option<String>>,
}

impl TrafficObservationConfig {
    fn every(&self) -> Span {
        self.every.map_or(Span::from_secs(30), |every| every.0)
    }

    fn window(&self) -> Span {
        self.window.map_or(Span::from_secs(300), |window| window.0)
    }

    /// Validates the section and resolves the file's path relative to the configuration's folder.
    pub(crate) fn resolve(mut self, folder: &Path) -> anyhow::Result<Self> {
        match (&self.file, &self.namespace) {
            (Some(file), None) if self.context.is_none() && self.prometheus.is_none() => {
                self.file = Some(folder.join(file));
            }
            (None, Some(namespace)) => _ = parse_name(namespace)?,
            _ => bail!(
                "expected {{file: edges.csv}}, or {{namespace: NAME}} with `prometheus` or \
                 `context`"
            ),
        }
        ensure!(
            self.prometheus.is_some() || (self.credentials.is_none() && self.cluster.is_none()),
            "`credentials` and `cluster` can only be set together with `prometheus`"
        );
        self.credentials = self.credentials.map(|directory| folder.join(directory));
        ensure!(
            self.every() >= Span::from_millis(100) && self.window() >= Span::from_secs(1),
            "`every` must be at least 100ms, and `window` at least 1s"
        );
        Ok(self)
    }

    /// Starts a dedicated thread that observes the traffic periodically. `zone` is the zone of the
    /// manager's domain.
    pub(crate) fn start(
        self,
        domains: DomainModel,
        zone: Option<String>,
    ) -> Receiver<anyhow::Result<TrafficObservation>> {
        let (sender, observations) = mpsc::sync_channel(1);
        thread::spawn(move || {
            while sender.send(self.observe(&domains, zone.as_deref())).is_ok() {
                thread::sleep(self.every().as_duration());
            }
        });
        observations
    }

    fn observe(
        &self,
        domains: &DomainModel,
        zone: Option<&str>,
    ) -> anyhow::Result<TrafficObservation> {
        let window = self.window().as_duration();
        let mut immovable = vec![None; domains.services.len()];
        let traffic = if let Some(file) = &self.file {
            let text = limited_reader::read(file)
                .with_context(|| format!("cannot read {}", file.display()))?;
            TrafficGraph::from_csv(&file.display().to_string(), text.as_bytes(), window)?
        } else {
            let namespace = self.namespace.as_deref().unwrap_or_default();
            let kubectl = Kubectl::from_environment(self.context.as_deref(), None)?;
            let needs_cluster = zone.is_some() || self.prometheus.is_none();
            let snapshot = if needs_cluster {
                ClusterSnapshot::read(&kubectl, namespace)?
            } else {
                ClusterSnapshot::default()
            };
            if let Some(zone) = zone {
                immovable =
                    zone_migration::obstacles_to_leaving(&snapshot, &domains.services, zone);
            }
            match &self.prometheus {
                Some(FromStrValue(endpoint)) => PrometheusClient {
                    credentials: self.credentials.clone(),
                    cluster: self.cluster.clone().map(|FromStrValue(cluster)| cluster),
                    ..PrometheusClient::new(endpoint.clone(), MetricSourceQueries::built_in(None)?)
                }
                .observe(&kubectl, namespace, window)?,
                None => observe(&kubectl, None, &snapshot, window, None)?,
            }
        };
        ensure!(
            !traffic.is_incomplete,
            "the traffic data is incomplete: {}",
            traffic.notes.join("; ")
        );
        Ok(TrafficObservation {
            links: links(&traffic, domains, self.full.map(|full| full.0))?,
            immovable,
        })
    }
}

/// Converts the call rates between the application's services, counting both directions, to
/// affinities.
fn links(
    traffic: &TrafficGraph,
    domains: &DomainModel,
    full: Option<RequestRate>,
) -> anyhow::Result<Vec<Vec<(ServiceIndex, u32)>>> {
    let services: BTreeMap<&str, ServiceIndex> = domains
        .services
        .iter()
        .map(String::as_str)
        .zip(0..)
        .collect();
    let mut rates = BTreeMap::<(ServiceIndex, ServiceIndex), f64>::new();
    for (from, to, edge) in traffic.end_to_end().filter(|(from, to, _)| from != to) {
        if let [Some(a), Some(b)] = [from, to].map(|peer| services.get(peer.local()?).copied()) {
            let calls = edge.calls.with_context(|| {
                format!("the traffic source reports no call counts from {from} to {to}")
            })?;
            *rates.entry((a.min(b), a.max(b))).or_default() += calls / traffic.window.as_secs_f64();
        }
    }
    let highest = rates.values().copied().fold(0.0, f64::max);
    ensure!(
        highest > 0.0,
        "no calls between the services of the application were seen"
    );
    let full = full.map_or(highest, RequestRate::per_second);
    let mut links = vec![Vec::new(); services.len()];
    for ((a, b), rate) in rates {
        #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)] // From 0 to 100.
        let affinity = (FULL_AFFINITY * (rate / full).min(1.0)).round() as u32;
        links[a].push((b, affinity));
        links[b].push((a, affinity));
    }
    Ok(links)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::time::Duration;

    use super::*;

    #[test]
    fn affinity_scales_with_call_rate() {
        let domains = DomainModel {
            services: ["a", "b", "c"].map(str::to_owned).into(),
            ..DomainModel::default()
        };
        let text = b"from,to,calls\na,b,300\nb,a,200\nb,c,5000\nx,a,9999\n";
        let traffic = TrafficGraph::from_csv("e", text, Duration::from_secs(10)).unwrap();
        let links_of_b = |full: Option<&str>| {
            links(&traffic, &domains, full.map(|full| full.parse().unwrap()))
                .unwrap()
                .remove(1)
        };
        assert_eq!(links_of_b(Some("200/s")), [(0, 25), (2, 100)]);
        assert_eq!(links_of_b(None), [(0, 10), (2, 100)]);
    }
}
