//! [`PodDelaysStore`]: the rules in a `PodDelays` object.
//!
//! The object holds a table and the rules, from which the agents compute the rows themselves.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::delay_objects::{DelayObjects, name_of, write_all};
use crate::RegionPod;
use crate::pod_delays_validation::ValidatedPodDelays;
use longhaul_agent::intent::NodeIntent;
use longhaul_agent::protocol::NodeStatus;
use longhaul_network::intended::{Expiry, NameScope, RuleChange, Rules};
use longhaul_shaping::{Backend, Row};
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
    clearing: Clearing,
}

/// The paths on which an edit undoes `set`. `spec.overrides` lies beneath the rules, so no rule can
/// undo it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Clearing {
    NoPath,
    SomePaths,
    AllPaths,
}

impl From<&RuleChange> for Clearing {
    fn from(change: &RuleChange) -> Self {
        match change {
            RuleChange::Set(rule) if rule.puts_back_all() => Self::AllPaths,
            RuleChange::Set(rule) if rule.puts_back() => Self::SomePaths,
            RuleChange::Several { changes, .. } => {
                changes.iter().map(Self::from).fold(Self::NoPath, Self::max)
            }
            _ => Self::NoPath,
        }
    }
}

impl<'a> PodDelaysStore<'a> {
    pub fn new(
        api: &'a mut dyn DelayObjects,
        pods: &'a [RegionPod],
        new_spec: Option<Value>,
    ) -> Self {
        Self {
            api,
            pods,
            object: Value::Null,
            new_spec,
            clearing: Clearing::NoPath,
        }
    }

    /// Lets `set --clear` remove `spec.overrides` with the rules, if `change` is that.
    #[must_use]
    pub fn for_change(mut self, change: &RuleChange) -> Self {
        self.clearing = change.into();
        self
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

        if self.clearing == Clearing::AllPaths
            && let Some(spec) = spec.as_object_mut()
        {
            spec.remove("overrides");
        }
        if !rules.is_unset() {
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
        if self.clearing == Clearing::SomePaths && !task.overrides.is_empty() {
            let message = "the PodDelays object has `spec.overrides`, which cannot be undone for \
                           single paths; edit that field, or use `set --clear` without names";
            return Err(TestbedError::new(ErrorKind::Unsupported, message));
        }

        let scope = task.scope(self.pods);
        let nodes = &scope.nodes;
        let network = task.network(self.pods);
        let table = task.delays.network(self.pods);
        let statuses = (0..nodes.len()).map(|from| {
            let rules = task.rules.for_node(&scope, from);
            let mut intent = NodeIntent::new(network.row(nodes, from), rules.clone());
            if self.clearing == Clearing::AllPaths {
                let row = intent.row().clone();
                intent = NodeIntent::new(table.row(nodes, from), rules);
                intent.set_row(row);
            }
            NodeStatus {
                backend: Some(Backend::Userspace),
                intent,
                ..NodeStatus::default()
            }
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
        refuse_links(rows.map(|(intent, _)| intent.row()))?;
        let rules = update.rules.cloned().unwrap_or_default();

        let mut wanted = self.object.clone();
        wanted["spec"] = self.spec_with(&rules);
        for written in write_all(self.api, std::slice::from_ref(&wanted)) {
            self.object = written?;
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

fn refuse_links<'a>(mut rows: impl Iterator<Item = &'a Row>) -> Result<(), TestbedError> {
    let has_link = |row: &Row| {
        let mut paths = row.paths.iter();
        row.downlink.is_some() || paths.any(|path| path.impairment.uplink.is_some())
    };
    if rows.any(has_link) {
        let message =
            "`--up` and `--down` set per-node rates, which a PodDelays object does not support";
        return Err(TestbedError::new(ErrorKind::Unsupported, message));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::collections::BTreeMap;

    use super::*;
    use crate::pod_delays_validation::tests::{object, pod};
    use crate::testbeds::pod_identity;
    use longhaul_network::intended::{PathChanges, PathRule, Regions};
    use longhaul_testbed::transaction::{RuleEdit, commit};

    impl DelayObjects for Value {
        fn list(&mut self) -> Result<Vec<Value>, TestbedError> {
            Ok(vec![self.clone()])
        }

        fn write(&mut self, objects: &[Value]) -> Vec<Result<Value, TestbedError>> {
            self.clone_from(&objects[0]);
            vec![Ok(self.clone())]
        }

        fn wait(&mut self, _: &[String]) -> Result<BTreeMap<String, String>, TestbedError> {
            Ok(BTreeMap::new())
        }
    }

    /// Sets or clears a delay. Returns the delay from `eu` to `us` before and after, as reported.
    fn set(object: &mut Value, ends: [&str; 2], delay: Option<&str>) -> Result<String, ErrorKind> {
        let pods = [pod("a", "eu", 1), pod("c", "us", 3)];
        let changes = PathChanges {
            delay: delay.map(|delay| delay.parse().unwrap()),
            ..PathChanges::default()
        };
        let change = RuleChange::Set(PathRule::new(ends, false, &changes));
        let scope = PodDelaysStore::scope(object, &pods).unwrap();
        let identity = pod_identity();
        let regions = Regions::default();
        let edit = RuleEdit::for_rules(&identity, scope, &change, &regions);

        let mut store = PodDelaysStore::new(object, &pods, None).for_change(&change);
        let outcome = commit(&mut store, &edit).map_err(|error| error.kind())?;
        let (before, now) = &outcome.intents[0];
        let [before, now] = [before, now].map(|intent| intent.row().pings_to(pods[1].addresses[0]));

        let (_, stored) = &validated(object).unwrap().intents(&pods, &[], |_| true)[0];
        assert_eq!(stored.row().pings_to(pods[1].addresses[0]), now);
        Ok(format!("{before} to {now}"))
    }

    #[test]
    fn overrides_stay_beneath_rules_until_all_paths_are_cleared() {
        let object = &mut object();
        object["spec"]["overrides"] = json!([{"from": "eu", "to": "us", "delay": "60ms"}]);
        let path = ["eu", "us"];
        assert_eq!(set(object, path, Some("+10ms")).unwrap(), "60ms to 70ms");
        assert_eq!(set(object, path, None), Err(ErrorKind::Unsupported));
        assert_eq!(set(object, ["*", "*"], None).unwrap(), "70ms to 40ms");
        assert_eq!(object["spec"].get("overrides"), None);

        assert_eq!(set(object, path, Some("+10ms")).unwrap(), "40ms to 50ms");
        assert_eq!(set(object, path, None).unwrap(), "50ms to 40ms");
    }
}
