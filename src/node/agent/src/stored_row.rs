//! Reads a row as 0.8.0 has stored it, in a `NodeDelays` object or a running agent. Nothing else
//! knows that form. Performs no I/O.
//!
//! Such a row is the result of its rules. It has its base under `applied`, and under `rules` the
//! JSON text of the rules, and that of the members if the agent needed them.

use serde::Deserialize;
use serde_json::Value;

use crate::intent::{MachineIntent, NodeIntent};
use longhaul_core::json::{from_ref, from_str};
use longhaul_core::topology::NodeIndex;
use longhaul_network::intended::{NameScope, NodeRules, Rules};
use longhaul_shaping::Row;

#[derive(Deserialize)]
struct StoredRules {
    json: String,
    scope: Option<String>,
    schedule: Option<String>,
}

/// Returns `true` if `row` has more than its impairments.
pub fn has_rules(row: &Value) -> bool {
    !row["applied"].is_null() || !row["rules"]["json"].is_null()
}

pub fn read_intent(stored: &Value) -> serde_json::Result<NodeIntent> {
    let base = stored.get("applied").unwrap_or(stored);
    let [row, base] = [stored, base].map(from_ref::<Row>);
    let [mut row, mut base] = [row?, base?];
    base.incoming = None;
    let incoming = row.incoming.take();

    let rules = stored.get("rules").map(read_rules).transpose()?;
    let mut intent = NodeIntent::new(base, rules.unwrap_or_default());
    intent.set_row(row);
    if let Some(incoming) = incoming {
        intent.replace_machine(Some(MachineIntent {
            senders: incoming.senders,
            receiver: incoming.receiver,
            intent: read_intent(&stored["incoming"]["row"])?,
        }));
    }
    Ok(intent)
}

pub fn read_rules(stored: &Value) -> serde_json::Result<NodeRules> {
    let stored: StoredRules = from_ref(stored)?;
    let members = stored.scope.or(stored.schedule);
    let members: Option<(NameScope, NodeIndex)> = members.as_deref().map(from_str).transpose()?;
    let list = Rules::from_stored(&stored.json)?;
    from_ref(&serde_json::json!({ "list": list, "members": members }))
}
