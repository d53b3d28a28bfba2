//! Serializes a [`PathRule`] with its values as on the command line.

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

pub(super) fn serialize<S: Serializer>(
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

pub(super) fn deserialize<'de, D: Deserializer<'de>, T: From<PathRule>>(
    deserializer: D,
) -> Result<T, D::Error> {
    let written = Written::deserialize(deserializer)?;
    let PathRule(mut rule) = match &written.link {
        Some((name, from)) => PathRule::everywhere().for_link(name, from.as_deref(), written.state),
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
