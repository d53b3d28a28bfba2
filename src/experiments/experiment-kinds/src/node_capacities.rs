//! Node capacities in plans: uniform, per node, or from a `longhaul place --capacities` file.

use std::fmt;
use std::path::PathBuf;

use serde::de::value::MapAccessDeserializer;
use serde::de::{Deserializer, Error, MapAccess, Visitor};
use serde::{Deserialize, de};

use crate::shared_plan_fields::unknown;
use longhaul_core::topology::NodeName;
use longhaul_core::yaml::{Located, OrderedMap, YamlLocation};
use longhaul_experiment::plan::{
    LocatedPlanError, PlanBuildError, PlanErrorKind, ScenarioInput, Topology, out_of_range,
};
use longhaul_policies::placement::files::{Source, hosts};
use longhaul_policies::placement::problem::{Host, Resource};

/// Maximum number of nodes that are listed by name when capacities are described.
const MAX_NAMED: usize = 5;

/// Bytes per mebibyte.
const MEBIBYTE: u64 = 1 << 20;

/// Node capacities as written in a plan.
#[derive(Debug)]
pub(crate) enum NodesDocument {
    File(PathBuf),
    Fields(OrderedMap<Located<NumberOrCapacity>>),
}

#[cfg(feature = "schema")]
longhaul_core::written_as!(NodesDocument: PathBuf, NodeFields);

/// The keys of [`NodesDocument::Fields`].
#[cfg(feature = "schema")]
#[derive(schemars::JsonSchema)]
#[expect(dead_code, reason = "only its schema is used")]
struct NodeFields {
    /// Capacity of every node in millicores.
    cpu: Option<u64>,
    /// Capacity of every node in MiB.
    memory: Option<u64>,
    /// Capacity of the nodes that are not listed by name.
    each: Option<NodeCapacityDocument>,
    /// Total capacity as a multiple of the total demand, such as 1.5. Only for placement.
    slack: Option<f64>,
    #[schemars(flatten)]
    by_name: std::collections::BTreeMap<String, NodeCapacityDocument>,
}

/// Either a number that applies to all nodes (`cpu`, `memory`, `slack`), or the capacity of a
/// single node.
#[derive(Debug)]
pub(crate) enum NumberOrCapacity {
    Whole(u64),
    Fraction(f64),
    Size(NodeCapacityDocument),
}

#[derive(Debug, Clone, Copy, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(crate) struct NodeCapacityDocument {
    /// Capacity in millicores.
    cpu: Option<u64>,
    /// Capacity in MiB.
    memory: Option<u64>,
}

impl<'de> Deserialize<'de> for NodesDocument {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(NodesVisitor)
    }
}

struct NodesVisitor;

impl<'de> Visitor<'de> for NodesVisitor {
    type Value = NodesDocument;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the name of a nodes file, or a capacity such as {cpu: 1000, memory: 8192}")
    }

    fn visit_str<E: Error>(self, path: &str) -> Result<NodesDocument, E> {
        Ok(NodesDocument::File(path.into()))
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<NodesDocument, A::Error> {
        let fields = de::Deserialize::deserialize(MapAccessDeserializer::new(map))?;
        Ok(NodesDocument::Fields(fields))
    }
}

impl<'de> Deserialize<'de> for NumberOrCapacity {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(NumberOrCapacityVisitor)
    }
}

struct NumberOrCapacityVisitor;

impl<'de> Visitor<'de> for NumberOrCapacityVisitor {
    type Value = NumberOrCapacity;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a number, or a node capacity such as {cpu: 1000, memory: 8192}")
    }

    fn visit_u64<E: Error>(self, number: u64) -> Result<NumberOrCapacity, E> {
        Ok(NumberOrCapacity::Whole(number))
    }

    fn visit_i64<E: Error>(self, number: i64) -> Result<NumberOrCapacity, E> {
        match u64::try_from(number) {
            Ok(number) => Ok(NumberOrCapacity::Whole(number)),
            Err(_) => Err(E::custom("expected a whole number, 0 or more")),
        }
    }

    fn visit_f64<E: Error>(self, number: f64) -> Result<NumberOrCapacity, E> {
        Ok(NumberOrCapacity::Fraction(number))
    }

    /// Accepts a quoted number.
    fn visit_str<E: Error>(self, text: &str) -> Result<NumberOrCapacity, E> {
        if let Ok(number) = text.parse::<u64>() {
            return Ok(NumberOrCapacity::Whole(number));
        }
        match text.parse::<f64>() {
            Ok(number) => Ok(NumberOrCapacity::Fraction(number)),
            Err(_) => Err(E::invalid_type(de::Unexpected::Str(text), &self)),
        }
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<NumberOrCapacity, A::Error> {
        let size = de::Deserialize::deserialize(MapAccessDeserializer::new(map))?;
        Ok(NumberOrCapacity::Size(size))
    }
}

/// A node's capacity and its background usage.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct NodeCapacity {
    /// CPU capacity in thousandths of a core.
    pub cpu: u64,
    /// Memory capacity in mebibytes.
    pub memory: u64,
    /// CPU and memory already used by other workloads, in the same units.
    pub used: (u64, u64),
}

impl NodeCapacity {
    /// Returns the millicores that the services share, at least one.
    pub(crate) fn free_cpu(self) -> u64 {
        self.cpu.saturating_sub(self.used.0).max(1)
    }
}

impl fmt::Display for NodeCapacity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} millicores and {} MiB", self.cpu, self.memory)?;
        match self.used {
            (0, 0) => Ok(()),
            (cpu, memory) => write!(
                f,
                ", of which other workloads use {cpu} millicores and {memory} MiB"
            ),
        }
    }
}

/// Capacities of all nodes of a plan.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct NodeCapacities {
    /// Capacity of nodes that have no individual one; `None` if all nodes have one.
    pub each: Option<NodeCapacity>,
    /// Nodes with an individual capacity.
    pub own: Vec<(NodeName, NodeCapacity)>,
}

impl NodeCapacities {
    pub(crate) fn get(&self, node: &NodeName) -> NodeCapacity {
        self.own
            .iter()
            .find(|(name, _)| name == node)
            .map_or_else(|| self.each.unwrap_or_default(), |(_, capacity)| *capacity)
    }

    /// Converts a node to a host in a placement problem.
    pub(crate) fn host(&self, node: &NodeName) -> Host {
        let capacity = self.get(node);
        Host {
            name: node.clone(),
            capacity: vec![capacity.cpu, capacity.memory],
            used: vec![capacity.used.0, capacity.used.1],
        }
    }

    /// Describes the capacities, grouping nodes with equal ones.
    pub(crate) fn description(&self) -> Vec<(String, String)> {
        let mut rows = Vec::new();
        if let Some(each) = self.each {
            let subject = if self.own.is_empty() {
                "capacity per node"
            } else {
                "capacity of other nodes"
            };
            rows.push((subject.to_owned(), each.to_string()));
        }
        let mut alike: Vec<(Vec<&str>, NodeCapacity)> = Vec::new();
        for (name, capacity) in &self.own {
            match alike.iter_mut().find(|(_, other)| other == capacity) {
                Some((names, _)) => names.push(name.as_str()),
                None => alike.push((vec![name.as_str()], *capacity)),
            }
        }
        rows.extend(alike.into_iter().map(|(names, capacity)| {
            let subject = match names.as_slice() {
                [name] => format!("capacity of {name}"),
                names if names.len() > MAX_NAMED => {
                    format!("capacity of each of {} nodes", names.len())
                }
                names => format!("capacity of each of {}", names.join(", ")),
            };
            (subject, capacity.to_string())
        }));
        rows
    }
}

/// Returns the resources in the order that [`NodeCapacities::host`] uses.
pub(crate) fn resources() -> Vec<Resource> {
    vec![resource("cpu", 1000), resource("memory", 1024)]
}

fn resource(name: &str, unit: u64) -> Resource {
    Resource {
        name: name.to_owned(),
        unit,
    }
}

/// Reads a plan's capacities and checks that they cover all nodes.
pub(crate) fn capacities(
    at: &Located<NodesDocument>,
    input: &ScenarioInput,
) -> Result<NodeCapacities, PlanBuildError> {
    match &at.value {
        NodesDocument::File(path) => from_file(path, at.spot, input),
        NodesDocument::Fields(fields) => Ok(from_fields(fields, at.spot, input.topologies)?),
    }
}

/// Returns the `slack` factor, the ratio of total capacity to total demand, if it is given.
pub(crate) fn slack(at: &Located<NodesDocument>) -> Result<Option<f64>, LocatedPlanError> {
    let NodesDocument::Fields(fields) = &at.value else {
        return Ok(None);
    };
    let Some((_, slack)) = fields.0.iter().find(|(name, _)| name.value == "slack") else {
        return Ok(None);
    };
    #[allow(clippy::cast_precision_loss)] // compared with a million
    let value = match slack.value {
        NumberOrCapacity::Whole(number) => number as f64,
        NumberOrCapacity::Fraction(number) => number,
        NumberOrCapacity::Size(_) => return Ok(None),
    };
    if fields.0.len() > 1 {
        return Err((at.spot, PlanErrorKind::Nodes));
    }
    if (1.0..=1e6).contains(&value) {
        Ok(Some(value))
    } else {
        Err(out_of_range(
            slack.spot,
            "slack",
            &value,
            "from 1 to 1000000",
        ))
    }
}

fn from_file(
    path: &std::path::Path,
    location: YamlLocation,
    input: &ScenarioInput,
) -> Result<NodeCapacities, PlanBuildError> {
    let name = path.display().to_string();
    let bytes = input.read(path)?;
    let (resources, hosts) = hosts(Source {
        name: &name,
        bytes: &bytes,
    })?;
    let [cpu, memory] = ["cpu", "memory"].map(|resource| {
        resources
            .iter()
            .position(|known| known.name == resource)
            .ok_or_else(|| {
                let known = format!(" in {name}, but the services request it");
                unknown(location, "node resource", resource, known)
            })
    });
    let cpu = cpu?;
    let memory = memory?;
    let own: Vec<_> = hosts
        .into_iter()
        .map(|host| {
            let capacity = NodeCapacity {
                cpu: host.capacity[cpu],
                memory: host.capacity[memory] / MEBIBYTE,
                used: (host.used[cpu], host.used[memory].div_ceil(MEBIBYTE)),
            };
            (host.name, capacity)
        })
        .collect();
    for (node, _) in &own {
        known(node, location, input.topologies)?;
    }
    complete(&own, location, input.topologies)?;
    Ok(NodeCapacities { each: None, own })
}

fn from_fields(
    fields: &OrderedMap<Located<NumberOrCapacity>>,
    yaml_location: YamlLocation,
    topologies: &[Topology],
) -> Result<NodeCapacities, LocatedPlanError> {
    let mut each = NodeCapacityDocument {
        cpu: None,
        memory: None,
    };
    let mut sizes = Vec::new();
    for (
        name,
        Located {
            value,
            spot: location,
        },
    ) in &fields.0
    {
        match (name.value.as_str(), value) {
            ("cpu", NumberOrCapacity::Whole(number)) if each.cpu.is_none() => {
                each.cpu = Some(*number);
            }
            ("memory", NumberOrCapacity::Whole(number)) if each.memory.is_none() => {
                each.memory = Some(*number);
            }
            ("each", NumberOrCapacity::Size(size)) if each.cpu.or(each.memory).is_none() => {
                each = *size;
            }
            (node, NumberOrCapacity::Size(size)) if node != "each" => {
                let node: NodeName = node
                    .parse()
                    .map_err(|_| unknown(name.spot, "node", node, String::new()))?;
                known(&node, name.spot, topologies)?;
                sizes.push((node, *size, *location));
            }
            _ => return Err((yaml_location, PlanErrorKind::Nodes)),
        }
    }
    let all = size(each, each);
    let own = sizes
        .into_iter()
        .map(|(node, own, location)| {
            let capacity = size(own, each).ok_or((location, PlanErrorKind::Nodes))?;
            Ok((node, capacity))
        })
        .collect::<Result<Vec<_>, LocatedPlanError>>()?;
    if all.is_none() {
        complete(&own, yaml_location, topologies)?;
    }
    Ok(NodeCapacities { each: all, own })
}

/// Builds a node's capacity from its `own` fields and the defaults in `each`. Returns `None` if a
/// field is missing from both.
fn size(own: NodeCapacityDocument, each: NodeCapacityDocument) -> Option<NodeCapacity> {
    Some(NodeCapacity {
        cpu: own.cpu.or(each.cpu)?,
        memory: own.memory.or(each.memory)?,
        used: (0, 0),
    })
}

/// Fails if any topology lacks this node.
pub(crate) fn known(
    node: &NodeName,
    location: YamlLocation,
    topologies: &[Topology],
) -> Result<(), LocatedPlanError> {
    match topologies
        .iter()
        .find(|topology| !topology.matrix.names().contains(node))
    {
        None => Ok(()),
        Some(topology) => {
            let known = crate::shared_plan_fields::node_hint(topology, node.as_str());
            Err(unknown(location, "node", node.as_str(), known))
        }
    }
}

/// Fails if no capacity is given for some node.
fn complete(
    own: &[(NodeName, NodeCapacity)],
    location: YamlLocation,
    topologies: &[Topology],
) -> Result<(), LocatedPlanError> {
    let mut nodes = topologies
        .iter()
        .flat_map(|topology| topology.matrix.names());
    match nodes.find(|node| own.iter().all(|(name, _)| name != *node)) {
        None => Ok(()),
        Some(node) => Err((location, PlanErrorKind::NoCapacity(node.clone()))),
    }
}
