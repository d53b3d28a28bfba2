//! The trait [`Testbed`], and the states of its nodes.

use std::time::Duration;

use crate::abilities::{ProbePlanner, Sessions, Standalone};
use crate::layout::HostLayout;
use crate::{OperationError, Reachability, TestbedError};
use longhaul_agent::protocol::{Request, Response};
use longhaul_agent::replay::now_ns;
use longhaul_core::outage_cause::OutageCause;
use longhaul_core::topology::{Node, NodeIndex};
use longhaul_measure::NodeClocks;

/// Responses in request order, with an error message for each node that did not respond.
pub type NodeResponses = Vec<Result<Response, String>>;

/// A set of nodes between which delays can be applied and measured.
///
/// The defaults describe nodes on one machine that are always connected. The last four methods
/// return the abilities that only some testbeds have.
pub trait Testbed: Send {
    /// Returns the nodes in index order.
    fn nodes(&self) -> &[Node];

    /// Sends requests to several nodes concurrently and waits for all responses.
    fn ask(&mut self, requests: Vec<(NodeIndex, Request)>) -> Result<NodeResponses, TestbedError>;

    fn agents(&self) -> AgentFacts {
        AgentFacts::default()
    }

    fn role(&self, _node: NodeIndex) -> NodeRole {
        NodeRole::Agent
    }

    fn state(&self, _node: NodeIndex) -> NodeState {
        NodeState::default()
    }

    /// Returns how `from` reaches `to` over IPv6 or IPv4.
    fn way(&self, _from: NodeIndex, _to: NodeIndex, _ipv6: bool) -> Reachability {
        Reachability::Usual
    }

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

    /// Acquires the testbed's lock and holds it until [`release`](Self::release). The default does
    /// nothing, for testbeds that commands cannot share.
    fn reserve(&mut self) -> Result<(), TestbedError> {
        Ok(())
    }

    /// Releases the lock taken by [`reserve`](Self::reserve).
    fn release(&mut self) {}

    fn standalone(&mut self) -> Option<&mut dyn Standalone> {
        None
    }

    fn sessions(&mut self) -> Option<&mut dyn Sessions> {
        None
    }

    /// Returns the networks between the nodes, if their agents look them up.
    fn layout(&self) -> Option<&HostLayout> {
        None
    }

    fn probe_planner(&mut self) -> Option<&mut dyn ProbePlanner> {
        None
    }
}

/// The properties that all agents of a testbed have.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct AgentFacts {
    /// True if each stores the members, its own rules and the end of its delays. Any machine can
    /// then name any subset of the nodes.
    pub remember_members: bool,
    /// True if a silent peer prolongs their measurements.
    pub await_silent_peers: bool,
    /// True if reaching them takes a login, which a running node can refuse.
    pub need_login: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NodeRole {
    Agent,
    /// Only an address, which neither delays nor measures packets.
    Destination,
    /// The machine of the containers. It has no agent, but they impair the packets that it sends.
    Machine,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Connectivity {
    #[default]
    Connected,
    /// The node may be running, but its agent cannot be reached.
    Lost,
    /// The node is a host that has refused the login.
    Refused,
    /// The node is a host that does not answer at all, or a stopped container.
    Down,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct NodeState {
    pub connectivity: Connectivity,
    /// True for a container whose network namespace no longer exists.
    pub has_exited: bool,
    /// True if the node can come back with its delays after a lost connection.
    pub may_return: bool,
    /// The time in which the node answered the last [`Testbed::clocks`], if it is so far away that
    /// each request delays a periodic measurement.
    pub distant_round_trip: Option<Duration>,
    /// The reason why the last probes to a target failed.
    pub probe_failure: Option<OutageCause>,
}

impl dyn Testbed + '_ {
    pub fn has_agent(&self, node: NodeIndex) -> bool {
        self.role(node) == NodeRole::Agent
    }

    /// Returns `true` if some node only answers probes.
    pub fn has_targets(&self) -> bool {
        (0..self.nodes().len()).any(|node| self.role(node) == NodeRole::Destination)
    }

    pub fn machine(&self) -> Option<NodeIndex> {
        (0..self.nodes().len()).find(|node| self.role(*node) == NodeRole::Machine)
    }

    pub fn is_lost(&self, node: NodeIndex) -> bool {
        self.state(node).connectivity != Connectivity::Connected
    }

    pub fn is_down(&self, node: NodeIndex) -> bool {
        self.state(node).connectivity == Connectivity::Down
    }

    pub fn has_exited(&self, node: NodeIndex) -> bool {
        self.state(node).has_exited
    }

    pub fn may_return(&self, node: NodeIndex) -> bool {
        self.state(node).may_return
    }

    /// Returns `true` if delays outlast the connection that applied them.
    pub fn keeps_delays(&mut self) -> bool {
        self.standalone().is_some()
    }

    /// Returns the nodes that were lost since the last call, each with the reason.
    pub fn newly_lost(&mut self) -> Vec<(NodeIndex, String)> {
        self.sessions().map_or_else(Vec::new, Sessions::newly_lost)
    }

    /// Fails if the connection to a node has ended. Sends no request to the agents.
    pub fn check_connection(&mut self) -> Result<(), TestbedError> {
        if let Some(standalone) = self.standalone() {
            return standalone.check_connection();
        }
        self.sessions().map_or(Ok(()), Sessions::check_connections)
    }

    /// Takes the testbed down if longhaul created it, and otherwise clears the reachable nodes. The
    /// others remove their delays when their leases expire.
    pub fn end(&mut self) -> Result<(), OperationError> {
        if let Some(standalone) = self.standalone() {
            standalone.shut_down()?;
        } else if self.sessions().is_some() {
            self.present()?.testbed().clear()?;
        }
        Ok(())
    }
}
