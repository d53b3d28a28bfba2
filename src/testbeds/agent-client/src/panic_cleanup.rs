//! Removes all longhaul state from hosts by running the agent's `panic` command on each.
//!
//! This works without a session, and even if the keeper (the agent's daemon) is unresponsive.

use std::io;
use std::process::Command;
use std::time::Duration;

use super::agent_script::AgentChoice;
use super::agentless_hosts::NO_AGENT;
use super::local_namespaces::LocalNamespaces;
use super::ssh::{RemoteShell, SshCommandBuilder, run_remote};
use super::ssh_scripts::panic_args;
use super::{agent_push, ssh_diagnosis};
use crate::inventory::{Host, HostAccess, Inventory};
use longhaul_core::program::version;
use longhaul_core::sanitize::OneLine;
use longhaul_testbed::port::{CleanupOutcome, CleanupReport};
use longhaul_testbed::{TestbedError, parallel};

/// Timeout for cleaning one host after the login, which includes stopping a hung agent daemon and
/// scanning all interfaces.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Removes all longhaul state from the hosts of an inventory; with `dry_run` only reports what
/// would be removed. With `push` this program is copied there first, as the agent. Results are in
/// the inventory's order.
pub fn clean_all(
    inventory: &Inventory,
    shell: &RemoteShell,
    version: &str,
    push: bool,
    dry_run: bool,
) -> Result<Vec<CleanupOutcome>, TestbedError> {
    let ssh = &SshCommandBuilder::new(shell);
    let mut inventory = inventory.clone();
    let local = LocalNamespaces::find_places(&mut inventory)?;
    let configs = ssh.read_configs(&inventory.hosts);
    let mut pushed = crate::jump_hosts::try_each_once(ssh, &inventory.hosts, &configs);
    if push {
        // An agent of any version can clean up.
        agent_push::push_all(&inventory.hosts, &mut pushed, ssh, version)?;
    }
    let found = pushed.into_iter().enumerate().map(|(node, pushed)| {
        pushed
            .and_then(|()| local.check(node))
            .map_err(|loss| loss.message)
    });
    let choice = AgentChoice::new(version, push);
    let args = panic_args(dry_run);
    let hosts = inventory.hosts.iter().zip(found).collect();
    let cleanups = parallel::map(hosts, |(host, pushed): (&Host, _)| match pushed {
        Ok(()) if host.reach == HostAccess::Address => {
            CleanupOutcome::Clear(vec![NO_AGENT.to_owned()])
        }
        Ok(()) => clean(ssh.agent(host, choice, &args), &ssh.name),
        Err(why) => CleanupOutcome::Unknown(why),
    });
    Ok(cleanups
        .into_iter()
        .map(|cleanup| {
            cleanup.unwrap_or_else(|| {
                CleanupOutcome::Unknown("the request thread panicked".to_owned())
            })
        })
        .collect())
}

fn clean(call: Command, program: &str) -> CleanupOutcome {
    let output = match run_remote(call, None, TIMEOUT) {
        Ok(output) => output,
        Err(error) if error.kind() == io::ErrorKind::TimedOut => {
            return CleanupOutcome::Unknown(format!("the clean-up timed out after {TIMEOUT:?}"));
        }
        Err(error) => {
            return CleanupOutcome::Unknown(format!("cannot run `{program}`: {error}"));
        }
    };
    let lines: Vec<String> = output
        .stdout
        .lines()
        .map(|line| OneLine(line).to_string())
        .collect();
    match output.code {
        Some(0) => CleanupOutcome::Clear(lines),
        // The agent prints what is left. Without any output, something other than the agent failed.
        Some(2) if !lines.is_empty() => CleanupOutcome::Stuck(lines),
        code => {
            let loss = ssh_diagnosis::describe(code, &output.stderr);
            CleanupOutcome::Unknown(OneLine(loss.message).to_string())
        }
    }
}

/// Removes all longhaul state from the hosts of an inventory.
pub fn sweep_hosts(
    inventory: &Inventory,
    shell: &RemoteShell,
    push: bool,
    dry_run: bool,
) -> Result<CleanupReport, TestbedError> {
    let cleanups = clean_all(inventory, shell, version(), push, dry_run)?;
    let names = inventory.hosts.iter().map(|host| host.name.to_string());
    Ok(CleanupReport {
        nodes: names.zip(cleanups).collect(),
        ..CleanupReport::default()
    })
}
