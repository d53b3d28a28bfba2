//! `longhaul bench inject`: setup time and overhead of delays to many destinations, compared with
//! tc and tcconfig.
//!
//! Each figure is the median of the repetitions. A comparison pairs each repetition with the other
//! tool's adjacent one, in the same lab, and favours that tool.
//!
//! The time of longhaul runs from the request to the agent's response, and includes creating the
//! device and reading everything back. The time of `tc -batch` excludes entering the node and
//! creating the device, and `tc` neither reads the previous state nor checks the result.
//!
//! The usual layout (HTB on the root, with a class, netem and u32 rule per destination) gets
//! longhaul's queue limits and class rates, and a single rule list. The measured destination is in
//! the middle of that list.
//!
//! tcconfig runs `tcset --add` per destination, after one call that warms the disk cache. If calls
//! are fast enough, `--import-setting` is tried too, and the faster method counts. Calls beyond a
//! time limit are extrapolated from the mean, which is too low, as each reads all existing rules.
//!
//! Without netem, `tc` creates the same rules but no delays, and `tcset` only prints its commands.

mod apply_time;
mod delay_accuracy;
mod delay_updates;
mod destinations;
mod packet_overhead;
mod tc_batch;
mod tc_runner;
mod tcconfig;
mod tcp_time_slices;

use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Args, ValueEnum};

use super::runner::{BenchOptions, BenchRun, selected};
use super::setup::BenchContext;
use longhaul_console::backend_option::BackendArgs;
use longhaul_console::progress::Progress;
use tcconfig::Tcset;

/// Benchmark applying delays to many destinations, compared with tc and tcconfig.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  longhaul bench inject            # everything; 10 to 20 minutes
  longhaul bench inject --quick    # shorter measurements, once each
  longhaul bench inject --only apply update --json bench.json
  longhaul bench inject --only apply --tcconfig /opt/tcconfig/bin

Every figure is the median of the repetitions, with the minimum and maximum.
Each row names the tool compared with longhaul, or says why it could not be measured.
Use a release build on an otherwise idle machine.

Exit code: 0 success, 2 something could not be measured.")]
pub(super) struct InjectBenchArgs {
    #[command(flatten)]
    options: BenchOptions,
    /// Measurements to run [default: all]
    #[arg(long, value_name = "NAME", value_enum, num_args = 1.., value_delimiter = ',')]
    only: Vec<InjectBenchmark>,
    /// Path of tcconfig's `tcset` program or its folder [default: search PATH]
    #[arg(long, value_name = "PATH")]
    tcconfig: Option<PathBuf>,
    #[command(flatten)]
    backend: BackendArgs,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum InjectBenchmark {
    /// Time to apply delays to 10, 100 and 1,000 destinations, compared with tc -batch and tcconfig
    Apply,
    /// Added RTT and TCP throughput with 1 and 1,000 delayed destinations, compared with tc (needs
    /// iperf3)
    Cost,
    /// Packet loss and reordering while 1,000 delays are updated repeatedly, compared with tc
    Update,
    /// Accuracy of delays from 1 to 200 ms, when idle and under a load of 1 Gbit/s (needs iperf3)
    Precision,
}

pub(super) fn run(args: &InjectBenchArgs, out: &mut dyn Write) -> anyhow::Result<ExitCode> {
    let tcset = Tcset::find(args.tcconfig.as_deref())?;
    let mut run = BenchRun::start(&args.options, 3)?;
    let progress = Progress::new();
    let context = BenchContext::survey(run.durations, args.backend.choice(), &progress)?;
    for (name, measurement) in selected(&args.only) {
        let rows = match measurement {
            InjectBenchmark::Apply => apply_time::measure(&context, tcset.as_ref()),
            InjectBenchmark::Cost => packet_overhead::measure(&context),
            InjectBenchmark::Update => delay_updates::measure(&context),
            InjectBenchmark::Precision => delay_accuracy::measure(&context),
        };
        run.add(&name, rows);
    }
    progress.finish();
    run.finish("BASELINE", context.backend(), out)
}
