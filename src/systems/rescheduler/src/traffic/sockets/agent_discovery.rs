//! Finds the pods of the traffic agents.

use std::collections::BTreeSet;

use super::NAME;
use crate::cluster::Pod;
use crate::traffic::TrafficError;

/// Returns the agents of one namespace: the usual one, or else the only one that has any. Labels
/// and owners prove nothing, since anyone who may create a pod chooses them.
pub(super) fn find<'a>(
    pods: impl IntoIterator<Item = &'a Pod>,
) -> Result<Vec<&'a Pod>, TrafficError> {
    let mut agents: Vec<&Pod> = pods
        .into_iter()
        .filter(|pod| pod.metadata.label("app.kubernetes.io/name") == Some(NAME))
        .filter(|pod| pod.workload() == ("DaemonSet", NAME))
        .collect();
    if agents.iter().any(|pod| pod.metadata.namespace == NAME) {
        agents.retain(|pod| pod.metadata.namespace == NAME);
    }
    let namespaces: BTreeSet<&str> = agents
        .iter()
        .map(|pod| pod.metadata.namespace.as_str())
        .collect();
    if namespaces.len() > 1 {
        return Err(TrafficError::AmbiguousAgents(
            Vec::from_iter(namespaces).join(", "),
        ));
    }
    agents.retain(|pod| pod.is_active());
    if agents.is_empty() {
        return Err(TrafficError::NoAgents);
    }
    Ok(agents)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use serde_json::json;

    use super::*;
    use crate::test_fixtures::{object, pod};

    fn agent(namespace: &str) -> Pod {
        let patch = json!({"metadata": {
            "namespace": namespace,
            "labels": {"app.kubernetes.io/name": NAME},
            "ownerReferences": [{"kind": "DaemonSet", "name": NAME, "uid": "1", "controller": true}],
        }});
        object(pod(NAME, 0, "n1"), &patch)
    }

    #[test]
    fn agents_come_from_one_namespace() {
        let pods = ["wan-traffic", "shop", NAME].map(agent);
        let found = find(&pods).unwrap();
        assert!(matches!(found[..], [pod] if pod.metadata.namespace == NAME));
        assert_eq!(find(&pods[..1]).unwrap().len(), 1);
        let error = find(&pods[..2]).unwrap_err().to_string();
        assert!(error.contains("shop, wan-traffic"), "{error}");
    }
}
