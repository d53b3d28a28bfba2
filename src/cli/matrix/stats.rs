//! `longhaul matrix stats`: summary statistics of a matrix.

use std::io::Write;
use std::process::ExitCode;

use clap::Args;
use serde_json::json;

use super::MatrixSource;
use crate::cli::json_option::JsonOutputArgs;
use crate::cli::output_formatting::json_instead;
use longhaul_core::formats;
use longhaul_core::units::Delay;
use longhaul_matrix::DelayMatrix;
use longhaul_matrix::statistics::{Asymmetry, Detour, Statistics};

/// Show percentiles, asymmetry and triangle-inequality violations
#[derive(Debug, Clone, Args)]
#[command(after_help = "\
Examples:
  longhaul matrix stats trade.csv
  longhaul matrix stats trade.csv --json

Percentiles use the nearest-rank method over all paths: the smallest delay that at least p % of the
paths do not exceed. A path violates the triangle inequality when a detour through a third node is
shorter.")]
pub(super) struct StatsArgs {
    #[command(flatten)]
    source: MatrixSource,
    #[command(flatten)]
    json: JsonOutputArgs,
}

pub(super) fn run(args: &StatsArgs, out: &mut dyn Write) -> anyhow::Result<ExitCode> {
    let matrix = args.source.load()?;
    let statistics = Statistics::from_matrix(&matrix);
    if !json_instead(&args.json, out, formats::MATRIX_STATS, || {
        document(&matrix, &statistics)
    })? {
        out.write_all(text(&matrix, &statistics).as_bytes())?;
    }
    Ok(ExitCode::SUCCESS)
}

fn name(matrix: &DelayMatrix, node: usize) -> &str {
    matrix.names()[node].as_str()
}

fn text(matrix: &DelayMatrix, stats: &Statistics) -> String {
    let asymmetry = match stats.asymmetry {
        None => "none, every path has the same delay in both directions".to_owned(),
        Some(Asymmetry {
            difference,
            pair: (from, to),
        }) => {
            format!(
                "up to {difference}, between {} and {}",
                name(matrix, from),
                name(matrix, to)
            )
        }
    };
    let triangle = match stats.triangle.worst {
        None => "no path is slower than a detour through a third node".to_owned(),
        Some(Detour {
            from,
            via,
            to,
            gain,
        }) => format!(
            "{} paths ({:.1} %) are slower than a detour through a third node, by up to {gain}: \
             {} → {} via {}",
            stats.triangle.paths,
            stats.triangle.share * 100.0,
            name(matrix, from),
            name(matrix, to),
            name(matrix, via),
        ),
    };
    format!(
        "nodes      {}\npaths      {} ({} without delay)\none-way    min {}  p50 {}  mean {}  p90 {}  p99 {}  max {}\n\
         asymmetry  {asymmetry}\ntriangles  {triangle}\n",
        stats.nodes,
        stats.paths,
        stats.zero_paths,
        stats.min,
        stats.p50,
        rounded(stats.mean),
        stats.p90,
        stats.p99,
        stats.max,
    )
}

/// Rounds to whole microseconds; further digits of a mean are meaningless.
fn rounded(delay: Delay) -> Delay {
    Delay::from_micros((delay.as_nanos() + 500) / 1_000)
}

fn document(matrix: &DelayMatrix, stats: &Statistics) -> serde_json::Value {
    json!({
        "nodes": stats.nodes,
        "paths": stats.paths,
        "zero_paths": stats.zero_paths,
        "one_way_ms": {
            "min": stats.min.as_millis_f64(),
            "p50": stats.p50.as_millis_f64(),
            "mean": stats.mean.as_millis_f64(),
            "p90": stats.p90.as_millis_f64(),
            "p99": stats.p99.as_millis_f64(),
            "max": stats.max.as_millis_f64(),
        },
        "symmetric": stats.asymmetry.is_none(),
        "asymmetry": stats.asymmetry.map(|Asymmetry { difference, pair: (from, to) }| json!({
            "difference_ms": difference.as_millis_f64(), "from": name(matrix, from), "to": name(matrix, to),
        })),
        "triangle_violations": {
            "paths": stats.triangle.paths,
            "share": stats.triangle.share,
            "worst": stats.triangle.worst.map(|Detour { from, via, to, gain }| json!({
                "from": name(matrix, from), "via": name(matrix, via), "to": name(matrix, to), "gain_ms": gain.as_millis_f64(),
            })),
        },
    })
}
