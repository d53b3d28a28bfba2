//! Finds the nodes that should have a `NodeDelays` object, such as those that have joined since the
//! objects were written.

use std::collections::BTreeSet;
use std::time::SystemTime;

use k8s_openapi::api::apps::v1::DaemonSet;
use k8s_openapi::api::core::v1::Node;
use kube::api::ListParams;
use kube::{Api, Client, ResourceExt};
use serde_json::{Value, json};

use longhaul_rescheduler::cluster::Toleration;

use crate::kubectl::TESTBED;
use crate::node_delays::{SELECTOR_ANNOTATION, UnvalidatedNodeDelays, repels_agents};

/// Returns the nodes without an object that the selector of an active one of `objects` matches.
pub(super) async fn undelayed_nodes(
    client: &Client,
    objects: &[Value],
    now: SystemTime,
) -> anyhow::Result<BTreeSet<String>> {
    let mut selectors = BTreeSet::new();
    for object in objects {
        if let Some(selector) = object["metadata"]["annotations"][SELECTOR_ANNOTATION].as_str()
            && !selectors.contains(selector)
            && UnvalidatedNodeDelays::read(object.clone())?.is_active(now)
        {
            selectors.insert(selector);
        }
    }

    let nodes: Api<Node> = Api::all(client.clone());
    let mut selected = BTreeSet::new();
    for selector in selectors {
        let matching = nodes
            .list_metadata(&ListParams::default().labels(selector))
            .await?;
        selected.extend(matching.iter().map(ResourceExt::name_any));
    }
    for object in objects {
        selected.remove(object["metadata"]["name"].as_str().unwrap_or_default());
    }

    if selected.is_empty() {
        return Ok(selected);
    }

    // Whole nodes are large, so only these few are read for their taints.
    let tolerations = agent_tolerations(client).await?;
    let mut undelayed = BTreeSet::new();
    for name in selected {
        let by_name = ListParams::default().fields(&format!("metadata.name={name}"));
        for node in nodes.list(&by_name).await? {
            if !repels_agents(&longhaul_core::json::from_value(json!(node))?, &tolerations) {
                undelayed.insert(node.name_any());
            }
        }
    }
    Ok(undelayed)
}

/// Returns the tolerations of the testbed's agents, in whichever namespace they are installed.
async fn agent_tolerations(client: &Client) -> anyhow::Result<Vec<Toleration>> {
    let by_name = ListParams::default().fields(&format!("metadata.name={TESTBED}"));
    let sets = Api::<DaemonSet>::all(client.clone()).list(&by_name).await?;

    let tolerations: Vec<_> = sets
        .into_iter()
        .filter_map(|set| set.spec?.template.spec?.tolerations)
        .flatten()
        .collect();
    Ok(longhaul_core::json::from_value(json!(tolerations))?)
}
