//! The signals of children, and of the processes that supervise them.
#![allow(unsafe_code)] // `pre_exec` runs between fork and exec.

use std::os::unix::process::CommandExt;
use std::process::Command;

use nix::errno::Errno;
use nix::sys::prctl;
use nix::sys::signal::{SigSet, Signal};
use nix::sys::signalfd::{SfdFlags, SignalFd};
use nix::unistd::Pid;

/// Clears the signal mask in the child, which would otherwise inherit the signals that this process
/// blocks.
pub fn unblocked(command: &mut Command) -> &mut Command {
    // SAFETY: only `sigprocmask` is called, which is allowed between fork and exec.
    unsafe { command.pre_exec(|| Ok(SigSet::empty().thread_set_mask()?)) }
}

/// Makes the child receive `signal` when the thread that started it ends. Call this after any
/// `pre_exec` that changes the user or the user namespace, as those reset the signal.
pub fn die_with_parent(command: &mut Command, signal: Signal) -> &mut Command {
    let parent = Pid::this();
    // SAFETY: only system calls are made, which are allowed between fork and exec.
    unsafe { command.pre_exec(move || Ok(set_death_signal(parent, signal)?)) }
}

/// Makes the calling process receive `signal` when `parent` dies. Fails if it is known to be dead,
/// as no signal comes then. A parent in another PID namespace cannot be checked.
pub fn set_death_signal(parent: Pid, signal: Signal) -> nix::Result<()> {
    prctl::set_pdeathsig(signal)?;
    if [parent, Pid::from_raw(0)].contains(&Pid::parent()) {
        Ok(())
    } else {
        Err(Errno::ESRCH)
    }
}

/// Blocks `signals` in the calling thread and in those that it starts, and returns a descriptor
/// from which to read them.
pub fn queue_signals(signals: &SigSet, flags: SfdFlags) -> nix::Result<SignalFd> {
    signals.thread_block()?;
    SignalFd::with_flags(signals, flags | SfdFlags::SFD_CLOEXEC)
}
