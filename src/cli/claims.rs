//! `longhaul claims`: summarises on one page whether many runs support the claims (expected
//! results) stated in their plans.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Context, ensure};
use clap::Args;

use longhaul_console::output;
use longhaul_core::limited_reader;
use longhaul_core::message::Message;
use longhaul_core::remedy;
use longhaul_core::sanitize::shown_path;
use longhaul_core::storage;
use longhaul_experiment::claims_page::{JudgedRun, MARK, page_with_intro};
use longhaul_experiment::report;
use longhaul_experiment::run::RunDirectory;
use longhaul_formats::read_bytes;

/// Summarise which expected results (claims) held in several runs.
#[derive(Debug, Clone, Args)]
#[command(after_help = "\
Examples:
  longhaul run plan.yaml --output runs/one
  longhaul claims runs/*
  longhaul claims runs/* --output claims.md

A claim is an expected result that a plan states. The summary is a Markdown page. With --output, it
links each claim to its plan, if the plan is in a subdirectory next to the file.

Claims without an `id` are omitted, and claims without a `source` are listed in a separate table. An
existing file is replaced only if this command wrote it.
Exit code: 0 the page was written, even if claims fail; 2 a directory is not a run, or the page cannot be written.")]
pub(super) struct ClaimsArgs {
    /// Run directories
    #[arg(required = true, value_name = "RUN")]
    runs: Vec<PathBuf>,
    /// File to write the Markdown summary to [default: standard output]
    #[arg(long, short, value_name = "FILE")]
    output: Option<PathBuf>,
    /// Markdown file to insert at the top of the summary
    #[arg(long, value_name = "FILE")]
    intro: Option<PathBuf>,
}

pub(super) fn run(args: &ClaimsArgs, out: &mut dyn Write) -> anyhow::Result<ExitCode> {
    let intro = args
        .intro
        .as_deref()
        .map(read_bytes)
        .transpose()?
        .unwrap_or_default();
    let intro = String::from_utf8_lossy(&intro);
    let Some(file) = &args.output else {
        let (runs, _) = judge_runs(&args.runs, Path::new("."))?;
        out.write_all(page_with_intro(&runs, &intro).as_bytes())?;
        return Ok(ExitCode::SUCCESS);
    };
    check_replaceable(file)?;
    let folder = file
        .parent()
        .filter(|folder| !folder.as_os_str().is_empty());
    let (runs, changed) = judge_runs(&args.runs, folder.unwrap_or(Path::new(".")))?;
    storage::write(file, page_with_intro(&runs, &intro))?;
    for run in changed {
        let run = run.display();
        output::print(
            out,
            [Message::warning(format!(
                "no plan next to {} matches {run}: the plan was edited or overridden, or the \
             run is incomplete; run the plan again",
                file.display()
            ))],
        )?;
    }
    output::print(
        out,
        [Message::result(format!(
            "{}: summarised the claims of {} runs",
            file.display(),
            runs.len()
        ))],
    )?;
    Ok(ExitCode::SUCCESS)
}

/// Fails if `file` exists and is neither empty nor an earlier output of `longhaul claims`.
fn check_replaceable(file: &Path) -> anyhow::Result<()> {
    let content = match fs::read(file) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(()),
        content => content
            .map_err(|error| remedy::reading(file, error))
            .with_context(|| format!("cannot read {}", file.display()))?,
    };
    ensure!(
        content.trim_ascii().is_empty() || content.starts_with(MARK.as_bytes()),
        "--output would replace {}, which `longhaul claims` did not write; name another file",
        file.display()
    );
    Ok(())
}

/// Evaluates the claims of each run. Also returns the paths of runs that match no plan under
/// `folder`, are incomplete, or had overridden values.
fn judge_runs(paths: &[PathBuf], folder: &Path) -> anyhow::Result<(Vec<JudgedRun>, Vec<PathBuf>)> {
    let plans = plans(folder);
    let mut runs = Vec::new();
    let mut changed = Vec::new();
    for path in newest(paths)? {
        let (directory, description) = RunDirectory::for_reading(&path)?;
        let judged = report::judged(&directory, &description)?;
        let text = directory.plan_text()?;
        let is_complete = description.settings.is_empty()
            && directory.records()?.len() as u64 == description.planned();
        let plan = plans
            .iter()
            .find(|(_, other)| *other == text)
            .filter(|_| is_complete);
        let errors = directory.known_errors(&description);
        output::eprint(errors.warning(&shown_path(&path)).map(Message::warning));
        if plan.is_none() {
            changed.push(path);
        }
        runs.push(JudgedRun {
            name: description.name,
            file: plan.map(|(file, _)| file.clone()),
            claims: description.claims,
            judged,
            errors,
        });
    }
    Ok((runs, changed))
}

/// Returns the newest run of each plan. If at least one path is a run, folders of other kinds, such
/// as the output of `longhaul verify`, are skipped.
fn newest(paths: &[PathBuf]) -> anyhow::Result<Vec<PathBuf>> {
    let mut last: BTreeMap<String, (String, PathBuf)> = BTreeMap::new();
    let has_runs = paths.iter().any(|path| is_run(path));
    for path in paths.iter().filter(|path| !has_runs || is_run(path)) {
        let (directory, _) = RunDirectory::for_reading(path)?;
        let record: serde_json::Value = directory
            .text("run.json")
            .ok()
            .and_then(|text| longhaul_core::json::from_str(&text).ok())
            .unwrap_or_default();
        let started = record["started"].as_str().unwrap_or_default().to_owned();
        let plan = directory.plan_text()?;
        let known = last.get(&plan);
        if known.is_none_or(|(other, _)| *other < started) {
            last.insert(plan, (started, path.clone()));
        }
    }
    let newest: BTreeSet<PathBuf> = last.into_values().map(|(_, path)| path).collect();
    Ok(paths
        .iter()
        .filter(|path| newest.contains(*path))
        .cloned()
        .collect())
}

fn is_run(path: &Path) -> bool {
    path.join("plan.json").exists()
}

/// Returns the relative path and the text of each readable YAML file in the direct subfolders of
/// `folder`.
fn plans(folder: &Path) -> Vec<(String, String)> {
    sorted_entries(folder)
        .into_iter()
        .filter(|path| path.is_dir())
        .flat_map(|subfolder| sorted_entries(&subfolder))
        .filter(|file| {
            file.extension()
                .is_some_and(|extension| extension == "yaml")
        })
        .filter_map(|file| {
            let text = limited_reader::read(&file).ok()?;
            let name = file.strip_prefix(folder).unwrap_or(&file);
            Some((name.display().to_string(), text))
        })
        .collect()
}

fn sorted_entries(folder: &Path) -> Vec<PathBuf> {
    let mut paths: Vec<PathBuf> = fs::read_dir(folder)
        .into_iter()
        .flatten()
        .flatten()
        .map(|entry| entry.path())
        .collect();
    paths.sort();
    paths
}
