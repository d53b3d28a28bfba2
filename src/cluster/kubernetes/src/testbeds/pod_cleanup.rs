//! Removes the delays of all pods of a cluster, regardless of which command or object applied them.

use super::{AGENT_TIMEOUT, pod_delays_objects};
use crate::kubectl::{Kubectl, RejectionReason, default_if, node_name};
use crate::{PODS, cron_job};
use longhaul_core::child::bounded_command::{self, StdinSource};
use longhaul_core::sanitize::OneLine;
use longhaul_rescheduler::api::ApiError;
use longhaul_rescheduler::moves;
use longhaul_testbed::TestbedError;
use longhaul_testbed::port::{CleanupOutcome, CleanupReport};
use std::process::Command;

/// Describes what changes the cluster without a command: its `CronJob`, and the moves of pods.
pub(super) fn activity(kubectl: &Kubectl) -> Vec<String> {
    let mut lines = cron_job::activity(kubectl, &kubectl.command_line());
    lines.extend(moves::client::activity(kubectl));
    lines
}

/// Suspends the cluster's `CronJob` and its Reschedulers, so that they change nothing more, and
/// then runs `clean_up`.
pub(super) fn suspend_before(
    kubectl: &Kubectl,
    dry_run: bool,
    clean_up: impl FnOnce() -> Result<CleanupReport, TestbedError>,
) -> Result<CleanupReport, TestbedError> {
    let mut suspended = CleanupReport::default();
    cron_job::suspend(kubectl, &kubectl.command_line(), dry_run, &mut suspended);
    let moves = moves::client::suspend(kubectl, &kubectl.command_line(), dry_run);
    suspended.removed.extend(moves.undone);
    suspended.remaining.extend(moves.remaining);

    let mut clean_up = match clean_up() {
        // The user must still learn what was suspended.
        Err(error) if !suspended.removed.is_empty() => CleanupReport {
            remaining: vec![error.to_string()],
            ..CleanupReport::default()
        },
        result => result?,
    };
    clean_up.removed.splice(..0, suspended.removed);
    clean_up.remaining.extend(suspended.remaining);
    Ok(clean_up)
}

/// Sweeps the pods if the whole cluster is selected. Otherwise lists their delays and moves.
pub(super) fn sweep_pods(
    kubectl: &Kubectl,
    is_whole: bool,
    dry_run: bool,
    report: &mut CleanupReport,
) -> Result<(), TestbedError> {
    if dry_run {
        report
            .removed
            .extend(pod_delays_objects::describe_active(kubectl)?);
        if is_whole && let Ok(moves) = moves::client::clear(kubectl, None, true) {
            report.removed.extend(moves.undone);
        }
    } else if is_whole {
        sweep_cluster(kubectl, report)?;
    } else {
        report.remaining = pod_delays_objects::describe_active(kubectl)?;
        report.remaining.extend(activity(kubectl));
    }
    Ok(())
}

/// Deletes all `PodDelays` objects, and removes all longhaul state from the pods of every node.
fn sweep_cluster(kubectl: &Kubectl, report: &mut CleanupReport) -> Result<(), TestbedError> {
    for object in pod_delays_objects::list_visible(kubectl)? {
        match object.delete(kubectl) {
            Ok(()) => report.removed.push(format!("deleted {object}")),
            Err(error) => report.remaining.push(format!(
                "cannot delete {object}, so its delays remain: {error}"
            )),
        }
    }
    match moves::client::clear(kubectl, None, false) {
        Ok(cleared) => {
            report.removed.extend(cleared.undone);
            report.remaining.extend(cleared.remaining);
        }
        Err(ApiError::Forbidden(_)) => {}
        Err(error) => report
            .remaining
            .push(format!("cannot clean up the PodMove objects: {error}")),
    }
    // A user who may not see these agents cannot have used them.
    let mut agents = default_if(RejectionReason::Forbidden, kubectl.pods_of_set(PODS))?;
    agents.retain(|agent| agent.phase() == "Running");
    for agent in &agents {
        let exec = kubectl.exec_in(agent.metadata.namespace.as_str());
        let mut command = Command::new(&exec[0]);
        command.args(&exec[1..]).args([
            agent.metadata.name.as_str(),
            "--",
            "longhaul-agent",
            "sweep-pods",
        ]);
        let cleanup = match bounded_command::output(&mut command, StdinSource::Null, AGENT_TIMEOUT)
        {
            Ok(output) if output.status.success() => CleanupOutcome::Clear(lines(&output.stdout)),
            Ok(output) => {
                CleanupOutcome::Stuck([lines(&output.stdout), lines(&output.stderr)].concat())
            }
            Err(error) => CleanupOutcome::Unknown(error.to_string()),
        };
        report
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kubectl::tests::stand_in;

    #[test]
    fn failed_list_of_agents_is_an_error_unless_it_is_forbidden() {
        for (usual, all, is_ok) in [
            ("none", "none", true),
            ("fail Forbidden", "fail Forbidden", true),
            ("fail Timeout", "fail Timeout", false),
            ("fail Timeout", "fail Forbidden", false),
            ("fail Forbidden", "fail Timeout", false),
            ("none", "fail Timeout", false),
        ] {
            let result = sweep_cluster(&stand_in(usual, all), &mut CleanupReport::default());
            assert_eq!(result.is_ok(), is_ok, "{usual}, {all}");
        }
    }
}
