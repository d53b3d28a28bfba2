//! Delays for requests to the cluster IP of a Service. Performs no I/O.
//!
//! Such a request leaves its pod before a backend is chosen, so its path is unknown. If all
//! backends are equally far, the cluster IP is simply treated as an address of one of them.
//! Otherwise the backend's reply, recognized by its source port, carries the whole round trip.
//! Direct requests to that port then leave without a delay, so that their round trip stays correct
//! too.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use ipnet::IpNet;

use crate::region_pod::RegionPod;
use longhaul_core::message::Message;
use longhaul_core::topology::{Node, NodeIndex};
use longhaul_core::units::Probability;
use longhaul_rescheduler::cluster::{self, EndpointSlice};
use longhaul_shaping::{
    Impairment, LossModel, NetworkImpairments, PathImpairments, PathOverride, PortRange, PortSide,
    ProtocolPorts, Row, TransportProtocol,
};

/// A Service with a cluster IP.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct ClusterIpService {
    name: String,
    addresses: Vec<IpAddr>,
    /// The addresses of its backends, ready or not, each with its TCP ports.
    backends: BTreeMap<IpAddr, BTreeSet<u16>>,
    has_other_protocols: bool,
}

/// Joins Services with their `EndpointSlice`s. Headless ones are left out.
pub(crate) fn frontends(
    services: &[cluster::Service],
    slices: &[EndpointSlice],
) -> Vec<ClusterIpService> {
    let mut found = BTreeMap::new();
    for service in services {
        let name = service.metadata.name.as_str();
        let cluster_ip_service = ClusterIpService {
            name: name.to_owned(),
            addresses: service.addresses().collect(),
            ..ClusterIpService::default()
        };
        if !cluster_ip_service.addresses.is_empty() {
            found.insert(
                (service.metadata.namespace.as_str(), name),
                cluster_ip_service,
            );
        }
    }
    for slice in slices {
        let service = slice.service().unwrap_or_default();
        let Some(service) = found.get_mut(&(slice.metadata.namespace.as_str(), service)) else {
            continue;
        };
        service.has_other_protocols |= slice.ports().any(|port| !port.is_tcp());
        for address in slice.addresses() {
            let ports = slice
                .ports()
                .filter(|port| port.is_tcp())
                .filter_map(|port| port.port);
            service.backends.entry(address).or_default().extend(ports);
        }
    }
    found.into_values().collect()
}

/// A Service and the selected pods among its backends.
struct ServiceBackends<'a> {
    service: &'a ClusterIpService,
    ports: BTreeMap<NodeIndex, BTreeSet<u16>>,
    /// True if all backends are selected pods, and each client has the same impairments to all of
    /// them.
    are_equally_far: bool,
}

/// Extends the impairments between pods to traffic sent through Services' cluster IPs. Returns a
/// note for each Service whose round trips may get only the reply's one-way delay.
pub(crate) fn route(
    network: &mut NetworkImpairments,
    pods: &[RegionPod],
    cluster_ip_services: &[ClusterIpService],
) -> Vec<Message> {
    let count = pods.len();
    let services = classify(network, pods, cluster_ip_services);
    let plain = network.paths.clone();
    let mut partial = BTreeSet::new();
    for ServiceBackends {
        service,
        ports,
        are_equally_far,
    } in &services
    {
        let owner = ports.keys().next().copied().filter(|_| *are_equally_far);
        if let Some(owner) = owner {
            let addresses = service.addresses.iter().copied().map(IpNet::from);
            network.networks.entry(owner).or_default().extend(addresses);
        } else if service.has_other_protocols {
            partial.insert(&service.name);
        }
        // The owner has no path to its own addresses.
        for client in owner.map_or(0..count, |owner| owner..owner + 1) {
            for (server, ports) in ports.iter().filter(|(server, _)| **server != client) {
                let [request, reply] = [client * count + server, server * count + client];
                if plain[request].has_rules_for_services() || plain[reply].has_rules_for_services()
                {
                    partial.insert(&service.name);
                } else if !plain[request].all.is_nothing() {
                    let (direct, whole) = split(&plain[request].all, plain[reply].all.clone());
                    for port in ports {
                        set_port(
                            &mut network.paths[request],
                            *port,
                            PortSide::Destination,
                            direct.clone(),
                        );
                        set_port(
                            &mut network.paths[reply],
                            *port,
                            PortSide::Source,
                            whole.clone(),
                        );
                    }
                }
            }
        }
    }
    partial
        .into_iter()
        .map(|name| {
            Message::warning(format!(
                "the backends of service `{name}` have different delays, so some requests to \
                 its cluster IP (non-TCP, or matched by a separate rule) are not delayed, only \
                 their replies; use a headless service for those"
            ))
        })
        .collect()
}

fn classify<'a>(
    network: &NetworkImpairments,
    pods: &[RegionPod],
    cluster_ip_services: &'a [ClusterIpService],
) -> Vec<ServiceBackends<'a>> {
    let by_address: BTreeMap<&IpAddr, NodeIndex> = (0..)
        .zip(pods)
        .flat_map(|(index, pod)| pod.addresses.iter().map(move |address| (address, index)))
        .collect();
    let mut services = Vec::new();
    for service in cluster_ip_services {
        let mut ports: BTreeMap<NodeIndex, BTreeSet<u16>> = BTreeMap::new();
        let mut has_unselected = false;
        for (address, own) in &service.backends {
            match by_address.get(address) {
                Some(pod) => ports.entry(*pod).or_default().extend(own),
                None => has_unselected = true,
            }
        }
        let are_equally_far = !has_unselected
            && (0..pods.len()).all(|client| {
                let mut paths = ports
                    .keys()
                    .filter(|server| **server != client)
                    .map(|server| &network.paths[client * pods.len() + server]);
                let first = paths.next();
                paths.all(|path| Some(path) == first)
            });
        if !ports.is_empty() {
            services.push(ServiceBackends {
                service,
                ports,
                are_equally_far,
            });
        }
    }
    // A pod's replies cannot carry the whole round-trip delay for one Service and half of it for
    // another.
    loop {
        let carriers: BTreeSet<NodeIndex> = services
            .iter()
            .filter(|service| !service.are_equally_far)
            .flat_map(|service| service.ports.keys().copied())
            .collect();
        let Some(service) = services.iter_mut().find(|service| {
            service.are_equally_far && service.ports.keys().any(|pod| carriers.contains(pod))
        }) else {
            return services;
        };
        service.are_equally_far = false;
    }
}

/// Returns the impairments for a request sent straight to a backend pod and for its reply, with the
/// whole round-trip delay moved onto the reply.
fn split(request: &Impairment, reply: Impairment) -> (Impairment, Impairment) {
    let (whole, mut direct) = reply.absorb(request.clone());
    // A path with 100 % loss must drop direct requests as well.
    if request.loss == LossModel::from(Probability::ONE) {
        direct.loss = request.loss;
    }
    (direct, whole)
}

fn set_port(path: &mut PathImpairments, port: u16, side: PortSide, impairment: Impairment) {
    let Some(ports) = PortRange::one_sided(port, side) else {
        return;
    };
    let ports = ProtocolPorts::Port(TransportProtocol::Tcp, ports);
    path.ports.retain(|(known, _)| *known != ports);
    path.ports.push((ports, impairment));
    path.ports.sort_unstable_by_key(|(service, _)| *service);
}

/// Returns a note for each Service whose cluster IP can still lead a pod across a `cut` path, given
/// the pods' `rows`.
pub(crate) fn leaks(
    pods: &[RegionPod],
    services: &[ClusterIpService],
    rows: &[Row],
    cut: &[PathOverride],
) -> Vec<String> {
    let leaking = services.iter().filter(|service| {
        cut.iter().any(|path| {
            let is_backend = pods[path.to]
                .addresses
                .iter()
                .any(|address| service.backends.contains_key(address));
            is_backend
                && service.addresses.iter().any(|address| {
                    rows[path.from].pings_to(*address).loss != LossModel::from(Probability::ONE)
                })
        })
    });
    leaking
        .map(|ClusterIpService { name, .. }| {
            format!(
                "requests to the cluster IP of service `{name}` can still reach backends behind \
             the partition; use a headless service"
            )
        })
        .collect()
}

/// Returns the source ports whose replies carry the whole round-trip delay on `path`.
fn reply_ports(path: &PathImpairments) -> Vec<u16> {
    path.ports
        .iter()
        .filter_map(|(service, _)| match service {
            ProtocolPorts::Port(TransportProtocol::Tcp, ports)
                if ports.side() == Some(PortSide::Source) =>
            {
                Some(ports.first())
            }
            _ => None,
        })
        .collect()
}

/// Returns the impairment that the rules give a TCP port, before [`split`] moves it.
fn unsplit(row: &Row, to: &Node, port: u16) -> Impairment {
    let path = row.to_node(to);
    let Some(range) = PortRange::new(port, port) else {
        return path.all;
    };
    let wanted = ProtocolPorts::Port(TransportProtocol::Tcp, range);
    let prefixes = to.prefixes();
    row.exclusions
        .iter()
        .filter(|selector| prefixes.contains(&selector.prefix))
        .map(|selector| (selector.service, Impairment::default()))
        .chain(path.ports)
        .filter(|(service, _)| service.covers(&wanted))
        .min_by_key(|(service, _)| service.precedence(PortSide::Destination))
        .map_or(path.all, |(_, impairment)| impairment)
}

/// Moves the whole round-trip delay of Service traffic onto the replies again, after the
/// impairments in `rows` have been changed.
pub(crate) fn reroute(nodes: &[Node], rows: &mut [Row]) {
    for server in 0..nodes.len() {
        for client in (0..nodes.len()).filter(|client| *client != server) {
            let mut reply = rows[server].to_node(&nodes[client]);
            let ports = reply_ports(&reply);
            if ports.is_empty() {
                continue;
            }
            let mut request = rows[client].to_node(&nodes[server]);
            for port in ports {
                let (direct, whole) = split(
                    &unsplit(&rows[client], &nodes[server], port),
                    unsplit(&rows[server], &nodes[client], port),
                );
                set_port(&mut request, port, PortSide::Destination, direct);
                set_port(&mut reply, port, PortSide::Source, whole);
            }
            rows[client].set_to_node(nodes, (client, server), &request);
            rows[server].set_to_node(nodes, (server, client), &reply);
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use serde_json::{Value, from_value, json};

    use super::*;
    use crate::pod_delays_validation::ValidatedPodDelays;
    use crate::pod_delays_validation::tests::{object, pod};

    /// Computes the impairments and notes for a Service whose backends' addresses end in the given
    /// bytes.
    fn routed(backends: &[u8], protocol: &str) -> (NetworkImpairments, Vec<String>) {
        let pods = [
            pod("a", "eu", 1),
            pod("b", "eu", 2),
            pod("c", "us", 3),
            pod("d", "us", 4),
        ];
        let metadata = json!({"name": "web", "namespace": "shop", "labels": {"kubernetes.io/service-name": "web"}});
        let service = json!({"metadata": metadata, "spec": {"clusterIPs": ["10.96.0.9"]}});
        let endpoints: Vec<Value> = backends
            .iter()
            .map(|host| json!({"addresses": [format!("10.0.0.{host}")]}))
            .collect();
        let slice = json!({"metadata": metadata, "endpoints": endpoints, "ports": [{"port": 80, "protocol": protocol}]});
        let mut network = ValidatedPodDelays::read(&object()).unwrap().network(&pods);
        let services = frontends(
            &[from_value(service).unwrap()],
            &[from_value(slice).unwrap()],
        );
        let notes = route(&mut network, &pods, &services);
        (network, longhaul_core::message::texts(notes))
    }

    fn rules(network: &NetworkImpairments, from: usize, to: usize) -> Vec<String> {
        network.paths[from * 4 + to]
            .ports
            .iter()
            .map(|(service, impairment)| format!("{service} {}", impairment.delay.as_millis_f64()))
            .collect()
    }

    #[test]
    fn cluster_ip_gets_delay_of_equidistant_backends() {
        let (network, notes) = routed(&[3, 4], "TCP");
        assert_eq!(network.networks[&2], ["10.96.0.9/32".parse().unwrap()]);
        assert!(
            rules(&network, 0, 2).is_empty()
                && rules(&network, 2, 0).is_empty()
                && notes.is_empty()
        );
        assert_eq!(rules(&network, 3, 2), ["tcp:sport=80 2"]);
    }

    #[test]
    fn replies_carry_round_trip_if_backend_delays_differ() {
        for backends in [[2, 3], [3, 99]] {
            let (network, notes) = routed(&backends, "TCP");
            assert!(network.networks.is_empty() && notes.is_empty());
            assert_eq!(rules(&network, 0, 2), ["tcp:dport=80 0"]);
            assert_eq!(rules(&network, 2, 0), ["tcp:sport=80 70"]);
        }
        let (network, _) = routed(&[2, 3], "TCP");
        assert_eq!(rules(&network, 1, 2), ["tcp:dport=80 0", "tcp:sport=80 70"]);
    }

    #[test]
    fn udp_service_with_differing_backend_delays_is_reported() {
        assert_eq!(routed(&[3, 4], "UDP").1, [""; 0]);
        assert!(routed(&[2, 3], "UDP").1[0].contains("service `web`"));
    }
}
