//! [`DeliveryTimes`]: the times at which a path may send packets, in place of a constant rate.

use std::hash::{Hash, Hasher};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::QueueSettingsError;
use longhaul_core::units::{Rate, Span};

/// Maximum number of entries in a packet-delivery trace. Each takes a few bytes in the messages to
/// an agent.
pub const MAX_DELIVERIES: usize = 2_000_000;

/// Bytes of IP traffic that may be sent at each entry of a packet-delivery trace.
const DELIVERY_BYTES: u64 = 1_500;

/// A packet-delivery trace. It starts when its queue is installed, and repeats.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "SerializedDeliveries", into = "SerializedDeliveries")]
pub struct DeliveryTimes(Arc<DeliveryTimesData>);

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct DeliveryTimesData {
    run: u64,
    millis: Box<[u32]>,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
struct SerializedDeliveries {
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
        Ok(Self(Arc::new(DeliveryTimesData {
            run,
            millis: millis.map_err(|_| QueueSettingsError::InvalidDeliveries)?,
        })))
    }

    fn period_ms(&self) -> u64 {
        self.0.millis.last().map_or(1, |last| u64::from(*last))
    }

    pub fn length(&self) -> Span {
        Span::from_millis(self.period_ms())
    }

    pub fn mean_rate(&self) -> Rate {
        let bits = self.0.millis.len() as u64 * DELIVERY_BYTES * 8;
        Rate::from_bits_per_second((bits * 1_000 / self.period_ms()).max(8))
    }

    /// Returns the time of the delivery at `index`, which keeps counting when the trace repeats.
    pub fn time(&self, index: u64) -> Span {
        let count = self.0.millis.len() as u64;
        let within = self.0.millis[usize::try_from(index % count).unwrap_or(0)];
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
            .0
            .millis
            .partition_point(|instant| u64::from(*instant) <= within);
        millis / self.period_ms() * self.0.millis.len() as u64 + earlier as u64
    }
}

impl From<DeliveryTimes> for SerializedDeliveries {
    fn from(times: DeliveryTimes) -> Self {
        let previous = std::iter::once(&0).chain(times.0.millis.iter());
        let gaps_ms = times
            .0
            .millis
            .iter()
            .zip(previous)
            .map(|(time, previous)| time - previous)
            .collect();
        Self {
            run: times.0.run,
            gaps_ms,
        }
    }
}

impl TryFrom<SerializedDeliveries> for DeliveryTimes {
    type Error = QueueSettingsError;

    fn try_from(written: SerializedDeliveries) -> Result<Self, Self::Error> {
        let instants = written.gaps_ms.iter().scan(0, |time, gap| {
            *time += u64::from(*gap);
            Some(*time)
        });
        Self::new(&instants.collect::<Vec<_>>(), written.run)
    }
}

/// Hashes only a summary, since a trace can have millions of entries.
impl Hash for DeliveryTimes {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (self.0.run, self.0.millis.len(), self.period_ms()).hash(state);
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn delivery_times_repeat_and_round_trip(gaps_ms in prop::collection::vec(0u32..4, 1..20), micros in 0u64..200_000) {
            let Ok(times) = DeliveryTimes::try_from(SerializedDeliveries { run: 7, gaps_ms }) else { return Ok(()) };
            let json = serde_json::to_string(&times).unwrap();
            prop_assert_eq!(&longhaul_core::json::from_str::<DeliveryTimes>(&json).unwrap(), &times);
            let time = Span::from_micros(micros);
            let expected = (0..10_000).find(|index| times.time(*index) > time);
            prop_assert_eq!(Some(times.first_after(time)), expected);
        }
    }
}
