//! Tracks when proxies have applied a change to the instance file.
//!
//! A service instance is stopped only after every proxy has removed it and has no request in flight
//! to it, so that closing its connections loses no request.

use serde_json::Value;

use super::trial_files::TrialFiles;
use longhaul_core::topology::NodeIndex;

/// A change of the instance file that some proxies have not applied yet.
#[derive(Debug)]
pub struct PendingInstanceChange<T> {
    /// Value returned once all proxies have applied the change.
    pub then: T,
    /// Generation number of the instance file that the proxies must have read.
    pub generation: u64,
    /// Name of an instance that proxies must have drained; may be empty.
    pub without: String,
    /// Nodes whose proxies have not applied the change yet.
    pub nodes: Vec<NodeIndex>,
}

/// Polls the proxies that have changes pending. Removes and returns the first change that all
/// proxies have applied.
pub fn followed<T>(pending: &mut Vec<PendingInstanceChange<T>>, files: &TrialFiles) -> Option<T> {
    let mut nodes: Vec<NodeIndex> = pending
        .iter()
        .flat_map(|change| change.nodes.clone())
        .collect();
    nodes.sort_unstable();
    nodes.dedup();
    for node in nodes {
        // A proxy that is too busy to answer is polled again later.
        let Ok(status) = files.instances(node) else {
            continue;
        };
        for change in &mut *pending {
            if is_done(&status, change.generation, &change.without) {
                change.nodes.retain(|other| *other != node);
            }
        }
    }
    let done = pending.iter().position(|change| change.nodes.is_empty())?;
    Some(pending.remove(done).then)
}

/// Returns `true` if a proxy has read the given generation of the file or a later one, has dropped
/// the instance, and has no requests in flight to it.
fn is_done(status: &Value, generation: u64, name: &str) -> bool {
    let Some(services) = status.as_array().filter(|services| !services.is_empty()) else {
        return false;
    };
    services.iter().all(|service| {
        let has_read = service["generation"]
            .as_u64()
            .is_some_and(|read| read >= generation);
        let instances = service["instances"].as_array();
        has_read && instances.is_some_and(|all| all.iter().all(|instance| instance["name"] != name))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn change_is_applied_once_read_and_drained() {
        for (status, done) in [
            (proxy_status(&json!(3), &["i2"]), true),
            (proxy_status(&json!(4), &[]), true),
            (proxy_status(&json!(3), &["i1", "i2"]), false),
            (proxy_status(&json!(2), &["i2"]), false),
            (proxy_status(&Value::Null, &[]), false),
            (json!([]), false),
        ] {
            assert_eq!(is_done(&status, 3, "i1"), done, "{status}");
        }
    }

    fn proxy_status(generation: &Value, names: &[&str]) -> Value {
        let instances: Vec<Value> = names
            .iter()
            .map(|name| json!({"name": name, "retired": true}))
            .collect();
        json!([{"service": "s", "generation": generation, "instances": instances}])
    }
}
