//! The events of a simulated application.

use longhaul_core::topology::NodeIndex;

use crate::rescheduling::migration::ServiceInstanceId;

/// A simulation event. Calls are identified by their slot (index) in the call table.
#[derive(Debug, Clone, Copy)]
pub(super) enum SimulationEvent {
    /// A client sends a request of this kind.
    Send(usize),
    /// Retransmits a packet that has been lost the given number of times.
    Again(usize, PacketDirection, u32),
    /// A call reaches its instance.
    Arrive(usize),
    /// A call may have ended its computing on this node.
    Computed(NodeIndex),
    /// A service finishes its own processing of a call, not counting the calls that it makes.
    Worked(usize),
    /// A call's response reaches its caller.
    Answered(usize),
    /// An instance becomes ready.
    Ready(ServiceInstanceId),
    /// Every balancer knows the instance.
    Known(ServiceInstanceId),
    /// An instance has drained.
    Idle(ServiceInstanceId),
    Failed(ServiceInstanceId),
}

/// The content of a packet: a call or its response.
#[derive(Debug, Clone, Copy)]
pub(super) enum PacketDirection {
    Request,
    Response,
}
