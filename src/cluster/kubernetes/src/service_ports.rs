//! Makes rules for ports follow the ports of Services to their target ports. Performs no I/O.
//!
//! A request has the Service's port while it is in its pod, and the target port on the node's
//! interface. Rules therefore name the target port.

use std::collections::BTreeSet;
use std::net::IpAddr;

use ipnet::IpNet;

use longhaul_network::intended::RuleChange;
use longhaul_rescheduler::cluster::{EndpointSlice, Service};
use longhaul_shaping::{
    PacketSelector, PortRange, PortSide, ProtocolPorts, Row, TransportProtocol,
};

/// A port of a Service whose pods listen on another one.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct PortMapping {
    /// The namespace and name of the Service.
    service: String,
    addresses: Vec<IpAddr>,
    protocol: TransportProtocol,
    port: u16,
    target: u16,
}

impl PortMapping {
    fn selector(&self, port: u16) -> Option<ProtocolPorts> {
        Some(ProtocolPorts::Port(
            self.protocol,
            PortRange::new(port, port)?,
        ))
    }
}

/// Finds the mapped ports. The `slices` have the numbers of target ports that are given by name.
pub(crate) fn port_mappings(services: &[Service], slices: &[EndpointSlice]) -> Vec<PortMapping> {
    let mut mappings = BTreeSet::new();
    for slice in slices {
        let namespace = &slice.metadata.namespace;
        let Some(service) = services.iter().find(|service| {
            service.metadata.namespace == *namespace
                && slice.service() == Some(&service.metadata.name)
        }) else {
            continue;
        };

        for target in slice.ports() {
            let protocol = match target.protocol() {
                "" | "TCP" => TransportProtocol::Tcp,
                "UDP" => TransportProtocol::Udp,
                _ => continue,
            };
            if let Some((port, target)) = service.port_named(&target.name).zip(target.port)
                && port != target
                && service.addresses().next().is_some()
            {
                mappings.insert(PortMapping {
                    service: format!("{namespace}/{}", service.metadata.name),
                    addresses: service.addresses().collect(),
                    protocol,
                    port,
                    target,
                });
            }
        }
    }
    Vec::from_iter(mappings)
}

/// Adds to the port filters of `change` the target ports of the Services whose ports they name,
/// except for `protected` ones. Returns a note on each added port.
pub(crate) fn add_target_ports(
    change: &mut RuleChange,
    mappings: &[PortMapping],
    protected: &[ProtocolPorts],
) -> BTreeSet<String> {
    let filter = match change {
        RuleChange::Several { changes, .. } => {
            return changes
                .iter_mut()
                .flat_map(|change| add_target_ports(change, mappings, protected))
                .collect();
        }
        RuleChange::Tagged(_, change) => return add_target_ports(change, mappings, protected),
        RuleChange::Selected(filter, _) => filter,
        _ => return BTreeSet::new(),
    };

    let mut notes = BTreeSet::new();
    for list in [&mut filter.only, &mut filter.except] {
        let named = list.clone();
        for mapping in mappings {
            let Some((port, target)) = mapping
                .selector(mapping.port)
                .zip(mapping.selector(mapping.target))
            else {
                continue;
            };
            if covers(&named, port) && !covers(list, target) && !covers(protected, target) {
                list.push(target);
                notes.insert(format!(
                    "{port} includes {target}, to which the Service {} maps it",
                    mapping.service
                ));
            }
        }
    }
    notes
}

/// Returns a warning for each Service whose port is among the `named` ones without its target port.
pub(crate) fn missing_target_ports(
    named: &[ProtocolPorts],
    mappings: &[PortMapping],
) -> BTreeSet<String> {
    let mut warnings = BTreeSet::new();
    for mapping in mappings {
        if let Some(port) = mapping.selector(mapping.port)
            && let Some(target) = mapping.selector(mapping.target)
            && covers(named, port)
            && !covers(named, target)
        {
            warnings.insert(format!(
                "the rule for {port} misses requests to the Service {}, which maps it to \
                 {target}; add a rule for that port",
                mapping.service
            ));
        }
    }
    warnings
}

fn covers(list: &[ProtocolPorts], port: ProtocolPorts) -> bool {
    list.iter().any(|wider| wider.covers(&port))
}

/// Gives the requests of a pod to each mapped cluster IP the impairment of the target port.
pub(crate) fn map_cluster_ips(row: &mut Row, mappings: &[PortMapping]) {
    let mut added = Vec::new();
    for mapping in mappings {
        let Some(requests) = PortRange::one_sided(mapping.port, PortSide::Destination) else {
            continue;
        };
        for prefix in mapping.addresses.iter().copied().map(IpNet::from) {
            let [present, wanted] = [mapping.port, mapping.target]
                .map(|port| matching_list(row, prefix, mapping.selector(port)?));
            if let Some(list) = wanted
                && present != wanted
            {
                let service = ProtocolPorts::Port(mapping.protocol, requests);
                added.push((list, PacketSelector { prefix, service }));
            }
        }
    }

    // With several target ports behind one port, the first wins.
    added.dedup_by_key(|(_, selector)| *selector);
    for (list, selector) in added {
        match row.paths.get_mut(list) {
            Some(path) => path.selectors.push(selector),
            None => row.exclusions.push(selector),
        }
    }
}

/// Returns the index of the path that packets to a port take. The exclusions follow the last path.
fn matching_list(row: &Row, prefix: IpNet, port: ProtocolPorts) -> Option<usize> {
    let lists = row
        .paths
        .iter()
        .map(|path| &path.selectors)
        .chain([&row.exclusions]);
    let (index, _) = lists
        .enumerate()
        .flat_map(|(index, list)| list.iter().map(move |selector| (index, selector)))
        .filter(|(_, selector)| selector.prefix == prefix && selector.service.covers(&port))
        .min_by_key(|(_, selector)| selector.service.precedence(PortSide::Destination))?;
    Some(index)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use serde_json::json;

    use super::*;
    use longhaul_core::units::Delay;
    use longhaul_network::intended::PortFilter;
    use longhaul_shaping::{Impairment, RowPath};

    /// Returns two Services with the port 80, whose pods listen on 8080 and on 10250.
    fn mappings() -> Vec<PortMapping> {
        let mut services = Vec::new();
        let mut slices = Vec::new();
        for (name, address, target) in [("web", "10.96.0.5", 8_080), ("hook", "10.96.0.6", 10_250)]
        {
            services.push(json!({
                "metadata": {"name": name, "namespace": "shop"},
                "spec": {"clusterIP": address, "ports": [{"name": "http", "port": 80, "targetPort": "main"}]},
            }));
            slices.push(json!({
                "metadata": {"namespace": "shop", "labels": {"kubernetes.io/service-name": name}},
                "ports": [{"name": "http", "port": target, "protocol": "TCP"}],
            }));
        }
        port_mappings(
            &longhaul_core::json::from_value::<Vec<_>>(json!(services)).unwrap(),
            &longhaul_core::json::from_value::<Vec<_>>(json!(slices)).unwrap(),
        )
    }

    fn only(ports: &[&str]) -> RuleChange {
        RuleChange::Heal(None).for_ports(&PortFilter {
            only: ports.iter().map(|port| port.parse().unwrap()).collect(),
            ..PortFilter::default()
        })
    }

    #[test]
    fn port_of_a_service_includes_its_target_unless_that_is_protected() {
        let protected = ["tcp:10250".parse().unwrap()];
        for (given, expected) in [
            (&["tcp:80"][..], &["tcp:80", "tcp:8080"][..]),
            (&["tcp:8080"], &["tcp:8080"]),
            (&["udp:80"], &["udp:80"]),
            (&["tcp"], &["tcp"]),
        ] {
            let mut change = only(given);
            let notes = add_target_ports(&mut change, &mappings(), &protected);
            assert_eq!(change, only(expected));
            assert_eq!(notes.len(), expected.len() - given.len());
        }
    }

    #[test]
    fn rule_without_the_target_port_gets_a_warning() {
        for (named, expected) in [
            (&["tcp:80"][..], 2),
            (&["tcp:80", "tcp:8080"], 1),
            (&["tcp"], 0),
            (&["udp:80"], 0),
        ] {
            let named: Vec<_> = named.iter().map(|port| port.parse().unwrap()).collect();
            assert_eq!(missing_target_ports(&named, &mappings()).len(), expected);
        }
    }

    #[test]
    fn only_cluster_ips_with_the_target_port_get_its_impairment() {
        let paths = [("all", 10), ("tcp:8080", 200)].map(|(service, millis)| RowPath {
            selectors: ["10.96.0.5", "10.96.0.6"]
                .map(|address| format!("{address} {service}").parse().unwrap())
                .into(),
            impairment: Impairment::delay(Delay::from_millis(millis)),
        });
        let mut row = Row::from_iter(paths);
        let mut expected = row.clone();
        expected.paths[1]
            .selectors
            .push("10.96.0.5 tcp:dport=80".parse().unwrap());

        map_cluster_ips(&mut row, &mappings());
        assert_eq!(row, expected);
    }
}
