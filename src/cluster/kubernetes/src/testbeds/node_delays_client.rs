//! Writes and reads `NodeDelays` objects, which keep delays in place after a command has exited.

use std::time::{Instant, SystemTime};

use serde_json::{Value, json};

use super::{AGENT_TIMEOUT, POLL_INTERVAL};
use crate::delay_lifetime::set_end;
use crate::kubectl::{Kubectl, KubectlError, RejectionReason, TestbedNode};
use crate::node_delays::SELECTOR_ANNOTATION;
use crate::row_assignment::ROW_ANNOTATION;
use crate::spec_parsing::parse_spec;
use crate::{
    DELAYS_KIND, DELAYS_PLURAL, GROUP, NodeDelaysSpec, UnvalidatedNodeDelays, VERSION, instant,
};
use longhaul_agent::intent::NodeIntent;
use longhaul_core::message::results;
use longhaul_core::topology::Node;
use longhaul_shaping::{Backend, BackendChoice, RowPath};
use longhaul_testbed::port::{DelayExpiry, OperationReport};
use longhaul_testbed::{ErrorKind, TestbedError};

/// Conditions that are all true when a node has applied its object.
const REQUIRED_CONDITIONS: [&str; 3] = ["Accepted", "Applied", "Effective"];

/// The `NodeDelays` objects of a set of nodes.
pub(super) struct NodeDelaysClient<'a> {
    pub(super) kubectl: &'a Kubectl,
    /// The label selector that chose the nodes, which is empty for all. `None` if they were named.
    pub(super) selector: Option<&'a str>,
    pub(super) nodes: &'a [TestbedNode],
}

impl NodeDelaysClient<'_> {
    /// Builds a Kubernetes `List` of objects, given the spec of each node.
    pub(super) fn list(
        &self,
        specs: impl Iterator<Item = NodeDelaysSpec>,
        expiry: DelayExpiry,
    ) -> Value {
        let items = self.nodes.iter().zip(specs).map(|(node, spec)| {
            let mut object = object(node, &spec, self.selector);
            set_end(&mut object, expiry);
            object
        });
        json!({ "apiVersion": "v1", "kind": "List", "items": items.collect::<Vec<_>>() })
    }

    /// Reads the objects of all nodes as they are stored.
    pub(super) fn stored(&self) -> Result<Vec<Value>, KubectlError> {
        self.kubectl.list(&[&format!("{DELAYS_PLURAL}.{GROUP}")])
    }

    /// Creates or replaces the `wanted` objects, unless the stored ones are equivalent.
    fn write(&self, wanted: &[Value]) -> Result<(), KubectlError> {
        let stored = self.stored()?;
        let now = SystemTime::now();
        let mut new = Vec::new();
        let mut changed = Vec::new();
        for mut object in wanted.iter().cloned() {
            let name = &object["metadata"]["name"];
            match stored
                .iter()
                .find(|known| known["metadata"]["name"] == *name)
            {
                None => new.push(object),
                Some(known) if is_equivalent(known, &object, now) => {}
                Some(known) => {
                    let version = known["metadata"]["resourceVersion"].clone();
                    object["metadata"]["resourceVersion"] = version;
                    changed.push(object);
                }
            }
        }
        self.kubectl.write("create", &new)?;
        self.kubectl.write("replace", &changed)
    }

    /// Writes objects that keep the spec of each node applied until `until`, and waits for every
    /// agent to apply its object.
    pub(super) fn keep(
        &self,
        specs: impl Iterator<Item = NodeDelaysSpec>,
        until: SystemTime,
    ) -> Result<OperationReport, TestbedError> {
        let mut wanted = Vec::new();
        for (node, spec) in self.nodes.iter().zip(specs) {
            let mut object = owned_object(node, &spec, self.selector);
            set_end(&mut object, DelayExpiry::Until(until));
            wanted.push(object);
        }

        // An agent that updates its status at the same time causes a conflict.
        let start = Instant::now();
        while let Err(error) = self.write(&wanted) {
            if error.reason() != RejectionReason::Conflict || start.elapsed() > AGENT_TIMEOUT {
                return Err(error.into());
            }
        }

        let found = self.wait_for_agents()?;
        Ok(OperationReport {
            lines: results(lines(&found)).collect(),
            is_success: found.len() == self.nodes.len() && !found.iter().any(has_failed),
        })
    }

    /// Waits until each object's status refers to its latest spec, and returns the objects.
    fn wait_for_agents(&self) -> Result<Vec<UnvalidatedNodeDelays>, TestbedError> {
        let found = self.poll_agents(|_| true)?;
        let silent = found.iter().filter(|object| !is_status_current(object));
        let silent: Vec<&str> = silent.map(|object| &*object.metadata.name).collect();
        if silent.is_empty() {
            return Ok(found);
        }
        Err(TestbedError::new(
            ErrorKind::Node,
            timed_out(&silent.join(", ")),
        ))
    }

    /// Like [`wait_for_agents`](Self::wait_for_agents), for the objects whose names `is_awaited`
    /// accepts. A timeout is no error.
    pub(super) fn poll_agents(
        &self,
        is_awaited: impl Fn(&str) -> bool,
    ) -> Result<Vec<UnvalidatedNodeDelays>, TestbedError> {
        let start = Instant::now();
        loop {
            let mut found = self.declared()?;
            found.retain(|object| is_awaited(&object.metadata.name));
            if found.iter().all(is_status_current) || start.elapsed() > AGENT_TIMEOUT {
                return Ok(found);
            }
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    /// Reads the `NodeDelays` objects of these nodes.
    pub(super) fn declared(&self) -> Result<Vec<UnvalidatedNodeDelays>, TestbedError> {
        let mut found = self.kubectl.delays()?;
        found.retain(|object| {
            self.nodes
                .iter()
                .any(|node| node.name == object.metadata.name)
        });
        Ok(found)
    }

    /// Fails if any of the nodes has a `NodeDelays` object, because its agent would revert any
    /// change.
    pub(super) fn ensure_none(&self) -> Result<(), TestbedError> {
        let Some(first) = self.declared()?.into_iter().next() else {
            return Ok(());
        };
        let message = format!(
            "node `{}` already has delays from a {DELAYS_KIND} object; delete it with `longhaul \
             clear --kube`, or replace it by adding --for to `apply` or `replay`",
            first.metadata.name
        );
        Err(TestbedError::new(ErrorKind::Held, message))
    }
}

/// Returns an object that is garbage-collected with its node.
pub(super) fn owned_object(
    node: &TestbedNode,
    spec: &NodeDelaysSpec,
    selector: Option<&str>,
) -> Value {
    let mut object = object(node, spec, selector);
    object["metadata"]["ownerReferences"] =
        json!([{ "apiVersion": "v1", "kind": "Node", "name": node.name, "uid": node.uid }]);
    object
}

fn object(node: &TestbedNode, spec: &NodeDelaysSpec, selector: Option<&str>) -> Value {
    let mut object = json!({
        "apiVersion": format!("{GROUP}/{VERSION}"),
        "kind": DELAYS_KIND,
        "metadata": { "name": node.name },
        "spec": spec,
    });
    if let Some(selector) = selector {
        object["metadata"]["annotations"][SELECTOR_ANNOTATION] = json!(selector);
    }
    if let Some(row) = &node.row {
        object["metadata"]["annotations"][ROW_ANNOTATION] = json!(row);
    }
    object
}

/// Returns the backend choice that keeps a node on its current backend.
pub(super) const fn backend_choice(backend: Option<Backend>) -> BackendChoice {
    match backend {
        None => BackendChoice::Auto,
        Some(Backend::Netem) => BackendChoice::Netem,
        Some(Backend::Userspace) => BackendChoice::Userspace,
    }
}

/// Returns the spec for each node's intent and backend, without an end.
pub(super) fn row_specs(
    nodes: &[Node],
    rows: impl Iterator<Item = (impl Into<NodeIntent>, BackendChoice)>,
) -> impl Iterator<Item = NodeDelaysSpec> {
    rows.map(|(row, backend)| NodeDelaysSpec {
        backend,
        ..NodeDelaysSpec::from_intent(row.into(), |path| receiver(nodes, path))
    })
}

/// Returns the name of the node that `path` leads to.
pub(super) fn receiver(nodes: &[Node], path: &RowPath) -> Option<String> {
    nodes
        .iter()
        .find(|node| {
            let prefixes = node.prefixes();
            path.selectors
                .iter()
                .any(|selector| prefixes.contains(&selector.prefix))
        })
        .map(|node| node.name.to_string())
}

/// Returns `true` if `known` equals `wanted`, except that it may expire early by up to 1 % of the
/// remaining time.
fn is_equivalent(known: &Value, wanted: &Value, now: SystemTime) -> bool {
    let has_same_annotations = [SELECTOR_ANNOTATION, ROW_ANNOTATION]
        .iter()
        .all(|key| known["metadata"]["annotations"][key] == wanted["metadata"]["annotations"][key]);
    let [Ok(mut known), Ok(mut wanted)] =
        [known, wanted].map(|object| parse_spec::<NodeDelaysSpec>(&object["spec"]))
    else {
        return false;
    };
    let [Some(known_end), Some(wanted_end)] =
        [&mut known, &mut wanted].map(|spec| instant(&spec.expires.take()?))
    else {
        return false;
    };

    let remaining = wanted_end.duration_since(now).unwrap_or_default();
    let early = wanted_end.duration_since(known_end);
    early.is_ok_and(|early| early <= remaining / 100) && known == wanted && has_same_annotations
}

/// Returns `true` if the status refers to the current generation of the spec.
pub(super) fn is_status_current(object: &UnvalidatedNodeDelays) -> bool {
    let status = object.status.as_ref();
    status.is_some_and(|status| Some(status.observed_generation) == object.metadata.generation)
}

/// Returns the status of a condition and its message, or its reason if it has no message.
fn condition<'a>(object: &'a UnvalidatedNodeDelays, kind: &str) -> Option<(&'a str, &'a str)> {
    let conditions = &object.status.as_ref()?.conditions;
    let found = conditions.iter().find(|condition| condition.kind == kind)?;
    let detail = if found.message.is_empty() {
        &found.reason
    } else {
        &found.message
    };
    Some((&found.status, detail))
}

fn timed_out(nodes: &str) -> String {
    format!(
        "timed out waiting for the agents on {nodes}; see: kubectl -n longhaul-testbed get pods -o \
         wide"
    )
}

/// Returns the reason why an agent has not applied the latest spec of its object.
pub(super) fn refusal(object: &UnvalidatedNodeDelays) -> Option<String> {
    let name = &object.metadata.name;
    if object.spec.as_ref().is_ok_and(|spec| spec.suspend) {
        return Some(format!(
            "its object is suspended; to resume it: kubectl patch {DELAYS_PLURAL} {name} \
             --type=merge --patch '{}'",
            json!({"spec": {"suspend": false}})
        ));
    }
    if !is_status_current(object) {
        return Some(timed_out(name));
    }
    failure(object, "Accepted").or_else(|| failure(object, "Applied"))
}

/// Describes the condition `kind` if it is false.
pub(super) fn failure(object: &UnvalidatedNodeDelays, kind: &str) -> Option<String> {
    let (status, detail) = condition(object, kind)?;
    (status == "False").then(|| format!("not {}: {detail}", kind.to_lowercase()))
}

/// Returns `true` if any required condition is false.
pub(super) fn has_failed(object: &UnvalidatedNodeDelays) -> bool {
    REQUIRED_CONDITIONS
        .iter()
        .any(|kind| failure(object, kind).is_some())
}

pub(super) fn lines(all: &[UnvalidatedNodeDelays]) -> Vec<String> {
    if all.is_empty() {
        return Vec::new();
    }
    if all
        .iter()
        .all(|object| condition(object, "Applied") == Some(("False", "Expired")))
    {
        return vec!["the delays that the cluster kept have expired".to_owned()];
    }

    let mut effective = 0;
    let mut problems = Vec::new();
    for object in all {
        let name = &object.metadata.name;
        effective += usize::from(matches!(condition(object, "Effective"), Some(("True", _))));
        let unmet = REQUIRED_CONDITIONS.iter().find_map(|kind| {
            let (status, detail) = condition(object, kind)?;
            (status != "True").then(|| format!("{name}: not {}: {detail}", kind.to_lowercase()))
        });
        problems.extend(unmet);
        if let Some(("True", gap)) = condition(object, "Interrupted") {
            problems.push(format!("{name}: {gap}"));
        }
    }
    let ends = all
        .iter()
        .filter_map(|object| object.spec.as_ref().ok()?.expires.as_deref());
    let until = ends.min_by_key(|end| instant(end)).unwrap_or("deleted");
    let count = all.len();
    let mut lines = vec![format!(
        "the cluster keeps these delays until {until}; pings confirm them on {effective} of \
         {count} nodes"
    )];
    lines.extend(problems);
    lines
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn ends(text: &str) -> NodeDelaysSpec {
        NodeDelaysSpec {
            expires: Some(text.to_owned()),
            ..NodeDelaysSpec::default()
        }
    }

    #[test]
    fn specs_with_slightly_different_expiry_are_equivalent() {
        let now = humantime::parse_rfc3339("2026-12-22T12:00:00Z").unwrap();
        let wanted = ends("2026-12-22T14:00:00Z");
        let permanent = NodeDelaysSpec {
            permanent: true,
            ..NodeDelaysSpec::default()
        };
        let other = NodeDelaysSpec {
            backend: BackendChoice::Netem,
            ..wanted.clone()
        };
        for (known, expected) in [
            (wanted.clone(), true),
            (ends("2026-12-22T13:58:48Z"), true),
            (ends("2026-12-22T13:58:47Z"), false),
            // The requested lifetime is shorter.
            (ends("2026-12-22T14:00:01Z"), false),
            (permanent, false),
            (other, false),
        ] {
            let [known, wanted] = [&known, &wanted].map(|spec| json!({"spec": spec}));
            assert_eq!(is_equivalent(&known, &wanted, now), expected, "{known}");
        }
    }
}
