//! The control protocol between clients and a running lab: JSON Lines over a private Unix socket.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use longhaul_agent::central_line::DelayLineMode;
use longhaul_agent::peer_version::PeerVersion;
use longhaul_core::log::{LogLine, Verbosity};
use longhaul_core::topology::{Node, NodeIndex};
use longhaul_network::intended::{IntendedNetwork, Mtu, TcpSettings};

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct ClientMessage<R = Value> {
    /// The request ID, chosen by the client and echoed in the response.
    pub id: u64,
    pub ask: LabRequest<R>,
    /// Asks for the lines that an agent logs for a relayed request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub log: Option<Verbosity>,
    pub protocol: u32,
}

/// Only the ID of a request, used to respond to a request that cannot be fully parsed.
#[derive(Debug, Deserialize)]
pub(super) struct RequestHeader {
    pub id: u64,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub(super) enum LabRequest<R = Value> {
    Info,
    /// List the gaps since the start of the lab.
    Gaps,
    /// Report the packets of each fault and the Unix connections, if the lab is that of a test.
    Evidence,
    /// Add a fault to that evidence.
    Fault(super::job_evidence::FaultNotice),
    /// List the servers that listen only on loopback addresses.
    LoopbackServers,
    /// Reset the closed connections whose data has not been acknowledged.
    ResetAbandoned,
    /// Let one TCP connection keep this many bytes in flight.
    RaiseTcpBuffers(u64),
    /// Forward `request` to the agent of `node`, and return its response.
    Relay {
        node: NodeIndex,
        request: R,
    },
    /// Return the namespaces of `node`, as descriptors attached to the response.
    Enter {
        node: NodeIndex,
    },
    /// Lock the lab against changes by other clients until [`LabRequest::Release`], a
    /// disconnect, or lease expiry. The response is sent once the lock is granted.
    Reserve,
    /// Release the lock taken with [`LabRequest::Reserve`].
    Release,
    /// Keep the lab running after the client that started it disconnects.
    Detach,
    Stop,
}

impl<R> LabRequest<R> {
    /// Returns `true` for the requests that list and stop a lab, whose form never changes.
    pub(super) const fn is_in_every_protocol(&self) -> bool {
        matches!(self, Self::Info | Self::Stop)
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct LabResponseMessage {
    pub id: u64,
    pub tell: LabResponse,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub log: Vec<LogLine>,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum LabResponse {
    Info(LabInfo),
    Gaps(Vec<longhaul_testbed::port::DelayGap>),
    Evidence(Option<super::job_evidence::LabEvidence>),
    LoopbackServers(Vec<(NodeIndex, std::net::SocketAddr)>),
    Relayed {
        response: Value,
    },
    /// The requested namespaces, attached to this message as file descriptors.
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
    /// PID of the lab's holder (supervising) process, in the host's PID namespace.
    pub holder: i32,
    /// The lab's start time, in RFC 3339 format.
    pub since: String,
    /// The version of longhaul that runs the lab.
    pub program: PeerVersion,
    #[serde(default)]
    pub mtu: Mtu,
}

impl LabInfo {
    /// Returns the error for a command that speaks another protocol than this lab.
    pub(super) fn other_protocol(&self) -> String {
        let Self { name, program, .. } = self;
        format!(
            "lab `{name}` runs longhaul {}, which speaks another protocol; stop it with \
             `longhaul lab down {name}`, and start it again",
            program.version
        )
    }
}

/// The first message from a new lab process, which reports whether the lab has started.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum StartResult {
    /// Precedes the result.
    Log(Vec<LogLine>),
    Ready(LabInfo),
    Failed {
        message: String,
    },
    /// The system does not let this user create namespaces.
    Refused {
        message: String,
    },
}

/// Configuration of a new lab, sent to its holder process as one line on standard input.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct LabConfig {
    /// Description of the lab. Its `holder` PID is not filled in yet.
    pub info: LabInfo,
    /// Environment variables for the agents. They pass on system properties, so that each agent
    /// need not detect them.
    pub environment: Vec<(String, String)>,
    /// How long an agent, or a client that holds the lab's lock, may be silent, in milliseconds.
    pub lease_ms: u64,
    /// Asks for the lines that building the network logs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub log: Option<Verbosity>,
    #[serde(flatten)]
    pub options: LabOptions,
}

/// Properties of a lab that are fixed when it starts.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
#[allow(clippy::struct_excessive_bools)] // The options are independent.
pub struct LabOptions {
    /// Settings for access to the host's network; `None` for an isolated lab.
    pub outside: Option<HostNetworkAccess>,
    /// MTU of the nodes' interfaces; `None` for the Ethernet default.
    pub mtu: Option<Mtu>,
    /// True if the CPUs should be kept awake while the nodes exchange packets.
    pub keep_awake: bool,
    pub tcp: TcpSettings,
    /// The bytes that TCP must be able to keep in flight, unless `tcp` sets its buffers.
    pub bytes_in_flight: u64,
    pub line: DelayLineMode,
    /// True for the lab of `longhaul wrap`, whose first node reaches the outside through the
    /// second.
    pub is_wrapper: bool,
    /// True if the lab counts the effects of faults, by which a test is judged.
    pub is_for_test: bool,
    /// True if the lab of a test also looks for connections over Unix sockets.
    pub watches_sockets: bool,
}

impl LabOptions {
    /// Returns the options that a network file sets.
    pub fn from_intended(intended: &IntendedNetwork) -> Self {
        Self {
            mtu: intended.mtu(),
            tcp: intended.tcp().clone(),
            bytes_in_flight: intended.bytes_in_flight(),
            ..Self::default()
        }
    }
}

/// Settings for a lab's access to the host's network.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct HostNetworkAccess {
    /// Text for `/etc/resolv.conf`, if a name server can be reached.
    pub resolver: Option<String>,
}
