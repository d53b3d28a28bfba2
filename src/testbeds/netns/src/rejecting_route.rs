//! A default route for a node without outside access. Programs such as WebRTC find their own
//! address by connecting a UDP socket to a public one, which needs a route but sends nothing.

use std::os::fd::OwnedFd;

use netlink_packet_route::rule::{RuleAction, RuleAttribute, RuleMessage};
use netlink_packet_route::{AddressFamily, IpProtocol, RouteNetlinkMessage};

use super::addressing::LAB_NETWORK;
use super::gateway;
use longhaul_shaping::IpFamily;
use longhaul_tc::netlink::{Connection, Request};
use longhaul_tc::nftables::{
    Hook, PacketField, Rule, Table, TableEdit, TableFamily, TableLifetime,
};
use longhaul_testbed::TestbedError;
use longhaul_testbed::error::system;
use longhaul_testbed::network_namespace::run_in;

const LOOPBACK: u32 = 1;

/// Adds the route, on which sending fails at once. `connection` belongs to `network`.
pub(super) fn add(network: &OwnedFd, connection: &mut Connection) -> Result<(), TestbedError> {
    let destination = PacketField::Destination(IpFamily::V4);
    let outbound = Rule::default()
        .unless(PacketField::OutputInterface, &LOOPBACK.to_ne_bytes())
        .unless(destination, &LAB_NETWORK)
        // Local programs discover each other in these multicast ranges.
        .unless(destination, &[224])
        .unless(destination, &[239]);
    let edits = [
        TableEdit::AddTable(TableLifetime::WithNamespace),
        TableEdit::AddChain("out", Some(Hook::Output)),
        TableEdit::AddRule("out", outbound.discard()),
    ];
    run_in(network, || {
        Table::open(TableFamily::Ipv4, "longhaul-offline")?.commit(&edits)
    })
    .map_err(system("cannot block packets to other hosts"))?;
    // TCP would send a dropped packet again, so it must not find the route at all.
    let other_routes = vec![
        RuleAttribute::Priority(1),
        RuleAttribute::Table(libc::RT_TABLE_MAIN.into()),
        RuleAttribute::SuppressPrefixLen(0),
    ];
    connection.execute_one(routing_rule(RuleAction::ToTable, other_routes))?;
    let tcp = vec![
        RuleAttribute::Priority(2),
        RuleAttribute::IpProtocol(IpProtocol::Tcp),
    ];
    connection.execute_one(routing_rule(RuleAction::Unreachable, tcp))?;
    Ok(connection.execute_one(gateway::default_route(gateway::ADDRESS))?)
}

fn routing_rule(action: RuleAction, attributes: Vec<RuleAttribute>) -> Request {
    let mut message = RuleMessage::default();
    message.header.family = AddressFamily::Inet;
    message.header.action = action;
    message.attributes = attributes;
    Request::create(
        RouteNetlinkMessage::NewRule(message),
        "add a routing rule".to_owned(),
    )
}
