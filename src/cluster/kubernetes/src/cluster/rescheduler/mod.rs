//! The rescheduler process. Its HTTP servers run on the async runtime, and its control loops on
//! dedicated threads.

mod https_client;
mod prometheus;
mod wakeups;
mod webhook;

use std::sync::Arc;
use std::thread::sleep;
use std::time::{Duration, SystemTime};

use anyhow::{Context, bail};
use clap::Args;
use hyper::StatusCode;
use kube::Client;
use tokio::net::TcpListener;
use tokio::sync::oneshot;
use tokio::task::JoinSet;

use longhaul_core::remedy;
use longhaul_rescheduler::TRIAL_NAMESPACE;
use longhaul_rescheduler::api::parse_name;
use longhaul_rescheduler::cluster::ClusterCache;
use longhaul_rescheduler::controller::{Controller, DataSources, Metrics};
use longhaul_rescheduler::moves::{LeaderLease, PodMoveExecutor, SharedWebhookState};
use longhaul_rescheduler::time::Timestamp;
use longhaul_rescheduler::traffic::prometheus::PrometheusClient;

use self::prometheus::PrometheusArgs;
use self::wakeups::WakeupRegistry;
use self::webhook::TlsIdentity;
use super::blocking_client::BlockingClient;
use super::health_probes::answer_probes;
use super::http_server::{TextResponse, any_address, serve};
use crate::workloads::dated_delays;

const WEBHOOK_PORT: u16 = 9443;
const METRICS_PORT: u16 = 9100;

const LEASE_INTERVAL: Duration = Duration::from_secs(3);
/// Polling interval while a pod move is in progress.
const MOVE_INTERVAL: Duration = Duration::from_millis(500);
/// Pause of a controller after an error.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);
/// Shortest time between two steps of a controller.
const CONTROLLER_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug, Args)]
pub(super) struct ReschedulerArgs {
    /// Namespaces whose pods may be moved
    #[arg(long, required = true, value_delimiter = ',', value_parser = parse_name)]
    namespaces: Vec<String>,
    #[command(flatten)]
    prometheus: PrometheusArgs,
}

struct SharedState {
    api: BlockingClient,
    wakeups: WakeupRegistry,
    namespaces: Vec<String>,
    prometheus: Option<PrometheusClient>,
    lease: LeaderLease,
    identity: TlsIdentity,
    webhook: SharedWebhookState,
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
    let shared = Arc::new(SharedState {
        api: BlockingClient {
            client,
            runtime: tokio::runtime::Handle::current(),
            cache: ClusterCache::default(),
        },
        wakeups: WakeupRegistry::new(&namespaces),
        namespaces,
        prometheus: args.prometheus.open()?,
        identity: TlsIdentity::generate(&own_namespace)?,
        lease: LeaderLease::new(own_namespace, pod),
        webhook: SharedWebhookState::default(),
        metrics: Metrics::default(),
    });
    start_servers(&shared, health).await?;

    // The loops never return, so one that finishes has panicked.
    let mut loops = start_loops(&shared);
    tokio::select! {
        _ = loops.join_next() => bail!("a control loop of the rescheduler stopped unexpectedly"),
        () = stop => {}
    }
    tokio::task::spawn_blocking(move || shared.lease.release(&shared.api)).await??;
    Ok(())
}

async fn start_servers(shared: &Arc<SharedState>, health: Option<u16>) -> anyhow::Result<()> {
    tokio::spawn(webhook::serve(
        listen(WEBHOOK_PORT).await?,
        Arc::clone(shared),
    ));
    let state = Arc::clone(shared);
    tokio::spawn(serve(listen(METRICS_PORT).await?, move |_| {
        std::future::ready(TextResponse {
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
        .map_err(remedy::listening)
        .with_context(|| format!("cannot listen on port {port}"))
}

fn start_loops(shared: &Arc<SharedState>) -> JoinSet<()> {
    let per_namespace: [fn(&SharedState, &str); 4] = [
        SharedState::execute,
        SharedState::control,
        |shared, namespace| shared.wakeups.watch_reschedulers(&shared.api, namespace),
        |shared, namespace| shared.wakeups.watch_moves(&shared.api, namespace),
    ];
    let per_cluster: [fn(&SharedState); 3] = [
        SharedState::hold_lease,
        |shared| shared.api.cache.watch_nodes(&shared.api),
        |shared| shared.api.cache.watch_pods(&shared.api),
    ];
    let mut loops = JoinSet::new();
    for run in per_cluster {
        let shared = Arc::clone(shared);
        loops.spawn(on_thread(move || run(&shared)));
    }
    for run in per_namespace {
        for namespace in shared.namespaces.clone() {
            let shared = Arc::clone(shared);
            loops.spawn(on_thread(move || run(&shared, &namespace)));
        }
    }
    loops
}

/// Runs a loop until it ends or panics. The runtime's limited pool of blocking threads stays free
/// for the webhook.
async fn on_thread(run: impl FnOnce() + Send + 'static) {
    let (running, ended) = oneshot::channel::<()>();
    std::thread::spawn(move || {
        run();
        drop(running);
    });
    let _ = ended.await;
}

impl SharedState {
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

    fn execute(&self, namespace: &str) {
        let mut executor = PodMoveExecutor::new(&self.api, namespace, &self.webhook, &self.metrics);
        loop {
            sleep(MOVE_INTERVAL);
            if !self.lease.is_held() {
                continue;
            }
            match executor.tick(Timestamp(SystemTime::now())) {
                Ok(true) => {}
                Ok(false) => self.wakeups.wait_for_moves(namespace),
                Err(error) => {
                    tracing::warn!(%error, namespace, "cannot reconcile the PodMove objects");
                    sleep(CONTROLLER_INTERVAL);
                }
            }
        }
    }

    fn control(&self, namespace: &str) {
        let sources = DataSources {
            prometheus: self.prometheus.as_ref(),
            delays: &|| dated_delays(&self.api, namespace),
            https: https_client::probe,
        };
        let mut controller =
            Controller::new(&self.api, namespace, &sources, &self.webhook, &self.metrics);
        loop {
            sleep(CONTROLLER_INTERVAL);
            if !self.lease.is_held() {
                continue;
            }
            match controller.tick(Timestamp(SystemTime::now())) {
                Ok(pause) => {
                    let rest = pause.map(|pause| pause.saturating_sub(CONTROLLER_INTERVAL));
                    self.wakeups.wait_for_change(namespace, rest);
                }
                Err(error) => {
                    tracing::warn!(%error, namespace, "cannot reconcile the Rescheduler");
                    sleep(RETRY_INTERVAL);
                }
            }
        }
    }
}
