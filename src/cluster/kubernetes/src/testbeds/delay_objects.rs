//! [`DelayObjects`]: the access to the cluster that the stores of `NodeDelays` and `PodDelays`
//! need.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use serde_json::{Value, json};

use crate::GROUP;
use crate::delay_lifetime::{instant, resolved_spec, set_end};
use crate::kubectl::{Kubectl, text};
use longhaul_testbed::port::DelayExpiry;
use longhaul_testbed::{ErrorKind, TestbedError};

/// The objects of one kind that hold the delays of a testbed, and the agents that apply them.
pub trait DelayObjects {
    /// Keeps other commands from writing until the next [`wait`](Self::wait) or
    /// [`unlock`](Self::unlock), if that is possible.
    fn lock(&mut self) -> Result<(), TestbedError> {
        Ok(())
    }

    fn unlock(&mut self) {}

    fn now(&self) -> SystemTime {
        SystemTime::now()
    }

    fn list(&mut self) -> Result<Vec<Value>, TestbedError>;

    /// Creates each object that has no generation. Of the others it replaces the spec and the
    /// annotations, unless the generation has changed. Returns the objects as they are stored then.
    fn write(&mut self, objects: &[Value]) -> Vec<Result<Value, TestbedError>>;

    /// Waits for the agents to apply the objects with these `names`. Returns the reason for each
    /// that they have not applied.
    fn wait(&mut self, names: &[String]) -> Result<BTreeMap<String, String>, TestbedError>;
}

pub(super) fn name_of(object: &Value) -> &str {
    text(object, "/metadata/name")
}

/// Writes `objects`, and finds out what has become of those whose write reports an error.
pub(super) fn write_all(
    api: &mut dyn DelayObjects,
    objects: &[Value],
) -> Vec<Result<Value, TestbedError>> {
    let mut results = api.write(objects);
    if results.iter().all(Result::is_ok) {
        return results;
    }

    let stored = api.list().unwrap_or_default();
    for (object, result) in objects.iter().zip(&mut results) {
        let found = stored.iter().find(|it| name_of(it) == name_of(object));
        let (Err(error), Some(found)) = (&*result, found) else {
            continue;
        };
        if found["spec"] == object["spec"] {
            // Only the response was lost.
            *result = Ok(found.clone());
        } else if found["metadata"]["generation"] != object["metadata"]["generation"] {
            let message = format!("another command has changed its object meanwhile ({error})");
            *result = Err(TestbedError::new(ErrorKind::Conflict, message));
        }
    }
    results
}

/// Returns the JSON patch that writes `object`, or `None` if it has to be created. Unlike a
/// replacement, a patch does not conflict with the agents' status updates.
pub(super) fn object_patch(object: &Value) -> Option<Value> {
    let metadata = &object["metadata"];
    let mut patch = vec![
        json!({"op": "test", "path": "/metadata/generation", "value": metadata.get("generation")?}),
        json!({"op": "replace", "path": "/spec", "value": object["spec"]}),
    ];
    let annotations = metadata.get("annotations");
    patch.extend(
        annotations.map(|all| json!({"op": "add", "path": "/metadata/annotations", "value": all})),
    );
    Some(patch.into())
}

/// Lets those `objects` last for `stay` at least that have fixed delays and have not expired.
/// Returns their number.
pub(super) fn renew(
    objects: &[Value],
    stay: Duration,
    now: SystemTime,
    write: impl Fn(&Value) -> Result<Value, TestbedError>,
) -> Result<usize, TestbedError> {
    let mut count = 0;
    for object in objects.iter().filter(|it| it["spec"]["timeline"].is_null()) {
        let spec = resolved_spec(object).unwrap_or_default();
        let end = spec["expires"].as_str().and_then(instant);
        count += usize::from(end > Some(now) || spec["permanent"] == true);
        if end.is_some_and(|end| now < end && end < now + stay) {
            let mut renewed = object.clone();
            renewed["spec"] = spec;
            set_end(&mut renewed, DelayExpiry::Until(now + stay));
            write(&renewed)?;
        }
    }
    Ok(count)
}

/// Writes one object of the kind with this `plural`, as [`DelayObjects::write`] describes.
pub(super) fn write_one(
    kubectl: &Kubectl,
    plural: &str,
    object: &Value,
) -> Result<Value, TestbedError> {
    let written = if let Some(patch) = object_patch(object) {
        let kind = format!("{plural}.{GROUP}");
        let mut args = vec!["patch", &kind, name_of(object), "--type=json"];
        args.extend(["--patch-file=/dev/stdin", "--output=json"]);
        if let Some(namespace) = object["metadata"]["namespace"].as_str() {
            args.extend(["--namespace", namespace]);
        }
        kubectl.run(&args, Some(patch.to_string()))?
    } else {
        let args = ["create", "--filename=-", "--output=json"];
        kubectl.run(&args, Some(object.to_string()))?
    };

    longhaul_core::json::from_slice(&written).map_err(|error| {
        let message = format!("kubectl has printed an invalid object: {error}");
        TestbedError::new(ErrorKind::Tool, message)
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::cell::RefCell;

    use super::*;

    #[test]
    fn renewal_extends_only_fixed_delays_that_would_end_sooner() {
        let at = |hour: u8| format!("2027-01-01T{hour}:00:00Z");
        for (spec, count, end) in [
            (json!({"expires": at(13), "suspend": true}), 1, Some(at(14))),
            (json!({"duration": "3h"}), 1, Some(at(14))),
            (json!({"expires": at(15)}), 1, None),
            (json!({"permanent": true}), 1, None),
            (json!({"expires": at(11)}), 0, None),
            (json!({"expires": at(13), "timeline": {}}), 0, None),
        ] {
            let object = json!({"metadata": {"creationTimestamp": at(10)}, "spec": spec});
            let written = RefCell::new(Value::Null);
            let write = |object: &Value| Ok(written.replace(object["spec"].clone()));
            let now = instant(&at(12)).unwrap();
            assert_eq!(
                renew(&[object], Duration::from_hours(2), now, write).unwrap(),
                count
            );

            let written = written.into_inner();
            assert_eq!(written["expires"], json!(end), "{spec}");
            assert!(written["duration"].is_null() && written["suspend"] == spec["suspend"]);
        }
    }
}
