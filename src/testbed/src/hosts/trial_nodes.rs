//! The hosts of an inventory as the nodes of a plan's trials.

use std::process::Command;

use super::ssh::SshCommandBuilder;
use super::ssh_scripts::AgentChoice;
use super::{InventorySelection, MARK, RemoteShell};
use crate::TestbedError;
use crate::inventory::{Host, HostAccess, Inventory};
use crate::port::{ConnectPurpose, ProgramLauncher, TestbedSelection, TrialNodes, mismatch};
use longhaul_core::program::version;
use longhaul_core::topology::NodeName;

/// Builds the command that runs a host's agent with the given arguments. The agent's output begins
/// after the line [`MARK`].
pub type AgentLauncher = Box<dyn Fn(&[&str]) -> Command + Send>;

/// Returns a command builder ([`AgentLauncher`]) for each host, to run its agent outside of a
/// session. See [`HostTestbed::connect`](super::HostTestbed::connect) for `version` and `push`.
pub fn starts(
    inventory: &Inventory,
    shell: &RemoteShell,
    version: &str,
    push: bool,
) -> Vec<AgentLauncher> {
    let ssh = SshCommandBuilder::new(shell);
    inventory
        .hosts
        .iter()
        .map(|host| -> AgentLauncher {
            let ssh = ssh.clone();
            let host = host.clone();
            let version = version.to_owned();
            Box::new(move |args| {
                let choice = AgentChoice {
                    version: &version,
                    use_pushed: push,
                    by_route: false,
                };
                let args: Vec<String> = args.iter().map(|arg| (*arg).to_owned()).collect();
                ssh.agent(&host, choice, &args)
            })
        })
        .collect()
}

pub(super) fn connect(
    mut list: InventorySelection,
    names: &[NodeName],
) -> Result<TrialNodes, TestbedError> {
    let hosts = choose_hosts(&list.inventory.hosts, names)?;
    if let Some(host) = hosts.iter().find(|host| host.reach != HostAccess::Program) {
        return Err(mismatch(format!(
            "plans run only on ssh hosts, and `{}` is not an ssh host",
            host.name
        )));
    }
    list.inventory.hosts = hosts;
    Ok(TrialNodes {
        testbed: list.connect(ConnectPurpose::Apply)?,
        launcher: ProgramLauncher::Remote {
            launchers: starts(&list.inventory, &list.shell(), version(), list.push),
            mark: Some(MARK),
        },
    })
}

/// Returns the hosts with these `names` if all of them exist, and otherwise the first hosts.
fn choose_hosts(hosts: &[Host], names: &[NodeName]) -> Result<Vec<Host>, TestbedError> {
    let matching: Option<Vec<Host>> = names
        .iter()
        .map(|name| hosts.iter().find(|host| host.name == *name).cloned())
        .collect();
    if matching.is_none() {
        tracing::debug!(
            "using the first hosts, as some nodes of the plan have no host of their name"
        );
    }
    matching
        .or_else(|| hosts.get(..names.len()).map(<[Host]>::to_vec))
        .ok_or_else(|| {
            mismatch(format!(
                "the plan has {} nodes, but the inventory has only {} hosts",
                names.len(),
                hosts.len()
            ))
        })
}
