//! The hosts of an inventory as the nodes of a plan's trials.

use super::adapter::InventorySelection;
use longhaul_agent_client::MARK;
use longhaul_agent_client::connector::starts;
use longhaul_agent_client::inventory::{Host, HostAccess};
use longhaul_core::program::version;
use longhaul_core::topology::NodeName;
use longhaul_network::intended::Regions;
use longhaul_testbed::TestbedError;
use longhaul_testbed::port::{
    ConnectPurpose, ProgramLauncher, TestbedSelection, TrialNodes, assign_hosts, mismatch,
};

pub(super) fn connect(
    mut list: InventorySelection,
    names: &[NodeName],
    regions: &Regions,
) -> Result<TrialNodes, TestbedError> {
    let all = &list.inventory.hosts;
    let mut candidates: Vec<_> = all.iter().map(Host::lookup_node).collect();
    for (candidate, host) in candidates.iter_mut().zip(all) {
        // A host that cannot run programs must not take the place of another in its region.
        if host.reach != HostAccess::Program {
            candidate.region = None;
        }
    }
    let hosts: Vec<Host> = assign_hosts(names, regions, &candidates)?
        .into_iter()
        .map(|host| all[host].clone())
        .collect();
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
