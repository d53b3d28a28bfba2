//! Prints the results of `longhaul load`, and whether they meet the requirements.

use std::fmt::{self, Write};
use std::io;
use std::process::ExitCode;

use hyper::StatusCode;

use super::LoadArgs;
use crate::cli::exit_codes::yes_or_no;
use crate::cli::output_formatting::table;
use longhaul_console::output;
use longhaul_core::message::Message;
use longhaul_core::sanitize::OneLine;
use longhaul_dataplane::workload::load::{LoadSummary, RequestKindStats};

fn milliseconds(ms: f64) -> String {
    format!("{ms:.3} ms")
}

/// Prints the results, and returns the exit code. `incomplete` says why the load ended early.
pub(super) fn print(
    summary: &LoadSummary,
    args: &LoadArgs,
    incomplete: Option<&str>,
    out: &mut dyn io::Write,
) -> anyhow::Result<ExitCode> {
    let mut text = String::new();
    write_results(summary, &mut text)?;
    let mut messages = vec![Message::result(text.trim_end())];
    let has_passed = judge(summary, args, &mut messages);
    messages.extend(failures(summary));

    let label = match args.at_least {
        _ if !has_kept_schedule(summary, args) => "FAIL: requests were not sent on time; ",
        _ if !has_success(summary) => "FAIL: no request succeeded; ",
        _ if !has_passed => "FAIL: not all clients reached --at-least; ",
        Some(_) if incomplete.is_none() && !summary.clients.is_empty() => "PASS: ",
        _ => "",
    };
    messages.extend(incomplete.map(Message::failure));
    messages.push(Message::verdict(format!(
        "{label}{:.2} % good (2xx within {})",
        summary.good * 100.0,
        args.within
    )));
    output::summarize(out, has_passed, messages)?;
    Ok(yes_or_no(has_passed))
}

fn write_results(summary: &LoadSummary, out: &mut String) -> fmt::Result {
    let endings: Vec<String> = summary
        .endings
        .iter()
        .map(|(name, count)| format!("{count} {name}"))
        .collect();
    writeln!(out, "{} requests: {}", summary.requests, endings.join(", "))?;
    let mut latencies = table(["", "P50", "P90", "P99", "P99.9", "MAX"]);
    for (name, quantiles) in [
        ("latency", summary.latency),
        ("processing time", summary.processing),
        ("network and other", summary.network),
        ("send lateness", summary.lateness),
    ] {
        if let Some(all) = quantiles {
            let values = [all.p50_ms, all.p90_ms, all.p99_ms, all.p999_ms, all.max_ms];
            let mut row = vec![name.to_owned()];
            row.extend(values.map(milliseconds));
            latencies.add_row(row);
        }
    }
    writeln!(out, "{}", latencies.trim_fmt())?;
    if !summary.kinds.is_empty() {
        writeln!(out, "{}", kinds(&summary.kinds).trim_fmt())?;
    }
    if summary.instances.len() > 1 {
        let mut instances = table(["INSTANCE", "REQUESTS", "SHARE", "P90 PROCESSING"]);
        for entry in &summary.instances {
            let p90 = entry
                .processing
                .map(|quantiles| milliseconds(quantiles.p90_ms));
            instances.add_row([
                OneLine(&entry.instance).to_string(),
                entry.requests.to_string(),
                format!("{:.1} %", entry.share * 100.0),
                p90.unwrap_or_else(|| "-".to_owned()),
            ]);
        }
        writeln!(out, "{}", instances.trim_fmt())?;
    }
    Ok(())
}

/// Counts the unsuccessful requests by their cause.
fn failures(summary: &LoadSummary) -> Vec<Message> {
    let mut lines = Vec::new();
    for (status, count) in &summary.statuses {
        if !(200..300).contains(status) {
            let known = StatusCode::from_u16(*status).ok();
            let reason = known
                .and_then(|status| status.canonical_reason())
                .unwrap_or_default();
            lines.push(format!("{count} × status {status} {reason}"));
        }
    }

    for (what, count) in summary.failures.iter().take(5) {
        lines.push(format!("{count} × {}", OneLine(what)));
    }
    lines.into_iter().map(Message::failure).collect()
}

fn kinds(figures: &[RequestKindStats]) -> comfy_table::Table {
    let mut table = table(["REQUEST", "REQUESTS", "GOOD", "MEAN", "P50", "P95", "P99"]);
    for entry in figures {
        let mut row = vec![
            OneLine(&entry.request).to_string(),
            entry.requests.to_string(),
            format!("{:.2} %", entry.good * 100.0),
        ];
        row.extend(match &entry.latency {
            Some(all) => [all.mean_ms, all.p50_ms, all.p95_ms, all.p99_ms].map(milliseconds),
            None => ["-"; 4].map(str::to_owned),
        });
        table.add_row(row);
    }
    table
}

/// Returns the 99th percentile of the lateness in milliseconds, and the number of unsent requests.
fn schedule_errors(summary: &LoadSummary) -> (f64, usize) {
    let late = summary.lateness.map_or(0.0, |lateness| lateness.p99_ms);
    (late, summary.endings.get("not sent").copied().unwrap_or(0))
}

fn has_kept_schedule(summary: &LoadSummary, args: &LoadArgs) -> bool {
    let (late, unsent) = schedule_errors(summary);
    late <= args.lateness.as_millis_f64() && unsent == 0
}

fn has_success(summary: &LoadSummary) -> bool {
    summary.statuses.range(200..300).next().is_some()
}

/// Adds a message for each requirement. Returns `true` if all are met.
fn judge(summary: &LoadSummary, args: &LoadArgs, messages: &mut Vec<Message>) -> bool {
    let mut passed = has_kept_schedule(summary, args);
    if !passed {
        let (late, unsent) = schedule_errors(summary);
        let bound = args.lateness;
        messages.push(Message::failure(format!(
            "the schedule was NOT kept: requests were sent {late:.3} ms late at p99 (limit \
             {bound}), {unsent} not sent; lower --request-rate"
        )));
    }
    let windows = summary
        .clients
        .iter()
        .map(|client| client.quality.worst_window);
    if let Some(worst) = windows.reduce(f64::min) {
        let window = args.window;
        let good = worst * 100.0;
        messages.push(Message::result(format!(
            "worst {window} window of any client: {good:.2} % good"
        )));
    }
    if let Some(share) = args.at_least {
        let all = summary.clients.len();
        let percent = share * 100.0;
        let good = summary
            .clients
            .iter()
            .filter(|client| client.quality.share >= share)
            .count();
        messages.push(Message::result(format!(
            "{good} of {all} clients had at least {percent:.1} % good requests"
        )));
        passed &= good == all;
    }
    passed && has_success(summary)
}
