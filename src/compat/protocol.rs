//! The messages between commands and agents.

use std::net::IpAddr;

use longhaul_agent::peer_version::ProtocolRange;
use longhaul_agent::protocol::{
    self as engine, ApplyOutcome, DestinationChanges, InterfaceInfo, ReplayProgress, ReplayState,
};
use longhaul_agent::request_failure::RequestFailure;
use longhaul_core::units::Span;
use longhaul_measure::{
    LargePacketReport, LargePacketRequest, ProbeReport, ProbeRequest, SinkPorts,
};
use longhaul_network::compat::{FromEngine, Row, ToEngine, forward, mirror, serialized};
use longhaul_shaping::timeline::{ReplayGap, ReplaySchedule};
use longhaul_shaping::{Backend, BackendChoice, KernelCapabilities};

use super::shaping::RowChange;

#[derive(Debug, serde::Serialize, serde::Deserialize)]
pub struct RequestLine<T> {
    pub id: u64,
    pub request: T,
}

#[derive(Debug, serde::Serialize, serde::Deserialize)]
pub struct ResponseLine<T> {
    pub id: u64,
    pub response: T,
}

mirror! {
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub enum Request: engine::Request {
        Hello,
        Handshake { protocols: ProtocolRange },
        Ready,
        Apply { row: Row, backend: BackendChoice },
        Clear,
        Status,
        Probe(order: ProbeRequest),
        FinishProbe { run: u64 },
        OpenSink { address: IpAddr, lifetime: Span },
        SendLarge(order: LargePacketRequest),
        Compare { row: Row, backend: BackendChoice },
        Replay(order: ReplayOrder),
        BeginReplay { start_realtime_ns: u64 },
        Switches { from: u64 },
        StopReplay,
        TakeUp(replay: Box<TakeUp>),
        Detach { seconds: u64 },
        Reserve { by: String },
        Release,
        HandOver,
    }
    // No released operation sends a later request. This one changes nothing.
    else Self::Ready
}

impl Request {
    pub fn protocol(&self) -> Option<u32> {
        self.to_engine().protocol()
    }
}

mirror! {
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub enum Response: engine::Response {
        Hello {
            version: String,
            protocols: ProtocolRange,
            abilities: Box<KernelCapabilities>,
            boot: String,
            now_realtime_ns: u64,
            place: InterfaceInfo,
        },
        Ready { now_realtime_ns: u64 },
        Applied(applied: ApplyOutcome),
        Cleared { operations: usize },
        Status(status: Box<NodeStatus>),
        Probed(report: Box<ProbeReport>),
        ProbeFinishes,
        SinkOpen(ports: SinkPorts),
        LargeSent(report: LargePacketReport),
        Compared(compared: Box<Compared>),
        Replaying { backend: Backend, reason: String, operations: Vec<usize> },
        ReplayBegun,
        Switched(state: ReplayState),
        Detached { seconds: u64 },
        Reserved,
        Taken { by: String, since: String },
        Released,
        HandedOver { wanted: Option<Box<Request>>, seconds: Option<u64> },
        Failed(failure: RequestFailure),
    }
    else Self::Failed("this response belongs to a later protocol".into())
}

mirror! {
    #[derive(Debug, Clone, Default, PartialEq, Eq)]
    pub struct NodeStatus: extended engine::NodeStatus {
        pub backend: Option<Backend>,
        pub row: Row,
        pub differences: Vec<String>,
        pub traffic: Option<Traffic>,
        pub restarts: Vec<String>,
        pub replay: Option<ReplayProgress>,
    }
}

mirror! {
    #[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
    pub struct Traffic: extended engine::BackendCounters {
        pub packets: u64,
        pub dropped: u64,
        pub drops_unknown: bool,
        pub queue_drops: u64,
        pub uplink_wait_ns: Option<u64>,
        pub downlink_wait_ns: Option<u64>,
        pub late: u64,
    }
}

mirror! {
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct Compared: exact engine::RowDiff {
        pub backend: Backend,
        pub reason: String,
        pub operations: Vec<String>,
        pub destinations: DestinationChanges,
        pub applied: Option<Row>,
        pub differences: Vec<String>,
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReplayOrder {
    pub name: String,
    pub steps: Vec<ReplayStep>,
    pub pace: ReplaySchedule,
    pub backend: BackendChoice,
}

impl FromEngine for ReplayOrder {
    type Engine = engine::ReplayRequest;

    fn from_engine(request: Self::Engine) -> Self {
        let steps = request.steps.iter().map(ReplayStep::from_engine).collect();
        Self {
            name: request.name,
            steps,
            pace: request.pace,
            backend: request.backend,
        }
    }
}

impl ToEngine for ReplayOrder {
    fn to_engine(&self) -> Self::Engine {
        engine::ReplayRequest {
            name: self.name.clone(),
            steps: self.steps.iter().map(ReplayStep::to_engine).collect(),
            pace: self.pace,
            backend: self.backend,
        }
    }
}

impl ReplayOrder {
    forward! { to [.to_engine()]
        pub fn latest(&self, start_ns: u64, now_ns: u64) -> u64;
        pub fn row(&self, number: u64) -> Row;
    }
}

mirror! {
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct ReplayStep: exact engine::ReplayStep {
        pub at: Span,
        pub name: String,
        pub change: RowChange,
    }
}

mirror! {
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct TakeUp: exact engine::ReplayResumption {
        pub order: ReplayOrder,
        pub start_realtime_ns: u64,
        pub before: Option<Request>,
        pub gaps: Vec<ReplayGap>,
    }
}

serialized!(Compared, NodeStatus, Request, Response, Traffic);
serialized!(ReplayOrder, ReplayStep, TakeUp);
