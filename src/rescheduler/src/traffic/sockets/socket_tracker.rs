//! Converts the cumulative counters of one pod's sockets into traffic increments per caller.
//! Performs no I/O.

use std::collections::{BTreeSet, HashMap};

use super::sock_diag::{SocketCounters, TcpSocket};
use super::traffic_history::{TrafficByServerAndCaller, TrafficTotals};

/// The mean payload size at or above which TCP segments count as full-sized. A call then spans
/// several segments in both directions, so counting segments overestimates the calls.
const FULL_SEGMENT_BYTES: u64 = 1_000;

#[derive(Debug, Default)]
struct TrackedSocket {
    counters: SocketCounters,
    /// Number of received segments, extended to 64 bits so that it does not wrap.
    segments_in: u64,
    segments_out: u64,
    /// Sequence number of the last `sock_diag` dump that listed the socket.
    dump: u64,
}

#[derive(Debug, Default)]
pub(super) struct SocketTracker {
    /// Every port that the pod has listened on.
    ports: BTreeSet<u16>,
    /// The open sockets that the pod has accepted, by socket cookie.
    entries: HashMap<u64, TrackedSocket>,
    dumps: u64,
}

impl SocketTracker {
    pub(super) fn listens_on(&self, port: u16) -> bool {
        self.ports.contains(&port)
    }

    pub(super) fn add_listeners(&mut self, sockets: &[TcpSocket]) {
        let listeners = sockets.iter().filter(|socket| socket.is_listening);
        self.ports.extend(listeners.map(|socket| socket.port));
    }

    /// Processes a `sock_diag` dump of all open sockets, and adds their new traffic to `flows`.
    pub(super) fn record_dump(
        &mut self,
        sockets: &[TcpSocket],
        flows: &mut TrafficByServerAndCaller,
    ) {
        self.dumps += 1;
        self.add_listeners(sockets);
        for socket in sockets {
            self.record(socket, flows);
        }
        // The close event of a socket may arrive after the first dump that lacks the socket, or may
        // be lost.
        self.entries.retain(|_, entry| self.dumps - entry.dump < 3);
    }

    pub(super) fn record_closed(
        &mut self,
        socket: &TcpSocket,
        flows: &mut TrafficByServerAndCaller,
    ) {
        self.record(socket, flows);
        self.entries.remove(&socket.cookie);
    }

    fn record(&mut self, socket: &TcpSocket, flows: &mut TrafficByServerAndCaller) {
        // A connection that is redirected to the pod's own sidecar has a local loopback address.
        let is_internal = socket.local.is_loopback()
            || socket.peer.is_loopback()
            || socket.peer.is_unspecified()
            || socket.peer == socket.local;
        if socket.is_listening || is_internal || !self.listens_on(socket.port) {
            return;
        }
        let is_new = !self.entries.contains_key(&socket.cookie);
        let entry = self.entries.entry(socket.cookie).or_default();
        let before = entry.counters;
        let after = socket.counters;
        let calls_before = entry.segments_in.min(entry.segments_out);
        let segments_in = increment(before.segments_in, after.segments_in);
        let segments_out = increment(before.segments_out, after.segments_out);
        entry.segments_in += segments_in;
        entry.segments_out += segments_out;
        entry.counters = after;
        entry.dump = self.dumps;

        let request = after.bytes_in.saturating_sub(before.bytes_in);
        let response = after.bytes_out.saturating_sub(before.bytes_out);
        let calls = entry.segments_in.min(entry.segments_out) - calls_before;
        let is_bulk = request >= segments_in * FULL_SEGMENT_BYTES
            && response >= segments_out * FULL_SEGMENT_BYTES;
        let amounts = TrafficTotals {
            request,
            response,
            calls,
            uncertain_calls: if is_bulk { calls } else { 0 },
            connections: is_new.into(),
        };
        flows.add((socket.local, socket.port).into(), socket.peer, amounts);
    }
}

/// Returns the increase of a wrapping counter. Retransmissions can make the counter decrease
/// slightly.
fn increment(before: u32, after: u32) -> u64 {
    u64::try_from(after.wrapping_sub(before).cast_signed()).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    const SERVER: [u8; 4] = [10, 0, 0, 1];
    const CLIENT: [u8; 4] = [10, 0, 0, 2];

    fn socket(cookie: u64, port: u16, calls: u32) -> TcpSocket {
        TcpSocket {
            cookie,
            local: SERVER.into(),
            port,
            peer: CLIENT.into(),
            is_listening: cookie == 0,
            counters: SocketCounters {
                bytes_in: u64::from(calls) * 200,
                bytes_out: u64::from(calls) * 5_000,
                segments_in: calls,
                segments_out: calls * 4,
            },
        }
    }

    #[test]
    fn call_seen_in_both_dump_and_close_event_is_counted_once() {
        let mut ledger = SocketTracker::default();
        let mut flows = TrafficByServerAndCaller::default();
        let outgoing = socket(9, 40_000, 1_000);
        ledger.record_dump(&[socket(1, 80, 10), socket(0, 80, 0), outgoing], &mut flows);
        ledger.record_dump(&[socket(1, 80, 30)], &mut flows);
        ledger.record_dump(&[], &mut flows);
        ledger.record_closed(&socket(1, 80, 35), &mut flows);
        ledger.record_closed(&socket(2, 80, 1), &mut flows);
        ledger.record_closed(&outgoing, &mut flows);
        let expected = TrafficTotals {
            request: 36 * 200,
            response: 36 * 5_000,
            calls: 36,
            uncertain_calls: 0,
            connections: 2,
        };
        assert_eq!(
            flows.get((SERVER, 80).into(), CLIENT.into()),
            Some(expected)
        );
        assert!(ledger.entries.is_empty());
    }

    #[test]
    fn handles_segment_counter_wraparound() {
        assert_eq!(increment(u32::MAX - 1, 3), 5);
        assert_eq!(increment(7, 6), 0);
    }
}
