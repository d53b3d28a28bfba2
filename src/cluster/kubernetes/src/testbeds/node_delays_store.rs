//! [`NodeDelaysStore`]: the intents in `NodeDelays` objects.
//!
//! Each object holds a copy of the rules: beside its node's row, or beside its timeline.

use std::collections::{BTreeMap, BTreeSet};
use std::time::SystemTime;

use serde_json::{Value, json};

use super::delay_objects::{DelayObjects, name_of, write_all};
use super::node_delays_client::receiver;
use crate::delay_lifetime::set_end;
use crate::row_assignment::ROW_ANNOTATION;
use crate::{NodeDelaysSpec, UnvalidatedNodeDelays, ValidatedSpec};
use longhaul_agent::intent::NodeIntent;
use longhaul_agent::protocol::{NodeStatus, ReplayPhase, ReplayProgress};
use longhaul_core::topology::{Node, NodeIndex};
use longhaul_network::intended::Expiry;
use longhaul_shaping::{Backend, BackendChoice};
use longhaul_testbed::TestbedError;
use longhaul_testbed::port::DelayExpiry;
use longhaul_testbed::transaction::{
    Absence, AbsentNodes, NetworkUpdate, RuleLayout, RuleStore, StoredNetwork, WriteReport,
};

pub struct NodeDelaysStore<'a> {
    api: &'a mut dyn DelayObjects,
    nodes: &'a [Node],
    /// The object of each node as it was last read or written. One that does not exist yet has
    /// neither a generation nor a spec.
    objects: Vec<Value>,
    /// The row of each node, for a refresh.
    rows: Vec<Value>,
}

impl<'a> NodeDelaysStore<'a> {
    /// `templates` has the object to create for each of the `nodes`, without a spec.
    pub fn new(api: &'a mut dyn DelayObjects, nodes: &'a [Node], templates: Vec<Value>) -> Self {
        Self {
            api,
            nodes,
            rows: (templates.iter())
                .map(|object| object["metadata"]["annotations"][ROW_ANNOTATION].clone())
                .collect(),
            objects: templates,
        }
    }

    /// Returns `true` if a person has suspended the object of `node`. A new one follows the others.
    fn is_suspended(&self, node: NodeIndex) -> bool {
        let exists = |object: &&Value| !object["metadata"]["generation"].is_null();
        let is_suspended = |object: &Value| object["spec"]["suspend"] == true;
        if exists(&&self.objects[node]) {
            return is_suspended(&self.objects[node]);
        }
        let mut others = self.objects.iter().filter(exists).peekable();
        others.peek().is_some() && others.all(is_suspended)
    }

    /// Returns the object of `node` with this intent. A new `end` replaces all but `suspend`.
    fn with_intent(
        &self,
        node: NodeIndex,
        (intent, backend): (NodeIntent, BackendChoice),
        end: Option<SystemTime>,
    ) -> Value {
        let mut object = self.objects[node].clone();
        let spec_for = |intent| NodeDelaysSpec::from_intent(intent, |it| receiver(self.nodes, it));
        if let Some(end) = end {
            object["spec"] = json!(NodeDelaysSpec {
                backend,
                suspend: self.is_suspended(node),
                ..spec_for(intent)
            });
            if !self.rows[node].is_null() {
                object["metadata"]["annotations"][ROW_ANNOTATION] = self.rows[node].clone();
            } else if let Some(Value::Object(all)) = object.pointer_mut("/metadata/annotations") {
                all.remove(ROW_ANNOTATION);
            }
            set_end(&mut object, DelayExpiry::Until(end));
        } else if intent.follows_timeline {
            object["spec"]["timeline"]["rules"] = json!(intent.node_rules());
        } else if let Some(spec) = object["spec"].as_object_mut()
            && let Value::Object(delays) = json!(spec_for(intent))
        {
            spec.retain(|field, _| !["paths", "except", "row"].contains(&field.as_str()));
            spec.extend(delays);
        }
        object
    }
}

impl RuleStore for NodeDelaysStore<'_> {
    fn lock(&mut self) -> Result<(), TestbedError> {
        self.api.lock()
    }

    fn unlock(&mut self) {
        self.api.unlock();
    }

    fn read(&mut self) -> Result<StoredNetwork, TestbedError> {
        let all = self.api.list()?.into_iter();
        let mut stored: BTreeMap<String, Value> =
            all.map(|it| (name_of(&it).to_owned(), it)).collect();
        for object in &mut self.objects {
            if let Some(found) = stored.remove(name_of(object)) {
                *object = found;
            }
        }

        let now = self.api.now();
        let statuses = self.objects.iter();
        let statuses = statuses.map(|object| status_of(object, now).unwrap_or_default());
        Ok(StoredNetwork {
            present: statuses.enumerate().collect(),
            absent: AbsentNodes::new(),
            agentless: BTreeSet::new(),
            layout: RuleLayout::Shared(Box::default()),
            needs_lease: true,
            now: Expiry::at(now),
        })
    }

    fn write(&mut self, update: NetworkUpdate<'_>) -> Result<WriteReport, TestbedError> {
        let end = update.stay.map(|stay| self.api.now() + stay);
        // Only a refresh writes the object of a node without delays, and it is never rolled back.
        let rows = update.nodes.into_iter();
        let (nodes, wanted): (Vec<NodeIndex>, Vec<Value>) = rows
            .filter_map(|(node, row)| Some((node, self.with_intent(node, row?, end))))
            .filter(|(node, object)| *object != self.objects[*node])
            .unzip();

        let mut report = WriteReport::default();
        let mut written = BTreeMap::new();
        for (node, result) in nodes.into_iter().zip(write_all(self.api, &wanted)) {
            match result {
                Ok(object) => {
                    written.insert(name_of(&object).to_owned(), node);
                    self.objects[node] = object;
                }
                Err(error) => drop(
                    report
                        .failed
                        .insert(node, Absence::failed(error.to_string())),
                ),
            }
        }
        report.operations = written.len();

        let names: Vec<String> = written.keys().cloned().collect();
        for (name, why) in self.api.wait(&names)? {
            report.failed.insert(written[&name], Absence::failed(why));
        }
        Ok(report)
    }
}

/// Returns what an agent that has applied `object` would report, unless it asks for no delays.
/// A suspended one keeps its rules.
fn status_of(object: &Value, now: SystemTime) -> Option<NodeStatus> {
    let mut spec = UnvalidatedNodeDelays::read(object.clone())
        .ok()?
        .spec
        .ok()?;
    spec.suspend = false;
    let ValidatedSpec::Delay(intent, choice, _) = spec.task(now).ok()? else {
        return None;
    };
    Some(NodeStatus {
        backend: Some(match choice {
            BackendChoice::Netem => Backend::Netem,
            _ => Backend::Userspace,
        }),
        is_backend_automatic: choice == BackendChoice::Auto,
        intent,
        replay: spec.timeline.map(|timeline| ReplayProgress {
            name: timeline.name,
            phase: ReplayPhase::Running,
            ..ReplayProgress::default()
        }),
        ..NodeStatus::default()
    })
}
