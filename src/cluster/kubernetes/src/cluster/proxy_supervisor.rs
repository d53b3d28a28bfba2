//! Runs a node's load-balancing proxy as a child process and keeps its configuration files in sync
//! with the cluster's Services.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::time::Duration;

use anyhow::Context;
use clap::Args;
use futures_util::StreamExt;
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::api::DynamicObject;
use kube::runtime::WatchStreamExt;
use kube::runtime::watcher::{self, Event, watcher};
use kube::{Api, Client, ResourceExt};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::Value;
use tokio::net::TcpStream;
use tokio::process::{Child, Command};
use tokio::sync::watch;

use super::endpoint_slices::slices;
use super::health_probes::answer_probes;
use super::http_server::any_address;
use super::label_error_events::write_fault;
use crate::proxy_files::{NodeContext, PORT, ProxyFiles, files, read_slice};
use crate::qos_labels::QOS_LABEL;
use longhaul_core::remedy;
use longhaul_core::sanitize::OneLine;

/// Debounce interval: `EndpointSlice` changes within it are handled together. It is also the
/// polling interval while the proxy starts.
const DEBOUNCE: Duration = Duration::from_millis(50);
/// File name of the proxy's configuration.
const CONFIG: &str = "proxy.json";
const INSTANCES: &str = "instances.json";

#[derive(Debug, Args)]
pub(super) struct ProxyArgs {
    /// Folder for the proxy's generated configuration files
    #[arg(long, value_name = "DIR", default_value = "/tmp")]
    folder: PathBuf,
}

type EndpointSliceMap = BTreeMap<String, EndpointSlice>;

/// Lifecycle stage of this program.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum LifecycleStage {
    /// The cluster's Services have not been listed yet.
    Starting,
    /// No Service has opted in to load balancing.
    Idle,
    Serving,
    /// Shutdown was requested.
    Ending,
}

/// Runs the proxy until `shutdown` completes.
pub(super) async fn run(
    client: Client,
    args: &ProxyArgs,
    probes: Option<u16>,
    shutdown: impl Future<Output = ()>,
) -> anyhow::Result<()> {
    let (stage, current_stage) = watch::channel(LifecycleStage::Starting);
    answer_probes(probes, move || is_ready(*current_stage.borrow())).await?;
    let api = slices(client.clone(), None).await?;
    let (sender, all) = watch::channel(None);
    let balancer = ProxySupervisor {
        client,
        folder: args.folder.clone(),
        process: None,
        files: None,
        stage,
    };
    tokio::select! {
        () = follow(api, sender) => anyhow::bail!("the watch on EndpointSlices ended unexpectedly"),
        ended = balancer.run(all, shutdown) => ended,
    }
}

/// Keeps the endpoint slices of all services up to date. `slices` holds `None` until the initial
/// list is complete.
async fn follow(api: Api<DynamicObject>, slices: watch::Sender<Option<EndpointSliceMap>>) {
    let mut events = watcher(api, watcher::Config::default().labels(QOS_LABEL))
        .default_backoff()
        .boxed();
    let mut listed = EndpointSliceMap::new();
    while let Some(event) = events.next().await {
        match event {
            Ok(Event::Apply(new)) => {
                slices.send_modify(|slices| insert_slice(slices.get_or_insert_default(), &new));
            }
            Ok(Event::Delete(old)) => {
                slices.send_modify(|slices| _ = slices.get_or_insert_default().remove(&key(&old)));
            }
            Ok(Event::Init) => listed.clear(),
            Ok(Event::InitApply(new)) => insert_slice(&mut listed, &new),
            Ok(Event::InitDone) => _ = slices.send_replace(Some(std::mem::take(&mut listed))),
            Err(error) => tracing::warn!(%error, "cannot watch EndpointSlices"),
        }
    }
}

fn key(object: &DynamicObject) -> String {
    format!(
        "{}/{}",
        object.namespace().unwrap_or_default(),
        object.name_any()
    )
}

fn insert_slice(slices: &mut EndpointSliceMap, object: &DynamicObject) {
    match serde_json::to_value(object).and_then(read_slice) {
        Ok(slice) => _ = slices.insert(key(object), slice),
        Err(error) => {
            tracing::warn!(%error, object = key(object), "cannot read the addresses of a service");
        }
    }
}

/// The node's proxy process and the configuration files last written for it.
struct ProxySupervisor {
    client: Client,
    folder: PathBuf,
    process: Option<Child>,
    files: Option<ProxyFiles>,
    stage: watch::Sender<LifecycleStage>,
}

impl ProxySupervisor {
    /// Tracks the services until `shutdown` completes, then waits for the proxy to exit.
    async fn run(
        mut self,
        mut slices: watch::Receiver<Option<EndpointSliceMap>>,
        shutdown: impl Future<Output = ()>,
    ) -> anyhow::Result<()> {
        let mut shutdown = pin!(shutdown);
        loop {
            let all = slices
                .borrow_and_update()
                .as_ref()
                .map(|slices| slices.values().cloned().collect::<Vec<_>>());
            if let Some(all) = all {
                self.update(&all).await?;
            }
            let is_ending = *self.stage.borrow() == LifecycleStage::Ending;
            tokio::select! {
                changed = slices.changed() => changed?,
                ended = wait_for_exit(&mut self.process) => {
                    anyhow::ensure!(is_ending, "the proxy exited unexpectedly: {ended}");
                    return Ok(());
                }
                () = &mut shutdown, if !is_ending => {
                    self.stage.send_replace(LifecycleStage::Ending);
                    let Some(running) = &self.process else { return Ok(()) };
                    send_signal(running, Signal::SIGTERM)?;
                }
            }
            tokio::time::sleep(DEBOUNCE).await;
        }
    }

    /// Writes the proxy's configuration files if they have changed, and starts the proxy once there
    /// is at least one Service.
    async fn update(&mut self, slices: &[EndpointSlice]) -> anyhow::Result<()> {
        let context = NodeContext {
            instances_file: INSTANCES,
            any: any_address(),
            has_ipv6: has_ipv6(),
        };
        let none = BTreeMap::new();
        let last = self.files.as_ref().map_or(&none, |files| &files.settings);
        let updated = files(slices, &context, last, |config| {
            let parsed = longhaul_dataplane::proxy::parse(CONFIG, &config.to_string());
            // The location is left out, as users never see the generated file.
            parsed
                .map(drop)
                .map_err(|error| OneLine(error.message).to_string())
        });
        if self.files.as_ref() == Some(&updated) {
            return Ok(());
        }
        let known = self.files.as_ref().map_or(&[][..], |files| &files.problems);
        for problem in updated
            .problems
            .iter()
            .filter(|fault| !known.contains(fault))
        {
            tracing::warn!(
                service = problem.service,
                namespace = problem.namespace,
                "{}",
                problem.note
            );
            tokio::spawn(write_fault(self.client.clone(), problem.clone()));
        }
        write_atomically(&self.folder, INSTANCES, &updated.instances)?;
        let is_same = self
            .files
            .as_ref()
            .is_some_and(|files| files.config == updated.config);
        if let Some(config) = updated.config.as_ref().filter(|_| !is_same) {
            write_atomically(&self.folder, CONFIG, config)?;
            match &self.process {
                Some(running) => send_signal(running, Signal::SIGHUP)?,
                None => self.process = Some(start(&self.folder.join(CONFIG)).await?),
            }
        }
        if *self.stage.borrow() != LifecycleStage::Ending {
            self.stage.send_replace(if self.process.is_some() {
                LifecycleStage::Serving
            } else {
                LifecycleStage::Idle
            });
        }
        self.files = Some(updated);
        Ok(())
    }
}

/// Returns `true` if this pod's address, or failing that the API server's, is an IPv6 address.
fn has_ipv6() -> bool {
    let own = ["POD_IP", "KUBERNETES_SERVICE_HOST"]
        .iter()
        .find_map(|name| std::env::var(name).ok()?.parse().ok());
    own.is_some_and(|address: IpAddr| address.is_ipv6())
}

/// Returns `true` if this node can take requests: the services are known and, if there are any, the
/// proxy is listening.
async fn is_ready(stage: LifecycleStage) -> bool {
    match stage {
        LifecycleStage::Idle => true,
        LifecycleStage::Serving => listens().await,
        LifecycleStage::Starting | LifecycleStage::Ending => false,
    }
}

async fn listens() -> bool {
    TcpStream::connect((Ipv4Addr::LOCALHOST, PORT))
        .await
        .is_ok()
}

/// Replaces a file atomically.
fn write_atomically(folder: &Path, name: &str, content: &Value) -> anyhow::Result<()> {
    let file = folder.join(name);
    let new = folder.join(format!(".{name}"));
    std::fs::write(&new, content.to_string())
        .and_then(|()| std::fs::rename(&new, &file))
        .map_err(remedy::writing)
        .with_context(|| format!("cannot write {}", file.display()))
}

/// Starts this executable as `longhaul-proxy` and waits until it listens, because until then it has
/// no signal handlers and a reload signal would kill it. The child is killed when its handle is
/// dropped.
async fn start(config: &Path) -> anyhow::Result<Child> {
    let mut command = Command::new("/proc/self/exe");
    command
        .arg0("longhaul-proxy")
        .arg("--config")
        .arg(config)
        .kill_on_drop(true);
    let mut proxy = command.spawn().context("cannot start the proxy")?;
    tracing::debug!(pid = proxy.id(), "started: longhaul-proxy");
    while proxy
        .try_wait()
        .context("cannot start the proxy")?
        .is_none()
        && !listens().await
    {
        tokio::time::sleep(DEBOUNCE).await;
    }
    Ok(proxy)
}

/// Signals the proxy. SIGHUP reloads its configuration; SIGTERM makes it finish open requests and
/// exit.
fn send_signal(proxy: &Child, signal: Signal) -> anyhow::Result<()> {
    let Some(pid) = proxy.id() else { return Ok(()) };
    kill(Pid::from_raw(pid.cast_signed()), signal).context("cannot send a signal to the proxy")
}

/// Waits for the proxy to exit and describes its exit status. Never completes if there is no proxy.
async fn wait_for_exit(proxy: &mut Option<Child>) -> String {
    match proxy {
        None => std::future::pending().await,
        Some(proxy) => proxy
            .wait()
            .await
            .map_or_else(|error| error.to_string(), |status| status.to_string()),
    }
}
