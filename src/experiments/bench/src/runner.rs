//! The common driver of all benchmarks, from the options to the result table.

use std::io::Write;
use std::process::ExitCode;
use std::time::{Instant, SystemTime};

use clap::{Args, ValueEnum};

use super::result_output::{self, BenchRunInfo};
use super::results::ResultRow;
use super::setup::BenchDurations;
use longhaul_console::json_option::JsonReportArgs;
use longhaul_core::host_info::{self, NoiseMeter};

/// Options of every benchmark.
#[derive(Debug, Args)]
pub(super) struct BenchOptions {
    /// Number of runs per measurement [default: 3; 5 for sim; 7 for place and proxy; 1 for files
    /// or with --quick]
    #[arg(long = "repetitions", value_name = "N")]
    #[arg(value_parser = clap::value_parser!(u32).range(1..=1_000))]
    repeat: Option<u32>,
    /// Run shorter measurements, once each
    #[arg(long)]
    pub(super) quick: bool,
    #[command(flatten)]
    pub(super) json: JsonReportArgs,
}

/// Returns the measurements that `--only` selects, or all by default, with their names.
pub(super) fn selected<M: ValueEnum + PartialEq + 'static>(
    only: &[M],
) -> impl Iterator<Item = (String, &'static M)> {
    M::value_variants()
        .iter()
        .filter(|measurement| only.is_empty() || only.contains(measurement))
        .filter_map(|measurement| {
            Some((
                measurement.to_possible_value()?.get_name().to_owned(),
                measurement,
            ))
        })
}

pub(super) struct BenchRun<'a> {
    options: &'a BenchOptions,
    pub(super) durations: BenchDurations,
    started: SystemTime,
    clock: Instant,
    noise: NoiseMeter,
    rows: Vec<ResultRow>,
    has_failed: bool,
}

impl<'a> BenchRun<'a> {
    /// Starts a run. Fails early if the result file cannot be written.
    pub(super) fn start(options: &'a BenchOptions, repeat: u32) -> anyhow::Result<Self> {
        options.json.check()?;
        let repeat = if options.quick { 1 } else { repeat };
        Ok(Self {
            options,
            durations: BenchDurations::new(options.quick, options.repeat.unwrap_or(repeat)),
            started: SystemTime::now(),
            clock: Instant::now(),
            noise: NoiseMeter::start(),
            rows: Vec::new(),
            has_failed: false,
        })
    }

    /// Adds the result rows of a measurement. An error is recorded as a row and does not stop the
    /// benchmark.
    pub(super) fn add(&mut self, measurement: &str, rows: anyhow::Result<Vec<ResultRow>>) {
        match rows {
            Ok(rows) => self.rows.extend(rows),
            Err(error) => {
                self.has_failed = true;
                let problem = format!("{error:#}");
                self.rows
                    .push(ResultRow::not_measured(measurement, "-", problem));
            }
        }
    }

    /// Like [`add`](Self::add), but the table shows `heading` instead of `measurement`.
    pub(super) fn add_with_heading(
        &mut self,
        measurement: &str,
        heading: &str,
        rows: anyhow::Result<Vec<ResultRow>>,
    ) {
        let first = self.rows.len();
        self.add(measurement, rows);
        for row in &mut self.rows[first..] {
            row.heading = Some(heading.to_owned());
        }
    }

    /// Prints and writes the results, and returns exit code 2 if a measurement failed. `peer` is
    /// the heading of the baseline column.
    pub(super) fn finish(
        self,
        peer: &str,
        backend: String,
        out: &mut dyn Write,
    ) -> anyhow::Result<ExitCode> {
        self.finish_with(|rows| result_output::table(rows, peer), backend, out)
    }

    /// Like [`finish`](Self::finish), but with a custom table.
    pub(super) fn finish_with(
        self,
        table: impl FnOnce(&[ResultRow]) -> String,
        backend: String,
        out: &mut dyn Write,
    ) -> anyhow::Result<ExitCode> {
        let run = BenchRunInfo {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            revision: option_env!("LONGHAUL_REVISION").map(str::to_owned),
            debug_build: cfg!(debug_assertions),
            kernel: host_info::kernel(),
            machine: host_info::machine(),
            uid: nix::unistd::Uid::effective().as_raw(),
            backend,
            started: humantime::format_rfc3339_seconds(self.started).to_string(),
            seconds: self.clock.elapsed().as_secs_f64(),
            repeat: self.durations.repeat,
            quick: self.durations.quick,
            host_noise: self.noise.stop(),
        };
        let json = &self.options.json;
        write!(
            json.text(out),
            "{}\n{}",
            result_output::header(&run),
            table(&self.rows)
        )?;
        json.write(|| result_output::json(&run, &self.rows))?;
        Ok(ExitCode::from(if self.has_failed { 2 } else { 0 }))
    }
}
