//! Reads an [`Impairment`] from JSON, in every form that cluster objects and stored runs have.
//!
//! Each setting is written as a field of its own. Releases up to 0.8.0 wrote five of them in
//! other fields:
//!
//! | setting | stored as |
//! |---|---|
//! | `keep_order` | a `reorder` of 0% with a gap of 0 |
//! | `hang` | `drops_data` |
//! | `whole_segments` | a field of `duplicate` |
//! | `deliveries` | a field of a managed `queue` |
//! | `per_packet` | a `queue` of 2^32 − 1 packets, up to 0.7.0 |

use serde::{Deserialize, Serialize, Serializer};

use super::{CorrelatedProbability, HeldData, Impairment, Jitter, ReorderSettings};
use crate::queue::{QueueSettings, SerializedQueue};
use crate::{
    AccessLink, DeliveryTimes, FlowDelaySpread, LossModel, QueueConfig, QueueSettingsError, Route,
};
use longhaul_core::units::{Delay, Probability, Rate, Span};

const KEEP_ORDER: ReorderSettings = ReorderSettings {
    share: CorrelatedProbability::new(Probability::ZERO),
    gap: 0,
};

const PER_PACKET_QUEUE: u32 = u32::MAX;

#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "struct Impairment")]
pub(super) struct StoredImpairment {
    delay: Delay,
    #[serde(default)]
    jitter: Jitter,
    spread: Option<FlowDelaySpread>,
    #[serde(default)]
    loss: LossModel,
    hang: Option<HeldData>,
    #[serde(default)]
    drops_data: bool,
    #[serde(default)]
    duplicate: StoredDuplicate,
    #[serde(default)]
    corrupt: CorrelatedProbability,
    reorder: Option<ReorderSettings>,
    keep_order: Option<bool>,
    #[serde(default)]
    per_packet: bool,
    #[serde(default)]
    whole_segments: bool,
    rate: Option<Rate>,
    queue: Option<StoredQueue>,
    deliveries: Option<DeliveryTimes>,
    uplink: Option<AccessLink>,
    route: Option<Route>,
    seed: Option<u64>,
    #[serde(default)]
    stream: u16,
}

#[derive(Default, Deserialize)]
struct StoredDuplicate {
    probability: Probability,
    #[serde(default)]
    correlation: Probability,
    #[serde(default)]
    whole_segments: bool,
}

#[derive(Deserialize)]
#[serde(rename_all = "lowercase", deny_unknown_fields)]
enum StoredQueue {
    Time(Span),
    Packets(u32),
    Bytes(u64),
    Managed {
        #[serde(flatten)]
        settings: QueueSettings,
        deliveries: Option<DeliveryTimes>,
    },
}

impl TryFrom<StoredImpairment> for Impairment {
    type Error = QueueSettingsError;

    fn try_from(mut stored: StoredImpairment) -> Result<Self, Self::Error> {
        if stored.reorder == Some(KEEP_ORDER) {
            stored.reorder = None;
            stored.keep_order = Some(true);
        }
        let queue = match stored.queue {
            None => None,
            Some(StoredQueue::Packets(PER_PACKET_QUEUE)) => {
                stored.per_packet = true;
                None
            }
            Some(StoredQueue::Packets(packets)) => Some(QueueConfig::packets(packets)),
            Some(StoredQueue::Time(span)) => Some(QueueConfig::time(span)),
            Some(StoredQueue::Bytes(bytes)) => Some(QueueConfig::bytes(bytes)),
            Some(StoredQueue::Managed {
                settings,
                deliveries,
            }) => {
                stored.deliveries = stored.deliveries.or(deliveries);
                Some(settings.into_queue()?)
            }
        };
        Ok(Self {
            delay: stored.delay,
            jitter: stored.jitter,
            spread: stored.spread,
            loss: stored.loss,
            hang: stored.hang.or(stored.drops_data.then_some(HeldData::OfAll)),
            duplicate: CorrelatedProbability {
                probability: stored.duplicate.probability,
                correlation: stored.duplicate.correlation,
            },
            corrupt: stored.corrupt,
            reorder: stored.reorder,
            keep_order: stored.keep_order,
            per_packet: stored.per_packet,
            whole_segments: stored.whole_segments || stored.duplicate.whole_segments,
            rate: stored.rate,
            queue,
            deliveries: stored.deliveries,
            uplink: stored.uplink,
            route: stored.route,
            seed: stored.seed,
            stream: stored.stream,
        })
    }
}

/// Writes a queue of 2^32 − 1 packets in its long form, so that it is not read as `per_packet`.
#[allow(clippy::ref_option)] // serde passes a reference to the field.
pub(super) fn write_queue<S: Serializer>(
    queue: &Option<QueueConfig>,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    match *queue {
        Some(queue) if queue == QueueConfig::packets(PER_PACKET_QUEUE) => {
            SerializedQueue::Managed(queue.into()).serialize(serializer)
        }
        queue => queue.serialize(serializer),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use serde_json::{Value, json};

    use super::*;
    use longhaul_core::json::{from_ref, from_str};

    /// Asserts that the `earlier` field and the `plain` fields mean `expected`, and that it is
    /// written as the latter.
    #[track_caller]
    fn assert_converted(earlier: &str, mut plain: Value, expected: &Impairment) {
        let earlier = format!(r#"{{"delay":0,{earlier}}}"#);
        plain["delay"] = json!(0);
        assert_eq!(from_str::<Impairment>(&earlier).unwrap(), *expected);
        assert_eq!(from_ref::<Impairment>(&plain).unwrap(), *expected);
        assert_eq!(json!(expected), plain);
    }

    #[test]
    fn reordering_of_zero_is_keep_order() {
        assert_converted(
            r#""reorder":{"share":{"probability":0,"correlation":0},"gap":0}"#,
            json!({"keep_order": true}),
            &Impairment {
                keep_order: Some(true),
                ..Impairment::default()
            },
        );
    }

    #[test]
    fn field_of_duplicate_is_whole_segments() {
        assert_converted(
            r#""duplicate":{"probability":0,"correlation":0,"whole_segments":true}"#,
            json!({"whole_segments": true}),
            &Impairment {
                whole_segments: true,
                ..Impairment::default()
            },
        );
    }

    #[test]
    fn field_of_queue_is_deliveries() {
        assert_converted(
            concat!(
                r#""queue":{"managed":{"kind":"fifo","limit":{"bytes":9},"ecn":false,"#,
                r#""target":5000000,"interval":100000000,"deliveries":{"run":7,"gapsMs":[1,2]}}}"#
            ),
            json!({"queue": {"bytes": 9}, "deliveries": {"run": 7, "gapsMs": [1, 2]}}),
            &Impairment {
                queue: Some(QueueConfig::bytes(9)),
                deliveries: Some(DeliveryTimes::new(&[1, 3], 7).unwrap()),
                ..Impairment::default()
            },
        );
    }

    #[test]
    fn largest_queue_is_per_packet() {
        assert_converted(
            r#""queue":{"packets":4294967295}"#,
            json!({"per_packet": true}),
            &Impairment {
                per_packet: true,
                ..Impairment::default()
            },
        );
    }

    #[test]
    fn every_kind_of_queue_round_trips() {
        for queue in ["5ms", "100", "4294967295", "150kB", "pie limit 50 ecn"] {
            let path = Impairment::default().with_queue(Some(queue.parse().unwrap()));
            assert_eq!(from_ref::<Impairment>(&json!(path)).unwrap(), path);
        }
    }

    #[test]
    fn unknown_field_of_a_queue_is_refused() {
        let path = Impairment::default().with_queue(Some("codel".parse().unwrap()));
        let mut written = json!(path);
        written["queue"]["managed"]["flows"] = json!(8);
        let error = from_ref::<Impairment>(&written).unwrap_err().to_string();
        assert!(error.contains("unknown field `flows`"), "{error}");
    }
}
