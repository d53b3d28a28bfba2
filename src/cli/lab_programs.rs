//! The `programs:` of a lab file on the command line: their start, and `longhaul lab programs`.

use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::Args;

use super::json_option::JsonOutputArgs;
use super::lab_name_args::LabNameArgs;
use super::output_formatting::{self, json_instead};
use super::shared_args::{MatrixInputArgs, read_text};
use longhaul_console::output;
use longhaul_core::formats;
use longhaul_core::message::Message;
use longhaul_experiment_kinds::programs::lab_supervisor::{
    self, LabProgramsError, ProgramFileLifetime, ProgramsSection,
};
use longhaul_netns::program_control;
use longhaul_netns::program_control::{ProgramState, ProgramStatus};
use longhaul_network::intended::IntendedNetwork;

/// Number of lines of each log that are shown if the programs fail to start.
const LOG_LINES: usize = 20;

/// Reads the programs of the input file. Returns `None` if it has none.
pub(super) fn from_input(
    input: &MatrixInputArgs,
    network: &IntendedNetwork,
) -> anyhow::Result<Option<ProgramsSection>> {
    let Some(file) = input.impairment_file() else {
        return Ok(None);
    };
    let text = read_text(file)?;
    Ok(ProgramsSection::parse(file, text, input.stem(), network)?)
}

/// Starts the programs, and returns the folder of their logs. If they fail, prints the logs that
/// will not be kept.
pub(super) fn start(
    programs: &ProgramsSection,
    lab: &str,
    files: ProgramFileLifetime,
) -> anyhow::Result<PathBuf> {
    let started = programs.start(lab, files);
    if let Err(LabProgramsError::NotReadyTemporary { logs, .. }) = &started {
        print_log_tails(logs)?;
    }
    Ok(started?)
}

/// Prints the end of each log in a folder that is about to be removed.
fn print_log_tails(logs: &Path) -> io::Result<()> {
    for log in fs::read_dir(logs).into_iter().flatten().flatten() {
        let bytes = fs::read(log.path())?;
        let text = String::from_utf8_lossy(&bytes);
        for line in text
            .lines()
            .skip(text.lines().count().saturating_sub(LOG_LINES))
        {
            output::eprint([Message::failure(format!(
                "{} | {line}",
                log.file_name().display()
            ))]);
        }
    }
    Ok(())
}

/// Entry point of the supervisor, which starts the programs inside their lab and exits with the
/// lab.
pub(super) fn main() -> ExitCode {
    match lab_supervisor::enter().map_err(anyhow::Error::from) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            // The parent command reads this message, unless it has already exited.
            let _ = write!(io::stdout(), "{error:#}");
            ExitCode::from(2)
        }
    }
}

#[derive(Debug, Args)]
pub(super) struct ProgramsArgs {
    #[command(flatten)]
    lab: LabNameArgs,
    #[command(flatten)]
    json: JsonOutputArgs,
}

/// Returns a program as JSON, with the exit code in both spellings.
fn program_json(program: &ProgramStatus) -> serde_json::Value {
    let mut document = serde_json::json!(program);
    document["exit_code"] = program.exit_code.into();
    document
}

/// Runs `longhaul lab programs`.
pub(super) fn list(args: &ProgramsArgs, out: &mut dyn Write) -> anyhow::Result<ExitCode> {
    let lab = longhaul_netns::find_running(args.lab.name())?;
    let name = &lab.info().name;
    let programs = program_control::list(name)?;
    if json_instead(&args.json, out, formats::LAB_PROGRAMS, || {
        let programs: Vec<_> = programs.iter().map(program_json).collect();
        serde_json::json!({ "lab": name, "programs": programs })
    })? {
        return Ok(ExitCode::SUCCESS);
    }
    if programs.is_empty() {
        writeln!(
            out,
            "lab `{name}` has no programs from a lab file; use `longhaul lab exec` to run a program"
        )?;
        return Ok(ExitCode::SUCCESS);
    }
    let mut table = output_formatting::table(["PROGRAM", "NODE", "STATE", "LOG"]);
    for program in programs {
        let state = match (program.state, program.exit_code) {
            (ProgramState::Killed, _) => "killed".to_owned(),
            (ProgramState::Stopped, Some(code)) => format!("stopped with code {code}"),
            (ProgramState::Paused, _) => "paused".to_owned(),
            (_, None) if program.recovery.is_some() => "restarting".to_owned(),
            (_, None) => "running".to_owned(),
            (_, Some(code)) => format!("exited with code {code}"),
        };
        let log = program.log.display().to_string();
        table.add_row([program.program, program.node, state, log]);
    }
    writeln!(out, "{}", table.trim_fmt())?;
    Ok(ExitCode::SUCCESS)
}
