//! The rescheduler process. Its HTTP servers run on the async runtime, and its control loops on
//! dedicated threads.

mod api;
mod prometheus;
mod webhook;

use std::sync::{Arc, mpsc};
use std::thread::sleep;
use std::time::{Duration, SystemTime};

use anyhow::{Context, bail};
use clap::Args;
use futures_util::StreamExt;
use hyper::StatusCode;
use kube::Client;
use kube::api::{ApiResource, DynamicObject, GroupVersionKind};
use kube::runtime::{WatchStreamExt, watcher};
use tokio::net::TcpListener;
use tokio::task::JoinSet;

use longhaul_rescheduler::TRIAL_NAMESPACE;
use longhaul_rescheduler::api::{POD_MOVES, parse_name};
use longhaul_rescheduler::controller::{Controller, Metrics, Sources};
use longhaul_rescheduler::moves::{Executor, Lease, Webhook};
use longhaul_rescheduler::time::Timestamp;
use longhaul_rescheduler::traffic::prometheus::Prometheus;

use self::api::BlockingClient;
use self::prometheus::PrometheusArgs;
use self::webhook::Identity;
use super::follow::watch_config;
use super::health::answer_probes;
use super::server::{Answer, any_address, serve};
use crate::workloads::measured_delays;

const WEBHOOK_PORT: u16 = 9443;
const METRICS_PORT: u16 = 9100;

const LEASE_INTERVAL: Duration = Duration::from_secs(3);
/// Polling interval while a pod move is in progress.
const MOVE_INTERVAL: Duration = Duration::from_millis(500);
/// Polling interval while no pod move is in progress. A watch reports new moves immediately.
const IDLE_INTERVAL: Duration = Duration::from_secs(5);
const CONTROLLER_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug, Args)]
pub(super) struct ReschedulerArgs {
    /// Namespaces whose pods may be moved
    #[arg(long, required = true, value_delimiter = ',', value_parser = parse_name)]
    namespaces: Vec<String>,
    #[command(flatten)]
    prometheus: PrometheusArgs,
}

struct Shared {
    api: BlockingClient,
    namespaces: Vec<String>,
    prometheus: Option<Prometheus>,
    lease: Lease,
    identity: Identity,
    webhook: Webhook,
    metrics: Metrics,
}

pub(super) async fn run(
    client: Client,
    args: ReschedulerArgs,
    health: Option<u16>,
    stop: impl Future<Output = ()>,
) -> anyhow::Result<()> {
    let own_namespace = client.default_namespace().to_owned();
    let pod = nix::unistd::gethostname()?.to_string_lossy().into_owned();
    let mut namespaces = args.namespaces;
    namespaces.push(TRIAL_NAMESPACE.to_owned());
    namespaces.sort();
    namespaces.dedup();
    let shared = Arc::new(Shared {
        api: BlockingClient {
            client: client.clone(),
            runtime: tokio::runtime::Handle::current(),
        },
        namespaces,
        prometheus: args.prometheus.open()?,
        identity: Identity::generate(&own_namespace)?,
        lease: Lease::new(own_namespace, pod),
        webhook: Webhook::default(),
        metrics: Metrics::default(),
    });
    start_servers(&shared, health).await?;

    // The loops never return, so one that finishes has panicked.
    let mut loops = JoinSet::new();
    let (wake, wakeups) = mpsc::sync_channel(1);
    for namespace in shared.namespaces.clone() {
        loops.spawn(watch_moves(client.clone(), namespace.clone(), wake.clone()));
        let shared = Arc::clone(&shared);
        loops.spawn_blocking(move || shared.control(&namespace));
    }
    let executor = Arc::clone(&shared);
    loops.spawn_blocking(move || executor.execute(&wakeups));
    let holder = Arc::clone(&shared);
    loops.spawn_blocking(move || holder.hold_lease());
    tokio::select! {
        _ = loops.join_next() => bail!("a loop of the rescheduler has ended"),
        () = stop => {}
    }
    tokio::task::spawn_blocking(move || shared.lease.release(&shared.api)).await??;
    Ok(())
}

async fn start_servers(shared: &Arc<Shared>, health: Option<u16>) -> anyhow::Result<()> {
    tokio::spawn(webhook::serve(
        listen(WEBHOOK_PORT).await?,
        Arc::clone(shared),
    ));
    let state = Arc::clone(shared);
    tokio::spawn(serve(listen(METRICS_PORT).await?, move |_| {
        std::future::ready(Answer {
            status: StatusCode::OK,
            media_type: "application/openmetrics-text; version=1.0.0; charset=utf-8",
            text: state.metrics.encode(),
        })
    }));
    let state = Arc::clone(shared);
    answer_probes(health, move || std::future::ready(state.lease.is_held())).await
}

async fn listen(port: u16) -> anyhow::Result<TcpListener> {
    TcpListener::bind((any_address(), port))
        .await
        .with_context(|| format!("listen at port {port}"))
}

/// Wakes the thread that carries out pod moves whenever a `PodMove` object changes.
async fn watch_moves(client: Client, namespace: String, wake: mpsc::SyncSender<()>) {
    let kind = GroupVersionKind::gvk(POD_MOVES.group, POD_MOVES.version, "PodMove");
    let resource = ApiResource::from_gvk_with_plural(&kind, POD_MOVES.plural);
    let api = kube::Api::<DynamicObject>::namespaced_with(client, &namespace, &resource);
    let mut events = watcher(api, watch_config()).default_backoff().boxed();
    while events.next().await.is_some() {
        // If the channel is full, a wake-up is already pending.
        let _ = wake.try_send(());
    }
}

impl Shared {
    fn hold_lease(&self) {
        loop {
            let result = self.lease.renew(&self.api).and_then(|()| {
                if self.lease.is_held() {
                    self.identity.register(&self.api)?;
                }
                Ok(())
            });
            if let Err(error) = result {
                tracing::warn!(%error, "cannot renew the Lease or register the webhook");
            }
            sleep(LEASE_INTERVAL);
        }
    }

    fn execute(&self, wakeups: &mpsc::Receiver<()>) {
        let mut executor = Executor::new(&self.api, &self.namespaces, &self.webhook, &self.metrics);
        loop {
            sleep(MOVE_INTERVAL);
            if !self.lease.is_held() {
                continue;
            }
            match executor.tick(Timestamp(SystemTime::now())) {
                Ok(true) => {}
                Ok(false) => _ = wakeups.recv_timeout(IDLE_INTERVAL),
                Err(error) => {
                    tracing::warn!(%error, "cannot take the next step of the moves");
                    sleep(CONTROLLER_INTERVAL);
                }
            }
        }
    }

    fn control(&self, namespace: &str) {
        let sources = Sources {
            prometheus: self.prometheus.as_ref(),
            delays: &|| measured_delays(&self.api),
        };
        let mut controller =
            Controller::new(&self.api, namespace, &sources, &self.webhook, &self.metrics);
        loop {
            sleep(CONTROLLER_INTERVAL);
            if self.lease.is_held()
                && let Err(error) = controller.tick(Timestamp(SystemTime::now()))
            {
                tracing::warn!(%error, namespace, "cannot reconcile the Rescheduler");
                sleep(IDLE_INTERVAL);
            }
        }
    }
}
