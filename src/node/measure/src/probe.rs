//! The [`Prober`] trait, with its request and report types.

use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use longhaul_core::topology::NodeIndex;
use longhaul_core::units::{Delay, Span};

use super::probe_schedule::{ProbePattern, ProbePlan};

/// Maximum time by which a measurement is extended for a node that sends late. It is shorter than
/// the clients' reply timeout.
pub(super) const MAX_LATE: Span = Span::from_millis(30_000);

/// Maximum number of probes per node and measurement, including warm-up, to fit in a small agent's
/// memory.
pub const MAX_PROBES: u64 = 4_000_000;

/// Instructions for one node in a measurement. They differ between nodes only in `me`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProbeRequest {
    /// Random ID of the measurement; probes with another ID are ignored.
    pub run: u64,
    pub me: NodeIndex,
    /// Address of each node; unspecified (`0.0.0.0`, `::`) if it shares no network with this node.
    pub addresses: Vec<IpAddr>,
    /// Number of measured probes per path, excluding warm-up.
    pub probes: u32,
    /// Number of warm-up probes per path, which are sent first and not measured.
    pub warm_up: u32,
    /// Time between two probes of a path.
    pub interval: Span,
    #[serde(default)]
    pub pattern: ProbePattern,
    /// Start of the schedule, in nanoseconds since 1970. It must leave every node time to open its
    /// sockets.
    pub start_realtime_ns: u64,
    /// Time to wait for replies after the last probe. The run ends earlier if nothing is missing,
    /// and later if a peer sends late.
    pub grace: Span,
}

impl ProbeRequest {
    pub fn plan(&self) -> ProbePlan {
        ProbePlan {
            nodes: self.addresses.len(),
            probes: self.probes,
            warm_up: self.warm_up,
            interval: self.interval,
            pattern: self.pattern,
        }
    }

    /// Returns `true` if the order only asks whether probes arrive: it probes steadily and awaits
    /// no replies. Such a run ends with its schedule, and may overlap with a measurement.
    pub fn is_spot_check(&self) -> bool {
        self.pattern == ProbePattern::Steady && self.warm_up == 0 && self.grace == Span::ZERO
    }

    /// Returns a grace period for paths of at most `longest`: a round trip plus half a second.
    pub fn grace_for(longest: Delay) -> Span {
        const SPARE: Span = Span::from_millis(500);
        Span::from_nanos(
            longest
                .as_nanos()
                .saturating_mul(2)
                .saturating_add(SPARE.as_nanos()),
        )
    }
}

/// A measured (not warm-up) probe that the node sent, serialized as `[to, seq, tx_ns, rx_ns]`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(
    from = "(NodeIndex, u32, u64, Option<u64>)",
    into = "(NodeIndex, u32, u64, Option<u64>)"
)]
pub struct SentProbe {
    pub to: NodeIndex,
    pub seq: u32,
    /// Time of entry into the kernel's queue, in nanoseconds of the real-time clock.
    pub tx_ns: u64,
    /// Arrival time of the reply, or `None` if there was none.
    pub rx_ns: Option<u64>,
}

/// A measured (not warm-up) probe that arrived from a peer, serialized as `[from, seq, rx_ns]`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "(NodeIndex, u32, u64)", into = "(NodeIndex, u32, u64)")]
pub struct ReceivedProbe {
    pub from: NodeIndex,
    pub seq: u32,
    /// Arrival time, in nanoseconds of the real-time clock.
    pub rx_ns: u64,
}

impl From<(NodeIndex, u32, u64, Option<u64>)> for SentProbe {
    fn from((to, seq, tx_ns, rx_ns): (NodeIndex, u32, u64, Option<u64>)) -> Self {
        Self {
            to,
            seq,
            tx_ns,
            rx_ns,
        }
    }
}

impl From<SentProbe> for (NodeIndex, u32, u64, Option<u64>) {
    fn from(probe: SentProbe) -> Self {
        (probe.to, probe.seq, probe.tx_ns, probe.rx_ns)
    }
}

impl From<(NodeIndex, u32, u64)> for ReceivedProbe {
    fn from((from, seq, rx_ns): (NodeIndex, u32, u64)) -> Self {
        Self { from, seq, rx_ns }
    }
}

impl From<ReceivedProbe> for (NodeIndex, u32, u64) {
    fn from(probe: ReceivedProbe) -> Self {
        (probe.from, probe.seq, probe.rx_ns)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum TimestampSource {
    /// The kernel stamped every probe before the qdisc (`TX_SCHED`).
    #[default]
    Kernel,
    /// User-space timestamps, taken just before sending, were used for
    /// [`ProbeReport::user_stamped`] probes, or for all probes if the kernel stamped none.
    User,
}

/// Lateness of sends relative to the schedule. It affects the pacing, not the measured delays.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct SendLateness {
    pub p50: Span,
    pub p99: Span,
    pub max: Span,
}

/// Observations of one node in a measurement, excluding warm-up probes.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct ProbeReport {
    /// The node's own probes by receiver and sequence number, including those that the kernel
    /// rejected but not those that were never attempted.
    pub sent: Vec<SentProbe>,
    /// The peers' probes in order of arrival. A duplicated probe appears at most twice.
    pub received: Vec<ReceivedProbe>,
    pub stamps: TimestampSource,
    /// Number of probes that were answered but got no kernel timestamp.
    pub user_stamped: u32,
    /// Number of duplicate probes and replies that are not listed in this report.
    pub duplicates: u32,
    pub refused: u32,
    pub first_refusal: Option<ProbeRefusal>,
    pub lateness: Option<SendLateness>,
    /// Cutoff time on this node's real-time clock. Probes that peers sent before it and that were
    /// not received are lost; the outcome of later ones is unknown. `None` if the agent does not
    /// report it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub heard_until_ns: Option<u64>,
    /// Number of packets dropped because the node's sockets were full.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub unread: u64,
}

/// The reason why a probe could not be sent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProbeRefusal {
    /// The destination, followed by the error.
    pub message: String,
    /// The destination, if there is no route to it.
    pub unroutable: Option<IpAddr>,
}

impl ProbeRefusal {
    pub(crate) fn new(address: IpAddr, error: &std::io::Error) -> Self {
        Self {
            message: format!("{address}: {error}"),
            unroutable: (error.kind() == std::io::ErrorKind::NetworkUnreachable).then_some(address),
        }
    }
}

impl From<String> for ProbeRefusal {
    fn from(message: String) -> Self {
        Self {
            message,
            unroutable: None,
        }
    }
}

#[allow(clippy::trivially_copy_pass_by_ref)] // as `serde` wants it
const fn is_zero(count: &u64) -> bool {
    *count == 0
}

#[derive(Debug, thiserror::Error)]
pub enum ProbeError {
    #[error("the probe request is for node {me}, but there are only {nodes} nodes")]
    UnknownNode { me: NodeIndex, nodes: usize },
    #[error(
        "the measurement would send {probes} probes from one node; at most {MAX_PROBES} are allowed"
    )]
    TooMany {
        /// Number of probes, including warm-up.
        probes: u64,
    },
    #[error("the common start was missed by {late}; choose a later start time")]
    StartMissed { late: Span },
    #[error("cannot {operation} for {family} probes: {source}")]
    Socket {
        operation: &'static str,
        family: &'static str,
        source: std::io::Error,
    },
    #[error("cannot wait for probes: {0}")]
    Wait(std::io::Error),
    #[error("the measurement was stopped")]
    Stopped,
}

/// Sends one node's probes according to the schedule and records what arrives.
pub trait Prober {
    /// Runs `order` in the calling thread's network namespace. Returns once everything has arrived
    /// or the grace period has passed.
    fn run(&mut self, order: &ProbeRequest) -> Result<ProbeReport, ProbeError>;
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn grace_covers_longest_round_trip() {
        let found = ProbeRequest::grace_for(Delay::from_millis(150));
        assert_eq!(found, Span::from_millis(800));
        let found = ProbeRequest::grace_for(Delay::from_nanos(u64::MAX));
        assert_eq!(found, Span::from_nanos(u64::MAX));
    }

    #[test]
    fn report_json_round_trips() {
        let report = ProbeReport {
            sent: vec![SentProbe {
                to: 1,
                seq: 0,
                tx_ns: 1_000,
                rx_ns: Some(2_000),
            }],
            received: vec![ReceivedProbe {
                from: 1,
                seq: 0,
                rx_ns: 1_500,
            }],
            ..ProbeReport::default()
        };
        let text = serde_json::to_string(&report).unwrap();
        insta::assert_snapshot!(text, @r#"{"sent":[[1,0,1000,2000]],"received":[[1,0,1500]],"stamps":"kernel","user_stamped":0,"duplicates":0,"refused":0,"first_refusal":null,"lateness":null}"#);
        assert_eq!(
            longhaul_core::json::from_str::<ProbeReport>(&text).unwrap(),
            report
        );
    }
}
