//! Queues with settings beyond a size: a queue discipline, or delivery times.
//!
//! [`Queue`] was released as an exhaustive enum, and the types that contain it have only public
//! fields, so extending any of them would be a breaking change. [`QueueSettings`] are therefore
//! interned, and byte counts of 2^63 and above, which no real queue has, serve as their handles.
//! Handles never leave the process: text and JSON contain the full settings.

mod syntax;
#[cfg(test)]
mod tests;

use std::sync::{Arc, PoisonError, RwLock};

use serde::{Deserialize, Serialize};

use super::Queue;
use longhaul_core::units::{Rate, Span};
pub(crate) use syntax::{QueueDocument, is_discipline, parse};

const FIRST_HANDLE: u64 = 1 << 63;

/// Per-process limits on the number of interned queue settings and on the delivery times that they
/// contain.
const MAX_INTERNED: usize = 4_096;
const MAX_INTERNED_DELIVERIES: usize = 64_000_000;

/// Maximum number of entries in a packet-delivery trace. Each takes a few bytes in the messages to
/// an agent.
pub const MAX_DELIVERIES: usize = 2_000_000;

/// Bytes of IP traffic that may be sent at each entry of a packet-delivery trace.
const DELIVERY_BYTES: u64 = 1_500;

static INTERNED: RwLock<Vec<QueueSettings>> = RwLock::new(Vec::new());

/// The rule by which a queue drops, marks and orders packets.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Discipline {
    /// First in, first out; drops only when it is full.
    #[serde(rename = "fifo")]
    TailDrop,
    /// Controlled Delay, RFC 8289.
    Codel,
    /// Fair queuing with Controlled Delay in each flow, RFC 8290.
    FqCodel,
    /// Proportional Integral controller Enhanced, RFC 8033.
    Pie,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct QueueSettings {
    pub kind: Discipline,
    /// Queue capacity, beyond which packets are dropped regardless of the discipline.
    pub limit: Queue,
    /// True if ECN-capable packets are marked instead of dropped.
    pub ecn: bool,
    /// The target queueing delay of the discipline.
    pub target: Span,
    /// For `CoDel`, how long the queueing delay may exceed the target; for PIE, the update
    /// interval.
    pub interval: Span,
    /// The times at which packets may leave the queue. If set, they replace the link's rate limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deliveries: Option<DeliveryTimes>,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum QueueSettingsError {
    #[error("`{0}` is not a kind of queue; write fifo, codel, fq_codel or pie")]
    UnknownKind(String),
    #[error(
        "`{0}` is not an option of a queue; write ecn, noecn, limit SIZE, target TIME or interval TIME"
    )]
    UnknownOption(String),
    #[error("`{0}` of a queue needs a value, such as {1}")]
    InvalidValue(&'static str, &'static str),
    #[error(
        "a queue's target and interval are from {} to {}",
        QueueSettings::MIN_TIME,
        QueueSettings::MAX_TIME
    )]
    TimeOutOfRange,
    #[error("a fifo queue has only a limit; ecn, target and interval need codel, fq_codel or pie")]
    NotManaged,
    #[error(
        "a trace has 1 to {MAX_DELIVERIES} deliveries in ascending order, and lasts from 1 ms to 49 days"
    )]
    InvalidDeliveries,
    #[error("too many different queues or traces in one process")]
    TooMany,
}

impl QueueSettings {
    /// The bounds of `target` and `interval`.
    pub const MIN_TIME: Span = Span::from_micros(100);
    pub const MAX_TIME: Span = Span::from_millis(60_000);

    /// Returns the Linux defaults for `kind`, except that every discipline gets a limit of 1,000
    /// packets.
    pub fn new(kind: Discipline) -> Self {
        let (target, interval) = if kind == Discipline::Pie {
            (15, 15)
        } else {
            (5, 100)
        };
        Self {
            kind,
            limit: Queue::Packets(1_000),
            ecn: kind == Discipline::FqCodel,
            target: Span::from_millis(target),
            interval: Span::from_millis(interval),
            deliveries: None,
        }
    }

    fn tail_drop(limit: Queue) -> Self {
        Self {
            limit,
            ..Self::new(Discipline::TailDrop)
        }
    }

    /// Returns the queue with these settings.
    pub fn into_queue(mut self) -> Result<Queue, QueueSettingsError> {
        self.limit = self.limit.size();
        if ![self.target, self.interval]
            .iter()
            .all(|time| (Self::MIN_TIME..=Self::MAX_TIME).contains(time))
        {
            return Err(QueueSettingsError::TimeOutOfRange);
        }
        if self.kind == Discipline::TailDrop {
            let plain = Self::tail_drop(self.limit);
            if (self.ecn, self.target, self.interval) != (plain.ecn, plain.target, plain.interval) {
                return Err(QueueSettingsError::NotManaged);
            }
            if self.deliveries.is_none() {
                return Ok(self.limit);
            }
        }
        let mut interned = INTERNED.write().unwrap_or_else(PoisonError::into_inner);
        if let Some(index) = interned.iter().position(|known| *known == self) {
            return Ok(Queue::Bytes(FIRST_HANDLE + index as u64));
        }
        let deliveries: usize = interned
            .iter()
            .filter_map(|known| known.deliveries.as_ref())
            .map(|trace| trace.millis.len())
            .sum();
        if interned.len() == MAX_INTERNED || deliveries > MAX_INTERNED_DELIVERIES {
            return Err(QueueSettingsError::TooMany);
        }
        let handle = FIRST_HANDLE + interned.len() as u64;
        interned.push(self);
        Ok(Queue::Bytes(handle))
    }
}

impl Queue {
    /// Returns the queue's full settings. A queue that has only a size uses tail drop.
    pub fn settings(self) -> QueueSettings {
        self.interned()
            .unwrap_or_else(|| QueueSettings::tail_drop(self))
    }

    /// Returns the tail-drop queue of the same size.
    #[must_use]
    pub fn size(self) -> Self {
        self.interned().map_or(self, |settings| settings.limit)
    }

    pub(crate) fn without_deliveries(self) -> Self {
        let settings = QueueSettings {
            deliveries: None,
            ..self.settings()
        };
        settings.into_queue().unwrap_or(self.size())
    }

    pub(super) fn interned(self) -> Option<QueueSettings> {
        let Self::Bytes(bytes) = self else {
            return None;
        };
        let index = usize::try_from(bytes.checked_sub(FIRST_HANDLE)?).ok()?;
        INTERNED
            .read()
            .unwrap_or_else(PoisonError::into_inner)
            .get(index)
            .cloned()
    }
}

/// Serialized form of a [`Queue`].
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum WrittenQueue {
    Time(Span),
    Packets(u32),
    Bytes(u64),
    Managed(QueueSettings),
}

impl From<Queue> for WrittenQueue {
    fn from(queue: Queue) -> Self {
        match queue {
            Queue::Time(span) => Self::Time(span),
            Queue::Packets(packets) => Self::Packets(packets),
            Queue::Bytes(bytes) => queue.interned().map_or(Self::Bytes(bytes), Self::Managed),
        }
    }
}

impl TryFrom<WrittenQueue> for Queue {
    type Error = QueueSettingsError;

    fn try_from(written: WrittenQueue) -> Result<Self, Self::Error> {
        match written {
            WrittenQueue::Time(span) => Ok(Self::Time(span)),
            WrittenQueue::Packets(packets) => Ok(Self::Packets(packets)),
            WrittenQueue::Bytes(bytes) => Ok(Self::from_bytes(bytes)),
            WrittenQueue::Managed(settings) => settings.into_queue(),
        }
    }
}

impl Queue {
    /// Returns a queue of `bytes` bytes that cannot be mistaken for a handle of interned settings.
    pub(super) fn from_bytes(bytes: u64) -> Self {
        Self::Bytes(bytes.min(FIRST_HANDLE - 1))
    }
}

/// A packet-delivery trace. It starts when its queue is installed, and repeats.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "WrittenDeliveries", into = "WrittenDeliveries")]
pub struct DeliveryTimes {
    run: u64,
    millis: Arc<[u32]>,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
struct WrittenDeliveries {
    run: u64,
    /// Gap before each delivery, which is more compact than absolute times.
    gaps_ms: Vec<u32>,
}

impl DeliveryTimes {
    /// Creates a trace from delivery times in milliseconds; the last one is the trace's length.
    /// Installing an otherwise equal trace restarts it only if `run` differs.
    pub fn new(millis: &[u64], run: u64) -> Result<Self, QueueSettingsError> {
        let has_length = millis.last().is_some_and(|last| *last > 0);
        if !has_length || millis.len() > MAX_DELIVERIES || !millis.is_sorted() {
            return Err(QueueSettingsError::InvalidDeliveries);
        }
        let millis = millis
            .iter()
            .map(|instant| u32::try_from(*instant))
            .collect::<Result<_, _>>();
        Ok(Self {
            run,
            millis: millis.map_err(|_| QueueSettingsError::InvalidDeliveries)?,
        })
    }

    fn period_ms(&self) -> u64 {
        self.millis.last().map_or(1, |last| u64::from(*last))
    }

    pub fn length(&self) -> Span {
        Span::from_millis(self.period_ms())
    }

    pub fn mean_rate(&self) -> Rate {
        let bits = self.millis.len() as u64 * DELIVERY_BYTES * 8;
        Rate::from_bits_per_second((bits * 1_000 / self.period_ms()).max(8))
    }

    /// Returns the time of the delivery at `index`, which keeps counting when the trace repeats.
    pub fn time(&self, index: u64) -> Span {
        let count = self.millis.len() as u64;
        let within = self.millis[usize::try_from(index % count).unwrap_or(0)];
        let millis = (index / count)
            .saturating_mul(self.period_ms())
            .saturating_add(within.into());
        Span::from_nanos(millis.saturating_mul(1_000_000))
    }

    /// Returns the index of the first delivery after `time`.
    pub fn first_after(&self, time: Span) -> u64 {
        let millis = time.as_nanos() / 1_000_000;
        let within = millis % self.period_ms();
        let earlier = self
            .millis
            .partition_point(|instant| u64::from(*instant) <= within);
        millis / self.period_ms() * self.millis.len() as u64 + earlier as u64
    }
}

impl From<DeliveryTimes> for WrittenDeliveries {
    fn from(times: DeliveryTimes) -> Self {
        let previous = std::iter::once(&0).chain(times.millis.iter());
        let gaps_ms = times
            .millis
            .iter()
            .zip(previous)
            .map(|(time, previous)| time - previous)
            .collect();
        Self {
            run: times.run,
            gaps_ms,
        }
    }
}

impl TryFrom<WrittenDeliveries> for DeliveryTimes {
    type Error = QueueSettingsError;

    fn try_from(written: WrittenDeliveries) -> Result<Self, Self::Error> {
        let instants = written.gaps_ms.iter().scan(0, |time, gap| {
            *time += u64::from(*gap);
            Some(*time)
        });
        Self::new(&instants.collect::<Vec<_>>(), written.run)
    }
}
