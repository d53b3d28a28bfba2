//! Process helpers: forking, pidfds, descriptor passing, and detaching from the parent.
#![allow(unsafe_code)] // fork, close_range and the pidfd calls have no safe wrapper

use std::fs::OpenOptions;
use std::io::{self, IoSlice, IoSliceMut};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, FromRawFd, OwnedFd, RawFd};
use std::time::Duration;

use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::prctl;
use nix::sys::signal::{SigHandler, Signal, signal};
use nix::sys::socket::{ControlMessage, ControlMessageOwned, MsgFlags, recvmsg, sendmsg};
use nix::sys::wait::{WaitStatus, waitpid};
use nix::unistd::{ForkResult, Pid, dup2_stderr, dup2_stdin, dup2_stdout, fork, setsid};

/// Runs `child` in a forked process, which exits with the code that it returns.
///
/// Call only while the process has one thread: the child of a threaded process may hold locks that
/// are never released.
pub fn fork_off(child: impl FnOnce() -> i32) -> io::Result<Pid> {
    // SAFETY: the process is single-threaded here, so the child inherits no lock held by another
    // thread; it ends with `_exit`, so no destructor or exit handler of the parent runs twice.
    match unsafe { fork() }? {
        ForkResult::Parent { child } => Ok(child),
        ForkResult::Child => {
            let code = child();
            // SAFETY: ends this process at once.
            unsafe { libc::_exit(code) }
        }
    }
}

/// Closes all descriptors except `kept`. A forked child uses this to release those it has
/// inherited.
pub fn close_all_but(kept: &[RawFd]) {
    let mut kept: Vec<u32> = kept
        .iter()
        .filter_map(|fd| u32::try_from(*fd).ok())
        .collect();
    kept.sort_unstable();
    let mut first = 0;
    for fd in kept.into_iter().chain([u32::MAX]) {
        if fd > first {
            let last = if fd == u32::MAX { fd } else { fd - 1 };
            // SAFETY: the caller is a newly forked child that uses none of the other descriptors,
            // and its parent has its own copies.
            let _ = unsafe { libc::syscall(libc::SYS_close_range, first, last, 0) };
        }
        first = fd.saturating_add(1);
    }
}

/// Detaches from the starting process: creates a new session, redirects the standard streams to
/// `/dev/null`, and changes to `/`.
pub fn leave_starter() -> io::Result<()> {
    setsid()?;
    let nothing = OpenOptions::new()
        .read(true)
        .write(true)
        .open("/dev/null")?;
    dup2_stdin(&nothing)?;
    dup2_stdout(&nothing)?;
    dup2_stderr(&nothing)?;
    std::env::set_current_dir("/")
}

/// Sets the process name that `ps` shows.
pub fn set_name(name: &str) {
    let Ok(name) = std::ffi::CString::new(name) else {
        return;
    };
    let _ = prctl::set_name(&name);
}

/// Ignores termination signals. They are often sent to a whole process group, and processes that
/// clean up after others must survive them.
pub fn outlast_signals() {
    for ending in [
        Signal::SIGTERM,
        Signal::SIGINT,
        Signal::SIGHUP,
        Signal::SIGQUIT,
    ] {
        // SAFETY: ignoring a signal installs no handler.
        let _ = unsafe { signal(ending, SigHandler::SigIgn) };
    }
}

/// Makes the allocator keep freed memory instead of returning it to the kernel.
///
/// Each apply allocates thousands of objects, and faulting their pages in again is slow, especially
/// on User-Mode Linux. Up to `KEPT_MEMORY` is kept. This affects only glibc.
pub fn keep_freed_memory() {
    #[cfg(target_env = "gnu")]
    for (parameter, bytes) in [
        (libc::M_TRIM_THRESHOLD, KEPT_MEMORY),
        (libc::M_MMAP_THRESHOLD, LARGEST_ON_HEAP),
        (libc::M_TOP_PAD, HEAP_STEP),
    ] {
        // SAFETY: the call sets one integer parameter of the allocator, and an invalid value has no
        // effect.
        let _ = unsafe { libc::mallopt(parameter, bytes) };
    }
}

/// Maximum number of freed bytes that a process keeps at the top of its heap.
#[cfg(target_env = "gnu")]
const KEPT_MEMORY: i32 = 64 << 20;
/// Size above which allocations are mapped separately and unmapped when freed. This is glibc's
/// maximum.
#[cfg(target_env = "gnu")]
const LARGEST_ON_HEAP: i32 = 32 << 20;
/// Extra bytes by which the heap grows beyond each request.
#[cfg(target_env = "gnu")]
const HEAP_STEP: i32 = 1 << 20;

/// A process handle based on a pidfd, which is safe against PID reuse.
#[derive(Debug)]
pub struct ProcessHandle {
    pid: Pid,
    file: OwnedFd,
}

impl ProcessHandle {
    pub fn open(pid: Pid) -> io::Result<Self> {
        // SAFETY: the call takes only integers.
        let fd = unsafe { libc::syscall(libc::SYS_pidfd_open, pid.as_raw(), 0) };
        let fd = RawFd::try_from(Errno::result(fd)?).map_err(io::Error::other)?;
        // SAFETY: the kernel has just created this descriptor for this call.
        let file = unsafe { OwnedFd::from_raw_fd(fd) };
        Ok(Self { pid, file })
    }

    /// Wraps a pidfd received from another process.
    pub const fn from_file(pid: Pid, file: OwnedFd) -> Self {
        Self { pid, file }
    }

    pub const fn pid(&self) -> Pid {
        self.pid
    }

    /// Returns the pidfd, which becomes readable when the process exits.
    pub fn as_fd(&self) -> BorrowedFd<'_> {
        self.file.as_fd()
    }

    pub fn poll_fd(&self) -> PollFd<'_> {
        PollFd::new(self.file.as_fd(), PollFlags::POLLIN)
    }

    /// Waits for the process to exit. Returns `false` if `timeout` elapses first.
    pub fn ends_within(&self, timeout: Duration) -> bool {
        let mut fds = [self.poll_fd()];
        matches!(poll(&mut fds, poll_timeout(timeout)), Ok(count) if count > 0)
    }

    /// Kills the process. Does nothing if it has already exited.
    pub fn kill(&self) {
        self.signal(Signal::SIGKILL);
    }

    /// Resumes the process if it is suspended.
    pub fn resume(&self) {
        self.signal(Signal::SIGCONT);
    }

    fn signal(&self, signal: Signal) {
        // SAFETY: the descriptor is owned and open, and the `siginfo` pointer may be null.
        let _ = unsafe {
            libc::syscall(
                libc::SYS_pidfd_send_signal,
                self.file.as_raw_fd(),
                signal as libc::c_int,
                std::ptr::null::<libc::siginfo_t>(),
                0,
            )
        };
    }

    /// Reaps a child, killing it if it has not exited within `timeout`. Returns a description of
    /// how it ended.
    pub fn end(&self, timeout: Duration) -> String {
        if !self.ends_within(timeout) {
            self.kill();
            let _ = self.reap();
            return "did not exit in time and was killed".to_owned();
        }
        match self.reap() {
            Ok(WaitStatus::Exited(_, code)) => format!("exited with code {code}"),
            Ok(WaitStatus::Signaled(_, signal, _)) => format!("was killed by {signal}"),
            _ => "exited".to_owned(),
        }
    }

    /// Waits for a child to exit.
    fn reap(&self) -> nix::Result<WaitStatus> {
        loop {
            match waitpid(self.pid, None) {
                Err(Errno::EINTR) => {}
                status => return status,
            }
        }
    }
}

/// Sends bytes with descriptors attached.
pub fn send_files(
    socket: BorrowedFd<'_>,
    bytes: &[u8],
    files: &[RawFd],
    flags: MsgFlags,
) -> nix::Result<()> {
    let rights = [ControlMessage::ScmRights(files)];
    let rights = if files.is_empty() { &[][..] } else { &rights };
    let parts = [IoSlice::new(bytes)];
    sendmsg::<()>(socket.as_raw_fd(), &parts, rights, flags, None)?;
    Ok(())
}

/// Receives a short message and its attached descriptors. The message is empty at the end of the
/// stream.
pub fn receive_files(
    socket: BorrowedFd<'_>,
    flags: MsgFlags,
) -> nix::Result<(Vec<u8>, Vec<OwnedFd>)> {
    let mut bytes = [0u8; 4096];
    let mut space = nix::cmsg_space!([RawFd; 8]);
    let mut parts = [IoSliceMut::new(&mut bytes)];
    let flags = flags | MsgFlags::MSG_CMSG_CLOEXEC;
    let message = recvmsg::<()>(socket.as_raw_fd(), &mut parts, Some(&mut space), flags)?;
    let mut files = Vec::new();
    for control in message.cmsgs()? {
        if let ControlMessageOwned::ScmRights(raw) = control {
            // SAFETY: the kernel has just installed these descriptors for this call.
            files.extend(
                raw.into_iter()
                    .map(|raw| unsafe { OwnedFd::from_raw_fd(raw) }),
            );
        }
    }
    let length = message.bytes;
    Ok((bytes[..length].to_vec(), files))
}

/// Waits until some of the `files` are ready, and returns their tags. The result is empty after a
/// timeout or a signal.
pub fn ready<S>(files: Vec<(S, PollFd<'_>)>, timeout: Duration) -> io::Result<Vec<S>> {
    let (sources, mut fds): (Vec<S>, Vec<PollFd<'_>>) = files.into_iter().unzip();
    match poll(&mut fds, poll_timeout(timeout)) {
        Err(Errno::EINTR) => return Ok(Vec::new()),
        polled => polled?,
    };
    Ok(sources
        .into_iter()
        .zip(fds)
        .filter(|(_, fd)| fd.any().unwrap_or(true))
        .map(|(source, _)| source)
        .collect())
}

/// Converts a duration to a poll timeout, rounding up.
fn poll_timeout(duration: Duration) -> PollTimeout {
    PollTimeout::try_from(duration.as_nanos().div_ceil(1_000_000)).unwrap_or(PollTimeout::MAX)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use std::process::Command;

    #[test]
    #[allow(clippy::zombie_processes)] // they are waited for by their process files
    fn end_describes_how_child_exited() {
        let child = Command::new("sleep").arg("1000").spawn().unwrap();
        let process =
            ProcessHandle::open(Pid::from_raw(i32::try_from(child.id()).unwrap())).unwrap();
        assert!(!process.ends_within(Duration::ZERO));
        process.kill();
        assert!(process.ends_within(Duration::from_secs(10)));
        assert_eq!(process.end(Duration::ZERO), "was killed by SIGKILL");
        process.kill();
        let child = Command::new("false").spawn().unwrap();
        let process =
            ProcessHandle::open(Pid::from_raw(i32::try_from(child.id()).unwrap())).unwrap();
        assert!(process.ends_within(Duration::from_secs(10)));
        assert_eq!(process.end(Duration::ZERO), "exited with code 1");
    }
}
