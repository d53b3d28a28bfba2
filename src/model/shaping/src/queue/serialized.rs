//! A queue as JSON and text describe it: a size, or a kind with a flat list of settings.

use serde::{Deserialize, Serialize};

use super::{AqmSettings, QueueConfig, QueueLimit, QueueSettingsError};
use longhaul_core::units::Span;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Discipline {
    #[serde(rename = "fifo")]
    TailDrop,
    Codel,
    FqCodel,
    Pie,
}

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct QueueSettings {
    pub(super) kind: Discipline,
    pub(super) limit: QueueLimit,
    pub(super) ecn: bool,
    pub(super) target: Span,
    pub(super) interval: Span,
}

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum SerializedQueue {
    Time(Span),
    Packets(u32),
    Bytes(u64),
    Managed(QueueSettings),
}

impl QueueSettings {
    /// Returns the Linux defaults for `kind`, except that every discipline gets a limit of 1,000
    /// packets.
    pub(super) fn new(kind: Discipline) -> Self {
        let (target, interval) = if kind == Discipline::Pie {
            (15, 15)
        } else {
            (5, 100)
        };
        Self {
            kind,
            limit: QueueLimit::Packets(1_000),
            ecn: kind == Discipline::FqCodel,
            target: Span::from_millis(target),
            interval: Span::from_millis(interval),
        }
    }

    pub(crate) fn into_queue(self) -> Result<QueueConfig, QueueSettingsError> {
        let Self {
            kind,
            limit,
            ecn,
            target,
            interval,
        } = self;
        let range = AqmSettings::MIN_TIME..=AqmSettings::MAX_TIME;
        if !range.contains(&target) || !range.contains(&interval) {
            return Err(QueueSettingsError::TimeOutOfRange);
        }
        let defaults = Self::new(kind);
        let aqm = AqmSettings {
            limit,
            ecn,
            target,
            interval,
        };
        match kind {
            Discipline::TailDrop
                if ecn || target != defaults.target || interval != defaults.interval =>
            {
                Err(QueueSettingsError::NotManaged)
            }
            Discipline::TailDrop => Ok(QueueConfig::TailDrop(limit)),
            Discipline::Codel => Ok(QueueConfig::Codel(aqm)),
            Discipline::FqCodel => Ok(QueueConfig::FqCodel(aqm)),
            Discipline::Pie => Ok(QueueConfig::Pie(aqm)),
        }
    }
}

impl From<QueueConfig> for QueueSettings {
    fn from(queue: QueueConfig) -> Self {
        let (kind, aqm) = match queue {
            QueueConfig::TailDrop(limit) => {
                return Self {
                    limit,
                    ..Self::new(Discipline::TailDrop)
                };
            }
            QueueConfig::Codel(aqm) => (Discipline::Codel, aqm),
            QueueConfig::FqCodel(aqm) => (Discipline::FqCodel, aqm),
            QueueConfig::Pie(aqm) => (Discipline::Pie, aqm),
        };
        Self {
            kind,
            limit: aqm.limit,
            ecn: aqm.ecn,
            target: aqm.target,
            interval: aqm.interval,
        }
    }
}

impl From<QueueConfig> for SerializedQueue {
    fn from(queue: QueueConfig) -> Self {
        match queue {
            QueueConfig::TailDrop(QueueLimit::Time(span)) => Self::Time(span),
            QueueConfig::TailDrop(QueueLimit::Packets(packets)) => Self::Packets(packets),
            QueueConfig::TailDrop(QueueLimit::Bytes(bytes)) => Self::Bytes(bytes),
            _ => Self::Managed(queue.into()),
        }
    }
}

impl TryFrom<SerializedQueue> for QueueConfig {
    type Error = QueueSettingsError;

    fn try_from(written: SerializedQueue) -> Result<Self, Self::Error> {
        match written {
            SerializedQueue::Time(span) => Ok(Self::time(span)),
            SerializedQueue::Packets(packets) => Ok(Self::packets(packets)),
            SerializedQueue::Bytes(bytes) => Ok(Self::bytes(bytes)),
            SerializedQueue::Managed(settings) => settings.into_queue(),
        }
    }
}
