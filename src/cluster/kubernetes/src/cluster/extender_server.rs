//! The scheduler extender's HTTP server. It tracks the delay matrix and where pods with a group
//! label run, and answers kube-scheduler's requests.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use anyhow::Context;
use clap::{Args, ValueEnum};
use futures_util::StreamExt;
use http_body_util::{BodyExt, Limited};
use hyper::body::Incoming;
use hyper::{Method, Request, StatusCode};
use k8s_openapi::api::core::v1::{ConfigMap, Pod, PodSpec, PodStatus};
use kube::runtime::WatchStreamExt;
use kube::runtime::reflector::store::Writer;
use kube::runtime::reflector::{self, Store};
use kube::runtime::watcher::{self, watcher};
use kube::{Api, Client, ResourceExt};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::net::TcpListener;

use longhaul_core::remedy;
use longhaul_core::sync::lock;
use longhaul_formats::{ReadOptions, parse};
use longhaul_matrix::DelayMatrix;
use longhaul_policies::placement::plugins::{PLUGINS, find};

use super::health_probes::answer_probes;
use super::http_server::{TextResponse, serve};
use crate::node_latencies::CONFIG_MAP;
use crate::scheduler_extender::{
    ExtenderArgs, GROUP_LABEL, HostPriority, NodePicker, filtered, group_of, priorities,
};

/// How long a scheduling decision is remembered while its pod has not yet been observed on the
/// node.
const DECISION_TTL: Duration = Duration::from_secs(30);
/// Maximum request size in bytes. A request that names 5,000 nodes needs about a quarter of this.
const MAX_REQUEST: usize = 4 << 20;

/// Influence on kube-scheduler.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum ExtenderMode {
    /// Score nodes by latency, and let kube-scheduler combine this with its own scores
    Score,
    /// Filter out all nodes except the one that the policy chooses
    Decide,
}

#[derive(Debug, Args)]
pub(super) struct SchedulerArgs {
    /// How the extender influences the choice of node
    #[arg(long, value_enum, default_value = "score")]
    mode: ExtenderMode,
    /// Placement policy for `--mode decide`: argmax, annealing, aco, ilp, nsga2 or tiered
    #[arg(long, value_name = "NAME", default_value = "argmax")]
    policy: String,
    /// Address to listen on
    #[arg(long, value_name = "ADDRESS", default_value = "127.0.0.1:9099")]
    listen: SocketAddr,
    /// Namespace of the `ConfigMap` with the delay matrix
    #[arg(long, value_name = "NAME", default_value = "longhaul")]
    namespace: String,
}

/// The group label of a scheduled pod, and the node that it is assigned to.
#[derive(Debug, Clone)]
struct PodPlacement {
    group: String,
    node: String,
}

/// The extender's view of the cluster.
struct ExtenderState {
    matrix: Option<DelayMatrix>,
    /// Pods that have a group label.
    pods: Store<Pod>,
    /// Recent scheduling decisions whose pods have not been observed on a node yet.
    decided: BTreeMap<String, (PodPlacement, Instant)>,
    picker: Option<NodePicker>,
}

type SharedState = Arc<Mutex<ExtenderState>>;

pub(super) async fn run(
    client: Client,
    args: SchedulerArgs,
    probes: Option<u16>,
) -> anyhow::Result<()> {
    let picker = match args.mode {
        ExtenderMode::Score => None,
        ExtenderMode::Decide => {
            let names: Vec<&str> = PLUGINS.iter().map(|plugin| plugin.policy.name).collect();
            let plugin = find(&args.policy).with_context(|| {
                format!(
                    "unknown policy `{}`; expected one of: {}",
                    args.policy,
                    names.join(", ")
                )
            })?;
            Some(NodePicker::new(plugin, 1)?)
        }
    };
    let (pods, writer) = reflector::store();
    let state = ExtenderState {
        matrix: None,
        pods,
        decided: BTreeMap::new(),
        picker,
    };
    let state = Arc::new(Mutex::new(state));
    let listener = TcpListener::bind(args.listen)
        .await
        .map_err(remedy::listening)
        .with_context(|| format!("cannot listen on {}", args.listen))?;
    answer_probes(probes, || std::future::ready(true)).await?;
    tracing::info!(address = %listener.local_addr()?, "listening for requests from kube-scheduler");
    let shared = Arc::clone(&state);
    tokio::select! {
        () = follow_matrix(Api::namespaced(client.clone(), &args.namespace), &state) => anyhow::bail!("the watch on the delay matrix ended unexpectedly"),
        () = follow_pods(Api::all(client), writer) => anyhow::bail!("the watch on pods ended unexpectedly"),
        () = serve(listener, move |request| answer(request, Arc::clone(&shared))) => Ok(()),
    }
}

async fn follow_matrix(api: Api<ConfigMap>, state: &SharedState) {
    let config = watcher::Config::default().fields(&format!("metadata.name={CONFIG_MAP}"));
    let mut objects = watcher(api, config)
        .default_backoff()
        .applied_objects()
        .boxed();
    while let Some(object) = objects.next().await {
        let text = match object {
            Ok(object) => object.data.and_then(|mut data| data.remove("matrix.csv")),
            Err(error) => {
                tracing::warn!(%error, "cannot watch the ConfigMap with the delay matrix");
                continue;
            }
        };
        // The `ConfigMap` is empty until the first measurement.
        match text.map(|text| parse(CONFIG_MAP, text.as_bytes(), ReadOptions::default())) {
            Some(Ok(matrix)) => lock(state).matrix = Some(matrix),
            Some(Err(error)) => tracing::warn!(%error, "cannot parse the delay matrix"),
            None => {}
        }
    }
}

async fn follow_pods(api: Api<Pod>, writer: Writer<Pod>) {
    let grouped = watcher::Config::default().labels(GROUP_LABEL);
    let mut events = watcher(api, grouped)
        .default_backoff()
        .modify(strip_pod)
        .reflect(writer)
        .boxed();
    while let Some(event) = events.next().await {
        if let Err(error) = event {
            tracing::warn!(%error, "cannot watch pods");
        }
    }
}

/// Drops everything but a pod's identity, labels, node and phase, to save memory in large clusters.
fn strip_pod(pod: &mut Pod) {
    pod.metadata.annotations = None;
    pod.metadata.managed_fields = None;
    if let Some(spec) = &mut pod.spec {
        *spec = PodSpec {
            node_name: spec.node_name.take(),
            ..PodSpec::default()
        };
    }
    if let Some(status) = &mut pod.status {
        *status = PodStatus {
            phase: status.phase.take(),
            ..PodStatus::default()
        };
    }
}

fn key(pod: &Pod) -> String {
    format!("{}/{}", pod.namespace().unwrap_or_default(), pod.name_any())
}

/// Returns the group and node of a scheduled pod that has not finished.
fn placed(pod: &Pod) -> Option<PodPlacement> {
    let status = pod.status.as_ref();
    let phase = status.and_then(|status| status.phase.as_deref());
    if matches!(phase, Some("Succeeded" | "Failed")) {
        return None;
    }
    Some(PodPlacement {
        group: group_of(pod)?,
        node: pod.spec.as_ref()?.node_name.clone()?,
    })
}

async fn answer(request: Request<Incoming>, state: SharedState) -> TextResponse {
    let path = request.uri().path().to_owned();
    let answered = match (request.method(), path.as_str()) {
        (&Method::POST, "/filter") => read(request).await.map(|args| lock(&state).filter(args)),
        (&Method::POST, "/prioritize") => read(request)
            .await
            .map(|args| lock(&state).prioritize(&args)),
        (&Method::GET, "/healthz") => Ok(json!("ok")),
        _ => Err((
            StatusCode::NOT_FOUND,
            "not found; the endpoints are /filter, /prioritize and /healthz".to_owned(),
        )),
    };
    match answered {
        Ok(value) => TextResponse {
            status: StatusCode::OK,
            media_type: "application/json",
            text: value.to_string(),
        },
        Err((status, reason)) => TextResponse::line(status, reason),
    }
}

async fn read<T: DeserializeOwned>(request: Request<Incoming>) -> Result<T, (StatusCode, String)> {
    let body = Limited::new(request.into_body(), MAX_REQUEST)
        .collect()
        .await
        .map_err(|error| (StatusCode::PAYLOAD_TOO_LARGE, error.to_string()))?;
    longhaul_core::json::from_slice(&body.to_bytes())
        .map_err(|error| (StatusCode::BAD_REQUEST, error.to_string()))
}

impl ExtenderState {
    /// Returns the nodes of the other pods in `pod`'s group.
    fn nodes_of_group(&mut self, pod: &Pod) -> Vec<String> {
        let Some(group) = group_of(pod) else {
            return Vec::new();
        };
        let pods = self.pods.state();
        let mut all: BTreeMap<String, PodPlacement> = pods
            .iter()
            .filter_map(|pod| Some((key(pod), placed(pod)?)))
            .collect();
        self.decided
            .retain(|pod, (_, since)| since.elapsed() < DECISION_TTL && !all.contains_key(pod));
        all.extend(
            self.decided
                .iter()
                .map(|(pod, (placed, _))| (pod.clone(), placed.clone())),
        );
        all.remove(&key(pod));
        all.into_values()
            .filter(|placed| placed.group == group)
            .map(|placed| placed.node)
            .collect()
    }

    fn filter(&mut self, args: ExtenderArgs) -> Value {
        let start = Instant::now();
        let nodes = args.node_names;
        let pod = key(&args.pod);
        let group = group_of(&args.pod);
        let others = self.nodes_of_group(&args.pod);
        let chosen = match (&mut self.picker, &self.matrix) {
            (Some(picker), Some(matrix)) => picker.decide(matrix, &others, &nodes),
            _ => None,
        };
        let answer = json!({"verb": "filter", "pod": pod, "group": group, "nodes": nodes.len(), "chosen": chosen});
        log(&answer, start);
        if let (Some(group), Some(node)) = (group, chosen.clone()) {
            let placed = PodPlacement { group, node };
            self.decided.insert(pod, (placed, Instant::now()));
        }
        json!(filtered(nodes, chosen.as_ref()))
    }

    fn prioritize(&mut self, args: &ExtenderArgs) -> Value {
        let start = Instant::now();
        let nodes = &args.node_names;
        let others = self.nodes_of_group(&args.pod);
        let scores = match &self.matrix {
            Some(matrix) => priorities(matrix, &others, nodes),
            None => nodes
                .iter()
                .map(|node| HostPriority {
                    host: node.clone(),
                    score: 0,
                })
                .collect(),
        };
        let pod = key(&args.pod);
        let group = group_of(&args.pod);
        let answer = json!({"verb": "prioritize", "pod": pod, "group": group, "scores": scores});
        log(&answer, start);
        json!(scores)
    }
}

/// Logs a response as JSON, with its processing time.
fn log(answer: &Value, start: Instant) {
    tracing::info!(%answer, ms = start.elapsed().as_secs_f64() * 1e3, "answer");
}
