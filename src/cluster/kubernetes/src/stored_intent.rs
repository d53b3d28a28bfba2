//! The fields of a `NodeDelays` object that hold a node's intent, in all their stored forms.

use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value;

use crate::spec_parsing::parse_field;
use longhaul_agent::intent::NodeIntent;
use longhaul_agent::stored_row;
use longhaul_network::intended::NodeRules;
use longhaul_shaping::Row;

/// Writes `spec.row`: only the base, unless there are rules.
#[allow(clippy::ref_option)] // The signature that `serde` needs.
pub(crate) fn serialize<S: Serializer>(
    intent: &Option<NodeIntent>,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    match intent {
        Some(intent) if intent.node_rules().is_unset() => intent.base().serialize(serializer),
        intent => intent.serialize(serializer),
    }
}

pub(crate) fn deserialize<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<NodeIntent>, D::Error> {
    let Some(row) = Option::<Value>::deserialize(deserializer)? else {
        return Ok(None);
    };
    let intent = if stored_row::has_rules(&row) {
        stored_row::read_intent(&row).map_err(D::Error::custom)?
    } else if row.get("base").is_some() {
        parse_field(&row)?
    } else {
        parse_field::<Row, _>(&row)?.into()
    };
    Ok(Some(intent))
}

/// Reads `spec.timeline.rules`.
pub(crate) fn rules<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Box<NodeRules>, D::Error> {
    let rules = Value::deserialize(deserializer)?;
    Ok(Box::new(match &rules {
        Value::Null => NodeRules::default(),
        _ if rules.get("json").is_some() => {
            stored_row::read_rules(&rules).map_err(D::Error::custom)?
        }
        _ => parse_field(&rules)?,
    }))
}
