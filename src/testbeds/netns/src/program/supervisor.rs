//! A program's supervisor (holder): starts its init process, logs its output, and forwards signals.

use std::ffi::OsStr;
use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::os::fd::AsFd;
use std::time::Duration;

use nix::fcntl::OFlag;
use nix::poll::{PollFd, PollFlags};
use nix::sys::prctl;
use nix::sys::signal::{SigSet, Signal, kill};
use nix::sys::signalfd::{SfdFlags, SignalFd};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::{Pid, pipe2};

use super::program_log::ProgramLog;
use super::resource_limits::ProgramCgroups;
use super::{
    BindMount, DOMAIN_VARIABLE, NOT_HELD, PAUSE, ProgramConfig, RESUME, SHUT_DOWN, StateReport,
    init_process, process_tree,
};
use crate::lab_process::die_with;
use crate::name_mounts::{NameMounts, bind};
use crate::namespaces::{fork_child, keep_mounts_inside, name_host};
use longhaul_agent::process_control::{ProcessHandle, ready};
use longhaul_core::child::queue_signals;
use longhaul_core::remedy;
use longhaul_tc::namespaces::{Namespace, NamespaceSetupError, SystemSettings, diagnose};
use longhaul_testbed::TestbedError;
use longhaul_testbed::error::system;

/// Interval between readiness probes of a port.
const PROBE_INTERVAL: Duration = Duration::from_millis(20);

/// Timeout of a readiness probe. It is short because the port is on the same node.
const PROBE_TIMEOUT: Duration = Duration::from_millis(100);

/// Runs the program described by a JSON [`ProgramConfig`], and returns its exit code.
pub fn main(config: Option<&OsStr>) -> i32 {
    let read = config
        .and_then(OsStr::to_str)
        .map(longhaul_core::json::from_str);
    let held = match read {
        Some(Ok(config)) => hold(&config),
        _ => Err(
            "this command is internal and cannot be started directly; use `longhaul run`"
                .to_owned()
                .into(),
        ),
    };
    held.unwrap_or_else(|error| {
        let _ = writeln!(io::stderr(), "{error}");
        NOT_HELD
    })
}

fn hold(config: &ProgramConfig) -> Result<i32, TestbedError> {
    let signals = take_signals().map_err(system("cannot block signals"))?;
    let log = config.log.display();
    let log = ProgramLog::open(&config.log)
        .map_err(remedy::writing)
        .map_err(system(format_args!("cannot write {log}")))?;
    let (read, write) =
        pipe2(OFlag::O_CLOEXEC).map_err(|errno| system("cannot create a pipe")(errno.into()))?;
    let group = ProgramCgroups::with(config.limits).map_err(TestbedError::boxed)?;
    // Without a PID namespace, init must kill the program's processes one by one, which it does on
    // SIGTERM.
    let end = if config.plain {
        prctl::set_child_subreaper(true).map_err(|errno| {
            system("cannot set PR_SET_CHILD_SUBREAPER to adopt the program's orphaned processes")(
                errno.into(),
            )
        })?;
        Signal::SIGTERM
    } else {
        isolate(&config.binds)?;
        if !config.host_name.is_empty() {
            name_host(&config.host_name);
            name_domain(config).map_err(system("cannot set the program's NIS domain name"))?;
        }
        Signal::SIGKILL
    };
    let names = (!config.plain)
        .then(|| NameMounts::watch(&config.binds))
        .transpose()
        .map_err(system("cannot watch the program's mounts"))?;
    let holder =
        ProcessHandle::open(Pid::this()).map_err(system("cannot open a pidfd for this process"))?;
    let init = fork_child(|| {
        die_with(&holder, end).map_or_else(
            |error| init_process::report_failure("cannot set the parent-death signal", &error),
            |()| init_process::run(config, write, group.as_ref()),
        )
    })?;
    let mut held = RunningProgram {
        init,
        end,
        plain: config.plain,
        signals,
        pipe: Some(std::fs::File::from(read)),
        log,
        names,
        port: config.port,
    };
    held.wait().map_err(system("cannot wait for the program"))
}

fn name_domain(config: &ProgramConfig) -> io::Result<()> {
    let mut variables = config.environment.iter();
    match variables.find(|(name, _)| name == DOMAIN_VARIABLE) {
        Some((_, domain)) => std::fs::write("/proc/sys/kernel/domainname", domain),
        None => Ok(()),
    }
}

/// Blocks the signals that the supervisor handles, and returns a descriptor to read them. The
/// program's init process inherits the signal mask.
fn take_signals() -> io::Result<SignalFd> {
    use Signal::{SIGCHLD, SIGHUP, SIGINT, SIGTERM};
    let signals = SigSet::from_iter([SIGCHLD, SIGTERM, SIGINT, SIGHUP, PAUSE, RESUME, SHUT_DOWN]);
    Ok(queue_signals(&signals, SfdFlags::SFD_NONBLOCK)?)
}

/// Enters new namespaces for the program and applies its bind mounts.
fn isolate(binds: &[BindMount]) -> Result<(), TestbedError> {
    create_namespaces().map_err(|error| diagnose(error, &SystemSettings::read()).one_line())?;
    for mount in binds {
        let what = format!(
            "cannot bind-mount {} on {}",
            mount.from.display(),
            mount.to.display()
        );
        bind(mount).map_err(system(what))?;
    }
    Ok(())
}

fn create_namespaces() -> Result<(), NamespaceSetupError> {
    Namespace::Mount.create()?;
    Namespace::Pid.create()?;
    Namespace::Ipc.create()?;
    keep_mounts_inside()
}

/// A running program.
struct RunningProgram {
    init: Pid,
    /// The signal that terminates the init process and all of the program's processes.
    end: Signal,
    /// True if the program runs without a PID namespace.
    plain: bool,
    signals: SignalFd,
    /// The program's output; `None` once all writers have closed it.
    pipe: Option<std::fs::File>,
    log: ProgramLog,
    names: Option<NameMounts>,
    /// The port to probe for readiness; `None` once it has accepted a connection.
    port: Option<(Ipv4Addr, u16)>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum PollSource {
    Signals,
    Output,
    Mounts,
}

impl RunningProgram {
    /// Waits until no process of the program is left, and returns its exit code.
    fn wait(&mut self) -> io::Result<i32> {
        loop {
            let mut files = vec![(
                PollSource::Signals,
                PollFd::new(self.signals.as_fd(), PollFlags::POLLIN),
            )];
            if let Some(pipe) = &self.pipe {
                let fd = PollFd::new(pipe.as_fd(), PollFlags::POLLIN);
                files.push((PollSource::Output, fd));
            }
            let mut timeout = if self.port.is_some() {
                PROBE_INTERVAL
            } else {
                Duration::MAX
            };
            if let Some(names) = &self.names {
                files.push((PollSource::Mounts, names.poll_fd()));
                timeout = timeout.min(names.timeout());
            }
            let sources = ready(files, timeout)?;
            if let Some(names) = &mut self.names
                && (sources.contains(&PollSource::Mounts) || names.timeout().is_zero())
            {
                names.restore();
            }
            if sources.contains(&PollSource::Output) {
                self.read_output()?;
            }
            if sources.contains(&PollSource::Signals)
                && let Some(code) = self.handle_signals()?
            {
                if self.plain {
                    // If init was killed, other processes may still be writing.
                    process_tree::end();
                }
                // All writers are gone, so this loop ends.
                while self.pipe.is_some() {
                    self.read_output()?;
                }
                self.log.finish(code);
                return Ok(code);
            }
            self.try_port();
        }
    }

    fn read_output(&mut self) -> io::Result<()> {
        let mut bytes = [0; 16_384];
        let Some(pipe) = &mut self.pipe else {
            return Ok(());
        };
        match pipe.read(&mut bytes) {
            Ok(0) => self.pipe = None,
            Ok(length) => self.log.append(&bytes[..length]),
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// Handles pending signals. Returns the exit code once the program has exited.
    fn handle_signals(&mut self) -> io::Result<Option<i32>> {
        while let Some(signal) = self.signals.read_signal()? {
            match i32::try_from(signal.ssi_signo).map(Signal::try_from) {
                Ok(Ok(Signal::SIGCHLD)) => match waitpid(self.init, Some(WaitPidFlag::WNOHANG))? {
                    WaitStatus::Exited(_, code) => return Ok(Some(code)),
                    WaitStatus::Signaled(_, signal, _) => return Ok(Some(128 + signal as i32)),
                    _ => {}
                },
                Ok(Ok(signal @ (PAUSE | RESUME | SHUT_DOWN))) => kill(self.init, signal)?,
                _ => kill(self.init, self.end)?,
            }
        }
        Ok(None)
    }

    fn try_port(&mut self) {
        let Some((address, port)) = self.port else {
            return;
        };
        if [Ipv4Addr::LOCALHOST, address].into_iter().any(|ip| {
            TcpStream::connect_timeout(&SocketAddr::from((ip, port)), PROBE_TIMEOUT).is_ok()
        }) {
            self.port = None;
            StateReport::Ready.print();
        }
    }
}
