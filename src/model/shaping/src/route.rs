//! [`Route`]: the links that the packets of a path cross.

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::{AccessLink, CorrelatedProbability, Impairment, Jitter, LossModel, TABLE_SCALE};
use longhaul_core::units::{Delay, Probability, Rate, Span};

/// One direction of a link.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Hop {
    /// The name of the link.
    pub link: String,
    /// The node, region or router at which this direction starts.
    pub from: String,
    pub to: String,
    /// The delay, jitter, loss, corruption, rate and queue.
    pub impairment: Impairment,
    /// True if the link drops all packets.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_failed: bool,
    /// True if no route uses the link. This follows `is_failed` once the routes have converged.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_avoided: bool,
}

impl Hop {
    /// Returns this direction with other settings.
    pub fn map(&self, change: impl Fn(Impairment) -> Impairment) -> Arc<Self> {
        Arc::new(Self {
            impairment: change(self.impairment.clone()),
            ..self.clone()
        })
    }

    /// Describes the settings and the state, as in `40ms rate 10mbit queue 100ms, failed`.
    pub fn settings(&self) -> String {
        let state = if self.is_failed { ", failed" } else { "" };
        format!("{}{state}", self.impairment)
    }

    /// Returns the rate and queue, if the link has a rate.
    pub fn limit(&self) -> Option<AccessLink> {
        Some(AccessLink {
            rate: self.impairment.rate?,
            queue: self.impairment.effective_queue(),
        })
    }
}

/// Formats the direction, as in `atlantic (eu → us)`.
impl fmt::Display for Hop {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({} → {})", self.link, self.from, self.to)
    }
}

/// The links of a path in order. Without any, the path has no route and loses all packets.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Route {
    pub hops: Arc<[Arc<Hop>]>,
    /// True if packets share the links' queues with those of other paths. Otherwise the route is
    /// [collapsed](Impairment::collapsed).
    pub is_shared: bool,
    /// True if the links come from the file of another tool. A rule's `delay` then stands for the
    /// whole path, as it does for a matrix.
    pub is_imported: bool,
}

impl Route {
    /// Returns the sum of the links' delays.
    pub fn delay(&self) -> Delay {
        Delay::from_nanos(self.links().map(|link| link.delay.as_nanos()).sum())
    }

    /// Returns `true` if the route delivers no packet.
    pub fn is_broken(&self) -> bool {
        self.hops.is_empty() || self.hops.iter().any(|hop| hop.is_failed)
    }

    /// Returns `true` if the links do more than delay packets.
    pub fn has_memory(&self) -> bool {
        self.is_broken() || self.links().any(Impairment::has_memory)
    }

    /// Returns the route with other settings for each link.
    #[must_use]
    pub fn map(&self, change: impl Fn(Impairment) -> Impairment) -> Self {
        Self {
            hops: self.hops.iter().map(|hop| hop.map(&change)).collect(),
            ..*self
        }
    }

    pub(crate) fn links(&self) -> impl Iterator<Item = &Impairment> {
        self.hops.iter().map(|hop| &hop.impairment)
    }
}

/// Formats the links, as in `via suez, west (failed)`.
impl fmt::Display for Route {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.hops.is_empty() {
            return f.write_str("without a route");
        }
        for (index, hop) in self.hops.iter().enumerate() {
            let separator = if index == 0 { "via" } else { "," };
            let state = if hop.is_failed { " (failed)" } else { "" };
            write!(f, "{separator} {}{state}", hop.link)?;
        }
        Ok(())
    }
}

impl Impairment {
    /// Returns the part of the delay that the path's links make up.
    pub fn route_delay(&self) -> Delay {
        self.route.as_ref().map_or(Delay::ZERO, Route::delay)
    }

    /// Returns the part of the delay to which the `delay` of a rule is added.
    pub fn fixed_delay(&self) -> Delay {
        let route = self.route.as_ref().filter(|route| !route.is_imported);
        route.map_or(Delay::ZERO, Route::delay)
    }

    /// Returns the route, if its links are shared with other paths.
    pub fn shared_route(&self) -> Option<&Route> {
        self.route.as_ref().filter(|route| route.is_shared)
    }

    /// Replaces the route, and adjusts the delay by the difference. Jitter and spread shrink as far
    /// as a shorter delay requires.
    #[must_use]
    pub fn rerouted(mut self, route: Option<Route>) -> Self {
        let before = self.route_delay().as_nanos();
        self.route = route;
        let sum = self.delay.as_nanos() + self.route_delay().as_nanos();
        self.delay = Delay::from_nanos(sum.saturating_sub(before));
        self.fit_to_delay();
        self
    }

    /// Returns a single impairment without a route that treats a lone stream as the path and its
    /// links do together.
    #[must_use]
    pub fn collapsed(&self) -> Self {
        let mut path = self.clone();
        let Some(route) = path.route.take() else {
            return path;
        };
        for link in route.links() {
            path.jitter = add_jitters(path.jitter, &link.jitter);
            path.loss = add_losses(path.loss, link.loss);
            path.corrupt.probability = path.corrupt.probability.either(link.corrupt.probability);
            let is_slower = link
                .rate
                .is_some_and(|rate| path.rate.is_none_or(|own| rate < own));
            if is_slower && path.deliveries.is_none() {
                path.rate = link.rate;
                path.queue = link.queue;
            }
        }
        let jittery = route.links().filter(|link| link.jitter.span != Span::ZERO);
        let keeps_order = jittery.map(Self::wanders).min();
        let keeps_order = keeps_order.filter(|keeps| !keeps || path.reorder.is_none());
        path.keep_order = path.keep_order.or(keeps_order);
        if route.is_broken() {
            path.loss = Probability::ONE.into();
            path.duplicate = CorrelatedProbability::default();
        }
        path.fit_to_delay();
        path
    }

    /// Like [`collapsed`](Self::collapsed), for packets that meet no others. Each shared link takes
    /// its time to transmit them.
    #[must_use]
    pub fn for_single_packets(&self) -> Self {
        let mut path = self.collapsed();
        if let Some(route) = self.shared_route() {
            let rates = route.links().chain([self]).filter_map(|part| part.rate);
            path.rate = rates.reduce(in_series);
        }
        path
    }

    /// Returns the impairment that a node implements: collapsed, unless its links are shared.
    #[must_use]
    pub fn effective(&self) -> Self {
        match self.shared_route() {
            Some(_) => self.clone(),
            None => self.collapsed(),
        }
    }
}

/// Returns the rate at which a packet takes as long as it does through both rates in turn.
pub fn in_series(first: Rate, second: Rate) -> Rate {
    let [first, second] = [first, second].map(|rate| u128::from(rate.bits_per_second()));
    let bits = (first * second).checked_div(first + second).unwrap_or(0);
    Rate::from_bits_per_second(bits.try_into().unwrap_or(u64::MAX))
}

/// Returns a jitter with the variance of the sum, and the shape of the wider one.
fn add_jitters(a: Jitter, b: &Jitter) -> Jitter {
    if b.span == Span::ZERO {
        return a;
    }
    let (wide, narrow) = if a.span > b.span {
        (a, b.clone())
    } else {
        (b.clone(), a)
    };
    let mut span = narrow.span;
    if span != Span::ZERO && narrow.distribution != wide.distribution {
        let millis = span.as_millis_f64() * deviation(&narrow) / deviation(&wide);
        span = Span::from_millis_f64(millis).unwrap_or(span);
    }
    Jitter {
        span: wide.span.hypot(span),
        ..wide
    }
}

/// Returns the standard deviation of a jitter's distribution, in units of its span.
fn deviation(jitter: &Jitter) -> f64 {
    let table = jitter.distribution.table();
    let squares: f64 = table.iter().map(|entry| f64::from(*entry).powi(2)).sum();
    (squares / table.len() as f64).sqrt() / f64::from(TABLE_SCALE)
}

/// Returns the loss of two elements in a row. It keeps its bursts only if one of them loses
/// nothing.
#[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)] // Shares are between 0 and 1.
fn add_losses(a: LossModel, b: LossModel) -> LossModel {
    match (a, b) {
        (only, LossModel::None) | (LossModel::None, only) => only,
        _ => {
            let [a, b] = [a, b].map(|loss| {
                let share = Impairment::default().with_loss(loss).expected_loss();
                Probability::from_billionths((share * 1e9).round() as u32)
                    .unwrap_or(Probability::ONE)
            });
            a.either(b).into()
        }
    }
}
