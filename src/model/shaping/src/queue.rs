//! [`QueueConfig`]: the size and the discipline of the queue in front of a rate limit.

mod serialized;
mod syntax;
#[cfg(test)]
mod tests;

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::MAX_DELIVERIES;
use longhaul_core::units::{DeclaredUnit, Span, scaled_decimal};
pub(crate) use serialized::{QueueSettings, SerializedQueue};
pub use syntax::{QueueDocument, is_discipline};

pub(crate) const DEFAULT_WAIT: Span = Span::from_millis(100);

/// The rule by which a queue drops, marks and orders packets.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "SerializedQueue", into = "SerializedQueue")]
#[non_exhaustive]
pub enum QueueConfig {
    /// First in, first out; drops only when it is full.
    TailDrop(QueueLimit),
    /// Controlled Delay, RFC 8289.
    Codel(AqmSettings),
    /// Fair queuing with Controlled Delay in each flow, RFC 8290.
    FqCodel(AqmSettings),
    /// Proportional Integral controller Enhanced, RFC 8033.
    Pie(AqmSettings),
}

/// The capacity of a queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum QueueLimit {
    /// Maximum waiting time of a packet.
    Time(Span),
    /// Maximum number of waiting packets, counted as they appear on the wire.
    Packets(u32),
    /// Maximum number of unsent bytes.
    Bytes(u64),
}

/// Settings of active queue management.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub struct AqmSettings {
    /// Capacity, beyond which packets are dropped regardless of the discipline.
    pub limit: QueueLimit,
    /// True if ECN-capable packets are marked instead of dropped.
    pub ecn: bool,
    /// The target queueing delay.
    pub target: Span,
    /// For `CoDel`, how long the queueing delay may exceed the target; for PIE, the update
    /// interval.
    pub interval: Span,
}

impl AqmSettings {
    /// The bounds of `target` and `interval`.
    const MIN_TIME: Span = Span::from_micros(100);
    const MAX_TIME: Span = Span::from_millis(60_000);
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum QueueSettingsError {
    #[error("unknown queue kind `{0}`; expected fifo, codel, fq_codel or pie")]
    UnknownKind(String),
    #[error(
        "unknown queue option `{0}`; expected ecn, noecn, limit SIZE, target TIME or interval TIME"
    )]
    UnknownOption(String),
    #[error("the queue option `{0}` needs a valid value, such as {1}")]
    InvalidValue(&'static str, &'static str),
    #[error(
        "a queue's target and interval must be between {} and {}",
        AqmSettings::MIN_TIME,
        AqmSettings::MAX_TIME
    )]
    TimeOutOfRange,
    #[error(
        "a fifo queue accepts only the option `limit`; for ecn, target or interval, use codel, fq_codel or pie"
    )]
    NotManaged,
    #[error(
        "a packet-delivery trace must have 1 to {MAX_DELIVERIES} timestamps in ascending order and span between 1 ms and 49 days"
    )]
    InvalidDeliveries,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum QueueError {
    #[error(
        "`{0}` is not a queue size or discipline; expected a time such as 50ms, a packet count such as 100, a size such as 150kB, or codel, fq_codel or pie"
    )]
    Size(String),
    #[error(transparent)]
    Settings(QueueSettingsError),
}

impl QueueConfig {
    /// Default queue of every rate. It [grows](crate::AccessLink::effective_queue) at low rates.
    pub const DEFAULT: Self = Self::time(DEFAULT_WAIT);

    /// Returns a tail-drop queue in which no packet waits longer than `wait`.
    pub const fn time(wait: Span) -> Self {
        Self::TailDrop(QueueLimit::Time(wait))
    }

    /// Returns a tail-drop queue for `count` packets.
    pub const fn packets(count: u32) -> Self {
        Self::TailDrop(QueueLimit::Packets(count))
    }

    /// Returns a tail-drop queue for `count` bytes.
    pub const fn bytes(count: u64) -> Self {
        Self::TailDrop(QueueLimit::Bytes(count))
    }

    pub const fn limit(self) -> QueueLimit {
        match self {
            Self::TailDrop(limit) => limit,
            Self::Codel(aqm) | Self::FqCodel(aqm) | Self::Pie(aqm) => aqm.limit,
        }
    }

    #[must_use]
    pub const fn with_limit(mut self, limit: QueueLimit) -> Self {
        match &mut self {
            Self::TailDrop(old) => *old = limit,
            Self::Codel(aqm) | Self::FqCodel(aqm) | Self::Pie(aqm) => aqm.limit = limit,
        }
        self
    }

    /// Returns `true` if the queue drops or marks packets before it is full.
    pub const fn is_managed(self) -> bool {
        !matches!(self, Self::TailDrop(_))
    }

    /// Returns `true` if the queue has zero capacity, so packets are dropped while the link is
    /// busy.
    pub fn is_empty(self) -> bool {
        matches!(
            self.limit(),
            QueueLimit::Time(Span::ZERO) | QueueLimit::Packets(0) | QueueLimit::Bytes(0)
        )
    }

    /// Returns the queue with `convert` applied to each of its times.
    #[must_use]
    pub fn map_times(mut self, convert: impl Fn(Span) -> Span) -> Self {
        if let Self::Codel(aqm) | Self::FqCodel(aqm) | Self::Pie(aqm) = &mut self {
            for time in [&mut aqm.target, &mut aqm.interval] {
                *time = convert(*time).clamp(AqmSettings::MIN_TIME, AqmSettings::MAX_TIME);
            }
        }
        match self.limit() {
            QueueLimit::Time(wait) => self.with_limit(QueueLimit::Time(convert(wait))),
            _ => self,
        }
    }
}

impl QueueLimit {
    fn parse(text: &str) -> Option<Self> {
        let Some(end) = text.find(char::is_alphabetic) else {
            return text.parse().ok().map(Self::Packets);
        };
        match DeclaredUnit::from_name(&text[end..]) {
            Some(DeclaredUnit::Bytes(scale)) => scaled_decimal(text[..end].trim_end(), scale)
                .and_then(|bytes| u64::try_from(bytes).ok())
                .map(Self::Bytes),
            _ => text.parse().ok().map(Self::Time),
        }
    }
}

impl fmt::Display for QueueLimit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Time(span) => write!(f, "{span}"),
            Self::Packets(packets) => write!(f, "{packets}"),
            Self::Bytes(bytes) if bytes.is_multiple_of(1_000) => write!(f, "{}kB", bytes / 1_000),
            Self::Bytes(bytes) => write!(f, "{bytes}B"),
        }
    }
}

impl fmt::Display for QueueConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::TailDrop(limit) => write!(f, "{limit}"),
            _ => write!(f, "{}", QueueSettings::from(*self)),
        }
    }
}

impl FromStr for QueueConfig {
    type Err = QueueError;

    fn from_str(text: &str) -> Result<Self, QueueError> {
        let text = text.trim();
        if syntax::is_discipline(text) {
            syntax::parse(text).map_err(QueueError::Settings)
        } else {
            QueueLimit::parse(text)
                .map(Self::TailDrop)
                .ok_or_else(|| QueueError::Size(text.to_owned()))
        }
    }
}
