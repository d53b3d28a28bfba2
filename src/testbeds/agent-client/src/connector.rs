//! Connects to agents whose members a cluster or a Compose project looks up.

use super::agent_script::AgentChoice;
use super::ssh::SshCommandBuilder;
use super::{HostTestbed, RemoteShell};
use crate::inventory::Inventory;
use longhaul_core::program::version;
use longhaul_testbed::port::program_launcher::AgentLauncher;
use longhaul_testbed::port::{ConnectedTestbed, TestbedAdapter, TestbedIdentity};
use longhaul_testbed::{Testbed, TestbedError};
use std::sync::Arc;

/// Connects to the agents of a cluster or a Compose project, which looks up its members itself.
pub fn connect_target(
    identity: TestbedIdentity,
    inventory: &Inventory,
    shell: RemoteShell,
    adapter: impl FnOnce(&HostTestbed) -> Box<dyn TestbedAdapter>,
) -> Result<ConnectedTestbed, TestbedError> {
    let hosts = HostTestbed::connect(inventory, &shell, version())?;
    hosts.refuse_other_images()?;
    let adapter = adapter(&hosts);
    let inventory = inventory.clone();
    let connector = Arc::new(move || {
        Ok(Box::new(HostTestbed::connect(&inventory, &shell, version())?) as Box<dyn Testbed>)
    });
    Ok(ConnectedTestbed::new(
        identity,
        Box::new(hosts),
        connector,
        adapter,
    ))
}

/// Returns a command builder ([`AgentLauncher`]) for each host, to run its agent outside of a
/// session. With `push`, a pushed agent precedes the one that the inventory names.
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
                let choice = AgentChoice::new(&version, push);
                let args: Vec<String> = args.iter().map(|arg| (*arg).to_owned()).collect();
                ssh.agent(&host, choice, &args)
            })
        })
        .collect()
}
