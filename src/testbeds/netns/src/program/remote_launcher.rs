//! The steward of a remote node, which starts the holders of a trial's programs.
//!
//! It stops all programs and exits when its input ends or the run's heartbeats stop.
//!
//! ```text
//! run ──ssh or kubectl──► steward ──► holder ──► init ──► a program and its children
//! ```

use std::collections::BTreeMap;
use std::fs::{self, Permissions};
use std::io::{self, Read, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::{ChildStdout, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use nix::poll::{PollFd, PollFlags};
use nix::sys::signal::{SigSet, Signal, kill};
use nix::sys::signalfd::{SfdFlags, SignalFd};
use nix::unistd::Pid;

use super::folders::ProgramFolders;
use super::launcher_protocol::{LauncherMessage, LauncherRequest, ProgramExit, TrialPaths};
use super::pod_restore::PodRestoreGuard;
use super::tools::tools;
use super::{
    BindMount, HOLD_COMMAND, MountPoint, NOT_HELD, PAUSE, ProgramConfig, RESUME, StateReport,
};
use crate::name_service::prefer_hosts_file;
use crate::namespaces::{allow_namespaces, place_here};
use crate::proxy_exceptions::END_OF_NODES;
use longhaul_agent::process_control::{ProcessHandle, ready};
use longhaul_core::child::{Child, Start, queue_signals};
use longhaul_core::storage;
use longhaul_testbed::TestbedError;
use longhaul_testbed::error::system;
use longhaul_testbed::own_process::own_program;

/// Time without input after which `longhaul run` is assumed to have died. Equal to the time after
/// which a host clears the delays of a silent client.
const HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(10);

/// Timeout for all processes of a program to exit.
const EXIT_TIMEOUT: Duration = Duration::from_secs(30);

/// Maximum number of bytes read from the standard error of a program's supervisor process.
const MAX_STDERR: u64 = 8_192;

/// Runs the programs of a trial whose files are in the existing `folder`, and returns an exit code.
/// If `pod` is set, programs run without their own namespaces.
pub fn serve(folder: &Path, pod: bool) -> i32 {
    let served = RemoteLauncher::start(folder, pod).and_then(|mut steward| steward.run());
    match served {
        Ok(()) => 0,
        Err(error) => {
            // A send error is ignored, as the run may have exited.
            let _ = send(&LauncherMessage::Failed(error.to_string()));
            2
        }
    }
}

fn send(message: &impl serde::Serialize) -> io::Result<()> {
    let line = serde_json::to_string(message)?;
    let mut output = io::stdout().lock();
    writeln!(output, "{line}")?;
    output.flush()
}

struct RemoteLauncher {
    paths: TrialPaths,
    /// The open trial folder. Keeping it open reserves its inode, which distinguishes it from a
    /// later trial's folder at the same path.
    own: fs::File,
    _at: Option<MountPoint>,
    pod: Option<PodRestoreGuard>,
    /// The mounts with which programs read the hosts file first.
    lookup_rules: Vec<BindMount>,
    signals: SignalFd,
    /// The incomplete last line of input.
    partial: Vec<u8>,
    programs: BTreeMap<u64, SupervisorProcess>,
}

/// The supervisor process (holder) of a running program.
struct SupervisorProcess {
    child: Child,
    process: ProcessHandle,
    /// The supervisor's standard output, on which it prints reports.
    output: Option<ChildStdout>,
    /// The incomplete last line of that output.
    partial: Vec<u8>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum PollSource {
    Input,
    Signals,
    Output(u64),
    End(u64),
}

impl RemoteLauncher {
    fn start(folder: &Path, plain: bool) -> Result<Self, TestbedError> {
        let ending = SigSet::from_iter([Signal::SIGTERM, Signal::SIGINT, Signal::SIGHUP]);
        let signals = queue_signals(&ending, SfdFlags::empty())
            .map_err(|errno| system("cannot set up signal handling")(errno.into()))?;
        let own = fs::File::open(folder).map_err(system("cannot open the trial's folder"))?;
        let at = if plain {
            None
        } else {
            allow_namespaces()
                .map_err(|error| format!("{error}. Alternatively, log in to the host as root"))?;
            Some(MountPoint::new().map_err(system("cannot create a folder in /tmp"))?)
        };
        let seen = at.as_ref().map_or(folder, MountPoint::path);
        Ok(Self {
            paths: TrialPaths {
                folder: folder.to_path_buf(),
                at: seen.to_path_buf(),
                plain,
            },
            own,
            _at: at,
            pod: None,
            lookup_rules: Vec::new(),
            signals,
            partial: Vec::new(),
            programs: BTreeMap::new(),
        })
    }

    fn run(&mut self) -> Result<(), TestbedError> {
        send(&LauncherMessage::Here(self.paths.clone()))
            .map_err(system("cannot reply to `longhaul run`"))?;
        let mut last_input = Instant::now();
        loop {
            let left = HEARTBEAT_TIMEOUT.saturating_sub(last_input.elapsed());
            let sources = self.wait(left).map_err(system("cannot wait for events"))?;
            if sources.is_empty() && last_input.elapsed() >= HEARTBEAT_TIMEOUT {
                return Err("`longhaul run` has stopped sending heartbeats"
                    .to_owned()
                    .into());
            }
            for source in sources {
                match source {
                    PollSource::Signals => return Ok(()),
                    PollSource::Input => {
                        last_input = Instant::now();
                        if !self
                            .read_requests()
                            .map_err(system("cannot read requests from `longhaul run`"))?
                        {
                            return Ok(());
                        }
                    }
                    PollSource::Output(id) => self
                        .forward_reports(id)
                        .map_err(system("cannot reply to `longhaul run`"))?,
                    PollSource::End(id) => self
                        .report_exit(id)
                        .map_err(system("cannot reply to `longhaul run`"))?,
                }
            }
        }
    }

    fn wait(&self, timeout: Duration) -> io::Result<Vec<PollSource>> {
        let input = io::stdin();
        let readable = PollFlags::POLLIN;
        let mut files = vec![
            (PollSource::Input, PollFd::new(input.as_fd(), readable)),
            (
                PollSource::Signals,
                PollFd::new(self.signals.as_fd(), readable),
            ),
        ];
        for (id, held) in &self.programs {
            if let Some(output) = &held.output {
                let fd = PollFd::new(output.as_fd(), readable);
                files.push((PollSource::Output(*id), fd));
            }
            files.push((PollSource::End(*id), held.process.poll_fd()));
        }
        ready(files, timeout)
    }

    /// Reads input and handles all complete lines. Returns `false` at the end of the input.
    fn read_requests(&mut self) -> io::Result<bool> {
        let mut bytes = vec![0; 65_536];
        // Bypass the buffer of standard input, which would hide lines from `wait`.
        let length = nix::unistd::read(io::stdin(), &mut bytes)?;
        self.partial.extend(&bytes[..length]);
        while let Some(end) = self.partial.iter().position(|byte| *byte == b'\n') {
            let line: Vec<u8> = self.partial.drain(..=end).collect();
            match longhaul_core::json::from_slice(&line) {
                Ok(request) => self.handle(request)?,
                Err(error) => send(&LauncherMessage::Failed(format!(
                    "the node cannot parse a request from this version of longhaul ({error})"
                )))?,
            }
        }
        Ok(length > 0)
    }

    fn handle(&mut self, request: LauncherRequest) -> io::Result<()> {
        match request {
            LauncherRequest::Alive(_) => Ok(()),
            LauncherRequest::Prepare { names } => match self.prepare(&names) {
                Ok(()) => send(&LauncherMessage::Prepared),
                Err(error) => send(&LauncherMessage::Failed(format!(
                    "cannot prepare the node for the trial's programs: {error}"
                ))),
            },
            LauncherRequest::Find(names) => send(&LauncherMessage::Found(tools(&names))),
            LauncherRequest::Start { id, order } => self.start_program(id, *order),
            LauncherRequest::Stop(id) => {
                self.signal(id, PAUSE);
                Ok(())
            }
            LauncherRequest::Continue(id) => {
                self.signal(id, RESUME);
                Ok(())
            }
            LauncherRequest::Kill(id) => {
                self.signal(id, Signal::SIGTERM);
                Ok(())
            }
        }
    }

    fn prepare(&mut self, names: &str) -> io::Result<()> {
        let folders = ProgramFolders::of_node(&self.paths.folder, &self.paths.at);
        if self.paths.plain {
            self.pod = Some(PodRestoreGuard::with_names(names)?);
        } else {
            let own = fs::read_to_string("/etc/hosts").unwrap_or_default();
            fs::write(&folders.hosts, format!("{names}{END_OF_NODES}{own}"))?;
            fs::set_permissions(&folders.hosts, Permissions::from_mode(0o644))?;
            self.lookup_rules = prefer_hosts_file(&self.paths.folder)?;
        }
        folders.make()
    }

    fn start_program(&mut self, id: u64, mut config: ProgramConfig) -> io::Result<()> {
        config.plain = self.paths.plain;
        config.binds.extend_from_slice(&self.lookup_rules);
        match hold(&config) {
            Ok(held) => {
                self.programs.insert(id, held);
                Ok(())
            }
            Err(error) => send(&LauncherMessage::Ended(ProgramExit {
                id,
                code: NOT_HELD,
                said: format!("cannot start the program's supervisor process: {error}"),
            })),
        }
    }

    fn signal(&self, id: u64, signal: Signal) {
        if let Some(held) = self.programs.get(&id) {
            // Only this process reaps the holder, so its PID cannot have been reused.
            let _ = kill(held.process.pid(), signal);
        }
    }

    fn forward_reports(&mut self, id: u64) -> io::Result<()> {
        let Some(held) = self.programs.get_mut(&id) else {
            return Ok(());
        };
        let mut bytes = [0; 4_096];
        let length = held
            .output
            .as_mut()
            .map_or(Ok(0), |output| output.read(&mut bytes))?;
        if length == 0 {
            held.output = None;
        }
        held.partial.extend(&bytes[..length]);
        for report in StateReport::take_from(&mut held.partial) {
            match report {
                StateReport::Ready => send(&LauncherMessage::Ready(id))?,
                report => send(&LauncherMessage::Report(id, report))?,
            }
        }
        Ok(())
    }

    fn report_exit(&mut self, id: u64) -> io::Result<()> {
        let Some(mut held) = self.programs.remove(&id) else {
            return Ok(());
        };
        let status = held.child.wait()?;
        let mut stderr = Vec::new();
        if let Some(errors) = held.child.stderr.take() {
            errors.take(MAX_STDERR).read_to_end(&mut stderr)?;
        }
        let stderr = String::from_utf8_lossy(&stderr);
        let last = stderr.lines().rfind(|line| !line.trim().is_empty());
        send(&LauncherMessage::Ended(ProgramExit {
            id,
            code: code(status),
            said: last.unwrap_or_default().to_owned(),
        }))
    }
}

impl Drop for RemoteLauncher {
    fn drop(&mut self) {
        for id in self.programs.keys() {
            self.signal(*id, Signal::SIGTERM);
        }
        let deadline = Instant::now() + EXIT_TIMEOUT;
        for held in self.programs.values_mut() {
            let left = deadline.saturating_duration_since(Instant::now());
            if !held.process.ends_within(left) {
                held.process.kill();
            }
            held.child.reap();
        }
        self.pod = None;
        let folder = &self.paths.folder;
        let own = self.own.metadata().map(|own| own.ino()).ok();
        if fs::metadata(folder).is_ok_and(|found| Some(found.ino()) == own) {
            storage::discard_all(folder);
        }
    }
}

fn hold(config: &ProgramConfig) -> io::Result<SupervisorProcess> {
    let mut command = own_program();
    command
        .args([HOLD_COMMAND, &serde_json::to_string(config)?])
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    // Without a PID namespace, the holder must survive to kill its program.
    let end = if config.plain {
        Signal::SIGTERM
    } else {
        Signal::SIGKILL
    };
    place_here(&mut command, end);
    let mut child = command.start()?;
    let pid = i32::try_from(child.id()).map_err(io::Error::other)?;
    Ok(SupervisorProcess {
        process: ProcessHandle::open(Pid::from_raw(pid))?,
        output: child.stdout.take(),
        partial: Vec::new(),
        child,
    })
}

/// Returns the exit code as a shell would report it.
fn code(status: ExitStatus) -> i32 {
    status
        .code()
        .unwrap_or_else(|| 128 + status.signal().unwrap_or_default())
}
