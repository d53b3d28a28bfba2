//! Starts and supervises the `programs:` of a lab file, and lists them for `longhaul lab programs`.

use std::fs;
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::process::{ExitCode, Stdio};
use std::time::SystemTime;

use anyhow::{Context, bail};
use clap::Args;
use serde::{Deserialize, Serialize};

use super::json_option::JsonOutputArgs;
use super::lab_name_args::LabNameArgs;
use super::output_formatting::{self, json_instead};
use super::shared_args::{MatrixInputArgs, read_text};
use longhaul_agent::process_control::leave_starter;
use longhaul_core::formats;
use longhaul_core::storage::output_directory;
use longhaul_core::topology::{NodeIndex, NodeName};
use longhaul_kinds::programs::LabPrograms;
use longhaul_testbed::Testbed;
use longhaul_testbed::lab::program_control::{self, ControlSocket, ProgramState, ProgramStatus};
use longhaul_testbed::lab::{self, Lab, NodeNamespaces};

/// Hidden subcommand that supervises the programs of a lab file. It reads a
/// [`StartProgramsRequest`] from standard input.
pub(super) const COMMAND: &str = "lab-programs";

/// Output of the supervisor once all programs are ready. Any other output is an error message.
const READY: &str = "ready";

/// Number of lines of each log that are shown if the programs fail to start.
const LOG_LINES: usize = 20;

/// The lifetime of the programs' logs, results and scratch data.
#[derive(Debug, Clone, Copy)]
pub(super) enum ProgramFileLifetime {
    /// The files stay in a new folder under `runs/`.
    Kept,
    /// The files are removed with the lab.
    Temporary,
}

/// The validated `programs:` section of a lab file.
pub(super) struct ProgramsSection {
    file: PathBuf,
    text: String,
    programs: LabPrograms,
    stem: String,
    pub(super) note: Option<String>,
}

#[derive(Serialize, Deserialize)]
struct StartProgramsRequest {
    lab: String,
    file: PathBuf,
    text: String,
    /// Directory for the programs' logs.
    run: PathBuf,
}

impl ProgramsSection {
    /// Reads the programs of the input file. Returns `None` if it has none.
    pub(super) fn from_input(
        input: &MatrixInputArgs,
        nodes: &[NodeName],
    ) -> anyhow::Result<Option<Self>> {
        let Some(file) = input.impairment_file() else {
            return Ok(None);
        };
        let text = read_text(file)?;
        let Some(mut programs) = LabPrograms::parse(file, &text, nodes)? else {
            return Ok(None);
        };
        let excluded = programs.use_checkout()?;
        let note = (!excluded.is_empty()).then(|| format!("note: these programs run on copies of the files that they name, as their user may not enter the lab file's folder: {}", excluded.join(", ")));
        Ok(Some(Self {
            file: file.to_path_buf(),
            text,
            programs,
            stem: input.stem(),
            note,
        }))
    }

    /// Starts the programs in a lab, and returns the folder of their logs once all are ready.
    pub(super) fn start(&self, lab: &str, files: ProgramFileLifetime) -> anyhow::Result<PathBuf> {
        let run = match files {
            ProgramFileLifetime::Kept => {
                let stem = format!("{}-programs", self.stem);
                let run = output_directory::given_or_new(None, &stem, SystemTime::now())?;
                self.programs.copy_files(&run)?;
                run
            }
            ProgramFileLifetime::Temporary => {
                let run = program_control::scratch_folder(lab)?;
                self.programs.copy_files_unrecorded(&run)?;
                run
            }
        };
        let request = StartProgramsRequest {
            lab: lab.to_owned(),
            file: std::path::absolute(&self.file).context("cannot find the lab file")?,
            text: self.text.clone(),
            run: fs::canonicalize(&run).context("cannot find the log folder")?,
        };
        let mut command = lab::own_program();
        command
            .arg(COMMAND)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped());
        let mut child = command.spawn().context("cannot start the lab's programs")?;
        if let Some(mut input) = child.stdin.take() {
            // Ignore write errors: if the child has closed its input, its output explains why.
            let _ = input.write_all(&serde_json::to_vec(&request)?);
        }
        let mut reply = String::new();
        if let Some(mut output) = child.stdout.take() {
            output.read_to_string(&mut reply)?;
        }
        child.wait().context("cannot start the lab's programs")?;
        let logs = run.join("logs");
        let error = match reply.as_str() {
            READY => return Ok(logs),
            "" => "the lab's programs exited before they were ready",
            error => error,
        };
        match files {
            ProgramFileLifetime::Kept => bail!("{error}; logs are in {}", logs.display()),
            ProgramFileLifetime::Temporary => {
                print_log_tails(&logs)?;
                bail!("{error}")
            }
        }
    }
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
            writeln!(
                super::terminal::errors(),
                "{} | {line}",
                log.file_name().display()
            )?;
        }
    }
    Ok(())
}

/// Entry point of the supervisor, which starts the programs inside their lab and exits with the
/// lab.
pub(super) fn main() -> ExitCode {
    match enter() {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            // The parent command reads this message, unless it has already exited.
            let _ = write!(io::stdout(), "{error:#}");
            ExitCode::from(2)
        }
    }
}

fn enter() -> anyhow::Result<()> {
    let request: StartProgramsRequest = longhaul_core::json::from_reader(io::stdin())
        .context("this command is internal; to start a lab's programs, use `longhaul lab up`")?;
    let mut lab = Lab::connect(&request.lab)?;
    let folder = lab::folder(&request.lab)?;
    let socket = ControlSocket::bind(&folder)
        .context("cannot open the control socket of the lab's programs")?;
    // The supervisor leaves the working directory.
    let folder = std::path::absolute(folder)?;
    let nodes = (0..lab.nodes().len())
        .map(|node: NodeIndex| lab.namespaces(node))
        .collect::<Result<Vec<_>, _>>()?;
    program_control::spawn_supervisor(nodes, |nodes| {
        supervise(&request, lab, nodes, &folder, &socket)
    })?;
    Ok(())
}

/// Runs the programs, and returns the supervisor's exit code.
fn supervise(
    request: &StartProgramsRequest,
    lab: Lab,
    nodes: Vec<NodeNamespaces>,
    folder: &Path,
    socket: &ControlSocket,
) -> i32 {
    let mut status_pipe = None;
    let result = detach(&mut status_pipe).and_then(|()| {
        let names: Vec<NodeName> = lab.nodes().iter().map(|node| node.name.clone()).collect();
        let programs = LabPrograms::parse(&request.file, &request.text, &names)?;
        let mut programs = programs.context("the lab file defines no programs")?;
        programs.use_checkout()?;
        lab::watch_connections(folder).context("cannot watch the programs' Unix sockets")?;
        programs.run(lab, nodes, &request.run, folder, Some(socket), &mut || {
            // Closing the pipe lets the parent command continue.
            if let Some(mut status_pipe) = status_pipe.take() {
                let _ = status_pipe.write_all(READY.as_bytes());
            }
        })
    });
    if let (Err(error), Some(mut status_pipe)) = (&result, status_pipe) {
        let _ = write!(status_pipe, "{error:#}");
    }
    i32::from(result.is_err())
}

/// Detaches from the parent command, keeping only a copy of standard output in `status_pipe`.
fn detach(status_pipe: &mut Option<fs::File>) -> anyhow::Result<()> {
    use std::os::fd::AsFd;
    let output = io::stdout().as_fd().try_clone_to_owned()?;
    *status_pipe = Some(fs::File::from(output));
    leave_starter().context("cannot move the lab's programs to the background")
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
    let lab = lab::find_running(args.lab.name())?;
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
            (_, None) => "running".to_owned(),
            (_, Some(code)) => format!("exited with code {code}"),
        };
        let log = program.log.display().to_string();
        table.add_row([program.program, program.node, state, log]);
    }
    writeln!(out, "{}", table.trim_fmt())?;
    Ok(ExitCode::SUCCESS)
}
