//! Sessions and replays of an agent, on a node that the caller implements.

use std::io::{self, BufRead, Write};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use longhaul_agent::peer_version::{self, ProtocolRange};
use longhaul_agent::protocol::{self, ApplyOutcome, InterfaceInfo, ReplayProgress, ReplayState};
use longhaul_agent::replay;
use longhaul_agent::request_failure::RequestFailure;
use longhaul_agent::session::{self, MeasurementInterrupt, MeasurementRunner};
use longhaul_network::compat::{FromEngine, Row, ToEngine, forward, mirror, released, serialized};
use longhaul_shaping::{BackendChoice, KernelCapabilities};

use super::protocol::{Compared, NodeStatus, ReplayOrder, Request, Response, TakeUp};

pub trait NodeControl {
    fn abilities(&mut self) -> KernelCapabilities;
    fn place(&mut self) -> Result<InterfaceInfo, RequestFailure>;
    fn apply(&mut self, row: &Row, backend: BackendChoice) -> Result<ApplyOutcome, RequestFailure>;
    fn clear(&mut self) -> Result<usize, RequestFailure>;
    fn status(&mut self) -> Result<NodeStatus, RequestFailure>;
    fn compare(&mut self, row: &Row, backend: BackendChoice) -> Result<Compared, RequestFailure>;
    fn replay(&mut self, order: ReplayOrder) -> Result<Response, RequestFailure>;
    fn begin_replay(&mut self, start_realtime_ns: u64) -> Result<(), RequestFailure>;
    fn switches(&mut self, from: u64) -> ReplayState;
    fn stop_replay(&mut self);
    fn take_up(&mut self, taken: TakeUp) -> Result<ReplayState, RequestFailure>;
}

struct NodeAdapter<'a>(&'a mut dyn NodeControl);

impl session::NodeControl for NodeAdapter<'_> {
    forward! { to [.0]
        fn abilities(&mut self) -> KernelCapabilities;
        fn place(&mut self) -> Result<InterfaceInfo, RequestFailure>;
        fn clear(&mut self) -> Result<usize, RequestFailure>;
        fn begin_replay(&mut self, start_realtime_ns: u64) -> Result<(), RequestFailure>;
        fn switches(&mut self, from: u64) -> ReplayState;
        fn stop_replay(&mut self);
    }

    fn apply(
        &mut self,
        row: &longhaul_shaping::Row,
        backend: BackendChoice,
    ) -> Result<ApplyOutcome, RequestFailure> {
        self.0.apply(&Row::from_engine(row.clone()), backend)
    }

    fn status(&mut self) -> Result<protocol::NodeStatus, RequestFailure> {
        self.0.status().to_engine()
    }

    fn compare(
        &mut self,
        row: &longhaul_shaping::Row,
        backend: BackendChoice,
    ) -> Result<protocol::RowDiff, RequestFailure> {
        self.0
            .compare(&Row::from_engine(row.clone()), backend)
            .to_engine()
    }

    fn replay(
        &mut self,
        order: protocol::ReplayRequest,
    ) -> Result<protocol::Response, RequestFailure> {
        self.0.replay(released(order)).to_engine()
    }

    fn take_up(
        &mut self,
        taken: protocol::ReplayResumption,
    ) -> Result<ReplayState, RequestFailure> {
        self.0.take_up(released(taken))
    }
}

pub fn serve(
    input: impl BufRead + Send + 'static,
    output: impl Write + Send + 'static,
    node: &mut dyn NodeControl,
    runner: impl MeasurementRunner,
    interrupt: impl Fn(MeasurementInterrupt) + Send + Sync + 'static,
) -> io::Result<()> {
    session::serve(input, output, &mut NodeAdapter(node), runner, interrupt)
}

pub trait Switching: Send + 'static {
    fn prepare(&mut self, row: &Row) -> Result<usize, String>;
    fn switch(&mut self) -> Result<u64, String>;
}

struct SwitchingAdapter<S>(Arc<Mutex<S>>);

impl<S: Switching> replay::ImpairmentSwitcher for SwitchingAdapter<S> {
    fn prepare(&mut self, row: &longhaul_shaping::Row) -> Result<usize, String> {
        let mut node = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        node.prepare(&Row::from_engine(row.clone()))
    }

    fn switch(&mut self) -> Result<u64, String> {
        let mut node = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        node.switch()
    }
}

#[derive(Default)]
pub struct Replay {
    engine: replay::Replay,
    rows: OnceLock<Vec<Row>>,
}

impl Replay {
    forward! { to [.engine]
        pub fn state(&self, from: u64) -> ReplayState;
        pub fn progress(&self) -> Option<ReplayProgress>;
    }

    forward! { to [.engine_mut()]
        pub fn stop(&mut self);
        pub fn forget(&mut self);
    }

    pub fn accept(&mut self, order: ReplayOrder) {
        self.engine_mut().accept(order.to_engine());
    }

    pub fn begin<S: Switching>(
        &mut self,
        node: Arc<Mutex<S>>,
        start_ns: u64,
    ) -> Result<(), RequestFailure> {
        let node = Arc::new(Mutex::new(SwitchingAdapter(node)));
        self.engine_mut().begin(node, start_ns)
    }

    pub fn take_up<S: Switching>(
        &mut self,
        node: Arc<Mutex<S>>,
        taken: TakeUp,
    ) -> Result<(), String> {
        let node = Arc::new(Mutex::new(SwitchingAdapter(node)));
        self.engine_mut().take_up(node, taken.to_engine())
    }

    pub fn rows(&self) -> impl Iterator<Item = &Row> {
        self.rows
            .get_or_init(|| self.engine.rows().map(Row::from_engine).collect())
            .iter()
    }

    fn engine_mut(&mut self) -> &mut replay::Replay {
        self.rows.take();
        &mut self.engine
    }
}

mirror! {
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct Program: extended peer_version::PeerVersion {
        pub version: String,
        pub protocols: ProtocolRange,
    }
}

impl Program {
    forward! { to [.to_engine()]
        pub fn own() -> Self;
        pub fn explain(&self, failure: RequestFailure, advice: &str) -> RequestFailure;
    }

    pub fn refusal(&self, request: &Request, advice: &str) -> Option<String> {
        self.to_engine().refusal(&request.to_engine(), advice)
    }
}

impl Default for Program {
    fn default() -> Self {
        released(peer_version::PeerVersion::default())
    }
}

serialized!(Program);
