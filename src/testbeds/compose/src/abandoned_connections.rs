//! Resets the closed connections between a project's nodes whose data would still be sent again.

use std::io;
use std::net::IpAddr;

use crate::local_machine::LocalMachineNode;
use crate::project_nodes::ProjectNodes;
use longhaul_tc::tcp_sockets::{TcpSocket, TcpSockets};
use longhaul_testbed::TestbedError;
use longhaul_testbed::error::system;
use longhaul_testbed::network_namespace::{self, run_in};

pub(super) fn reset(project: &ProjectNodes) -> Result<(), TestbedError> {
    let failed = || system("cannot reset closed connections, which needs CONFIG_INET_DIAG_DESTROY");
    let networks = (project.nodes.iter()).flat_map(|node| node.container.networks.values());
    let containers: Vec<IpAddr> = networks.flatten().copied().collect();
    let machine = (project.machine.as_ref()).map_or_default(LocalMachineNode::addresses);

    for pid in project.nodes.iter().filter_map(|node| node.container.pid) {
        // The container may have exited.
        let Ok(network) = network_namespace::open(pid) else {
            continue;
        };
        let is_to_node = |socket: &TcpSocket| {
            let peer = socket.peer.ip();
            containers.contains(&peer) || machine.contains(&peer)
        };
        run_in(network, || reset_here(is_to_node)).map_err(failed())?;
    }

    // The machine's other connections are not the project's.
    let is_to_container = |socket: &TcpSocket| {
        let peer = socket.peer;
        let mut published = project.published.values().flatten();
        let is_local = peer.ip().is_loopback() || machine.contains(&peer.ip());
        containers.contains(&peer.ip()) || (is_local && published.any(|port| port.accepts(peer)))
    };
    if project.machine.is_some() {
        reset_here(is_to_container).map_err(failed())?;
    }
    Ok(())
}

fn reset_here(is_selected: impl Fn(&TcpSocket) -> bool) -> io::Result<usize> {
    TcpSockets::open()?.reset(|socket| socket.is_abandoned() && is_selected(socket))
}
