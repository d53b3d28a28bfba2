//! The ports and hosts that a fault names, each of which must meet traffic. Performs no I/O.

use std::collections::BTreeMap;

use ipnet::IpNet;

use longhaul_network::intended::{ActiveFault, FaultCommand, PacketClass};
use longhaul_shaping::{PacketSelector, ProtocolPorts};

/// The name by which the user has stated each address.
pub type HostNames = BTreeMap<IpNet, String>;

/// The services of each server that has met no traffic yet, by its description.
#[derive(Debug, Default)]
pub(super) struct IdleServers(BTreeMap<String, Vec<ProtocolPorts>>);

impl IdleServers {
    /// Returns the servers that one command names and that are counted, if there are several.
    /// TCP and UDP make one server, and so do all addresses of a name.
    pub(super) fn new(faults: &[&ActiveFault], names: &HostNames) -> Self {
        let mut servers: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for fault in faults {
            for service in fault.only.iter().filter(|it| is_counted(fault, **it)) {
                if let Some(server) = describe(*service, names) {
                    servers.entry(server).or_default().push(*service);
                }
            }
        }
        if servers.len() < 2 {
            return Self::default();
        }
        Self(servers)
    }

    pub(super) fn list(&self) -> Vec<String> {
        self.0.keys().cloned().collect()
    }

    pub(super) fn note_packets(&mut self, packets: PacketClass) {
        self.remove(|service| packets.belongs_to(service));
    }

    pub(super) fn note_rejected(&mut self, server: PacketSelector) {
        self.remove(|service| {
            let overlaps =
                |host: IpNet| host.contains(&server.prefix) || server.prefix.contains(&host);
            service.host().is_none_or(overlaps)
                && service.on_any_host().intersection(server.service).is_some()
        });
    }

    fn remove(&mut self, is_used: impl Fn(ProtocolPorts) -> bool) {
        self.0
            .retain(|_, services| !services.iter().copied().any(&is_used));
    }
}

fn is_counted(fault: &ActiveFault, service: ProtocolPorts) -> bool {
    fault.command == FaultCommand::Reject
        || fault.paths.values().any(|path| path.tells_apart(service))
}

fn describe(service: ProtocolPorts, names: &HostNames) -> Option<String> {
    let ProtocolPorts::Port(_, range) = service else {
        return None;
    };
    let ports = match (range.first(), range.last()) {
        _ if range.is_full() => None,
        (first, last) if first == last => Some(format!("port {first}")),
        (first, last) => Some(format!("ports {first}-{last}")),
    };
    let host = service.host().map(|host| {
        let name = names.get(&host).cloned();
        name.unwrap_or_else(|| host.to_string())
    });
    match (ports, host) {
        (Some(ports), Some(host)) => Some(format!("{ports} of {host}")),
        (ports, host) => ports.or(host),
    }
}
