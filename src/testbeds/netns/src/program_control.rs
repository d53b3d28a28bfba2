//! The interface of the process that supervises the programs of a lab file: a list in the lab's
//! folder, and a socket there that takes one JSON request per connection.

use std::fs;
use std::io::{self, BufReader};
use std::os::fd::AsFd;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};
use std::time::Duration;

use nix::poll::{PollFd, PollFlags};
use nix::sys::wait::waitpid;
use serde::{Deserialize, Serialize};

use super::Lab;
use super::job_evidence::FaultNotice;
use super::namespaces::{fork_child, settle_in};
use super::registry::{SCRATCH, SCRATCH_PREFIX, folder};
use longhaul_agent::line_io::{read_only_line, write_json};
use longhaul_core::remedy;
use longhaul_core::topology::NodeIndex;
use longhaul_network::intended::FaultCommand;
use longhaul_testbed::TestbedError;
use longhaul_testbed::error::system;
use longhaul_testbed::evidence::FaultRecord;
use longhaul_testbed::network_namespace::NodeNamespaces;

/// Name of the program list in a lab's folder.
pub const LIST: &str = "programs.json";

/// Name of the socket. It is no longer than that of the holder, whose path is known to fit.
const SOCKET: &str = "actions";

/// Timeout for a client to send its request, and to accept the reply.
const CLIENT_TIMEOUT: Duration = Duration::from_secs(10);

/// Timeout for the list of crashes. It allows for a slow action that comes first.
const QUERY_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ProgramAction {
    Kill,
    Pause,
    Resume,
    Restart,
    Stop,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ControlRequest {
    /// Describe all unplanned ends so far, oldest first.
    Crashes,
    /// Act on a program, and reply with the names of its nodes once that has taken effect.
    Act {
        control: ProgramAction,
        program: String,
        /// The nodes to act on; empty for all nodes of the program.
        nodes: Vec<NodeIndex>,
    },
}

#[derive(Debug, thiserror::Error)]
pub enum ControlError {
    #[error(
        "lab `{0}` has no programs to control; list them under `programs:` in its file, and \
         restart the lab; to cut a node off, use `longhaul partition NODE`"
    )]
    NoPrograms(String),
    #[error("the process that supervises the lab's programs has exited or is not responding: {0}")]
    Lost(io::Error),
    #[error("{0}")]
    Refused(String),
    #[error(transparent)]
    Lab(#[from] TestbedError),
}

/// Sends a request to the supervisor of a lab's programs, and waits for the reply.
pub fn ask(lab: &str, request: &ControlRequest) -> Result<Vec<String>, ControlError> {
    match exchange(&folder(lab)?.join(SOCKET), request) {
        Ok(reply) => reply.map_err(ControlError::Refused),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            Err(ControlError::NoPrograms(lab.to_owned()))
        }
        Err(error) => Err(ControlError::Lost(error)),
    }
}

/// Acts on a program, and enters that into the lab's evidence. Returns the names of the nodes.
pub fn act(
    lab: &mut Lab,
    control: ProgramAction,
    program: &str,
    nodes: Vec<NodeIndex>,
    requires_traffic: bool,
) -> Result<Vec<String>, ControlError> {
    let before = list(&lab.info().name)?;
    let request = ControlRequest::Act {
        control,
        program: program.to_owned(),
        nodes,
    };
    let names = ask(&lab.info().name, &request)?;
    let affected = before
        .iter()
        .filter(|status| status.program == program && names.contains(&status.node))
        .filter(|status| match status.state {
            ProgramState::Running => true,
            ProgramState::Paused => control != ProgramAction::Pause,
            ProgramState::Killed | ProgramState::Ended | ProgramState::Stopped => false,
        })
        .count();
    let command = match control {
        ProgramAction::Kill => FaultCommand::Kill,
        ProgramAction::Pause => FaultCommand::Pause,
        ProgramAction::Stop => FaultCommand::Stop,
        ProgramAction::Restart if affected > 0 => FaultCommand::Restart,
        // These only end a fault.
        ProgramAction::Restart | ProgramAction::Resume => return Ok(names),
    };
    let target = format!("{program} on {}", names.join(", "));
    let record = FaultRecord {
        requires_traffic,
        ..FaultRecord::new(command, &target, affected as u64)
    };
    FaultNotice::Action(record).send(lab)?;
    Ok(names)
}

type ControlReply = Result<Vec<String>, String>;

fn exchange(socket: &Path, request: &ControlRequest) -> io::Result<ControlReply> {
    let mut stream = UnixStream::connect(socket)?;
    // The lab file limits the time of a restart.
    if matches!(request, ControlRequest::Crashes) {
        stream.set_read_timeout(Some(QUERY_TIMEOUT))?;
    }
    write_json(&mut stream, request)?;
    Ok(longhaul_core::json::from_reader(BufReader::new(stream))?)
}

/// The supervisor's end of the socket.
#[derive(Debug)]
pub struct ControlSocket(UnixListener);

/// A client that waits for its reply.
#[derive(Debug)]
pub struct WaitingClient(UnixStream);

impl ControlSocket {
    pub fn bind(lab_folder: &Path) -> io::Result<Self> {
        let listener = UnixListener::bind(lab_folder.join(SOCKET))?;
        listener.set_nonblocking(true)?;
        Ok(Self(listener))
    }

    /// Waits up to `timeout` for a request. A client without a valid one is disconnected.
    pub fn receive(&self, timeout: Duration) -> Option<(ControlRequest, WaitingClient)> {
        let listener = PollFd::new(self.0.as_fd(), PollFlags::POLLIN);
        longhaul_agent::process_control::ready(vec![((), listener)], timeout).ok()?;
        let (stream, _) = self.0.accept().ok()?;
        stream.set_read_timeout(Some(CLIENT_TIMEOUT)).ok()?;
        stream.set_write_timeout(Some(CLIENT_TIMEOUT)).ok()?;
        let request = longhaul_core::json::from_slice(&read_only_line(&stream).ok()?).ok()?;
        Some((request, WaitingClient(stream)))
    }
}

impl WaitingClient {
    pub fn reply(mut self, reply: &ControlReply) {
        // The client may be gone.
        let _ = write_json(&mut self.0, reply);
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ProgramState {
    #[default]
    Running,
    Paused,
    /// A command has ended the program.
    Killed,
    /// The program has ended by itself.
    Ended,
    /// The program has exited at the request of a command.
    Stopped,
}

/// The state of a program between a failure and its next readiness.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RecoveryState {
    Restarting,
    /// The program has crashed again, or was not ready in time.
    Failing,
}

/// A program of a lab file on one node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProgramStatus {
    pub program: String,
    pub node: String,
    pub log: PathBuf,
    #[serde(rename = "exitCode")]
    pub exit_code: Option<i32>,
    pub state: ProgramState,
    /// True if the program has ended by itself, although it must not.
    #[serde(default)]
    pub crashed: bool,
    /// The number of restarts after a failure, if there were any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restarts: Option<usize>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recovery: Option<RecoveryState>,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct ProgramList {
    pub programs: Vec<ProgramStatus>,
}

/// Lists the programs of a running lab.
pub fn list(lab: &str) -> Result<Vec<ProgramStatus>, TestbedError> {
    let file = folder(lab)?.join(LIST);
    let read = fs::read(&file).and_then(|bytes| Ok(longhaul_core::json::from_slice(&bytes)?));
    let ProgramList { programs } = match read {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        read => read
            .map_err(|error| remedy::reading(&file, error))
            .map_err(system(format!("cannot read {}", file.display())))?,
    };
    Ok(programs)
}

/// Creates a folder for the programs' files, which the lab's holder removes with the lab.
///
/// It is not in the lab's folder, as runtime directories are small and often forbid execution.
pub fn scratch_folder(lab: &str) -> Result<PathBuf, TestbedError> {
    let scratch = tempfile::Builder::new()
        .prefix(SCRATCH_PREFIX)
        .permissions(fs::Permissions::from_mode(0o700))
        .tempdir()
        .map_err(system(
            "cannot create a temporary folder for the lab's programs",
        ))?;
    symlink(scratch.path(), folder(lab)?.join(SCRATCH)).map_err(system(
        "cannot create a symbolic link to the temporary folder of the lab's programs",
    ))?;
    Ok(scratch.keep())
}

/// Like [`settle_in`], but lets the lab's init adopt the process. The end of the lab then does not
/// wait for the machine's init, which in a container may never reap it.
pub fn spawn_supervisor(
    nodes: Vec<NodeNamespaces>,
    supervise: impl FnOnce(Vec<NodeNamespaces>) -> i32,
) -> Result<(), TestbedError> {
    let intermediate = settle_in(nodes, |nodes| {
        i32::from(fork_child(|| supervise(nodes)).is_err())
    })?;
    waitpid(intermediate, None).map_err(|errno| {
        system("cannot start the process that supervises the lab's programs")(errno.into())
    })?;
    Ok(())
}
