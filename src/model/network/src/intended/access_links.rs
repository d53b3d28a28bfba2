//! Access links: a node's uplink and downlink rate limits, which all of its paths share.

use std::fmt;

use super::rule_field_types::RateOrNone;
use super::rule_fields::RuleFieldValue;
use longhaul_shaping::{AccessLink, QueueConfig};

/// A change to a node's uplink or downlink; fields that are `None` keep their value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct LinkChange {
    pub rate: Option<RateOrNone>,
    pub queue: Option<QueueConfig>,
}

impl LinkChange {
    /// Returns the link to change. A new rate brings a removed link back as it was `applied`, so
    /// that it has its queue again.
    pub(super) fn base(
        self,
        current: Option<AccessLink>,
        applied: Option<AccessLink>,
    ) -> Option<AccessLink> {
        current.or(self.rate.and(applied))
    }

    /// Returns the link after the change. Setting only a queue size does not create a link.
    pub(super) fn on(self, before: Option<AccessLink>) -> Option<AccessLink> {
        let rate = match self.rate {
            Some(RateOrNone(rate)) => rate?,
            None => before?.rate,
        };
        let queue = self.queue.or(before.map(|link| link.queue));
        Some(AccessLink {
            rate,
            queue: queue.unwrap_or(QueueConfig::DEFAULT),
        })
    }
}

/// Formats the fields that are set, as in `20mbit queue 50ms`.
impl fmt::Display for LinkChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let rate = self.rate.map(|rate| rate.describe());
        let queue = self.queue.map(|queue| format!("queue {queue}"));
        let parts: Vec<_> = rate.into_iter().chain(queue).collect();
        f.write_str(&parts.join(" "))
    }
}
