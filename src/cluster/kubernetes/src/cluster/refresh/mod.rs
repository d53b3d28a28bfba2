//! The refresh controller. It maintains a `NodeLatencies` object for each node with an agent and
//! publishes the measurements.

mod add_ons;
mod damping;
mod label_removal;
mod output_publisher;
mod proxy_alias;
mod undelayed_nodes;

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use futures_util::StreamExt;
use k8s_openapi::api::core::v1::{Node, ObjectReference};
use kube::api::{
    ApiResource, DeleteParams, DynamicObject, ListParams, Patch, PatchParams, PostParams,
};
use kube::core::PartialObjectMeta;
use kube::{Api, Client, ResourceExt};
use serde_json::json;
use tokio::sync::Notify;

use self::label_removal::removals;
pub(super) use self::label_removal::remove_labels;
use self::output_publisher::OutputPublisher;
use longhaul_core::units::Span;

use super::agent_endpoints::{agent_slices, notify_changes, ready_agents};
use crate::latency_matrix::latencies;
use crate::node_latencies::{
    GROUP, KIND, LatenciesObject, NodeLatencies, NodeLatenciesSpec, VERSION, read_row,
};
use crate::peer_selection::{MAX_FULL_MESH_NODES, MeasuringAgent, default_interval, peers_of};

/// Pause between two refreshes while measurements are missing.
const PAUSE: Duration = Duration::from_secs(5);
const MAX_PAUSE: Duration = Duration::from_secs(60);
/// Pause between consecutive `NodeLatencies` writes in a large cluster.
const WRITE_PAUSE: Duration = Duration::from_millis(50);
/// Number of nodes per page of a list request.
const PAGE_SIZE: u32 = 500;
/// Number of `NodeLatencies` objects per page. They are large until they are parsed.
const ROWS_PER_PAGE: u32 = 100;
/// Minimum pause between two refreshes for each agent, as one new address changes all peer lists.
const PAUSE_PER_AGENT: Duration = Duration::from_millis(200);
/// Maximum age of the metrics that are served.
const MAX_METRICS_AGE: Duration = Duration::from_secs(180);

/// Runs the refresh loop forever. Errors are logged and retried after a short pause.
pub(super) async fn run(client: Client, interval: Option<Span>, probes: u32) -> anyhow::Result<()> {
    let removals = removals(&client);
    let mut refresh = RefreshController {
        slices: None,
        agents_changed: Arc::default(),
        agents: 0,
        refreshed_at: Instant::now(),
        nodes: Api::all(client.clone()),
        rows: Api::all(client.clone()),
        objects: Api::all_with(client.clone(), &ApiResource::erase::<NodeLatencies>(&())),
        outputs: OutputPublisher::new(client.clone(), interval),
        client,
        given_interval: interval,
        probes,
    };
    let mut removals = pin!(removals);
    loop {
        tokio::select! {
            () = refresh.tick() => {}
            Some(()) = removals.next() => refresh.outputs.unlabel(&refresh.nodes).await,
        }
    }
}

struct RefreshController {
    client: Client,
    /// API for `EndpointSlice`s, set once the API version that the server supports has been
    /// discovered.
    slices: Option<Api<DynamicObject>>,
    agents_changed: Arc<Notify>,
    /// Number of ready agents at the last refresh.
    agents: u32,
    refreshed_at: Instant,
    nodes: Api<Node>,
    rows: Api<NodeLatencies>,
    /// Untyped API for `NodeLatencies` objects, so that invalid ones can be listed too.
    objects: Api<DynamicObject>,
    outputs: OutputPublisher,
    given_interval: Option<Span>,
    probes: u32,
}

/// The `NodeLatencies` objects of all nodes.
#[derive(Default)]
struct LatencyObjects {
    /// Parsed objects by node name; `None` for an unreadable one.
    objects: BTreeMap<String, Option<LatenciesObject>>,
    /// Parse errors, each with its object.
    faults: Vec<(ObjectReference, String)>,
}

impl LatencyObjects {
    fn add(&mut self, object: &DynamicObject) -> serde_json::Result<()> {
        let (measurement, errors) = read_row(&serde_json::to_value(object)?);
        let object_ref = ObjectReference {
            api_version: Some(format!("{GROUP}/{VERSION}")),
            kind: Some(KIND.to_owned()),
            name: object.metadata.name.clone(),
            uid: object.metadata.uid.clone(),
            ..ObjectReference::default()
        };
        self.faults
            .extend(errors.into_iter().map(|error| (object_ref.clone(), error)));
        self.objects.insert(object.name_any(), measurement);
        Ok(())
    }
}

impl RefreshController {
    fn interval(&self) -> Span {
        (self.given_interval).unwrap_or_else(|| default_interval(self.agents as usize))
    }

    /// Refreshes once, then sleeps until the next refresh is due or the agents change.
    async fn tick(&mut self) {
        let pause = match self.refresh().await {
            Ok(true) => MAX_PAUSE.min(self.interval().as_duration()),
            Ok(false) => PAUSE,
            Err(error) => {
                tracing::warn!(
                    error = format!("{error:#}"),
                    "cannot refresh the peer lists and the delay matrix"
                );
                if self.refreshed_at.elapsed() > MAX_METRICS_AGE {
                    self.outputs.withdraw_metrics();
                }
                PAUSE
            }
        };
        let min_pause = pause.min(PAUSE_PER_AGENT * self.agents);
        tokio::time::sleep(min_pause).await;
        tokio::select! {
            () = tokio::time::sleep(pause.saturating_sub(min_pause)) => {}
            () = self.agents_changed.notified() => {}
        }
    }

    /// Updates all `NodeLatencies` objects. Returns `true` if every node has a recent measurement.
    async fn refresh(&mut self) -> anyhow::Result<bool> {
        let slices = if let Some(slices) = &self.slices {
            slices.clone()
        } else {
            let slices = agent_slices(self.client.clone()).await?;
            tokio::spawn(notify_changes(
                slices.clone(),
                Arc::clone(&self.agents_changed),
            ));
            self.slices.insert(slices).clone()
        };
        let agents = ready_agents(&slices).await?;
        self.agents = u32::try_from(agents.len())?;
        let mut found = self.read_rows().await?;
        self.outputs.report_unreadable(&found.faults).await;
        if self.write_rows(&agents, &found.objects).await? {
            found = self.read_rows().await?;
        }
        let (readable, unreadable): (BTreeMap<_, _>, BTreeMap<_, _>) = found
            .objects
            .into_iter()
            .partition(|(_, row)| row.is_some());
        let objects: Vec<LatenciesObject> = readable.into_values().flatten().collect();
        let mut found = latencies(&objects, SystemTime::now());
        found.missing.extend(unreadable.into_keys());
        found.missing.sort();
        self.outputs.publish(&objects, &found, &self.nodes).await?;
        self.refreshed_at = Instant::now();
        Ok(!objects.is_empty() && found.missing.is_empty())
    }

    async fn read_rows(&self) -> anyhow::Result<LatencyObjects> {
        let mut found = LatencyObjects::default();
        let mut page = ListParams::default().limit(ROWS_PER_PAGE);
        loop {
            let list = self.objects.list(&page).await?;
            for object in &list.items {
                found.add(object)?;
            }
            page.continue_token = list.metadata.continue_.filter(|token| !token.is_empty());
            if page.continue_token.is_none() {
                return Ok(found);
            }
        }
    }

    /// Rewrites the `NodeLatencies` specs that have changed or cannot be parsed, and deletes the
    /// objects of removed nodes. Returns `true` if there was anything to change.
    async fn write_rows(
        &self,
        agents: &[MeasuringAgent],
        known: &BTreeMap<String, Option<LatenciesObject>>,
    ) -> anyhow::Result<bool> {
        let is_large = agents.len() > MAX_FULL_MESH_NODES;
        let since = SystemTime::now().duration_since(UNIX_EPOCH);
        let measurements =
            since.unwrap_or_default().as_secs() / self.interval().as_duration().as_secs().max(1);
        let wanted: BTreeMap<String, _> = peers_of(agents, measurements)
            .into_iter()
            .map(|(node, peers)| {
                let spec = NodeLatenciesSpec {
                    interval: self.agents_interval(is_large),
                    probes: self.probes,
                    peers,
                };
                (node, spec)
            })
            .collect();
        let mut changed = wanted.clone();
        changed.retain(|node, spec| {
            let row = known.get(node).and_then(Option::as_ref);
            row.is_none_or(|row| row.spec != *spec)
        });
        let mut gone: Vec<&String> = known.keys().collect();
        gone.retain(|node| !wanted.contains_key(*node));
        if changed.is_empty() && gone.is_empty() {
            return Ok(false);
        }
        let nodes = list_nodes(&self.nodes).await?;
        let uids: BTreeMap<String, String> = nodes
            .iter()
            .filter_map(|node| Some((node.name_any(), node.uid()?)))
            .collect();
        for (node, spec) in &changed {
            let Some(uid) = uids.get(node) else { continue };
            let is_known = known.contains_key(node);
            match self.write_row(node, uid, spec, is_known).await {
                Err(kube::Error::Api(status)) if is_known && status.code == 404 => {
                    tracing::debug!(%node, "the object was deleted meanwhile");
                }
                written => written?,
            }
            if is_large {
                tokio::time::sleep(WRITE_PAUSE).await;
            }
        }
        // A node whose agent is being replaced keeps its row.
        gone.retain(|node| !uids.contains_key(*node));
        for node in &gone {
            self.rows.delete_opt(node, &DeleteParams::default()).await?;
        }
        Ok(!changed.is_empty() || !gone.is_empty())
    }

    /// Returns the agents' measurement interval. In a large cluster they measure whenever they get
    /// new peers, so the interval is only a fallback.
    fn agents_interval(&self, is_large: bool) -> Span {
        if is_large {
            Span::from_nanos(3 * self.interval().as_nanos())
        } else {
            self.interval()
        }
    }

    async fn write_row(
        &self,
        node: &str,
        uid: &str,
        spec: &NodeLatenciesSpec,
        is_known: bool,
    ) -> kube::Result<()> {
        tracing::info!(
            node,
            peers = spec.peers.len(),
            "writing the node's peer list"
        );
        if is_known {
            let patch = Patch::Merge(json!({ "spec": spec }));
            let options = PatchParams::default();
            return self.rows.patch(node, &options, &patch).await.map(drop);
        }
        let mut row = NodeLatencies::new(node, spec.clone());
        // The owner reference makes Kubernetes delete the object together with its node.
        let owner = json!([{ "apiVersion": "v1", "kind": "Node", "name": node, "uid": uid }]);
        row.metadata.owner_references = longhaul_core::json::from_value(owner).ok();
        self.rows.create(&PostParams::default(), &row).await?;
        Ok(())
    }
}

/// Lists the metadata of all nodes, omitting their large specs and statuses.
async fn list_nodes(api: &Api<Node>) -> kube::Result<Vec<PartialObjectMeta<Node>>> {
    let mut nodes = Vec::new();
    let mut page = ListParams::default().limit(PAGE_SIZE);
    loop {
        let list = api.list_metadata(&page).await?;
        nodes.extend(list.items);
        page.continue_token = list.metadata.continue_.filter(|token| !token.is_empty());
        if page.continue_token.is_none() {
            return Ok(nodes);
        }
    }
}
