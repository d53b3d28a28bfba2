//! The hosts of an inventory as the nodes of a plan's trials.

use super::adapter::InventorySelection;
use longhaul_agent_client::MARK;
use longhaul_agent_client::connector::starts;
use longhaul_agent_client::inventory::{Host, HostAccess};
use longhaul_core::program::version;
use longhaul_core::topology::NodeName;
use longhaul_testbed::TestbedError;
use longhaul_testbed::port::{
    ConnectPurpose, ProgramLauncher, TestbedSelection, TrialNodes, mismatch,
};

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
            launchers: starts(
                &list.inventory,
                &list.shell(),
                version(),
                list.push.copies_first(),
            ),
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
