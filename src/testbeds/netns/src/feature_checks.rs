//! Tries, in a scratch lab of two nodes, what only some machines allow.

use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener, TcpStream, ToSocketAddrs};
use std::os::fd::OwnedFd;
use std::process::{Command, Stdio};
use std::time::Duration;
use std::{fmt, io};

use serde::{Deserialize, Serialize};

use super::addressing;
use super::namespaces::enter_network;
use longhaul_core::child::Start;
use longhaul_core::topology::{Node, NodeName};
use longhaul_tc::bridge_table::NftTable;
use longhaul_tc::tcp_sockets::TcpSockets;
use longhaul_testbed::TestbedError;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// The reason why each feature fails, or `None` if it works.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct LabFeatures {
    /// A node reaches another by name, over IPv4 first.
    pub name_error: Option<String>,
    /// `reject` can reset open connections.
    pub reset_error: Option<String>,
    /// `ci` can count the undelayed packets of a compose project.
    pub bridge_table_error: Option<String>,
}

#[derive(Debug, thiserror::Error)]
enum NameError {
    #[error(
        "the name `{0}` does not resolve; a lab needs a file /etc/hosts on this machine, and \
         `files` among the sources of hosts in /etc/nsswitch.conf"
    )]
    Unknown(NodeName),
    #[error(
        "the name `{name}` resolves to {found} first, and not to {expected}; check the name \
         services in /etc/nsswitch.conf, and create /etc/gai.conf if it is missing"
    )]
    WrongAddress {
        name: NodeName,
        found: IpAddr,
        expected: IpAddr,
    },
}

/// Returns the nodes of the scratch lab.
pub(super) fn nodes() -> Vec<Node> {
    addressing::nodes(&[1, 2].map(NodeName::numbered))
}

/// Runs the checks. Leaves the calling thread in the network of a node.
pub(super) fn run(nodes: &[Node], networks: &[OwnedFd]) -> Result<LabFeatures, TestbedError> {
    let bridge_table_error = NftTable::create().err().map(|error| error.to_string());
    let server = &nodes[1];
    let address = server.addresses().next().expect("a lab node has addresses");
    enter_network(&networks[1])?;
    let listener = TcpListener::bind((Ipv4Addr::UNSPECIFIED, 0)).map_err(connect_error)?;
    let port = listener.local_addr().map_err(connect_error)?.port();
    enter_network(&networks[0])?;
    let name_error = check_name(&server.name, address).err();
    let _connection = TcpStream::connect_timeout(&SocketAddr::new(address, port), CONNECT_TIMEOUT)
        .map_err(connect_error)?;
    let reset = TcpSockets::open().and_then(|sockets| sockets.reset(|_| true));
    Ok(LabFeatures {
        name_error: name_error.map(|error| error.to_string()),
        reset_error: reset.err().map(|error| error.to_string()),
        bridge_table_error,
    })
}

fn connect_error(error: impl fmt::Display) -> TestbedError {
    format!("one node cannot connect to another: {error}").into()
}

fn check_name(name: &NodeName, expected: IpAddr) -> Result<(), NameError> {
    match first_address(name.as_str()) {
        Some(found) if found == expected => Ok(()),
        Some(found) => Err(NameError::WrongAddress {
            name: name.clone(),
            found,
            expected,
        }),
        None => Err(NameError::Unknown(name.clone())),
    }
}

/// Resolves a name as the machine's programs do. This program may be linked statically, and then
/// lacks their name services, so it asks `getent` if there is one.
fn first_address(name: &str) -> Option<IpAddr> {
    let getent = Command::new("getent")
        .args(["ahosts", name])
        .stdin(Stdio::null())
        .collect_output();
    match getent {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            Some((name, 0).to_socket_addrs().ok()?.next()?.ip())
        }
        output => {
            let text = String::from_utf8(output.ok()?.stdout).ok()?;
            text.split_whitespace().next()?.parse().ok()
        }
    }
}
