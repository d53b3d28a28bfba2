//! The session protocol of a node's agent: JSON lines over its standard input and output.
//!
//! There is no listening port. The client spawns the session, and the node is cleared when it ends.
//!
//! Any change to these messages needs a new [`PROTOCOL`](crate::peer_version::PROTOCOL). The
//! request `hello` and the version in its response keep their form, so that a client can detect
//! that.

use std::net::IpAddr;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::difference::Difference;
use super::replay_steps::ReplaySteps;
use super::request_failure::RequestFailure;
use crate::host_protocol::{MemberStatus, Survey, SurveyRequest};
use crate::intent::NodeIntent;
use crate::membership::Membership;
use longhaul_core::log::{LogLine, Verbosity};
use longhaul_core::units::Span;
use longhaul_measure::{
    LargePacketReport, LargePacketRequest, ProbeReport, ProbeRequest, SinkPorts,
};
use longhaul_shaping::timeline::{ReplayGap, ReplaySchedule, SwitchRecord};
use longhaul_shaping::{
    Backend, BackendChoice, KernelCapabilities, PacketSelector, Row, RowChange,
};
use longhaul_tc::line::Lateness;

#[derive(Debug, Serialize, Deserialize)]
pub struct RequestMessage<T> {
    /// The request ID, chosen by the client and echoed in the response.
    pub id: u64,
    pub request: T,
    /// Asks for the lines that the request logs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub log: Option<Verbosity>,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct ResponseMessage<T> {
    pub id: u64,
    pub response: T,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub log: Vec<LogLine>,
}

impl<T> ResponseMessage<T> {
    pub(crate) const fn new(id: u64, response: T) -> Self {
        Self {
            id,
            response,
            log: Vec::new(),
        }
    }
}

/// Parses `line` only if it starts with `prefix`. This avoids parsing long requests twice.
pub(super) fn read_if<T: DeserializeOwned>(line: &[u8], prefix: &[u8]) -> Option<T> {
    let is_meant = line.starts_with(prefix);
    is_meant.then(|| longhaul_core::json::from_slice(line).ok())?
}

/// A protocol message that cancels an earlier request. The message itself gets no response.
#[derive(Debug, Serialize, Deserialize)]
pub struct CancelMessage {
    pub cancel: u64,
}

impl CancelMessage {
    /// Parses a line, or returns `None` if it is not a cancel line.
    pub fn read(line: impl AsRef<[u8]>) -> Option<Self> {
        read_if(line.as_ref(), br#"{"cancel":"#)
    }
}

/// A client's keep-alive line. It has no response, and like any line it renews the session's lease.
pub const ALIVE: &str = r#"{"alive":true}"#;

pub fn is_alive(line: impl AsRef<[u8]>) -> bool {
    line.as_ref().starts_with(br#"{"alive":"#)
}

/// A ping from the agent's supervisor. The agent echoes it immediately, even during a long request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct HeartbeatMessage {
    /// A number chosen by the supervisor.
    pub beat: u64,
}

impl HeartbeatMessage {
    /// Parses a line, or returns `None` if it is not a ping.
    pub fn read(line: impl AsRef<[u8]>) -> Option<Self> {
        read_if(line.as_ref(), br#"{"beat":"#)
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Request {
    /// Requests the agent's version, addresses and capabilities.
    Hello,
    /// Requests the agent's time once earlier measurements are done. Clients use it to measure the
    /// round trip.
    Ready,
    /// Replace the node's current impairments with the given ones.
    Apply {
        intent: NodeIntent,
        backend: BackendChoice,
    },
    /// Remove all longhaul state from the node.
    Clear,
    Status,
    /// Probe the other nodes with the given parameters. Other requests are answered meanwhile.
    Probe(ProbeRequest),
    /// End a running measurement early. The response to its probe request then contains the results
    /// so far.
    FinishProbe {
        /// The ID of the measurement to end, as given in [`ProbeRequest::run`].
        run: u64,
    },
    /// Listen for large packets from the other nodes, replacing any earlier listener.
    OpenSink {
        /// Address of this node to listen on.
        address: IpAddr,
        /// How long to listen, unless the session ends first.
        lifetime: Span,
    },
    /// Send large packets to another node that listens. Other requests are answered meanwhile.
    SendLarge(LargePacketRequest),
    /// List the changes that applying the given impairments would make, without making them.
    Compare {
        intent: NodeIntent,
        backend: BackendChoice,
    },
    /// Validate this timeline and store it for [`Request::BeginReplay`]. Any earlier replay is
    /// stopped.
    Replay(ReplayRequest),
    /// Start the most recently stored timeline.
    BeginReplay {
        /// The start time, in nanoseconds since the Unix epoch. It must be in the future.
        start_realtime_ns: u64,
    },
    Switches {
        /// The number of the first switch (change to the next step) whose timestamps should be
        /// returned.
        from: u64,
    },
    /// Stop the replay. The current impairments stay in place.
    StopReplay,
    /// Resume a replay that a previous worker process did not finish. Sent by the agent's daemon.
    TakeUp(Box<ReplayResumption>),
    /// Keep the delays for the given time after the session ends, or until [`Request::Clear`].
    /// Answered by the agent's daemon.
    Detach {
        seconds: u64,
        /// True if this time replaces a longer one that another session has asked for.
        #[serde(default)]
        may_shorten: bool,
    },
    /// Lock the node against changes by other sessions until [`Request::Release`] or the end of the
    /// session. The agent's daemon answers immediately, with [`Response::Taken`] if another session
    /// has the lock.
    Reserve {
        /// A description of the client, shown to others that wait for the lock.
        by: String,
    },
    /// Release the lock taken by [`Request::Reserve`]. Answered by the agent's daemon.
    Release,
    /// Return the desired delays and exit, because the container has moved to another network
    /// namespace. Answered by the agent's daemon.
    HandOver,
    /// Look up interfaces, names and routes. Other requests are answered meanwhile.
    Survey(SurveyRequest),
    /// Remove all but the temporary rules. Sent by the agent's daemon, and answered with
    /// [`Response::HandedOver`] for what remains.
    EndNetwork,
}

impl Request {
    /// Returns the intent that the request applies, or compares with the node's.
    pub fn intent_mut(&mut self) -> Option<&mut NodeIntent> {
        match self {
            Self::Apply { intent, .. } | Self::Compare { intent, .. } => Some(intent),
            Self::Replay(order) => Some(&mut order.intent),
            _ => None,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Response {
    /// The response to [`Request::Hello`].
    Hello {
        version: String,
        protocol: u32,
        abilities: Box<KernelCapabilities>,
        /// The kernel's boot ID. Agents with the same one share a clock.
        boot: String,
        /// The agent's time, in nanoseconds since the Unix epoch.
        now_realtime_ns: u64,
        /// The interface that the agent impairs, and its addresses.
        place: InterfaceInfo,
    },
    Ready {
        /// The agent's time, in nanoseconds since the Unix epoch.
        now_realtime_ns: u64,
    },
    Applied(ApplyOutcome),
    Cleared {
        operations: usize,
    },
    Status(Box<NodeStatus>),
    Probed(Box<ProbeReport>),
    /// The response to [`Request::FinishProbe`], even if there is no such measurement.
    ProbeFinishes,
    SinkOpen(SinkPorts),
    LargeSent(LargePacketReport),
    Compared(Box<RowDiff>),
    /// The response to [`Request::Replay`] if every step is valid.
    Replaying {
        backend: Backend,
        reason: String,
        /// Number of kernel writes for each step in the first pass through the timeline.
        operations: Vec<usize>,
    },
    ReplayBegun,
    /// The response to [`Request::Switches`], [`Request::StopReplay`] and [`Request::TakeUp`].
    Switched(ReplayState),
    Detached {
        /// How long the delays are kept after the session ends, in seconds.
        seconds: u64,
    },
    Reserved,
    /// The response to [`Request::Reserve`] if another session has the lock.
    Taken {
        by: String,
        /// The time at which the lock was taken, in RFC 3339 on the host's clock.
        since: String,
    },
    Released,
    HandedOver {
        /// The [`Request::Apply`] that restores the desired impairments, or the current step of a
        /// timeline; `None` if the node was cleared.
        wanted: Option<Box<Request>>,
        /// Remaining lifetime of delays that outlive their session, in seconds.
        seconds: Option<u64>,
    },
    Surveyed(Box<Survey>),
    /// The response to any request that has failed.
    Failed(RequestFailure),
}

/// The interface name that means all network interfaces of a container. Linux does not allow it as
/// a real name.
pub const ALL_INTERFACES: &str = "all";

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct InterfaceInfo {
    /// The interface that connects to the other nodes, or [`ALL_INTERFACES`].
    pub interface: String,
    /// The interface's addresses, except link-local and temporary ones.
    pub addresses: Vec<IpAddr>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApplyOutcome {
    pub backend: Backend,
    pub reason: String,
    /// True if `reason` lists impairments that netem does not emulate exactly.
    pub has_caveats: bool,
    /// Number of writes to the kernel or the delay line; 0 if nothing had to change.
    pub operations: usize,
    /// The packets that still cross a partition, and why.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub leak: Option<String>,
}

/// The desired and actual state of a node.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeStatus {
    /// The backend that delays packets; `None` when nothing is applied.
    pub backend: Option<Backend>,
    /// True if the agent chose the backend, and may therefore change it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_backend_automatic: bool,
    pub intent: NodeIntent,
    /// Empty if the node is in its desired state.
    pub differences: Vec<Difference>,
    /// The backend's packet counters; `None` when nothing is applied.
    pub traffic: Option<BackendCounters>,
    /// The late packets of all delay lines since the agent started, including cleared ones.
    #[serde(default, skip_serializing_if = "Lateness::is_empty")]
    pub lateness: Lateness,
    /// The reasons for the most recent restarts of the agent's worker process, oldest first. The
    /// impairments were reapplied each time unless the reason says otherwise.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub restarts: Vec<String>,
    /// Progress of the most recent replay; `None` if there was none, or if the impairments have
    /// since been replaced or cleared.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replay: Option<ReplayProgress>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub member: Option<MemberStatus>,
    /// The effects of the rejections in force, and of the most recent ones that have ended.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub rejections: Vec<RejectionTally>,
}

impl NodeStatus {
    /// Returns the impairments in force.
    pub fn row(&self) -> &Row {
        self.intent.row()
    }

    /// Returns the members that a host knows, with the owner of its matrix.
    pub fn membership(&self) -> Option<&Membership> {
        let membership = self.member.as_ref()?.settings.membership.as_ref()?;
        (membership.own < membership.members.len()).then_some(membership)
    }
}

/// The connections that a rejection has affected on one node.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RejectionTally {
    pub key: String,
    /// The connections that were open at the last `reject` command.
    pub last_open: u64,
    /// All connections that their clients had open, and all refused attempts. It falls if the
    /// closing of one arrives later.
    pub total: u64,
    /// The selectors of the rejection that have met one of these connections.
    pub used_servers: Vec<PacketSelector>,
    /// The reason why `total` may be too low.
    pub uncounted: Option<String>,
}

/// Packet counters of the backend (netem or the user-space delay line) since it was set up.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackendCounters {
    pub packets: u64,
    /// Outgoing packets that met an impairment, including those that it lost.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub impaired: u64,
    /// Incoming packets that met the downlink.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub impaired_incoming: u64,
    /// Packets that are being delayed or wait in a queue now.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub held: u64,
    /// Packets that the backend had to drop. These are emulation errors, not intended losses.
    pub dropped: u64,
    /// True if the number of drops is unknown, because netem also counts intended losses. `dropped`
    /// is then 0.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub drops_unknown: bool,
    /// Packets dropped by an emulated link's queue. These losses are intended.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub queue_drops: u64,
    /// The part of `queue_drops` that a queue discipline dropped before its queue was full.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub early_drops: u64,
    /// Packets that a queue discipline marked with ECN.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub ecn_marks: u64,
    /// The time that a packet would wait for the uplink now, in nanoseconds; `None` without an
    /// uplink.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub uplink_wait_ns: Option<u64>,
    /// The time that a packet would wait for the downlink now, in nanoseconds; `None` without a
    /// downlink.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub downlink_wait_ns: Option<u64>,
    /// The time until cut paths have delivered their earlier packets, in nanoseconds; `None` if
    /// they hold none. netem does not report this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cut_wait_ns: Option<u64>,
    /// The time until the delays of all held packets have ended, likewise.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub held_wait_ns: Option<u64>,
    /// Packets that left the user-space delay line more than a millisecond late, because the
    /// machine was too busy. netem does not report this.
    pub late: u64,
}

#[allow(clippy::trivially_copy_pass_by_ref)] // The signature that `serde` needs.
fn is_zero(count: &u64) -> bool {
    *count == 0
}

/// The changes that applying a set of impairments would make.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RowDiff {
    pub backend: Backend,
    pub reason: String,
    /// Descriptions of the operations needed to apply the requested impairments, in order.
    pub operations: Vec<String>,
    /// Number of destinations whose impairments would be added, changed and removed.
    pub destinations: DestinationChanges,
    pub applied: Option<Row>,
    /// Descriptions of the kernel objects that are missing or surplus for the currently applied
    /// impairments (not the requested ones); empty if the kernel has the desired state.
    pub differences: Vec<String>,
}

/// A timeline for one node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ReplayRequest {
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub name: String,
    /// The steps of one pass through the timeline, in chronological order.
    pub steps: ReplaySteps,
    /// The rest of the node's intent, whose base these steps are.
    #[serde(default)]
    pub intent: Box<NodeIntent>,
    pub pace: ReplaySchedule,
    pub backend: BackendChoice,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ReplayStep {
    /// The time of the step, relative to the start of the current pass through the timeline.
    pub at: Span,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub name: String,
    /// The change from the previous step's impairments. The first step contains all impairments.
    pub change: RowChange,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ReplayPhase {
    /// No replay has been requested.
    #[default]
    None,
    /// The timeline is validated and waiting for its start.
    Armed,
    Running,
    /// All steps of the timeline have been applied.
    Finished,
    /// The replay was stopped early.
    Stopped,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplayState {
    pub phase: ReplayPhase,
    /// Timestamps of the step changes made so far, starting at the requested one.
    pub stamps: Vec<SwitchRecord>,
    /// Periods in which the replay was interrupted because the agent had crashed or hung.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub gaps: Vec<ReplayGap>,
    /// True if the node runs no measurement.
    #[serde(default)]
    pub is_idle: bool,
}

/// A replay in progress, for a new agent to resume.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ReplayResumption {
    pub order: ReplayRequest,
    /// The start time, in nanoseconds since the Unix epoch on the node's clock. It may be in the
    /// future.
    pub start_realtime_ns: u64,
    /// The last apply request before the replay started, if any.
    pub before: Option<Request>,
    /// The replay's interruptions so far. The last one ends with this request.
    pub gaps: Vec<ReplayGap>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplayProgress {
    pub name: String,
    pub phase: ReplayPhase,
    pub steps: usize,
    /// The last step change that took effect, or `None` if there was none yet.
    pub last: Option<SwitchRecord>,
    pub step: String,
    /// Time of the next step change, in nanoseconds since the Unix epoch on the node's clock;
    /// `None` if none remains.
    pub next_ns: Option<u64>,
    pub failed: usize,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub gaps: Vec<ReplayGap>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DestinationChanges {
    /// Number of destinations that become impaired.
    pub added: usize,
    /// Number of destinations whose impairment changes.
    pub changed: usize,
    /// Number of destinations that are no longer impaired.
    pub removed: usize,
}
