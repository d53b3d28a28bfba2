//! `longhaul measure --kube` and `watch --kube`: the latencies that the cluster's agents measure.

use std::io::Write;
use std::path::Path;
use std::process::ExitCode;
use std::time::{Duration, Instant, SystemTime};

use anyhow::Context;
use serde_json::{Value, json};

use super::KubeArgs;
use super::recording::ClusterRecorder;
use crate::cli::append_option::Recorder;
use crate::cli::exit_codes::yes_or_no;
use crate::cli::json_option::{JsonOutputArgs, JsonReportArgs};
use crate::cli::output_formatting::{self, to_json};
use longhaul_console::output;
use longhaul_core::formats;
use longhaul_core::log::OrLog;
use longhaul_core::message::Message;
use longhaul_core::storage;
use longhaul_core::units::Rtt;
use longhaul_formats::csv::{CsvOptions, to_csv};
use longhaul_kubernetes::kubectl::{Kubectl, KubectlError, TIMEOUT};
use longhaul_kubernetes::{ClusterLatencies, LatenciesObject, PathRtt, latencies, measured_matrix};
use longhaul_matrix::DelayMatrix;

/// Maximum number of paths in the table. If there are more, the longest round trips are shown.
const SHOWN_PATHS: usize = 72;
/// Shortest time for which `watch` waits for `kubectl`.
const MIN_TIMEOUT: Duration = Duration::from_secs(5);

/// The objects of the selected nodes.
struct ClusterSnapshot {
    measurements: Vec<LatenciesObject>,
    /// Nodes without a readable object.
    unknown: Vec<String>,
    at: SystemTime,
}

impl ClusterSnapshot {
    fn latencies(&self) -> ClusterLatencies {
        let mut found = latencies(&self.measurements, self.at);
        found.missing.extend_from_slice(&self.unknown);
        found.missing.sort();
        found.missing.dedup();
        found
    }
}

impl KubeArgs {
    /// Reads the objects and, `with_pods`, looks for agents that have none yet.
    fn snapshot(
        &self,
        kubectl: &Kubectl,
        with_pods: bool,
    ) -> Result<ClusterSnapshot, KubectlError> {
        let selected = self
            .selector
            .as_deref()
            .map(|selector| kubectl.selected_nodes(selector))
            .transpose()?;
        let (measurements, mut unknown) = kubectl.measurements(selected.as_ref())?;
        let at = SystemTime::now();
        // The user may lack permission to list pods.
        if with_pods && let Some(nodes) = kubectl.measuring_nodes().or_log("cannot list the agents")
        {
            unknown.extend(nodes.into_iter().filter(|node| {
                selected
                    .as_ref()
                    .is_none_or(|selected| selected.contains(node))
                    && measurements.iter().all(|row| row.node() != node.as_str())
            }));
        }
        Ok(ClusterSnapshot {
            measurements,
            unknown,
            at,
        })
    }

    pub(in super::super) fn measure(
        &self,
        csv: Option<&Path>,
        recorder: &Recorder,
        json: &JsonReportArgs,
        out: &mut dyn Write,
    ) -> anyhow::Result<ExitCode> {
        let mut recorder = ClusterRecorder::new(recorder);
        let snapshot = self.snapshot(&self.kubectl()?, true).inspect_err(|_| {
            if let Some(recorder) = &mut recorder {
                recorder.record_gap(SystemTime::now());
            }
        })?;
        if let Some(recorder) = &mut recorder
            && recorder.record(&snapshot.measurements, &snapshot.unknown, snapshot.at)? == 0
        {
            output::eprint_events([Message::note(
                "nothing was appended, as the agents have no new results",
            )]);
        }
        let found = snapshot.latencies();
        let mut text = json.text(out);
        write!(text, "{}", table(&found.rounds))?;
        writeln!(text, "{}", summary(&found))?;
        text.flush()?;
        drop(text);
        json.write(|| to_json(formats::LATENCIES, document(&found)))?;
        if let Some(file) = csv {
            write_matrix(file, &found)?;
        }
        Ok(exit_code(&found))
    }

    /// With `--append`, records a gap and waits while the API server is down. Other errors are left
    /// to the next request.
    pub(in super::super) fn wait_out_outage(
        &self,
        pause: Duration,
        recorder: &Recorder,
    ) -> anyhow::Result<()> {
        let Some(mut recorder) = ClusterRecorder::new(recorder) else {
            return Ok(());
        };
        let kubectl = self.kubectl()?;
        if let Err(error) = kubectl.measuring_nodes()
            && error.is_outage()
        {
            output::eprint_events([Message::note(format!(
                "cannot read the cluster; retrying: {error}"
            ))]);
            recorder.record_gap(SystemTime::now());
            while kubectl
                .measuring_nodes()
                .is_err_and(|error| error.is_outage())
            {
                std::thread::sleep(pause);
            }
        }
        Ok(())
    }

    /// Runs `longhaul watch --kube` in a cluster without a testbed: prints the latencies whenever
    /// they change, until `rounds` results were printed. A failure counts as a result, and is
    /// fatal only as the first or the last one.
    pub(in super::super) fn watch(
        &self,
        pause: Duration,
        rounds: Option<u32>,
        recorder: &Recorder,
        json: &JsonOutputArgs,
        out: &mut dyn Write,
    ) -> anyhow::Result<ExitCode> {
        let mut kubectl = self.kubectl()?;
        let chosen_timeout = kubectl.timeout;
        let mut recorder = ClusterRecorder::new(recorder);
        let mut last = None;
        let mut last_error = None;
        let mut results = 0_u64;
        loop {
            let is_last = rounds.is_some_and(|rounds| results + 1 >= u64::from(rounds));
            let started = Instant::now();
            let args = self.clone();
            let snapshot = kubectl.hedged(pause, move |kubectl| args.snapshot(kubectl, false));
            // A hanging request is soon given up, but a slow server gets ever more time.
            kubectl.timeout =
                chosen_timeout.or(Some((started.elapsed() * 2).clamp(MIN_TIMEOUT, TIMEOUT)));
            match snapshot {
                Ok(snapshot) => {
                    output::eprint_events(
                        last_error
                            .take()
                            .map(|_| Message::note("the cluster can be read again")),
                    );
                    if let Some(recorder) = &mut recorder
                        && let Err(error) =
                            recorder.record(&snapshot.measurements, &snapshot.unknown, snapshot.at)
                    {
                        if is_last {
                            return Err(error);
                        }
                        // A full disk may get room again.
                        output::eprint_events([Message::warning(error)]);
                    }
                    let found = snapshot.latencies();
                    if last.as_ref() != Some(&found) {
                        print_round(&found, json, out)?;
                        if is_last {
                            return Ok(exit_code(&found));
                        }
                        results += 1;
                        last = Some(found);
                    }
                }
                Err(error) => {
                    if let Some(recorder) = &mut recorder {
                        recorder.record_gap(SystemTime::now());
                    }
                    if results == 0 || is_last {
                        return Err(error.into());
                    }
                    let note = Some(Message::note(format!(
                        "cannot read the cluster; retrying: {error}"
                    )));
                    if last_error != note {
                        output::eprint_events(note.clone());
                        last_error = note;
                    }
                    results += 1;
                }
            }
            let due = SystemTime::now() + pause;
            std::thread::sleep(pause);
            if let Some(recorder) = &mut recorder {
                recorder.record_suspension(due);
            }
        }
    }
}

fn print_round(
    found: &ClusterLatencies,
    json: &JsonOutputArgs,
    out: &mut dyn Write,
) -> anyhow::Result<()> {
    if !json.write_line_instead_of_text(out, || {
        formats::line(formats::LATENCIES, document(found)) + "\n"
    })? {
        writeln!(out, "{}{}\n", table(&found.rounds), summary(found))?;
    }
    Ok(out.flush()?)
}

fn write_matrix(file: &Path, found: &ClusterLatencies) -> anyhow::Result<()> {
    let matrix = measured_matrix(found)
        .context("cannot write a matrix: no pair of nodes has been measured in both directions")?;
    let left_out: Vec<String> = found
        .matrix
        .iter()
        .flat_map(DelayMatrix::names)
        .filter(|name| !matrix.names().contains(name))
        .map(ToString::to_string)
        .chain(found.missing.iter().cloned())
        .collect();
    if !left_out.is_empty() {
        output::eprint_events([Message::note(format!(
            "the matrix leaves out {}, as some paths have no measured delay",
            left_out.join(", ")
        ))]);
    }
    storage::write(file, to_csv(&matrix, CsvOptions::default()))?;
    Ok(())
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
