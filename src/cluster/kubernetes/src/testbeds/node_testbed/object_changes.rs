//! Changes the rules or the matrix of nodes whose delays are stored in `NodeDelays` objects.

use std::collections::{BTreeMap, BTreeSet};

use ipnet::IpNet;
use serde_json::Value;

use crate::testbeds::delay_objects::{DelayObjects, write_one};
use crate::testbeds::node_delays_client::{NodeDelaysClient, failure, owned_object, refusal};
use crate::testbeds::node_delays_store::NodeDelaysStore;
use crate::{DELAYS_KIND, DELAYS_PLURAL, NodeDelaysSpec};
use longhaul_core::topology::{Node, NodeName};
use longhaul_network::intended::{LookupNode, NameScope};
use longhaul_rescheduler::cluster;
use longhaul_shaping::{PacketSelector, ProtocolPorts};
use longhaul_testbed::port::{RuleEditOutcome, mismatch};
use longhaul_testbed::transaction::{BaseChange, RuleEdit, commit};
use longhaul_testbed::{ErrorKind, Testbed, TestbedError, parallel};

/// The number of `kubectl` processes that write objects at the same time.
const CONCURRENT_WRITES: usize = 8;

/// The `NodeDelays` objects in the cluster, with the sessions of their agents.
struct ClusterObjects<'a> {
    client: &'a NodeDelaysClient<'a>,
    testbed: &'a mut dyn Testbed,
    is_locked: bool,
    /// The nodes whose agents answer. The others apply their objects when they return.
    connected: BTreeSet<String>,
    /// The nodes that have applied their objects, but whose pings are not late, with the reason.
    ineffective: BTreeMap<String, String>,
}

impl DelayObjects for ClusterObjects<'_> {
    fn lock(&mut self) -> Result<(), TestbedError> {
        self.testbed.reserve()?;
        self.is_locked = true;
        Ok(())
    }

    fn unlock(&mut self) {
        if std::mem::take(&mut self.is_locked) {
            self.testbed.release();
        }
    }

    fn list(&mut self) -> Result<Vec<Value>, TestbedError> {
        Ok(self.client.stored()?)
    }

    fn write(&mut self, objects: &[Value]) -> Vec<Result<Value, TestbedError>> {
        let kubectl = self.client.kubectl;
        let results = objects.chunks(CONCURRENT_WRITES).flat_map(|batch| {
            parallel::map(batch.iter().collect(), |object| {
                write_one(kubectl, DELAYS_PLURAL, object)
            })
        });
        let panicked = || {
            Err("the thread that writes the object panicked"
                .to_owned()
                .into())
        };
        results
            .map(|result| result.unwrap_or_else(panicked))
            .collect()
    }

    fn wait(&mut self, names: &[String]) -> Result<BTreeMap<String, String>, TestbedError> {
        // The agents need the lock to apply their objects.
        self.unlock();
        let objects = self.client.poll_agents(|name| {
            self.connected.contains(name) && names.iter().any(|written| written == name)
        })?;

        let mut refusals = BTreeMap::new();
        for object in objects {
            let name = object.metadata.name.clone();
            match refusal(&object) {
                Some(why) => drop(refusals.insert(name, why)),
                None => self
                    .ineffective
                    .extend(failure(&object, "Effective").map(|why| (name, why))),
            }
        }
        Ok(refusals)
    }
}

impl NodeDelaysClient<'_> {
    /// Carries out `edit` on the objects of all nodes in its scope, and waits for the agents that
    /// answer.
    pub(super) fn commit(
        &self,
        testbed: &mut dyn Testbed,
        edit: &RuleEdit<'_>,
    ) -> Result<RuleEditOutcome, TestbedError> {
        let nodes = &edit.scope.nodes;
        let templates = nodes.iter().map(|node| self.template(node)).collect();
        let statuses = testbed.statuses()?;
        let mut silent = BTreeMap::new();
        let mut connected = BTreeSet::new();
        for (node, status) in testbed.nodes().iter().zip(statuses) {
            match status {
                Ok(_) => drop(connected.insert(node.name.to_string())),
                Err(why) => drop(silent.insert(node.name.clone(), why)),
            }
        }

        let mut api = ClusterObjects {
            client: self,
            testbed,
            is_locked: false,
            connected,
            ineffective: BTreeMap::new(),
        };
        let store = &mut NodeDelaysStore::new(&mut api, nodes, templates);
        let mut outcome = commit(store, edit)?;

        if matches!(edit.base, BaseChange::Refresh(_)) {
            outcome.missed.extend(silent);
            for (name, why) in api.ineffective {
                outcome.missed.insert(name.parse().map_err(mismatch)?, why);
            }
        } else if let Some((name, why)) = api.ineffective.pop_first() {
            return Err(TestbedError::new(ErrorKind::Node, format!("{name}: {why}")));
        } else {
            let note =
                |name| format!("`{name}` does not answer, and gets this change when it returns");
            outcome.notes.extend(silent.keys().map(note));
        }
        Ok(outcome)
    }

    /// Returns the object to create for `node`. One without a session has an object already.
    fn template(&self, node: &Node) -> Value {
        match self
            .nodes
            .iter()
            .find(|known| known.name == node.name.as_str())
        {
            Some(known) => owned_object(known, &NodeDelaysSpec::default(), self.selector),
            None => serde_json::json!({ "metadata": { "name": node.name } }),
        }
    }

    /// Makes `scope` that of the nodes with an object: adds those of the `unconnected` nodes, whose
    /// agents must find the current rules when they return, and removes the new nodes. Returns a
    /// note for each of the latter.
    pub(super) fn adjust_scope(
        &self,
        scope: &mut NameScope,
        unconnected: impl Iterator<Item = cluster::Node>,
        protected: &[ProtocolPorts],
    ) -> Result<Vec<String>, TestbedError> {
        let objects = self.kubectl.delays()?;
        let has_object = |name: &str| objects.iter().any(|object| object.metadata.name == name);

        let mut notes = Vec::new();
        for index in (0..scope.nodes.len()).rev() {
            if !has_object(scope.nodes[index].name.as_str()) {
                scope.members.remove(index);
                scope.protected.remove(index);
                let name = scope.nodes.remove(index).name;
                let note =
                    format!("`{name}` has no {DELAYS_KIND} object, so this change leaves it out");
                notes.insert(0, note);
            }
        }

        for node in unconnected.filter(|node| has_object(&node.metadata.name)) {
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
        Ok(notes)
    }
}
