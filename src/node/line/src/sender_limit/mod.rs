//! Slows down the TCP senders of a lab's node while its line cannot keep up.
//!
//! A real-time line keeps programs from writing, but not the kernel from sending what they have
//! written: ACKs and pacing timers do that in interrupts. With little unsent data in each socket,
//! the load falls as soon as the programs lose their CPU.

mod policy;

use std::fs::File;
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::fs::FileExt;
use std::sync::atomic::{AtomicBool, Ordering};

use self::policy::LimitPolicy;
use crate::cpu_priority::CpuPriority;
use crate::monotonic_time::MonotonicTime;
use longhaul_core::log::OrLog;
use longhaul_core::units::Span;

const SETTING: &str = "/proc/sys/net/ipv4/tcp_notsent_lowat";
/// The kernel's default.
const UNLIMITED: &str = "4294967295\n";
/// 32 KiB and one byte, which tells this limit from one that a user has set. With 128 KiB, the
/// central line carries a little more, but falls behind on shared links.
const LIMITED: &str = "32769\n";

static IS_ALLOWED: AtomicBool = AtomicBool::new(false);

/// Lets the lines that this process starts change the TCP settings of their network namespace.
pub fn allow_slowing_senders() {
    IS_ALLOWED.store(true, Ordering::Relaxed);
}

/// Opens the setting of the calling thread's network namespace, if lines may change it.
pub(crate) fn open_setting() -> Option<OwnedFd> {
    let open = || File::options().read(true).write(true).open(SETTING);
    let file = IS_ALLOWED.load(Ordering::Relaxed).then(open)?;
    file.or_log("cannot open the limit of unsent data")
        .map(OwnedFd::from)
}

/// Returns the total time for which the calling thread has waited for a CPU, if the kernel counts
/// it.
fn time_waited() -> Option<Span> {
    thread_local! {
        static STATISTICS: Option<File> =
            File::open("/proc/thread-self/schedstat").or_log("cannot read the scheduler's counts");
    }

    let mut buffer = [0; 64];
    let length = STATISTICS.with(|file| file.as_ref()?.read_at(&mut buffer, 0).ok())?;
    let nanos = str::from_utf8(&buffer[..length]).ok()?.split(' ').nth(1)?;
    nanos.parse().ok().map(Span::from_nanos)
}

/// The limit on the unsent data of a node's sockets. Dropping it lifts the limit.
#[derive(Debug)]
pub(crate) struct SenderLimit {
    setting: File,
    policy: LimitPolicy,
    is_set: bool,
}

impl SenderLimit {
    pub(crate) fn new(setting: OwnedFd) -> Self {
        Self {
            setting: setting.into(),
            policy: LimitPolicy::new(),
            is_set: false,
        }
    }

    pub(crate) fn next_check(&self) -> Option<MonotonicTime> {
        self.policy.next_check()
    }

    /// Counts a packet that was `due` and leaves `now`.
    pub(crate) fn count(&mut self, due: MonotonicTime, now: MonotonicTime) {
        self.policy.count(now.since(due));
    }

    /// Sets or lifts the limit. Returns `true` about ten times a second while it is set.
    pub(crate) fn advance(&mut self, now: MonotonicTime, priority: Option<CpuPriority>) -> bool {
        // Other threads also wait for ordinary programs, which need not be senders.
        let is_real_time = priority == Some(CpuPriority::RealTime);
        if !self
            .policy
            .advance(now, || is_real_time.then(time_waited).flatten())
        {
            return false;
        }
        if self.is_set || self.policy.is_limiting() {
            self.set(self.policy.is_limiting());
        }
        self.is_set
    }

    fn set(&mut self, is_limited: bool) {
        let written = self.write(if is_limited { LIMITED } else { UNLIMITED });
        self.is_set =
            written.or_log("cannot change the limit of unsent data") == Some(true) && is_limited;
    }

    /// Writes `value`. Returns `false` instead if a user has chosen another.
    fn write(&self, value: &str) -> io::Result<bool> {
        let mut buffer = [0; UNLIMITED.len()];
        let length = self.setting.read_at(&mut buffer, 0)?;
        let current = &buffer[..length];

        let is_free = [UNLIMITED, LIMITED].map(str::as_bytes).contains(&current);
        if is_free && current != value.as_bytes() {
            self.setting.write_all_at(value.as_bytes(), 0)?;
        }
        Ok(is_free)
    }
}

impl Drop for SenderLimit {
    fn drop(&mut self) {
        if self.is_set {
            self.set(false);
        }
    }
}
