//! Publishes the measurements: always the matrix, plus the output of each installed add-on.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant, SystemTime};

use hyper::body::Incoming;
use hyper::{Request, StatusCode};
use k8s_openapi::api::core::v1::{ConfigMap, Node, ObjectReference, Service};
use kube::api::{ApiResource, DynamicObject, ListParams, Patch, PatchParams};
use kube::core::PartialObjectMeta;
use kube::runtime::events::{Event, EventType, Recorder};
use kube::{Api, Client, ResourceExt};
use serde_json::{Value, json};
use tokio::net::TcpListener;

use longhaul_core::units::Span;
use longhaul_formats::csv::{CsvOptions, to_csv};
use longhaul_matrix::DelayMatrix;

use super::add_ons::{AddOnSettings, LABELS, METRICS, TOPOLOGY, label, write_topology};
use super::damping::damped;
use super::list_nodes;
use super::proxy_alias::keep_alias;
use super::undelayed_nodes::undelayed_nodes;
use crate::cluster::http_server::{TextResponse, any_address, serve};
use crate::latency_matrix::ClusterLatencies;
use crate::metrics::{METRICS_TYPE, MetricsInput, metrics};
use crate::node_delays::{NodeDelays, UnvalidatedNodeDelays};
use crate::node_latencies::{CONFIG_MAP, GROUP, LatenciesObject, VERSION};
use crate::peer_selection::MAX_FULL_MESH_NODES;
use crate::zone_latencies::{
    LATENCY_GROUP, NodeLabels, REGION, ZONE, between, latency_groups, network_topology,
};

/// Port of the metrics endpoint.
const PORT: u16 = 9_100;
/// Maximum time for which node labels are cached.
const MAX_LABEL_AGE: Span = Span::from_secs(60);

pub(super) struct OutputPublisher {
    client: Client,
    config_maps: Api<ConfigMap>,
    recorder: Recorder,
    nodes: Vec<PartialObjectMeta<Node>>,
    /// `None` if `nodes` must be listed again, as after a change of their labels.
    nodes_listed_at: Option<Instant>,
    label_cache_ttl: Duration,
    /// The nodes without measurements at the last refresh. Only changes to this list cause events.
    missing: Option<Vec<String>>,
    /// The metrics text shared with the metrics server; `None` until the server has been started.
    metrics: Option<Arc<Mutex<Option<String>>>>,
    /// Whether the Prometheus scrape annotation was last set or removed; `None` before the first
    /// write.
    is_scraped: Option<bool>,
    /// Nodes that have a latency-group label.
    labelled: BTreeSet<String>,
    /// The delays by which the nodes were last grouped.
    grouped_by: Option<DelayMatrix>,
    /// The last error logged for each output, kept to avoid logging it again.
    failures: BTreeMap<&'static str, String>,
    unreadable: Vec<(ObjectReference, String)>,
}

impl OutputPublisher {
    pub(super) fn new(client: Client, interval: Option<Span>) -> Self {
        Self {
            config_maps: Api::default_namespaced(client.clone()),
            recorder: Recorder::new(client.clone(), "longhaul-refresh".into()),
            client,
            nodes: Vec::new(),
            nodes_listed_at: None,
            label_cache_ttl: MAX_LABEL_AGE
                .min(interval.unwrap_or(MAX_LABEL_AGE))
                .as_duration(),
            missing: None,
            metrics: None,
            is_scraped: None,
            labelled: BTreeSet::new(),
            grouped_by: None,
            failures: BTreeMap::new(),
            unreadable: Vec::new(),
        }
    }

    /// Publishes whatever has changed since the last refresh. A failing add-on does not block the
    /// others.
    pub(super) async fn publish(
        &mut self,
        objects: &[LatenciesObject],
        found: &ClusterLatencies,
        nodes: &Api<Node>,
    ) -> anyhow::Result<()> {
        if self
            .nodes_listed_at
            .is_none_or(|at| at.elapsed() >= self.label_cache_ttl)
        {
            self.nodes = list_nodes(nodes).await?;
            self.nodes_listed_at = Some(Instant::now());
            let names: BTreeSet<String> = self.nodes.iter().map(ResourceExt::name_any).collect();
            self.labelled.retain(|node| names.contains(node));
        }
        let zones = self.label_values(ZONE);
        // A small cluster without a new matrix keeps the last one.
        if found.matrix.is_some() || objects.len() > MAX_FULL_MESH_NODES {
            self.publish_matrix(found, &zones).await?;
        }
        self.report_missing(found).await;
        let published = self.publish_metrics(objects, found, &zones).await;
        self.report_failure("metrics", published);
        let published = self.publish_topology(found, &zones).await;
        self.report_failure("network-topology", published);
        let published = self.publish_groups(found, nodes).await;
        self.report_failure("node-labels", published);
        let kept = keep_alias(&self.client).await;
        self.report_failure("proxy", kept);
        Ok(())
    }

    /// Stops serving the metrics until the next refresh, so that old values do not look current.
    pub(super) fn withdraw_metrics(&self) {
        if let Some(shared) = &self.metrics {
            *shared.lock().unwrap_or_else(PoisonError::into_inner) = None;
        }
    }

    /// Logs a failure once rather than at each refresh.
    fn report_failure(&mut self, set: &'static str, outcome: anyhow::Result<()>) {
        let Err(error) = outcome else {
            self.failures.remove(set);
            return;
        };
        let message = format!("{error:#}");
        if self.failures.get(set) != Some(&message) {
            tracing::warn!(set, error = message, "cannot publish the measurements");
            self.failures.insert(set, message);
        }
    }

    /// Logs each new parse error and records it as an event on its object.
    pub(super) async fn report_unreadable(&mut self, faults: &[(ObjectReference, String)]) {
        for (about, fault) in faults
            .iter()
            .filter(|fault| !self.unreadable.contains(fault))
        {
            tracing::warn!(
                object = about.name,
                fault,
                "ignoring an object that cannot be parsed"
            );
            let event = Event {
                type_: EventType::Warning,
                reason: "Unreadable".to_owned(),
                note: Some(format!(
                    "this object cannot be parsed and is ignored ({fault}); the node will be \
                     measured again if it has an agent"
                )),
                action: "Read".to_owned(),
                secondary: None,
            };
            self.record(&event, about).await;
        }
        self.unreadable = faults.to_vec();
    }

    async fn record(&self, event: &Event, about: &ObjectReference) {
        if let Err(error) = self.recorder.publish(event, about).await {
            tracing::warn!(%error, "cannot publish a Kubernetes event");
        }
    }

    fn label_values(&self, label: &str) -> NodeLabels {
        self.nodes
            .iter()
            .filter_map(|node| Some((node.name_any(), node.labels().get(label)?.clone())))
            .collect()
    }

    async fn publish_matrix(
        &self,
        found: &ClusterLatencies,
        zones: &NodeLabels,
    ) -> anyhow::Result<()> {
        let between_zones = between(&found.rounds, zones);
        let about = json!({
            "format": format!("{GROUP}/{VERSION}"),
            "nodes": found.matrix.as_ref().map(DelayMatrix::len),
            "missing": found.missing,
            "measuredSince": found.since,
        });
        let data = BTreeMap::from([
            (
                "matrix.csv",
                found
                    .matrix
                    .as_ref()
                    .map(|matrix| to_csv(matrix, CsvOptions::default())),
            ),
            (
                "zones.csv",
                between_zones
                    .as_ref()
                    .map(|matrix| to_csv(matrix, CsvOptions::default())),
            ),
            ("meta.json", Some(format!("{about:#}\n"))),
        ]);
        let known = self
            .config_maps
            .get(CONFIG_MAP)
            .await?
            .data
            .unwrap_or_default();
        if data
            .iter()
            .all(|(key, text)| known.get(*key) == text.as_ref())
        {
            return Ok(());
        }
        tracing::info!(missing = found.missing.len(), "publishing the delay matrix");
        let patch = Patch::Merge(json!({ "data": data }));
        self.config_maps
            .patch(CONFIG_MAP, &PatchParams::default(), &patch)
            .await?;
        Ok(())
    }

    /// Records an event when a node's measurements go missing or come back.
    async fn report_missing(&mut self, found: &ClusterLatencies) {
        if self.missing.is_none() && found.matrix.is_none() {
            // Nothing was measured yet.
            return;
        }
        let Some(before) = self.missing.replace(found.missing.clone()) else {
            return;
        };
        let before: BTreeSet<String> = before.into_iter().collect();
        let missing: BTreeSet<String> = found.missing.iter().cloned().collect();
        for node in before.symmetric_difference(&missing) {
            let (type_, reason, note) = if missing.contains(node) {
                let note = "this node has no recent, complete measurement of its latencies";
                (EventType::Warning, "NodeMissing", Some(note))
            } else {
                (EventType::Normal, "NodeMeasured", None)
            };
            let event = Event {
                type_,
                reason: reason.to_owned(),
                note: note.map(str::to_owned),
                action: "Measure".to_owned(),
                secondary: None,
            };
            // `kubectl describe node` expects the node name in the UID field, as in the kubelet's
            // events.
            let about = ObjectReference {
                api_version: Some("v1".to_owned()),
                kind: Some("Node".to_owned()),
                name: Some(node.clone()),
                uid: Some(node.clone()),
                ..ObjectReference::default()
            };
            self.record(&event, &about).await;
        }
    }

    async fn publish_metrics(
        &mut self,
        objects: &[LatenciesObject],
        latencies: &ClusterLatencies,
        zones: &NodeLabels,
    ) -> anyhow::Result<()> {
        let settings = AddOnSettings::read(&self.client, METRICS).await?;
        self.annotate_for_scraping(settings.is_some()).await;
        let with_pairs = settings
            .as_ref()
            .map_or(Ok(None), |settings| settings.value("pairs"));
        let text = if settings.is_some() {
            let stored = self.objects(&ApiResource::erase::<NodeDelays>(&())).await;
            let undelayed = undelayed_nodes(&self.client, &stored, SystemTime::now()).await?;
            let delays: Result<Vec<_>, _> = stored
                .into_iter()
                .map(UnvalidatedNodeDelays::read)
                .collect();
            Some(metrics(&MetricsInput {
                objects,
                latencies,
                zones,
                delays: &delays?,
                undelayed: &undelayed,
                pod_delays: &self.objects(&crate::cluster::pods::kind()).await,
                with_pairs: matches!(with_pairs, Ok(None | Some(true))),
                now: SystemTime::now(),
            })?)
        } else {
            None
        };
        if let Some(shared) = &self.metrics {
            *shared.lock().unwrap_or_else(PoisonError::into_inner) = text;
        } else if text.is_some() {
            let listener = TcpListener::bind((any_address(), PORT)).await?;
            let shared = Arc::new(Mutex::new(text));
            self.metrics = Some(Arc::clone(&shared));
            tokio::spawn(serve(listener, move |request| {
                std::future::ready(answer(&request, &shared))
            }));
        }
        let Some(settings) = settings else {
            return Ok(());
        };
        anyhow::ensure!(
            with_pairs.is_ok(),
            settings.invalid(
                "pairs",
                "expected true or false; per-pair metrics are off until this is fixed"
            )
        );
        settings.reject_unknown_keys(&["pairs"])
    }

    /// Sets or removes the annotation that makes Prometheus scrape the metrics.
    async fn annotate_for_scraping(&mut self, is_scraped: bool) {
        if self.is_scraped == Some(is_scraped) {
            return;
        }
        let annotation = is_scraped.then_some("true");
        let patch = Patch::Merge(
            json!({ "metadata": { "annotations": { "prometheus.io/scrape": annotation } } }),
        );
        let services: Api<Service> = Api::default_namespaced(self.client.clone());
        match services
            .patch_metadata(METRICS, &PatchParams::default(), &patch)
            .await
        {
            Ok(_) => self.is_scraped = Some(is_scraped),
            Err(error) => tracing::warn!(%error, "cannot update the Prometheus scrape annotation"),
        }
    }

    /// Lists all objects of `kind`. Empty if the request fails, for example because the cluster
    /// lacks the kind.
    async fn objects(&self, kind: &ApiResource) -> Vec<Value> {
        let api: Api<DynamicObject> = Api::all_with(self.client.clone(), kind);
        let found = api.list(&ListParams::default()).await;
        found.iter().flatten().map(|object| json!(object)).collect()
    }

    async fn publish_topology(
        &self,
        found: &ClusterLatencies,
        zones: &NodeLabels,
    ) -> anyhow::Result<()> {
        let Some(settings) = AddOnSettings::read(&self.client, TOPOLOGY).await? else {
            return Ok(());
        };
        let spec = network_topology(
            &found.rounds,
            &self.label_values(REGION),
            zones,
            settings.scale()?,
        );
        write_topology(&self.client, &settings, spec).await?;
        settings.reject_unknown_keys(&["namespace", "name", "scale"])
    }

    /// Labels each node with its latency group, or removes the labels if the add-on is not
    /// installed.
    async fn publish_groups(
        &mut self,
        found: &ClusterLatencies,
        nodes: &Api<Node>,
    ) -> anyhow::Result<()> {
        let known = self.label_values(LATENCY_GROUP);
        self.labelled.extend(known.keys().cloned());
        let are_wanted = AddOnSettings::read(&self.client, LABELS).await?.is_some();
        let mut changes: BTreeMap<String, Option<String>> = BTreeMap::new();
        if !are_wanted {
            changes.extend(known.into_keys().map(|node| (node, None)));
        } else if let Some(measured) = &found.matrix {
            let matrix = damped(measured, self.grouped_by.as_ref().unwrap_or(measured))?;
            for (node, group) in latency_groups(&matrix) {
                if known.get(&node) != Some(&group) {
                    changes.insert(node, Some(group));
                }
            }
            self.grouped_by = Some(matrix);
        }
        if changes.is_empty() {
            return Ok(());
        }
        self.nodes_listed_at = None;
        self.labelled.extend(changes.keys().cloned());
        label(nodes, changes).await
    }

    /// Removes the latency-group label from all nodes without waiting for the next refresh.
    pub(super) async fn unlabel(&mut self, nodes: &Api<Node>) {
        let changes = std::mem::take(&mut self.labelled)
            .into_iter()
            .map(|node| (node, None))
            .collect();
        self.nodes_listed_at = None;
        if let Err(error) = label(nodes, changes).await {
            tracing::warn!(
                error = format!("{error:#}"),
                "cannot remove the node labels"
            );
        }
    }
}

/// Responds to a Prometheus scrape. The content type must be set, or Prometheus rejects the
/// response.
fn answer(request: &Request<Incoming>, metrics: &Mutex<Option<String>>) -> TextResponse {
    let text = metrics
        .lock()
        .unwrap_or_else(PoisonError::into_inner)
        .clone();
    match text.filter(|_| request.uri().path() == "/metrics") {
        Some(text) => TextResponse {
            status: StatusCode::OK,
            media_type: METRICS_TYPE,
            text,
        },
        None => TextResponse::line(
            StatusCode::NOT_FOUND,
            "not found; the only endpoint is /metrics",
        ),
    }
}
