//! `longhaul bench lab`: measures a lab's documented performance figures, using undelayed kernel
//! networking as the baseline.

mod accurate_stream;
mod delay_accuracy;
mod idle_agents;
mod line_capacity;
mod loaded_mesh;
mod mesh_measurement;
mod packet_rate;
mod rare_loss;
mod rattan_comparison;
mod shared_link_throughput;
mod startup;
mod tcp_throughput;
mod undelayed_overhead;
mod verify_scaling;

use std::io::Write;
use std::process::ExitCode;

use anyhow::ensure;
use clap::{Args, ValueEnum};

use super::result_output;
use super::results::ResultRow;
use super::runner::{BenchOptions, BenchRun, selected};
use super::setup::BenchContext;
use longhaul_console::backend_option::BackendArgs;
use longhaul_console::progress::Progress;
use longhaul_core::units::Rate;

/// Benchmark a lab's delay accuracy, throughput and startup time on this machine.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  longhaul bench lab            # everything; about half an hour
  longhaul bench lab --quick    # shorter, once each; about two minutes
  longhaul bench lab --only accuracy mesh --json bench.json
  longhaul bench lab --only load --load 900mbit
  longhaul bench lab --only tcp --repetitions 10 --backend userspace

Every figure is the median of the repetitions, with the minimum and maximum.
The plain kernel path is the same lab (a bridge and veth pairs) without delays.
Use a release build on an otherwise idle machine.

Exit code: 0 success, 2 something could not be measured.")]
pub(super) struct LabBenchArgs {
    #[command(flatten)]
    options: BenchOptions,
    /// Measurements to run [default: all]
    #[arg(long, value_name = "NAME", value_enum, num_args = 1.., value_delimiter = ',')]
    only: Vec<LabBenchmark>,
    /// Full load of the measurements `load` and `central`, on all paths together [default: the
    /// lowest that keeps the CPUs 90 % busy without delays]
    #[arg(long, value_name = "RATE", value_parser = loaded_mesh::parse_load)]
    load: Option<Rate>,
    #[command(flatten)]
    backend: BackendArgs,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum LabBenchmark {
    /// Delay error and throughput with TCP on all paths of 10 nodes, at full, half and double load
    Load,
    /// The same for the central line, also over shared links and with 100 nodes
    Central,
    /// Small packets per second that the central line carries on one CPU, and on all
    Capacity,
    /// Delay error on all paths of an idle lab of 9 nodes, with every available backend
    Accuracy,
    /// Time to start and stop a lab of 50 nodes
    Life,
    /// Time to probe all paths between 30 nodes
    Mesh,
    /// Time that `longhaul verify` takes for 30 to 200 nodes
    Scale,
    /// Memory and CPU time of idle agents
    Rest,
    /// Highest rate of one TCP stream at which the p99 error of its path stays within 1 ms
    Stream,
    /// TCP throughput over a path with 10 ms delay (needs iperf3, optionally ethtool)
    Tcp,
    /// TCP throughput with very rare loss, compared with none (needs iperf3)
    Loss,
    /// TCP throughput over 3 shared links (needs iperf3)
    Links,
    /// Packet loss and maximum packet rate for small packets on a 10 ms path
    Packets,
    /// Slowdown of undelayed traffic while other paths are delayed (needs iperf3)
    Unmatched,
    /// Comparison with Rattan, another user-space emulator (needs rattan, iperf3 and root)
    Rattan,
}

pub(super) fn run(args: &LabBenchArgs, out: &mut dyn Write) -> anyhow::Result<ExitCode> {
    let has_load = [LabBenchmark::Load, LabBenchmark::Central]
        .iter()
        .any(|measurement| args.only.contains(measurement));
    ensure!(
        args.load.is_none() || args.only.is_empty() || has_load,
        "--load applies only to the measurements `load` and `central`; add one to --only"
    );
    let mut run = BenchRun::start(&args.options, 3)?;
    let progress = Progress::new();
    let context = BenchContext::survey(run.durations, args.backend.choice(), &progress)?;
    let mut known_load = args.load;
    for (name, measurement) in selected(&args.only) {
        let rows = match measurement {
            LabBenchmark::Load => loaded_mesh::full_load(&context, &mut known_load)
                .and_then(|load| loaded_mesh::measure(&context, load)),
            LabBenchmark::Central => loaded_mesh::full_load(&context, &mut known_load)
                .and_then(|load| loaded_mesh::measure_central(&context, load)),
            LabBenchmark::Capacity => line_capacity::measure(&context),
            LabBenchmark::Accuracy => delay_accuracy::measure(&context),
            LabBenchmark::Life => startup::measure(&context),
            LabBenchmark::Mesh => mesh_measurement::measure(&context),
            LabBenchmark::Scale => verify_scaling::measure(&context),
            LabBenchmark::Links => shared_link_throughput::measure(&context),
            LabBenchmark::Rest => idle_agents::measure(&context),
            LabBenchmark::Stream => accurate_stream::measure(&context),
            LabBenchmark::Tcp => tcp_throughput::measure(&context),
            LabBenchmark::Loss => rare_loss::measure(&context),
            LabBenchmark::Packets => packet_rate::measure(&context),
            LabBenchmark::Unmatched => undelayed_overhead::measure(&context),
            LabBenchmark::Rattan => rattan_comparison::measure(&context),
        };
        run.add(&name, rows);
    }
    progress.finish();
    run.finish_with(table, context.backend(), out)
}

/// Formats two result tables: longhaul compared with undelayed kernel networking, and with the
/// Rattan emulator.
fn table(rows: &[ResultRow]) -> String {
    let (kernel, rattan) =
        rows.split_at(rows.partition_point(|row| row.measurement != rattan_comparison::NAME));
    let tables: Vec<String> = [(kernel, "PLAIN KERNEL PATH"), (rattan, "RATTAN")]
        .into_iter()
        .filter(|(rows, _)| !rows.is_empty())
        .map(|(rows, peer)| result_output::table(rows, peer))
        .collect();
    tables.join("\n")
}
