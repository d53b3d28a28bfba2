//! Changes the rules of nodes whose delays are stored in `NodeDelays` objects.
//!
//! Each object holds its node's whole row, with the base and a copy of the rules.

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
        edit: &RuleEdit<'_>,
    ) -> Result<RuleEditOutcome, TestbedError> {
        // The lock orders concurrent commands. The agents need it to apply their objects.
        testbed.reserve()?;
        let outcome = self.rewrite(edit);
        testbed.release();
        let changed = outcome?;
        let objects = self.wait_for_agents()?;
        if objects.iter().any(has_failed) {
            return Err(TestbedError::new(
                ErrorKind::Node,
                lines(&objects)[1..].join("; "),
            ));
        }
        Ok(changed)
    }

    fn rewrite(&self, edit: &RuleEdit<'_>) -> Result<RuleEditOutcome, TestbedError> {
        let all: Vec<Value> = self.kubectl.list(&[&format!("{DELAYS_PLURAL}.{GROUP}")])?;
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
        for (object, row) in objects.iter_mut().zip(&rows) {
            // Unlike a replacement, a patch does not conflict with the agent's status updates.
            let spec = &mut object["spec"];
            spec["row"] = json!(row);
            if let Some(spec) = spec.as_object_mut() {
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
