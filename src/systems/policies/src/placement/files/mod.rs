//! Reads problems from files: nodes, services and the current placement as YAML, traffic as a
//! table. Every error names the file, the position and the fix.
//!
//! ```yaml
//! apiVersion: longhaul/v1
//! nodes:
//!   n1: {capacity: {cpu: 4, memory: 16Gi}, used: {cpu: 500m}}
//! ```

mod resource_quantity;
mod traffic_table;
mod yaml_schema;

use std::collections::BTreeMap;

use longhaul_core::sanitize::{OneLine, excerpt};
use longhaul_core::topology::NodeName;
use longhaul_core::yaml::{Located, YamlLocation};
use longhaul_matrix::DelayMatrix;

use super::problem::{Draft, Host, Resource, Service};

pub use resource_quantity::{parse as parse_amount, shown};

/// An error in an input file, with its position and a suggested fix.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{file}{spot}: {}", OneLine(message))]
pub struct FileError {
    pub file: String,
    pub spot: YamlLocation,
    pub message: String,
}

/// A position and an error message, without the file name.
type LocatedError = (YamlLocation, String);

/// The name and contents of an input file.
#[derive(Debug, Clone, Copy)]
pub struct Source<'a> {
    pub name: &'a str,
    pub bytes: &'a [u8],
}

impl Source<'_> {
    fn error(&self, (location, message): LocatedError) -> FileError {
        FileError {
            file: self.name.to_owned(),
            spot: location,
            message,
        }
    }
}

/// The input files that describe a placement problem.
#[derive(Debug, Clone, Copy)]
pub struct Files<'a> {
    pub traffic: Source<'a>,
    pub nodes: Source<'a>,
    pub services: Source<'a>,
    /// File that lists the node on which each service currently runs.
    pub current: Option<Source<'a>>,
}

impl Files<'_> {
    /// Reads a problem draft, taking delays from `matrix`, which must contain every node of the
    /// nodes file.
    pub fn draft(&self, matrix: &DelayMatrix) -> Result<Draft, FileError> {
        Ok(self.draft_with_notes(matrix)?.0)
    }

    /// Like [`Self::draft`], but also returns notes about unused columns and likely slips.
    pub fn draft_with_notes(
        &self,
        matrix: &DelayMatrix,
    ) -> Result<(Draft, Vec<String>), FileError> {
        let nodes =
            yaml_schema::nodes(self.nodes.bytes).map_err(|error| self.nodes.error(error))?;
        let resources = resources(&nodes);
        let hosts = parse_hosts(&nodes, &resources).map_err(|error| self.nodes.error(error))?;
        let delays = delays(&nodes, &hosts, matrix).map_err(|error| self.nodes.error(error))?;
        let entries = yaml_schema::services(self.services.bytes)
            .map_err(|error| self.services.error(error))?;
        let mut services =
            services(&entries, &resources, &hosts).map_err(|error| self.services.error(error))?;
        if let Some(source) = &self.current {
            let entries =
                yaml_schema::current(source.bytes).map_err(|error| source.error(error))?;
            set_current(&mut services, &entries, &hosts).map_err(|error| source.error(error))?;
        }
        let (edges, note) = traffic_table::edges(self.traffic.bytes, &services)
            .map_err(|error| self.traffic.error(error))?;
        let draft = Draft {
            resources,
            hosts,
            services,
            edges,
            delays,
            ..Draft::default()
        };
        let note = note.map(|note| format!("{}: {note}", self.traffic.name));
        let of_hosts = draft.hosts.iter().flat_map(|host| {
            [&host.capacity, &host.used].map(|amounts| (host.name.as_str(), amounts))
        });
        let of_services = draft
            .services
            .iter()
            .map(|service| (&*service.name, &service.demand));
        let remarks = [
            note,
            missing_unit(self.nodes.name, &draft.resources, of_hosts),
            missing_unit(self.services.name, &draft.resources, of_services),
        ];
        Ok((draft, remarks.into_iter().flatten().collect()))
    }
}

/// Returns a warning about the first amount of bytes that is so small that it likely lacks a unit.
fn missing_unit<'a>(
    file: &str,
    resources: &[Resource],
    mut owners: impl Iterator<Item = (&'a str, &'a Vec<u64>)>,
) -> Option<String> {
    owners.find_map(|(owner, amounts)| {
        let (resource, amount) = resources.iter().zip(amounts).find(|(resource, amount)| {
            resource_quantity::is_bytes(&resource.name) && (1..1 << 20).contains(*amount)
        })?;
        Some(format!(
            "{file}: `{}` has only {amount} bytes of {}; write amounts with a unit, as in 512Mi or 16Gi",
            excerpt(owner),
            resource.name
        ))
    })
}

/// Reads a nodes file and returns its resources and nodes.
pub fn hosts(source: Source) -> Result<(Vec<Resource>, Vec<Host>), FileError> {
    let nodes = yaml_schema::nodes(source.bytes).map_err(|error| source.error(error))?;
    let resources = resources(&nodes);
    let hosts = parse_hosts(&nodes, &resources).map_err(|error| source.error(error))?;
    Ok((resources, hosts))
}

/// Returns the resources in order of first appearance.
fn resources(nodes: &yaml_schema::NodeEntries) -> Vec<Resource> {
    let mut resources: Vec<Resource> = Vec::new();
    for (name, _) in nodes.0.iter().flat_map(|(_, node)| &node.capacity.0) {
        if resources.iter().all(|known| known.name != name.value) {
            resources.push(Resource {
                name: name.value.clone(),
                unit: resource_quantity::unit(&name.value),
            });
        }
    }
    resources
}

/// Parses quantities into a list indexed by resource. Missing resources are 0.
fn quantities(
    given: &yaml_schema::ResourceQuantities,
    resources: &[Resource],
    owner: &str,
) -> Result<Vec<u64>, LocatedError> {
    let mut quantities = vec![0; resources.len()];
    for (name, text) in &given.0 {
        let index = resources
            .iter()
            .position(|resource| resource.name == name.value);
        let Some(index) = index else {
            let known: Vec<&str> = resources.iter().map(|resource| &*resource.name).collect();
            let known = known.join(", ");
            let message = format!(
                "no node provides the resource `{}`, which {owner} requests; the nodes provide {known}",
                excerpt(&name.value)
            );
            return Err((name.spot, message));
        };
        quantities[index] = resource_quantity::parse(&name.value, &text.value)
            .map_err(|message| (text.spot, message))?;
    }
    Ok(quantities)
}

fn parse_hosts(
    nodes: &yaml_schema::NodeEntries,
    resources: &[Resource],
) -> Result<Vec<Host>, LocatedError> {
    nodes
        .0
        .iter()
        .map(|(name, node)| {
            let parsed: NodeName = name
                .value
                .parse()
                .map_err(|error| (name.spot, format!("{error}")))?;
            Ok(Host {
                capacity: quantities(&node.capacity, resources, &name.value)?,
                used: quantities(&node.used, resources, &name.value)?,
                name: parsed,
            })
        })
        .collect()
}

fn delays(
    nodes: &yaml_schema::NodeEntries,
    hosts: &[Host],
    matrix: &DelayMatrix,
) -> Result<Vec<longhaul_core::units::Delay>, LocatedError> {
    let mut indices = Vec::with_capacity(hosts.len());
    for (host, (written, _)) in hosts.iter().zip(&nodes.0) {
        let Some(index) = matrix.names().iter().position(|name| *name == host.name) else {
            let known: Vec<&str> = matrix
                .names()
                .iter()
                .take(5)
                .map(NodeName::as_str)
                .collect();
            let more = if matrix.len() > 5 { ", …" } else { "" };
            let message = format!(
                "the delay matrix has no node `{}`; its nodes are {}{more}; use the same names in both files",
                excerpt(host.name.as_str()),
                known.join(", ")
            );
            return Err((written.spot, message));
        };
        indices.push(index);
    }
    let paths = indices
        .iter()
        .flat_map(|from| indices.iter().map(|to| (*from, *to)));
    Ok(paths.map(|(from, to)| matrix.delay(from, to)).collect())
}

fn services(
    entries: &yaml_schema::ServiceEntries,
    resources: &[Resource],
    hosts: &[Host],
) -> Result<Vec<Service>, LocatedError> {
    let mut groups: BTreeMap<&str, u32> = BTreeMap::new();
    let mut services = Vec::with_capacity(entries.services.0.len());
    for (name, entry) in &entries.services.0 {
        let mut demand = quantities(&entries.requests, resources, "each service")?;
        for (written, _) in &entry.requests.0 {
            if let Some(index) = resources
                .iter()
                .position(|resource| resource.name == written.value)
            {
                demand[index] = 0;
            }
        }
        let own = quantities(&entry.requests, resources, &name.value)?;
        for (demand, own) in demand.iter_mut().zip(own) {
            *demand += own;
        }
        let allowed = entry.nodes.as_ref().map(|nodes| {
            if nodes.value.is_empty() {
                let name = excerpt(&name.value);
                let message =
                    format!("service `{name}` is not allowed on any node; list at least one, or remove `nodes`");
                return Err((nodes.spot, message));
            }
            nodes
                .value
                .iter()
                .map(|node| host_index(node, hosts))
                .collect()
        });
        let next = u32::try_from(groups.len()).unwrap_or(u32::MAX);
        let group = *groups
            .entry(entry.group.as_deref().unwrap_or_default())
            .or_insert(next);
        services.push(Service {
            name: name.value.clone(),
            demand,
            allowed: allowed.transpose()?,
            current: None,
            group,
        });
    }
    Ok(services)
}

fn host_index(name: &Located<String>, hosts: &[Host]) -> Result<usize, LocatedError> {
    let wanted = name.value.trim();
    hosts
        .iter()
        .position(|host| host.name.as_str() == wanted)
        .ok_or_else(|| {
            let text = excerpt(&name.value);
            (
                name.spot,
                format!("there is no node `{text}` in the nodes file"),
            )
        })
}

fn set_current(
    services: &mut [Service],
    entries: &yaml_schema::CurrentPlacement,
    hosts: &[Host],
) -> Result<(), LocatedError> {
    let mut by_name = BTreeMap::new();
    for (index, service) in services.iter().enumerate() {
        by_name.insert(service.name.clone(), index);
    }
    for (name, node) in &entries.0 {
        let Some(service) = by_name.get(&name.value) else {
            let text = excerpt(&name.value);
            let message = format!("there is no service `{text}` in the services file");
            return Err((name.spot, message));
        };
        services[*service].current = Some(host_index(node, hosts)?);
    }
    Ok(())
}

#[cfg(test)]
mod tests;
