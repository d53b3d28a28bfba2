//! A simulated API server, with `NodeDelays` objects or a `PodDelays` object.

use std::collections::BTreeMap;
use std::time::SystemTime;

use longhaul_agent::intent::NodeIntent;
use longhaul_core::json::{from_ref, from_str};
use longhaul_core::topology::{Node, NodeIndex};
use longhaul_kubernetes::testbeds::{DelayObjects, NodeDelaysStore, PodDelaysStore};
use longhaul_kubernetes::{NodeDelaysSpec, PodDelaysSpec, RegionPod, ValidatedSpec};
use longhaul_network::intended::Rules;
use longhaul_shaping::Row;
use longhaul_testbed::TestbedError;
use longhaul_testbed::transaction::{BaseChange, RuleEditOutcome, commit};
use serde_json::{Value, json};

use crate::model::{Matrix, NODES, Surroundings};
use crate::simulation::{Command, Incident, SimulatedTestbed, scope, without_ended_rules};

#[derive(Default)]
struct ApiServer {
    objects: Vec<Value>,
    /// The objects before the last command.
    earlier: Vec<Value>,
}

impl ApiServer {
    fn connect<'a>(&'a mut self, world: &'a mut Surroundings, may_fail: bool) -> Client<'a> {
        // This command has read the objects while the last one was running.
        let overlaps = may_fail && !self.earlier.is_empty() && world.one_in(8);
        let earlier = std::mem::replace(&mut self.earlier, self.objects.clone());
        Client {
            first_list: overlaps.then_some(earlier),
            objects: &mut self.objects,
            world,
            may_fail,
        }
    }
}

/// One command's connection to the API server.
struct Client<'a> {
    objects: &'a mut Vec<Value>,
    first_list: Option<Vec<Value>>,
    world: &'a mut Surroundings,
    may_fail: bool,
}

impl Client<'_> {
    fn check(&mut self) -> Result<(), TestbedError> {
        if self.may_fail && self.world.one_in(30) {
            return Err("the connection was reset".to_owned().into());
        }
        Ok(())
    }

    fn patch(&mut self, object: &Value) -> Result<Value, TestbedError> {
        // The request may be lost, or its response.
        self.check()?;

        let is_target = |it: &&mut Value| it["metadata"]["name"] == object["metadata"]["name"];
        let stored = self.objects.iter_mut().find(is_target).unwrap();
        let generation = stored["metadata"]["generation"].as_u64().unwrap();
        if object["metadata"]["generation"] != generation {
            return Err("the test of the patch has failed".to_owned().into());
        }
        if stored["spec"] != object["spec"] {
            stored["spec"] = object["spec"].clone();
            stored["metadata"]["generation"] = json!(generation + 1);
        }

        let stored = stored.clone();
        self.check().map(|()| stored)
    }
}

impl DelayObjects for Client<'_> {
    fn now(&self) -> SystemTime {
        self.world.now().time()
    }

    fn list(&mut self) -> Result<Vec<Value>, TestbedError> {
        self.check()?;
        Ok(self
            .first_list
            .take()
            .unwrap_or_else(|| self.objects.clone()))
    }

    fn write(&mut self, objects: &[Value]) -> Vec<Result<Value, TestbedError>> {
        objects.iter().map(|object| self.patch(object)).collect()
    }

    fn wait(&mut self, names: &[String]) -> Result<BTreeMap<String, String>, TestbedError> {
        let refused = names.iter().filter(|_| self.check().is_err());
        Ok(refused
            .map(|name| (name.clone(), "the agent has refused it".to_owned()))
            .collect())
    }
}

fn object(name: &str, spec: &Value) -> Value {
    json!({"metadata": {"name": name, "namespace": "shop", "generation": 1}, "spec": spec})
}

pub(crate) struct NodeObjects {
    nodes: Vec<Node>,
    server: ApiServer,
}

impl NodeObjects {
    fn stored_intent(&self, node: NodeIndex) -> NodeIntent {
        let spec: NodeDelaysSpec = from_ref(&self.server.objects[node]["spec"]).unwrap();
        match spec.task(SystemTime::UNIX_EPOCH).unwrap() {
            ValidatedSpec::Delay(intent, ..) => intent,
            other => panic!("the object asks for no delays: {other:?}"),
        }
    }
}

impl SimulatedTestbed for NodeObjects {
    fn new(nodes: Vec<Node>) -> Self {
        let objects = nodes.iter().enumerate().map(|(from, node)| {
            let spec = json!({"permanent": true, "row": Matrix::FIRST.row(&nodes, from)});
            object(node.name.as_str(), &spec)
        });
        let server = ApiServer {
            objects: objects.collect(),
            ..ApiServer::default()
        };
        Self { nodes, server }
    }

    fn nodes(&self) -> &[Node] {
        &self.nodes
    }

    fn commit(
        &mut self,
        world: &mut Surroundings,
        command: &Command<'_>,
    ) -> Result<RuleEditOutcome, TestbedError> {
        let names = self.nodes.iter().map(|node| &node.name);
        let templates = names.map(|name| json!({"metadata": {"name": name}}));
        let mut client = self.server.connect(world, command.may_fail);
        let mut store = NodeDelaysStore::new(&mut client, &self.nodes, templates.collect());
        let outcome = commit(&mut store, command.edit);

        // The agents' lock keeps commands apart. The generations alone protect only whole changes.
        if !outcome.as_ref().is_ok_and(|it| it.missed.is_empty()) {
            self.server.earlier.clear();
        }
        outcome
    }

    fn latest_change(&self) -> u64 {
        let versions = (0..NODES).map(|node| self.stored_intent(node).rules().version());
        versions.max().unwrap()
    }

    fn row(&self, world: &Surroundings, node: NodeIndex) -> Row {
        without_ended_rules(&self.stored_intent(node), world)
            .row()
            .clone()
    }

    /// The objects outlast their agents.
    fn disturb(&mut self, _: &mut Surroundings, _: NodeIndex, _: bool) -> Incident {
        Incident::Other
    }
}

pub(crate) struct PodObject {
    nodes: Vec<Node>,
    pods: Vec<RegionPod>,
    server: ApiServer,
}

impl PodObject {
    /// Returns the spec for pods that are all in one region.
    fn spec(row: &Row, to: &Node) -> Value {
        let delay = row.pings_to(to.address(false).unwrap()).delay;
        let path = json!({"from": "eu", "to": "eu", "delay": delay.to_string()});
        json!({"pods": "app=shop", "permanent": true, "paths": [path]})
    }

    fn rules(&self) -> Rules {
        let text = self.server.objects[0]["spec"]["rules"].as_str();
        from_str(text.unwrap_or("{}")).unwrap()
    }
}

impl SimulatedTestbed for PodObject {
    fn new(nodes: Vec<Node>) -> Self {
        let pods = nodes.iter().map(|node| RegionPod {
            name: node.name.to_string(),
            uid: node.name.to_string(),
            namespace: "shop".to_owned(),
            node: "worker".to_owned(),
            region: "eu".to_owned(),
            labels: BTreeMap::new(),
            addresses: Vec::from_iter(node.address(false)),
            is_starting: false,
            is_ending: false,
        });
        let spec = Self::spec(&Matrix::FIRST.row(&nodes, 0), &nodes[1]);
        let server = ApiServer {
            objects: vec![object("longhaul", &spec)],
            ..ApiServer::default()
        };
        Self {
            pods: pods.collect(),
            nodes,
            server,
        }
    }

    fn nodes(&self) -> &[Node] {
        &self.nodes
    }

    fn commit(
        &mut self,
        world: &mut Surroundings,
        command: &Command<'_>,
    ) -> Result<RuleEditOutcome, TestbedError> {
        let spec = match command.edit.base {
            BaseChange::Refresh(matrix) => Some(Self::spec(&matrix.rows[0], &self.nodes[1])),
            BaseChange::Keep | BaseChange::Replace(_) => None,
        };
        let mut client = self.server.connect(world, command.may_fail);
        let mut store = PodDelaysStore::new(&mut client, &self.pods, spec);
        commit(&mut store, command.edit)
    }

    fn latest_change(&self) -> u64 {
        self.rules().version()
    }

    fn row(&self, world: &Surroundings, node: NodeIndex) -> Row {
        let mut spec = self.server.objects[0]["spec"].clone();
        spec.as_object_mut().unwrap().remove("rules");
        let (_, delays) = from_ref::<PodDelaysSpec>(&spec).unwrap().task().unwrap();

        let mut rules = self.rules();
        rules.expire(world.now(), None);
        rules.row(&scope(&self.nodes), node, &delays.row(&self.pods, node))
    }

    /// The object outlasts the agents.
    fn disturb(&mut self, _: &mut Surroundings, _: NodeIndex, _: bool) -> Incident {
        Incident::Other
    }
}
