//! Changes the rules of nodes whose delays are stored in `NodeDelays` objects.
//!
//! Each object holds a copy of the rules: in its node's whole row, or beside its timeline.

use std::time::SystemTime;

use ipnet::IpNet;
use serde_json::{Value, json};

use super::node_delays_client::{NodeDelaysClient, has_failed, lines};
use crate::{DELAYS_KIND, DELAYS_PLURAL, GROUP, UnvalidatedNodeDelays, ValidatedSpec};
use longhaul_core::topology::{Node, NodeName};
use longhaul_network::intended::{Expiry, LookupNode, NameScope, Rules};
use longhaul_rescheduler::cluster;
use longhaul_shaping::{PacketSelector, ProtocolPorts, Row};
use longhaul_testbed::port::{RuleEdit, RuleEditOutcome, mismatch};
use longhaul_testbed::{ErrorKind, Testbed, TestbedError};

impl NodeDelaysClient<'_> {
    /// Adds those of `nodes` that have an object to `scope`, so that their agents find the current
    /// rules when they return.
    pub(super) fn include(
        &self,
        nodes: impl Iterator<Item = cluster::Node>,
        protected: &[ProtocolPorts],
        scope: &mut NameScope,
    ) -> Result<(), TestbedError> {
        let objects = self.kubectl.delays()?;
        for node in nodes {
            if objects
                .iter()
                .all(|object| object.metadata.name != node.metadata.name)
            {
                continue;
            }
            let name: NodeName = node.metadata.name.parse().map_err(mismatch)?;
            let own: Vec<IpNet> = node.internal_addresses().map(IpNet::from).collect();
            let selectors = own.iter().flat_map(|&prefix| {
                protected
                    .iter()
                    .map(move |&service| PacketSelector { prefix, service })
            });
            scope.protected.push(selectors.collect());
            scope.members.push(LookupNode {
                name: name.clone(),
                service: None,
                region: None,
            });
            scope.nodes.push(Node {
                name,
                ipv4: None,
                ipv6: None,
                networks: own,
            });
        }
        Ok(())
    }

    /// Writes a change to the objects of all nodes in its scope, and waits for the running agents.
    pub(super) fn change(
        &self,
        testbed: &mut dyn Testbed,
        mut edit: RuleEdit<'_>,
    ) -> Result<RuleEditOutcome, TestbedError> {
        let new_nodes = self.remove_new_nodes(&mut edit.scope)?;

        // The lock orders concurrent commands. The agents need it to apply their objects.
        testbed.reserve()?;
        let outcome = self.rewrite(&edit);
        testbed.release();
        let mut changed = outcome?;
        for name in new_nodes {
            let text =
                format!("`{name}` has no {DELAYS_KIND} object, so this change leaves it out");
            if edit.change.cuts() {
                changed.leaks.push(text);
            } else {
                changed.notes.push(text);
            }
        }

        let objects = self.wait_for_agents()?;
        if objects.iter().any(has_failed) {
            return Err(TestbedError::new(
                ErrorKind::Node,
                lines(&objects)[1..].join("; "),
            ));
        }
        Ok(changed)
    }

    /// Removes the nodes without an object from `scope`, and returns their names.
    fn remove_new_nodes(&self, scope: &mut NameScope) -> Result<Vec<NodeName>, TestbedError> {
        let objects = self.kubectl.delays()?;
        let mut names = Vec::new();
        for index in (0..scope.nodes.len()).rev() {
            let name = scope.nodes[index].name.as_str();
            if objects.iter().all(|object| object.metadata.name != name) {
                scope.members.remove(index);
                scope.protected.remove(index);
                names.insert(0, scope.nodes.remove(index).name);
            }
        }
        Ok(names)
    }

    fn rewrite(&self, edit: &RuleEdit<'_>) -> Result<RuleEditOutcome, TestbedError> {
        let all = self.stored()?;
        let mut objects = Vec::new();
        let mut before = Vec::new();
        for node in &edit.scope.nodes {
            let name = node.name.as_str();
            let object = all.iter().find(|object| object["metadata"]["name"] == name);
            let Some((object, row)) = object.zip(object.and_then(active_row)) else {
                return Err(mismatch(format!(
                    "node `{name}` has no active {DELAYS_KIND} object; apply the delays again"
                )));
            };
            objects.push(object.clone());
            before.push(row);
        }
        let mut rules = Rules::newest(&before).map_err(mismatch)?;
        // The agents end rules without updating their objects.
        let now = Expiry::at(SystemTime::now());
        let in_force = if rules.next_expiry().is_some_and(|end| end <= now) {
            rules.expire(now, None);
            rules.rows(&edit.scope, &before)
        } else {
            before.clone()
        };
        let (rows, paths) = edit.on(&mut rules, &before)?;
        for (index, (object, row)) in objects.iter_mut().zip(&rows).enumerate() {
            // Unlike a replacement, a patch does not conflict with the agent's status updates.
            let spec = &mut object["spec"];
            if let Some(timeline) = spec.get_mut("timeline") {
                timeline["rules"] = json!(rules.for_replay(&edit.scope, index));
            } else if let Some(spec) = spec.as_object_mut() {
                spec.insert("row".to_owned(), json!(row));
                spec.retain(|field, _| field != "paths" && field != "except");
            }
            let patch = json!([{"op": "replace", "path": "/spec", "value": spec}]);
            let name = object["metadata"]["name"].as_str().unwrap_or_default();
            let kind = format!("{DELAYS_PLURAL}.{GROUP}");
            let args = [
                "patch",
                &kind,
                name,
                "--type=json",
                "--patch-file=/dev/stdin",
            ];
            self.kubectl.run(&args, Some(patch.to_string()))?;
        }
        let outcome = RuleEditOutcome {
            nodes: edit.scope.nodes.clone(),
            operations: objects.len(),
            rows: in_force.into_iter().zip(rows).collect(),
            rules,
            ..RuleEditOutcome::default()
        };
        Ok(outcome.selecting(&paths))
    }
}

fn active_row(object: &Value) -> Option<Row> {
    let spec = UnvalidatedNodeDelays::read(object.clone())
        .ok()?
        .spec
        .ok()?;
    match spec.task(SystemTime::now()).ok()? {
        ValidatedSpec::Delay(row, ..) => Some(row),
        ValidatedSpec::Expired | ValidatedSpec::Suspended => None,
    }
}
