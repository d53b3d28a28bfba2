//! Reads and describes `PodDelays` objects, which keep delays in place after a command has exited.

use std::collections::{BTreeMap, BTreeSet};
use std::time::SystemTime;

use serde_json::Value;

use crate::kubectl::{Kubectl, KubectlError, RejectionReason, default_if, text};
use crate::pod_delays_state::PodDelaysState;
use crate::pod_delays_validation::{ValidatedPodDelays, namespaces};
use crate::{GROUP, NodeState, POD_DELAYS_KIND, POD_DELAYS_PLURAL, RegionPod};
use longhaul_core::message::{Message, results};
use longhaul_core::shell_quoting::quoted;
use longhaul_rescheduler::cluster::{Condition, PartialObject};
use longhaul_testbed::TestbedError;

/// A `PodDelays` object, which may be invalid.
#[derive(Debug, Clone)]
pub(super) struct PodDelaysObject {
    /// The object as it was written, so that an update keeps all its fields.
    pub(super) json: Value,
    pub(super) state: PodDelaysState,
}

fn kind() -> String {
    format!("{POD_DELAYS_PLURAL}.{GROUP}")
}

/// Lists the `PodDelays` objects in all namespaces or, if that is forbidden, in the namespace
/// `fallback`. `None` means the namespace of kubectl's context.
pub(super) fn list(
    kubectl: &Kubectl,
    fallback: Option<&str>,
) -> Result<Vec<PodDelaysObject>, KubectlError> {
    let found = match kubectl.list(&[&kind(), "--all-namespaces"]) {
        Err(error) if error.reason() == RejectionReason::Forbidden => {
            kubectl.list_in(fallback, &[&kind()])
        }
        found => found,
    };
    let objects = default_if(RejectionReason::UnknownKind, found)?;
    Ok(objects.into_iter().map(PodDelaysObject::new).collect())
}

/// Like [`list`], but returns an empty list if the user may not list any objects. Used by commands
/// that operate on nodes rather than pods.
pub(super) fn list_visible(kubectl: &Kubectl) -> Result<Vec<PodDelaysObject>, KubectlError> {
    default_if(RejectionReason::Forbidden, list(kubectl, None))
}

/// Describes the objects that delay pods anywhere in the cluster, and how to remove each one.
pub(super) fn describe_active(kubectl: &Kubectl) -> Result<Vec<String>, TestbedError> {
    let objects = list_visible(kubectl)?;
    Ok(objects
        .iter()
        .filter(|object| object.is_active())
        .map(|object| {
            format!(
                "{object} applies delays to pods matching `{}`; to remove it: {}",
                object.labels(),
                object.clear_command()
            )
        })
        .collect())
}

/// Describes the active objects anywhere in the cluster whose pods lack their delays.
pub(super) fn failures(kubectl: &Kubectl) -> Result<Vec<String>, TestbedError> {
    let mut failures = Vec::new();
    for object in list_visible(kubectl)?.iter().filter(|it| it.is_active()) {
        let no_agent = object
            .condition("Applied")
            .filter(|it| it.reason == "NoAgent");
        let problem = object.problems().pop();
        let problem = problem.or_else(|| Some(no_agent?.message.clone()));
        failures.extend(problem.map(|why| format!("{object}: {why}")));
    }
    Ok(failures)
}

/// Normalizes a label selector into a sorted set of terms.
pub(super) fn canonical(selector: &str) -> BTreeSet<String> {
    let mut depth = 0;
    selector
        .split(|c| {
            depth += i32::from(c == '(') - i32::from(c == ')');
            c == ',' && depth == 0
        })
        .map(|term| term.replace("==", "=").split_whitespace().collect())
        .collect()
}

impl std::fmt::Display for PodDelaysObject {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(
            f,
            "{POD_DELAYS_KIND} `{}/{}`",
            self.namespace(),
            self.name()
        )
    }
}

impl PodDelaysObject {
    pub(super) fn new(json: Value) -> Self {
        Self {
            state: PodDelaysState::read(&json),
            json,
        }
    }

    pub(super) fn name(&self) -> &str {
        &self.state.metadata.name
    }

    pub(super) fn namespace(&self) -> &str {
        &self.state.metadata.namespace
    }

    pub(super) fn labels(&self) -> &str {
        text(&self.json, "/spec/pods")
    }

    pub(super) fn clear_command(&self) -> String {
        format!(
            "longhaul clear --kube --namespace {} --pods {}",
            self.namespace(),
            quoted(self.labels())
        )
    }

    /// Returns `true` if the object is neither expired nor suspended. An invalid object counts as
    /// active.
    pub(super) fn is_active(&self) -> bool {
        ValidatedPodDelays::read(&self.json).map_or(true, |task| task.is_active(SystemTime::now()))
    }

    /// Returns `true` if the object is valid and has not expired.
    pub(super) fn has_valid_delays(&self) -> bool {
        ValidatedPodDelays::read(&self.json).is_ok_and(|task| !task.has_expired(SystemTime::now()))
    }

    pub(super) fn is_suspended(&self) -> bool {
        self.json["spec"]["suspend"] == true
    }

    pub(super) fn resume_command(&self) -> String {
        format!(
            "kubectl --namespace {} patch {POD_DELAYS_PLURAL} {} --type=merge --patch '{}'",
            self.namespace(),
            self.name(),
            serde_json::json!({"spec": {"suspend": false}})
        )
    }

    /// Asks the API server for the UIDs of the pods that this object selects. Returns `None` if its
    /// selector is invalid.
    pub(super) fn selected(
        &self,
        kubectl: &Kubectl,
    ) -> Result<Option<BTreeSet<String>>, KubectlError> {
        let labels = format!("--selector={}", self.labels());
        match kubectl
            .list_in::<PartialObject>(Some(&namespaces(&self.json).join(",")), &["pods", &labels])
        {
            Ok(pods) => Ok(Some(
                pods.iter().map(|pod| pod.metadata.uid.clone()).collect(),
            )),
            Err(error) if error.reason() == RejectionReason::BadRequest => Ok(None),
            Err(error) => Err(error),
        }
    }

    pub(super) fn delete(&self, kubectl: &Kubectl) -> Result<(), KubectlError> {
        let namespace = format!("--namespace={}", self.namespace());
        kubectl.run(
            &[
                "delete",
                &kind(),
                "--ignore-not-found",
                &namespace,
                self.name(),
            ],
            None,
        )?;
        Ok(())
    }

    /// Fetches the current version of the object.
    pub(super) fn reload(&self, kubectl: &Kubectl) -> Result<Self, TestbedError> {
        let namespace = Some(self.namespace()).filter(|name| !name.is_empty());
        kubectl
            .list_in(namespace, &[&kind()])?
            .into_iter()
            .map(Self::new)
            .find(|object| object.name() == self.name())
            .ok_or_else(|| format!("{self} was deleted while this command was running").into())
    }

    /// Returns the per-node status entries that refer to the object's current generation.
    fn states(&self) -> Vec<(String, NodeState)> {
        self.state
            .status
            .nodes
            .clone()
            .into_iter()
            .filter(|(_, state)| state.generation == self.state.metadata.generation)
            .collect()
    }

    /// Returns the nodes of `pods` that are still pending: their agents have neither reported a
    /// problem nor agreed on the set of pods to delay.
    pub(super) fn pending<'a>(&self, pods: &[&'a RegionPod]) -> BTreeSet<&'a str> {
        let states: BTreeMap<String, NodeState> = self.states().into_iter().collect();
        let nodes: BTreeSet<&str> = pods.iter().map(|pod| &*pod.node).collect();
        let views: BTreeSet<&str> = nodes
            .iter()
            .filter_map(|node| Some(&*states.get(*node)?.peers).filter(|peers| !peers.is_empty()))
            .collect();
        nodes
            .into_iter()
            .filter(|node| {
                states.get(*node).is_none_or(|state| {
                    if state.peers.is_empty() {
                        state.problems.is_empty()
                    } else {
                        views.len() > 1
                    }
                })
            })
            .collect()
    }

    fn condition(&self, kind: &str) -> Option<&Condition> {
        let PodDelaysState { metadata, status } = &self.state;
        status
            .condition(kind)
            .filter(|_| status.observed_generation == metadata.generation)
    }

    fn state_on(&self, node: &str) -> Option<&NodeState> {
        let state = self.state.status.nodes.get(node)?;
        (state.generation == self.state.metadata.generation).then_some(state)
    }

    /// Returns the first problem that the agent of a node reports.
    pub(super) fn problem_on(&self, node: &str) -> Option<String> {
        self.state_on(node)?.problems.first().cloned()
    }

    /// Returns the [conflict](NodeState::conflict) that the agent of a node reports.
    pub(super) fn conflict_on(&self, node: &str) -> Option<String> {
        self.state_on(node)?.conflict.clone()
    }

    /// Returns `true` if any agent reports this problem.
    pub(super) fn has_problem(&self, problem: &String) -> bool {
        let states = self.states();
        states
            .iter()
            .any(|(_, state)| state.problems.contains(problem))
    }

    /// Returns the distinct reasons why the object's delays are not in effect.
    pub(super) fn problems(&self) -> Vec<String> {
        if let Err(error) = ValidatedPodDelays::read(&self.json) {
            return vec![format!(
                "{self} is invalid, so only an earlier spec can be in force: {error}"
            )];
        }
        let mut problems = Vec::new();
        let mut seen = BTreeSet::new();
        for (node, state) in self.states() {
            let new = state
                .problems
                .into_iter()
                .filter(|problem| seen.insert(problem.clone()));
            problems.extend(new.map(|problem| format!("{node}: {problem}")));
        }
        let effective = self
            .condition("Effective")
            .filter(|condition| condition.status == "False");
        problems.extend(
            effective
                .map(|condition| format!("the delays are not effective: {}", condition.message)),
        );
        problems
    }

    /// Describes the object's delays for the user.
    pub(super) fn lines(&self) -> Vec<Message> {
        let Ok(task) = ValidatedPodDelays::read(&self.json) else {
            return results(self.problems()).collect();
        };
        let labels = self.labels();
        let end = task.end.map_or_else(
            || "`longhaul clear`".to_owned(),
            |end| humantime::format_rfc3339_seconds(end).to_string(),
        );
        if task.has_expired(SystemTime::now()) {
            return vec![Message::result(format!(
                "the network delays of pods matching `{labels}` ended at {end}"
            ))];
        }
        if task.is_suspended {
            return vec![Message::result(format!(
                "the network delays of pods matching `{labels}` are suspended ({self})"
            ))];
        }
        let delayed: usize = self.states().iter().map(|(_, state)| state.delayed).sum();
        let mut lines = vec![Message::result(format!(
            "pods matching `{labels}` have network delays until {end} ({delayed} pods now; new \
             pods get them too)"
        ))];
        lines.extend(results(self.problems()));
        let interrupted = self
            .condition("Interrupted")
            .filter(|condition| condition.status == "True");
        lines.extend(interrupted.map(|condition| Message::note(&condition.message)));
        if !task.overrides.is_empty() {
            lines.push(Message::result(
                "manual overrides (remove them with `longhaul set --clear`):",
            ));
        }
        lines.extend(task.overrides.iter().map(|([from, to], impairment)| {
            Message::result(format!("{from} → {to}  {impairment}"))
        }));
        lines
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn selector_normalization_ignores_order_and_spelling() {
        assert_eq!(
            canonical("app==geth, part in (eu, us)"),
            canonical("part in (eu,us),app = geth")
        );
        assert_ne!(canonical("app=geth"), canonical("app!=geth"));
    }
}
