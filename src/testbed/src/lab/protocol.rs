//! The control protocol of a lab's holder: JSON lines over a private Unix socket.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use longhaul_agent::version::Program;
use longhaul_core::topology::{Node, NodeIndex};
use longhaul_shaping::intended::Mtu;

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct ClientLine {
    /// The request ID, chosen by the client and echoed in the response.
    pub id: u64,
    pub ask: HolderRequest,
}

/// Just the ID of a request, for requests that cannot be parsed.
#[derive(Debug, Deserialize)]
pub(super) struct Numbered {
    pub id: u64,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub(super) enum HolderRequest {
    Info,
    /// Forward `request` to the agent of `node`, and return its response.
    Relay {
        node: NodeIndex,
        request: Value,
    },
    /// Return the namespaces of `node`, as descriptors attached to the response.
    Enter {
        node: NodeIndex,
    },
    /// Lock the lab against changes by other clients until [`HolderRequest::Release`], a
    /// disconnect, or lease expiry. The response is sent once the lock is granted.
    Reserve,
    /// Release the lock.
    Release,
    /// Keep the lab running after the client that started it disconnects.
    Detach,
    Stop,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct HolderLine {
    pub id: u64,
    pub tell: HolderResponse,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum HolderResponse {
    Info(LabInfo),
    Relayed {
        response: Value,
    },
    /// The namespaces are attached to this message as descriptors.
    Namespaces,
    Done,
    Failed {
        message: String,
    },
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LabInfo {
    pub name: String,
    pub nodes: Vec<Node>,
    pub source: String,
    /// PID of the holder, in the host's PID namespace.
    pub holder: i32,
    /// Start time, RFC 3339.
    pub since: String,
    /// The version of longhaul that runs the lab.
    #[serde(default)]
    pub program: Program,
}

/// The holder's first message, which reports whether the lab has started.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum StartResult {
    Ready(LabInfo),
    Failed {
        message: String,
    },
    /// The system does not let this user create namespaces.
    Refused {
        message: String,
    },
}

/// Parameters of a new holder, sent as one line on its standard input.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct LabConfig {
    /// Description of the lab, without the holder's PID.
    pub info: LabInfo,
    /// Environment variables for the agents, with facts that each would otherwise have to detect.
    pub environment: Vec<(String, String)>,
    /// Lease of an agent, or of a client that holds the lock, in milliseconds.
    pub lease_ms: u64,
    #[serde(flatten)]
    pub options: LabOptions,
}

/// Properties of a lab that are fixed when it starts.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct LabOptions {
    /// Set if the nodes can reach the surrounding network.
    pub outside: Option<Outside>,
    /// MTU of the nodes' interfaces; `None` for the Ethernet default.
    pub mtu: Option<Mtu>,
    /// True if the CPUs should be kept awake while the nodes exchange packets.
    pub keep_awake: bool,
}

/// The network surrounding a lab, as its nodes see it.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Outside {
    /// Text for `/etc/resolv.conf`, if a name server can be reached.
    pub resolver: Option<String>,
}
