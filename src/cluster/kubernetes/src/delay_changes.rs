//! Finds what a measurement misses of the stored delays: later changes, and rules for single
//! services. Performs no I/O.

use std::time::SystemTime;

use longhaul_shaping::ProtocolPorts;
use serde_json::Value;

use crate::delay_lifetime::instant;
use crate::node_delays::{UnvalidatedNodeDelays, ValidatedSpec};
use crate::node_timeline::last_step_at;

/// Returns the last time up to `now` at which a `NodeDelays` object has changed its node's delays.
/// A later expiry is no change.
pub(crate) fn last_change(object: Value, now: SystemTime) -> Option<SystemTime> {
    let created = object["metadata"]["creationTimestamp"].as_str();
    let mut changes = Vec::from_iter(created.and_then(instant));
    let object = UnvalidatedNodeDelays::read(object).ok()?;

    if let Some(status) = &object.status {
        changes.extend(status.changed_at.as_deref().and_then(instant));
        let applied = status.conditions.iter().filter(|own| own.kind == "Applied");
        changes.extend(applied.filter_map(|own| instant(&own.last_transition_time)));
    }
    if let Ok(spec) = &object.spec {
        changes.extend(
            spec.expires
                .as_deref()
                .and_then(instant)
                .filter(|end| *end <= now),
        );
        if object.is_active(now)
            && let Ok(Some(replay)) = spec.replay()
        {
            changes.extend(last_step_at(&replay, now));
        }
    }
    changes.into_iter().max()
}

/// Returns `true` if a `NodeDelays` object now impairs some ports or protocols on their own.
pub(crate) fn has_service_rule(object: Value, now: SystemTime) -> bool {
    let spec = UnvalidatedNodeDelays::read(object)
        .ok()
        .and_then(|own| own.spec.ok());
    let Some(Ok(ValidatedSpec::Delay(intent, ..))) = spec.map(|spec| spec.task(now)) else {
        return false;
    };
    let mut selectors = intent.row().paths.iter().flat_map(|path| &path.selectors);
    selectors.any(|selector| selector.service != ProtocolPorts::All)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use serde_json::json;

    use super::*;

    fn at(minute: u64) -> String {
        format!("2027-01-01T10:{minute:02}:00Z")
    }

    fn changed(spec: &Value, status: &Value) -> String {
        let metadata = json!({"name": "a", "creationTimestamp": at(0)});
        let object = json!({"metadata": metadata, "spec": spec, "status": status});
        let change = last_change(object, instant(&at(30)).unwrap()).unwrap();
        humantime::format_rfc3339_seconds(change).to_string()
    }

    #[test]
    fn every_kind_of_change_has_its_time() {
        let path = |delay| json!([{"to": "b", "selectors": ["10.0.0.2"], "delay": delay}]);
        let plain = |end| json!({"expires": at(end), "paths": path("5ms")});
        let timeline = |end| {
            json!({"expires": at(end), "timeline": {
                "start": at(1), "length": "10m", "repeat": "forever",
                "steps": [{"at": "0s", "paths": path("5ms")}, {"at": "4m", "paths": path("9ms")}],
            }})
        };
        let condition = |kind| {
            json!({"conditions": [
                {"type": kind, "status": "True", "reason": "Held", "lastTransitionTime": at(7)},
            ]})
        };

        for (spec, status, minute) in [
            (plain(59), json!(null), 0),
            (plain(59), json!({"changedAt": at(12)}), 12),
            (plain(59), condition("Applied"), 7),
            (plain(59), condition("Effective"), 0),
            (plain(20), json!({"changedAt": at(12)}), 20),
            (timeline(59), json!(null), 25),
            (timeline(18), json!(null), 18),
        ] {
            assert_eq!(changed(&spec, &status), at(minute), "{spec} {status}");
        }
    }
}
