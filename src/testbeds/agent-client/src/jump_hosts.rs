//! Tries each jump host once, before the logins to all hosts behind it.
//!
//! After a few refusals, sshd's `PerSourcePenalties` also drops the client's valid logins.

use std::collections::BTreeMap;
use std::sync::mpsc::channel;
use std::time::Duration;

use crate::inventory::Host;
use crate::ssh::{SshCommandBuilder, SshConfig};
use crate::ssh_login::io_thread;
use longhaul_core::log::OrLog;
use longhaul_testbed::node_loss::{LossKind, NodeLoss};

/// A refusal comes quickly, so a slower login is waiting for a host that is down.
const TIMEOUT: Duration = Duration::from_secs(3);

/// The number of refusals that sshd tolerates by default.
const HARMLESS_REFUSALS: usize = 2;

/// Returns an error for each host whose jump host refuses the login.
pub(super) fn try_each_once(
    ssh: &SshCommandBuilder,
    hosts: &[Host],
    configs: &[SshConfig],
) -> Vec<Result<(), NodeLoss>> {
    let mut groups: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
    for (node, config) in configs.iter().enumerate() {
        if let Some(proxy) = &config.proxy {
            groups.entry(proxy).or_default().push(node);
        }
    }
    groups.retain(|_, group| group.len() > HARMLESS_REFUSALS);

    let (sender, answers) = channel();
    for group in groups.into_values() {
        let ssh = ssh.clone();
        let first = hosts[group[0]].clone();
        let sender = sender.clone();
        io_thread("jump", move || {
            drop(sender.send((group, ssh.read_boot_id(&first))));
        })
        .or_log("cannot start a thread to try a jump host");
    }
    drop(sender);

    let mut outcomes = vec![Ok(()); hosts.len()];
    while let Ok((group, answer)) = answers.recv_timeout(TIMEOUT) {
        if let Err(loss) = answer
            && loss.kind == LossKind::RefusedByJumpHost
        {
            for node in group {
                outcomes[node] = Err(loss.clone());
            }
        }
    }
    outcomes
}
