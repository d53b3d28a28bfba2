//! Keeps CPUs awake, so that the timers of delayed packets fire on time.
//!
//! An idle CPU of a virtual machine is handed back to the host, and can take milliseconds to
//! return. Requests for a low wake-up latency (`/dev/cpu_dma_latency`) need root, and have no
//! effect without a `cpuidle` driver, which most guests lack. A separate process therefore spins on
//! each CPU, at the lowest priority.

mod keep_awake_decision;
mod spinner;

use std::io;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd};
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixListener};
use std::process::{Command, Stdio};
use std::time::Duration;

use longhaul_core::child::{Child, Start};
use nix::poll::{PollFd, PollFlags};
use nix::sys::socket::{
    AddressFamily, LinkAddr, SockFlag, SockProtocol, SockType, SockaddrLike, bind, socket,
};
use nix::sys::wait::waitpid;
use nix::unistd::{Pid, setsid};

pub use self::keep_awake_decision::{
    InvalidKeepAwakeValue, VARIABLE, has_quota, is_wanted, setting,
};
use self::spinner::SpinnerThreads;
use crate::process_control::{
    ProcessHandle, close_all_but, fork_off, leave_starter, ready, set_name,
};

/// The hidden subcommand that runs [`main`].
pub const COMMAND: &str = "keep-awake";

const WHILE_BUSY: &str = "--while-busy";

/// The interval between checks for packets, and the time without packets after which the CPUs may
/// idle.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
const IDLE_TIMEOUT: Duration = Duration::from_secs(1);

/// When to keep the CPUs awake.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AwakePolicy {
    Always,
    /// Keep the CPUs awake only while packets pass through an interface of the network namespace.
    Busy,
}

/// A guard that keeps the CPUs awake until it is dropped or this process exits.
#[derive(Debug)]
pub struct AwakeGuard(Child);

impl AwakeGuard {
    /// Starts the keep-awake process by running `program`, which must be `longhaul`.
    pub fn start(mut program: Command, policy: AwakePolicy) -> io::Result<Self> {
        program
            .arg(COMMAND)
            .args((policy == AwakePolicy::Busy).then_some(WHILE_BUSY));
        program
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .start()
            .map(Self)
    }
}

impl Drop for AwakeGuard {
    fn drop(&mut self) {
        // On a busy machine, threads at idle priority take long to exit, so do not wait for them.
        drop(self.0.stdin.take());
        let pid = Pid::from_raw(self.0.id().cast_signed());
        let _ = std::thread::Builder::new().spawn(move || waitpid(pid, None));
    }
}

/// Runs the keep-awake subcommand until its standard input is closed.
pub fn main() -> io::Result<()> {
    let input = io::stdin();
    // Do not keep the caller's files open, such as a pipe that another process reads to its end.
    close_all_but(&[0, 1, 2]);
    std::env::set_current_dir("/")?;
    setsid()?;
    let spinners = SpinnerThreads::start()?;
    if std::env::args().any(|arg| arg == WHILE_BUSY) {
        return follow_packets(&spinners, input.as_fd(), || Some(0));
    }
    spinners.set_active(true);
    while !is_readable(input.as_fd(), Duration::MAX)? {}
    spinners.set_active(false);
    Ok(())
}

/// Starts a process that keeps the CPUs awake while this network namespace delays packets, until
/// `keeper` exits. This process must be single-threaded.
pub(crate) fn start_beside(keeper: Pid) -> io::Result<()> {
    if has_quota() {
        return Ok(());
    }
    let name = SocketAddr::from_abstract_name(format!("longhaul-awake-{keeper}"))?;
    let lock = match UnixListener::bind_addr(&name) {
        Err(error) if error.kind() == io::ErrorKind::AddrInUse => return Ok(()),
        lock => lock?,
    };
    let keeper = ProcessHandle::open(keeper)?;
    // Fork twice, so that init adopts the process.
    let parent = fork_off(|| {
        i32::from(fork_off(|| i32::from(run_beside(&lock, &keeper).is_err())).is_err())
    })?;
    waitpid(parent, None)?;
    Ok(())
}

/// Main function of the process forked by [`start_beside`]. Keeps `lock` open while it runs.
fn run_beside(lock: &UnixListener, keeper: &ProcessHandle) -> io::Result<()> {
    close_all_but(&[lock.as_raw_fd(), keeper.as_fd().as_raw_fd()]);
    leave_starter()?;
    crate::privilege::reduce().map_err(io::Error::other)?;
    follow_packets(&SpinnerThreads::start()?, keeper.as_fd(), || {
        nix::net::if_::if_nametoindex(longhaul_tc::DEVICE).ok()
    })
}

/// Keeps the spinning threads active while packets pass through an interface. Returns when
/// `lifeline` becomes readable. Interface index 0 means all interfaces.
fn follow_packets(
    spinners: &SpinnerThreads,
    lifeline: BorrowedFd<'_>,
    interface: impl Fn() -> Option<u32>,
) -> io::Result<()> {
    set_name("lh-awake");
    while !is_readable(
        lifeline,
        if spinners.is_active() {
            CHECK_INTERVAL
        } else {
            Duration::ZERO
        },
    )? {
        // A packet socket copies every packet, so keep it open only until the first packet arrives.
        let Some(tap) = interface().and_then(|index| open_tap(index).ok()) else {
            spinners.set_active(false);
            is_readable(lifeline, CHECK_INTERVAL)?;
            continue;
        };
        let files = [(true, tap.as_fd()), (false, lifeline)];
        let wait = |timeout| {
            ready(
                files
                    .map(|(is_tap, file)| (is_tap, PollFd::new(file, PollFlags::POLLIN)))
                    .into(),
                timeout,
            )
        };
        let mut woken = wait(IDLE_TIMEOUT)?;
        if woken.is_empty() {
            spinners.set_active(false);
            woken = wait(Duration::MAX)?;
        }
        spinners.set_active(woken == [true]);
    }
    spinners.set_active(false);
    Ok(())
}

fn is_readable(file: BorrowedFd<'_>, timeout: Duration) -> io::Result<bool> {
    Ok(!ready(vec![((), PollFd::new(file, PollFlags::POLLIN))], timeout)?.is_empty())
}

/// Opens a packet socket that becomes readable when a packet passes through the interface or the
/// interface is removed.
#[allow(unsafe_code)] // `nix` has no safe way to build the address of a packet socket.
fn open_tap(index: u32) -> io::Result<OwnedFd> {
    if index == 0 {
        return Ok(socket(
            AddressFamily::Packet,
            SockType::Raw,
            SockFlag::SOCK_CLOEXEC,
            SockProtocol::EthAll,
        )?);
    }
    let tap = socket(
        AddressFamily::Packet,
        SockType::Raw,
        SockFlag::SOCK_CLOEXEC,
        None,
    )?;
    let raw = libc::sockaddr_ll {
        sll_family: AddressFamily::Packet as u16,
        sll_protocol: SockProtocol::EthAll as u16,
        sll_ifindex: index.cast_signed(),
        sll_hatype: 0,
        sll_pkttype: 0,
        sll_halen: 0,
        sll_addr: [0; 8],
    };
    // SAFETY: the pointer is to a whole `sockaddr_ll`, which is only read.
    let address = unsafe { LinkAddr::from_raw((&raw const raw).cast(), None) };
    bind(
        tap.as_raw_fd(),
        &address.ok_or(io::ErrorKind::InvalidInput)?,
    )?;
    Ok(tap)
}
