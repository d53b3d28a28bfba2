//! [`DelayObjects`]: the access to the cluster that the stores of `NodeDelays` and `PodDelays`
//! need.

use std::collections::BTreeMap;
use std::time::SystemTime;

use serde_json::{Value, json};

use crate::GROUP;
use crate::kubectl::{Kubectl, text};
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

    /// Creates each object that has no generation. Of the others it replaces the spec, unless the
    /// generation has changed. Returns the objects as they are stored then.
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

/// Writes one object of the kind with this `plural`, as [`DelayObjects::write`] describes.
pub(super) fn write_one(
    kubectl: &Kubectl,
    plural: &str,
    object: &Value,
) -> Result<Value, TestbedError> {
    let generation = &object["metadata"]["generation"];
    let written = if generation.is_null() {
        let args = ["create", "--filename=-", "--output=json"];
        kubectl.run(&args, Some(object.to_string()))?
    } else {
        // Unlike a replacement, a patch does not conflict with the agents' status updates.
        let patch = json!([
            {"op": "test", "path": "/metadata/generation", "value": generation},
            {"op": "replace", "path": "/spec", "value": object["spec"]},
        ]);
        let kind = format!("{plural}.{GROUP}");
        let mut args = vec!["patch", &kind, name_of(object), "--type=json"];
        args.extend(["--patch-file=/dev/stdin", "--output=json"]);
        if let Some(namespace) = object["metadata"]["namespace"].as_str() {
            args.extend(["--namespace", namespace]);
        }
        kubectl.run(&args, Some(patch.to_string()))?
    };

    longhaul_core::json::from_slice(&written).map_err(|error| {
        let message = format!("kubectl has printed an invalid object: {error}");
        TestbedError::new(ErrorKind::Tool, message)
    })
}
