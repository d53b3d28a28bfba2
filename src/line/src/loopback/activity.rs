//! Counts the packets of each server, and tracks the data on its way to relays. Performs no I/O.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::net::{IpAddr, Ipv4Addr};
use std::time::{Duration, Instant};

use super::flows::{ACK, Endpoints, endpoints, tcp_header};
use crate::frame_parser::{self, LinkLayer};
use crate::lateness::Lateness;
use longhaul_shaping::TransportProtocol;

/// Number of servers beyond which hosts are not distinguished.
const MAX_SERVERS: usize = 1 << 16;
/// Number of unanswered flows at which the older half is forgotten.
const MAX_UNANSWERED: usize = 1 << 13;

/// Number of datagrams whose fragments may be interleaved.
const MAX_FRAGMENTED: usize = 64;

/// Time for a relay to pass on data that has arrived.
const RELAY_TIME: Duration = Duration::from_millis(200);
/// Time in which TCP sends lost data again, besides round trips.
const RETRANSMIT_TIME: Duration = Duration::from_secs(1);

/// Returns the silence after which data that has not arrived counts as lost.
pub fn delivery_timeout(round_trip: Duration) -> Duration {
    2 * round_trip + RETRANSMIT_TIME
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ServerAddress {
    pub host: IpAddr,
    /// `None` for ICMP and other packets without ports.
    pub port: Option<(TransportProtocol, u16)>,
}

#[derive(Debug, Clone, Default)]
pub struct BridgeActivity {
    /// Frames that were sent over a path.
    pub carried: u64,
    /// Frames that were lost because the bridge could not keep up.
    pub dropped: u64,
    /// The time that frames have waited for the bridge, which adds to their delay.
    pub lateness: Lateness,
    /// Packets to and from each server. Those of other hosts count only if they cross the path.
    pub packets: BTreeMap<ServerAddress, u64>,
    unanswered: HashMap<Endpoints, Unanswered>,
    /// The servers of recent datagrams, whose later fragments have no ports.
    fragmented: VecDeque<(u32, ServerAddress)>,
}

/// The data that a client has sent to a relayed server since the last answer.
#[derive(Debug, Clone, Copy)]
struct Unanswered {
    /// The last time at which data was sent or delivered.
    since: Instant,
    /// The number of UDP datagrams that have not arrived.
    datagrams: u64,
    /// The sequence number after the last TCP data, until the relay acknowledges it.
    end: Option<u32>,
}

impl Unanswered {
    fn has_arrived(&self) -> bool {
        self.datagrams == 0 && self.end.is_none()
    }
}

struct Segment {
    has_data: bool,
    /// The sequence number after the data.
    end: u32,
    acknowledged: Option<u32>,
}

impl Segment {
    fn parse(frame: &[u8]) -> Option<Self> {
        let tcp = tcp_header(frame)?;
        let length = tcp.len().saturating_sub(usize::from(tcp[12] >> 4) * 4);
        let start = u32::from_be_bytes(*tcp[4..].first_chunk()?);
        let acknowledged = u32::from_be_bytes(*tcp[8..].first_chunk()?);
        Some(Self {
            has_data: length > 0,
            end: start.wrapping_add(u32::try_from(length).ok()?),
            acknowledged: (tcp[13] & ACK != 0).then_some(acknowledged),
        })
    }
}

/// Compares sequence numbers, which wrap around.
fn is_after(number: u32, other: u32) -> bool {
    number.wrapping_sub(other).cast_signed() > 0
}

fn connection(frame: &[u8], is_upstream: bool) -> Option<Endpoints> {
    endpoints(
        &frame_parser::flow(frame, LinkLayer::Ethernet)?,
        is_upstream,
    )
}

fn has_data(frame: &[u8]) -> bool {
    Segment::parse(frame).is_none_or(|segment| segment.has_data)
}

impl BridgeActivity {
    /// Returns `true` if data may still be on its way to a relayed server.
    pub fn is_delivering(&self, round_trip: Duration, now: Instant) -> bool {
        self.unanswered.values().any(|flow| {
            // After data has arrived, its acknowledgement may release more.
            let timeout = if flow.has_arrived() {
                round_trip + RELAY_TIME
            } else {
                delivery_timeout(round_trip)
            };
            now.saturating_duration_since(flow.since) < timeout
        })
    }

    /// Counts a frame, and returns its server.
    pub(super) fn count(&mut self, frame: &[u8], is_upstream: bool) -> Option<ServerAddress> {
        let flow = frame_parser::flow(frame, LinkLayer::Ethernet)?;
        let mut server = ServerAddress {
            host: if is_upstream {
                flow.destination
            } else {
                flow.source
            },
            port: endpoints(&flow, is_upstream).map(|ends| (ends.protocol, ends.server.port())),
        };
        if let Some(fragment) = flow.fragment {
            if fragment.is_first {
                self.fragmented.push_front((fragment.datagram, server));
                self.fragmented.truncate(MAX_FRAGMENTED);
            }
            let first = self.fragmented.iter().find(|(datagram, first)| {
                *datagram == fragment.datagram && first.host == server.host
            });
            server = first.map_or(server, |(_, first)| *first);
        }
        // The kernel reports its multicast groups and looks for routers by itself.
        if server.port.is_none() && flow.destination.is_multicast() {
            return Some(server);
        }
        let mut key = server;
        if self.packets.len() >= MAX_SERVERS && !self.packets.contains_key(&key) {
            key.host = Ipv4Addr::UNSPECIFIED.into();
        }
        *self.packets.entry(key).or_default() += 1;
        Some(server)
    }

    pub(super) fn sent_to_relay(&mut self, frame: &[u8], now: Instant) {
        let Some(ends) = connection(frame, true).filter(|_| has_data(frame)) else {
            return;
        };
        if self.unanswered.len() >= MAX_UNANSWERED {
            let mut times: Vec<Instant> = self.unanswered.values().map(|flow| flow.since).collect();
            let median = *times.select_nth_unstable(MAX_UNANSWERED / 2).1;
            self.unanswered.retain(|_, flow| flow.since > median);
        }
        let flow = self.unanswered.entry(ends).or_insert(Unanswered {
            since: now,
            datagrams: 0,
            end: None,
        });
        flow.since = now;
        match Segment::parse(frame) {
            None => flow.datagrams += 1,
            Some(segment) if flow.end.is_some_and(|end| is_after(end, segment.end)) => {}
            Some(segment) => flow.end = Some(segment.end),
        }
    }

    pub(super) fn arrived_at_relay(&mut self, frame: &[u8], now: Instant) {
        if has_data(frame)
            && let Some(ends) = connection(frame, true)
            && let Some(flow) = self.unanswered.get_mut(&ends)
        {
            flow.since = now;
            flow.datagrams = flow.datagrams.saturating_sub(1);
        }
    }

    pub(super) fn sent_by_relay(&mut self, frame: &[u8]) {
        let Some(ends) = connection(frame, false) else {
            return;
        };
        let Some(flow) = self.unanswered.get_mut(&ends) else {
            return;
        };
        if let Some(acknowledged) = Segment::parse(frame).and_then(|segment| segment.acknowledged) {
            flow.end = flow.end.filter(|end| is_after(*end, acknowledged));
        }
        // Data that a server sends earlier is no answer.
        if flow.has_arrived() && has_data(frame) {
            self.unanswered.remove(&ends);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::loopback::flows::tests::frame;

    const ROUND_TRIP: Duration = Duration::from_millis(100);

    /// Builds a TCP segment with four bytes of data.
    fn segment(ports: [u16; 2], start: u32, acknowledged: u32) -> Vec<u8> {
        let mut frame = frame(6, ports, ACK, 0);
        frame[38..42].copy_from_slice(&start.to_be_bytes());
        frame[42..46].copy_from_slice(&acknowledged.to_be_bytes());
        frame.extend(b"data");
        frame
    }

    #[test]
    fn only_an_answer_to_all_data_ends_the_wait() {
        let now = Instant::now();
        let mut activity = BridgeActivity::default();
        // The sequence numbers wrap around, and the first segment is sent twice.
        for start in [u32::MAX - 4, u32::MAX, u32::MAX - 4] {
            activity.sent_to_relay(&segment([9, 1], start, 0), now);
        }
        activity.sent_by_relay(&segment([2, 9], 0, 3));
        activity.sent_by_relay(&segment([1, 9], 0, u32::MAX));
        assert!(activity.is_delivering(ROUND_TRIP, now + RETRANSMIT_TIME));
        assert!(!activity.is_delivering(ROUND_TRIP, now + delivery_timeout(ROUND_TRIP)));
        activity.sent_by_relay(&segment([1, 9], 4, 3));
        assert!(!activity.is_delivering(ROUND_TRIP, now));
    }

    #[test]
    fn datagram_is_answered_only_after_it_has_arrived() {
        let now = Instant::now();
        let mut activity = BridgeActivity::default();
        activity.sent_to_relay(&frame(17, [9, 1], 0, 0), now);
        activity.sent_by_relay(&frame(17, [1, 9], 0, 0));
        activity.arrived_at_relay(&frame(17, [9, 1], 0, 0), now);
        assert!(activity.is_delivering(ROUND_TRIP, now));
        activity.sent_by_relay(&frame(17, [1, 9], 0, 0));
        assert!(!activity.is_delivering(ROUND_TRIP, now));
    }

    #[test]
    fn unanswered_flows_are_bounded() {
        let mut now = Instant::now();
        let mut activity = BridgeActivity::default();
        for port in 1..10_000 {
            now += RELAY_TIME;
            activity.sent_to_relay(&frame(17, [port, 1], 0, 0), now);
        }
        assert!(activity.unanswered.len() <= MAX_UNANSWERED);
        assert!(activity.is_delivering(ROUND_TRIP, now));
    }

    #[test]
    fn multicast_reports_are_not_counted() {
        let mut report = frame(2, [0, 0], 0, 0);
        report[30..34].copy_from_slice(&[224, 0, 0, 22]);
        let mut activity = BridgeActivity::default();
        assert!(activity.count(&report, true).is_some());
        assert_eq!(activity.packets.len(), 0);
    }

    #[test]
    fn both_directions_count_for_the_server() {
        let mut activity = BridgeActivity::default();
        activity.count(&segment([9, 80], 0, 0), true);
        activity.count(&segment([80, 9], 0, 0), false);
        let server = ServerAddress {
            host: Ipv4Addr::LOCALHOST.into(),
            port: Some((TransportProtocol::Tcp, 80)),
        };
        assert_eq!(activity.packets, BTreeMap::from([(server, 2)]));
    }
}
