//! [`IncomingPath`]: a path that its receiver impairs, because the sender has no agent.

use ipnet::IpNet;
use serde::{Deserialize, Serialize};

use super::{PacketSelector, PortRange, PortSide, ProtocolPorts, Row, TransportProtocol};

const DNS_PORT: u16 = 53;

/// The path to a container from the machine that runs it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct IncomingPath {
    /// The addresses of the machine.
    pub senders: Vec<IpNet>,
    /// The address by which `row` selects this container.
    pub receiver: IpNet,
    /// The machine's whole row, which is stored nowhere else.
    pub row: Row,
}

impl IncomingPath {
    /// Returns a selector of `ports` for each address of the machine.
    pub(super) fn selectors(&self, ports: ProtocolPorts) -> impl Iterator<Item = PacketSelector> {
        self.senders.iter().map(move |&prefix| {
            PacketSelector {
                prefix,
                service: ports,
            }
            .canonical()
        })
    }

    /// Returns the selectors of DNS queries to the machine, or of their answers. Podman resolves
    /// the names of containers there, which must work while the machine is cut off.
    pub(super) fn name_lookups(&self, server: PortSide) -> impl Iterator<Item = PacketSelector> {
        PortRange::one_sided(DNS_PORT, server)
            .into_iter()
            .flat_map(|port| self.selectors(ProtocolPorts::Port(TransportProtocol::Udp, port)))
    }
}
