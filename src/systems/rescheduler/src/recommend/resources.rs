//! The resources of a placement problem, and how much of them each host has. Performs no I/O.

use longhaul_policies::placement::problem::{Host, Service};

use super::node_distances::NodeDistances;
use crate::cluster::PodAssignment;

/// The share of a node's CPU and memory that moves may fill.
pub(super) const FILL_PERCENT: u64 = 80;

/// The resources that placement policies consider. Each entry holds the name, the divisor that
/// converts thousandths of the Kubernetes unit to the placement problem's amounts, and the
/// problem's unit.
pub(super) const RESOURCES: [(&str, u64, u64); 3] = [
    ("cpu", 1, 1_000),
    ("memory", 1_000, 1 << 30),
    ("pods", 1, 1_000),
];

pub(super) fn is_modelled(resource: &str) -> bool {
    RESOURCES.iter().any(|(name, ..)| *name == resource)
}

/// Returns the hosts with the load of all pods but `services`.
pub(super) fn hosts(
    distances: &NodeDistances,
    assignment: &PodAssignment<'_>,
    services: &[Service],
) -> Vec<Host> {
    // The host of an outside server has room for no pod.
    let mut hosts: Vec<Host> = distances
        .names
        .iter()
        .map(|name| Host {
            name: name.clone(),
            capacity: vec![1; RESOURCES.len()],
            used: vec![0; RESOURCES.len()],
        })
        .collect();
    for (host, node) in hosts.iter_mut().zip(&distances.nodes) {
        for (index, (name, scale, _)) in RESOURCES.into_iter().enumerate() {
            let load = assignment.load(*node, name);
            // A node that is already filled beyond the limit must not count as overloaded.
            host.capacity[index] = assignment.capacity(*node, name, FILL_PERCENT).max(load) / scale;
            host.used[index] = load / scale;
        }
    }
    for service in services {
        let used = service.current.map(|host| &mut hosts[host].used);
        for (used, demand) in used.into_iter().flatten().zip(&service.demand) {
            *used = used.saturating_sub(*demand);
        }
    }
    hosts
}
