//! Measures delays and TCP throughput in virtual time, and compares them with their theoretical
//! values.

use anyhow::Context;
use serde_json::Value;

use super::workspace::BenchWorkDir;
use crate::results::{BaselineComparison, ResultRow, ResultUnit};
use crate::setup::BenchDurations;

/// Payload size of a full TCP segment with timestamps, in bytes.
const SEGMENT: f64 = 1_448.0;
const FRAME: f64 = 1_514.0;

const ROUND_TRIP_SECONDS: f64 = 0.1;

pub(super) fn mesh(name: &str, durations: BenchDurations) -> anyhow::Result<Vec<ResultRow>> {
    let nodes = if durations.quick { 20 } else { 200 };
    let work_dir = BenchWorkDir::new(&[("net.csv", &matrix(nodes))])?;
    // With this wide tolerance, a wrong delay is only reported as a result. The command fails only
    // if a path does not answer.
    let command = "verify net.csv --virtual --memory 4096 --probes 3 --tolerance 0%,1s --json";
    let result: Value = longhaul_core::json::from_str(
        &work_dir.longhaul(&command.split(' ').collect::<Vec<_>>())?,
    )?;
    let paths = result["paths"]
        .as_array()
        .context("the output of `longhaul verify` lists no paths")?;
    let mut largest: f64 = 0.0;
    for path in paths {
        let error = path["error_ms"]
            .as_f64()
            .context("a path in the output of `longhaul verify` has no `error_ms`")?;
        largest = largest.max(error.abs() * 1e3);
    }
    let what = format!("largest error of {} paths", paths.len());
    Ok(vec![
        ResultRow::new(name, what, ResultUnit::Micros)
            .with_label(format!("largest delay error among {} paths", paths.len()))
            .with_values([largest])
            .at_most(2.0),
    ])
}

/// Returns a matrix with delays from 1 to 100 ms that differ by direction.
fn matrix(nodes: usize) -> String {
    let names: Vec<_> = (0..nodes).map(|node| format!("n{node}")).collect();
    let mut csv = names.join(",") + "\n";
    for from in 0..nodes {
        let cells: Vec<_> = (0..nodes)
            .map(|to| usize::from(from != to) * (1 + (37 * from + 11 * to) % 100))
            .map(|delay| delay.to_string())
            .collect();
        csv += &cells.join(",");
        csv.push('\n');
    }
    csv
}

pub(super) fn tcp(name: &str, durations: BenchDurations) -> anyhow::Result<Vec<ResultRow>> {
    let (fast, lossy) = if durations.quick { (1, 30) } else { (4, 600) };
    let full = 10e9 * SEGMENT / FRAME;
    // The throughput model of Mathis, Semke, Mahdavi and Ott (1997), assuming that every segment is
    // acknowledged.
    let mathis = SEGMENT * 8.0 / ROUND_TRIP_SECONDS * (1.5_f64 / 0.001).sqrt();
    let cases = [
        (
            (
                "10 Gbit/s over 100 ms",
                "throughput on a 10 Gbit/s link with 100 ms RTT",
            ),
            "rate: 10gbit",
            format!("-C cubic -O 3 -t {fast}"),
            (full, 1.0),
        ),
        (
            (
                "Reno with 0.1 % loss",
                "throughput of TCP Reno with 0.1 % loss",
            ),
            "loss: 0.1%",
            format!("-C reno -O 30 -t {lossy}"),
            (mathis, 10.0),
        ),
    ];
    let mut rows = Vec::new();
    for ((what, label), impairment, options, (expected, tolerance)) in cases {
        let rates = (1..=durations.repeat)
            .map(|seed| transfer(impairment, &options, seed))
            .collect::<anyhow::Result<Vec<_>>>()?;
        rows.push(
            ResultRow::new(name, what, ResultUnit::Megabits)
                .with_label(label)
                .with_values(rates.iter().map(|rate| rate / 1e6))
                .beside(
                    BaselineComparison::Ratio,
                    rates.iter().map(|_| expected / 1e6),
                ),
        );
        let deviations = rates
            .iter()
            .map(|rate| (rate / expected - 1.0).abs() * 100.0);
        rows.push(
            ResultRow::new(name, "distance from the formula", ResultUnit::Percent)
                .with_label("  deviation from the theoretical throughput")
                .with_values(deviations)
                .at_most(tolerance),
        );
    }
    Ok(rows)
}

/// Returns the throughput of one TCP stream over a path with `impairment`, in bits per second.
fn transfer(impairment: &str, options: &str, seed: u32) -> anyhow::Result<f64> {
    let network =
        format!("apiVersion: longhaul/v1\nmatrix: net.csv\npaths: [{{from: a, {impairment}}}]\n");
    let work_dir = BenchWorkDir::new(&[("net.csv", "a,b\n0,50\n50,0\n"), ("net.yaml", &network)])?;
    let script = format!(
        "for node in a b; do for side in rmem wmem; do
           longhaul lab exec $node -- sh -c \"echo 4096 131072 536870912 > /proc/sys/net/ipv4/tcp_$side\"
         done; done
         longhaul lab exec b -- iperf3 --server --one-off > /dev/null &
         sleep 0.5
         longhaul lab exec a -- iperf3 -4 --client b --json {options}"
    );
    let result: Value =
        longhaul_core::json::from_str(&work_dir.script("net.yaml", seed, &script)?)?;
    result["end"]["sum_received"]["bits_per_second"]
        .as_f64()
        .context("iperf3's report has no throughput")
}
