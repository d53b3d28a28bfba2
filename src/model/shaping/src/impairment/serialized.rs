//! The JSON form of an [`Impairment`], as agents, cluster objects and stored runs have it.
//!
//! Since protocol 6, the format expresses `keepOrder` as a value of `reorder`, and delivery times
//! as a value of `queue`. `perPacket: false` is a field of `duplicate`, where versions up to 0.5.0
//! accept unknown fields. They can ignore it, as it asks for their behaviour.

use serde::{Deserialize, Serialize};

use super::{CorrelatedProbability, Impairment, Jitter, ReorderSettings};
use crate::queue::SerializedQueue;
use crate::{AccessLink, FlowDelaySpread, LossModel, QueueConfig, QueueSettingsError, Route};
use longhaul_core::units::{Delay, Probability, Rate};

const KEEP_ORDER: ReorderSettings = ReorderSettings {
    share: CorrelatedProbability::new(Probability::ZERO),
    gap: 0,
};

/// The queue that stands for `per_packet` up to protocol 11.
const PER_PACKET_QUEUE: SerializedQueue = SerializedQueue::Packets(u32::MAX);

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields, expecting = "struct Impairment")]
pub(super) struct SerializedImpairment {
    delay: Delay,
    #[serde(default, skip_serializing_if = "is_default")]
    jitter: Jitter,
    #[serde(default, skip_serializing_if = "is_default")]
    loss: LossModel,
    #[serde(default, skip_serializing_if = "is_default")]
    drops_data: bool,
    #[serde(default, skip_serializing_if = "is_default")]
    duplicate: SerializedDuplicate,
    #[serde(default, skip_serializing_if = "is_default")]
    corrupt: CorrelatedProbability,
    #[serde(default, skip_serializing_if = "is_default")]
    reorder: Option<ReorderSettings>,
    #[serde(default, skip_serializing_if = "is_default")]
    rate: Option<Rate>,
    #[serde(default, skip_serializing_if = "is_default")]
    queue: Option<SerializedQueue>,
    #[serde(default, skip_serializing_if = "is_default")]
    per_packet: bool,
    #[serde(default, skip_serializing_if = "is_default")]
    uplink: Option<AccessLink>,
    #[serde(default, skip_serializing_if = "is_default")]
    seed: Option<u64>,
    #[serde(default, skip_serializing_if = "is_default")]
    stream: u16,
    #[serde(default, skip_serializing_if = "is_default")]
    spread: Option<FlowDelaySpread>,
    #[serde(default, skip_serializing_if = "is_default")]
    route: Option<Route>,
}

#[derive(Default, PartialEq, Serialize, Deserialize)]
struct SerializedDuplicate {
    probability: Probability,
    #[serde(default)]
    correlation: Probability,
    #[serde(default, skip_serializing_if = "is_default")]
    whole_segments: bool,
}

impl From<Impairment> for SerializedImpairment {
    fn from(mut impairment: Impairment) -> Self {
        let queue = match (impairment.deliveries.take(), impairment.queue) {
            (Some(times), _) => Some(SerializedQueue::with_deliveries(
                impairment.effective_queue(),
                times,
            )),
            (None, queue) => queue.map(SerializedQueue::from),
        };
        Self {
            reorder: impairment
                .reorder
                .or(impairment.keep_order.then_some(KEEP_ORDER)),
            queue,
            per_packet: impairment.per_packet,
            delay: impairment.delay,
            jitter: impairment.jitter,
            loss: impairment.loss,
            drops_data: impairment.drops_data,
            duplicate: SerializedDuplicate {
                probability: impairment.duplicate.probability,
                correlation: impairment.duplicate.correlation,
                whole_segments: impairment.whole_segments,
            },
            corrupt: impairment.corrupt,
            rate: impairment.rate,
            uplink: impairment.uplink,
            seed: impairment.seed,
            stream: impairment.stream,
            spread: impairment.spread,
            route: impairment.route,
        }
    }
}

impl TryFrom<SerializedImpairment> for Impairment {
    type Error = QueueSettingsError;

    fn try_from(mut written: SerializedImpairment) -> Result<Self, Self::Error> {
        let keep_order = written.reorder.take_if(|reorder| *reorder == KEEP_ORDER);
        let stand_in = written.queue.take_if(|queue| *queue == PER_PACKET_QUEUE);
        Ok(Self {
            keep_order: keep_order.is_some(),
            per_packet: written.per_packet || stand_in.is_some(),
            reorder: written.reorder,
            deliveries: written.queue.as_ref().and_then(SerializedQueue::deliveries),
            queue: written.queue.map(QueueConfig::try_from).transpose()?,
            delay: written.delay,
            jitter: written.jitter,
            loss: written.loss,
            drops_data: written.drops_data,
            duplicate: CorrelatedProbability {
                probability: written.duplicate.probability,
                correlation: written.duplicate.correlation,
            },
            whole_segments: written.duplicate.whole_segments,
            corrupt: written.corrupt,
            rate: written.rate,
            uplink: written.uplink,
            seed: written.seed,
            stream: written.stream,
            spread: written.spread,
            route: written.route,
        })
    }
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}
