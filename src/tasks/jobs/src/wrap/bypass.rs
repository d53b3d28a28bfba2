//! An unimpaired second link from the client to its router, for the hosts that are not selected.
//!
//! Routing rules choose the link for each connection. The client has another address there, so the
//! replies take the same link.

use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::os::fd::{AsFd, OwnedFd};

use ipnet::IpNet;
use netlink_packet_route::rule::{RuleAction, RuleAttribute, RuleMessage, RulePortRange};
use netlink_packet_route::{AddressFamily, IpProtocol, RouteNetlinkMessage};

use super::selection::ServerSelection;
use super::write_sysctls;
use longhaul_agent::lab_link::IPV4_NETWORK;
use longhaul_netns::addressing::LAB_NETWORK;
use longhaul_netns::enter_network;
use longhaul_netns::gateway::{default_route, no_masquerading};
use longhaul_netns::interface_setup::find;
use longhaul_netns::masquerade::masquerade;
use longhaul_shaping::{IpFamily, ProtocolPorts, TransportProtocol};
use longhaul_tc::line::loopback::ServerAddress;
use longhaul_tc::netlink::link::{self, VethEnd};
use longhaul_tc::netlink::{Connection, Request};
use longhaul_tc::nftables::{
    Hook, PacketField, Rule, SetEdit, Table, TableEdit, TableFamily, TableLifetime,
};
use longhaul_testbed::TestbedError;
use longhaul_testbed::error::system;

const INTERFACE: &str = "bypass";
const CLIENT_ADDRESS: Ipv4Addr = Ipv4Addr::new(LAB_NETWORK[0], LAB_NETWORK[1], 254, 1);
const ROUTER_ADDRESS: Ipv4Addr = Ipv4Addr::new(LAB_NETWORK[0], LAB_NETWORK[1], 254, 2);
const PREFIX_LENGTH: u8 = 30;
const ROUTING_TABLE: u8 = 100;
/// The highest port that a routing rule accepts.
const MAX_RULE_PORT: u16 = u16::MAX - 1;
const NFT_TABLE: &str = "longhaul-bypass";
const SERVERS: &str = "servers";
const MAX_SERVERS: u32 = 1 << 16;

pub(super) struct Bypass {
    /// Records destinations, as the bridge sees neither bypassed packets nor lost ones.
    table: Table,
}

impl Bypass {
    /// Builds the link, and leaves the calling thread in the client's network.
    pub(super) fn build(
        client: &OwnedFd,
        router: &OwnedFd,
        selection: &ServerSelection,
    ) -> Result<Self, TestbedError> {
        enter_network(router)?;
        let far = VethEnd {
            name: INTERFACE,
            namespace: Some(client.as_fd()),
        };
        Connection::open()?.execute_one(link::create_veth(VethEnd::here(INTERFACE), far, None))?;
        configure_end(ROUTER_ADDRESS)?;
        masquerade(
            NFT_TABLE,
            &CLIENT_ADDRESS.octets(),
            TableLifetime::WithNamespace,
        )
        .map_err(no_masquerading)?;
        enter_network(client)?;
        configure_end(CLIENT_ADDRESS)?;
        Connection::open()?.execute(&routing(selection))?;
        let table =
            record_destinations().map_err(system("cannot count the packets to other hosts"))?;
        Ok(Self { table })
    }

    /// Returns the other hosts' servers to which the client has sent packets, over either link.
    pub(super) fn servers(&self) -> Result<Vec<ServerAddress>, TestbedError> {
        let counts = self
            .table
            .counts(SERVERS)
            .map_err(system("cannot read the counts of packets"))?;
        Ok(counts
            .iter()
            .filter_map(|(key, _)| parse_key(key))
            // The kernel reports its multicast groups by itself.
            .filter(|server| server.port.is_some() || !server.host.is_multicast())
            .collect())
    }
}

fn configure_end(address: Ipv4Addr) -> Result<(), TestbedError> {
    write_sysctls(&[("conf/bypass/rp_filter", 0), ("conf/eth0/rp_filter", 0)])?;
    let mut connection = Connection::open()?;
    let end = find(&mut connection, INTERFACE)?;
    Ok(connection.execute(&[
        link::add_address(&end, address.into(), PREFIX_LENGTH),
        link::set_up(&end),
    ])?)
}

/// Returns the client's route and rules. Other hosts are reached only by IPv4.
fn routing(selection: &ServerSelection) -> Vec<Request> {
    let mut choices = vec![(
        IpNet::V4(IPV4_NETWORK),
        ProtocolPorts::All,
        libc::RT_TABLE_MAIN,
    )];
    for (selectors, table) in [
        (&selection.except, ROUTING_TABLE),
        (&selection.only, libc::RT_TABLE_MAIN),
    ] {
        for selector in selectors {
            for network in selector
                .networks
                .iter()
                .filter(|network| network.addr().is_ipv4())
            {
                choices.extend(
                    selector
                        .stated
                        .services
                        .iter()
                        .map(|service| (*network, *service, table)),
                );
            }
        }
    }
    if !selection.only.is_empty() {
        choices.push((IpNet::default(), ProtocolPorts::All, ROUTING_TABLE));
    }
    let mut route = default_route(ROUTER_ADDRESS);
    if let RouteNetlinkMessage::NewRoute(message) = &mut route.message {
        message.header.table = ROUTING_TABLE;
    }
    let mut requests = vec![route];
    for ((network, service, table), priority) in choices.into_iter().zip(1..) {
        requests.extend(routing_rule(network, service, table, priority));
    }
    requests
}

fn routing_rule(
    network: IpNet,
    service: ProtocolPorts,
    table: u8,
    priority: u32,
) -> Option<Request> {
    let mut message = RuleMessage::default();
    message.header.family = AddressFamily::Inet;
    message.header.action = RuleAction::ToTable;
    message.header.table = table;
    message.header.dst_len = network.prefix_len();
    message.attributes = vec![
        RuleAttribute::Priority(priority),
        RuleAttribute::Destination(network.addr()),
    ];
    let protocol = match service {
        ProtocolPorts::All => None,
        ProtocolPorts::Protocol(protocol) => Some(protocol.number(&network)),
        ProtocolPorts::Port(_, ports) if ports.first() > MAX_RULE_PORT => return None,
        ProtocolPorts::Port(transport, ports) => {
            let range = RulePortRange::new(ports.first(), ports.last().min(MAX_RULE_PORT));
            message
                .attributes
                .push(RuleAttribute::DestinationPortRange(range));
            Some(transport.number())
        }
    };
    message.attributes.extend(
        protocol
            .map(IpProtocol::from)
            .map(RuleAttribute::IpProtocol),
    );
    Some(Request::create(
        RouteNetlinkMessage::NewRule(message),
        format!("add a routing rule for {network} {service}"),
    ))
}

fn record_destinations() -> io::Result<Table> {
    const LOOPBACK_INDEX: u32 = 1;
    let key = vec![
        PacketField::Destination(IpFamily::V4),
        PacketField::Protocol,
        PacketField::DestinationPort,
    ];
    let rule = Rule::default()
        .unless(PacketField::OutputInterface, &LOOPBACK_INDEX.to_ne_bytes())
        .count_by(&key, SERVERS);
    let table = Table::open(TableFamily::Ipv4, NFT_TABLE)?;
    table.commit(&[
        TableEdit::AddTable(TableLifetime::WithNamespace),
        TableEdit::Set(
            SERVERS,
            SetEdit::CreateCounting {
                key,
                capacity: MAX_SERVERS,
            },
        ),
        TableEdit::AddChain("out", Some(Hook::Output)),
        TableEdit::AddRule("out", rule),
    ])?;
    Ok(table)
}

fn parse_key(key: &[u8]) -> Option<ServerAddress> {
    let port = u16::from_be_bytes(*key.get(8..)?.first_chunk()?);
    let transport = [TransportProtocol::Tcp, TransportProtocol::Udp]
        .into_iter()
        .find(|transport| transport.number() == key[4]);
    Some(ServerAddress {
        host: IpAddr::from(*key.first_chunk::<4>()?),
        port: transport.map(|transport| (transport, port)),
    })
}
