//! The state of a cluster that has other manifest sets, but no agents that delay its nodes.

use std::collections::BTreeMap;

use super::pod_delays_objects;
use crate::PODS;
use crate::kubectl::{Kubectl, RejectionReason, default_if};
use longhaul_core::message::{Message, results};
use longhaul_rescheduler::cluster::Pod;
use longhaul_testbed::TestbedError;
use longhaul_testbed::port::OperationReport;

const NAME_LABEL: &str = "app.kubernetes.io/name";

/// Describes the installed programs and the delays of pods. Returns `None` if nothing is installed.
pub(super) fn status(kubectl: &Kubectl) -> Result<Option<OperationReport>, TestbedError> {
    let selector = "--selector=app.kubernetes.io/part-of=longhaul";
    let mut pods: Vec<Pod> = match kubectl.list(&["pods", "--all-namespaces", selector]) {
        Err(error) if error.reason() == RejectionReason::Forbidden => {
            default_if(RejectionReason::Forbidden, kubectl.pods_of_set(PODS))?
        }
        pods => pods?,
    };
    pods.retain(|pod| !pod.has_finished() && !pod.is_terminating());

    let mut programs: BTreeMap<&str, [usize; 2]> = BTreeMap::new();
    for pod in &pods {
        if let Some(name) = pod.metadata.label(NAME_LABEL) {
            let [running, all] = programs.entry(name).or_default();
            *running += usize::from(pod.phase() == "Running");
            *all += 1;
        }
    }
    if programs.is_empty() {
        return Ok(None);
    }

    let mut lines = Vec::from_iter(programs.iter().map(|(name, [running, all])| {
        Message::result(format!("{name}: {running} of {all} pods are running"))
    }));
    let objects = pod_delays_objects::describe_active(kubectl)?;
    let failures = pod_delays_objects::failures(kubectl)?;
    let has_stopped_pods = programs.values().any(|[running, all]| running < all);
    let is_success = failures.is_empty() && !has_stopped_pods;
    let verdict = match (failures.is_empty(), objects.len()) {
        (false, _) => "FAIL: some pods lack their delays".to_owned(),
        _ if has_stopped_pods => "FAIL: some of longhaul's pods are not running".to_owned(),
        (true, 0) => "no object delays any node or pod".to_owned(),
        (true, _) => "no node is delayed, and no PodDelays reports a problem".to_owned(),
    };
    lines.extend(results(
        objects.into_iter().chain(failures).chain([verdict]),
    ));
    Ok(Some(OperationReport { lines, is_success }))
}
