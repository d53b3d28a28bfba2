//! Prints the results of `longhaul load`, and whether they meet the requirements.

use std::io::Write;
use std::process::ExitCode;

use hyper::StatusCode;

use super::LoadArgs;
use crate::cli::exit_codes::yes_or_no;
use crate::cli::output_formatting::table;
use longhaul_core::sanitize::OneLine;
use longhaul_dataplane::workload::load::{LoadSummary, RequestKindStats};

fn milliseconds(ms: f64) -> String {
    format!("{ms:.3} ms")
}

pub(super) fn print(
    summary: &LoadSummary,
    args: &LoadArgs,
    out: &mut dyn Write,
) -> anyhow::Result<()> {
    let endings: Vec<String> = summary
        .endings
        .iter()
        .map(|(name, count)| format!("{count} {name}"))
        .collect();
    writeln!(out, "{} requests: {}", summary.requests, endings.join(", "))?;
    for (status, count) in &summary.statuses {
        if !(200..300).contains(status) {
            let known = StatusCode::from_u16(*status).ok();
            let reason = known
                .and_then(|status| status.canonical_reason())
                .unwrap_or_default();
            writeln!(out, "{count} × status {status} {reason}")?;
        }
    }
    let good = summary.good * 100.0;
    writeln!(out, "{good:.2} % good (2xx within {})", args.within)?;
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
    for (what, count) in summary.failures.iter().take(5) {
        writeln!(out, "{count} × {}", OneLine(what))?;
    }
    Ok(())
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

pub(super) fn judge(
    summary: &LoadSummary,
    args: &LoadArgs,
    out: &mut dyn Write,
) -> anyhow::Result<ExitCode> {
    let mut passed = true;
    let late = summary.lateness.map_or(0.0, |lateness| lateness.p99_ms);
    let unsent = summary.endings.get("not sent").copied().unwrap_or(0);
    if late > args.lateness.as_millis_f64() || unsent > 0 {
        let bound = args.lateness;
        writeln!(
            out,
            "the schedule was NOT kept: requests were sent {late:.3} ms late at p99 (limit \
             {bound}), {unsent} not sent"
        )?;
        passed = false;
    }
    let windows = summary
        .clients
        .iter()
        .map(|client| client.quality.worst_window);
    if let Some(worst) = windows.reduce(f64::min) {
        let window = args.window;
        let good = worst * 100.0;
        writeln!(out, "worst {window} window of any client: {good:.2} % good")?;
    }
    if let Some(share) = args.at_least {
        let all = summary.clients.len();
        let percent = share * 100.0;
        let good = summary
            .clients
            .iter()
            .filter(|client| client.quality.share >= share)
            .count();
        writeln!(
            out,
            "{good} of {all} clients had at least {percent:.1} % good requests"
        )?;
        passed &= good == all;
    }
    Ok(yes_or_no(passed))
}
