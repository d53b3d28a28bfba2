//! Passes `SIGSTOP` on to a program, although its stand-in cannot catch that signal.
//!
//! A second process traces the stand-in, and so sees the signal. Where it may not, it polls.
#![allow(unsafe_code)] // `nix` lacks `PTRACE_LISTEN` and `PR_SET_PTRACER`.

use std::io::{self, Read, Write};
use std::os::unix::net::UnixStream;
use std::thread;
use std::time::Duration;

use nix::errno::Errno;
use nix::sys::ptrace;
use nix::sys::signal::{SigSet, Signal, kill};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::{Pid, setpgid};

use longhaul_core::processes;

use super::namespaces::fork_child;
use longhaul_agent::process_control::set_name;
use longhaul_core::child::set_death_signal;

const POLL_INTERVAL: Duration = Duration::from_millis(20);

#[derive(Debug)]
pub struct StopRelay {
    process: Pid,
    socket: UnixStream,
}

impl StopRelay {
    /// Starts the relay of this single-threaded process, which must not have entered a node yet.
    pub(super) fn start() -> io::Result<Self> {
        let (socket, remote) = UnixStream::pair()?;
        let parent = Pid::this();
        let process =
            fork_child(|| i32::from(relay(parent, remote).is_err())).map_err(io::Error::other)?;
        // SAFETY: the call accesses no memory. It fails without Yama, where it is not needed.
        unsafe {
            libc::prctl(
                libc::PR_SET_PTRACER,
                libc::c_long::from(process.as_raw()),
                0,
                0,
                0,
            )
        };
        Ok(Self { process, socket })
    }

    pub(super) fn forward_to(&mut self, program: u32) -> io::Result<()> {
        self.socket.write_all(&program.to_ne_bytes())
    }
}

impl Drop for StopRelay {
    fn drop(&mut self) {
        let _ = kill(self.process, Signal::SIGKILL).and_then(|()| waitpid(self.process, None));
    }
}

fn relay(parent: Pid, mut socket: UnixStream) -> io::Result<()> {
    set_name("lh-signals");
    SigSet::all().thread_block()?;
    match set_death_signal(parent, Signal::SIGKILL) {
        Err(Errno::ESRCH) => return Ok(()),
        result => result?,
    }
    // A stop of the whole process group must not stop the tracer.
    setpgid(Pid::this(), Pid::this())?;
    let mut program = [0; 4];
    socket.read_exact(&mut program)?;
    let program = Pid::from_raw(i32::from_ne_bytes(program));
    match ptrace::seize(parent, ptrace::Options::empty()) {
        Ok(()) => Ok(trace(parent, program)?),
        Err(_) => poll(parent, program),
    }
}

/// Stops `program` with `parent`, which passes on `SIGCONT` itself.
fn trace(parent: Pid, program: Pid) -> nix::Result<()> {
    loop {
        match waitpid(parent, Some(WaitPidFlag::__WALL))? {
            WaitStatus::Stopped(_, signal) => ptrace::cont(parent, signal)?,
            WaitStatus::PtraceEvent(_, Signal::SIGTRAP, _) => ptrace::cont(parent, None)?,
            WaitStatus::PtraceEvent(_, signal, _) => {
                if signal == Signal::SIGSTOP {
                    kill(program, signal)?;
                }
                // SAFETY: this request accesses no memory.
                unsafe { libc::ptrace(libc::PTRACE_LISTEN, parent.as_raw(), 0_usize, 0_usize) };
            }
            _ => return Ok(()),
        }
    }
}

fn poll(parent: Pid, program: Pid) -> io::Result<()> {
    let mut was_stopped = false;
    loop {
        let is_stopped = processes::stat(parent).ok_or(Errno::ESRCH)?.state == 'T';
        if std::mem::replace(&mut was_stopped, is_stopped) != is_stopped {
            kill(
                program,
                if is_stopped {
                    Signal::SIGSTOP
                } else {
                    Signal::SIGCONT
                },
            )?;
        }
        thread::sleep(POLL_INTERVAL);
    }
}
