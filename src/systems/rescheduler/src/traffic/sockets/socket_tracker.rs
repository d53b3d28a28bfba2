//! Converts the cumulative counters of one pod's sockets into increments of its flows. Performs no
//! I/O.

use std::cmp::Reverse;
use std::collections::{BTreeSet, HashMap};
use std::time::Duration;

use super::report::TrafficTotals;
use super::sock_diag::{SocketCounters, SocketId, TcpSocket};
use super::traffic_history::{FlowKey, FlowTable};
use crate::statistics::{Moments, TimeHistogram};
use crate::traffic::CallSamples;

/// The number of a pod's sockets that are also read between dumps, for more response times.
const SAMPLED_SOCKETS: usize = 4;

/// The wait after which a caller that closes without a response is taken to have timed out.
const MIN_TIMEOUT: Duration = Duration::from_secs(1);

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
    /// The value of `segments_in` at the last sample of a response.
    sampled_at: u64,
    /// The calls and sent bytes whose mean size has not been sampled, as a response was
    /// outstanding.
    unsampled: [u64; 2],
    /// The calls since the last dump.
    recent_calls: u64,
    /// Whether the latest received and the latest sent segments were full-sized. A dump can fall
    /// between a request and its response, and then sees segments in only one direction.
    is_full_sized: [bool; 2],
}

impl TrackedSocket {
    /// Returns the time from the end of the last request to the end of its response, once for each
    /// request.
    fn take_response_time(
        &mut self,
        socket: &TcpSocket,
        is_answered: bool,
        is_closed: bool,
    ) -> Option<Duration> {
        let times = socket.times;
        if self.sampled_at == self.segments_in {
            return None;
        }
        if is_closed && (self.segments_out == 0 || times.since_sent > times.since_received) {
            return Some(times.since_received).filter(|wait| *wait >= MIN_TIMEOUT);
        }
        // TLS ends a connection with data that is no response.
        if !is_answered || (is_closed && self.segments_in > 1) {
            return None;
        }
        let time = times.since_received.checked_sub(times.since_sent)?;
        // A request that arrived in the same tick as the previous response is still open.
        if time.is_zero() && self.segments_in > self.segments_out {
            return None;
        }
        self.sampled_at = self.segments_in;
        Some(time)
    }
}

#[derive(Debug, Default)]
pub(super) struct SocketTracker {
    /// Every port that the pod has listened on.
    ports: BTreeSet<u16>,
    /// The open sockets, by socket cookie.
    entries: HashMap<u64, TrackedSocket>,
    dumps: u64,
    /// The number of accepted sockets in the last dump.
    pub(super) open_connections: usize,
    /// The accepted sockets with the most calls before the last dump.
    pub(super) busiest: Vec<SocketId>,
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
    pub(super) fn record_dump(&mut self, sockets: &[TcpSocket], flows: &mut FlowTable) {
        self.dumps += 1;
        self.add_listeners(sockets);
        let mut accepted = Vec::new();
        for socket in sockets {
            self.record(socket, false, flows);
            if self.listens_on(socket.port)
                && let Some(entry) = self.entries.get_mut(&socket.cookie)
            {
                accepted.push((std::mem::take(&mut entry.recent_calls), socket));
            }
        }
        self.open_connections = accepted.len();
        accepted.retain(|(calls, _)| *calls > 0);
        accepted.sort_unstable_by_key(|(calls, _)| Reverse(*calls));
        accepted.truncate(SAMPLED_SOCKETS);
        self.busiest = accepted.iter().map(|(_, socket)| socket.id).collect();
        // The close event of a socket may arrive after the first dump that lacks the socket, or may
        // be lost.
        self.entries.retain(|_, entry| self.dumps - entry.dump < 3);
    }

    pub(super) fn record_closed(&mut self, socket: &TcpSocket, flows: &mut FlowTable) {
        self.record(socket, true, flows);
        self.entries.remove(&socket.cookie);
    }

    pub(super) fn record(&mut self, socket: &TcpSocket, is_closed: bool, flows: &mut FlowTable) {
        // A connection that is redirected to the pod's own sidecar has a local loopback address.
        let is_internal = socket.local.is_loopback()
            || socket.peer.is_loopback()
            || socket.peer.is_unspecified()
            || socket.peer == socket.local;
        if socket.is_listening || is_internal {
            return;
        }
        let is_outgoing = !self.listens_on(socket.port);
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

        let received = after.bytes_in.saturating_sub(before.bytes_in);
        let sent = after.bytes_out.saturating_sub(before.bytes_out);
        let calls = entry.segments_in.min(entry.segments_out) - calls_before;
        entry.recent_calls += calls;
        let increments = [(received, segments_in), (sent, segments_out)];
        for (is_full_sized, (bytes, segments)) in entry.is_full_sized.iter_mut().zip(increments) {
            if segments > 0 {
                *is_full_sized = bytes >= segments * FULL_SEGMENT_BYTES;
            }
        }
        let is_bulk = entry.is_full_sized == [true; 2];

        let mut samples = CallSamples::default();
        let mut times = TimeHistogram::default();
        if let Some(time) = socket.times.round_trip {
            samples.round_trip_ms = Moments::repeated(time.as_secs_f64() * 1e3, calls as f64);
        }
        let (server, caller, request, response) = if is_outgoing {
            (
                (socket.peer, socket.peer_port),
                socket.local,
                sent,
                received,
            )
        } else {
            if let Some(time) = entry.take_response_time(socket, sent > 0, is_closed) {
                let ms = time.as_secs_f64() * 1e3;
                samples.response_ms = Moments::repeated(ms, 1.0);
                times.record(ms, 1);
            }
            entry.unsampled = [entry.unsampled[0] + calls, entry.unsampled[1] + sent];
            let is_answered = socket.times.since_sent <= socket.times.since_received;
            if is_answered && !entry.unsampled.contains(&0) {
                let [calls, bytes] = std::mem::take(&mut entry.unsampled);
                samples.add_responses(bytes as f64 / calls as f64, 1.0);
            }
            ((socket.local, socket.port), socket.peer, received, sent)
        };
        let totals = TrafficTotals {
            request,
            response,
            calls,
            uncertain_calls: if is_bulk { calls } else { 0 },
            connections: is_new.into(),
            samples,
            times,
        };
        flows.add(
            FlowKey {
                is_outgoing,
                server: server.into(),
                caller,
            },
            &totals,
        );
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
    use crate::traffic::sockets::sock_diag::SocketTimes;

    const SERVER: [u8; 4] = [10, 0, 0, 1];
    const CLIENT: [u8; 4] = [10, 0, 0, 2];

    fn socket(cookie: u64, port: u16, calls: u32) -> TcpSocket {
        TcpSocket {
            cookie,
            local: SERVER.into(),
            port,
            peer: CLIENT.into(),
            is_listening: cookie == 0,
            id: SocketId(0, [0; 48]),
            peer_port: 5432,
            times: SocketTimes {
                since_sent: Duration::from_millis(100),
                since_received: Duration::from_millis(140),
                round_trip: Some(Duration::from_millis(7)),
            },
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
        let mut flows = FlowTable::default();
        let outgoing = socket(9, 40_000, 1_000);
        ledger.record_dump(&[socket(1, 80, 10), socket(0, 80, 0), outgoing], &mut flows);
        ledger.record_dump(&[socket(1, 80, 30)], &mut flows);
        ledger.record_dump(&[], &mut flows);
        ledger.record_closed(&socket(1, 80, 35), &mut flows);
        ledger.record_closed(&socket(2, 80, 1), &mut flows);
        ledger.record_closed(&outgoing, &mut flows);
        let [(_, accepted), (key, outgoing)] = Vec::from_iter(&flows.totals)[..] else {
            panic!("expected two flows");
        };
        let counts = [
            accepted.request,
            accepted.response,
            accepted.calls,
            accepted.connections,
        ];
        assert_eq!(counts, [36 * 200, 36 * 5_000, 36, 2]);
        assert_eq!(accepted.samples.response_ms, Moments::repeated(40.0, 3.0));
        assert_eq!(key.server, (CLIENT, 5432).into());
        assert_eq!([outgoing.calls, outgoing.request], [1_000, 5_000_000]);
        assert_eq!(outgoing.samples.round_trip_ms.mean(), Some(7.0));
        assert!(ledger.entries.is_empty());
    }

    #[test]
    fn outstanding_request_distorts_no_size_and_counts_when_abandoned() {
        let mut tracker = SocketTracker::default();
        let mut flows = FlowTable::default();
        let waiting = |answered| {
            let mut socket = socket(1, 80, answered);
            socket.counters.segments_in += 1;
            socket.times.since_sent = Duration::from_secs(4);
            socket.times.since_received = Duration::from_secs(3);
            socket
        };
        tracker.record_dump(&[socket(0, 80, 0), waiting(1)], &mut flows);
        tracker.record_dump(&[socket(1, 80, 3)], &mut flows);
        tracker.record_closed(&waiting(3), &mut flows);
        let samples = Vec::from_iter(flows.totals)[0].1.samples;
        assert_eq!(samples.response_bytes, Moments::repeated(5_000.0, 1.0));
        assert_eq!(samples.response_ms, Moments::from_iter([40.0, 3_000.0]));
    }

    #[test]
    fn calls_are_exact_wherever_the_dumps_fall() {
        for (request_bytes, is_exact) in [(100, true), (1_400, false)] {
            for segments_per_dump in 1..5 {
                let mut tracker = SocketTracker::default();
                let mut flows = FlowTable::default();
                for segments in (0..=120_u32).step_by(segments_per_dump) {
                    let mut open = socket(1, 80, 0);
                    open.counters = SocketCounters {
                        bytes_in: u64::from(segments.div_ceil(2)) * request_bytes,
                        bytes_out: u64::from(segments / 2) * 1_020,
                        segments_in: segments.div_ceil(2),
                        segments_out: segments / 2,
                    };
                    tracker.record_dump(&[socket(0, 80, 0), open], &mut flows);
                }

                let totals = &Vec::from_iter(flows.totals)[0].1;
                assert_eq!(totals.calls, 60);
                assert_eq!(totals.uncertain_calls, if is_exact { 0 } else { 60 });
            }
        }
    }

    #[test]
    fn handles_segment_counter_wraparound() {
        assert_eq!(increment(u32::MAX - 1, 3), 5);
        assert_eq!(increment(7, 6), 0);
    }
}
