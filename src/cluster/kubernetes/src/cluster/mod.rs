//! Programs that run inside a cluster: the measuring [`measuring_agent`] of each node, `refresh`,
//! and the `scheduler` extender.

mod agent_endpoints;
mod blocking_client;
mod cron_job;
mod delay_cleanup;
mod delay_session;
mod delay_status;
mod endpoint_slices;
mod extender_server;
mod health_probes;
mod http_server;
#[cfg(test)]
mod interruption_tests;
mod label_error_events;
mod last_valid;
mod measurement_status;
pub mod measuring_agent;
mod node_delays_reconciler;
mod node_resource_watch;
mod pods;
mod proxy_supervisor;
mod refresh;
mod requested_measurement;
mod rescheduler;
mod status_conditions;
mod timeout_client;
mod traffic_agent;

use std::ffi::OsString;
use std::io::Write;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, ExitCode};
use std::time::Duration;

use clap::{Args, Parser, Subcommand};
use kube::Client;

use self::timeout_client::{ThrottlingPolicy, client};
use longhaul_agent::pod_start_gate;
use longhaul_core::program::{finish, time, version};
use longhaul_core::terminal;
use longhaul_core::units::Span;
use longhaul_dataplane::remote::{self, ProgramEntryPoints, RemoteCommand};
use longhaul_dataplane::serving::signalled;
use longhaul_netns::program::{HOLD_COMMAND, hold_main, serve};

/// Minimum and maximum allowed interval between latency measurements.
const INTERVALS: [Span; 2] = [Span::from_millis(10_000), Span::from_millis(24 * 3_600_000)];

/// Measures the latencies between the nodes of a Kubernetes cluster. `longhaul manifests measure`
/// starts it there.
#[derive(Debug, Parser)]
#[command(name = "longhaul-cluster", version = version())]
struct Cli {
    #[command(subcommand)]
    command: ClusterCommand,
    /// Port for the health endpoints /livez and /readyz
    #[arg(long, global = true, value_name = "PORT")]
    health: Option<u16>,
}

#[derive(Debug, Subcommand)]
enum ClusterCommand {
    /// Measure latency to the peers in this node's `NodeLatencies` object
    Agent(AgentArgs),
    /// Apply the delays in this node's `NodeDelays` object
    Delays(AgentArgs),
    /// Delay the packets of this node's pods, for `longhaul … --pods`
    Pods(AgentArgs),
    /// Wait until this pod's delays are applied; run as the first init container
    AwaitDelays,
    #[command(flatten)]
    Remote(RemoteCommand),
    /// Choose which nodes measure each other, and publish the delay matrix as a `ConfigMap`
    Refresh(RefreshArgs),
    /// Give the nodes the matrix of the manifest set `cronjob`, once
    RefreshJob(cron_job::RefreshJobArgs),
    /// Append one measurement of the nodes' delays to a recording
    RecordJob(cron_job::RecordJobArgs),
    /// Do nothing until the pod is deleted, so that its volume can be read
    Idle,
    /// Uninstall the `node-labels` add-on, and remove its labels from the nodes
    RemoveLabels,
    /// Balance this node's requests between the pods of services
    Proxy(proxy_supervisor::ProxyArgs),
    /// Run a kube-scheduler extender that prefers nodes close to the pod's group
    Scheduler(extender_server::SchedulerArgs),
    /// Count the traffic of this node's pods, for `longhaul traffic --kube`
    Traffic,
    /// Run the controller for `PodMove` and `Rescheduler` objects
    Rescheduler(rescheduler::ReschedulerArgs),
}

#[derive(Debug, Args)]
struct AgentArgs {
    /// Name of this node
    #[arg(long, value_name = "NAME")]
    node: String,
}

#[derive(Debug, Args)]
struct RefreshArgs {
    /// Time between measurements [default: by the number of nodes, from 20s to 10m]
    #[arg(long, value_parser = time(INTERVALS[0], INTERVALS[1]))]
    interval: Option<Span>,
    /// Probes per pair of nodes in each measurement
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..=1_000))]
    probes: u32,
}

/// Runs the `longhaul-cluster` command line and returns its exit code.
pub fn command() -> ExitCode {
    let arguments: Vec<OsString> = std::env::args_os().collect();
    if arguments.get(1).is_some_and(|arg| arg == HOLD_COMMAND) {
        let code = hold_main(arguments.get(2).map(AsRef::as_ref));
        return ExitCode::from(u8::try_from(code).unwrap_or(2));
    }
    if arguments
        .get(1)
        .is_some_and(|arg| arg == longhaul_external_policies::workload::COMMAND)
    {
        return longhaul_external_policies::workload::main();
    }
    let Cli { command, health } = Cli::parse();
    finish(|out| {
        // This subcommand does not need a cluster connection.
        if let ClusterCommand::Remote(command) = &command {
            return remote::run(
                command,
                &ProgramEntryPoints {
                    program,
                    steward: |folder: &Path| serve(folder, true),
                },
            );
        }
        if matches!(command, ClusterCommand::AwaitDelays) {
            pod_start_gate::wait(|state| {
                // Progress output is optional, so a closed standard error is ignored.
                let _ = writeln!(terminal::errors(), "{state}");
            })?;
            return Ok(ExitCode::SUCCESS);
        }
        let delays_pods = matches!(command, ClusterCommand::Pods(_));
        let delays_packets = matches!(command, ClusterCommand::Delays(_));
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()?;
        let report = runtime.block_on(async {
            // PID 1 of a container has no default signal handlers.
            let shutdown = signalled()?;
            // These have no access to the API server.
            if matches!(command, ClusterCommand::Traffic) {
                return until(shutdown, traffic_agent::run()).await.map(|()| None);
            }
            if matches!(command, ClusterCommand::Idle) {
                shutdown.await;
                return Ok(None);
            }
            // The delay agent must see that the server is busy, and the rescheduler must see that a
            // disruption budget refuses an eviction.
            let throttling = if delays_packets || matches!(command, ClusterCommand::Rescheduler(_))
            {
                ThrottlingPolicy::Return
            } else {
                ThrottlingPolicy::Retry
            };
            let client = client(throttling).await?;
            match command {
                ClusterCommand::RefreshJob(args) => {
                    unless_stopped(shutdown, cron_job::refresh(client, args)).await
                }
                ClusterCommand::RecordJob(args) => {
                    unless_stopped(shutdown, cron_job::record(client, args)).await
                }
                command => Box::pin(work(command, client, health, shutdown))
                    .await
                    .map(|()| None),
            }
        });
        // Do not wait for a measurement that is still running.
        runtime.shutdown_timeout(Duration::ZERO);
        if let Some(report) = report? {
            return cron_job::print(&report, out);
        }
        if delays_packets {
            // CLI commands may have sessions in this container, which is about to be killed.
            delay_cleanup::sweep_node();
        }
        if delays_pods {
            delay_cleanup::sweep_pods();
        }
        Ok(ExitCode::SUCCESS)
    })
}

/// Builds a command that runs this executable as another longhaul program, selected by `args[0]`.
fn program(args: &[String]) -> Command {
    let mut command = Command::new("/proc/self/exe");
    command
        .arg0(format!("longhaul-{}", args[0]))
        .args(&args[1..]);
    command
}

async fn work(
    command: ClusterCommand,
    client: Client,
    health: Option<u16>,
    shutdown: impl Future<Output = ()>,
) -> anyhow::Result<()> {
    if matches!(
        command,
        ClusterCommand::Agent(_) | ClusterCommand::Delays(_) | ClusterCommand::Refresh(_)
    ) {
        health_probes::answer_probes(health, || std::future::ready(true)).await?;
    }
    match command {
        // These handle shutdown themselves: the delay agents write a final status, and the proxy
        // drains its requests.
        ClusterCommand::Delays(args) => {
            node_delays_reconciler::run(client, &args.node, shutdown).await
        }
        ClusterCommand::Pods(args) => pods::run(client, &args.node, shutdown).await,
        ClusterCommand::Proxy(args) => proxy_supervisor::run(client, &args, health, shutdown).await,
        ClusterCommand::Agent(args) => {
            until(shutdown, measuring_agent::run(client, &args.node)).await
        }
        ClusterCommand::Refresh(args) => {
            until(shutdown, refresh::run(client, args.interval, args.probes)).await
        }
        ClusterCommand::RemoveLabels => until(shutdown, refresh::remove_labels(client)).await,
        ClusterCommand::Scheduler(args) => {
            until(shutdown, extender_server::run(client, args, health)).await
        }
        ClusterCommand::Rescheduler(args) => rescheduler::run(client, args, health, shutdown).await,
        ClusterCommand::Remote(_)
        | ClusterCommand::AwaitDelays
        | ClusterCommand::Traffic
        | ClusterCommand::Idle
        | ClusterCommand::RefreshJob(_)
        | ClusterCommand::RecordJob(_) => Ok(()),
    }
}

/// Runs `work` until it ends or `shutdown` completes.
async fn until(
    shutdown: impl Future<Output = ()>,
    work: impl Future<Output = anyhow::Result<()>>,
) -> anyhow::Result<()> {
    tokio::select! {
        ended = work => ended,
        () = shutdown => Ok(()),
    }
}

/// Runs a `job`, which fails if `shutdown` completes first.
async fn unless_stopped<T>(
    shutdown: impl Future<Output = ()>,
    job: impl Future<Output = anyhow::Result<T>>,
) -> anyhow::Result<Option<T>> {
    tokio::select! {
        ended = job => ended.map(Some),
        () = shutdown => anyhow::bail!("this run was stopped, as when the next one is due"),
    }
}
