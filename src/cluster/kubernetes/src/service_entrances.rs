//! Delays for requests that reach a Service by a node port or an external address, and the proof of
//! those to a cluster IP. Performs no I/O.
//!
//! A node masquerades the former, so the backend cannot tell whom its reply is for. The request
//! therefore carries the whole round trip, which must be the same for all backends.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::ops::RangeInclusive;
use std::time::Duration;

use ipnet::IpNet;

use crate::cluster_ip_delays::{ClusterIpService, ServicePort, impairment_of, missed};
use crate::region_pod::RegionPod;
use longhaul_core::topology::NodeIndex;
use longhaul_core::units::{Delay, Rtt};
use longhaul_shaping::{
    Impairment, PacketSelector, PathImpairments, PortRange, PortSide, ProtocolPorts, Row, RowPath,
    TransportProtocol,
};

/// The default range of node ports. Nothing else uses it, so any address can count as a node's.
const NODE_PORTS: RangeInclusive<u16> = 30_000..=32_767;
/// The least round trip that can be told from the network's own.
const MIN_ROUND_TRIP: Delay = Delay::from_millis(2);

/// The selected pods with their impairments, and the Services of their namespaces.
pub(crate) struct ServicePaths<'a> {
    services: &'a [ClusterIpService],
    pods: BTreeMap<IpAddr, NodeIndex>,
    count: usize,
    path: &'a dyn Fn(NodeIndex, NodeIndex) -> PathImpairments,
}

/// A connection from a pod to a cluster IP, which must take a round trip.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct HandshakeProof {
    pub(crate) client: NodeIndex,
    pub(crate) address: SocketAddr,
    pub(crate) round_trip: Duration,
    service: String,
}

impl HandshakeProof {
    /// Describes the failure if the `slowest` handshake was too fast.
    pub(crate) fn failure(&self, slowest: Option<Duration>) -> Option<String> {
        let slowest = slowest.filter(|time| *time < self.round_trip)?;
        let [took, wanted] = [slowest, self.round_trip]
            .map(|time| Rtt::from_micros(time.as_micros().try_into().unwrap_or(u64::MAX)));
        Some(format!(
            "requests to the cluster IP of service `{}` take {took} instead of {wanted}, as when \
             kube-proxy masquerades them; use a headless service, or delay the nodes instead",
            self.service
        ))
    }
}

impl<'a> ServicePaths<'a> {
    /// `path` returns the impairments between two of the `pods`, including those for cluster IPs.
    pub(crate) fn new(
        pods: &[RegionPod],
        services: &'a [ClusterIpService],
        path: &'a dyn Fn(NodeIndex, NodeIndex) -> PathImpairments,
    ) -> Self {
        let addresses = (0..).zip(pods);
        let addresses = addresses.flat_map(|(at, pod)| pod.addresses.iter().map(move |a| (*a, at)));
        Self {
            services,
            pods: addresses.collect(),
            count: pods.len(),
            path,
        }
    }

    /// Returns the impairments of a request from `client` to a backend, and those of the reply.
    fn exchange(&self, client: NodeIndex, port: &ServicePort, to: IpAddr) -> [Impairment; 2] {
        let Some(&server) = self.pods.get(&to) else {
            return Default::default();
        };
        let ways = [
            (client, server, PortSide::Destination),
            (server, client, PortSide::Source),
        ];
        ways.map(|(sender, receiver, side)| {
            let packets = one_sided(port.protocol, port.backends[&to].port, side);
            packets.map_or_default(|packets| impairment_of(&(self.path)(sender, receiver), packets))
        })
    }

    fn others(&self, client: NodeIndex, port: &'a ServicePort) -> impl Iterator<Item = IpAddr> {
        let backends = port.backends.keys().copied();
        backends.filter(move |address| self.pods.get(address) != Some(&client))
    }

    /// Returns the impairment of the masqueraded requests from `client` to a port. Fails with
    /// the reason if no single impairment fits them.
    fn round_trip(
        &self,
        client: NodeIndex,
        service: &ClusterIpService,
        port: &'a ServicePort,
    ) -> Result<Option<Impairment>, &'static str> {
        let mut exchanges = self.others(client, port).map(|to| {
            self.exchange(client, port, to).map(|mut own| {
                own.seed = None;
                own.with_stream(0)
            })
        });
        let first = exchanges.next().unwrap_or_default();
        let is_same = exchanges.all(|other| other == first);
        let [request, reply] = first;

        if is_same && request.is_nothing() && reply.is_nothing() {
            Ok(None)
        } else if !is_same {
            Err("its pods are at different distances")
        } else if service.keeps_external_source {
            Err("it has externalTrafficPolicy: Local")
        } else if service.has_named_balancer {
            Err("its load balancer has no fixed address")
        } else if port.node_port.is_some_and(|it| !NODE_PORTS.contains(&it)) {
            Err("its node port is outside 30000–32767")
        } else if reply.rate.is_some() {
            Err("the rate of its replies is limited")
        } else {
            Ok(Some(request.absorb(reply).0))
        }
    }

    /// Gives the `row` of `client` the paths to the Services' node ports and external addresses.
    pub(crate) fn add_entrances(&self, client: NodeIndex, row: &mut Row) {
        let mut known = BTreeSet::new();
        let mut added = Vec::new();
        for service in self.services {
            for port in &service.ports {
                let mut selectors = entrances(service, port);
                selectors.retain(|selector| known.insert(*selector));
                if !selectors.is_empty()
                    && let Ok(Some(impairment)) = self.round_trip(client, service, port)
                {
                    added.push(RowPath {
                        selectors,
                        impairment,
                    });
                }
            }
        }

        row.paths
            .retain(|path| !path.selectors.iter().any(|it| known.contains(it)));
        for mut path in added {
            if path.impairment.has_memory() {
                let streams = row.paths.iter().map(|known| known.impairment.stream);
                path.impairment.stream = streams.max().unwrap_or_default().saturating_add(1);
            }
            row.paths.push(path);
        }
    }

    /// Describes each Service whose node ports or external addresses miss the impairments.
    pub(crate) fn missed(&self) -> Vec<String> {
        let used = self.services.iter().filter(|service| !service.is_unused);
        let obstacles = used.filter_map(|service| {
            let mut ports = service
                .ports
                .iter()
                .filter(|port| is_exposed(service, port));
            let why = ports.find_map(|port| {
                (0..self.count).find_map(|client| self.round_trip(client, service, port).err())
            })?;
            Some(missed(service, "node port or load balancer", why))
        });
        obstacles.collect()
    }

    /// Chooses a connection from one of the `clients` that shows whether cluster IPs are delayed.
    pub(crate) fn proof(&self, clients: &[NodeIndex]) -> Option<HandshakeProof> {
        let used = self.services.iter().filter(|service| !service.is_unused);
        let mut ports = used.flat_map(|service| service.ports.iter().map(move |it| (service, it)));
        ports.find_map(|(service, port)| {
            let mut clients = clients.iter();
            clients.find_map(|client| self.handshake(*client, service, port))
        })
    }

    fn handshake(
        &self,
        client: NodeIndex,
        service: &ClusterIpService,
        port: &'a ServicePort,
    ) -> Option<HandshakeProof> {
        let address = *service.addresses.first()?;
        let is_ready =
            |to: &IpAddr| port.backends[to].is_ready && to.is_ipv4() == address.is_ipv4();
        let ready = port.backends.keys().filter(|to| is_ready(to)).count();
        let delayed = self.others(client, port).filter(is_ready).filter_map(|to| {
            let [request, reply] = self.exchange(client, port, to);
            // The reply is what masquerading hides.
            let is_telling = reply.shortest_delay().as_nanos() >= MIN_ROUND_TRIP.as_nanos() / 2;
            let both = request.absorb(reply).0;
            (is_telling && both.expected_loss() < 0.5).then(|| both.shortest_delay())
        });
        let delayed: Vec<Delay> = delayed.collect();

        let is_reached =
            delayed.len() == ready || service.balances_evenly && 2 * delayed.len() >= ready;
        let shortest = delayed.into_iter().min()?;
        (port.protocol == TransportProtocol::Tcp && is_reached && shortest >= MIN_ROUND_TRIP).then(
            || HandshakeProof {
                client,
                address: SocketAddr::new(address, port.port),
                round_trip: shortest.as_duration(),
                service: service.name.clone(),
            },
        )
    }
}

pub(crate) fn is_exposed(service: &ClusterIpService, port: &ServicePort) -> bool {
    port.node_port.is_some() || !service.external.is_empty() || service.has_named_balancer
}

fn one_sided(protocol: TransportProtocol, port: u16, side: PortSide) -> Option<ProtocolPorts> {
    Some(ProtocolPorts::Port(
        protocol,
        PortRange::one_sided(port, side)?,
    ))
}

/// Returns the packets to the node port and the external addresses of a port.
fn entrances(service: &ClusterIpService, port: &ServicePort) -> Vec<PacketSelector> {
    let everywhere = (service.addresses.iter()).filter_map(|own| IpNet::new(*own, 0).ok());
    let on_nodes = everywhere.filter_map(|all| Some((all.trunc(), port.node_port?)));
    let external = service
        .external
        .iter()
        .map(|own| ((*own).into(), port.port));
    let selectors = on_nodes.chain(external).filter_map(|(prefix, number)| {
        let service = one_sided(port.protocol, number, PortSide::Destination)?;
        Some(PacketSelector { prefix, service })
    });
    selectors.collect()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use serde_json::{Value, from_value, json};

    use crate::cluster_ip_delays::{ClusterIpService, frontends};
    use crate::pod_delays_validation::ValidatedPodDelays;
    use crate::pod_delays_validation::tests::{object, pod};
    use crate::region_pod::RegionPod;

    type Change = fn(&mut Value);

    fn pods() -> [RegionPod; 3] {
        [pod("a", "eu", 1), pod("b", "us", 2), pod("c", "us", 3)]
    }

    /// Returns a `LoadBalancer` whose backends' addresses end in the given bytes.
    fn services(backends: &[u8], change: impl FnOnce(&mut Value)) -> Vec<ClusterIpService> {
        let metadata = json!({"name": "web", "labels": {"kubernetes.io/service-name": "web"}});
        let mut service = json!({
            "metadata": metadata,
            "spec": {"clusterIP": "10.96.0.9", "ports": [{"port": 80, "nodePort": 31_000}]},
            "status": {"loadBalancer": {"ingress": [{"ip": "192.0.2.7"}]}},
        });
        change(&mut service);
        let endpoints = backends
            .iter()
            .map(|it| json!({"addresses": [format!("10.0.0.{it}")]}));
        let endpoints: Value = endpoints.collect();
        let slice =
            json!({"metadata": metadata, "endpoints": endpoints, "ports": [{"port": 8080}]});
        frontends(
            &[from_value(service).unwrap()],
            &[from_value(slice).unwrap()],
        )
    }

    fn task() -> ValidatedPodDelays {
        ValidatedPodDelays::read(&object()).unwrap()
    }

    #[test]
    fn masqueraded_requests_carry_the_round_trip() {
        let services = services(&[2, 3], |_| {});
        let intents = task().intents(&pods(), &services, |_| true);
        for ((_, intent), expected) in intents.iter().zip(["70ms", "2ms", "2ms"]) {
            let path = intent.row().paths.last().unwrap();
            let selectors = Vec::from_iter(path.selectors.iter().map(ToString::to_string));
            assert_eq!(
                selectors,
                ["0.0.0.0/0 tcp:dport=31000", "192.0.2.7/32 tcp:dport=80"]
            );
            assert_eq!(path.impairment.to_string(), expected);
        }
        assert_eq!(
            task().check_services(&pods(), &services, |_| true).0,
            [""; 0]
        );
    }

    #[test]
    fn service_that_cannot_be_delayed_is_named_unless_it_is_unused() {
        let cases: [(&[u8], Change, &str); 5] = [
            (&[1, 2], |_| {}, "different distances"),
            (&[2, 99], |_| {}, "different distances"),
            (
                &[2],
                |it| it["spec"]["externalTrafficPolicy"] = "Local".into(),
                "Local",
            ),
            (
                &[2],
                |it| it["spec"]["ports"][0]["nodePort"] = 443.into(),
                "outside",
            ),
            (
                &[2],
                |it| it["status"]["loadBalancer"]["ingress"][0] = json!({}),
                "fixed",
            ),
        ];
        for (backends, change, why) in cases {
            let (missed, _) = task().check_services(&pods(), &services(backends, change), |_| true);
            assert!(
                missed[0].contains("service `web`") && missed[0].contains(why),
                "{missed:?}"
            );

            let unused = services(backends, |service| {
                change(service);
                service["metadata"]["annotations"] = json!({"longhaul.dev/unused": "true"});
            });
            assert_eq!(task().check_services(&pods(), &unused, |_| true).0, [""; 0]);
        }
    }

    #[test]
    fn proof_needs_handshakes_that_reach_delayed_backends() {
        let sticky: Change = |it| it["spec"]["sessionAffinity"] = "ClientIP".into();
        let even: Change = |_| {};
        for (backends, change, expected) in [
            (&[2, 3][..], sticky, Some(70)),
            (&[1, 2], even, Some(70)),
            (&[1, 2], sticky, None),
            (&[2, 98, 99], even, None),
        ] {
            let services = services(backends, change);
            let (_, proof) = task().check_services(&pods(), &services, |pod| pod.name == "a");
            assert_eq!(proof.as_ref().map(|it| it.round_trip.as_millis()), expected);

            if let Some(proof) = proof {
                assert_eq!(proof.failure(Some(proof.round_trip)), None);
                assert!(proof.failure(Some(proof.round_trip / 2)).is_some());
            }
        }
    }
}
