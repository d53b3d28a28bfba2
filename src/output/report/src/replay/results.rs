//! Formats the measured delays and verdicts of a replay as CSV, text and JSON.

use std::collections::BTreeSet;
use std::fmt::Write;

use serde_json::{Value, json};

use super::SwitchSummary;
use super::judge::{LabelledProbe, StepResult};
use crate::number_format::{counted, number, thousands};
use crate::path_tables::{align, empty_table};
use crate::result_files::{DelayErrorStatistics, csv_field, sample_fields};
use longhaul_core::message::Message;
use longhaul_core::topology::NodeName;
use longhaul_measure::{Evidence, Verdict};
use longhaul_network::timeline::{Timeline, write_moment};

/// Formats the samples as CSV. The columns are those of `verify`'s `samples.csv`, then the number
/// of the last step switch (0 before the first), the step, and two flags (1 or 0): whether the
/// probe overlapped a delay change, and whether it was overtaken.
pub fn samples_csv(names: &[NodeName], labelled: &[LabelledProbe]) -> String {
    let names: Vec<String> = names.iter().map(|name| csv_field(name.as_str())).collect();
    let mut text = String::from(
        "from,to,seq,sent_unix_ns,one_way_ms,rtt_ms,switch,step,straddles,overtaken\n",
    );
    for probe in labelled {
        let sample = sample_fields(&names, &probe.sample);
        let step = probe
            .step
            .map_or(String::new(), |step| (step + 1).to_string());
        let flags = [probe.straddles, probe.overtaken].map(u8::from);
        // Writing to a string cannot fail.
        let _ = writeln!(
            text,
            "{sample},{},{step},{},{}",
            probe.number, flags[0], flags[1]
        );
    }
    text
}

/// Formats a table of measured versus intended delays, with one row per executed step.
pub fn results_table(
    timeline: &Timeline,
    summaries: &[SwitchSummary],
    results: &[StepResult],
    max_rows: usize,
) -> String {
    let mut table = empty_table();
    table.set_header([
        "switch",
        "at",
        "name",
        "paths\npassed",
        "error\np50 µs",
        "error\np99 µs",
        "lost\n/sent",
        "during\nswitch",
        "over-\ntaken",
        "verdict",
    ]);
    for result in results.iter().take(max_rows) {
        let at = summaries
            .iter()
            .find(|summary| summary.number == result.number);
        let step = timeline.steps().get(result.step);
        let error = result.comparison.error;
        let [p50, p99] = [error.map(|error| error.p50), error.map(|error| error.p99)].map(|span| {
            span.map_or("-".to_owned(), |span| {
                number(span.as_nanos() as f64 / 1_000.0, 0, false)
            })
        });
        table.add_row([
            result.number.to_string(),
            at.map_or(String::new(), |summary| {
                format!("+{}", write_moment(summary.at))
            }),
            step.map_or(String::new(), |step| step.name.clone()),
            format!("{}/{}", result.within, result.judged),
            p50,
            p99,
            format!("{}/{}", result.comparison.lost, result.comparison.sent),
            result.straddling.to_string(),
            result.overtaken.to_string(),
            verdict_word(result.verdict()).to_owned(),
        ]);
    }
    align(&mut table, |column| [0, 3, 4, 5, 6, 7, 8].contains(&column));
    let mut text = table.trim_fmt() + "\n";
    if results.len() > max_rows {
        let _ = writeln!(
            text,
            "and {} more",
            counted(results.len() - max_rows, "row")
        );
    }
    text
}

fn verdict_word(verdict: Option<Verdict>) -> &'static str {
    match verdict {
        Some(Verdict::Pass) => "PASS",
        Some(Verdict::Fail) => "FAIL",
        Some(Verdict::NotMeasured) | None => "not judged",
    }
}

/// Returns summary lines and the overall verdict. A replay passes if no executed step failed or
/// counts as not measured, no node is missing, and every path got a verdict at least once.
pub fn results_messages(
    results: &[StepResult],
    labelled: &[LabelledProbe],
) -> (Vec<Message>, Verdict) {
    let [passed, failed, unmeasured] =
        [Verdict::Pass, Verdict::Fail, Verdict::NotMeasured].map(|verdict| {
            results
                .iter()
                .filter(|result| result.verdict() == Some(verdict))
                .count()
        });
    let judged = passed + failed;
    let whole = results
        .iter()
        .all(|result| result.comparison.missing.is_empty());
    let unjudged = paths_without_verdict(results);
    let evidence = Evidence {
        passed,
        failed: failed + usize::from(!whole),
        unjudged: unmeasured + unjudged,
    };
    let verdict = evidence.verdict();
    let word = match verdict {
        Verdict::Fail => "FAIL",
        Verdict::NotMeasured => "NOT MEASURED",
        Verdict::Pass => "PASS",
    };
    let mut lines = vec![Message::verdict(format!(
        "{word}: {passed} of {judged} judged switches within tolerance; {} sent",
        counted(labelled.len(), "probe"),
    ))];
    if unmeasured > 0 {
        let paths: usize = results.iter().map(|result| result.unmeasured).sum();
        lines.push(Message::failure(format!(
            "not measured after {} of {} switches ({} in total): this machine is too busy, or too \
             few probes arrived",
            thousands(unmeasured),
            thousands(results.len()),
            counted(paths, "path"),
        )));
    } else if unjudged > 0 {
        lines.push(Message::failure(format!(
            "not judged: {} had only probes that overlapped a step change; use longer steps or a shorter --interval",
            counted(unjudged, "path")
        )));
    }
    let overtaken: Vec<_> = labelled.iter().filter(|probe| probe.overtaken).collect();
    if !overtaken.is_empty() {
        let paths = overtaken
            .iter()
            .map(|probe| (probe.sample.from, probe.sample.to));
        let were = if overtaken.len() == 1 { "was" } else { "were" };
        lines.push(
            Message::note(format!(
                "{} {were} overtaken by later probes on {}, {} of them around a step change",
                counted(overtaken.len(), "probe"),
                counted(paths.collect::<BTreeSet<_>>().len(), "path"),
                thousands(overtaken.iter().filter(|probe| probe.straddles).count())
            ))
            .into_context(),
        );
    }
    let unjudged: usize = results
        .iter()
        .map(|result| {
            let all = result
                .comparison
                .paths
                .iter()
                .filter(|path| !result.comparison.lacks(path))
                .count();
            all - result.judged - result.unmeasured
        })
        .sum();
    if unjudged > 0 {
        lines.push(Message::warning(format!(
            "in {unjudged} cases a path was not judged for a step, because no probe was \
             both sent and received during that step"
        )));
    }
    (lines, verdict)
}

/// Counts the paths that got no verdict in any step, excluding those of missing nodes.
fn paths_without_verdict(results: &[StepResult]) -> usize {
    let mut all = BTreeSet::new();
    let mut judged = BTreeSet::new();
    for comparison in results.iter().map(|result| &result.comparison) {
        for path in comparison
            .paths
            .iter()
            .filter(|path| !comparison.lacks(path))
        {
            all.insert((path.from, path.to));
            if path.verdict != Verdict::NotMeasured {
                judged.insert((path.from, path.to));
            }
        }
    }
    all.len() - judged.len()
}

/// Returns the results as a JSON array with one entry per executed step.
pub fn results_json(names: &[NodeName], results: &[StepResult]) -> Value {
    results
        .iter()
        .map(|result| {
            let comparison = &result.comparison;
            let paths = comparison
                .paths
                .iter()
                .filter(|path| path.sent > 0)
                .map(|path| {
                    json!({
                        "from": names.get(path.from), "to": names.get(path.to),
                        "intended_ms": path.intended.as_millis_f64(),
                        "p50_ms": path.one_way.map(|one_way| one_way.p50.as_millis_f64()),
                        "intended_rtt_ms": path.intended_rtt.as_millis_f64(),
                        "rtt_p50_ms": path.rtt.map(|rtt| rtt.p50.as_millis_f64()),
                        "sent": path.sent, "lost": path.lost, "verdict": path.verdict,
                    })
                });
            json!({
                "switch": result.number, "step": result.step + 1, "verdict": result.verdict(),
                "error_ms": comparison.error.map(DelayErrorStatistics::from), "basis": comparison.basis,
                "sent": comparison.sent, "lost": comparison.lost, "straddling": result.straddling,
                "overtaken": result.overtaken, "paths": paths.collect::<Vec<_>>(),
            })
        })
        .collect()
}
