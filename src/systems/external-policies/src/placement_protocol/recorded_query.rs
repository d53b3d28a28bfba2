//! Rebuilds a placement problem from a recorded query. Only the parts needed to validate replies
//! are restored: names, current and allowed nodes, and resource demands.

use std::collections::BTreeMap;

use longhaul_core::sanitize::excerpt;
use longhaul_core::topology::NodeName;
use longhaul_core::units::Delay;
use longhaul_policies::placement::Problem;
use longhaul_policies::placement::problem::{Draft, Host, Resource, Service};
use serde::Deserialize;
use serde_json::Value;

#[derive(Deserialize)]
struct RecordedQuery {
    nodes: BTreeMap<NodeName, ResourceAmounts>,
    services: BTreeMap<String, RecordedService>,
}

/// The resource amounts that replies are validated against.
#[derive(Deserialize)]
struct ResourceAmounts {
    #[serde(default)]
    cpu: u64,
    #[serde(default)]
    memory: u64,
}

impl ResourceAmounts {
    /// Returns the amounts in the order of [`resources`].
    fn list(&self) -> Vec<u64> {
        vec![self.cpu, self.memory]
    }
}

fn resources() -> Vec<Resource> {
    [("cpu", 1000), ("memory", 1024)]
        .map(|(name, unit)| Resource {
            name: name.to_owned(),
            unit,
        })
        .to_vec()
}

#[derive(Deserialize)]
struct RecordedService {
    #[serde(flatten)]
    demand: ResourceAmounts,
    on: Option<NodeName>,
    fixed: bool,
    allowed: Option<Vec<NodeName>>,
}

/// Parses the placement problem in a recorded query.
pub fn problem(message: &Value) -> Result<Problem, String> {
    let question = RecordedQuery::deserialize(message)
        .map_err(|error| excerpt(&format!("invalid question: {error}")))?;
    let nodes: Vec<&NodeName> = question.nodes.keys().collect();
    let index_of = |name: &NodeName| nodes.iter().position(|node| *node == name);
    let services = question.services.iter().map(|(name, entry)| {
        let current = entry.on.as_ref().and_then(index_of);
        let allowed = entry
            .allowed
            .as_ref()
            .map(|names| names.iter().filter_map(index_of).collect());
        Service {
            name: name.clone(),
            demand: entry.demand.list(),
            allowed: if entry.fixed {
                current.map(|node| vec![node])
            } else {
                allowed
            },
            current,
            group: 0,
        }
    });
    let hosts = question.nodes.iter().map(|(name, free)| Host {
        name: name.clone(),
        capacity: free.list(),
        used: vec![0; free.list().len()],
    });
    let problem = Problem::new(Draft {
        resources: resources(),
        hosts: hosts.collect(),
        services: services.collect(),
        delays: vec![Delay::ZERO; nodes.len() * nodes.len()],
        ..Draft::default()
    });
    problem.map_err(|error| error.to_string())
}
