//! `longhaul history`: checks saved histories without a plan.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{Read, Write};
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Context, ensure};
use clap::Args;
use serde_json::json;

use super::json_option::JsonOutputArgs;
use super::output_formatting::json_instead;
use longhaul_console::output;
use longhaul_core::message::Message;
use longhaul_core::remedy;
use longhaul_core::text_decoding::decode;
use longhaul_core::{formats, storage};
use longhaul_experiment::report::history_picture;
use longhaul_experiment::result_table::ResultTable;
use longhaul_experiment_kinds::programs::history::{
    ConsistencyCheck, History, InvalidHistory, MAX_BYTES,
};

/// Check the operations that clients have recorded.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  longhaul history history.jsonl
  longhaul history history.jsonl --check noLostWrites --output checked

Exit code: 0 passed, 1 failed, 2 undecided or an input error. A history fails the check
`recovery` if it ends in an outage, and `completeness` if it has nothing to check or lacks a final
read.")]
pub(super) struct HistoryArgs {
    /// Files with one operation on each line, as JSON, or Jepsen's history.edn; they are checked
    /// together
    #[arg(required = true, value_name = "FILE")]
    files: Vec<PathBuf>,
    /// Check to apply; may be given twice [default: linearizable for registers, noLostWrites for
    /// sets]
    #[arg(long, value_name = "NAME", value_parser = ["linearizable", "noLostWrites"])]
    check: Vec<String>,
    /// New directory for the marked operations, as operations.csv and operations.svg
    #[arg(long, short, value_name = "DIR")]
    output: Option<PathBuf>,
    #[command(flatten)]
    json: JsonOutputArgs,
}

const EXAMPLE_LINE: &str = r#"{"op":"write","value":1,"start":0,"end":1,"outcome":"ok"}"#;

/// Adds an example to an error in the first line, which suggests a file of another format.
fn with_example(error: &InvalidHistory) -> String {
    match error {
        InvalidHistory::Line(error) if error.suggests_other_format() => {
            format!("{error}; write one JSON object per line, such as {EXAMPLE_LINE}")
        }
        _ => error.to_string(),
    }
}

fn read(files: &[PathBuf]) -> anyhow::Result<History> {
    let mut history = History::default();
    let mut left = MAX_BYTES;
    let mut seen = BTreeSet::new();
    for file in files {
        let name = file.display().to_string();
        ensure!(
            seen.insert(file.canonicalize().unwrap_or_else(|_| file.clone())),
            "{name} is given twice, which would double its operations; name it once"
        );
        ensure!(
            name != "check" || file.exists(),
            "`history` has no subcommands; leave out `check`, as in `longhaul history FILE`"
        );
        let mut bytes = Vec::new();
        File::open(file)
            .and_then(|file| file.take(left + 1).read_to_end(&mut bytes))
            .map_err(|error| remedy::reading(file, error))
            .with_context(|| format!("cannot read {name}"))?;
        left = left.checked_sub(bytes.len() as u64).with_context(|| {
            format!(
                "{name}: the histories may have at most {MAX_BYTES} bytes; check each key by itself"
            )
        })?;
        let text = decode(&bytes).with_context(|| name.clone())?;
        history
            .add(&text, &name, |node| Some(node.to_owned()))
            .map_err(|error| anyhow::anyhow!("{name}: {}", with_example(&error)))?;
    }
    Ok(history)
}

pub(super) fn run(args: &HistoryArgs, out: &mut dyn Write) -> anyhow::Result<ExitCode> {
    let history = read(&args.files)?;
    let mut checks = ConsistencyCheck::ALL.to_vec();
    checks.retain(|check| args.check.contains(&check.to_string()));
    if checks.is_empty() {
        checks = history.default_checks();
    }
    let names: Vec<_> = checks.iter().map(ToString::to_string).collect();
    let verdict = history.judge(&checks);
    let counts = history.counts();
    let (outcome, code, message) = match history.describe(&verdict) {
        None => (
            "passed",
            0,
            format!(
                "check {} passed\n  operations: {counts}",
                names.join(" and ")
            ),
        ),
        Some(message) if verdict.is_undecided() => ("undecided", 2, message),
        Some(message) => ("failed", 1, message),
    };
    if let Some(folder) = &args.output {
        storage::output_directory::make(folder)?;
        ensure!(
            storage::output_directory::is_empty(folder)?,
            "{} has files; name a new folder",
            folder.display()
        );
        let rows = history.rows(&verdict);
        storage::write(
            &folder.join("operations.csv"),
            ResultTable::from_rows(rows.clone()).to_csv(),
        )?;
        storage::write(
            &folder.join("operations.svg"),
            history_picture(&message, rows),
        )?;
    }
    let notes = history.caveats(&checks);
    if !json_instead(&args.json, out, formats::HISTORY, || {
        let operations =
            json!({ "ok": counts.ok, "failed": counts.failed, "unknown": counts.unknown });
        json!({ "outcome": outcome, "checks": names, "message": message, "operations": operations, "notes": notes })
    })? {
        let checked = names.join(" and ");
        let mut messages: Vec<_> = notes.iter().map(Message::warning).collect();
        messages.extend(
            args.output
                .iter()
                .flat_map(|folder| storage::output_directory::pointers(folder, None)),
        );
        if code != 0 {
            messages.push(Message::failure(message));
        }
        messages.push(Message::verdict(match code {
            0 => format!("PASS: check {checked} passed; operations: {counts}"),
            1 => match verdict.failed_precondition() {
                Some(name) => format!(
                    "FAIL: the history does not pass {name}, but shows no violation of {checked}"
                ),
                None => format!("FAIL: the history does not pass {checked}"),
            },
            _ => format!("NOT JUDGED: it is undecided whether the history passes {checked}"),
        }));
        output::summarize(out, code == 0, messages)?;
    }
    Ok(ExitCode::from(code))
}
