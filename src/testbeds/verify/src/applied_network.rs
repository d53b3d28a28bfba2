//! Derives a network from the impairments that its nodes report.

use std::net::IpAddr;

use ipnet::IpNet;

use crate::judgement::ExpectedResults;
use longhaul_agent::protocol::NodeStatus;
use longhaul_core::topology::Node;
use longhaul_matrix::DelayMatrix;
use longhaul_shaping::{Impairment, NetworkImpairments, PathImpairments, ProtocolPorts, Row};
use longhaul_testbed::{MeasureOptions, TestbedError};

/// Builds the delay matrix from the impairments that the nodes report.
pub fn applied_matrix(
    nodes: &[Node],
    statuses: &[NodeStatus],
) -> Result<DelayMatrix, TestbedError> {
    let rows: Vec<Row> = statuses.iter().map(|status| status.row().clone()).collect();
    Row::to_matrix(nodes, &rows)
        .map_err(|error| format!("cannot combine the nodes' delays into a matrix: {error}").into())
}

/// Returns the expected results of a measurement, according to the impairments that the nodes
/// report.
pub fn expectation(
    applied: &DelayMatrix,
    nodes: &[Node],
    statuses: &[NodeStatus],
    options: MeasureOptions,
) -> ExpectedResults {
    let network = applied_network(applied, nodes, statuses, options.ipv6);
    ExpectedResults::from_network(applied, network, options)
}

pub(super) fn applied_network(
    applied: &DelayMatrix,
    nodes: &[Node],
    statuses: &[NodeStatus],
    ipv6: bool,
) -> NetworkImpairments {
    let count = applied.len();
    let mut network = NetworkImpairments {
        paths: vec![PathImpairments::default(); count * count],
        ..NetworkImpairments::default()
    };
    for (from, to) in applied.paths() {
        let address = nodes.get(to).and_then(|node| node.address(ipv6));
        network.paths[from * count + to] = match address.zip(statuses.get(from)) {
            Some((address, status)) => intent_toward(status.row(), address),
            None => PathImpairments::all(Impairment::delay(applied.delay(from, to))),
        };
    }
    for (node, status) in statuses.iter().enumerate() {
        network.topology = network.topology.or_else(|| status.row().topology.clone());
        if let Some(downlink) = &status.row().downlink {
            network.downlinks.insert(node, downlink.link);
        }
    }
    network
}

/// Collects the rules of `row` for one address.
fn intent_toward(row: &Row, address: IpAddr) -> PathImpairments {
    let mut intent = PathImpairments::all(row.pings_to(address));
    if !row.has_rules_for_services_to(address) {
        return intent;
    }
    let prefix = IpNet::from(address);
    for path in &row.paths {
        for selector in path
            .selectors
            .iter()
            .filter(|selector| selector.canonical().prefix == prefix)
        {
            match selector.service {
                ProtocolPorts::All => intent.all = path.impairment.clone(),
                service => intent.ports.push((service, path.impairment.clone())),
            }
        }
    }
    let exclusions = row
        .exclusions
        .iter()
        .filter(|selector| selector.canonical().prefix == prefix);
    intent.except = exclusions.map(|selector| selector.service).collect();
    intent
}
