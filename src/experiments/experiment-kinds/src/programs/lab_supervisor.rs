//! Starts and supervises the `programs:` of a lab file.
//!
//! The supervisor is a separate process, so that the programs outlive the command that starts them.

use std::fs;
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::SystemTime;

use serde::{Deserialize, Serialize};

use super::LabPrograms;
use longhaul_agent::process_control::leave_starter;
use longhaul_core::child::Start;
use longhaul_core::log::{StartupLog, Verbosity};
use longhaul_core::message::Message;
use longhaul_core::storage::output_directory::{self, OutputDirectoryError};
use longhaul_core::topology::{NodeIndex, NodeName};
use longhaul_experiment::plan::PlanError;
use longhaul_experiment::run::DirectoryError;
use longhaul_netns::program_control::ControlSocket;
use longhaul_netns::{Lab, program_control};
use longhaul_network::intended::{IntendedNetwork, Regions};
use longhaul_testbed::network_namespace::NodeNamespaces;
use longhaul_testbed::{Testbed, TestbedError};

/// Hidden subcommand that supervises the programs of a lab file. It reads a
/// `StartProgramsRequest` from standard input.
pub const COMMAND: &str = "lab-programs";

/// Output of the supervisor once all programs are ready. Any other output is an error message.
const READY: &str = "ready";

/// An error in starting or supervising the programs of a lab.
#[derive(Debug, thiserror::Error)]
pub enum LabProgramsError {
    #[error("{reason}; logs are in {}", .logs.display())]
    NotReady { reason: String, logs: PathBuf },
    /// Like `NotReady`, but the logs are removed with the lab, so the caller should show them.
    #[error("{reason}")]
    NotReadyTemporary { reason: String, logs: PathBuf },
    #[error("the lab file defines no programs")]
    NoPrograms,
    #[error("cannot find the lab file")]
    LabFile(#[source] io::Error),
    #[error("cannot find the log folder")]
    LogFolder(#[source] io::Error),
    #[error("cannot start the lab's programs")]
    Spawn(#[source] io::Error),
    #[error("this command is internal; to start a lab's programs, use `longhaul lab up`")]
    InvalidRequest(#[source] serde_json::Error),
    #[error("cannot open the control socket of the lab's programs")]
    ControlSocket(#[source] io::Error),
    #[error("cannot watch the programs' Unix sockets")]
    WatchSockets(#[source] io::Error),
    #[error("cannot move the lab's programs to the background")]
    Detach(#[source] io::Error),
    #[error(transparent)]
    Plan(#[from] PlanError),
    #[error(transparent)]
    Folder(#[from] OutputDirectoryError),
    #[error(transparent)]
    CopyFiles(#[from] DirectoryError),
    #[error(transparent)]
    Testbed(#[from] TestbedError),
    #[error(transparent)]
    Json(#[from] serde_json::Error),
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error(transparent)]
    Programs(#[from] anyhow::Error),
}

/// The lifetime of the programs' logs, results and scratch data.
#[derive(Debug, Clone, Copy)]
pub enum ProgramFileLifetime {
    /// The files stay in a new folder under `runs/`.
    Kept,
    /// The files are removed with the lab.
    Temporary,
}

/// The validated `programs:` section of a lab file.
pub struct ProgramsSection {
    file: PathBuf,
    text: String,
    regions: Regions,
    programs: LabPrograms,
    stem: String,
    pub notes: Vec<Message>,
}

#[derive(Serialize, Deserialize)]
struct StartProgramsRequest {
    lab: String,
    file: PathBuf,
    text: String,
    regions: Regions,
    /// Directory for the programs' logs.
    run: PathBuf,
}

impl ProgramsSection {
    /// Parses the programs in the `text` of a lab file. Returns `None` if it has none. The name of
    /// their folder under `runs/` begins with `stem`.
    pub fn parse(
        file: &Path,
        text: String,
        stem: String,
        network: &IntendedNetwork,
    ) -> Result<Option<Self>, LabProgramsError> {
        let nodes = network.matrix().names();
        let regions = network.regions();
        let Some(mut programs) = LabPrograms::parse(file, &text, nodes, regions)? else {
            return Ok(None);
        };
        let excluded = programs.use_checkout()?;
        let note = (!excluded.is_empty()).then(|| Message::note(format!("these programs run on copies of the files that they name, as their user may not enter the lab file's folder: {}", excluded.join(", "))));
        Ok(Some(Self {
            file: file.to_path_buf(),
            text,
            regions: regions.clone(),
            notes: programs
                .warnings()
                .chain(note)
                .chain(programs.readiness_note())
                .collect(),
            programs,
            stem,
        }))
    }

    /// Starts the programs in a lab, and returns the folder of their logs once all are ready.
    pub fn start(
        &self,
        lab: &str,
        files: ProgramFileLifetime,
    ) -> Result<PathBuf, LabProgramsError> {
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
            file: std::path::absolute(&self.file).map_err(LabProgramsError::LabFile)?,
            text: self.text.clone(),
            regions: self.regions.clone(),
            run: fs::canonicalize(&run).map_err(LabProgramsError::LogFolder)?,
        };
        let mut command = longhaul_testbed::own_process::own_program();
        command
            .arg(COMMAND)
            .args(Verbosity::current().map(Verbosity::option))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped());
        let mut child = command.start().map_err(LabProgramsError::Spawn)?;
        if let Some(mut input) = child.stdin.take() {
            // Ignore write errors: if the child has closed its input, its output explains why.
            let _ = input.write_all(&serde_json::to_vec(&request)?);
        }
        let mut reply = String::new();
        if let Some(mut output) = child.stdout.take() {
            output.read_to_string(&mut reply)?;
        }
        child.wait().map_err(LabProgramsError::Spawn)?;
        let logs = run.join("logs");
        let error = match reply.as_str() {
            READY => return Ok(logs),
            "" => "the lab's programs exited before they were ready",
            error => error,
        };
        let reason = error.to_owned();
        Err(match files {
            ProgramFileLifetime::Kept => LabProgramsError::NotReady { reason, logs },
            ProgramFileLifetime::Temporary => LabProgramsError::NotReadyTemporary { reason, logs },
        })
    }
}

/// Reads the request from standard input, and starts the supervisor inside the lab. The caller
/// must write any error to standard output, where [`ProgramsSection::start`] reads it.
pub fn enter() -> Result<(), LabProgramsError> {
    let request: StartProgramsRequest =
        longhaul_core::json::from_reader(io::stdin()).map_err(LabProgramsError::InvalidRequest)?;
    let mut lab = Lab::connect(&request.lab)?;
    let folder = longhaul_netns::folder(&request.lab)?;
    let socket = ControlSocket::bind(&folder).map_err(LabProgramsError::ControlSocket)?;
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
    let result = StartupLog::around(|| detach(&mut status_pipe)).and_then(|log| {
        let mut log = Some(log);
        let names: Vec<NodeName> = lab.nodes().iter().map(|node| node.name.clone()).collect();
        let mut programs =
            LabPrograms::parse(&request.file, &request.text, &names, &request.regions)?
                .ok_or(LabProgramsError::NoPrograms)?;
        programs.use_checkout()?;
        longhaul_netns::watch_connections(folder).map_err(LabProgramsError::WatchSockets)?;
        programs.run(lab, nodes, &request.run, folder, Some(socket), &mut || {
            drop(log.take());
            // Closing the pipe lets the parent command continue.
            if let Some(mut status_pipe) = status_pipe.take() {
                let _ = status_pipe.write_all(READY.as_bytes());
            }
        })?;
        Ok(())
    });
    // The alternate format of `anyhow` includes the causes.
    let result = result.map_err(anyhow::Error::from);
    if let (Err(error), Some(mut status_pipe)) = (&result, status_pipe) {
        let _ = write!(status_pipe, "{error:#}");
    }
    i32::from(result.is_err())
}

/// Detaches from the parent command, keeping only a copy of standard output in `status_pipe`.
fn detach(status_pipe: &mut Option<fs::File>) -> Result<(), LabProgramsError> {
    use std::os::fd::AsFd;
    let output = io::stdout().as_fd().try_clone_to_owned()?;
    *status_pipe = Some(fs::File::from(output));
    leave_starter().map_err(LabProgramsError::Detach)
}
