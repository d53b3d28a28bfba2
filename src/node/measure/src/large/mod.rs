//! Checks that full-size TCP segments and UDP datagrams, including offloaded ones, get through.
//!
//! An interface, tunnel or firewall may pass small ICMP probes but drop large packets. Each node
//! therefore sends large packets to another node's [`PacketSink`], and both ends count them.

mod link_verdict;
mod packet_sender;
mod packet_sink;
mod protocol;
mod rate_test;
mod sockets;

use std::net::IpAddr;

use serde::{Deserialize, Serialize};

pub use link_verdict::{LinkVerdict, QueueWait, rate_in_sum};
pub use packet_sender::send_large;
pub use packet_sink::PacketSink;
pub use rate_test::{PathRateResult, RateTestError, RateTestReport, RateTestRequest};
pub use sockets::TEST_HOP_LIMIT;

use longhaul_core::topology::NodeIndex;
use longhaul_core::units::Span;

/// Size of the TCP stream in bytes: more than the initial window, so that the kernel builds large
/// segments.
const STREAM_BYTES: usize = 32 * 1024;
/// Minimum loss fraction at which a path is considered to drop large packets; less may be ordinary
/// loss.
const MIN_DROP_SHARE: f64 = 0.25;
/// TCP's initial window in segments. They may leave as one packet and be lost together.
const FIRST_WINDOW: u32 = 10;
/// Permitted probability of failing a correct path.
const BY_CHANCE: f64 = 1.0 / 16_000.0;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct SinkPorts {
    pub tcp: u16,
    pub udp: u16,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct LargePacketRequest {
    pub to: IpAddr,
    pub ports: SinkPorts,
    /// Timeout for the TCP test, and again for the UDP test.
    pub patience: Span,
    /// If set, saturate a link and measure its throughput instead of testing large packets.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stream: Option<RateTestRequest>,
}

/// Counts of sent and lost packets of one kind.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct SendCounts {
    /// Packets sent, including retransmissions.
    pub sent: u32,
    pub lost: u32,
}

impl SendCounts {
    /// Returns `true` if the loss exceeds what `intended_loss` explains. Up to `together` packets
    /// can be lost at once.
    fn is_dropped(self, intended_loss: f64, together: u32) -> bool {
        let sent = f64::from(self.sent);
        let lost = f64::from(self.lost);
        // Allow four standard deviations above the intended loss, which is exceeded by chance once
        // in 16,000 times.
        let chance =
            sent * intended_loss + 4.0 * (sent * intended_loss * (1.0 - intended_loss)).sqrt();
        let all_by_chance = intended_loss.powf(f64::from(self.lost.div_ceil(together)));
        lost > chance && lost >= sent * MIN_DROP_SHARE && all_by_chance < BY_CHANCE
    }
}

/// Result of sending large packets. A field is `None` if that kind of packet could not be tested.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LargePacketReport {
    pub tcp: Option<SendCounts>,
    /// UDP datagrams, sent one by one.
    pub udp: Option<SendCounts>,
    /// UDP datagrams sent with segmentation offload (`UDP_SEGMENT`), as QUIC does.
    pub udp_segmented: Option<SendCounts>,
    /// Throughput of a saturated link.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stream: Option<RateTestReport>,
    pub problems: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LargePacketResult {
    pub from: NodeIndex,
    pub to: NodeIndex,
    pub dropped: Vec<(&'static str, SendCounts)>,
    pub tried: bool,
    pub problems: Vec<String>,
}

impl LargePacketResult {
    /// Judges a path's report, given the path's intended loss rate.
    pub fn judge(
        (from, to): (NodeIndex, NodeIndex),
        report: LargePacketReport,
        intended_loss: f64,
    ) -> Self {
        let LargePacketReport {
            tcp,
            udp,
            udp_segmented,
            problems,
            stream: _,
        } = report;
        let kinds = [
            ("TCP segments", tcp, FIRST_WINDOW),
            ("UDP datagrams", udp, 1),
            (
                "segmented UDP datagrams",
                udp_segmented,
                packet_sender::SEGMENTS,
            ),
        ];
        let tried = kinds.iter().any(|(_, sent, _)| sent.is_some());
        let dropped = kinds.into_iter().filter_map(|(kind, sent, together)| {
            Some((
                kind,
                sent.filter(|sent| sent.is_dropped(intended_loss, together))?,
            ))
        });
        Self {
            from,
            to,
            dropped: dropped.collect(),
            tried,
            problems,
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::net::Ipv4Addr;

    use super::*;
    use longhaul_core::units::Rate;

    #[test]
    fn loopback_drops_nothing() {
        let local = IpAddr::V4(Ipv4Addr::LOCALHOST);
        let patience = Span::from_millis(20_000);
        let sink = PacketSink::open(local, patience).unwrap();
        let report = send_large(&LargePacketRequest {
            to: local,
            ports: sink.ports(),
            patience,
            stream: None,
        });
        assert!(report.tcp.is_some() && report.udp.is_some(), "{report:?}");
        let expected = LargePacketResult {
            from: 0,
            to: 1,
            dropped: vec![],
            tried: true,
            problems: vec![],
        };
        assert_eq!(LargePacketResult::judge((0, 1), report, 0.0), expected);
    }

    #[test]
    fn stream_without_rate_limit_exceeds_intended_rate() {
        let local = IpAddr::V4(Ipv4Addr::LOCALHOST);
        let patience = Span::from_millis(20_000);
        let sink = PacketSink::open(local, patience).unwrap();
        let rate = Rate::from_bits_per_second(2_000_000);
        let order = LargePacketRequest {
            to: local,
            ports: sink.ports(),
            patience,
            stream: Some(RateTestRequest {
                rate,
                queue: Span::from_millis(10),
            }),
        };
        let report = send_large(&order).stream.unwrap();
        // Without a rate limit everything arrives: 1.5 times the rate.
        let path = PathRateResult::judge((0, 1), rate, Some(report), None);
        assert!(path.is_wrong(), "{report:?}");
    }

    fn is_dropped(sent: u32, lost: u32, intended: f64) -> bool {
        SendCounts { sent, lost }.is_dropped(intended, 1)
    }

    #[test]
    fn intended_loss_is_allowed() {
        assert!(!is_dropped(24, 1, 0.0), "a single loss");
        assert!(
            is_dropped(46, 23, 0.0),
            "each segment comes at the second try"
        );
        assert!(is_dropped(46, 23, 0.05));
        assert!(!is_dropped(46, 23, 0.5));
        assert!(!is_dropped(16, 16, 1.0), "the path is to lose everything");
        assert!(
            !SendCounts { sent: 8, lost: 8 }.is_dropped(0.3, 8),
            "one packet of eight datagrams"
        );
        assert!(SendCounts { sent: 8, lost: 8 }.is_dropped(0.0, 8));
    }
}
