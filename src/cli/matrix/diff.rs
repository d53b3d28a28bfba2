//! `longhaul matrix diff`: compares two matrices of the same nodes path by path.

use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::Args;
use serde_json::json;

use super::SplitRtt;
use crate::cli::exit_codes::yes_or_no;
use crate::cli::json_option::JsonOutputArgs;
use crate::cli::output_formatting::json_instead;
use longhaul_core::formats;
use longhaul_core::sanitize::OneLine;
use longhaul_core::units::Span;
use longhaul_matrix::DelayMatrix;
use longhaul_matrix::compare::{Difference, PathDifference};
use longhaul_network::intended::{
    ChangedSetting, IntendedNetwork, Mtu, NetworkChanges, NetworkState,
};

/// Maximum number of paths listed unless `--all` is given.
const LISTED: usize = 10;

/// The MTU of a network that states none.
const DEFAULT_MTU: u32 = 1_500;

/// Compare two matrices path by path
#[derive(Debug, Clone, Args)]
#[command(after_help = "\
Examples:
  longhaul matrix diff net.csv heavy.csv --tolerance 1ms
  longhaul matrix diff net.csv heavy.csv --all
  longhaul matrix diff net.csv heavy.csv --json

Nodes are matched by name, whatever their order; a matrix without names is matched by position.
Exit code: 0 no path differs by more than the tolerance, 1 some do, or other impairments differ, 2 invalid input.")]
pub(super) struct DiffArgs {
    /// First matrix, or - for standard input
    #[arg(value_name = "FIRST")]
    first: PathBuf,
    /// Second matrix, or - for standard input
    #[arg(value_name = "SECOND")]
    second: PathBuf,
    #[command(flatten)]
    split: SplitRtt,
    /// Allowed difference per path
    #[arg(long, value_name = "DURATION", default_value = "0ms")]
    tolerance: Span,
    /// List all paths that are out of tolerance, not only the first ten
    #[arg(long)]
    all: bool,
    #[command(flatten)]
    json: JsonOutputArgs,
}

pub(super) fn run(args: &DiffArgs, out: &mut dyn Write) -> anyhow::Result<ExitCode> {
    if args.first == args.second && args.first.as_os_str() == "-" {
        anyhow::bail!("only one of the two matrices can come from standard input");
    }
    let [first, second] = args.split.comparable(&args.first, &args.second)?;
    args.split.check_used()?;
    let difference = Difference::between(first.matrix(), second.matrix())?;
    let mtu = |network: &IntendedNetwork| network.mtu().map_or(DEFAULT_MTU, Mtu::bytes);
    let settings = [
        ("mtu", mtu(&first) == mtu(&second)),
        ("tcp", first.tcp() == second.tcp()),
    ];
    let mut others = other_changes(&first, second)?;
    for (name, _) in settings.into_iter().filter(|(_, is_equal)| !is_equal) {
        others.replaced.push(ChangedSetting::new(name.to_owned()));
    }
    let first = first.matrix();
    let beyond = difference.beyond(args.tolerance);
    if !json_instead(&args.json, out, formats::MATRIX_DIFF, || {
        let mut document = document(first, &difference, args.tolerance, beyond.len());
        if !others.is_empty() {
            document["changes"] = json!(others);
        }
        document
    })? {
        let listed = if args.all { beyond.len() } else { LISTED };
        out.write_all(text(first, &difference, args.tolerance, &beyond, listed).as_bytes())?;
        let headings = ["only in the first", "that differ", "only in the second"];
        for (heading, list) in headings.into_iter().zip(others.lists()) {
            if let Some(list) = list {
                writeln!(out, "impairments {heading}: {}", OneLine(list))?;
            }
        }
    }
    Ok(yes_or_no(beyond.is_empty() && others.is_empty()))
}

/// Compares everything but the delays of two networks with the same nodes.
fn other_changes(
    first: &IntendedNetwork,
    second: IntendedNetwork,
) -> anyhow::Result<NetworkChanges> {
    if first.beyond_delay().or(second.beyond_delay()).is_none() {
        return Ok(NetworkChanges::default());
    }
    let known = second.matrix().names();
    let names = first.matrix().names().iter();
    let order: Option<Vec<_>> = names
        .map(|name| known.iter().position(|own| own == name))
        .collect();
    let second = match order {
        Some(order) => second.in_order(&order)?,
        None => second,
    };
    let [first, second] = [first, &second].map(|network| NetworkState::from(network.to_network()));
    Ok(NetworkChanges::between(&first, &second).without_delays())
}

fn path_line(matrix: &DelayMatrix, path: &PathDifference) -> String {
    let [from, to] = [path.from, path.to].map(|node| &matrix.names()[node]);
    let left = path.left;
    let right = path.right;
    let difference = path.difference();
    let is_less = difference.as_nanos() < 0;
    let sign = if is_less { "−" } else { "+" };
    let by = difference.magnitude();
    format!("  {from} → {to}: {left} and {right}, {sign}{by}\n")
}

fn text(
    matrix: &DelayMatrix,
    diff: &Difference,
    tolerance: Span,
    beyond: &[PathDifference],
    listed: usize,
) -> String {
    let sum = format!(
        "{} paths: difference max {}, mean {}, rmse {}\n",
        diff.paths.len(),
        diff.max,
        rounded(diff.mean_absolute),
        rounded(diff.root_mean_square)
    );
    let judged = match beyond.len() {
        0 => format!("no path differs by more than {tolerance}\n"),
        count => format!("{count} of them differ by more than {tolerance}:\n"),
    };
    let more = beyond.len().saturating_sub(listed);
    let rest = (more > 0).then(|| format!("  … and {more} more (--all lists them)\n"));
    let lines = beyond
        .iter()
        .take(listed)
        .map(|path| path_line(matrix, path));
    [sum, judged].into_iter().chain(lines).chain(rest).collect()
}

/// Rounds to whole microseconds; further digits of a mean are meaningless.
fn rounded(span: Span) -> Span {
    Span::from_micros((span.as_nanos() + 500) / 1_000)
}

fn document(
    matrix: &DelayMatrix,
    diff: &Difference,
    tolerance: Span,
    beyond: usize,
) -> serde_json::Value {
    let paths: Vec<_> = diff
        .paths
        .iter()
        .map(|path| {
            json!({
                "from": matrix.names()[path.from].as_str(),
                "to": matrix.names()[path.to].as_str(),
                "first_ms": path.left.as_millis_f64(),
                "second_ms": path.right.as_millis_f64(),
                "difference_ms": path.difference().as_millis_f64(),
            })
        })
        .collect();
    json!({
        "paths": paths,
        "summary": {
            "max_ms": diff.max.as_millis_f64(),
            "mean_ms": diff.mean_absolute.as_millis_f64(),
            "rmse_ms": diff.root_mean_square.as_millis_f64(),
            "tolerance_ms": tolerance.as_millis_f64(),
            "beyond": beyond,
        },
    })
}
