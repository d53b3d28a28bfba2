//! A monotonic wall clock: the real time at the start plus the elapsed monotonic time.
//!
//! Setting the system clock therefore does not affect it.

use std::time::Instant;

use longhaul_agent::replay::now_ns;
use longhaul_core::units::nanos;

/// A monotonic wall clock. All copies show the same time.
#[derive(Debug, Clone, Copy)]
pub struct MonotonicClock {
    began: Instant,
    began_ns: u64,
}

impl MonotonicClock {
    pub fn start() -> Self {
        Self {
            began: Instant::now(),
            began_ns: now_ns(),
        }
    }

    pub(super) fn now_ns(self) -> u64 {
        self.began_ns.saturating_add(nanos(self.began.elapsed()))
    }
}
