//! `longhaul bench`: benchmarks of longhaul on this machine, with baselines from the same run.
//!
//! [`BenchArgs`] selects a benchmark, and [`run()`] runs it and prints its measurements.
//!
//! ```no_run
//! use clap::Parser;
//! use longhaul_bench::BenchArgs;
//!
//! #[derive(Parser)]
//! struct Cli {
//!     #[command(flatten)]
//!     bench: BenchArgs,
//! }
//!
//! let cli = Cli::parse_from(["bench", "sim", "--quick"]);
//! longhaul_bench::run(&cli.bench, &mut std::io::stdout())?;
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod files;
mod inject;
mod lab;
mod place;
mod proxy;
mod result_output;
mod results;
mod runner;
mod setup;
mod sim;
mod stopwatch;
mod tcp_traffic;
mod udp_traffic;
mod virtual_time;

use std::io::Write;
use std::process::ExitCode;

use clap::{Args, Subcommand};

/// Benchmark longhaul on this machine.
#[derive(Debug, Args)]
#[command(
    after_help = "Examples:\n  longhaul bench lab --quick\n  longhaul bench inject --quick\n  longhaul bench sim --quick\n  longhaul bench place --quick\n  longhaul bench files"
)]
pub struct BenchArgs {
    #[command(subcommand)]
    command: BenchCommand,
}

#[derive(Debug, Subcommand)]
enum BenchCommand {
    Lab(lab::LabBenchArgs),
    Inject(inject::InjectBenchArgs),
    Proxy(proxy::ProxyBenchArgs),
    Sim(sim::SimBenchArgs),
    Place(place::PlaceBenchArgs),
    Files(files::FilesBenchArgs),
    Virtual(virtual_time::VirtualBenchArgs),
    /// Send or receive a stream of small packets, for use inside nodes.
    #[command(hide = true)]
    Traffic(udp_traffic::TrafficArgs),
    /// Send and receive TCP streams and probe their paths, for use inside nodes.
    #[command(hide = true)]
    Streams(tcp_traffic::StreamsArgs),
    /// Time other programs, for use inside nodes.
    #[command(hide = true)]
    Stopwatch(stopwatch::StopwatchArgs),
    /// Measure the CPU time and memory of one longhaul command.
    #[command(hide = true)]
    Usage(files::MeasuredCommandArgs),
}

pub fn run(args: &BenchArgs, out: &mut dyn Write) -> anyhow::Result<ExitCode> {
    match &args.command {
        BenchCommand::Lab(args) => lab::run(args, out),
        BenchCommand::Inject(args) => inject::run(args, out),
        BenchCommand::Proxy(args) => proxy::run(args, out),
        BenchCommand::Sim(args) => sim::run(args, out),
        BenchCommand::Place(args) => place::run(args, out),
        BenchCommand::Files(args) => files::run(args, out),
        BenchCommand::Virtual(args) => virtual_time::run(args, out),
        BenchCommand::Stopwatch(args) => stopwatch::run(args, out).map(|()| ExitCode::SUCCESS),
        BenchCommand::Streams(args) => tcp_traffic::run(args, out).map(|()| ExitCode::SUCCESS),
        BenchCommand::Usage(args) => files::run_usage(args, out).map(|()| ExitCode::SUCCESS),
        BenchCommand::Traffic(args) => udp_traffic::run(args, out).map(|()| ExitCode::SUCCESS),
    }
}
