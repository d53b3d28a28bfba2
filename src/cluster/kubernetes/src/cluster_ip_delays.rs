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
use longhaul_core::topology::{Node, NodeIndex};
use longhaul_core::units::Probability;
use longhaul_rescheduler::cluster::{self, EndpointSlice};
use longhaul_shaping::{
    Impairment, LossModel, NetworkImpairments, PathImpairments, PathOverride, PortRange, PortSide,
    ProtocolPorts, Row, TransportProtocol,
};

/// The annotation of a Service that the selected pods call only where it can be delayed.
const UNUSED_ANNOTATION: &str = "longhaul.dev/unused";

/// A Service with a cluster IP.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[allow(clippy::struct_excessive_bools)] // These are independent settings of the Service.
pub(crate) struct ClusterIpService {
    pub(crate) name: String,
    namespace: String,
    pub(crate) addresses: Vec<IpAddr>,
    /// The addresses of its backends, ready or not, each with its TCP ports.
    backends: BTreeMap<IpAddr, BTreeSet<u16>>,
    has_other_protocols: bool,
    pub(crate) ports: Vec<ServicePort>,
    /// Its external IPs, and the addresses of its load balancers.
    pub(crate) external: Vec<IpAddr>,
    pub(crate) has_named_balancer: bool,
    pub(crate) keeps_external_source: bool,
    pub(crate) balances_evenly: bool,
    /// True if it has the [`UNUSED_ANNOTATION`].
    pub(crate) is_unused: bool,
}

/// A TCP or UDP port of a Service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ServicePort {
    pub(crate) protocol: TransportProtocol,
    pub(crate) port: u16,
    pub(crate) node_port: Option<u16>,
    pub(crate) backends: BTreeMap<IpAddr, Backend>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Backend {
    pub(crate) port: u16,
    pub(crate) is_ready: bool,
}

impl ClusterIpService {
    fn key(&self) -> [&str; 2] {
        [&self.namespace, &self.name]
    }

    fn add_ports(&mut self, service: &cluster::Service, slice: &EndpointSlice) {
        for target in slice.ports() {
            let protocol = match target.protocol() {
                "" | "TCP" => TransportProtocol::Tcp,
                "UDP" => TransportProtocol::Udp,
                _ => continue,
            };
            let Some((number, port)) = service.port_named(&target.name).zip(target.port) else {
                continue;
            };

            let is_known = |known: &ServicePort| (known.protocol, known.port) == (protocol, number);
            let index = self.ports.iter().position(is_known).unwrap_or_else(|| {
                self.ports.push(ServicePort {
                    protocol,
                    port: number,
                    node_port: service.node_port_named(&target.name),
                    backends: BTreeMap::new(),
                });
                self.ports.len() - 1
            });
            let backends = slice.endpoints();
            (self.ports[index].backends)
                .extend(backends.map(|(address, is_ready)| (address, Backend { port, is_ready })));
        }
    }
}

/// Says that requests to the `entrance` of `service` miss the impairments, and `why`.
pub(crate) fn missed(service: &ClusterIpService, entrance: &str, why: &str) -> String {
    let ClusterIpService {
        name, namespace, ..
    } = service;
    format!(
        "requests to the {entrance} of service `{name}` miss the impairments, as {why}; if the \
         selected pods send none: kubectl --namespace {namespace} annotate service {name} \
         {UNUSED_ANNOTATION}=true"
    )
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
            namespace: service.metadata.namespace.clone(),
            addresses: service.addresses().collect(),
            external: service.external_addresses().collect(),
            has_named_balancer: service.has_named_balancer(),
            keeps_external_source: service.keeps_external_source(),
            balances_evenly: service.balances_evenly(),
            is_unused: service.metadata.annotation(UNUSED_ANNOTATION) == Some("true"),
            ..ClusterIpService::default()
        };
        if !cluster_ip_service.addresses.is_empty() {
            found.insert(
                (service.metadata.namespace.as_str(), name),
                (service, cluster_ip_service),
            );
        }
    }
    for slice in slices {
        let service = slice.service().unwrap_or_default();
        let Some((object, service)) = found.get_mut(&(slice.metadata.namespace.as_str(), service))
        else {
            continue;
        };
        service.add_ports(object, slice);
        service.has_other_protocols |= slice.ports().any(|port| !port.is_tcp());
        for address in slice.addresses() {
            let ports = slice
                .ports()
                .filter(|port| port.is_tcp())
                .filter_map(|port| port.port);
            service.backends.entry(address).or_default().extend(ports);
        }
    }
    found.into_values().map(|(_, service)| service).collect()
}

/// A Service and the selected pods among its backends.
struct ServiceBackends<'a> {
    service: &'a ClusterIpService,
    ports: BTreeMap<NodeIndex, BTreeSet<u16>>,
    /// True if all backends are selected pods, and each client has the same impairments to all of
    /// them.
    are_equally_far: bool,
}

/// Extends the impairments between pods to traffic sent through Services' cluster IPs. Describes
/// each Service whose round trips may get only the reply's one-way delay.
pub(crate) fn route(
    network: &mut NetworkImpairments,
    pods: &[RegionPod],
    cluster_ip_services: &[ClusterIpService],
) -> Vec<String> {
    let count = pods.len();
    let services = classify(network, pods, cluster_ip_services);
    let plain = network.paths.clone();
    let mut partial = BTreeMap::new();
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
            partial.insert(service.key(), service);
        }
        // The owner has no path to its own addresses.
        for client in owner.map_or(0..count, |owner| owner..owner + 1) {
            for (server, ports) in ports.iter().filter(|(server, _)| **server != client) {
                let [request, reply] = [client * count + server, server * count + client];
                if plain[request].has_rules_for_services() || plain[reply].has_rules_for_services()
                {
                    partial.insert(service.key(), service);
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
    let why = "its pods are at different distances, and it has UDP ports or rules for ports";
    let used = partial.into_values().filter(|service| !service.is_unused);
    used.map(|service| missed(service, "cluster IP", why))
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

/// Returns the impairments of `row` towards a node, with its exclusions.
pub(crate) fn path_of(row: &Row, to: &Node) -> PathImpairments {
    let prefixes = to.prefixes();
    let excluded = row
        .exclusions
        .iter()
        .filter(|it| prefixes.contains(&it.prefix));
    PathImpairments {
        except: excluded.map(|selector| selector.service).collect(),
        ..row.to_node(to)
    }
}

/// Returns the impairment that `path` gives to the `packets`.
pub(crate) fn impairment_of(path: &PathImpairments, packets: ProtocolPorts) -> Impairment {
    let side = match packets {
        ProtocolPorts::Port(_, ports) => ports.side(),
        _ => None,
    };
    let unimpaired = Impairment::default();
    let excepted = path.except.iter().map(|service| (service, &unimpaired));
    excepted
        .chain(path.ports.iter().map(|(service, own)| (service, own)))
        .filter(|(service, _)| service.covers(&packets))
        .min_by_key(|(service, _)| service.precedence(side.unwrap_or(PortSide::Destination)))
        .map_or(&path.all, |(_, impairment)| impairment)
        .clone()
}

/// Returns the impairment that the rules give a TCP port, before [`split`] moves it.
fn unsplit(row: &Row, to: &Node, port: u16) -> Impairment {
    let ports = PortRange::new(port, port);
    let packets = ports.map(|ports| ProtocolPorts::Port(TransportProtocol::Tcp, ports));
    impairment_of(&path_of(row, to), packets.unwrap_or(ProtocolPorts::All))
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
        (network, notes)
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
