//! [`Clock`]: the monotonic clock for runs in real time.

use std::time::Instant;

use longhaul_core::units::Moment;

/// A monotonic clock that counts from its creation.
#[derive(Debug, Clone, Copy)]
pub struct Clock(Instant);

impl Clock {
    pub fn start() -> Self {
        Self(Instant::now())
    }

    pub fn now(self) -> Moment {
        Moment::from_nanos(u64::try_from(self.0.elapsed().as_nanos()).unwrap_or(u64::MAX))
    }

    pub fn instant(self, moment: Moment) -> Instant {
        self.0 + std::time::Duration::from_nanos(moment.as_nanos())
    }
}
