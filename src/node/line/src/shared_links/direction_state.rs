//! The state of one direction of a link: its queue, random sequences and counters.

use std::collections::HashMap;
use std::sync::Arc;

use super::packet_in_transit::PacketInTransit;
use super::usage::{LinkLoad, LinkUsage, UsageHistory};
use crate::bottleneck::{Bottleneck, BottleneckConfig};
use crate::frame_parser::LinkFraming;
use crate::impairment_sampler::{ImpairmentSampler, PacketCopy, RandomImpairment, RandomState};
use crate::monotonic_time::MonotonicTime;
use crate::packet_scheduler::SchedulablePacket;
use longhaul_core::units::{Rate, Span};
use longhaul_shaping::{Hop, Impairment};

/// Number of flows above which those without a packet on the wire are forgotten.
const MAX_ORDERED_FLOWS: usize = 65_536;

/// One direction of a link. It has a `bottleneck` exactly if `hop` has a rate and has not failed.
///
/// The counters outlast all changes of the settings. A failure resets `last_arrival` and
/// `ordered_flows`, because the packets on the wire are lost.
#[derive(Debug)]
pub(super) struct LinkDirectionState<T> {
    pub(super) hop: Arc<Hop>,
    pub(super) bottleneck: Option<Bottleneck<PacketInTransit<T>>>,
    seed: u64,
    random: [RandomState; 1],
    /// For each effect that is in use, the index of `random`.
    owners: [Option<usize>; RandomImpairment::ALL.len()],
    /// The time at which the latest packet reaches the far end. Only independent jitter lets a
    /// later packet overtake it.
    last_arrival: MonotonicTime,
    /// The same for each flow that keeps its order although its path has jitter.
    ordered_flows: HashMap<u64, MonotonicTime>,
    total: LinkLoad,
    history: Option<UsageHistory>,
}

impl<T: SchedulablePacket> LinkDirectionState<T> {
    pub(super) fn new(hop: &Arc<Hop>, framing: LinkFraming, seed: u64, now: MonotonicTime) -> Self {
        let mut direction = Self {
            hop: Arc::clone(hop),
            bottleneck: None,
            seed,
            random: [RandomState::new(seed)],
            owners: [None; RandomImpairment::ALL.len()],
            last_arrival: MonotonicTime::START,
            ordered_flows: HashMap::new(),
            total: LinkLoad::default(),
            history: None,
        };
        direction.set(hop, framing, now);
        direction
    }

    /// Adopts new settings. Returns the queue if the link has failed or lost its rate.
    pub(super) fn set(
        &mut self,
        hop: &Arc<Hop>,
        framing: LinkFraming,
        now: MonotonicTime,
    ) -> Option<Bottleneck<PacketInTransit<T>>> {
        self.hop = Arc::clone(hop);
        let impairment = &hop.impairment;
        self.random[0].update(impairment);
        self.owners = RandomImpairment::ALL.map(|random_impairment| {
            (!random_impairment.is_equal(impairment, &Impairment::default())).then_some(0)
        });
        if hop.is_failed {
            self.last_arrival = MonotonicTime::START;
            self.ordered_flows.clear();
        }
        let Some(bottleneck_config) =
            BottleneckConfig::from_impairment(impairment).filter(|_| !hop.is_failed)
        else {
            return self.bottleneck.take();
        };
        if let Some(bottleneck) = &mut self.bottleneck {
            bottleneck.set(now, bottleneck_config);
        } else {
            let seed = impairment.seed.unwrap_or(self.seed);
            self.bottleneck = Some(Bottleneck::new(now, bottleneck_config, framing, seed));
        }
        None
    }

    fn fates(&mut self) -> ImpairmentSampler<'_> {
        ImpairmentSampler {
            states: &mut self.random,
            owners: self.owners,
        }
    }

    /// Decides on the loss and corruption of an arriving packet. Returns `false` if it is lost.
    pub(super) fn survives(&mut self, in_transit: &mut PacketInTransit<T>) -> bool {
        let mut fates = self.fates();
        let survives = fates.survivors() > 0;
        if let Some(corruption) = fates.damage(PacketCopy::Original) {
            in_transit.packet = in_transit
                .packet
                .take()
                .and_then(|packet| packet.damaged(corruption));
        }
        survives && in_transit.packet.is_some()
    }

    /// Returns `true` if the link has no random effect, and no queue that may soon drop or mark.
    pub(super) fn passes_all(&self, now: MonotonicTime) -> bool {
        let impairment = &self.hop.impairment;
        self.owners.iter().all(Option::is_none)
            && impairment.deliveries.is_none()
            && !impairment.has_outage()
            && (self.bottleneck.as_ref()).is_none_or(|queue| queue.has_ample_room(now))
    }

    pub(super) fn sending_time(&self, length: usize) -> Span {
        let bytes_per_second = self.hop.impairment.rate.map_or(0, Rate::bytes_per_second);
        let nanos = (length as u64 * 1_000_000_000).checked_div(bytes_per_second);
        Span::from_nanos(nanos.unwrap_or(0))
    }

    pub(super) fn next_departure(&self) -> Option<MonotonicTime> {
        self.bottleneck.as_ref()?.next_departure()
    }

    /// Counts a packet that has passed the queue at `now`, and returns when it reaches the far end.
    pub(super) fn transmit(
        &mut self,
        now: MonotonicTime,
        packet: &mut PacketInTransit<T>,
    ) -> MonotonicTime {
        let sending = self.sending_time(packet.length);
        let wait = now.since(packet.queued).saturating_sub(sending);
        let marks = u64::from(std::mem::take(&mut packet.is_marked));
        packet.marks += marks;
        self.record(now, |load| {
            load.packets += packet.frames;
            load.bytes += packet.length as u64;
            load.marks += marks;
            load.busy = load.busy + sending;
            load.total_wait = load.total_wait + Span::from_nanos(wait.as_nanos() * packet.frames);
            load.longest_wait = load.longest_wait.max(wait);
        });

        let impairment = &self.hop.impairment;
        let mut fates = ImpairmentSampler {
            states: &mut self.random,
            owners: self.owners,
        };
        let jitter = fates.jitter_offset(impairment, now, None);
        let mut arrival = now.after(impairment.delay).shifted(jitter).max(now);
        if impairment.wanders() || impairment.jitter.span == Span::ZERO {
            arrival = arrival.max(self.last_arrival);
        }
        self.last_arrival = arrival.max(self.last_arrival);

        let route = &mut packet.route;
        // A packet cannot arrive before it was sent, so later hops take the rest of its advance.
        // `last_arrival` excludes the advance, which lets a reordered packet overtake others.
        let taken = route.advance.min(arrival.since(now));
        route.advance = route.advance.saturating_sub(taken);
        let arrival = MonotonicTime::from_nanos(arrival.as_nanos() - taken.as_nanos());
        if !route.keeps_order {
            return arrival;
        }
        if self.ordered_flows.len() >= MAX_ORDERED_FLOWS {
            self.ordered_flows.retain(|_, last| *last > now);
        }
        let last = self.ordered_flows.entry(route.flow).or_default();
        *last = arrival.max(*last);
        *last
    }

    /// Updates the total and the interval of the history that contains `now`.
    pub(super) fn record(&mut self, now: MonotonicTime, update: impl Fn(&mut LinkLoad)) {
        update(&mut self.total);
        if let Some(history) = &mut self.history {
            update(history.interval(now));
        }
    }

    pub(super) fn record_history(&mut self, now: MonotonicTime, step: Span) {
        self.history = Some(UsageHistory::new(now, step));
    }

    pub(super) fn usage(&self, now: MonotonicTime, with_history: bool) -> LinkUsage {
        let mut history = self.history.as_ref().filter(|_| with_history).cloned();
        if let Some(history) = &mut history {
            history.interval(now);
        }
        let (step, history) = history.map_or_default(UsageHistory::into_parts);
        LinkUsage {
            link: self.hop.link.clone(),
            from: self.hop.from.clone(),
            to: self.hop.to.clone(),
            total: self.total,
            wait: (self.bottleneck.as_ref().and_then(|queue| queue.wait(now))).unwrap_or_default(),
            step,
            history,
        }
    }
}
