//! The socket through which other commands reach the holder of a compose project: `ci`, an attached
//! `apply`, or the follower.
//!
//! The holder keeps the rules while no container runs, and acts for a user who may not enter the
//! containers. The socket is abstract, so nothing remains of it, and both ends check the other's
//! user. Messages are JSON lines between processes of one protocol.

mod client;
mod job_socket;
mod server;

use std::io;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixStream};
use std::time::Duration;

use nix::sys::socket::{getsockopt, sockopt::PeerCredentials};
use nix::unistd::Uid;
use serde::{Deserialize, Serialize};

pub(super) use self::client::Client;
pub use self::job_socket::{JobSocket, MountedJob};
pub(super) use self::server::Server;
use longhaul_agent::intent::NodeIntent;
use longhaul_agent::protocol::Request;
use longhaul_agent_client::inventory::Inventory;
use longhaul_core::random::fnv1a;
use longhaul_core::topology::{Node, NodeIndex, NodeName};
use longhaul_network::intended::{EncodedTable, LookupNode, RuleChange, Rules};
use longhaul_testbed::evidence::TrafficEvidence;
use longhaul_testbed::port::{AdapterStatus, ServicePort};
use longhaul_testbed::runtime_folder::root;
use longhaul_testbed::{NodeResponses, Reachability};

/// Timeout for the holder's reply. It may first have to wait for the engine or a measurement.
const TIMEOUT: Duration = Duration::from_secs(120);

/// A line from a command. A holder refuses all but its own protocol.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct ControlMessage<R> {
    protocol: u32,
    request: R,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) enum ControlRequest {
    Describe,
    Rules,
    Change(Box<ChangeRequest>),
    Survey,
    Evidence,
    /// Lets the faults from this index to the latest affect nothing.
    AllowIdle(usize),
    ResetAbandoned,
    /// Replaces the delay table, after an `apply` by the test of `ci`.
    Apply {
        table: Box<EncodedTable>,
        place: String,
        keeps_rules: bool,
    },
    /// Passes requests that only read or probe to the nodes of the last description.
    Ask(Vec<(NodeIndex, Request)>),
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct ChangeRequest {
    pub(super) change: RuleChange,
    /// The regions given with the command, each with the names of its nodes.
    pub(super) regions: Vec<(String, Vec<String>)>,
    /// Services of the compose file that the holder may not know.
    pub(super) services: Vec<LookupNode>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) enum ControlReply {
    Description(ProjectDescription),
    Rules(Rules),
    Survey(AdapterStatus),
    /// The state that only the holder knows.
    Evidence(Option<TrafficEvidence>),
    Changed {
        nodes: Vec<Node>,
        paths: Vec<(NodeIndex, NodeIndex)>,
        intents: Vec<(NodeIntent, NodeIntent)>,
        rules: Rules,
        operations: usize,
        backend_note: Option<String>,
        pending: Vec<[NodeName; 2]>,
        notes: Vec<String>,
        leaks: Vec<String>,
    },
    /// The answers of the nodes, and the nodes that have stopped since their description.
    Answers(NodeResponses, Vec<NodeIndex>),
    /// The call does not fit the project, as with an unknown name.
    Mismatch(String),
    Failed(String),
}

/// The nodes that the holder is connected to.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct ProjectDescription {
    pub(super) inventory: Inventory,
    pub(super) nodes: Vec<Node>,
    pub(super) members: Vec<LookupNode>,
    pub(super) machine: Option<NodeIndex>,
    pub(super) published: Vec<ServicePort>,
    /// The ways from each node to each node, over IPv4 and IPv6.
    pub(super) ways: Vec<Vec<[Reachability; 2]>>,
}

/// Returns the addresses of a project's holder: one for those who have its `token`, and one for
/// the commands of the same user.
fn addresses(project: &str, token: Option<&str>) -> io::Result<Vec<SocketAddr>> {
    let mut keys = Vec::from_iter(token.map(str::to_owned));
    let root = std::path::absolute(root())?;
    keys.push(format!("{} {}", Uid::effective(), root.display()));

    keys.iter()
        .map(|key| {
            let hash = fnv1a(format!("{project} {key}").bytes());
            SocketAddr::from_abstract_name(format!("longhaul-holder-{hash:016x}"))
        })
        .collect()
}

fn peer(stream: &UnixStream) -> io::Result<Uid> {
    Ok(Uid::from_raw(getsockopt(stream, PeerCredentials)?.uid()))
}

fn is_trusted(user: Uid) -> bool {
    user.is_root() || user == Uid::effective()
}
