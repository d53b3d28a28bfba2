//! `longhaul-service`, also `longhaul service`: the synthetic service.

use std::io::Write;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;

use anyhow::Context;
use clap::{Args, Parser};
use hyper::header::HeaderValue;

use super::node_cpu::NodeCpu;
use super::server::CommandSettings;
use crate::serving::ConnectionLimits;
use crate::workload::ServiceTime;
use crate::workload::service::{self, ApplicationContext, ServiceOptions, ServiceTimeMode};
use longhaul_application::Application;
use longhaul_core::program::{YEAR, finish, time, version};
use longhaul_core::units::{Probability, Span};
use longhaul_core::{formats, limited_reader};

/// Answers HTTP requests after a configurable service time.
#[derive(Debug, Parser)]
#[command(name = "longhaul-service", version = version(), max_term_width = 100)]
struct ServiceCli {
    #[command(flatten)]
    args: ServiceArgs,
}

/// Run a synthetic HTTP service with a known service time
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  longhaul service --time 5ms
  longhaul service --time lognormal:5.5ms:0.35 --name i1 --seed 7
  longhaul service --time 2ms --work cpu --cores 2
  longhaul service --application servers/shop.yaml --proxy 127.0.0.1:8080

Prints one line of JSON with its address once it listens. On SIGTERM, it finishes open requests
and exits. Metrics are at `/metrics`. Each response carries the processing time
(X-Longhaul-Processing, queue included) and the instance name (X-Longhaul-Instance).")]
pub struct ServiceArgs {
    /// Address to listen on; port 0 lets the kernel choose
    #[arg(long, value_name = "ADDRESS:PORT", default_value = "127.0.0.1:0")]
    listen: SocketAddr,
    /// Time to process a request: fixed, such as 5ms, or random, as exponential:MEAN or
    /// lognormal:MEAN:CV (coefficient of variation)
    #[arg(long, value_name = "DURATION", default_value = "lognormal:5.5ms:0.35")]
    time: ServiceTime,
    /// Let the X-Longhaul-Work header set a request's service time, such as 5.5ms
    #[arg(long)]
    asked_work: bool,
    /// Whether requests use real or simulated CPU time
    #[arg(long, value_enum, default_value_t = ServiceTimeMode::Virtual)]
    work: ServiceTimeMode,
    /// Number of cores, each of which processes one request at a time
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..=1_024))]
    cores: u16,
    /// Share a node's simulated CPU with the other services that name this file
    #[arg(long, value_name = "FILE", requires = "millicores")]
    node_cpu: Option<PathBuf>,
    /// Capacity of the shared CPU, such as 4000 for four cores
    #[arg(long, value_name = "N", requires = "node_cpu", value_parser = clap::value_parser!(u64).range(1..))]
    millicores: Option<u64>,
    /// Maximum number of queued requests; further requests get status 503
    #[arg(long, value_name = "N", default_value_t = 1_000)]
    queue: usize,
    /// Instance name, sent in the X-Longhaul-Instance header
    #[arg(long, value_name = "NAME", default_value = "service")]
    name: HeaderValue,
    /// Size of a response body
    #[arg(long, value_name = "BYTES", default_value_t = 64, value_parser = clap::value_parser!(u32).range(..=1 << 24))]
    body: u32,
    /// Random seed for the service times
    #[arg(long, value_name = "N", default_value_t = 1)]
    seed: u64,
    /// YAML file that defines which other services to call for each request type
    /// (X-Longhaul-Request header)
    #[arg(long, value_name = "FILE", requires = "proxy")]
    application: Option<PathBuf>,
    /// Proxy for calls to the application's other services
    #[arg(long, value_name = "ADDRESS:PORT", requires = "application")]
    proxy: Option<SocketAddr>,
    /// Share of the times of the application's calls that is computing
    #[arg(
        long,
        value_name = "SHARE",
        default_value = "0%",
        requires = "application"
    )]
    cpu_share: Probability,
    /// Timeout for calls to other services
    #[arg(long, value_name = "DURATION", default_value = "3s", value_parser = time(Span::from_millis(1), YEAR), requires = "application")]
    call_timeout: Span,
}

/// Runs the `longhaul-service` command line and returns its exit code.
pub fn command() -> ExitCode {
    let args = ServiceCli::parse().args;
    finish(|out| run(args, out))
}

pub fn run(args: ServiceArgs, out: &mut dyn Write) -> anyhow::Result<ExitCode> {
    let mut application = None;
    let mut settings = CommandSettings {
        cpu_share: args.cpu_share,
        ..CommandSettings::default()
    };
    if let Some((file, millicores)) = args.node_cpu.as_ref().zip(args.millicores) {
        anyhow::ensure!(
            args.work == ServiceTimeMode::Virtual,
            "--node-cpu simulates a CPU, but `--work cpu` uses a real one; remove one of them"
        );
        let node = NodeCpu::open(file, millicores, usize::from(args.cores));
        settings.node_cpu = Some(node.with_context(|| format!("--node-cpu {}", file.display()))?);
    }
    if let (Some(file), Some(proxy)) = (&args.application, args.proxy) {
        let name = file.display().to_string();
        let text = limited_reader::read(file).with_context(|| format!("cannot read {name}"))?;
        let parsed = Application::parse(&name, text.as_bytes())?;
        let graph = Arc::new(parsed.graph);
        settings.call_times = parsed.times;
        anyhow::ensure!(
            !graph.requests.is_empty(),
            "{name} has no `requests`, so the calls between services are unknown; add them"
        );
        application = Some(ApplicationContext {
            graph,
            proxy,
            timeout: args.call_timeout,
        });
    }
    let options = ServiceOptions {
        listen: args.listen,
        name: args.name,
        time: args.time,
        asked_work: args.asked_work,
        work: args.work,
        cores: usize::from(args.cores),
        queue: args.queue,
        body: args.body as usize,
        seed: args.seed,
        bounds: ConnectionLimits::default(),
        application,
    };
    service::server::serve_with(&options, settings, &mut |address| {
        let ready = formats::line(
            formats::SERVICE,
            serde_json::json!({ "listening": address }),
        );
        writeln!(out, "{ready}")?;
        out.flush()
    })?;
    Ok(ExitCode::SUCCESS)
}
