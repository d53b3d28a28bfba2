//! [`ImpairmentProvenance`]: the part of a file's rules that the resolved impairments do not show,
//! but that a trace over them needs.

use std::collections::{BTreeMap, BTreeSet};

use super::burst_length::BurstLength;
use super::delay_change::DelayChange;
use super::rule_fields::Rule;
use longhaul_core::topology::NodeIndex;
use longhaul_shaping::{Impairment, LossModel, ProtocolPorts};

/// The provenances other than the default, by path and service.
pub(crate) type ProvenanceTable =
    BTreeMap<(NodeIndex, NodeIndex), Vec<(ProtocolPorts, ImpairmentProvenance)>>;

/// The fields that describe loss. `bursts` and `states` replace all of them.
const LOSS_FIELDS: [&str; 5] = [
    "loss",
    "burst_length",
    "loss_correlation",
    "bursts",
    "states",
];

/// The origin of the impairment of one service on one path.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct ImpairmentProvenance {
    /// The fields that a rule for the service has set. It inherits all others from its path.
    own: BTreeSet<&'static str>,
    /// The service of the last rule for each field, unless that rule is for all packets.
    set_for: BTreeMap<&'static str, ProtocolPorts>,
    /// The fields of rules for a service that later, broader rules have replaced.
    pub(super) overridden: BTreeSet<(ProtocolPorts, &'static str)>,
    /// The burst length, which the impairment does not show if it has no loss.
    burst_length: Option<BurstLength>,
    /// The options that an otherwise unimpaired path does not show.
    keep_order: Option<bool>,
    per_packet: Option<bool>,
}

impl ImpairmentProvenance {
    /// Records the next rule that applies.
    pub(super) fn record(&mut self, rule: &Rule) {
        let is_relative = rule
            .delay
            .is_some_and(|delay| !matches!(delay.value.0, DelayChange::To(_)));
        let mut fields: Vec<&str> = rule
            .fields()
            .filter(|field| *field != "delay" || !is_relative)
            .collect();
        let service = rule.service.map_or(ProtocolPorts::All, |at| at.value);
        for field in &fields {
            let earlier = match service {
                ProtocolPorts::All => self.set_for.remove(field),
                _ => self.set_for.insert(field, service),
            };
            let narrower = earlier.filter(|earlier| !earlier.covers(&service));
            self.overridden
                .extend(narrower.map(|earlier| (earlier, *field)));
        }

        if rule.bursts.is_some() || rule.states.is_some() {
            self.burst_length = None;
            fields.extend(LOSS_FIELDS);
        } else if rule.loss.is_some() {
            fields.extend(["bursts", "states"]);
        }
        if rule
            .service
            .is_some_and(|service| service.value != ProtocolPorts::All)
        {
            self.own.extend(fields);
        } else {
            self.own.retain(|field| !fields.contains(field));
        }
        self.burst_length = rule.burst_length.map(|at| at.value.0).or(self.burst_length);
        self.keep_order = rule.keep_order.map(|at| at.value).or(self.keep_order);
        self.per_packet = rule.per_packet.map(|at| at.value).or(self.per_packet);
    }

    /// Returns `true` if the service follows its path in the rule field `field`.
    pub(crate) fn inherits(&self, field: &str) -> bool {
        !self.own.contains(field)
    }

    /// Returns a loss model with the burst length of the rules, if they have one.
    pub(crate) fn bursts(&self) -> Option<LossModel> {
        self.burst_length?.loss(0.5).ok()
    }

    /// Sets the options of the rules on an impairment that has an effect.
    pub(crate) fn restore_options(&self, impairment: &mut Impairment) {
        if !impairment.is_nothing() {
            let keep_order =
                (self.keep_order).filter(|keeps| !keeps || impairment.reorder.is_none());
            impairment.keep_order = impairment.keep_order.or(keep_order);
            impairment.per_packet |= self.per_packet == Some(true);
            impairment.whole_segments |= self.per_packet == Some(false) && !impairment.per_packet;
        }
    }
}
