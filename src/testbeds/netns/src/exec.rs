//! Runs a program in a node, with the calling process as its stand-in outside of the lab.

use std::io::{self, Write};
use std::os::fd::AsFd;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::{Command, ExitStatus};

use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::prctl;
use nix::sys::signal::{SigHandler, SigSet, Signal, raise, signal};
use nix::sys::signalfd::{SfdFlags, SignalFd};

use super::addressing::{hosts_file, known_names};
use super::stop_relay::StopRelay;
use super::{Lab, enter, name_host, proxy_exceptions, registry};
use longhaul_core::child::{Child, Start, die_with_parent, queue_signals, unblocked};
use longhaul_core::terminal;
use longhaul_testbed::enclosing_job::LAB_VARIABLE;
use longhaul_testbed::error::system;
use longhaul_testbed::network_namespace::NodeNamespaces;
use longhaul_testbed::user_account::UserAccount;
use longhaul_testbed::{Testbed, TestbedError};

/// Signals that a terminal sends to the whole process group, and thus to the program too. They are
/// passed on only if a process has sent them.
const FROM_TERMINAL: [Signal; 2] = [Signal::SIGINT, Signal::SIGQUIT];

/// Moves the calling, single-threaded process into `node`. Sets the variables with which `command`
/// finds the lab and the other nodes from there, and returns the account of `user`.
pub fn enter_node(
    mut lab: Lab,
    node: &str,
    user: Option<&str>,
    command: &mut Command,
) -> Result<(Option<UserAccount>, StopRelay), TestbedError> {
    let node = lab.find_node(node)?;
    let namespaces = lab.namespaces(node)?;
    let account = user
        .map(|name| find_account(name, &namespaces))
        .transpose()
        .map_err(system("--user"))?;
    command.env(LAB_VARIABLE, &lab.info().name);
    command.envs(proxy_exceptions(
        || hosts_file(lab.nodes()),
        std::env::vars_os(),
    ));
    let folder = registry::folder(&lab.info().name)?;
    if namespaces.user.is_some() {
        // The default folder depends on the user ID, which is 0 inside.
        let root = std::path::absolute(folder.parent().unwrap_or(&folder))
            .map_err(system("cannot find the runtime folder"))?;
        command.env(longhaul_testbed::runtime_folder::ROOT_VARIABLE, root);
    }
    let relay =
        StopRelay::start().map_err(system("cannot start the process that passes on signals"))?;
    enter(&namespaces)?;
    if let Some(warning) = super::name_service::missing_hosts_warning() {
        let _ = writeln!(terminal::errors(), "{warning}");
    }
    name_host(&known_names(lab.nodes())[node]);
    super::watch_connections(&folder).map_err(system("cannot watch the program's Unix sockets"))?;
    Ok((account, relay))
}

fn find_account(name: &str, namespaces: &NodeNamespaces) -> io::Result<UserAccount> {
    let mut account = UserAccount::find(name)?;
    if namespaces.user.is_some() {
        tracing::debug!("simulating the ID of `{name}`, as the lab has a user namespace");
        account = account.simulated();
    }
    account.check_drops_root()?;
    Ok(account)
}

/// Runs `command` as `account` and waits for it. The calling process must be single-threaded.
///
/// Signals to the caller reach the program. That includes `SIGKILL`, so a test that kills the
/// caller causes a crash and not a clean shutdown.
pub fn run_attached(
    mut command: Command,
    account: Option<UserAccount>,
    mut relay: StopRelay,
) -> io::Result<ExitStatus> {
    command.envs(account.iter().flat_map(UserAccount::environment));
    let signals = SignalForwarder::start()?;
    let child = signals.spawn(command, move || {
        account.as_ref().map_or(Ok(()), UserAccount::assume)
    })?;
    relay.forward_to(child.id())?;
    signals.wait(child)
}

/// Passes the signals of this process on to a child.
#[derive(Debug)]
pub struct SignalForwarder(SignalFd);

#[allow(unsafe_code)] // `pre_exec` runs between fork and exec, and `signal` can install handlers.
impl SignalForwarder {
    /// Blocks the signals in the calling thread, and in those that it starts later.
    pub fn start() -> io::Result<Self> {
        let mut awaited = SigSet::all();
        // These stop a background job that uses the terminal.
        awaited.remove(Signal::SIGTTIN);
        awaited.remove(Signal::SIGTTOU);
        // SAFETY: no handler is installed. The kernel does not send this signal if the parent
        // process has left it ignored.
        unsafe { signal(Signal::SIGCHLD, SigHandler::SigDfl) }?;
        Ok(Self(queue_signals(&awaited, SfdFlags::empty())?))
    }

    /// Starts a child that dies with the calling thread. `prepare` runs in the child, and must take
    /// no lock that another thread may hold.
    #[allow(clippy::unused_self)] // The signals must be blocked before the child can exit.
    pub fn spawn(
        &self,
        mut command: Command,
        prepare: impl Fn() -> io::Result<()> + Send + Sync + 'static,
    ) -> io::Result<Child> {
        // SAFETY: no handler is installed, and `prepare` takes no locks but the allocator's, which
        // `fork` leaves usable.
        unsafe {
            command.pre_exec(move || {
                prepare()?;
                for terminal in FROM_TERMINAL {
                    signal(terminal, SigHandler::SigDfl)?;
                }
                Ok(())
            });
        }
        die_with_parent(unblocked(&mut command), Signal::SIGKILL).start_private()
    }

    pub fn wait(&self, mut child: Child) -> io::Result<ExitStatus> {
        loop {
            let received = match self.0.read_signal() {
                Err(Errno::EINTR) => None,
                result => result?,
            };
            if let Some(status) = child.try_wait()? {
                return Ok(status);
            }
            let Some(received) = received else { continue };
            let number = received.ssi_signo.cast_signed();
            // The kernel's own signals have positive codes. A terminal sends its to the program
            // too.
            let is_from_process = received.ssi_code <= 0 && received.ssi_pid != std::process::id();
            if is_from_process || [libc::SIGHUP, libc::SIGCONT].contains(&number) {
                // SAFETY: the call accesses no memory. `nix` cannot send real-time signals.
                Errno::result(unsafe { libc::kill(child.id().cast_signed(), number) })?;
            } else if number == libc::SIGTSTP {
                // After Ctrl-Z, the shell waits for this process to stop.
                let stop = SigSet::from(Signal::SIGTSTP);
                raise(Signal::SIGTSTP)?;
                stop.thread_unblock()?;
                stop.thread_block()?;
            }
        }
    }

    /// Takes the waiting signals, and returns `true` if one asks this process to end.
    pub fn is_interrupted(&self) -> bool {
        let mut files = [PollFd::new(self.0.as_fd(), PollFlags::POLLIN)];
        while poll(&mut files, PollTimeout::ZERO) == Ok(1)
            && let Ok(Some(received)) = self.0.read_signal()
        {
            if [libc::SIGINT, libc::SIGTERM].contains(&received.ssi_signo.cast_signed()) {
                return true;
            }
        }
        false
    }

    /// Ends this process with the signal that has ended a child, if any. A shell leaves a loop only
    /// if its command has died of Ctrl-C.
    pub fn die_like(status: ExitStatus) {
        let Some(Ok(fatal)) = status.signal().map(Signal::try_from) else {
            return;
        };
        // If a step fails, the caller exits with the usual code instead.
        let _ = prctl::set_dumpable(false);
        // SAFETY: no handler is installed.
        let _ = unsafe { signal(fatal, SigHandler::SigDfl) };
        let _ = SigSet::from(fatal).thread_unblock();
        let _ = raise(fatal);
    }
}
