//! [`TraceBaseline`]: the network below a trace, which supplies every value that the trace does
//! not.

use std::collections::BTreeMap;

use longhaul_core::topology::NodeIndex;
use longhaul_core::units::{Delay, Span};

use super::loss_scaling::with_share;
use super::trace::{NodeEntry, PathValues, RateEntry};
use super::trace_error::TraceErrorKind;
use crate::intended::{
    ImpairmentProvenance, IntendedNetwork, LinkProvenance, ProvenanceTable, Regions,
};
use longhaul_matrix::MAX_DELAY;
use longhaul_shaping::{
    AccessLink, Distribution, Hop, Impairment, Jitter, LossModel, NetworkImpairments,
    PathImpairments, ProtocolPorts, QueueConfig, limit_at,
};

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct TraceBaseline {
    pub network: NetworkImpairments,
    /// Queue of a path that gets its rate from the trace and has no queue of its own.
    pub queue: Option<QueueConfig>,
    provenances: ProvenanceTable,
    node_queues: BTreeMap<NodeIndex, QueueConfig>,
    links: LinkProvenance,
    /// The groups of nodes that lines may name.
    pub(super) regions: Regions,
}

impl TraceBaseline {
    /// Creates a base from the impairments of all paths, in row-major order.
    pub fn from_paths(paths: impl IntoIterator<Item = Impairment>) -> Self {
        let mut base = Self::default();
        base.network.paths = paths.into_iter().map(PathImpairments::all).collect();
        base
    }

    pub fn from_intended(intended: &IntendedNetwork) -> Self {
        Self {
            network: intended.to_network(),
            queue: intended.fallback_queue(),
            node_queues: intended.node_queues.clone(),
            provenances: intended.provenances().clone(),
            links: intended.link_provenance.clone(),
            regions: intended.regions().clone(),
        }
    }

    /// Returns a loss model with the bursts of a link.
    pub(super) fn bursts_of(&self, hop: &Hop) -> LossModel {
        let stated = self.links.bursts.get(&(hop.link.clone(), hop.from.clone()));
        match hop.impairment.loss {
            LossModel::None => stated.copied().unwrap_or(LossModel::None),
            own => own,
        }
    }

    /// Returns a path with the `values` of a trace and the `rate` of a delivery trace; `n` is the
    /// number of nodes. A service follows its path in every field that its rules do not set.
    pub(super) fn path(
        &self,
        (from, to): (NodeIndex, NodeIndex),
        n: usize,
        values: &PathValues,
        rate: Option<&RateEntry>,
    ) -> Result<PathImpairments, TraceErrorKind> {
        let base = &self.network.paths[from * n + to];
        let delivery_queue = rate
            .filter(|entry| entry.deliveries.is_some())
            .map(|entry| QueueConfig::packets(limit_at(entry.rate, base.all.longest_delay())));
        let merge = PathOverrides {
            values,
            rate,
            base_delay: Delay::from_nanos(
                base.all
                    .delay
                    .as_nanos()
                    .saturating_sub(base.all.fixed_delay().as_nanos()),
            ),
            default_queue: self.queue.or(delivery_queue),
        };
        let mut intent = base.clone();
        let provenances = self
            .provenances
            .get(&(from, to))
            .map_or(&[][..], Vec::as_slice);
        let inherited = ImpairmentProvenance::default();
        let ports = intent
            .ports
            .iter_mut()
            .map(|(service, impairment)| (*service, impairment));
        for (service, impairment) in
            std::iter::once((ProtocolPorts::All, &mut intent.all)).chain(ports)
        {
            let provenance = provenances
                .iter()
                .find(|(known, _)| *known == service)
                .map_or(&inherited, |(_, provenance)| provenance);
            *impairment = merge.apply(std::mem::take(impairment), provenance)?;
        }
        Ok(intent)
    }

    /// Merges a trace line into the uplink and downlink of `node`; `n` is the number of nodes. A
    /// link that the base lacks gets the queue of the other one.
    pub(super) fn links(
        &self,
        node: NodeIndex,
        n: usize,
        entry: &NodeEntry,
    ) -> Result<[Option<AccessLink>; 2], TraceErrorKind> {
        let up = self.network.paths[node * n..][..n]
            .iter()
            .find_map(|path| path.all.uplink);
        let down = self.network.downlinks.get(&node).copied();
        let links = [(entry.up, up, down), (entry.down, down, up)].map(|(given, base, other)| {
            let rate = given.map_or(base.map(|link| link.rate), |rate| rate.0)?;
            let queue = entry
                .queue
                .or(base.map(|link| link.queue))
                .or(self.node_queues.get(&node).copied())
                .or(other.map(|link| link.queue));
            Some(AccessLink {
                rate,
                queue: queue.unwrap_or(QueueConfig::DEFAULT),
            })
        });
        if entry.queue.is_some() && links == [None, None] {
            return Err(TraceErrorKind::QueueAlone);
        }
        Ok(links)
    }
}

/// Returns one direction of a link with the `values` of a trace. An effect that was switched off
/// returns with the shape that it has in the `base`, and loss with these `bursts`.
pub(super) fn changed_link(
    now: &Impairment,
    base: &Impairment,
    bursts: LossModel,
    values: &PathValues,
) -> Result<Impairment, TraceErrorKind> {
    let mut link = now.clone();
    if values.loss.is_some() {
        link.loss = bursts;
    }
    if values.jitter.is_some() && link.jitter.span == Span::ZERO {
        link.jitter = base.jitter.clone();
    }
    let merge = PathOverrides {
        values,
        rate: None,
        base_delay: now.delay,
        default_queue: base.queue.or(Some(QueueConfig::DEFAULT)),
    };
    merge.apply(link, &ImpairmentProvenance::default())
}

/// The values to merge into the impairments of one path.
struct PathOverrides<'a> {
    values: &'a PathValues,
    rate: Option<&'a RateEntry>,
    /// The path's own delay in the base, to which those of its services may be relative.
    base_delay: Delay,
    default_queue: Option<QueueConfig>,
}

impl PathOverrides<'_> {
    fn apply(
        &self,
        mut path: Impairment,
        provenance: &ImpairmentProvenance,
    ) -> Result<Impairment, TraceErrorKind> {
        let values = self.values;
        let was_unimpaired = path.is_nothing();
        if let Some(delay) = values.delay.filter(|_| provenance.inherits("delay")) {
            let sum = path.delay.as_nanos() + delay.as_nanos();
            path.delay = Delay::from_nanos(sum.saturating_sub(self.base_delay.as_nanos()));
            if path.delay > MAX_DELAY {
                return Err(TraceErrorKind::TooLong(path.delay.to_string()));
            }
        }
        if let Some(span) = values.jitter.filter(|_| provenance.inherits("jitter")) {
            path.jitter.span = span;
            if span == Span::ZERO {
                path.jitter = Jitter::default();
            } else if values.is_jitter_deviation
                && path.jitter.distribution == Distribution::Uniform
            {
                path.jitter.distribution = Distribution::Normal;
            }
        }
        if let Some(share) = values.loss.filter(|_| provenance.inherits("loss")) {
            path.loss = with_share(provenance.bursts().unwrap_or(path.loss), share);
        }
        if was_unimpaired {
            provenance.restore_options(&mut path);
        }
        // Rules refuse a rate of 0, so the rate comes after them.
        if let Some(rule) = &values.rule {
            path = rule.filtered(|field| provenance.inherits(field)).on(path)?;
        }
        let mut queue = values.queue.filter(|_| provenance.inherits("queue"));
        if !provenance.inherits("rate") {
            queue = path.rate.and(queue);
        } else if let Some(entry) = self.rate {
            path.rate = Some(entry.rate);
            path.deliveries.clone_from(&entry.deliveries);
        } else if let Some(rate) = values.rate {
            path.rate = rate.0;
        }
        path.queue = queue.or(path.rate.and(path.queue.or(self.default_queue)));
        path.checked_with_outage().map_err(|cause| {
            match values.impairment().checked_with_outage() {
                Err(own) if own == cause => cause.into(),
                _ => TraceErrorKind::WithBase(cause),
            }
        })
    }
}
