//! Holds the data of TCP connections while their path hangs. Performs no I/O.
//!
//! A held segment counts as lost, and as captured again when it is released. Its retransmissions
//! are dropped. A sender that has backed off therefore need not send anything for it to arrive.

use std::collections::BTreeMap;
use std::mem::take;
use std::net::SocketAddr;

use longhaul_shaping::{HeldData, ProtocolPorts};

use super::{ArrivingPacket, PacketScheduler, SchedulablePacket};
use crate::frame_parser::{Flow, Ports};
use crate::monotonic_time::MonotonicTime;
use crate::path_table::PathIndex;
use crate::tcp_segment::{Sequence, TcpSegment};
use crate::tls_handshake::ServerHandshake;

/// The number of connections that have a record. The data of further ones is only dropped.
const MAX_CONNECTIONS: usize = 1 << 16;

/// The lowest port that Linux gives to a client by default.
const FIRST_CLIENT_PORT: u16 = 32_768;

/// The connections on hanging paths, by sender and receiver.
pub(super) type HangingConnections<T> = BTreeMap<[SocketAddr; 2], HangingConnection<T>>;

#[derive(Debug)]
pub(super) struct HangingConnection<T> {
    flow: Flow,
    hang: HeldData,
    is_client: bool,
    handshake: ServerHandshake,
    held: Vec<ArrivingPacket<T>>,
    /// The start and the end of the held data.
    range: Option<(Sequence, Sequence)>,
}

enum Decision {
    Pass,
    Hold,
    Drop,
}

impl<T> HangingConnection<T> {
    fn decide(&mut self, segment: &TcpSegment<'_>) -> Decision {
        let is_spared = self.is_client && self.hang == HeldData::OfServers;
        let (start, end) = self.range.unzip();
        let is_first = start.is_none_or(|start| segment.start.since(start).is_none());
        if is_spared || segment.opens() || is_first && self.handshake.includes(segment) {
            Decision::Pass
        } else if end.and_then(|end| end.since(segment.end())).is_some() {
            Decision::Drop
        } else {
            self.range = Some((start.unwrap_or(segment.start), segment.end()));
            Decision::Hold
        }
    }
}

/// Guesses the role of a sender whose connection was open before the hang, from the `service` of
/// its path. If this is `false` for both ends, the data of both is held.
fn is_client(ports: Ports, service: ProtocolPorts) -> bool {
    let is_named = |port| matches!(service, ProtocolPorts::Port(_, range) if range.contains(port));
    match (is_named(ports.source), is_named(ports.destination)) {
        (false, true) => true,
        (true, false) => false,
        _ => ports.source >= FIRST_CLIENT_PORT && ports.destination < FIRST_CLIENT_PORT,
    }
}

impl<T: SchedulablePacket> PacketScheduler<T> {
    /// Returns the packet unless its `path` holds or drops it.
    pub(super) fn pass_hang(
        &mut self,
        packet: ArrivingPacket<T>,
        path: PathIndex,
        hang: HeldData,
    ) -> Option<ArrivingPacket<T>> {
        let Some((flow, segment)) = (packet.flow.filter(|flow| flow.segment.is_some()))
            .zip(packet.packet.tcp_segment(self.framing.link_layer))
        else {
            return Some(packet);
        };
        let receiver = flow.original_destination.unwrap_or(flow.destination);
        let key = [
            SocketAddr::new(flow.source, segment.ports.source),
            SocketAddr::new(receiver, segment.ports.destination),
        ];
        if (segment.opens() || segment.resets())
            && let Some(ended) = self.hanging.remove(&key)
        {
            self.bytes -= ended.held.iter().map(|held| held.size).sum::<usize>();
        }
        if segment.resets() || !segment.opens() && segment.end() == segment.start {
            return Some(packet);
        }

        let mut connection = self
            .hanging
            .remove(&key)
            .unwrap_or_else(|| HangingConnection {
                flow,
                hang,
                is_client: if segment.opens() {
                    !segment.acknowledges()
                } else {
                    is_client(segment.ports, self.paths.selector(path).service)
                },
                handshake: ServerHandshake::default(),
                held: Vec::new(),
                range: None,
            });
        let is_recorded = self.hanging.len() < MAX_CONNECTIONS;
        let has_room = self.bytes + self.bytes_on_links + packet.size <= self.memory_limit / 2;
        let passed = match connection.decide(&segment) {
            Decision::Pass => Some(packet),
            Decision::Hold if is_recorded && has_room => {
                self.bytes += packet.size;
                connection.held.push(packet);
                None
            }
            Decision::Hold | Decision::Drop => None,
        };
        if is_recorded {
            self.hanging.insert(key, connection);
        }
        self.counts.lost += u64::from(passed.is_none());
        passed
    }

    /// Sends the held data of each connection whose path has another kind of hang, or none.
    pub(super) fn release_hanging(&mut self, now: MonotonicTime) {
        for (key, connection) in take(&mut self.hanging) {
            let path = self.paths.lookup(&connection.flow);
            if path.and_then(|path| self.paths.impairment(path).hang) == Some(connection.hang) {
                self.hanging.insert(key, connection);
                continue;
            }
            for packet in connection.held {
                self.bytes -= packet.size;
                self.counts.captured += 1;
                self.enter_path(now, packet, path);
            }
        }
    }
}

#[cfg(test)]
mod tests;
