//! Resets connections whose other socket is out of reach.
//!
//! Aborting a socket gives its program `ECONNABORTED`, which many clients do not retry. Only a
//! reset with the right sequence number gives `ECONNRESET`. A socket reveals its numbers when it
//! acknowledges a segment outside its window (RFC 9293, section 3.10.7.4).

use std::collections::BTreeSet;
use std::io;
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4};
use std::thread::sleep;
use std::time::{Duration, Instant};

use super::{LOOPBACK_INDEX, TCP, TcpSocket, TcpSockets};
use crate::held_packet::{checksum, send_raw};
use crate::netlink::raw_socket::field;
use crate::nftables::{
    Hook, PacketField, PacketLog, Rule, Table, TableEdit, TableFamily, TableLifetime,
};
use longhaul_line::loopback::LoopbackSender;

const RST: u8 = 0x04;
const ACK: u8 = 0x10;
const IP_HEADER: u8 = 20;
const TCP_HEADER: u8 = 20;

/// Number of connections that are reset together, whose rules fit into one netlink batch.
const BATCH: usize = 64;
/// Time for which a socket may be too busy to answer.
const TIMEOUT: Duration = Duration::from_millis(200);
const POLL_INTERVAL: Duration = Duration::from_millis(1);

/// The local and the remote end of a connection.
type Ends = (SocketAddrV4, SocketAddrV4);

impl TcpSockets {
    /// Resets both ends of these connections, as a router between them could, and returns the
    /// number of those that have ended. Only IPv4 is supported. The calling thread must be in the
    /// sockets' network namespace, whose loopback interface must accept all source addresses.
    pub fn forge_resets(&self, sockets: &[TcpSocket]) -> io::Result<usize> {
        let connections: Vec<Ends> = sockets.iter().filter_map(ipv4_ends).collect();
        if connections.is_empty() {
            return Ok(0);
        }
        let loopback = LoopbackSender::open().map_err(io::Error::other)?;
        let log = PacketLog::open_up_to((IP_HEADER + TCP_HEADER).into())?;
        let name = format!("longhaul-reset-{}", std::process::id());
        let table = Table::open(TableFamily::Inet, &name)?;
        table.commit(&[
            TableEdit::AddTable(TableLifetime::WithSocket),
            TableEdit::AddChain("in", Some(Hook::Input)),
            TableEdit::AddChain("out", Some(Hook::Output)),
        ])?;

        let mut ended = 0;
        for batch in connections.chunks(BATCH) {
            table.commit(&isolating_rules(batch, log.group()))?;
            ended += self.reset_isolated(batch, &log, &loopback)?;
        }
        Ok(ended)
    }

    fn reset_isolated(
        &self,
        connections: &[Ends],
        log: &PacketLog,
        loopback: &LoopbackSender,
    ) -> io::Result<usize> {
        let mut open: BTreeSet<Ends> = connections.iter().copied().collect();
        let mut uninformed = open.clone();
        let deadline = Instant::now() + TIMEOUT;
        loop {
            // The kernel limits the rate of its answers only to segments without data.
            for &(local, peer) in &open {
                loopback.send_ipv4(&segment(peer, local, 0, ACK, &[0]))?;
            }

            let logged = log.take(usize::MAX)?;
            for ((local, peer), [sent, expected]) in
                logged.iter().filter_map(|own| parse(&own.bytes))
            {
                if uninformed.remove(&(local, peer)) {
                    send_raw(&segment(local, peer, sent, RST, &[]), (*peer.ip()).into())?;
                }
                loopback.send_ipv4(&segment(peer, local, expected, RST, &[]))?;
            }

            let left: BTreeSet<Ends> = self.connections()?.iter().filter_map(ipv4_ends).collect();
            open.retain(|ends| left.contains(ends));
            if open.is_empty() || Instant::now() > deadline {
                return Ok(connections.len() - open.len());
            }
            sleep(POLL_INTERVAL);
        }
    }
}

fn ipv4_ends(socket: &TcpSocket) -> Option<Ends> {
    match (socket.local, socket.peer) {
        (SocketAddr::V4(local), SocketAddr::V4(peer)) => Some((local, peer)),
        _ => None,
    }
}

/// Returns rules that freeze the sequence numbers of these connections, and log what they send.
fn isolating_rules(connections: &[Ends], group: u16) -> Vec<TableEdit> {
    let mut edits = vec![TableEdit::DeleteRules];
    for &(local, peer) in connections {
        let received = Rule::default()
            .connection(peer.into(), local.into())
            .unless(PacketField::InputInterface, &LOOPBACK_INDEX.to_ne_bytes());
        let sent = Rule::default()
            .connection(local.into(), peer.into())
            .not_resetting();
        edits.push(TableEdit::AddRule("in", received.discard()));
        edits.push(TableEdit::AddRule("out", sent.log(group).discard()));
    }
    edits
}

/// Returns the ends of a sent segment, with its sequence and acknowledgement numbers.
fn parse(packet: &[u8]) -> Option<(Ends, [u32; 2])> {
    let tcp = packet.get(usize::from(packet.first()? & 0x0f) * 4..)?;
    let end = |address, port| {
        let address = Ipv4Addr::from(field::<4>(packet, address)?);
        Some(SocketAddrV4::new(
            address,
            u16::from_be_bytes(field(tcp, port)?),
        ))
    };
    let numbers = [field(tcp, 4)?, field(tcp, 8)?].map(u32::from_be_bytes);
    Some(((end(12, 0)?, end(16, 2)?), numbers))
}

/// Builds an IP packet with a TCP segment.
fn segment(from: SocketAddrV4, to: SocketAddrV4, number: u32, flags: u8, data: &[u8]) -> Vec<u8> {
    let addresses = [from.ip().octets(), to.ip().octets()].concat();
    let mut tcp = [
        &from.port().to_be_bytes()[..],
        &to.port().to_be_bytes(),
        &number.to_be_bytes(),
        &[0, 0, 0, 0, TCP_HEADER << 2, flags, 0, 0, 0, 0, 0, 0],
        data,
    ]
    .concat();
    let length = TCP_HEADER + u8::try_from(data.len()).unwrap_or_default();
    let sum = checksum(&[&addresses[..], &[0, TCP, 0, length], &tcp].concat());
    tcp[16..18].copy_from_slice(&sum.to_be_bytes());

    let start = [0x45, 0, 0, IP_HEADER + length, 0, 0, 0x40, 0, 64, TCP, 0, 0];
    let mut ip = [&start[..], &addresses].concat();
    let sum = checksum(&ip);
    ip[10..12].copy_from_slice(&sum.to_be_bytes());
    [ip, tcp].concat()
}
