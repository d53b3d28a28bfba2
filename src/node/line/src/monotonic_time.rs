//! Points in time on the monotonic clock. Performs no I/O.

use longhaul_core::units::{Delay, Span};

/// A point in time on the monotonic clock, in nanoseconds since the machine started.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub(crate) struct MonotonicTime(u64);

impl MonotonicTime {
    /// The earliest representable time.
    pub(crate) const START: Self = Self(0);

    /// The latest representable time.
    pub(crate) const END: Self = Self(u64::MAX);

    pub(crate) const fn from_nanos(ns: u64) -> Self {
        Self(ns)
    }

    pub(crate) const fn as_nanos(self) -> u64 {
        self.0
    }

    pub(crate) const fn after(self, delay: Delay) -> Self {
        Self(self.0.saturating_add(delay.as_nanos()))
    }

    pub(crate) const fn before(self, delay: Delay) -> Self {
        Self(self.0.saturating_sub(delay.as_nanos()))
    }

    pub(crate) const fn plus(self, span: Span) -> Self {
        Self(self.0.saturating_add(span.as_nanos()))
    }

    pub(crate) const fn shifted(self, nanos: i64) -> Self {
        Self(self.0.saturating_add_signed(nanos))
    }

    pub(crate) const fn since(self, earlier: Self) -> Span {
        Span::from_nanos(self.0.saturating_sub(earlier.0))
    }
}
