//! The form in which rules travel in rows and between processes.

use std::collections::BTreeSet;

use ipnet::IpNet;

use super::{Expiry, NameScope, NodeRejection, PortFilter, RuleError, Rules};
use longhaul_core::topology::{NodeIndex, NodeName};
use longhaul_shaping::{Row, StoredRules};

impl Rules {
    /// Returns the most recent rules that any of `rows` carries. Hosts keep their own rules, so
    /// for them the result has those of all.
    pub fn newest<'a>(rows: impl IntoIterator<Item = &'a Row>) -> Result<Self, RuleError> {
        let rows = Vec::from_iter(rows);
        let newest = Self::default().or_newer(rows.iter().copied())?;
        if newest.journal.is_none() {
            return Ok(newest);
        }
        let copies = rows.into_iter().map(Self::stored_in);
        Ok(newest.with_rules_of(copies.collect::<Result<_, _>>()?))
    }

    /// Returns the copy that `row` carries.
    pub fn stored_in(row: &Row) -> Result<Self, RuleError> {
        Self::default().or_newer([row])
    }

    /// Returns these rules, unless one of `rows` carries more recent ones.
    pub fn or_newer<'a>(&self, rows: impl IntoIterator<Item = &'a Row>) -> Result<Self, RuleError> {
        let copies = rows.into_iter().filter_map(|row| row.rules.as_ref());
        match copies.max_by_key(|copy| copy.version) {
            Some(copy) if copy.version > self.version || self.version == 0 => {
                Self::decode(&copy.json)
            }
            _ => Ok(self.clone()),
        }
    }

    /// Makes the next change count as more recent than any from before `now`, such as one that a
    /// node has kept when it missed a rollback. Equal changes of two commands then differ too.
    pub fn begin_at(&mut self, now: Expiry) {
        self.version = self.version.max(now.0);
    }

    /// Returns the hosts that the last change named.
    pub const fn members(&self) -> &BTreeSet<NodeName> {
        &self.members
    }

    pub(super) fn stored(&self) -> Option<Box<StoredRules>> {
        (*self != Self::default()).then(|| Box::new(self.encode()))
    }

    /// Adds what the agent of node `from` needs to end temporary rules, to reject connections,
    /// and to drop the packets that a partition cannot stop at their sender.
    pub(super) fn scheduled(
        &self,
        stored: Option<Box<StoredRules>>,
        scope: &NameScope,
        from: NodeIndex,
    ) -> Option<Box<StoredRules>> {
        let mut stored = stored?;
        if self.deadlines().next().is_some()
            || self.links.converging().next().is_some()
            || self.rejects_on(scope, from)
            || self.cuts_on_receivers()
        {
            stored.schedule = Some(serde_json::json!((scope, from)).to_string());
        }
        Some(stored)
    }

    /// Returns `true` for hosts with a partition. Other testbeds cut all packets on their bridges.
    fn cuts_on_receivers(&self) -> bool {
        self.journal.is_some() && self.lossy_cuts().next().is_some()
    }

    /// Replaces the copy that the `row` of node `from` carries, and leaves its paths as they are.
    pub fn store_in(&self, row: &mut Row, scope: &NameScope, from: NodeIndex) {
        row.rules = self.scheduled(self.stored(), scope, from);
    }

    fn decode(json: &str) -> Result<Self, RuleError> {
        if json.starts_with(r#"["","","#) {
            let (_, _, _, rules): (String, String, String, Self) =
                longhaul_core::json::from_str(json)?;
            return Ok(rules);
        }
        if json.starts_with(r#"["","#) {
            let (_, _, rules): (String, String, Self) = longhaul_core::json::from_str(json)?;
            return Ok(rules);
        }
        if json.starts_with('[') {
            let (_, rules): (String, Self) = longhaul_core::json::from_str(json)?;
            return Ok(rules);
        }
        Ok(longhaul_core::json::from_str(json)?)
    }

    fn encode(&self) -> StoredRules {
        // An older version would skip the new fields. It fails on these forms, and quotes the text.
        let needs_protocol_11 = self.has_rejections() || self.network_end.is_some();
        let json = if self.cuts.iter().any(|cut| cut.ports.hang) {
            serde_json::json!(("", "", "these rules need a newer longhaul", self))
        } else if needs_protocol_11 {
            serde_json::json!(("", "these rules need a newer longhaul", self))
        } else if self.has_port_filters() {
            serde_json::json!(("rules for single ports need a newer longhaul", self))
        } else {
            serde_json::json!(self)
        };
        StoredRules {
            version: self.version,
            json: json.to_string(),
            is_required: !self.cuts.is_empty() || !self.links.is_empty(),
            has_port_filters: self.has_port_filters(),
            needs_protocol_11,
            scope: None,
            schedule: None,
        }
    }

    /// Returns the rules in the form that the agent of node `from` applies to the steps of a
    /// replay.
    pub fn for_replay(&self, scope: &NameScope, from: NodeIndex) -> StoredRules {
        StoredRules {
            is_required: !self.is_empty(),
            scope: Some(serde_json::json!((scope, from)).to_string()),
            ..self.encode()
        }
    }
}

/// The rules that an agent evaluates itself: for each step of a replay, and when one of them ends.
#[derive(Debug, Clone)]
pub struct NodeRules {
    pub rules: Rules,
    scope: NameScope,
    from: NodeIndex,
}

impl NodeRules {
    /// Reads the result of [`Rules::for_replay`] from a row, if it carries one.
    pub fn read(row: &Row) -> Result<Option<Self>, RuleError> {
        if row.has_replay_rules() {
            Self::read_any(row)
        } else {
            Ok(None)
        }
    }

    /// Like [`read`](Self::read), but also for a row with temporary rules or rejections.
    pub fn read_any(row: &Row) -> Result<Option<Self>, RuleError> {
        let Some(StoredRules {
            json,
            scope,
            schedule,
            ..
        }) = row.rules.as_deref()
        else {
            return Ok(None);
        };
        let Some(scope) = scope.as_ref().or(schedule.as_ref()) else {
            return Ok(None);
        };
        let (scope, from): (NameScope, NodeIndex) = longhaul_core::json::from_str(scope)?;
        if from >= scope.nodes.len() || scope.members.len() != scope.nodes.len() {
            let error = serde::de::Error::custom("the list of nodes is incomplete");
            return Err(RuleError::Unreadable(error));
        }
        let rules = Rules::decode(json)?;
        Ok(Some(Self { rules, scope, from }))
    }

    pub fn rejections(&self) -> Vec<NodeRejection> {
        self.rules.rejections_on(&self.scope, self.from)
    }

    /// Returns the addresses and ports that each partition of hosts cuts off from this one.
    pub fn cut_senders(&self) -> Vec<(Vec<IpNet>, &PortFilter)> {
        if !self.rules.cuts_on_receivers() {
            return Vec::new();
        }
        let Self { scope, from, .. } = self;
        let mut senders = Vec::new();
        for cut in self.rules.lossy_cuts().filter(|cut| !cut.ports.hang) {
            let peers = scope.peers(*from);
            let cut_off = peers.filter(|peer| cut.paths.separates(scope, (*peer, *from)));
            let addresses: Vec<_> = cut_off
                .flat_map(|peer| scope.nodes[peer].prefixes())
                .collect();
            senders.extend((!addresses.is_empty()).then_some((addresses, &cut.ports)));
        }
        senders
    }

    pub fn on(&self, step: &Row) -> Row {
        let mut row = self.rules.row(&self.scope, self.from, step);
        // A stopped node has no address.
        row.paths.retain(|path| !path.selectors.is_empty());
        row
    }
}

/// Serializes a [`PathRule`](crate::intended::PathRule) with its values as on the command line.
pub(super) mod as_text {
    use std::collections::BTreeMap;

    use serde::de::Error;
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    use crate::intended::path_rule::at;
    use crate::intended::rule_field_types::{EndpointPair, NodeSelector};
    use crate::intended::rule_fields::RuleFieldValue;
    use crate::intended::{LinkChange, LinkState, PathRule, RateOrNone, RuleField};
    use longhaul_shaping::{ProtocolPorts, QueueConfig};

    /// The rate and queue of a link.
    type WrittenLink = (Option<String>, Option<QueueConfig>);

    #[derive(Serialize, Deserialize)]
    struct Written {
        /// The two ends, and whether the rule applies in both directions.
        #[serde(skip_serializing_if = "Option::is_none")]
        ends: Option<([Vec<String>; 2], bool)>,
        #[serde(skip_serializing_if = "Option::is_none")]
        service: Option<ProtocolPorts>,
        #[serde(skip_serializing_if = "Option::is_none")]
        uplink: Option<WrittenLink>,
        #[serde(skip_serializing_if = "Option::is_none")]
        downlink: Option<WrittenLink>,
        values: BTreeMap<String, String>,
        /// The name of a link, and the start of its direction.
        #[serde(skip_serializing_if = "Option::is_none")]
        link: Option<(String, Option<String>)>,
        #[serde(skip_serializing_if = "Option::is_none")]
        state: Option<LinkState>,
    }

    fn write_link(link: LinkChange) -> WrittenLink {
        (link.rate.map(|rate| rate.write()), link.queue)
    }

    fn read_link<E: Error>((rate, queue): WrittenLink) -> Result<LinkChange, E> {
        let rate = rate.as_deref().map(RateOrNone::parse).transpose();
        let rate = rate.map_err(E::custom)?;
        Ok(LinkChange { rate, queue })
    }

    pub(in super::super) fn serialize<S: Serializer>(
        whole @ PathRule(rule): &PathRule,
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        let has_ends = rule.ends() != (None, None) && rule.name.is_none();
        let written = Written {
            ends: has_ends.then(|| (rule.names(), rule.between.is_some())),
            service: rule.service.map(|service| service.value),
            link: whole
                .link()
                .map(|name| (name.to_owned(), whole.link_start().map(str::to_owned))),
            state: rule.state.map(|state| state.value),
            uplink: rule.uplink.map(write_link),
            downlink: rule.downlink.map(write_link),
            values: rule.fields().map(str::to_owned).zip(rule.texts()).collect(),
        };
        written.serialize(serializer)
    }

    pub(in super::super) fn deserialize<'de, D: Deserializer<'de>, T: From<PathRule>>(
        deserializer: D,
    ) -> Result<T, D::Error> {
        let written = Written::deserialize(deserializer)?;
        let PathRule(mut rule) = match &written.link {
            Some((name, from)) => {
                PathRule::everywhere().for_link(name, from.as_deref(), written.state)
            }
            None => PathRule::everywhere(),
        };
        if let Some((ends, both_ways)) = written.ends {
            let [from, to] =
                ends.map(|names| at(NodeSelector::Several(names.into_iter().map(at).collect())));
            if both_ways {
                rule.between = Some(at(EndpointPair::Ends(from, to)));
            } else {
                rule.from = Some(from);
                rule.to = Some(to);
            }
        }
        rule.service = written.service.map(at);
        rule.uplink = written.uplink.map(read_link).transpose()?;
        rule.downlink = written.downlink.map(read_link).transpose()?;
        for (name, text) in &written.values {
            let field = RuleField::named(name)
                .ok_or_else(|| Error::custom(format!("unknown field `{name}`")))?;
            rule.set(field, text).map_err(Error::custom)?;
        }
        Ok(PathRule(rule).into())
    }
}
