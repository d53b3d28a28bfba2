//! State shared between the line's owner and its thread: commands and counters.

use std::collections::BTreeMap;
use std::io;
use std::sync::atomic::{AtomicBool, AtomicI32, AtomicU64, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};

use nix::sys::eventfd::{EfdFlags, EventFd};

use super::capture::Sockets;
use super::clock;
use super::error::LineError;
use super::moment::Moment;
use super::paths::Paths;
use longhaul_core::units::Span;
use longhaul_shaping::{Impairment, Selector};

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct LineCounters {
    pub captured: u64,
    pub emitted: u64,
    pub held: u64,
    /// Captured packets that match no path, or whose path has no impairment; they are emitted
    /// immediately.
    pub unmatched: u64,
    /// Packets emitted more than a millisecond after their due time.
    pub late: u64,
    /// Captured packets dropped by the configured loss of their path.
    pub lost: u64,
    /// Duplicates created by the configured duplication.
    pub duplicated: u64,
    /// Captured packets dropped by the configured queue of a link.
    pub dropped_queue: u64,
    /// The part of `dropped_queue` that a queue discipline dropped before its queue was full.
    pub dropped_early: u64,
    /// Packets that a queue discipline marked with ECN.
    pub marked: u64,
    /// Current queueing delay of the uplink, or `None` if there is no uplink.
    pub uplink_wait: Option<Span>,
    /// Time until cut paths have delivered their earlier packets, or `None` if they hold none.
    pub cut_wait: Option<Span>,
    /// Captured packets dropped because of the memory limit.
    pub dropped_memory: u64,
    /// Captured packets lost because the real interface did not accept them.
    pub dropped_emit: u64,
    /// Packets lost before they were captured, because the receive buffer was full.
    pub dropped_capture: u64,
    /// Packets lost because they cannot be captured with their offloads, such as segments inside a
    /// tunnel.
    pub dropped_unsupported: u64,
    /// The niceness of the line's thread: −20 where that is permitted, 0 otherwise.
    pub niceness: i32,
    /// Total size of the receive buffers in bytes, as the kernel counts it.
    pub receive_buffer: usize,
    /// Number of sockets over which the receive buffer is split.
    pub receive_sockets: usize,
    /// The last error that caused a drop or stopped the line.
    pub failure: Option<String>,
}

impl LineCounters {
    /// Returns the number of unintended drops.
    pub fn dropped(&self) -> u64 {
        self.dropped_memory + self.dropped_emit + self.dropped_capture + self.dropped_unsupported
    }
}

#[derive(Debug, Default)]
pub(crate) struct AtomicCounters {
    pub(crate) captured: AtomicU64,
    pub(crate) emitted: AtomicU64,
    pub(crate) held: AtomicU64,
    pub(crate) unmatched: AtomicU64,
    pub(crate) late: AtomicU64,
    pub(crate) lost: AtomicU64,
    pub(crate) duplicated: AtomicU64,
    pub(crate) dropped_queue: AtomicU64,
    pub(crate) dropped_early: AtomicU64,
    pub(crate) marked: AtomicU64,
    /// The time at which the uplink's backlog will have been sent, on the monotonic clock.
    pub(crate) uplink_free: AtomicU64,
    /// The due time of the last packet on a cut path, or 0 if there is none.
    pub(crate) cut_due: AtomicU64,
    pub(crate) dropped_memory: AtomicU64,
    pub(crate) dropped_emit: AtomicU64,
    pub(crate) dropped_unsupported: AtomicU64,
    pub(crate) niceness: AtomicI32,
    dropped_capture: AtomicU64,
}

pub(crate) fn add(counter: &AtomicU64, count: u64) {
    if count > 0 {
        counter.fetch_add(count, Ordering::Relaxed);
    }
}

/// Pending commands for the delay line's thread, and how many it has executed.
#[derive(Debug, Default)]
struct Commands {
    table: Option<Paths>,
    stop: bool,
    /// Number of path table replacements requested so far.
    requested: u64,
    /// Number of path table replacements completed so far.
    done: u64,
    /// The reason why the thread has exited.
    ended: Option<String>,
}

#[derive(Debug)]
pub(crate) enum Command {
    /// Install this path table, then call [`Shared::done`].
    Replace(Paths),
    Stop,
}

#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) numbers: AtomicCounters,
    /// True if large segments may be sent through the interface's egress.
    pub(crate) kernel_segments: AtomicBool,
    commands: Mutex<Commands>,
    done: Condvar,
    wake: EventFd,
    failure: Mutex<Option<String>>,
    paths: Mutex<BTreeMap<Selector, Impairment>>,
    sockets: Arc<Sockets>,
    receive_buffer: usize,
}

impl Shared {
    /// Creates the state for a line that captures with `sockets`, whose buffers add up to
    /// `receive_buffer`.
    pub(crate) fn new(sockets: Arc<Sockets>, receive_buffer: usize) -> io::Result<Self> {
        Ok(Self {
            numbers: AtomicCounters::default(),
            kernel_segments: AtomicBool::new(false),
            commands: Mutex::default(),
            done: Condvar::new(),
            wake: EventFd::from_flags(EfdFlags::EFD_CLOEXEC | EfdFlags::EFD_NONBLOCK)?,
            failure: Mutex::default(),
            paths: Mutex::default(),
            sockets,
            receive_buffer,
        })
    }

    pub(crate) fn wake(&self) -> &EventFd {
        &self.wake
    }

    /// Asks the delay line's thread to install a new path table, and waits until it has.
    pub(crate) fn replace(&self, paths: &BTreeMap<Selector, Impairment>) -> Result<(), LineError> {
        let table = Paths::new(paths);
        let mut current = lock(&self.paths);
        let mut commands = lock(&self.commands);
        commands.table = Some(table);
        commands.requested += 1;
        let generation = commands.requested;
        // This only fails if the eventfd counter overflows.
        let _ = self.wake.write(1);
        while commands.done < generation && commands.ended.is_none() {
            commands = self
                .done
                .wait(commands)
                .unwrap_or_else(PoisonError::into_inner);
        }
        if let Some(reason) = &commands.ended {
            return Err(LineError::Stopped {
                reason: reason.clone(),
            });
        }
        current.clone_from(paths);
        Ok(())
    }

    pub(crate) fn paths(&self) -> BTreeMap<Selector, Impairment> {
        lock(&self.paths).clone()
    }

    pub(crate) fn stop(&self) {
        lock(&self.commands).stop = true;
        let _ = self.wake.write(1);
    }

    pub(crate) fn next_command(&self) -> Option<Command> {
        // Reset the event first, so that a command that arrives in between wakes the thread again.
        let _ = self.wake.read();
        let mut commands = lock(&self.commands);
        if commands.stop {
            return Some(Command::Stop);
        }
        commands.table.take().map(Command::Replace)
    }

    /// Signals that the most recently requested table is installed.
    pub(crate) fn done(&self) {
        let mut commands = lock(&self.commands);
        if commands.table.is_none() {
            commands.done = commands.requested;
        }
        self.done.notify_all();
    }

    pub(crate) fn end(&self, reason: String) {
        lock(&self.commands).ended = Some(reason);
        self.done.notify_all();
    }

    pub(crate) fn fail(&self, failure: String) {
        *lock(&self.failure) = Some(failure);
    }

    pub(crate) fn counters(&self) -> LineCounters {
        let numbers = &self.numbers;
        add(&numbers.dropped_capture, self.sockets.drops());
        // Load this first, with acquire ordering: if nothing is held, the other counters include
        // every packet.
        let held = numbers.held.load(Ordering::Acquire);
        let has_uplink = lock(&self.paths).values().any(|path| path.uplink.is_some());
        let free = Moment::from_nanos(read(&numbers.uplink_free));
        let cut_due = read(&numbers.cut_due);
        LineCounters {
            captured: read(&numbers.captured),
            emitted: read(&numbers.emitted),
            held,
            unmatched: read(&numbers.unmatched),
            late: read(&numbers.late),
            lost: read(&numbers.lost),
            duplicated: read(&numbers.duplicated),
            dropped_queue: read(&numbers.dropped_queue),
            dropped_early: read(&numbers.dropped_early),
            marked: read(&numbers.marked),
            uplink_wait: has_uplink.then(|| free.since(clock::now())),
            cut_wait: (cut_due > 0).then(|| Moment::from_nanos(cut_due).since(clock::now())),
            dropped_memory: read(&numbers.dropped_memory),
            dropped_emit: read(&numbers.dropped_emit),
            dropped_capture: read(&numbers.dropped_capture),
            dropped_unsupported: read(&numbers.dropped_unsupported),
            niceness: numbers.niceness.load(Ordering::Relaxed),
            receive_buffer: self.receive_buffer,
            receive_sockets: self.sockets.len(),
            failure: lock(&self.failure).clone(),
        }
    }
}

fn read(counter: &AtomicU64) -> u64 {
    counter.load(Ordering::Relaxed)
}

/// Locks a mutex, ignoring poisoning, as the guarded values stay valid.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
