//! Measures round trips between proxies with small UDP probes.
//!
//! A reply is as long as its probe and goes to the probe's sender, and replies are never answered,
//! so a proxy cannot be used for amplification attacks.
//!
//! A datagram has 24 bytes: `LHRT`, the kind, three zeros, a per-process nonce and a sequence
//! number.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};

use tokio::net::UdpSocket;

use crate::serving::Clock;
use longhaul_core::percentiles::nearest_rank;
use longhaul_core::units::{Moment, Rtt, Span};

const LENGTH: usize = 24;
const PROBE: [u8; 8] = *b"LHRT\x01\0\0\0";
const REPLY: [u8; 8] = *b"LHRT\x02\0\0\0";

/// Number of recent RTT samples whose median is reported. The median discards samples that include
/// time spent waiting for a CPU.
const WINDOW: usize = 5;

/// Base probe interval for a new peer until it has been probed `WINDOW` times; each proxy adds a
/// random offset. The first sample alone is unreliable, since it may be taken while the CPU is busy
/// with start-up.
const NEWCOMER_INTERVAL: Span = Span::from_millis(80);

/// Timeout for a reply.
const TIMEOUT: Span = Span::from_secs(5);

/// Replies to the probes of other proxies, forever.
pub(super) async fn respond(socket: UdpSocket) {
    let mut bytes = [0; 64];
    loop {
        // An error on one datagram does not end the loop.
        let Ok((length, from)) = socket.recv_from(&mut bytes).await else {
            tokio::task::yield_now().await;
            continue;
        };
        if length == LENGTH && bytes.starts_with(&PROBE) {
            bytes[..8].copy_from_slice(&REPLY);
            // A reply that cannot be sent counts as lost.
            let _ = socket.send_to(&bytes[..LENGTH], from).await;
        }
    }
}

/// Sends probes and tracks the round trips of their replies.
#[derive(Debug)]
pub(super) struct Prober {
    clock: Clock,
    nonce: u64,
    sent: BTreeMap<u64, (SocketAddr, Moment)>,
    next: u64,
    samples: BTreeMap<SocketAddr, VecDeque<Rtt>>,
    /// Number of probes sent to each peer.
    probed: BTreeMap<SocketAddr, usize>,
}

impl Prober {
    /// Creates a prober. `nonce` must be secret, since anyone who knows it can forge replies.
    pub(super) fn new(clock: Clock, nonce: u64) -> Self {
        Self {
            clock,
            nonce,
            sent: BTreeMap::new(),
            next: 0,
            samples: BTreeMap::new(),
            probed: BTreeMap::new(),
        }
    }

    /// Drops the state of all peers that are not in `peers`.
    pub(super) fn retain_peers(&mut self, peers: &BTreeSet<SocketAddr>) {
        self.samples.retain(|peer, _| peers.contains(peer));
        self.probed.retain(|peer, _| peers.contains(peer));
    }

    /// Returns the peers that have been probed fewer than `WINDOW` times.
    pub(super) fn newcomers(&self, peers: &BTreeSet<SocketAddr>) -> BTreeSet<SocketAddr> {
        peers
            .iter()
            .filter(|peer| self.probed.get(*peer).is_none_or(|count| *count < WINDOW))
            .copied()
            .collect()
    }

    /// Returns the probe interval for new peers, with a per-proxy offset so that proxies started
    /// together do not probe in lockstep.
    pub(super) fn newcomer_interval(&self) -> Span {
        NEWCOMER_INTERVAL + Span::from_millis(self.nonce % 40)
    }

    /// Probes each of the peers once.
    pub(super) async fn probe(
        &mut self,
        peers: &BTreeSet<SocketAddr>,
        ipv4: &UdpSocket,
        ipv6: Option<&UdpSocket>,
    ) {
        let now = self.clock.now();
        self.sent.retain(|_, (_, at)| now.since(*at) < TIMEOUT);
        for peer in peers {
            *self.probed.entry(*peer).or_default() += 1;
            let socket = if peer.is_ipv4() { Some(ipv4) } else { ipv6 };
            let Some(socket) = socket else { continue };
            let number = self.next;
            self.next += 1;
            let numbers = [self.nonce.to_be_bytes(), number.to_be_bytes()];
            let probe = [PROBE, numbers[0], numbers[1]];
            self.sent.insert(number, (*peer, self.clock.now()));
            // A probe that cannot be sent counts as lost.
            let _ = socket.send_to(probe.as_flattened(), *peer).await;
        }
    }

    /// Processes a datagram. If it replies to one of this proxy's probes, returns the peer and its
    /// median round trip.
    ///
    /// Replies are matched by nonce and sequence number, not by source address, because a
    /// multi-homed peer may reply from another address.
    pub(super) fn receive(&mut self, bytes: &[u8]) -> Option<(SocketAddr, Rtt)> {
        let now = self.clock.now();
        let ([kind, nonce, number], []) = bytes.as_chunks() else {
            return None;
        };
        if *kind != REPLY || u64::from_be_bytes(*nonce) != self.nonce {
            return None;
        }
        let (peer, at) = self.sent.remove(&u64::from_be_bytes(*number))?;
        let samples = self.samples.entry(peer).or_default();
        samples.push_back(Rtt::from_nanos(now.since(at).as_nanos()));
        if samples.len() > WINDOW {
            samples.pop_front();
        }
        Some((peer, median(samples)))
    }

    /// Returns the median round trip to `peer`, if it has replied.
    pub(super) fn rtt(&self, peer: SocketAddr) -> Option<Rtt> {
        self.samples.get(&peer).map(median)
    }
}

fn median(rtts: &VecDeque<Rtt>) -> Rtt {
    let mut ascending: Vec<Rtt> = rtts.iter().copied().collect();
    ascending.sort_unstable();
    nearest_rank(&ascending, 50).unwrap_or(Rtt::ZERO)
}

/// Opens the sockets for sending probes: IPv4, and IPv6 if available.
pub(super) async fn sockets() -> io::Result<(UdpSocket, Option<UdpSocket>)> {
    let ipv4 = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)).await?;
    let ipv6 = UdpSocket::bind((Ipv6Addr::UNSPECIFIED, 0)).await;
    Ok((ipv4, ipv6.ok()))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use std::time::Duration;

    #[test]
    fn measures_peer_rtt_and_ignores_forged_replies() {
        crate::serving::runtime().unwrap().block_on(async {
            // The peer is probed at its second address and replies from its first.
            let peer = UdpSocket::bind("0.0.0.0:0").await.unwrap();
            let address = SocketAddr::from(([127, 0, 0, 2], peer.local_addr().unwrap().port()));
            tokio::spawn(respond(peer));
            let (socket, _) = sockets().await.unwrap();
            let mut prober = Prober::new(Clock::start(), 7);
            let mut bytes = [0; 64];
            let peers = BTreeSet::from([address]);
            for _ in 0..WINDOW {
                let newcomers = prober.newcomers(&peers);
                assert_eq!(newcomers, peers, "it is asked as often as answers count");
                prober.probe(&peers, &socket, None).await;
                let (length, from) = socket.recv_from(&mut bytes).await.unwrap();
                assert_eq!(length, LENGTH, "an answer is as long as the question");
                let mut forged = bytes;
                forged[8] ^= 1;
                assert_eq!(prober.receive(&forged[..length]), None, "another's number");
                assert_ne!(from, address);
                let (peer, rtt) = prober.receive(&bytes[..length]).unwrap();
                assert_eq!(peer, address);
                assert!(Rtt::ZERO < rtt && rtt < Rtt::from_millis(1_000), "{rtt}");
                assert_eq!(
                    prober.receive(&bytes[..length]),
                    None,
                    "an answer counts once"
                );
            }
            assert!(prober.newcomers(&peers).is_empty() && prober.rtt(address).is_some());
            prober.retain_peers(&BTreeSet::new());
            assert_eq!(prober.newcomers(&peers), peers, "it was forgotten");
            assert_eq!(prober.rtt(address), None);
        });
    }

    #[test]
    fn responds_only_to_probes() {
        crate::serving::runtime().unwrap().block_on(async {
            let peer = UdpSocket::bind("127.0.0.1:0").await.unwrap();
            let address = peer.local_addr().unwrap();
            tokio::spawn(respond(peer));
            let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
            let reply = [REPLY, [0; 8], [0; 8]].concat();
            let probe = [PROBE, [0; 8], [0; 8]].concat();
            let long = [&probe[..], &[0]].concat();
            for bytes in [&reply[..], &long, b"", b"LHRT\x01", &probe] {
                socket.send_to(bytes, address).await.unwrap();
            }
            // Only the last datagram is answered. Datagrams from one socket are not reordered here.
            let mut bytes = [0; 64];
            let (length, _) = socket.recv_from(&mut bytes).await.unwrap();
            assert!(length == LENGTH && bytes.starts_with(&REPLY));
            let more =
                tokio::time::timeout(Duration::from_millis(50), socket.recv_from(&mut bytes)).await;
            assert!(more.is_err(), "{more:?}");
        });
    }
}
