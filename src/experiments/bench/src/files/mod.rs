//! `longhaul bench files`: measures how CPU time and memory grow with the input size.

mod input_generation;
mod resource_usage;
mod usage_growth;

use std::io::Write;
use std::process::ExitCode;

use clap::Args;

use super::runner::{BenchOptions, BenchRun, selected};
use input_generation::{InputDir, InputKind};
use longhaul_console::progress::Progress;
pub(super) use resource_usage::{MeasuredCommandArgs, run as run_usage};
use usage_growth::{UsageAtSize, UsageGrowth};

/// Measure how CPU time and memory grow with the size of input files
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  longhaul bench files            # about a minute
  longhaul bench files --only stats pairs
  longhaul bench files --repetitions 3 --json files.json

Each input is generated from a seed in two sizes, and read by a separate process. Times are CPU
times, excluding process startup. The exponent shows how the time grows with the size: 1 is
linear, 2 is quadratic. A matrix of n nodes has n² delays, so its exponent is at least 2.
Use a release build.

Exit code: 0 success, 2 something could not be measured.")]
pub(super) struct FilesBenchArgs {
    #[command(flatten)]
    options: BenchOptions,
    /// Kinds of input file to benchmark [default: all]
    #[arg(long, value_name = "NAME", value_enum, num_args = 1.., value_delimiter = ',')]
    only: Vec<InputKind>,
}

pub(super) fn run(args: &FilesBenchArgs, out: &mut dyn Write) -> anyhow::Result<ExitCode> {
    let mut run = BenchRun::start(&args.options, 1)?;
    let progress = Progress::new();
    let idle = resource_usage::measure(&["--version".to_owned()])?;
    let mut lines = Vec::new();
    for (name, input) in selected(&args.only) {
        let growth = measure(&name, *input, run.durations.repeat, idle, &progress);
        lines.push((
            name.clone(),
            growth
                .as_ref()
                .map_err(|error| format!("{error:#}"))
                .cloned(),
        ));
        run.add(&name, growth.map(|growth| growth.rows(&name)));
    }
    progress.finish();
    let table = usage_growth::table(&lines);
    run.finish_with(
        |_| table,
        "none (this benchmark only reads files)".to_owned(),
        out,
    )
}

/// Measures the CPU time and memory that longhaul needs to read an input, at each input size.
fn measure(
    name: &str,
    input: InputKind,
    repeat: u32,
    idle: resource_usage::ResourceUsage,
    progress: &Progress,
) -> anyhow::Result<UsageGrowth> {
    let mut readings = Vec::new();
    for size in input.sizes() {
        progress.set_step(&format!("{name}: {size} {}", input.size_unit()));
        let folder = InputDir::new()?;
        let command = input.write(&folder, size)?;
        let used = (0..repeat).map(|_| resource_usage::measure(&command));
        readings.push(UsageAtSize {
            size,
            used: used.collect::<anyhow::Result<_>>()?,
        });
    }
    Ok(UsageGrowth {
        size_unit: input.size_unit(),
        readings,
        idle,
        max_exponent: input.max_exponent(),
    })
}
