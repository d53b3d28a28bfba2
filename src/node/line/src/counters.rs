//! The counters that the line's thread keeps for each sender.

use std::sync::atomic::{AtomicBool, AtomicI32, AtomicU64, Ordering};
use std::sync::{Mutex, OnceLock};

use serde::{Deserialize, Serialize};

use super::capture::CaptureSockets;
use super::cpu_priority::CpuPriority;
use super::lateness::Lateness;
use super::monotonic_time::MonotonicTime;
use super::timestamp_conversion;
use longhaul_core::sync::lock;
use longhaul_core::units::Span;

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct LineCounters {
    pub captured: u64,
    pub emitted: u64,
    pub held: u64,
    /// Captured packets that match no path, or whose path has no impairment; they are emitted
    /// immediately.
    pub unmatched: u64,
    /// Packets emitted more than a millisecond after their due time.
    pub late: u64,
    /// Details of the late packets, including those from before a move to a central line.
    pub lateness: Lateness,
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
    /// Time until the delays of all held packets have ended, or `None` if there are none.
    pub held_wait: Option<Span>,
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
    /// The priority of the line's thread, or `None` if there is no thread.
    pub priority: Option<CpuPriority>,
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
    pub(crate) lost: AtomicU64,
    pub(crate) duplicated: AtomicU64,
    pub(crate) dropped_queue: AtomicU64,
    pub(crate) dropped_early: AtomicU64,
    pub(crate) marked: AtomicU64,
    /// The time at which the uplink's backlog will have been sent, or 0 without an uplink.
    pub(crate) uplink_free: AtomicU64,
    /// The due time of the last packet on a cut path, or 0 if there is none.
    pub(crate) cut_due: AtomicU64,
    /// The latest due time of any packet so far.
    pub(crate) last_due: AtomicU64,
    pub(crate) dropped_memory: AtomicU64,
    pub(crate) dropped_emit: AtomicU64,
    pub(crate) dropped_unsupported: AtomicU64,
    pub(crate) slowed: AtomicU64,
    pub(crate) niceness: AtomicI32,
    dropped_capture: AtomicU64,
    /// Packets whose lateness was measured.
    timed: AtomicU64,
    late: AtomicU64,
    late_total_micros: AtomicU64,
    late_max_nanos: AtomicU64,
    overloads: AtomicU64,
}

impl AtomicCounters {
    pub(crate) fn add_lateness(&self, lateness: Lateness) {
        add(&self.timed, lateness.packets);
        if lateness.late > 0 {
            self.late_max_nanos
                .fetch_max(lateness.max.as_nanos(), Ordering::Relaxed);
            add(&self.late_total_micros, lateness.total_micros);
            add(&self.late, lateness.late);
            add(&self.overloads, lateness.overloads);
        }
    }
}

pub(crate) fn add(counter: &AtomicU64, count: u64) {
    if count > 0 {
        counter.fetch_add(count, Ordering::Relaxed);
    }
}

#[derive(Debug, Default)]
pub(crate) struct SenderStatus {
    pub(crate) numbers: AtomicCounters,
    /// True if large segments may be sent through the interface's egress.
    pub(crate) kernel_segments: AtomicBool,
    /// True if all packets must be sent that way.
    pub(crate) uses_qdisc: AtomicBool,
    pub(crate) priority: OnceLock<CpuPriority>,
    failure: Mutex<Option<String>>,
}

impl SenderStatus {
    pub(crate) fn failure(&self) -> Option<String> {
        lock(&self.failure).clone()
    }

    pub(crate) fn fail(&self, failure: String) {
        *lock(&self.failure) = Some(failure);
    }

    /// Returns the lateness without reading the capture sockets, which would reset drop counts that
    /// may belong to a central line by now.
    pub(crate) fn lateness(&self) -> Lateness {
        let numbers = &self.numbers;
        Lateness {
            overloads: read(&numbers.overloads),
            late: read(&numbers.late),
            total_micros: read(&numbers.late_total_micros),
            max: Span::from_nanos(read(&numbers.late_max_nanos)),
            slowed: read(&numbers.slowed),
            packets: read(&numbers.timed),
            dropped: read(&numbers.dropped_capture) + read(&numbers.dropped_memory),
            priority: self.priority.get().copied(),
        }
    }

    pub(crate) fn counters(&self, capture: &CaptureSockets) -> LineCounters {
        let numbers = &self.numbers;
        add(&numbers.dropped_capture, capture.drops());
        // Load this first, with acquire ordering: if nothing is held, the other counters include
        // every packet.
        let held = numbers.held.load(Ordering::Acquire);
        let free = read(&numbers.uplink_free);
        let cut_due = read(&numbers.cut_due);
        LineCounters {
            captured: read(&numbers.captured),
            emitted: read(&numbers.emitted),
            held,
            unmatched: read(&numbers.unmatched),
            late: read(&numbers.late),
            lateness: self.lateness(),
            lost: read(&numbers.lost),
            duplicated: read(&numbers.duplicated),
            dropped_queue: read(&numbers.dropped_queue),
            dropped_early: read(&numbers.dropped_early),
            marked: read(&numbers.marked),
            uplink_wait: (free > 0)
                .then(|| MonotonicTime::from_nanos(free).since(timestamp_conversion::now())),
            cut_wait: (cut_due > 0)
                .then(|| MonotonicTime::from_nanos(cut_due).since(timestamp_conversion::now())),
            held_wait: (held > 0).then(|| {
                MonotonicTime::from_nanos(read(&numbers.last_due))
                    .since(timestamp_conversion::now())
            }),
            dropped_memory: read(&numbers.dropped_memory),
            dropped_emit: read(&numbers.dropped_emit),
            dropped_capture: read(&numbers.dropped_capture),
            dropped_unsupported: read(&numbers.dropped_unsupported),
            niceness: numbers.niceness.load(Ordering::Relaxed),
            priority: self.priority.get().copied(),
            receive_buffer: capture.receive_buffer(),
            receive_sockets: capture.sockets.len(),
            failure: self.failure(),
        }
    }
}

fn read(counter: &AtomicU64) -> u64 {
    counter.load(Ordering::Relaxed)
}
