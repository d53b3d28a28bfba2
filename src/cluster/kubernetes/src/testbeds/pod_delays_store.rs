//! [`PodDelaysStore`]: the rules in a `PodDelays` object.
//!
//! The object holds a table and the rules, from which the agents compute the rows themselves.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::delay_objects::{DelayObjects, name_of, write_all};
use super::pod_overrides::refuse_links;
use crate::RegionPod;
use crate::pod_delays_validation::ValidatedPodDelays;
use longhaul_agent::protocol::NodeStatus;
use longhaul_network::intended::{Expiry, NameScope, Rules};
use longhaul_shaping::Backend;
use longhaul_testbed::port::mismatch;
use longhaul_testbed::transaction::{
    Absence, AbsentNodes, NetworkUpdate, RuleLayout, RuleStore, StoredNetwork, WriteReport,
};
use longhaul_testbed::{ErrorKind, TestbedError};

/// The fields of a spec that hold faults.
const FAULT_FIELDS: [&str; 2] = ["rules", "overrides"];

pub struct PodDelaysStore<'a> {
    /// Lists only the one object.
    api: &'a mut dyn DelayObjects,
    pods: &'a [RegionPod],
    /// The object as it was last read or written.
    object: Value,
    /// The spec that a refresh writes, with its table and its end.
    new_spec: Option<Value>,
    /// False if an agent would take a rejection for a partition.
    can_reject: bool,
}

impl<'a> PodDelaysStore<'a> {
    pub fn new(
        api: &'a mut dyn DelayObjects,
        pods: &'a [RegionPod],
        new_spec: Option<Value>,
        can_reject: bool,
    ) -> Self {
        Self {
            api,
            pods,
            object: Value::Null,
            new_spec,
            can_reject,
        }
    }

    /// Returns the `pods` with the names by which the rules of `object` select them.
    pub fn scope(object: &Value, pods: &[RegionPod]) -> Result<NameScope, TestbedError> {
        Ok(validated(object)?.scope(pods))
    }

    fn spec_with(&self, rules: &Rules) -> Value {
        let mut spec = self.object["spec"].clone();
        if let Some(new) = &self.new_spec {
            let earlier = std::mem::replace(&mut spec, new.clone());
            for field in FAULT_FIELDS.into_iter().filter(|it| !earlier[it].is_null()) {
                spec[field] = earlier[field].clone();
            }
        }

        if *rules != Rules::default() {
            spec["rules"] = json!(json!(rules).to_string());
        } else if let Some(spec) = spec.as_object_mut() {
            spec.remove("rules");
        }
        spec
    }
}

impl RuleStore for PodDelaysStore<'_> {
    fn lock(&mut self) -> Result<(), TestbedError> {
        self.api.lock()
    }

    fn unlock(&mut self) {
        self.api.unlock();
    }

    fn read(&mut self) -> Result<StoredNetwork, TestbedError> {
        self.object = self.api.list()?.pop().unwrap_or_default();
        let task = validated(&self.object)?;
        let scope = task.scope(self.pods);
        let network = task.network(self.pods);

        let statuses = (0..self.pods.len()).map(|from| NodeStatus {
            backend: Some(Backend::Userspace),
            row: task
                .rules
                .row(&scope, from, &network.row(&scope.nodes, from)),
            ..NodeStatus::default()
        });
        Ok(StoredNetwork {
            present: statuses.enumerate().collect(),
            absent: AbsentNodes::new(),
            agentless: BTreeSet::new(),
            layout: RuleLayout::Shared(Box::new(task.rules)),
            needs_lease: true,
            now: Expiry::at(self.api.now()),
        })
    }

    fn write(&mut self, update: NetworkUpdate<'_>) -> Result<WriteReport, TestbedError> {
        let rows = update.nodes.iter().filter_map(|(_, state)| state.as_ref());
        refuse_links(rows.map(|(row, _)| row))?;
        let rules = update.rules.cloned().unwrap_or_default();
        if rules.has_rejections() && !self.can_reject {
            return Err(outdated_agents());
        }

        let mut wanted = self.object.clone();
        wanted["spec"] = self.spec_with(&rules);
        for written in write_all(self.api, std::slice::from_ref(&wanted)) {
            self.object = written?;
        }
        // The API server drops a field that its definition of the kind lacks.
        if wanted["spec"]["rules"].is_string() && self.object["spec"]["rules"].is_null() {
            return Err(outdated_agents());
        }

        let problems = self.api.wait(&[name_of(&wanted).to_owned()])?;
        // All pods share the object, so the first stands for them.
        let failed = update.nodes.first().zip(problems.into_values().next());
        Ok(WriteReport {
            failed: failed
                .map(|((node, _), why)| (*node, Absence::failed(why)))
                .into_iter()
                .collect(),
            operations: 1,
            ..WriteReport::default()
        })
    }
}

pub(super) fn validated(object: &Value) -> Result<ValidatedPodDelays, TestbedError> {
    ValidatedPodDelays::read(object).map_err(|error| {
        let namespace = object["metadata"]["namespace"].as_str().unwrap_or_default();
        let name = name_of(object);
        mismatch(format!(
            "PodDelays `{namespace}/{name}` is invalid: {error}"
        ))
    })
}

pub(super) fn outdated_agents() -> TestbedError {
    let message = "the installed manifest set `pods` is too old for this change; apply it again: \
                   longhaul manifests pods | kubectl apply -f -";
    TestbedError::new(ErrorKind::Unsupported, message)
}
