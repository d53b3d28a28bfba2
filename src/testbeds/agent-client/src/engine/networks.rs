//! The networks of containers, and which network connects two of them. Performs no I/O.

use std::collections::BTreeMap;
use std::net::IpAddr;

use super::inspect::{Container, PROJECT};
use longhaul_testbed::Reachability;

/// A container's networks and its addresses in each, smallest network first. Empty if the networks
/// do not determine reachability.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct ContainerNetworks(Vec<(String, Vec<IpAddr>)>);

impl ContainerNetworks {
    /// Returns the networks of each container. In Compose projects, and when any container is in
    /// several networks, networks are assumed to isolate services. Otherwise there may be routes
    /// between them.
    pub(super) fn for_containers(containers: &[&Container]) -> Vec<Self> {
        let mut members: BTreeMap<&str, usize> = BTreeMap::new();
        for network in containers
            .iter()
            .flat_map(|container| container.networks.keys())
        {
            *members.entry(network).or_default() += 1;
        }
        let are_separated = containers.iter().any(|container| {
            container.networks.len() > 1 || container.labels.contains_key(PROJECT)
        });
        containers
            .iter()
            .map(|container| {
                let mut networks = Vec::from_iter(container.networks.clone());
                networks.retain(|_| are_separated);
                // Prefer the smallest shared network, as other pairs cover the larger ones.
                networks.sort_by_key(|(name, _)| members[name.as_str()]);
                Self(networks)
            })
            .collect()
    }

    /// Returns how a container in these networks reaches one in the `other` networks.
    pub(crate) fn way_to(&self, other: &Self, ipv6: bool) -> Reachability {
        if self.0.is_empty() || other.0.is_empty() {
            return Reachability::Usual;
        }
        let mut shared = other
            .0
            .iter()
            .filter(|network| self.0.iter().any(|(name, _)| *name == network.0))
            .peekable();
        if shared.peek().is_none() {
            return Reachability::None;
        }
        let mut addresses = shared.flat_map(|(_, addresses)| addresses);
        let found = addresses.find(|address| address.is_ipv6() == ipv6);
        found.map_or(Reachability::Usual, |address| Reachability::By(*address))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn on(networks: &[(&str, &str)]) -> Container {
        Container {
            networks: networks
                .iter()
                .map(|(name, address)| (name.to_string(), vec![address.parse().unwrap()]))
                .collect(),
            ..Container::default()
        }
    }

    fn way(containers: &[&Container], from: usize, to: usize) -> Reachability {
        let networks = ContainerNetworks::for_containers(containers);
        networks[from].way_to(&networks[to], false)
    }

    fn by(address: &str) -> Reachability {
        Reachability::By(address.parse().unwrap())
    }

    #[test]
    fn containers_use_a_shared_network() {
        let web = on(&[("front", "10.1.0.1")]);
        let api = on(&[("back", "10.2.0.2"), ("front", "10.1.0.2")]);
        let db = on(&[("back", "10.2.0.3")]);
        let all = [&web, &api, &db, &on(&[])];
        assert_eq!(way(&all, 0, 1), by("10.1.0.2"));
        assert_eq!(way(&all, 2, 1), by("10.2.0.2"));
        assert_eq!([way(&all, 0, 2), way(&all, 2, 0)], [Reachability::None; 2]);
        assert_eq!(way(&all, 0, 3), Reachability::Usual);
    }

    #[test]
    fn smaller_shared_network_is_preferred() {
        let web = on(&[("default", "10.0.0.1")]);
        let api = on(&[("default", "10.0.0.2"), ("storage", "10.2.0.2")]);
        let db = on(&[("default", "10.0.0.3"), ("storage", "10.2.0.3")]);
        let all = [&web, &api, &db];
        assert_eq!(way(&all, 1, 2), by("10.2.0.3"));
        assert_eq!(way(&all, 0, 2), by("10.0.0.3"));
    }

    #[test]
    fn compose_networks_are_isolated() {
        let mut all = [on(&[("front", "10.1.0.1")]), on(&[("back", "10.2.0.3")])];
        assert_eq!(way(&[&all[0], &all[1]], 0, 1), Reachability::Usual);
        for container in &mut all {
            container
                .labels
                .insert(PROJECT.to_owned(), "shop".to_owned());
        }
        assert_eq!(way(&[&all[0], &all[1]], 0, 1), Reachability::None);
    }
}
