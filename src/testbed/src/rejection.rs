//! Makes a node refuse TCP connections, or lose the packets of those that are open.
//!
//! Each rejection is an nftables table in the server's node, which answers the first segment of a
//! connection with a reset. That segment and the reset take the emulated paths like any packet.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::num::NonZeroU16;
use std::{fmt, fs, io};

use serde::{Deserialize, Serialize};

use crate::TestbedError;
use crate::network_namespace::own_addresses;
use longhaul_core::topology::NodeName;
use longhaul_shaping::TransportProtocol;
use longhaul_tc::nftables::{Hook, Rule, Table, TableEdit, TableLifetime};
use longhaul_tc::tcp_sockets::{TcpSocket, TcpSockets};

const INPUT: &str = "input";
const OUTPUT: &str = "output";
/// The counter of the attempts to connect that a table has refused.
pub(crate) const REFUSED: &str = "refused";

/// The arguments of `longhaul reject`.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct RejectRequest {
    /// The server, as `NODE` or `NODE:PORT`.
    pub server: String,
    pub client: Option<String>,
    pub drops_open: bool,
    pub is_cleared: bool,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct RejectOutcome {
    pub rule: RejectRule,
    /// The number of open connections that were affected.
    pub connections: usize,
}

/// The TCP connections that a node refuses.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RejectRule {
    pub node: NodeName,
    /// The node's port; `None` for all.
    pub port: Option<u16>,
    /// The client's node; `None` for all others.
    pub from: Option<NodeName>,
    /// True if the connections that were open lose their packets, while new ones work.
    #[serde(
        default,
        rename = "drop_open",
        skip_serializing_if = "std::ops::Not::not"
    )]
    pub drops_open: bool,
}

#[derive(Debug, thiserror::Error)]
pub enum RejectError {
    #[error(transparent)]
    Testbed(#[from] TestbedError),
    #[error("invalid port `{0}`; expected a number from 1 to 65535")]
    Port(String),
    #[error("connections within `{0}` cannot be rejected; choose another node with --client")]
    SameNode(NodeName),
    #[error("the firewall of this machine is never changed; name a container as the server")]
    Machine,
    #[error(
        "`reject` cannot reach the connections of `wrap`; use `longhaul partition`, or run the server in a lab"
    )]
    Wrapped,
    #[error(
        "{0} are not being rejected by a command with these arguments; repeat its port, --client \
         and --drop-open, as `longhaul status` lists them"
    )]
    NotInForce(RejectRule),
    #[error("the rejection of {0} ended early, as a program has flushed the node's firewall")]
    Flushed(RejectRule),
    #[error(
        "cannot change the node's firewall: {0}; this needs a kernel with nf_tables and \
         nft_reject_inet"
    )]
    Firewall(io::Error),
    #[error(
        "cannot reset the open connections: {0}; this needs a kernel with CONFIG_INET_DIAG_DESTROY"
    )]
    Reset(io::Error),
}

impl From<RejectError> for TestbedError {
    fn from(error: RejectError) -> Self {
        match error {
            RejectError::Testbed(error) => error,
            other => other.to_string().into(),
        }
    }
}

impl RejectRequest {
    /// Returns the server's node and port.
    pub fn split_server(&self) -> Result<(&str, Option<u16>), RejectError> {
        let Some((node, port)) = self.server.rsplit_once(':') else {
            return Ok((&self.server, None));
        };
        let number: NonZeroU16 = port
            .parse()
            .map_err(|_| RejectError::Port(port.to_owned()))?;
        Ok((node, Some(number.get())))
    }
}

impl fmt::Display for RejectRule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.drops_open {
            f.write_str("old ")?;
        }
        write!(f, "connections to {}", self.node)?;
        if let Some(port) = self.port {
            write!(f, ":{port}")?;
        }
        if let Some(from) = &self.from {
            write!(f, " from {from}")?;
        }
        Ok(())
    }
}

/// The clients to which a rejection is limited.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RejectedClients {
    pub addresses: BTreeSet<IpAddr>,
    /// The client's MAC address, which also covers the addresses that it adds later.
    pub hardware: Option<[u8; 6]>,
}

impl RejectRule {
    /// Puts the rule into force in the calling thread's network namespace, which `table` is in.
    /// Returns the number of open connections that it affects.
    pub fn enforce(
        &self,
        table: &Table,
        lifetime: TableLifetime,
        clients: Option<&RejectedClients>,
    ) -> Result<usize, RejectError> {
        let sockets = TcpSockets::open().map_err(RejectError::Reset)?;
        let is_selected = self
            .selector(&sockets, clients)
            .map_err(RejectError::Reset)?;
        let mut edits = vec![
            TableEdit::AddTable(lifetime),
            TableEdit::AddChain(INPUT, Some(Hook::Input)),
        ];
        let tcp = || Rule::default().transport(TransportProtocol::Tcp);
        if self.drops_open {
            let mut open = sockets.connections().map_err(RejectError::Reset)?;
            open.retain(is_selected);
            edits.push(TableEdit::AddChain(OUTPUT, Some(Hook::Output)));
            for TcpSocket { local, peer, .. } in &open {
                for (chain, from, to) in [(INPUT, peer, local), (OUTPUT, local, peer)] {
                    let rule = tcp()
                        .source_port(from.port())
                        .destination_port(to.port())
                        .source(from.ip())
                        .destination(to.ip());
                    edits.push(TableEdit::AddRule(chain, rule.discard()));
                }
            }
            table.commit(&edits).map_err(RejectError::Firewall)?;
            return Ok(open.len());
        }
        let mut rule = tcp().ethernet().opening();
        if let Some(port) = self.port {
            rule = rule.destination_port(port);
        }
        let rules = match clients {
            None => vec![rule],
            Some(RejectedClients {
                hardware: Some(address),
                ..
            }) => vec![rule.hardware_source(*address)],
            Some(clients) => clients
                .addresses
                .iter()
                .map(|address| rule.clone().source(*address))
                .collect(),
        };
        edits.push(TableEdit::DeleteRules);
        let mut counting = edits.clone();
        counting.push(TableEdit::AddCounter(REFUSED.to_owned()));
        for rule in rules {
            counting.push(TableEdit::AddRule(
                INPUT,
                rule.clone().count(REFUSED).reset(),
            ));
            edits.push(TableEdit::AddRule(INPUT, rule.reset()));
        }
        // A kernel without named counters still rejects. The fault's record then says so.
        table
            .commit(&counting)
            .or_else(|_| table.commit(&edits))
            .map_err(RejectError::Firewall)?;
        sockets.reset(is_selected).or_else(|error| {
            table
                .commit(&[TableEdit::DeleteTable])
                .map_err(RejectError::Firewall)?;
            Err(RejectError::Reset(error))
        })
    }

    fn selector(
        &self,
        sockets: &TcpSockets,
        clients: Option<&RejectedClients>,
    ) -> io::Result<impl Fn(&TcpSocket) -> bool> {
        let listening = sockets.listening_ports()?;
        let ephemeral = ephemeral_ports()?;
        let own = own_addresses()?;
        Ok(move |socket: &TcpSocket| {
            let port = socket.local.port();
            let peer = socket.peer.ip();
            let is_served = match self.port {
                Some(rejected) => port == rejected,
                // The kernel does not tell which end has opened a connection.
                None => listening.contains(&port) || !ephemeral.contains(&port),
            };
            let is_local = peer.is_loopback() || own.contains(&peer);
            is_served
                && !is_local
                && clients.is_none_or(|clients| clients.addresses.contains(&peer))
        })
    }
}

/// Returns the ports that the kernel gives to outgoing connections.
fn ephemeral_ports() -> io::Result<std::ops::RangeInclusive<u16>> {
    let text = fs::read_to_string("/proc/sys/net/ipv4/ip_local_port_range")?;
    let mut ports = text.split_whitespace().filter_map(|port| port.parse().ok());
    let (first, last) = ports
        .next()
        .zip(ports.next())
        .ok_or(io::ErrorKind::InvalidData)?;
    Ok(first..=last)
}
