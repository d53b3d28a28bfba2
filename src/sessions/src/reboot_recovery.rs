//! Reconnects to hosts after a reboot or a lost connection, and gives them their held delays back.
//!
//! A host on which `longhaul panic` has run is left alone until it has been down.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::mpsc::{Receiver, channel};
use std::thread;
use std::time::{Duration, Instant};

use nix::sys::signal::SigSet;

use super::{HostConnection, HostTestbed};
use crate::inventory::HostAccess;
use longhaul_agent::hold_request::DelayHolder;
use longhaul_agent::protocol::{NodeStatus, Request, Response};
use longhaul_core::log::OrLog;
use longhaul_core::topology::{Node, NodeIndex};
use longhaul_network::intended::{Expiry, Rules};
use longhaul_shaping::{BackendChoice, Row};
use longhaul_testbed::membership::has_network;
use longhaul_testbed::node_loss::LossKind;
use longhaul_testbed::node_operations::failure_of;
use longhaul_testbed::port::mismatch;
use longhaul_testbed::{ContainerChange, Testbed, TestbedError};

/// The pause between logins to a lost host. It grows to a tenth of the outage.
const MIN_POLL_INTERVAL: Duration = Duration::from_secs(1);
const MAX_POLL_INTERVAL: Duration = Duration::from_secs(15);

/// The delays that this command holds, and the hosts that have lost them.
#[derive(Default)]
pub(super) struct RebootRecovery {
    pub(super) holder: Option<DelayHolder>,
    /// The last row that this command has sent to each host, with the last rules seen there.
    rows: BTreeMap<NodeIndex, (Row, BackendChoice)>,
    /// The nodes with the addresses that `rows` refers to.
    nodes: Vec<Node>,
    /// The [`HostTestbed::network_size`] of each host when it was claimed.
    pub(super) network_sizes: Vec<usize>,
    lost_hosts: BTreeMap<NodeIndex, LostHost>,
}

struct LostHost {
    since: Instant,
    was_unreachable: bool,
    has_rebooted: bool,
    /// The login that reads the host's boot ID. It starts no agent.
    poll: Option<Receiver<Option<String>>>,
    next_poll: Instant,
    reported: Option<String>,
}

impl RebootRecovery {
    pub(super) fn has_rows(&self) -> bool {
        !self.rows.is_empty()
    }

    /// Records the rows among `requests`.
    pub(super) fn note(&mut self, nodes: &[Node], requests: &[(NodeIndex, Request)]) {
        for (node, request) in requests.iter().filter(|_| self.holder.is_some()) {
            match request {
                Request::Apply { row, backend } => {
                    self.rows.insert(*node, (row.clone(), *backend));
                    if self.nodes != nodes {
                        self.nodes = nodes.to_vec();
                    }
                }
                Request::Clear | Request::Replay(_) => drop(self.rows.remove(node)),
                _ => {}
            }
        }
    }

    /// Records the rules that other commands have given to a host.
    pub(super) fn note_status(&mut self, node: NodeIndex, status: &NodeStatus) {
        if let Some((row, _)) = self.rows.get_mut(&node)
            && row.rules != status.row.rules
            && has_network(status)
        {
            row.rules.clone_from(&status.row.rules);
        }
    }

    /// Returns the rules that a host should have, given the `statuses` of all that answer.
    fn rules(
        &self,
        node: NodeIndex,
        statuses: &BTreeMap<NodeIndex, NodeStatus>,
        copies: &BTreeMap<NodeIndex, Rules>,
    ) -> Result<Rules, TestbedError> {
        let mut rules = Rules::stored_in(&self.rows[&node].0).map_err(mismatch)?;
        let has_rebooted = self
            .lost_hosts
            .get(&node)
            .is_some_and(|lost| lost.has_rebooted);
        if has_network(&statuses[&node]) {
            rules.clone_from(&copies[&node]);
        } else if !has_rebooted && copies.values().all(|copy| copy.next_expiry().is_none()) {
            // Temporary rules outlast a lost connection, so these have been removed meanwhile.
            rules.expire(Expiry(u64::MAX), None);
        }
        Ok(rules.caught_up(&self.nodes[node].name, copies.values()))
    }
}

impl HostTestbed {
    /// Returns the number of a host's addresses, plus that of its interfaces which lead to peers.
    pub(super) fn network_size(&self, node: NodeIndex) -> usize {
        let interfaces = self
            .layout()
            .map_or(0, |layout| layout.settings(node).interfaces.len());
        self.nodes[node].prefixes().len() + interfaces
    }

    pub(super) fn is_reconnected(&self, node: NodeIndex) -> bool {
        self.starter.ssh.is_ssh() && self.starter.inventory.hosts[node].reach == HostAccess::Program
    }

    /// Returns `true` if `longhaul panic` has run on a host, which has been up since.
    pub(super) fn is_stopped(&self, node: NodeIndex) -> bool {
        matches!(&self.connections[node], HostConnection::Lost(loss) if loss.kind == LossKind::Stopped)
            && !self
                .reboots
                .lost_hosts
                .get(&node)
                .is_some_and(|lost| lost.was_unreachable || lost.has_rebooted)
    }

    /// Polls the lost hosts without blocking, and restores the delays of those that are back.
    pub(super) fn follow_reboots(&mut self) -> Vec<(NodeIndex, ContainerChange)> {
        let back = self.poll_lost_hosts(self.reboots.rows.keys().copied().collect());
        if !back.is_empty()
            && let Err(error) = self.readmit(&back)
        {
            for node in &back {
                self.lose(*node, &error.to_string());
            }
        }
        let mut events = Vec::new();
        for node in back {
            let HostConnection::Lost(loss) = &self.connections[node] else {
                self.reboots.lost_hosts.remove(&node);
                events.push((node, ContainerChange::Reconnected));
                continue;
            };
            if let Some(lost) = self.reboots.lost_hosts.get_mut(&node)
                && lost.reported.replace(loss.message.clone()).as_ref() != Some(&loss.message)
            {
                events.push((node, ContainerChange::Failed(loss.message.clone())));
            }
        }
        events
    }

    /// Returns those of the `nodes` that are lost, but have accepted a login.
    fn poll_lost_hosts(&mut self, mut nodes: Vec<NodeIndex>) -> Vec<NodeIndex> {
        nodes.retain(|node| {
            self.is_lost(*node)
                && self.is_reconnected(*node)
                && self.has_answered(*node)
                && !self.is_stopped(*node)
        });
        nodes
    }

    fn has_answered(&mut self, node: NodeIndex) -> bool {
        let now = Instant::now();
        let lost = self.reboots.lost_hosts.entry(node).or_insert(LostHost {
            since: now,
            was_unreachable: false,
            has_rebooted: false,
            poll: None,
            next_poll: now + MIN_POLL_INTERVAL,
            reported: None,
        });
        if let Some(answer) = lost.poll.as_ref().and_then(|poll| poll.try_recv().ok()) {
            lost.poll = None;
            if let Some(boot) = answer {
                lost.has_rebooted |= boot != self.boot_ids[node];
                return true;
            }
            lost.was_unreachable = true;
        }
        if lost.poll.is_none() && now >= lost.next_poll {
            lost.next_poll =
                now + ((now - lost.since) / 10).clamp(MIN_POLL_INTERVAL, MAX_POLL_INTERVAL);
            let ssh = self.starter.ssh.clone();
            let host = self.starter.inventory.hosts[node].clone();
            let (sender, answer) = channel();
            let poll = thread::Builder::new().spawn(move || {
                // Leave signals to the main thread, which may wait for them.
                SigSet::all().thread_block().or_log("cannot block signals");
                // The command may have ended.
                let _ = sender.send(ssh.read_boot_id(&host));
            });
            lost.poll = poll
                .or_log("cannot start a thread to poll a host")
                .map(|_| answer);
        }
        false
    }

    fn readmit(&mut self, back: &[NodeIndex]) -> Result<(), TestbedError> {
        self.log_in(back)?;
        if back.iter().all(|node| self.is_lost(*node)) {
            return Ok(());
        }
        self.discover()?;
        // A host may accept logins before all its interfaces are up.
        while let Some(node) = back
            .iter()
            .copied()
            .chain(0..self.nodes.len())
            .find(|node| {
                !self.is_lost(*node)
                    && self
                        .reboots
                        .network_sizes
                        .get(*node)
                        .is_some_and(|size| self.network_size(*node) < *size)
            })
        {
            let why = format!(
                "`{}` has fewer addresses or routes than before; if they are gone for good, restart this command",
                self.nodes[node].name
            );
            if !back.contains(&node) {
                return Err(why.into());
            }
            self.lose(node, &why);
            self.discover()?;
        }
        if let Some(obstacle) = self.layout().and_then(|layout| layout.obstacle.clone()) {
            return Err(obstacle.into());
        }
        self.reserve()?;
        let restored = self.restore_hosts(back);
        self.release();
        restored
    }

    /// Applies the held delays with the current rules. The other hosts get them too, as those that
    /// are `back` may have new addresses.
    fn restore_hosts(&mut self, back: &[NodeIndex]) -> Result<(), TestbedError> {
        let mut statuses = self.statuses_without(&BTreeSet::new())?;
        let has_witnesses = statuses.keys().any(|node| !back.contains(node));
        if has_witnesses && !statuses.values().any(has_network) {
            return Err("cannot restore this host's delays, because those of the other hosts have been cleared".to_owned().into());
        }
        statuses.retain(|node, status| back.contains(node) || has_network(status));
        if let Some(holder) = self.reboots.holder.clone() {
            self.hold_all(&holder)?;
        }
        let copies = statuses
            .iter()
            .map(|(node, status)| Ok((*node, Rules::stored_in(&status.row).map_err(mismatch)?)))
            .collect::<Result<_, TestbedError>>()?;
        let mut requests = Vec::new();
        for (&node, (row, backend)) in self
            .reboots
            .rows
            .iter()
            .filter(|(node, _)| statuses.contains_key(node))
        {
            let base = row
                .as_applied()
                .readdressed(&self.reboots.nodes, &self.nodes);
            let row = self.reboots.rules(node, &statuses, &copies)?.row(
                &self.scope_of(node),
                node,
                &base,
            );
            requests.push((
                node,
                Request::Apply {
                    row,
                    backend: *backend,
                },
            ));
        }
        let mut responses = self.ask_agents(requests)?.into_iter();
        match responses.find(|answer| !matches!(answer, Ok(Response::Applied(_)))) {
            Some(failed) => Err(failure_of(failed).message.into()),
            None => Ok(()),
        }
    }
}
