//! The abilities that only some kinds of [`Testbed`](crate::Testbed) have.

use std::any::Any;
use std::time::Duration;

use crate::real_delays::PathBaselines;
use crate::{MeasurementStart, TestbedError};
use longhaul_agent::hold_request::DelayHolder;
use longhaul_core::topology::NodeIndex;

/// A testbed that runs by itself, as a lab does. It keeps its delays, and ends as a whole.
pub trait Standalone {
    fn check_connection(&mut self) -> Result<(), TestbedError>;

    fn end_waiter(&self) -> Result<WaitForEndFn, TestbedError>;

    fn shut_down(&mut self) -> Result<(), TestbedError>;
}

/// A testbed that has a session with each node, and therefore loses and regains them one by one.
pub trait Sessions: Any {
    /// Returns the nodes that were lost since the last call, each with the reason.
    fn newly_lost(&mut self) -> Vec<(NodeIndex, String)>;

    fn check_connections(&mut self) -> Result<(), TestbedError>;

    /// Claims the nodes for this command until the connection ends. Fails with
    /// [`ErrorKind::Held`](crate::ErrorKind::Held) if another command has claimed one of them.
    fn hold(&mut self, holder: &DelayHolder) -> Result<(), TestbedError>;

    /// Regains the lost nodes that are back, and repairs the held delays. Call this periodically.
    fn follow(&mut self) -> Result<Vec<(NodeIndex, NodeEvent)>, TestbedError>;

    /// Regains the lost nodes that are back, for a command that only measures at this `interval`.
    /// From then on, a silent node is given up early.
    fn prepare_round(&mut self, interval: Duration);

    /// Returns the interface that the agent of a node has reported.
    fn interface(&self, node: NodeIndex) -> Option<&str>;

    /// Makes the agents keep the latency of these paths with their next rows.
    fn keep_baselines(&mut self, baselines: PathBaselines);

    /// Stores `owner` with the rows that hosts get from now on.
    fn set_owner(&mut self, owner: longhaul_agent::matrix_owner::MatrixOwner);
}

/// A testbed that takes part in scheduling its probes.
pub trait ProbePlanner {
    /// Puts `nodes` into the order from which the schedule of a measurement pairs them.
    fn order_for_probing(&self, _nodes: &mut [NodeIndex]) {}

    /// Announces a measurement, so that a periodic one can be ended on schedule.
    fn plan_probes(&mut self, _start: MeasurementStart, _grace: Duration) {}
}

/// A function that blocks until a testbed has ended.
pub type WaitForEndFn = Box<dyn FnOnce() + Send>;

/// An event of a node whose delays are held.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NodeEvent {
    Changed(ContainerChange),
    /// The node differed from its desired state until now.
    Repaired(crate::reconcile::Drift),
}

/// A state change of a container, whose network namespace lasts only while it runs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ContainerChange {
    Ended,
    /// The container has restarted, and any delays are restored.
    Back {
        /// Time from the restart until the delays were restored.
        gap: Option<Duration>,
    },
    /// The container is running, but has lost its interface or address.
    Disconnected,
    /// The container has rejoined its network, and any delays are restored.
    Reconnected,
    /// The container has restarted, but its delays could not be restored.
    Failed(String),
}
