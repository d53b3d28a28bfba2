//! [`RuleTimer`]: the times at which a node's temporary rules end. Performs no I/O.

use std::collections::BTreeMap;
use std::time::Duration;

use longhaul_network::intended::{Expiry, NodeRules};
use longhaul_shaping::Row;

/// The time since the kernel started. It runs during a suspend, and cannot be set.
pub(crate) type Uptime = Duration;

#[derive(Debug, Clone, Default)]
pub(crate) struct RuleTimer {
    pub(crate) rules: Option<NodeRules>,
    ends: BTreeMap<Expiry, Uptime>,
    /// The links whose failure or repair has ended, by the time at which routes notice.
    convergences: BTreeMap<Uptime, Vec<String>>,
}

impl RuleTimer {
    /// Returns the timer for new `rules`, whose sender's clock shows `sender_time` at `now`. An end
    /// that is known already stays, as it may have come from a machine with another clock.
    pub(crate) fn with_rules(
        &self,
        rules: Option<NodeRules>,
        sender_time: Expiry,
        now: Uptime,
    ) -> Self {
        let Some(rules) = rules else {
            return Self::default();
        };
        let ends = rules.list().deadlines().map(|end| {
            let local = (now + Duration::from_millis(end.0))
                .saturating_sub(Duration::from_millis(sender_time.0));
            (end, self.ends.get(&end).copied().unwrap_or(local))
        });
        let mut convergences = self.convergences.clone();
        if rules.list().converging().is_empty() {
            convergences.clear();
        }
        Self {
            ends: ends.collect(),
            convergences,
            rules: Some(rules),
        }
    }

    pub(crate) fn next(&self) -> Option<Uptime> {
        self.rules.as_ref()?;
        self.ends
            .values()
            .chain(self.convergences.keys())
            .min()
            .copied()
    }

    pub(crate) fn last(&self) -> Option<Uptime> {
        self.ends.values().max().copied()
    }

    pub(crate) fn has_network_ended(&self, now: Uptime) -> bool {
        let end = self.rules.as_ref().and_then(|own| own.list().network_end());
        end.and_then(|end| self.ends.get(&end))
            .is_some_and(|time| *time <= now)
    }

    /// Ends the rules on top of `base` that are due. If any was, returns those that remain.
    pub(crate) fn advance(&mut self, now: Uptime, base: &Row) -> Option<&NodeRules> {
        self.next().filter(|next| *next <= now)?;
        let rules = self.rules.as_mut()?.list_mut();
        let topology = base.topology.as_deref();
        for (end, time) in self.ends.iter().filter(|(_, time)| **time <= now) {
            let before = rules.converging();
            // An earlier end may refer to a clock that is behind.
            rules.end_rules(|until| until == *end, topology);
            let mut links = rules.converging();
            links.retain(|link| !before.contains(link));
            if let Some(topology) = topology.filter(|_| !links.is_empty()) {
                let time = *time + topology.convergence.as_duration();
                self.convergences.entry(time).or_default().extend(links);
            }
        }
        self.ends.retain(|_, time| *time > now);
        for (_, links) in self.convergences.range(..=now) {
            rules.converge(links);
        }
        self.convergences.retain(|time, _| *time > now);
        self.rules.as_ref()
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use longhaul_core::topology::{Node, NodeName};
    use longhaul_network::intended::{NameScope, Partition, Regions, RuleChange};

    fn cut_until(earlier: &NodeRules, side: &str, end: Expiry) -> NodeRules {
        let nodes = [1, 2].map(|number| Node {
            name: NodeName::numbered(number.into()),
            ipv4: Some([10, 0, 0, number].into()),
            ipv6: None,
            networks: Vec::new(),
        });
        let scope = NameScope::new(&nodes, &Regions::default());
        let cut = RuleChange::Partition(Partition {
            a: vec![side.to_owned()],
            b: None,
            one_way: false,
        });
        let change = RuleChange::Several {
            changes: vec![cut],
            until: Some(end),
            is_standalone: true,
        };
        let mut rules = earlier.list().clone();
        rules
            .record(&change, &scope, &Regions::default(), &[])
            .unwrap();
        rules.for_node(&scope, 0)
    }

    #[test]
    fn rules_from_two_clocks_end_separately() {
        let first = cut_until(&NodeRules::default(), "n1", Expiry(66_000));
        let both = cut_until(&first, "n2", Expiry(50_000));
        let mut timer = RuleTimer::default()
            .with_rules(Some(first), Expiry(60_000), Uptime::ZERO)
            .with_rules(Some(both), Expiry(0), Uptime::ZERO);
        let left = timer
            .advance(Uptime::from_secs(6), &Row::default())
            .unwrap();
        assert_eq!(left.list().expiries().collect::<Vec<_>>(), [Expiry(50_000)]);
    }

    #[test]
    fn a_second_clock_does_not_move_an_end() {
        let row = Row::default();
        let rules = cut_until(&NodeRules::default(), "n1", Expiry(65_000));
        assert_eq!(rules.on(&row).paths.len(), 1);
        let rules = Some(rules);
        let mut timer = RuleTimer::default()
            .with_rules(rules.clone(), Expiry(60_000), Uptime::from_secs(100))
            .with_rules(rules, Expiry(900_000), Uptime::from_secs(101));
        assert!(timer.advance(Uptime::from_millis(104_999), &row).is_none());
        assert_eq!(
            timer
                .advance(Uptime::from_secs(105), &row)
                .unwrap()
                .on(&row)
                .paths,
            []
        );
        assert_eq!(timer.next(), None);
    }
}
