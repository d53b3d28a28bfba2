//! Status conditions of Kubernetes objects. Performs no I/O.

use std::time::SystemTime;

use longhaul_core::sanitize::short;

use crate::node_latencies::Condition;

/// Maximum length of a condition's message that the CRD schema allows, in characters.
const MAX_MESSAGE_CHARS: usize = 1_000;

/// Builds a condition. It keeps the transition time of the previous condition if the status is
/// unchanged.
pub(super) fn condition(
    kind: &str,
    (status, reason, message): (&str, &str, String),
    now: SystemTime,
    before: &[Condition],
) -> Condition {
    let same = before
        .iter()
        .find(|condition| condition.kind == kind && condition.status == status);
    let since = same.map_or_else(
        || rfc3339(now),
        |condition| condition.last_transition_time.clone(),
    );
    Condition {
        kind: kind.to_owned(),
        status: status.to_owned(),
        reason: reason.to_owned(),
        message: short(&message, MAX_MESSAGE_CHARS),
        last_transition_time: since,
    }
}

pub(super) fn rfc3339(at: SystemTime) -> String {
    humantime::format_rfc3339_seconds(at).to_string()
}
