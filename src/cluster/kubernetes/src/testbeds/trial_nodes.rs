//! The nodes of a cluster as the nodes of a plan's trials.

use std::process::Command;

use super::identity;
use crate::kubectl::{Kubectl, TESTBED};
use longhaul_agent_client::inventory::{Host, Inventory};
use longhaul_agent_client::{RemoteShell, connect_target};
use longhaul_core::topology::NodeName;
use longhaul_network::intended::Regions;
use longhaul_testbed::TestbedError;
use longhaul_testbed::port::program_launcher::AgentLauncher;
use longhaul_testbed::port::{FixedNodesAdapter, ProgramLauncher, TrialNodes, assign_hosts};

/// Directory inside a pod that holds a trial's files.
const TRIAL_FOLDER: &str = "/tmp/longhaul-trial";

/// Connects to a node for each of `names`. No port is exempt from their delays, because a plan's
/// programs use the nodes' own addresses, and may listen on the ports of etcd or DNS.
pub(super) fn connect(
    kubectl: &Kubectl,
    mut inventory: Inventory,
    names: &[NodeName],
    regions: &Regions,
) -> Result<TrialNodes, TestbedError> {
    let candidates: Vec<_> = inventory.hosts.iter().map(Host::lookup_node).collect();
    inventory.hosts = assign_hosts(names, regions, &candidates)?
        .into_iter()
        .map(|host| inventory.hosts[host].clone())
        .collect();
    let exec = kubectl.exec_in_set(TESTBED)?;
    let launchers = inventory
        .hosts
        .iter()
        .map(|host| in_pod(exec.clone(), host.ssh.host.clone()))
        .collect();
    let identity = identity("--kube", "node");
    let shell = RemoteShell::Exec(exec);
    Ok(TrialNodes {
        testbed: connect_target(identity, &inventory, shell, |_| {
            Box::new(FixedNodesAdapter::default())
        })?,
        launcher: ProgramLauncher::Remote {
            launchers,
            mark: None,
        },
    })
}

/// Returns a function that builds commands to run `longhaul-cluster` in `pod`.
fn in_pod(exec: Vec<String>, pod: String) -> AgentLauncher {
    Box::new(move |args| {
        let mut command = Command::new(exec.first().map_or("kubectl", String::as_str));
        command
            .args(exec.iter().skip(1))
            .args([&pod, "--", "longhaul-cluster"]);
        let (subcommand, rest) = args.split_at(1);
        command
            .args(subcommand)
            .args(["--folder", TRIAL_FOLDER])
            .args(rest);
        command
    })
}
