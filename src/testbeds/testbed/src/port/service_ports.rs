//! Replaces the ports that containers publish on the machine by their own. Performs no I/O.

use serde::{Deserialize, Serialize};

use super::mismatch;
use crate::TestbedError;
use longhaul_core::topology::NodeName;
use longhaul_network::intended::PortFilter;
use longhaul_shaping::{PortRange, ProtocolPorts};

/// A port of a node that is also published on the machine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServicePort {
    pub node: NodeName,
    pub own: u16,
    pub published: u16,
}

/// Returns the port that is published as `number`, unless one of `ports` has that number itself.
pub(super) fn published_as(ports: &[ServicePort], number: u16) -> Option<&ServicePort> {
    let is_own = ports.iter().any(|port| port.own == number);
    ports
        .iter()
        .find(|port| port.published == number && !is_own)
}

/// Translates the single ports of `filter`. `ports` are those of the nodes that the rule can
/// affect, and `named` are the nodes that it names.
pub(super) fn translate(
    filter: &mut PortFilter,
    ports: &[ServicePort],
    named: &[NodeName],
) -> Result<(), TestbedError> {
    for service in filter.only.iter_mut().chain(&mut filter.except) {
        let ProtocolPorts::Port(_, range) = service else {
            continue;
        };
        let Some(port) = published_as(ports, range.first()).filter(|_| range.is_single()) else {
            continue;
        };
        let ServicePort {
            node,
            own,
            published,
        } = port;
        let namesake = (ports.iter()).find(|other| other.own == *own && other.node != *node);
        if let Some(other) = namesake.filter(|_| !named.contains(node)) {
            return Err(mismatch(format!(
                "{published} is port {own} of `{node}`, which `{}` has too; name `{node}` in the \
                 command",
                other.node
            )));
        }
        let translated = match range.side() {
            Some(side) => PortRange::one_sided(*own, side),
            None => PortRange::new(*own, *own),
        };
        *range = translated.unwrap_or(*range);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn translated(only: &str, named: &[&str]) -> Result<String, String> {
        let ports = [
            ("cache", 6379, 16379),
            ("queue", 6379, 26379),
            ("db", 5432, 8080),
            ("api", 8080, 18080),
        ];
        let ports = ports.map(|(node, own, published)| ServicePort {
            node: node.parse().unwrap(),
            own,
            published,
        });
        let named: Vec<_> = named.iter().map(|name| name.parse().unwrap()).collect();
        let mut filter = PortFilter {
            only: vec![only.parse().unwrap()],
            ..PortFilter::default()
        };
        translate(&mut filter, &ports, &named).map_err(|error| error.to_string())?;
        Ok(filter.only[0].to_string())
    }

    #[test]
    fn published_port_means_the_port_of_its_service() {
        for (only, named, expected) in [
            ("tcp:18080", &[][..], "tcp:8080"),
            ("tcp:dport=18080", &[], "tcp:dport=8080"),
            ("tcp:16379", &["cache"], "tcp:6379"),
            ("tcp:8080", &[], "tcp:8080"),
            ("tcp:18080-18090", &[], "tcp:18080-18090"),
            ("tcp:9", &[], "tcp:9"),
        ] {
            assert_eq!(translated(only, named).unwrap(), expected);
        }
    }

    #[test]
    fn port_of_two_services_needs_a_name() {
        let error = translated("tcp:16379", &["host"]).unwrap_err();
        assert!(error.contains("port 6379 of `cache`, which `queue` has too"));
    }
}
