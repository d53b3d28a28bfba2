//! `longhaul bench virtual`: repeatability, accuracy and speed of real programs in virtual time.

mod accuracy;
mod repeatability;
mod speed;
mod workspace;

use std::io::Write;
use std::process::ExitCode;

use clap::{Args, ValueEnum};

use super::results::ResultRow;
use super::runner::{BenchOptions, BenchRun, selected};
use super::setup::BenchDurations;
use super::setup::node_commands::find_program;
use longhaul_console::progress::Progress;
use longhaul_uml::Kernel;

/// Measure how repeatable, accurate and fast labs are in virtual time.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  longhaul bench virtual --quick    # about two minutes
  longhaul bench virtual --only mesh tcp --json virtual.json

Needs the kernel that `longhaul kernel show` prints. A program that is not in PATH is listed as not measured.
Exit code: 0 success, 2 something could not be measured.")]
pub(super) struct VirtualBenchArgs {
    /// Measurements to run [default: all]
    #[arg(long, value_name = "WHAT", num_args = 1..)]
    only: Vec<VirtualTimeBenchmark>,
    #[command(flatten)]
    options: BenchOptions,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum VirtualTimeBenchmark {
    /// Check that 20 runs of etcd with the same seed send identical packets, even under CPU load
    Etcd,
    /// Check that runs of Redis with the same seed send identical packets
    Redis,
    /// Check that runs of `postgres` with the same seed send identical packets
    Postgres,
    /// Check that runs of Python with the same seed send identical packets
    Python,
    /// Largest delay error among all paths between 200 nodes
    Mesh,
    /// TCP throughput, compared with the link's theoretical rate and, under loss, Mathis' formula
    Tcp,
    /// Simulation speed of three idle etcd nodes, in virtual seconds per CPU second
    Idle,
}

impl VirtualTimeBenchmark {
    fn programs(self) -> &'static [&'static str] {
        match self {
            Self::Etcd => &["etcd", "etcdctl"],
            Self::Redis => &["redis-server", "redis-benchmark"],
            Self::Postgres => &["postgres", "initdb", "pgbench"],
            Self::Python => &["python3"],
            Self::Mesh => &[],
            Self::Tcp => &["iperf3"],
            Self::Idle => &["etcd"],
        }
    }

    fn measure(self, name: &str, durations: BenchDurations) -> anyhow::Result<Vec<ResultRow>> {
        if let Some(missing) = self
            .programs()
            .iter()
            .find(|program| find_program(program).is_none())
        {
            let problem = format!("{missing} is not in PATH");
            return Ok(vec![ResultRow::not_measured(name, "-", problem)]);
        }
        match self {
            Self::Etcd => repeatability::measure(name, include_str!("plans/etcd.yaml"), durations),
            Self::Redis => {
                repeatability::measure(name, include_str!("plans/redis.yaml"), durations)
            }
            Self::Postgres => {
                repeatability::measure(name, include_str!("plans/postgres.yaml"), durations)
            }
            Self::Python => {
                repeatability::measure(name, include_str!("plans/python.yaml"), durations)
            }
            Self::Mesh => accuracy::mesh(name, durations),
            Self::Tcp => accuracy::tcp(name, durations),
            Self::Idle => speed::idle_etcd(name, durations),
        }
    }
}

pub(super) fn run(args: &VirtualBenchArgs, out: &mut dyn Write) -> anyhow::Result<ExitCode> {
    let kernel = Kernel::find()?;
    let mut run = BenchRun::start(&args.options, 3)?;
    let progress = Progress::new();
    for (name, measurement) in selected(&args.only) {
        progress.set_step(&name);
        run.add(&name, measurement.measure(&name, run.durations));
    }
    progress.finish();
    let backend = format!("Linux {} in virtual time", kernel.release());
    run.finish("FORMULA", backend, out)
}
