//! The trait `Testbed`, and the operations on all nodes of one.

use std::collections::BTreeSet;
use std::time::Duration;

use longhaul_agent::protocol::{self, ApplyOutcome};
use longhaul_agent_client::HostTestbed;
use longhaul_core::topology::{Node, NodeIndex};
use longhaul_matrix::DelayMatrix;
use longhaul_measure::{LargePacketReport, NodeClocks, ProbePattern, RateTestRequest};
use longhaul_network::compat::{FromEngine, Row, ToEngine, forward, released};
use longhaul_shaping::{BackendChoice, KernelCapabilities};
use longhaul_testbed::NodeEvent;
use longhaul_testbed::{
    Connectivity, ContainerChange, MeasureOptions, MeasurementData, MeasurementStart, NodeFailure,
    NodeReplayResult, NodeRole, NodeState, OperationError, Reachability, ReplayAcceptance,
    ReplayStart, Sessions, Standalone, TestbedError, WaitForEndFn,
};

use super::lab::Lab;
use super::protocol::{Compared, NodeStatus, Request, Response};
use super::timeline::Timeline;

pub type Answers = Vec<Result<Response, String>>;

pub trait Testbed: Send {
    fn nodes(&self) -> &[Node];

    fn ask(&mut self, requests: Vec<(NodeIndex, Request)>) -> Result<Answers, TestbedError>;

    fn clocks(&mut self) -> Result<NodeClocks, TestbedError> {
        Ok(NodeClocks::One)
    }

    fn now_ns(&self) -> u64 {
        longhaul_agent::replay::now_ns()
    }

    fn is_lost(&self, _node: NodeIndex) -> bool {
        false
    }

    fn has_agent(&self, _node: NodeIndex) -> bool {
        true
    }

    fn way(&self, _from: NodeIndex, _to: NodeIndex, _ipv6: bool) -> Reachability {
        Reachability::Usual
    }

    fn newly_lost(&mut self) -> Vec<(NodeIndex, String)> {
        Vec::new()
    }

    fn follow(&mut self) -> Result<Vec<(NodeIndex, ContainerChange)>, TestbedError> {
        Ok(Vec::new())
    }

    fn reserve(&mut self) -> Result<(), TestbedError> {
        Ok(())
    }

    fn release(&mut self) {}

    fn keeps_delays(&self) -> bool {
        false
    }

    fn end(self: Box<Self>) -> Result<(), OperationError> {
        Ok(())
    }

    fn end_waiter(&self) -> Result<Option<WaitForEndFn>, TestbedError> {
        Ok(None)
    }

    /// Returns the engine's testbed if this is one, so that its messages need no conversion.
    #[doc(hidden)]
    fn as_engine(&mut self) -> Option<&mut dyn longhaul_testbed::Testbed> {
        None
    }
}

/// Forwards the methods that both traits have with the same signature.
macro_rules! forward_shared_methods {
    ($shared:tt, $mutable:tt) => {
        forward! { to $shared
            fn nodes(&self) -> &[Node];
            fn now_ns(&self) -> u64;
            fn way(&self, from: NodeIndex, to: NodeIndex, ipv6: bool) -> Reachability;
        }

        forward! { to $mutable
            fn clocks(&mut self) -> Result<NodeClocks, TestbedError>;
            fn reserve(&mut self) -> Result<(), TestbedError>;
            fn release(&mut self);
        }
    };
}

/// Selects the engine's trait on a type that has both.
trait AsDyn: longhaul_testbed::Testbed + Sized {
    fn as_dyn(&self) -> &dyn longhaul_testbed::Testbed {
        self
    }

    fn as_dyn_mut(&mut self) -> &mut dyn longhaul_testbed::Testbed {
        self
    }
}

impl<T: longhaul_testbed::Testbed> AsDyn for T {}

impl Testbed for HostTestbed {
    forward_shared_methods!([.as_dyn()], [.as_dyn_mut()]);

    fn ask(&mut self, requests: Vec<(NodeIndex, Request)>) -> Result<Answers, TestbedError> {
        released(self.as_dyn_mut().ask(requests.to_engine()))
    }

    fn end(mut self: Box<Self>) -> Result<(), OperationError> {
        self.as_dyn_mut().end()
    }

    fn is_lost(&self, node: NodeIndex) -> bool {
        self.as_dyn().is_lost(node)
    }

    fn has_agent(&self, node: NodeIndex) -> bool {
        self.as_dyn().has_agent(node)
    }

    fn newly_lost(&mut self) -> Vec<(NodeIndex, String)> {
        Sessions::newly_lost(self)
    }

    fn follow(&mut self) -> Result<Vec<(NodeIndex, ContainerChange)>, TestbedError> {
        let events = Sessions::follow(self)?
            .into_iter()
            .filter_map(|(node, event)| match event {
                NodeEvent::Changed(change) => Some((node, change)),
                NodeEvent::Repaired(_) => None,
            });
        Ok(events.collect())
    }

    fn as_engine(&mut self) -> Option<&mut dyn longhaul_testbed::Testbed> {
        Some(self)
    }
}

impl Testbed for Lab {
    forward_shared_methods!([.engine.as_dyn()], [.engine.as_dyn_mut()]);

    fn ask(&mut self, requests: Vec<(NodeIndex, Request)>) -> Result<Answers, TestbedError> {
        released(self.engine.as_dyn_mut().ask(requests.to_engine()))
    }

    fn end(self: Box<Self>) -> Result<(), OperationError> {
        Ok(self.engine.stop()?)
    }

    fn keeps_delays(&self) -> bool {
        true
    }

    fn end_waiter(&self) -> Result<Option<WaitForEndFn>, TestbedError> {
        self.engine.end_waiter().map(Some)
    }

    fn as_engine(&mut self) -> Option<&mut dyn longhaul_testbed::Testbed> {
        Some(&mut self.engine)
    }
}

/// Presents a released testbed to the engine.
pub(super) struct Adapter<'a>(&'a mut dyn Testbed);

impl Adapter<'_> {
    pub(super) fn engine(&mut self) -> &mut dyn longhaul_testbed::Testbed {
        if self.0.as_engine().is_none() {
            return self;
        }
        self.0.as_engine().expect("checked above")
    }
}

impl longhaul_testbed::Testbed for Adapter<'_> {
    forward_shared_methods!([.0], [.0]);

    fn role(&self, node: NodeIndex) -> NodeRole {
        if self.0.has_agent(node) {
            NodeRole::Agent
        } else {
            NodeRole::Destination
        }
    }

    fn state(&self, node: NodeIndex) -> NodeState {
        let mut state = NodeState::default();
        if self.0.is_lost(node) {
            state.connectivity = Connectivity::Lost;
        }
        state
    }

    fn ask(
        &mut self,
        requests: Vec<(NodeIndex, protocol::Request)>,
    ) -> Result<longhaul_testbed::NodeResponses, TestbedError> {
        Ok(self.0.ask(released(requests))?.to_engine())
    }
}

// Rustdoc's JSON omits these methods, so `tests/compat/program.rs` checks their signatures.
impl dyn Testbed + '_ {
    forward! { to [.adapter().engine()]
        pub fn abilities(&mut self) -> Result<KernelCapabilities, OperationError>;
        pub fn clear(&mut self) -> Result<usize, OperationError>;
        pub fn statuses(&mut self) -> Result<Vec<Result<NodeStatus, String>>, TestbedError>;
        pub fn status(&mut self) -> Result<Vec<NodeStatus>, OperationError>;
        pub fn keep_for(&mut self, stay: Duration) -> Result<(), OperationError>;
        pub fn apply_matrix(&mut self, matrix: &DelayMatrix, backends: &[BackendChoice])
            -> Result<Vec<ApplyOutcome>, OperationError>;
        pub fn send_large(
            &mut self, ipv6: bool, paths: &[(NodeIndex, NodeIndex)], streams: &[RateTestRequest]
        ) -> Result<Vec<LargePacketReport>, OperationError>;
        pub fn measure(&mut self, options: MeasureOptions, started: &dyn Fn(MeasurementStart))
            -> Result<MeasurementData, OperationError>;
        pub fn measure_among(
            &mut self, nodes: &BTreeSet<NodeIndex>, options: MeasureOptions,
            started: &dyn Fn(MeasurementStart)
        ) -> Result<MeasurementData, OperationError>;
        pub fn measure_from(&mut self, options: MeasureOptions, pattern: ProbePattern, start_ns: u64)
            -> Result<MeasurementData, OperationError>;
        pub fn finish_measuring(&mut self, run: u64) -> Result<(), OperationError>;
        pub fn common_start(&mut self) -> Result<u64, OperationError>;
        pub fn begin_replay(&mut self) -> Result<ReplayStart, OperationError>;
        pub fn begin_replay_at(&mut self, clocks: &NodeClocks, start_ns: u64)
            -> Result<ReplayStart, OperationError>;
        pub fn switches(&mut self, nodes: &[NodeIndex], from: u64)
            -> Result<Vec<NodeReplayResult>, TestbedError>;
        pub fn stop_replay(&mut self, nodes: &[NodeIndex])
            -> Result<Vec<NodeReplayResult>, TestbedError>;
    }

    pub fn apply(
        &mut self,
        rows: Vec<Row>,
        backends: &[BackendChoice],
    ) -> Result<Vec<ApplyOutcome>, OperationError> {
        self.adapter().engine().apply(rows.to_engine(), backends)
    }

    pub fn compare(
        &mut self,
        rows: Vec<Row>,
        backends: &[BackendChoice],
    ) -> Result<Vec<Compared>, OperationError> {
        released(self.adapter().engine().compare(rows.to_engine(), backends))
    }

    pub fn change<T, E: From<OperationError>>(
        &mut self,
        change: impl FnOnce(&[Node], &[NodeStatus]) -> Result<(Vec<Row>, T), E>,
    ) -> Result<(Vec<ApplyOutcome>, T), E> {
        self.adapter().engine().change(|nodes, statuses| {
            let visible = Vec::<NodeStatus>::from_engine(statuses.to_vec());
            let (rows, result) = change(nodes, &visible)?;
            let mut changed = rows.to_engine();
            // A row that the caller leaves alone keeps the settings that the caller cannot see.
            for (node, (row, status)) in rows.iter().zip(&visible).enumerate() {
                if *row == status.row {
                    changed[node].clone_from(&statuses[node].row);
                }
            }
            Ok((changed, result))
        })
    }

    pub fn order_replay(
        &mut self,
        name: &str,
        timeline: &Timeline,
        backends: &[BackendChoice],
    ) -> Result<Vec<ReplayAcceptance>, OperationError> {
        self.adapter()
            .engine()
            .order_replay(name, &timeline.engine, backends)
    }

    pub fn present(&mut self) -> Result<Present<'_>, TestbedError> {
        let mut adapter = self.adapter();
        let present = adapter.engine().present()?;
        Ok(Present {
            indices: present.places().to_vec(),
            nodes: present.as_dyn().nodes().to_vec(),
            failures: present.failures(),
            whole: self,
        })
    }

    pub(super) fn adapter(&mut self) -> Adapter<'_> {
        Adapter(self)
    }
}

/// The reachable subset of a testbed.
pub struct Present<'a> {
    whole: &'a mut dyn Testbed,
    indices: Vec<NodeIndex>,
    nodes: Vec<Node>,
    failures: Vec<NodeFailure>,
}

impl Present<'_> {
    pub fn testbed(&mut self) -> &mut dyn Testbed {
        self
    }

    pub fn places(&self) -> &[NodeIndex] {
        &self.indices
    }

    pub fn failures(&self) -> Vec<NodeFailure> {
        self.failures.clone()
    }

    pub fn among<T>(&self, all: Vec<T>) -> Vec<T> {
        all.into_iter()
            .enumerate()
            .filter(|(node, _)| self.indices.contains(node))
            .map(|(_, item)| item)
            .collect()
    }
}

impl Testbed for Present<'_> {
    forward! { to [.whole]
        fn now_ns(&self) -> u64;
        fn reserve(&mut self) -> Result<(), TestbedError>;
        fn release(&mut self);
    }

    fn nodes(&self) -> &[Node] {
        &self.nodes
    }

    fn ask(&mut self, mut requests: Vec<(NodeIndex, Request)>) -> Result<Answers, TestbedError> {
        for (node, _) in &mut requests {
            *node = self.indices[*node];
        }
        self.whole.ask(requests)
    }

    fn clocks(&mut self) -> Result<NodeClocks, TestbedError> {
        Ok(match self.whole.clocks()? {
            NodeClocks::One => NodeClocks::One,
            NodeClocks::Apart(hosts) => NodeClocks::Apart(self.among(hosts)),
        })
    }

    fn is_lost(&self, node: NodeIndex) -> bool {
        self.whole.is_lost(self.indices[node])
    }

    fn has_agent(&self, node: NodeIndex) -> bool {
        self.whole.has_agent(self.indices[node])
    }

    fn way(&self, from: NodeIndex, to: NodeIndex, ipv6: bool) -> Reachability {
        self.whole.way(self.indices[from], self.indices[to], ipv6)
    }
}
