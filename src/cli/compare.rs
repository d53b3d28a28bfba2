//! `longhaul compare`: reports the paired differences between the results of two runs.

use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Args, ValueEnum};
use serde_json::json;

use super::exit_codes::yes_or_no;
use super::json_option::JsonOutputArgs;
use super::output_formatting::{self, json_instead};
use super::overwrite_protection::write_picture;
use longhaul_console::output;
use longhaul_core::formats;
use longhaul_core::message::{Message, Role};
use longhaul_core::sanitize::OneLine;
use longhaul_experiment::report::run_comparison::{
    ChangeVerdict, MetricComparison, RegressionTolerance, RunComparison, compare,
};
use longhaul_report::statistics::DistributionAssumption;

/// Compare two runs trial by trial, and find regressions.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  longhaul run plan.yaml --output runs/before
  longhaul run plan.yaml --output runs/after
  longhaul compare runs/before runs/after --plot changes.pdf
  longhaul compare runs/before runs/after --metric p99 --tolerance 5%

Trials with the same strategy, topology, swept values and repetition form a pair. Each difference is
shown with its 95 % confidence interval. A change is a regression if its whole interval is worse
than --tolerance and it remains significant after correcting for multiple comparisons.
Exit code: 0 no regression, 1 a regression or missing values (only with --tolerance), 2 the runs
cannot be compared, or --tolerance could judge no row, or no row of a --metric.")]
pub(super) struct CompareArgs {
    /// Directory of the earlier run
    before: PathBuf,
    /// Directory of the later run
    after: PathBuf,
    /// Metric to compare; may be given several times [default: all]
    #[arg(long, value_name = "NAME")]
    metric: Vec<String>,
    /// Largest acceptable regression: a percentage of the earlier mean, such as 5%, or an amount,
    /// such as 2ms
    #[arg(long, value_name = "TOLERANCE")]
    tolerance: Option<RegressionTolerance>,
    /// Narrow the confidence intervals by assuming normally distributed or deterministic results
    #[arg(long, value_name = "ASSUMPTION")]
    assume: Option<DistributionAssumptionArg>,
    /// Plot the changes to this SVG, PNG or PDF file
    #[arg(long, value_name = "FILE")]
    plot: Option<PathBuf>,
    #[command(flatten)]
    json: JsonOutputArgs,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum DistributionAssumptionArg {
    Normal,
    Deterministic,
}

pub(super) fn run(args: &CompareArgs, out: &mut dyn Write) -> anyhow::Result<ExitCode> {
    anyhow::ensure!(
        !(args.before.is_file() && args.after.is_file()),
        "`compare` takes two run directories; to compare matrices, use `longhaul matrix diff`"
    );
    let comparison = compare(
        &args.before,
        &args.after,
        &args.metric,
        args.tolerance.as_ref(),
        args.assume.map(|assume| match assume {
            DistributionAssumptionArg::Normal => DistributionAssumption::Normal,
            DistributionAssumptionArg::Deterministic => DistributionAssumption::Deterministic,
        }),
    )?;
    output::eprint(comparison.warnings.iter().map(Message::warning));
    let has_failed = args.tolerance.is_some()
        && count(&comparison, ChangeVerdict::Regression)
            + count(&comparison, ChangeVerdict::Missing)
            > 0;
    let judged = match args.tolerance {
        Some(_) if !has_failed => comparison.require_verdicts(&args.metric),
        _ => Ok(()),
    };

    if !json_instead(&args.json, out, formats::COMPARISON, || json!(comparison))? {
        let label = match args.tolerance {
            Some(_) if has_failed => "FAIL: ",
            Some(_) if judged.is_ok() && comparison.undecided() + comparison.incomparable() > 0 => {
                "PASS where judged: "
            }
            Some(_) if judged.is_ok() => "PASS: ",
            _ => "",
        };
        let mut messages = findings(&comparison, !args.metric.is_empty() || output::is_verbose());
        messages.push(Message::verdict(format!("{label}{}", totals(&comparison))));
        output::summarize(out, !has_failed && judged.is_ok(), messages)?;
    }
    if let Some(file) = &args.plot {
        write_picture(file, &comparison.svg(), 2.0)?;
    }

    judged?;
    Ok(yes_or_no(!has_failed))
}

fn count(comparison: &RunComparison, change: ChangeVerdict) -> usize {
    comparison
        .rows
        .iter()
        .filter(|row| row.change == change)
        .count()
}

/// Returns the table and the notes. Rows without a change are left out unless `shows_all` is set.
fn findings(comparison: &RunComparison, shows_all: bool) -> Vec<Message> {
    let rows: Vec<_> = comparison
        .rows
        .iter()
        .filter(|row| shows_all || row.change != ChangeVerdict::Same)
        .collect();
    let mut messages = Vec::new();
    if !rows.is_empty() {
        messages.push(Message::result(format!(
            "{}\n\nafter − before: the mean difference between the runs, with its 95 % confidence \
             interval",
            table(&rows)
        )));
    }
    messages.extend(comparison.notes.iter().map(|note| match note.role {
        Role::Warning => Message::warning(note),
        _ => Message::note(note),
    }));

    if let Some(names) = first_names(rows.iter().copied().filter(|row| row.is_suspect())) {
        messages.push(Message::warning(format!("the mean of {names} is beyond --tolerance, without a verdict; repeat both runs with more --repetitions")));
    }
    let failed = rows
        .iter()
        .copied()
        .filter(|row| row.change == ChangeVerdict::Regression);
    messages.extend(
        first_names(failed).map(|names| Message::failure(format!("beyond --tolerance: {names}"))),
    );
    messages
}

/// Names the first rows, and counts the others.
fn first_names<'a>(mut rows: impl Iterator<Item = &'a MetricComparison>) -> Option<String> {
    let first = rows.by_ref().take(2);
    let names: Vec<_> = first
        .map(|row| OneLine(format!("{} ({})", row.metric, row.case())).to_string())
        .collect();
    match rows.count() {
        _ if names.is_empty() => None,
        0 => Some(names.join(" and ")),
        more => Some(format!("{} and {more} more", names.join(", "))),
    }
}

/// Counts the rows by their outcome, as in `comparisons: 36; regressions: 1`.
fn totals(comparison: &RunComparison) -> String {
    let has_tolerance = comparison.rows.iter().any(|row| row.tolerance.is_some());
    let mut parts = vec![format!("comparisons: {}", comparison.rows.len())];
    let mut counts = vec![(
        "with missing values",
        count(comparison, ChangeVerdict::Missing),
    )];
    if has_tolerance {
        parts.push(format!(
            "regressions: {}",
            count(comparison, ChangeVerdict::Regression)
        ));
        counts.push((
            "needing more repetitions for a verdict",
            comparison.undecided(),
        ));
        counts.push(("not comparable", comparison.incomparable()));
    } else {
        for change in [
            ChangeVerdict::Better,
            ChangeVerdict::Same,
            ChangeVerdict::Worse,
            ChangeVerdict::Unclear,
        ] {
            counts.push((change.word(), count(comparison, change)));
        }
    }

    counts.retain(|(_, count)| *count > 0);
    parts.extend(
        counts
            .iter()
            .map(|(what, count)| format!("{what}: {count}")),
    );
    parts.join("; ")
}

fn table(rows: &[&MetricComparison]) -> String {
    let mut table = output_formatting::table([
        "METRIC",
        "CASE",
        "BEFORE",
        "AFTER",
        "DIFFERENCE",
        "PAIRS",
        "CHANGE",
        "REMARKS",
    ]);
    for row in rows {
        let [before, after, difference] = row.texts.clone();
        let [metric, case] = [&row.metric, &row.case()].map(|text| OneLine(text).to_string());
        table.add_row([
            metric,
            case,
            before,
            after,
            difference,
            row.pairs.to_string(),
            row.change.word().to_owned(),
            row.remarks(),
        ]);
    }
    output_formatting::fitted(table)
}
