//! Discovers each node's pod networks. Packets to them are delayed like packets to the node itself.

use std::net::IpAddr;

use ipnet::IpNet;

use longhaul_rescheduler::api::{
    ApiClient, ApiError, PODS, ResourceKind, kind, list_if_installed, list_map,
};
use longhaul_rescheduler::cluster::{BlockAffinity, Pod};
use longhaul_testbed::port::mismatch;
use longhaul_testbed::{ErrorKind, TestbedError};

use super::kubectl::{TestbedNode, node_name};

/// The resource kinds that record Calico's per-node address blocks: one from its CRD and one from
/// its own API server.
const CALICO: [ResourceKind; 2] = [
    kind("crd.projectcalico.org", "v1", "blockaffinities"),
    kind("projectcalico.org", "v3", "blockaffinities"),
];

/// A pod whose address is in no network of its node.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "pods of node `{node}` have addresses such as {address}, outside the node's pod networks (as \
     in AWS and Azure VPC networks), so packets between pods would not be delayed. Use --pods to \
     delay the traffic of selected pods on any network, use --nodes-only if the network \
     encapsulates pod traffic between nodes, or list the pod networks under `nodes:` in an \
     impairment file"
)]
struct PodOutsideNodeNetwork {
    node: String,
    address: IpAddr,
}

/// Adds Calico's address blocks to `nodes`, and fails if a pod is outside its node's networks.
/// Returns a warning if some networks may be missing.
pub(crate) fn complete_networks(
    api: &dyn ApiClient,
    nodes: &mut [TestbedNode],
) -> Result<Option<String>, TestbedError> {
    let failed = |error: ApiError| TestbedError::new(ErrorKind::Tool, error);
    let mut caveat = None;
    for kind in CALICO {
        match list_if_installed(api, kind) {
            Ok(blocks) if blocks.is_empty() => {}
            // Both kinds list the same blocks.
            Ok(blocks) => {
                add_blocks(nodes, &blocks);
                caveat = None;
                break;
            }
            Err(error) => {
                let what = "cannot read the pod networks that Calico assigns to nodes";
                caveat = Some(format!("{what}: {error}"));
            }
        }
    }

    let running = format!("{}?fieldSelector=status.phase%3DRunning", PODS.path(None));
    let strays = list_map(api, &running, |pod| stray(nodes, &pod)).map_err(failed)?;
    match (strays.into_iter().flatten().next(), caveat) {
        (Some(stray), Some(caveat)) => Err(mismatch(format!("{caveat}: {stray}"))),
        (Some(stray), None) => Err(mismatch(stray)),
        (None, caveat) => Ok(caveat),
    }
}

fn add_blocks(nodes: &mut [TestbedNode], affinities: &[BlockAffinity]) {
    for BlockAffinity { spec: block } in affinities {
        if !block.is_deleted()
            && let Some(owner) = nodes.iter_mut().find(|node| node.name == block.node)
            && !owner.pod_networks.contains(&block.cidr)
        {
            owner.pod_networks.push(block.cidr.clone());
        }
    }
}

fn stray(nodes: &[TestbedNode], pod: &Pod) -> Option<PodOutsideNodeNetwork> {
    if pod.uses_host_network() {
        return None;
    }
    let node = nodes.iter().find(|node| node.name == node_name(pod))?;
    let networks: Vec<IpNet> = node
        .pod_networks
        .iter()
        .filter_map(|network| network.parse().ok())
        .collect();
    let address = pod
        .addresses()
        .find(|address| !networks.iter().any(|network| network.contains(address)))?;
    Some(PodOutsideNodeNetwork {
        node: node.name.clone(),
        address,
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use serde_json::{Value, json};

    use super::*;

    fn node(name: &str, networks: &[&str]) -> TestbedNode {
        TestbedNode {
            name: name.to_owned(),
            pod_networks: networks.iter().map(|&network| network.to_owned()).collect(),
            ..TestbedNode::default()
        }
    }

    #[test]
    fn assigns_calico_blocks_to_nodes() {
        let mut nodes = [node("a", &["10.244.0.0/24"]), node("b", &[])];
        let blocks = [
            json!({"node": "b", "cidr": "192.168.7.0/26", "state": "confirmed", "deleted": "false"}),
            json!({"node": "b", "cidr": "192.168.8.0/26", "state": "pendingDeletion", "deleted": "true"}),
            json!({"node": "b", "cidr": "192.168.7.0/26", "deleted": false}),
            json!({"node": "b", "cidr": "192.168.8.0/26", "deleted": true}),
            json!({"node": "gone", "cidr": "192.168.9.0/26"}),
        ];
        add_blocks(
            &mut nodes,
            &blocks.map(|spec| {
                longhaul_core::json::from_value::<BlockAffinity>(json!({ "spec": spec })).unwrap()
            }),
        );
        assert_eq!(nodes[0].pod_networks, ["10.244.0.0/24"]);
        assert_eq!(nodes[1].pod_networks, ["192.168.7.0/26"]);
    }

    #[test]
    fn finds_pods_outside_their_node_networks() {
        let nodes = [
            node("a", &["10.244.0.0/24", "fd00:1::/64"]),
            node("b", &["10.244.1.0/24"]),
        ];
        for (node, is_host, addresses, expected) in [
            ("a", false, &["10.244.0.9", "fd00:1::9"][..], None),
            ("b", true, &["10.0.0.2"], None),
            ("elsewhere", false, &["10.9.9.9"], None),
            ("b", false, &[], None),
            (
                "b",
                false,
                &["10.244.1.2", "10.244.0.9"],
                Some("10.244.0.9"),
            ),
        ] {
            let addresses: Vec<Value> = addresses.iter().map(|ip| json!({ "ip": ip })).collect();
            let pod = json!({"spec": {"nodeName": node, "hostNetwork": is_host}, "status": {"podIPs": addresses}});
            let stray = stray(
                &nodes,
                &longhaul_core::json::from_value(pod.clone()).unwrap(),
            );
            let address = stray.map(|stray| stray.address.to_string());
            assert_eq!(address.as_deref(), expected, "{pod}");
        }
    }
}
