//! Testbeds: nodes between which delays are applied and measured.
//!
//! Commands access testbeds through the interface in [`port`]. Its adapters are the [`lab`],
//! [`hosts`] reached by ssh, [`containers`], and, in another crate, the nodes and pods of a
//! cluster. Each provides a [`Testbed`]: a set of nodes whose agents handle requests. Operations on
//! top of that are implemented once, as methods of `dyn Testbed`.
//!
//! This applies a matrix to a running [`lab::Lab`], with the default backend on each node:
//!
//! ```no_run
//! use std::path::Path;
//!
//! use longhaul_formats::ReadOptions;
//! use longhaul_testbed::{Testbed, lab::Lab};
//!
//! let matrix = longhaul_formats::read(Path::new("net.csv"), ReadOptions::default())?;
//! let mut testbed: Box<dyn Testbed> = Box::new(Lab::connect("net")?);
//! testbed.apply_matrix(&matrix, &[])?;
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod apply;
#[doc(hidden)]
pub mod ci;
pub mod containers;
#[doc(hidden)]
pub mod enclosing_job;
mod error;
#[doc(hidden)]
pub mod evidence;
#[cfg(test)]
mod fake;
mod file_digest;
#[cfg(test)]
mod fixtures;
pub mod hosts;
pub mod inventory;
pub mod judgement;
pub mod lab;
mod large_packets;
mod network_namespace;
mod node_loss;
mod node_operations;
mod parallel;
mod path_measurement;
mod ping;
#[doc(hidden)]
pub mod port;
mod reachability;
mod reachable_nodes;
#[doc(hidden)]
pub mod rejection;
mod replay;
mod request_timeouts;
#[doc(hidden)]
pub mod supervision;
pub mod verification;

pub use apply::backends_in_words;
pub use error::{ErrorKind, TestbedError};
pub use node_operations::{NodeFailure, OperationError};
pub use path_measurement::{MeasureOptions, MeasurementData, MeasurementStart};
pub use reachability::Reachability;
pub use reachable_nodes::ReachableNodes;
pub use replay::{NodeReplayResult, ReplayAcceptance, ReplayStart};

use std::time::Duration;

use longhaul_agent::hold_request::DelayHolder;
use longhaul_agent::protocol::{Request, Response};
use longhaul_agent::replay::now_ns;
use longhaul_core::topology::{Node, NodeIndex};
use longhaul_measure::NodeClocks;

/// Responses in request order, with an error message for each node that did not respond.
pub type NodeResponses = Vec<Result<Response, String>>;

/// A function that blocks until a testbed has ended.
pub type WaitForEndFn = Box<dyn FnOnce() + Send>;

/// A set of nodes between which delays can be applied and measured.
pub trait Testbed: Send {
    /// Returns the nodes in index order.
    fn nodes(&self) -> &[Node];

    /// Sends requests to several nodes concurrently and waits for all responses.
    fn ask(&mut self, requests: Vec<(NodeIndex, Request)>) -> Result<NodeResponses, TestbedError>;

    /// Returns the offsets between the nodes' clocks, measuring them unless all nodes share one
    /// clock.
    fn clocks(&mut self) -> Result<NodeClocks, TestbedError> {
        Ok(NodeClocks::One)
    }

    /// Returns the controller's time in nanoseconds since the Unix epoch. It is the reference for
    /// [`Testbed::clocks`].
    fn now_ns(&self) -> u64 {
        now_ns()
    }

    /// Returns `true` if a node has become unreachable.
    fn is_lost(&self, _node: NodeIndex) -> bool {
        false
    }

    /// Fails if the connection to a node has ended. Sends no request to the agents.
    #[doc(hidden)]
    fn check_connection(&mut self) -> Result<(), TestbedError> {
        Ok(())
    }

    /// Returns `true` if a node has an agent. A node without one is only a destination, and neither
    /// delays nor measures packets.
    fn has_agent(&self, _node: NodeIndex) -> bool {
        true
    }

    /// Returns the interface that the agent of a host has reported.
    #[doc(hidden)]
    fn interface(&self, _node: NodeIndex) -> Option<&str> {
        None
    }

    /// Returns the networks between the nodes, if they are hosts whose agents keep their members.
    #[doc(hidden)]
    fn layout(&self) -> Option<&hosts::HostLayout> {
        None
    }

    /// Makes the agents keep the latency of these paths with their next rows.
    #[doc(hidden)]
    fn keep_baselines(&mut self, _baselines: hosts::PathBaselines) {}

    /// Prepares for measurements at this interval: a silent node is given up early, and
    /// [`reconnect`](Self::reconnect) regains it.
    #[doc(hidden)]
    fn observe_every(&mut self, _interval: Duration) {}

    /// Returns the time in which a node answered the last [`clocks`](Self::clocks), if it is so far
    /// away that each request delays a periodic measurement.
    #[doc(hidden)]
    fn distant_round_trip(&self, _node: NodeIndex) -> Option<Duration> {
        None
    }

    /// Announces a measurement, so that a periodic one can be ended on schedule.
    #[doc(hidden)]
    fn plan_probes(&mut self, _start: MeasurementStart, _grace: Duration) {}

    /// Replaces the nodes with those of a cluster's current agent pods. New agents are connected in
    /// the background.
    #[doc(hidden)]
    fn follow_pods(&mut self, _pods: inventory::Inventory) -> Result<(), TestbedError> {
        Ok(())
    }

    /// Connects to the lost nodes that are back. It does not wait for the others.
    #[doc(hidden)]
    fn reconnect(&mut self) {}

    /// Returns `true` if the connection to a node is restored whenever it is lost.
    #[doc(hidden)]
    fn may_return(&self, _node: NodeIndex) -> bool {
        false
    }

    /// Returns the node that is the machine of the containers. It has no agent, but the containers
    /// impair the packets that it sends.
    #[doc(hidden)]
    fn machine(&self) -> Option<NodeIndex> {
        None
    }

    /// Puts `nodes` into the order from which the schedule of a measurement pairs them.
    #[doc(hidden)]
    fn order_for_probing(&self, _nodes: &mut [NodeIndex]) {}

    /// Returns how `from` reaches `to` over IPv6 or IPv4.
    fn way(&self, _from: NodeIndex, _to: NodeIndex, _ipv6: bool) -> Reachability {
        Reachability::Usual
    }

    /// Returns the nodes that were lost since the last call, each with the reason.
    fn newly_lost(&mut self) -> Vec<(NodeIndex, String)> {
        Vec::new()
    }

    /// Restores the delays of restarted containers, and returns the containers' state changes. Call
    /// this periodically.
    fn follow(&mut self) -> Result<Vec<(NodeIndex, ContainerChange)>, TestbedError> {
        Ok(Vec::new())
    }

    /// Acquires the testbed's lock and holds it until [`release`](Self::release). The default does
    /// nothing, for testbeds that commands cannot share.
    fn reserve(&mut self) -> Result<(), TestbedError> {
        Ok(())
    }

    /// Claims the nodes for this command until the connection ends. Fails with [`ErrorKind::Held`]
    /// if another command has claimed one of them.
    #[doc(hidden)]
    fn hold(&mut self, _holder: &DelayHolder) -> Result<(), TestbedError> {
        Ok(())
    }

    /// Returns `true` if a node is a container that has exited, so its network namespace no longer
    /// exists.
    #[doc(hidden)]
    fn has_exited(&self, _node: NodeIndex) -> bool {
        false
    }

    /// Returns `true` if a node is a host that does not answer at all, or a stopped container.
    #[doc(hidden)]
    fn is_down(&self, _node: NodeIndex) -> bool {
        false
    }

    /// Releases the lock taken by [`reserve`](Self::reserve).
    fn release(&mut self) {}

    /// Returns `true` if delays outlast the connection that applied them.
    fn keeps_delays(&self) -> bool {
        false
    }

    /// Takes the testbed down if longhaul created it, and otherwise only clears its delays.
    fn end(self: Box<Self>) -> Result<(), OperationError> {
        Ok(())
    }

    /// Returns a function that blocks until the testbed shuts down, or `None` for testbeds that
    /// only lose nodes individually.
    fn end_waiter(&self) -> Result<Option<WaitForEndFn>, TestbedError> {
        Ok(None)
    }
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

fn nanos(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}
