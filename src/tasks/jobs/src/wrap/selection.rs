//! [`ServerSelection`]: the servers that are behind the impaired network.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use ipnet::IpNet;

use longhaul_core::name_lookup;
use longhaul_network::intended::{PortFilter, ServerFilter, TrafficSelector};
use longhaul_shaping::{PacketSelector, PortRange, Protocol, ProtocolPorts};
use longhaul_tc::line::loopback::ServerAddress;
use longhaul_testbed::TestbedError;

/// The default selects all servers.
#[derive(Debug, Clone, Default)]
pub struct ServerSelection {
    pub(super) only: Vec<ResolvedSelector>,
    pub(super) except: Vec<ResolvedSelector>,
}

#[derive(Debug, Clone)]
pub(super) struct ResolvedSelector {
    pub(super) stated: TrafficSelector,
    pub(super) networks: Vec<IpNet>,
}

impl ResolvedSelector {
    fn new(stated: &TrafficSelector) -> Result<Self, TestbedError> {
        let networks = match stated.host.as_deref() {
            None => vec![
                IpNet::V4(ipnet::Ipv4Net::default()),
                IpNet::V6(ipnet::Ipv6Net::default()),
            ],
            Some(host) => networks(host)?,
        };
        tracing::debug!("`{stated}` selects servers in {networks:?}");
        Ok(Self {
            stated: stated.clone(),
            networks,
        })
    }

    fn packets(&self) -> impl Iterator<Item = PacketSelector> {
        self.networks.iter().flat_map(|prefix| {
            self.stated.services.iter().map(|service| PacketSelector {
                prefix: *prefix,
                service: *service,
            })
        })
    }

    fn matches(&self, server: ServerAddress) -> bool {
        self.networks
            .iter()
            .any(|network| network.contains(&server.host))
            && self
                .stated
                .services
                .iter()
                .any(|own| own.covers(&service_of(server)))
    }
}

/// Looks up the addresses of a name, address or prefix.
pub(super) fn networks(host: &str) -> Result<Vec<IpNet>, TestbedError> {
    // Many clients try both addresses, whatever `/etc/hosts` says.
    if host == "localhost" {
        return Ok(vec![
            IpAddr::V4(Ipv4Addr::LOCALHOST).into(),
            IpAddr::V6(Ipv6Addr::LOCALHOST).into(),
        ]);
    }
    if let Ok(network) = host.parse::<IpNet>() {
        return Ok(vec![network.trunc()]);
    }
    let addresses = name_lookup::addresses(host.trim_matches(['[', ']'])).map_err(|error| {
        format!("cannot find the host `{host}`: {error}; give its address, or a port such as 5432")
    })?;
    Ok(addresses.into_iter().map(IpNet::from).collect())
}

/// Returns the services that a value of `--only` or `--except` names, with the addresses of its
/// host.
pub fn named_services(selector: &TrafficSelector) -> Result<Vec<ProtocolPorts>, TestbedError> {
    let Some(host) = &selector.host else {
        return Ok(selector.services.clone());
    };

    let mut services = Vec::new();
    for network in networks(host)? {
        services.extend(
            selector
                .services
                .iter()
                .flat_map(|own| own.on_host(network)),
        );
    }
    tracing::debug!("`{selector}` selects {services:?}");
    Ok(services)
}

/// Like [`service_of`], but on the server's host.
pub(super) fn exact_service_of(server: ServerAddress) -> ProtocolPorts {
    let service = service_of(server);
    service
        .on_host(server.host.into())
        .next()
        .unwrap_or(service)
}

/// Returns the port of a server. Packets without one count as ICMP.
pub(super) fn service_of(server: ServerAddress) -> ProtocolPorts {
    server
        .port
        .and_then(|(transport, port)| {
            PortRange::new(port, port).map(|range| ProtocolPorts::Port(transport, range))
        })
        .unwrap_or(ProtocolPorts::Protocol(Protocol::Icmp))
}

impl ServerSelection {
    /// Looks up the names of hosts.
    pub fn resolve(
        only: &[TrafficSelector],
        except: &[TrafficSelector],
    ) -> Result<Self, TestbedError> {
        Ok(Self {
            only: only
                .iter()
                .map(ResolvedSelector::new)
                .collect::<Result<_, _>>()?,
            except: except
                .iter()
                .map(ResolvedSelector::new)
                .collect::<Result<_, _>>()?,
        })
    }

    pub(super) fn is_everything(&self) -> bool {
        self.only.is_empty() && self.except.is_empty()
    }

    pub(super) fn filter(&self) -> ServerFilter {
        let mut filter = ServerFilter::from_ports(&PortFilter::default());
        if !self.only.is_empty() {
            filter.only = self
                .only
                .iter()
                .flat_map(ResolvedSelector::packets)
                .collect();
        }
        filter.except = self
            .except
            .iter()
            .flat_map(ResolvedSelector::packets)
            .collect();
        filter
    }

    pub(super) fn selects(&self, server: ServerAddress) -> bool {
        (self.only.is_empty() || self.only.iter().any(|selector| selector.matches(server)))
            && !self.except.iter().any(|selector| selector.matches(server))
    }

    /// Returns the options, such as `--only 5432`, that match none of the `servers`.
    pub(super) fn unused(&self, servers: &[ServerAddress]) -> Vec<String> {
        let mut unused = Vec::new();
        for (option, selectors) in [("--only", &self.only), ("--except", &self.except)] {
            // A server that is spared does not use the option that would select it.
            let is_only = option == "--only";
            let candidates = servers.iter().filter(|it| !is_only || self.selects(**it));
            for selector in selectors {
                if !candidates.clone().any(|server| selector.matches(*server)) {
                    unused.push(format!("{option} {}", selector.stated));
                }
            }
        }
        unused
    }
}
