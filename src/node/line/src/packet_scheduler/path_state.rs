//! A lane: the state of one path or service, shared by the selectors of all its addresses.
//!
//! A service's lane refers to the lane of its path for whatever it inherits.

use longhaul_core::units::{Delay, Span};
use longhaul_shaping::{Impairment, PacketSelector};

use super::{ArrivingPacket, SchedulablePacket};
use crate::bottleneck::Bottleneck;
use crate::frame_parser::LinkLayer;
use crate::impairment_sampler::{PacketTiming, RandomImpairment};
use crate::monotonic_time::MonotonicTime;
use crate::path_table::before_links;
use crate::queues::QueueablePacket;

pub(super) type PathStateIndex = usize;

/// A packet in a bottleneck.
#[derive(Debug)]
pub(super) struct QueuedPacket<T> {
    pub(super) packet: ArrivingPacket<T>,
    pub(super) link_layer: LinkLayer,
    pub(super) timing: PacketTiming,
    /// True if the queue has set the packet's ECN mark.
    pub(super) is_marked: bool,
    /// For a multicast in the uplink, the neighbours that got their copy without it.
    pub(super) served: Box<[usize]>,
}

impl<T: SchedulablePacket> QueueablePacket for QueuedPacket<T> {
    fn flow_hash(&self) -> u64 {
        self.packet.flow.map_or(0, |flow| flow.hash())
    }

    fn mark(&mut self) -> bool {
        self.is_marked = self.packet.packet.mark(self.link_layer);
        self.is_marked
    }
}

/// One lane of a scheduler. All lanes are rebuilt when the path table is replaced.
///
/// A lane is created after its parent, so its indices refer to itself or to earlier lanes, and the
/// chain of `next_stage` always ends. It has a `bottleneck` exactly if `first_stage` is its own
/// index. The scheduler lists the lane under the time of `next_event`, and must reschedule it after
/// each change to the bottleneck.
#[derive(Debug)]
pub(super) struct PathState<T> {
    /// The lane's first selector, by which it is recognised in the next table.
    pub(super) selector: PacketSelector,
    pub(super) impairment: Impairment,
    /// For each effect that is in use, the lane whose random state decides.
    pub(super) owners: [Option<PathStateIndex>; RandomImpairment::ALL.len()],
    /// The lane with the first bottleneck that packets pass.
    pub(super) first_stage: Option<PathStateIndex>,
    /// The nearest wider lane that has a bottleneck.
    pub(super) next_stage: Option<PathStateIndex>,
    /// True if packets merge with those of other lanes after the bottleneck.
    pub(super) is_feeder: bool,
    pub(super) bottleneck: Option<Bottleneck<QueuedPacket<T>>>,
    /// The shortest delay of the packets that pass the bottleneck.
    pub(super) shortest: Delay,
    /// The lane whose packets this lane's must not overtake, or `None` if jitter may reorder them.
    pub(super) order: Option<PathStateIndex>,
    /// The due time of the last packet, if the order is kept.
    pub(super) last_due: MonotonicTime,
}

impl<T: SchedulablePacket> PathState<T> {
    /// Creates the lane that will follow `lanes`, without its bottleneck.
    pub(super) fn new(
        selector: PacketSelector,
        impairment: Impairment,
        parent: Option<PathStateIndex>,
        lanes: &[Self],
    ) -> Self {
        let index = lanes.len();
        let parent = parent.map(|parent| &lanes[parent]);
        let owners = RandomImpairment::ALL.map(|random_impairment| match parent {
            Some(parent) if random_impairment.is_equal(&impairment, &parent.impairment) => {
                parent.owners[random_impairment as usize]
            }
            _ => {
                (!random_impairment.is_equal(&impairment, &Impairment::default())).then_some(index)
            }
        });
        let next_stage = parent.and_then(|parent| parent.first_stage);
        let inherits_limit = std::iter::successors(next_stage, |stage| lanes[*stage].next_stage)
            .any(|stage| has_same_limit(&impairment, &lanes[stage].impairment));
        let first_stage = if impairment.rate.is_none() || inherits_limit {
            next_stage
        } else {
            Some(index)
        };
        let inherited_order = parent
            .filter(|parent| has_same_delays(&impairment, &parent.impairment))
            .and_then(|parent| parent.order);
        let keeps_order = if impairment.jitter.span == Span::ZERO {
            impairment.keep_order == Some(true) || first_stage.is_some()
        } else {
            impairment.wanders()
        };
        Self {
            selector,
            owners,
            first_stage,
            next_stage,
            is_feeder: next_stage.is_some() || inherited_order.is_some(),
            bottleneck: None,
            shortest: before_links(&impairment),
            order: keeps_order.then_some(inherited_order.unwrap_or(index)),
            last_due: MonotonicTime::START,
            impairment,
        }
    }

    /// Returns the time at which the packet that is being sent matters: its departure from a
    /// feeder, or else the earliest time at which it can be due.
    pub(super) fn next_event(&self) -> Option<MonotonicTime> {
        let departure = self.bottleneck.as_ref()?.next_departure()?;
        Some(if self.is_feeder {
            departure
        } else {
            departure.after(self.shortest)
        })
    }
}

fn has_same_limit(a: &Impairment, b: &Impairment) -> bool {
    (a.rate, a.queue, &a.deliveries) == (b.rate, b.queue, &b.deliveries)
}

fn has_same_delays(a: &Impairment, b: &Impairment) -> bool {
    a.delay == b.delay && a.jitter == b.jitter
}
