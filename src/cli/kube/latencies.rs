//! `longhaul measure --kube` and `watch --kube`: the latencies that the cluster's agents measure.

use std::collections::BTreeSet;
use std::io::Write;
use std::path::Path;
use std::process::ExitCode;
use std::time::{Duration, SystemTime};

use anyhow::Context;
use serde_json::{Value, json};

use super::KubeArgs;
use crate::cli::append_option::Recorder;
use crate::cli::exit_codes::yes_or_no;
use crate::cli::json_option::{JsonOutputArgs, JsonReportArgs};
use crate::cli::output_formatting::{self, to_json};
use longhaul_core::formats;
use longhaul_core::storage;
use longhaul_core::units::Rtt;
use longhaul_formats::csv::{CsvOptions, to_csv};
use longhaul_kubernetes::{ClusterLatencies, PathRtt, latencies};
use longhaul_matrix::DelayMatrix;
use longhaul_replay::PathSample;

/// Maximum number of paths in the table. If there are more, the longest round trips are shown.
const SHOWN_PATHS: usize = 72;

impl KubeArgs {
    pub(in super::super) fn measure(
        &self,
        csv: Option<&Path>,
        recorder: &Recorder,
        json: &JsonReportArgs,
        out: &mut dyn Write,
    ) -> anyhow::Result<ExitCode> {
        let kubectl = self.kubectl()?;
        let objects = kubectl.latencies()?;
        let mut found = latencies(&objects, SystemTime::now());
        // Nodes whose agents are still starting have no results yet. They are not reported if the
        // user lacks permission to list pods.
        let nodes = kubectl.measuring_nodes().unwrap_or_default();
        found.missing.extend(
            nodes
                .into_iter()
                .filter(|node| objects.iter().all(|row| row.metadata.name != *node)),
        );
        found.missing.sort();
        recorder.record(SystemTime::now(), || samples(&found))?;
        let mut text = json.text(out);
        write!(text, "{}", table(&found.rounds))?;
        writeln!(text, "{}", summary(&found))?;
        text.flush()?;
        drop(text);
        json.write(|| to_json(formats::LATENCIES, document(&found)))?;
        if let Some(file) = csv {
            let matrix = found
                .matrix
                .as_ref()
                .context("cannot write a matrix: no pair of nodes has been measured yet")?;
            storage::write(file, to_csv(matrix, CsvOptions::default()))?;
        }
        Ok(exit_code(&found))
    }

    /// Runs `longhaul watch --kube` in a cluster without a testbed: prints the latencies whenever
    /// they change, until `rounds` results were printed.
    pub(in super::super) fn watch(
        &self,
        pause: Duration,
        rounds: Option<u32>,
        recorder: &Recorder,
        json: &JsonOutputArgs,
        out: &mut dyn Write,
    ) -> anyhow::Result<ExitCode> {
        let mut last = None;
        let mut printed = 0;
        loop {
            let found = latencies(&self.kubectl()?.latencies()?, SystemTime::now());
            if last.as_ref() != Some(&found) {
                recorder.record(SystemTime::now(), || samples(&found))?;
                let line = || formats::line(formats::LATENCIES, document(&found)) + "\n";
                if !json.write_line_instead_of_text(out, line)? {
                    writeln!(out, "{}{}\n", table(&found.rounds), summary(&found))?;
                }
                out.flush()?;
                printed += 1;
            }
            if rounds.is_some_and(|rounds| printed >= rounds) {
                return Ok(exit_code(&found));
            }
            last = Some(found);
            std::thread::sleep(pause);
        }
    }
}

/// Returns half of each round trip as the delay, and a gap for each path of a missing node.
fn samples(found: &ClusterLatencies) -> Vec<PathSample> {
    let measured = found.rounds.iter().map(|round| PathSample {
        from: round.from.clone(),
        to: round.to.clone(),
        delay_ms: round.p50.map(|rtt| rtt.as_millis_f64() / 2.0),
        // The agents do not report how many probes they sent.
        loss: match (round.p50, round.lost) {
            (None, _) => Some(1.0),
            (_, 0) => Some(0.0),
            _ => None,
        },
    });
    let mut samples: Vec<PathSample> = measured.collect();
    let senders: BTreeSet<&String> = found.rounds.iter().map(|round| &round.from).collect();
    for from in found.missing.iter().filter(|node| !senders.contains(node)) {
        samples.extend(senders.iter().map(|to| PathSample {
            from: from.clone(),
            to: (*to).clone(),
            delay_ms: None,
            loss: None,
        }));
    }
    samples
}

fn exit_code(found: &ClusterLatencies) -> ExitCode {
    let is_complete =
        found.matrix.is_some() && found.missing.is_empty() && silent_paths(found).next().is_none();
    yes_or_no(is_complete)
}

/// Returns the paths that lost all probes.
fn silent_paths(found: &ClusterLatencies) -> impl Iterator<Item = &PathRtt> {
    found.rounds.iter().filter(|round| round.p50.is_none())
}

fn milliseconds(rtt: Option<Rtt>) -> String {
    rtt.map_or_else(
        || "-".to_owned(),
        |rtt| format!("{:.3}", rtt.as_millis_f64()),
    )
}

fn table(rtts: &[PathRtt]) -> String {
    let mut shown: Vec<&PathRtt> = rtts.iter().collect();
    if shown.len() > SHOWN_PATHS {
        shown.sort_by_key(|round| std::cmp::Reverse(round.p50));
        shown.truncate(SHOWN_PATHS);
    }
    let mut table = output_formatting::table(["FROM", "TO", "RTT P50 MS", "P99 MS", "LOST"]);
    for round in shown {
        table.add_row([
            &round.from,
            &round.to,
            &milliseconds(round.p50),
            &milliseconds(round.p99),
            &round.lost.to_string(),
        ]);
    }
    let more = rtts.len().saturating_sub(SHOWN_PATHS);
    let rest = if more == 0 {
        String::new()
    } else {
        format!("… and {more} paths with lower latency; use --csv or --json to see all\n")
    };
    format!("{}\n{rest}", table.trim_fmt())
}

fn summary(found: &ClusterLatencies) -> String {
    let nodes = found.matrix.as_ref().map_or(0, DelayMatrix::len);
    let since = found
        .since
        .as_ref()
        .map_or_else(String::new, |since| format!(", measured since {since}"));
    let missing = match found.missing.as_slice() {
        [] => String::new(),
        names => format!(
            "; no recent or complete measurement of {}",
            names.join(", ")
        ),
    };
    let silent = match silent_paths(found).count() {
        0 => String::new(),
        1 => "; 1 path lost all probes".to_owned(),
        count => format!("; {count} paths lost all probes"),
    };
    let hint = if found.rounds.is_empty() {
        "; if the agents have just started, try again in 30 seconds"
    } else {
        ""
    };
    format!(
        "{nodes} nodes, {} paths{since}{missing}{silent}{hint}",
        found.rounds.len()
    )
}

fn document(found: &ClusterLatencies) -> Value {
    let paths: Vec<Value> = found
        .rounds
        .iter()
        .map(|round| {
            json!({
                "from": round.from,
                "to": round.to,
                "p50": round.p50.map(Rtt::as_millis_f64),
                "p99": round.p99.map(Rtt::as_millis_f64),
                "lost": round.lost,
            })
        })
        .collect();
    json!({
        "unit": "ms",
        "nodes": found.matrix.iter().flat_map(DelayMatrix::names).map(ToString::to_string).collect::<Vec<_>>(),
        "missing": found.missing,
        "measuredSince": found.since,
        "paths": paths,
    })
}
