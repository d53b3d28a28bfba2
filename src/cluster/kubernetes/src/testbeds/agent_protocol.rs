//! Detects agents of another protocol, which keep running after an upgrade until their pods are
//! deleted.
//!
//! Such an agent may be unable to read an object of this version, and would then end its delays.
//! Objects are also written without sessions, so a label of each agent's pod tells its protocol.

use crate::TESTBED;
use crate::kubectl::{Kubectl, is_running, node_name};
use longhaul_agent::peer_version::PROTOCOL;
use longhaul_rescheduler::cluster::Pod;
use longhaul_testbed::port::{CleanupOutcome, CleanupReport, ConnectedTestbed, OperationReport};
use longhaul_testbed::{ErrorKind, TestbedError};

const PROTOCOL_LABEL: &str = "longhaul.dev/protocol";

/// Fails with [`ErrorKind::Unsupported`] if the manifest set `set` has a running agent of another
/// protocol on a node that `is_used` accepts.
pub(super) fn check(
    kubectl: &Kubectl,
    set: &str,
    is_used: impl Fn(&str) -> bool,
) -> Result<(), TestbedError> {
    check_pods(&kubectl.pods_of_set(set)?, set, is_used)
}

/// Like [`check`], for the `agents` of the set.
pub(super) fn check_pods(
    agents: &[Pod],
    set: &str,
    is_used: impl Fn(&str) -> bool,
) -> Result<(), TestbedError> {
    let own = PROTOCOL.to_string();
    let incompatible = agents.iter().find(|agent| {
        is_running(agent)
            && is_used(node_name(agent))
            && agent.metadata.label(PROTOCOL_LABEL) != Some(&own)
    });
    let Some(agent) = incompatible else {
        return Ok(());
    };

    let message = format!(
        "the agent on `{}` speaks another protocol than this longhaul; apply the manifests of this \
         version, then delete the agents' pods: kubectl --namespace {} delete pods --selector \
         app.kubernetes.io/name={set}",
        node_name(agent),
        agent.metadata.namespace
    );
    Err(TestbedError::new(ErrorKind::Unsupported, message))
}

/// Clears a testbed. If its agents speak another protocol, `sweep` does that without sessions.
pub(super) fn clear(
    testbed: Result<ConnectedTestbed, TestbedError>,
    sweep: impl FnOnce() -> Result<CleanupReport, TestbedError>,
) -> Result<OperationReport, TestbedError> {
    let nodes = match testbed {
        Err(error) if error.kind() == ErrorKind::Unsupported => sweep()?.nodes,
        testbed => return testbed?.clear(),
    };

    let mut failures = Vec::new();
    for (name, outcome) in nodes {
        let why = match outcome {
            CleanupOutcome::Clear(_) => continue,
            CleanupOutcome::Stuck(lines) => lines.join("; "),
            CleanupOutcome::Unknown(why) => why,
        };
        failures.push(format!("cannot clear `{name}`: {why}"));
    }
    if !failures.is_empty() {
        return Err(TestbedError::new(ErrorKind::Node, failures.join("; ")));
    }
    Ok(OperationReport::success(format!(
        "cleared testbed `{TESTBED}`"
    )))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn manifests_label_the_agents_with_the_protocol() {
        for manifest in [
            include_str!("../../../../../manifests/testbed/testbed.yaml"),
            include_str!("../../../../../manifests/pods/pods.yaml"),
        ] {
            let (_, template) = manifest.split_once("\n  template:\n").unwrap_or_default();
            assert!(template.contains(&format!(" {PROTOCOL_LABEL}: \"{PROTOCOL}\"\n")));
        }
    }
}
