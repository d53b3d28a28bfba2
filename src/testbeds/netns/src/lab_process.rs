//! The holder: a pair of processes that keeps a lab alive.
//!
//! The outer process holds the lab's lock file and cleans up. The inner process is PID 1 of the
//! lab's PID namespace, owns all namespaces and relays requests to the agents.
#![allow(unsafe_code)] // inherited descriptors are closed by number; `Command::pre_exec` runs between fork and exec.

use std::fs::File;
use std::io;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::os::unix::net::{UnixListener, UnixStream};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use nix::fcntl::{FcntlArg, OFlag, fcntl};
use nix::poll::{PollFd, PollFlags};
use nix::sched::{CloneFlags, setns};
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use nix::sys::signal::{SigSet, Signal, kill};
use nix::sys::signalfd::{SfdFlags, SignalFd};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::{Pid, dup2_stderr, setsid};

use super::control_protocol::{LabConfig, LabInfo, LabOptions, StartResult};
use super::job_evidence::EvidenceCollector;
use super::name_mounts::NameMounts;
use super::namespaces::{explain, fork_child, isolate, lab_namespaces, mount_system, refused};
use super::registry::{LabFolderWatcher, RegistryEntry};
use super::request_relay::{NodeOperations, RequestRelay};
use super::{holder_error, name_service, network, tcp_settings};
use longhaul_agent::awake::{AwakeGuard, AwakePolicy};
use longhaul_agent::central_line;
use longhaul_agent::line_io::{read_only_line, write_json};
use longhaul_agent::process_control::{ProcessHandle, ready};
use longhaul_core::child::{Start, die_with_parent, queue_signals, set_death_signal};
use longhaul_core::log::{self, OrLog};
use longhaul_core::remedy;
use longhaul_core::topology::NodeIndex;
use longhaul_tc::namespaces::SystemSettings;
use longhaul_tc::tcp_sockets::{TcpSocket, TcpSockets};
use longhaul_testbed::error::system;
use longhaul_testbed::network_namespace::{NodeNamespaces, run_in};
use longhaul_testbed::own_process::own_program;
use longhaul_testbed::runtime_folder::in_folder;
use longhaul_testbed::{ErrorKind, TestbedError};

/// Maximum length of a Unix socket path. `sun_path` holds 108 bytes, including the terminating NUL.
const MAX_SOCKET_PATH: usize = 107;

const LINE_EXIT_TIMEOUT: Duration = Duration::from_secs(1);

/// The hidden subcommand that runs a lab's holder process.
pub const HOLDER_COMMAND: &str = "lab-holder";

/// The hidden subcommand that runs a node's agent.
pub const AGENT_COMMAND: &str = "agent-session";

/// Removes a node's delays after its agent died; called on a thread in the node's network
/// namespace.
pub(super) type NodeCleanupFn = dyn Fn() + Sync;

/// Runs a holder and returns its exit code. Standard input is a socket to the client that started
/// it.
pub fn main(cleanup: &NodeCleanupFn) -> i32 {
    close_inherited_files();
    let Ok(client) = io::stdin().as_fd().try_clone_to_owned() else {
        return 2;
    };
    let client = UnixStream::from(client);
    let settings = SystemSettings::read();
    hold(&client, cleanup, &settings)
        .unwrap_or_else(|error| announce_failure(&client, error, &settings))
}

/// Closes inherited descriptors, so that a detached lab does not keep a script's pipes or locks
/// open. Must be called before this process opens any file.
fn close_inherited_files() {
    // SAFETY: nothing in this process owns a descriptor above standard error yet.
    let _ = unsafe { libc::syscall(libc::SYS_close_range, 3, u32::MAX, 0) };
}

fn announce(mut client: &UnixStream, result: &StartResult) {
    // The client may be gone.
    let _ = write_json(&mut client, result);
}

fn announce_failure(client: &UnixStream, error: TestbedError, settings: &SystemSettings) -> i32 {
    let error = explain(error, settings);
    let message = error.to_string();
    let result = match error.kind() {
        ErrorKind::NoUserNamespaces => StartResult::Refused { message },
        _ => StartResult::Failed { message },
    };
    announce(client, &result);
    2
}

fn hold(
    client: &UnixStream,
    cleanup: &NodeCleanupFn,
    settings: &SystemSettings,
) -> Result<i32, TestbedError> {
    setsid().or_log("cannot leave the terminal's session");
    raise_file_limit();
    let config = read_config(client)?;
    let entry = RegistryEntry::create(&config.info.name)?;
    entry
        .mark()
        .map_err(remedy::writing)
        .map_err(system("cannot write lab.json in the lab's folder"))?;
    let socket = entry.folder().join("control");
    if socket.as_os_str().len() > MAX_SOCKET_PATH {
        return Err(format!(
            "{} is too long for a socket path (at most 107 bytes); set LONGHAUL_RUNTIME_DIR to a \
             shorter path",
            socket.display()
        )
        .into());
    }
    let listener = UnixListener::bind(&socket).map_err(in_folder(&socket))?;
    let outside = config.options.outside.as_ref();
    let resolver = outside.and_then(|outside| outside.resolver.as_deref());
    let name_files = name_service::write_all(entry.folder(), &config.info.nodes, resolver)
        .map_err(remedy::writing)
        .map_err(system(
            "cannot write the lab's hosts file and resolver settings",
        ))?;
    redirect_errors(&entry).map_err(system("cannot open the lab's log"))?;
    let own_user_namespace = isolate().map_err(refused)?;
    let signals = block_signals().map_err(system("cannot block signals"))?;
    let outer =
        ProcessHandle::open(Pid::this()).map_err(system("cannot open a pidfd for this process"))?;
    let watch = entry
        .watch()
        .map_err(system("cannot watch the lab's folder"))?;
    let names =
        NameMounts::watch(&name_files).map_err(system("cannot mount the lab's name files"))?;
    let inner = fork_child(|| {
        mount_system("proc", "/proc");
        let process = InnerLabProcess {
            config: &config,
            folder: entry.folder(),
            outer: &outer,
            own_user_namespace,
            cleanup,
        };
        match process.run(client, listener, &signals) {
            Ok(()) => 0,
            Err(error) => announce_failure(client, error, settings),
        }
    })?;
    Ok(supervise(
        inner,
        &signals,
        &watch,
        names,
        config.options.is_wrapper,
    ))
}

#[derive(PartialEq)]
enum PollSource {
    Signals,
    Folder,
    Mounts,
}

/// Waits for the lab's init process `inner` and returns its exit code. Kills it on a termination
/// signal, or if the lab's directory is removed (as when a logout clears the runtime directory).
///
/// The lab of `wrap` ends without waiting for its killed processes, as the kernel takes
/// milliseconds to close each of their packet sockets.
fn supervise(
    inner: Pid,
    signals: &SignalFd,
    folder: &LabFolderWatcher,
    mut names: NameMounts,
    is_wrapper: bool,
) -> i32 {
    loop {
        let files = vec![
            (
                PollSource::Signals,
                PollFd::new(signals.as_fd(), PollFlags::POLLIN),
            ),
            (
                PollSource::Folder,
                PollFd::new(folder.as_fd(), PollFlags::POLLIN),
            ),
            (PollSource::Mounts, names.poll_fd()),
        ];
        let Ok(ready) = ready(files, names.timeout()) else {
            break;
        };
        names.restore();
        let signalled = ready.contains(&PollSource::Signals);
        if signalled
            && !matches!(signals.read_signal(), Ok(Some(signal)) if signal.ssi_signo != Signal::SIGCHLD as u32)
        {
            // `SIGCHLD` also reports that the process has been stopped or continued.
            match waitpid(inner, Some(WaitPidFlag::WNOHANG)) {
                Ok(WaitStatus::StillAlive) => {}
                status => return exit_code(status),
            }
        } else if signalled || (ready.contains(&PollSource::Folder) && folder.is_lost()) {
            let _ = kill(inner, Signal::SIGKILL);
            if is_wrapper && !signalled {
                return 0;
            }
        }
    }
    exit_code(waitpid(inner, None))
}

fn exit_code(status: nix::Result<WaitStatus>) -> i32 {
    match status {
        Ok(WaitStatus::Exited(_, code)) => code,
        _ => 1,
    }
}

fn block_signals() -> io::Result<SignalFd> {
    use Signal::{SIGCHLD, SIGHUP, SIGINT, SIGTERM};
    let signals = SigSet::from_iter([SIGCHLD, SIGTERM, SIGINT, SIGHUP]);
    Ok(queue_signals(&signals, SfdFlags::empty())?)
}

/// Raises the limit on open files. Each node needs two, so the usual soft limit of 1,024 allows
/// only 500 nodes.
pub fn raise_file_limit() {
    if let Ok((_, hard)) = getrlimit(Resource::RLIMIT_NOFILE) {
        setrlimit(Resource::RLIMIT_NOFILE, hard, hard)
            .or_log("cannot raise the limit of open files");
    }
}

fn read_config(client: &UnixStream) -> Result<LabConfig, TestbedError> {
    let line = read_only_line(client).map_err(|_| {
        holder_error("is internal and cannot be started directly; use `longhaul lab up`")
    })?;
    longhaul_core::json::from_slice(&line)
        .map_err(|error| holder_error(format_args!("cannot parse its configuration: {error}")))
}

/// Redirects standard error to the lab's log, so that the starting command's terminal is not kept
/// open.
fn redirect_errors(entry: &RegistryEntry) -> io::Result<()> {
    let log = File::create(entry.folder().join("log"))?;
    Ok(dup2_stderr(log)?)
}

/// Makes the calling process receive `signal` when its parent dies. Fails if the parent is already
/// dead.
pub(super) fn die_with(parent: &ProcessHandle, signal: Signal) -> io::Result<()> {
    set_death_signal(parent.pid(), signal)?;
    if parent.ends_within(Duration::ZERO) {
        Err(io::Error::other("the parent process has already exited"))
    } else {
        Ok(())
    }
}

struct InnerLabProcess<'a> {
    config: &'a LabConfig,
    folder: &'a Path,
    outer: &'a ProcessHandle,
    own_user_namespace: bool,
    cleanup: &'a NodeCleanupFn,
}

impl InnerLabProcess<'_> {
    fn run(
        &self,
        client: &UnixStream,
        listener: UnixListener,
        signals: &SignalFd,
    ) -> Result<(), TestbedError> {
        die_with(self.outer, Signal::SIGKILL)
            .map_err(system("cannot set the parent-death signal"))?;
        let nodes = &self.config.info.nodes;
        // The command of `wrap` may start labs like any other.
        let marked = (!self.config.options.is_wrapper).then_some(self.folder);
        let (built, lines) = log::capture(self.config.log, || {
            network::build(nodes, &self.config.options, marked)
        });
        if !lines.is_empty() {
            announce(client, &StartResult::Log(lines));
        }
        let networks: Arc<[OwnedFd]> = built?.into();
        tcp_settings::configure(&networks[..nodes.len()], &self.config.options, self.folder)?;
        let line = self.start_central_line()?;
        let agents = networks
            .iter()
            .take(nodes.len())
            .enumerate()
            .map(|(node, network)| self.start_agent(node, network.as_fd()))
            .collect::<io::Result<Vec<_>>>()
            .map_err(system("cannot start an agent"))?;
        // This process is in the bridge's namespace, through which all packets pass.
        let awake = self
            .config
            .options
            .keep_awake
            .then(|| AwakeGuard::start(own_program(), AwakePolicy::Busy));
        let _awake = awake.transpose().map_err(system(
            "cannot start the process that keeps the CPUs from idling",
        ))?;
        let info = LabInfo {
            holder: self.outer.pid().as_raw(),
            ..self.config.info.clone()
        };
        let client = client
            .try_clone()
            .map_err(system("cannot duplicate the client's socket"))?;
        let options = &self.config.options;
        let evidence = (options.is_wrapper || options.is_for_test)
            .then(|| EvidenceCollector::start(self.folder, nodes, &networks, options));
        let evidence = evidence
            .transpose()
            .map_err(system("cannot watch the lab's traffic"))?;
        announce(&client, &StartResult::Ready(info.clone()));
        let host = NodeNetworks {
            nodes: networks,
            config: self.config,
            folder: self.folder,
            own_user_namespace: self.own_user_namespace,
            cleanup: self.cleanup,
        };
        let nonblocking = FcntlArg::F_SETFL(OFlag::O_NONBLOCK);
        fcntl(signals.as_fd(), nonblocking)
            .map_err(|errno| system("cannot set up signal handling")(errno.into()))?;
        let lease = Duration::from_millis(self.config.lease_ms);
        RequestRelay::new(info, &host, listener, client, agents, lease, evidence)
            .and_then(|mut relay| {
                let ran = relay.run(signals);
                // The agents then close the line's sockets in parallel.
                line.kill();
                line.ends_within(LINE_EXIT_TIMEOUT);
                if self.config.options.is_wrapper && ran.is_ok() {
                    drop(relay);
                    // This tells the outer process that the lab has ended.
                    std::fs::remove_file(self.folder.join("control"))
                        .or_log("cannot remove the lab's socket");
                }
                ran
            })
            .map_err(system("the lab's event loop failed"))
    }

    /// Forks the process of the central delay line, which idles unless agents connect to it.
    fn start_central_line(&self) -> Result<ProcessHandle, TestbedError> {
        let socket = self.folder.join(central_line::SOCKET);
        let listener = UnixListener::bind(&socket).map_err(in_folder(&socket))?;
        let line = fork_child(|| central_line::main(&listener))?;
        ProcessHandle::open(line).map_err(system("cannot start the lab's central delay line"))
    }

    /// Spawns this executable as the agent of `node`, in the namespace `network`.
    fn start_agent(
        &self,
        node: NodeIndex,
        network: BorrowedFd<'_>,
    ) -> io::Result<(UnixStream, ProcessHandle)> {
        let (local, remote) = UnixStream::pair()?;
        let remote = OwnedFd::from(remote);
        let mut command = own_program();
        command.args([AGENT_COMMAND, "--interface", super::NODE_INTERFACE]);
        command.args([
            "--node",
            &node.to_string(),
            "--nodes",
            &self.config.info.nodes.len().to_string(),
        ]);
        let options = &self.config.options;
        if options.is_wrapper {
            command.arg("--keep-line");
        } else if options.outside.is_some() {
            command.arg("--gateway");
        }
        command
            .envs(self.config.environment.iter().cloned())
            .env(
                central_line::SOCKET_VARIABLE,
                self.folder.join(central_line::SOCKET),
            )
            .env(
                central_line::CHOICE_VARIABLE,
                serde_json::to_string(&self.config.options.line)?,
            )
            .stdin(Stdio::from(remote.try_clone()?))
            .stdout(Stdio::from(remote));
        let namespace = network.try_clone_to_owned()?;
        // A session is an autogroup, so each line then weighs as much as all programs of the user's
        // shell. Unlike a priority, that needs no privilege.
        let has_own_line = !options.line.is_central(self.config.info.nodes.len());
        // SAFETY: between fork and exec only system calls are made, on a descriptor that lives in
        // the closure.
        unsafe {
            command.pre_exec(move || {
                if has_own_line {
                    setsid()?;
                }
                Ok(setns(namespace.as_fd(), CloneFlags::CLONE_NEWNET)?)
            })
        };
        die_with_parent(&mut command, Signal::SIGKILL);
        // Not waited for here: the relay reaps every child.
        let child = command.start()?;
        let pid = i32::try_from(child.id()).map_err(io::Error::other)?;
        Ok((local, ProcessHandle::open(Pid::from_raw(pid))?))
    }
}

struct NodeNetworks<'a> {
    nodes: Arc<[OwnedFd]>,
    config: &'a LabConfig,
    folder: &'a Path,
    own_user_namespace: bool,
    cleanup: &'a NodeCleanupFn,
}

impl NodeOperations for NodeNetworks<'_> {
    fn namespaces(&self, node: NodeIndex) -> io::Result<NodeNamespaces> {
        let network = self
            .nodes
            .get(node)
            .ok_or_else(|| io::Error::other("there is no such node"))?;
        lab_namespaces(network.try_clone()?, self.own_user_namespace)
    }

    fn loopback_servers(&self) -> Vec<(NodeIndex, std::net::SocketAddr)> {
        let mut all = Vec::new();
        for (node, network) in self.nodes.iter().enumerate() {
            // These serve only as a hint, so a kernel that cannot list them is no error.
            let servers = run_in(network, || TcpSockets::open()?.loopback_servers());
            all.extend(servers.into_iter().flatten().map(|server| (node, server)));
        }
        all
    }

    fn reset_abandoned(&self) -> io::Result<()> {
        for network in self.nodes.iter() {
            run_in(network, || {
                TcpSockets::open()?.reset(TcpSocket::is_abandoned)
            })?;
        }
        Ok(())
    }

    fn raise_tcp_buffers(&self, bytes_in_flight: u64) -> Result<(), TestbedError> {
        let mut options = LabOptions {
            bytes_in_flight,
            ..self.config.options.clone()
        };
        // A program may have chosen another algorithm for its node since the start.
        options.tcp.congestion = None;
        let nodes = &self.nodes[..self.config.info.nodes.len()];
        tcp_settings::configure(nodes, &options, self.folder)
    }

    fn agent_died(&self, node: NodeIndex) {
        std::thread::scope(|scope| {
            scope.spawn(|| {
                if setns(self.nodes[node].as_fd(), CloneFlags::CLONE_NEWNET).is_ok() {
                    (self.cleanup)();
                }
            });
        });
    }
}
