//! The programs of the manifest set `cronjob`. They only read and write objects.
//!
//! One job refreshes the delays. Another records them, so that only it depends on a volume.

mod matrix_source;
mod recorder;

use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::Args;
use kube::Client;
use tokio::runtime::Handle;

use super::blocking_client::BlockingClient;
use crate::testbeds::NodeMap;
use crate::testbeds::periodic_refresh::PeriodicRefresh;
use longhaul_core::program::{YEAR, time};
use longhaul_core::units::Span;
use longhaul_rescheduler::cluster::ClusterCache;
use longhaul_testbed::port::OperationReport;

#[derive(Debug, Args)]
pub(super) struct RefreshJobArgs {
    /// Time for which the delays outlast this run
    #[arg(long = "for", value_name = "DURATION", value_parser = time(Span::from_secs(60), YEAR))]
    stay: Span,
    /// Mapping of matrix nodes to cluster nodes, as for `longhaul apply`
    #[arg(long)]
    map: Option<NodeMap>,
}

#[derive(Debug, Args)]
pub(super) struct RecordJobArgs {
    /// The recording to append to
    file: PathBuf,
}

/// Gives the nodes the matrix of the job's `ConfigMap`.
pub(super) async fn refresh(
    client: Client,
    args: RefreshJobArgs,
) -> anyhow::Result<OperationReport> {
    on_thread(client, move |api, namespace| {
        let job = PeriodicRefresh {
            api,
            namespace,
            map: args.map.as_ref(),
            stay: args.stay.as_duration(),
        };
        Ok(job.run(matrix_source::read())?)
    })
    .await
}

/// Appends one measurement of all paths to the recording.
pub(super) async fn record(client: Client, args: RecordJobArgs) -> anyhow::Result<OperationReport> {
    on_thread(client, move |api, namespace| {
        recorder::run(api, namespace, &args.file)
    })
    .await
}

async fn on_thread(
    client: Client,
    run: impl FnOnce(&BlockingClient, &str) -> anyhow::Result<OperationReport> + Send + 'static,
) -> anyhow::Result<OperationReport> {
    let namespace = client.default_namespace().to_owned();
    let api = BlockingClient {
        client,
        runtime: Handle::current(),
        cache: ClusterCache::default(),
    };
    tokio::task::spawn_blocking(move || run(&api, &namespace)).await?
}

pub(super) fn print(report: &OperationReport, out: &mut dyn Write) -> anyhow::Result<ExitCode> {
    for line in &report.lines {
        writeln!(out, "{line}")?;
    }
    Ok(ExitCode::from(u8::from(!report.is_success)))
}
