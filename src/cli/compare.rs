//! `longhaul compare`: reports the paired differences between the results of two runs.

use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Args, ValueEnum};
use serde_json::json;

use super::json_option::JsonOutputArgs;
use super::output_formatting::{self, json_instead};
use super::overwrite_protection::write_picture;
use longhaul_core::formats;
use longhaul_core::sanitize::OneLine;
use longhaul_experiment::report::run_comparison::{
    ChangeVerdict, RegressionTolerance, RunComparison, compare,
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
    let [regressions, missing] =
        [ChangeVerdict::Regression, ChangeVerdict::Missing].map(|change| {
            comparison
                .rows
                .iter()
                .filter(|row| row.change == change)
                .count()
        });
    if !json_instead(&args.json, out, formats::COMPARISON, || json!(comparison))? {
        writeln!(
            out,
            "{}\n\nafter − before: the mean difference between the runs, with its 95 % confidence \
             interval",
            table(&comparison)
        )?;
        for note in &comparison.notes {
            writeln!(out, "note: {note}")?;
        }
        if args.tolerance.is_some() {
            let rows = comparison.rows.len();
            let incomparable = match comparison.incomparable() {
                0 => String::new(),
                count => format!("; not comparable: {count}"),
            };
            writeln!(
                out,
                "comparisons: {rows}; regressions: {regressions}; with missing values: {missing}; \
                 needing more repetitions for a verdict: {}{incomparable}",
                comparison.undecided()
            )?;
        }
    }
    if let Some(file) = &args.plot {
        write_picture(file, &comparison.svg(), 2.0)?;
    }

    if args.tolerance.is_none() {
        return Ok(ExitCode::SUCCESS);
    }
    if regressions + missing > 0 {
        return Ok(ExitCode::from(1));
    }
    comparison.require_verdicts(&args.metric)?;
    Ok(ExitCode::SUCCESS)
}

fn table(comparison: &RunComparison) -> String {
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
    for row in &comparison.rows {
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
    table.trim_fmt()
}
