//! Duration and precision of `longhaul verify` as labs grow, with each kind of delay line.

use std::process::{Command, Stdio};
use std::time::Instant;

use anyhow::Context;
use serde_json::Value;

use crate::results::{ResultRow, ResultUnit};
use crate::setup::{BenchContext, PERCENTILES, varied};
use longhaul_core::child::Start;
use longhaul_formats::csv::{CsvOptions, to_csv};

const NAME: &str = "scale";
/// The sizes of labs. A quick run takes only the first.
const NODES: [usize; 4] = [30, 50, 100, 200];
/// The largest lab that is also measured with a line per node.
const MAX_PER_NODE: usize = 100;

pub(super) fn measure(context: &BenchContext<'_>) -> anyhow::Result<Vec<ResultRow>> {
    let sizes = if context.durations.quick {
        &NODES[..1]
    } else {
        &NODES
    };
    let mut rows = Vec::new();
    for nodes in sizes {
        let lines = [("central", true), ("per-node", *nodes <= MAX_PER_NODE)];
        for (line, _) in lines.into_iter().filter(|(_, is_measured)| *is_measured) {
            let what = format!("verify {nodes} nodes, --line {line}");
            let mut time = ResultRow::new(NAME, &what, ResultUnit::Seconds);
            let mut errors = PERCENTILES.map(|(name, _)| {
                ResultRow::new(NAME, format!("  |error| {name}"), ResultUnit::Micros)
            });
            for _ in context.repetitions(&what) {
                let (seconds, result) = verify(*nodes, line)?;
                time.longhaul.push(seconds);
                for (row, (name, _)) in errors.iter_mut().zip(PERCENTILES) {
                    let milliseconds = result["summary"]["error_ms"][name].as_f64();
                    row.longhaul.extend(milliseconds.map(|error| error * 1e3));
                }
            }
            let [p50, p99, max] = errors;
            rows.extend(if *nodes > MAX_PER_NODE {
                [time.at_most(45.0), p50, p99.at_most(1_000.0), max]
            } else {
                [time, p50, p99, max]
            });
        }
    }
    Ok(rows)
}

/// Runs the command, and returns its duration in seconds and its result, whatever its verdict.
fn verify(nodes: usize, line: &str) -> anyhow::Result<(f64, Value)> {
    let folder = tempfile::tempdir()?;
    let matrix = to_csv(&varied(nodes)?, CsvOptions::default());
    std::fs::write(folder.path().join("net.csv"), matrix)?;
    let clock = Instant::now();
    let output = Command::new("/proc/self/exe")
        .args([
            "verify",
            "net.csv",
            "--backend",
            "userspace",
            "--json",
            "--line",
            line,
        ])
        .current_dir(&folder)
        .stdin(Stdio::null())
        .collect_output()?;
    let seconds = clock.elapsed().as_secs_f64();
    let result = longhaul_core::json::from_slice(&output.stdout).with_context(|| {
        format!(
            "cannot verify {nodes} nodes: {}",
            String::from_utf8_lossy(&output.stderr).trim()
        )
    })?;
    Ok((seconds, result))
}
