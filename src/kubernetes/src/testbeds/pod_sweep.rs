//! Removes the delays of all pods of a cluster, regardless of which command or object applied them.

use super::AGENT_TIMEOUT;
use super::pod_objects;
use crate::PODS;
use crate::kubectl::{Kubectl, node_name, text};
use longhaul_core::wording::OneLine;
use longhaul_rescheduler::api::ApiError;
use longhaul_rescheduler::moves;
use longhaul_testbed::TestbedError;
use longhaul_testbed::hosts::Cleanup;
use longhaul_testbed::port::Sweep;
use longhaul_testbed::process::{self, Input};
use std::process::Command;

/// Deletes all `PodDelays` objects, and removes all longhaul state from the pods of every node.
pub(super) fn sweep_cluster(kubectl: &Kubectl, sweep: &mut Sweep) -> Result<(), TestbedError> {
    for object in pod_objects::list_visible(kubectl)? {
        match object.delete(kubectl) {
            Ok(()) => sweep.removed.push(format!("deleted {object}")),
            Err(error) => sweep
                .remaining
                .push(format!("{object} still delays pods: {error}")),
        }
    }
    match moves::client::clear(kubectl, None, false) {
        Ok(cleared) => {
            sweep.removed.extend(cleared.undone);
            sweep.remaining.extend(cleared.remaining);
        }
        Err(ApiError::Forbidden(_)) => {}
        Err(error) => sweep.remaining.push(format!("moves of pods: {error}")),
    }
    // A user who may not see these agents cannot have used them.
    let Ok(mut agents) = kubectl.pods_of_set(PODS) else {
        return Ok(());
    };
    agents.retain(|agent| text(agent, "/status/phase") == "Running");
    for agent in &agents {
        let exec = kubectl.exec_in(text(agent, "/metadata/namespace"));
        let mut command = Command::new(&exec[0]);
        command.args(&exec[1..]).args([
            text(agent, "/metadata/name"),
            "--",
            "longhaul-agent",
            "sweep-pods",
        ]);
        let cleanup = match process::output(&mut command, Input::Null, AGENT_TIMEOUT) {
            Ok(output) if output.status.success() => Cleanup::Clear(lines(&output.stdout)),
            Ok(output) => Cleanup::Stuck([lines(&output.stdout), lines(&output.stderr)].concat()),
            Err(error) => Cleanup::Unknown(error.to_string()),
        };
        sweep
            .nodes
            .push((format!("pods of {}", node_name(agent)), cleanup));
    }
    Ok(())
}

fn lines(output: &[u8]) -> Vec<String> {
    String::from_utf8_lossy(output)
        .lines()
        .map(|line| OneLine(line).to_string())
        .collect()
}
