//! Gives a host its delays back after a reboot, or after the connection to it was lost.
//!
//! A host whose agent has ended is left alone until it has been down, because `longhaul panic` ends
//! agents too.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Read;
use std::os::unix::process::CommandExt;
use std::process::Stdio;
use std::time::{Duration, Instant};

use super::{HostConnection, HostTestbed, node_list};
use crate::node_loss::LossKind;
use crate::node_operations::failure_of;
use crate::{ContainerChange, Testbed, TestbedError};
use longhaul_agent::hold_request::DelayHolder;
use longhaul_agent::protocol::{Request, Response};
use longhaul_core::child::{Child, Start};
use longhaul_core::topology::{Node, NodeIndex};
use longhaul_network::intended::{LookupNode, NameScope, Rules};
use longhaul_shaping::{BackendChoice, Row};

const POLL_INTERVAL: Duration = Duration::from_secs(1);

const READ_BOOT_ID: &str = "cat /proc/sys/kernel/random/boot_id";

/// The delays that this command holds, and the hosts that have lost them.
#[derive(Default)]
pub(super) struct RebootRecovery {
    pub(super) holder: Option<DelayHolder>,
    /// The last row that this command has sent to each host.
    rows: BTreeMap<NodeIndex, (Row, BackendChoice)>,
    /// The nodes with the addresses that `rows` refers to.
    nodes: Vec<Node>,
    lost_hosts: BTreeMap<NodeIndex, LostHost>,
}

/// A lost host.
struct LostHost {
    was_unreachable: bool,
    /// The ssh process that reads the host's boot ID. It starts no agent.
    poll: Option<Child>,
    next_poll: Instant,
    reported: Option<String>,
}

impl Drop for LostHost {
    fn drop(&mut self) {
        if let Some(poll) = &mut self.poll {
            poll.stop();
        }
    }
}

impl RebootRecovery {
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
}

impl HostTestbed {
    /// Polls the lost hosts without blocking, and restores the delays of those that are back.
    pub(super) fn follow_reboots(&mut self) -> Vec<(NodeIndex, ContainerChange)> {
        let lost: Vec<(NodeIndex, bool)> = self
            .lost()
            .filter(|(node, _)| self.reboots.rows.contains_key(node))
            .filter(|(node, _)| !self.starter.inventory.hosts[*node].reach.is_local())
            .map(|(node, _)| (node, !self.has_agent_ended(node)))
            .collect();
        let mut events = Vec::new();
        for (node, was_unreachable) in lost {
            let mut lost_hosts = self.reboots.lost_hosts.remove(&node).unwrap_or(LostHost {
                was_unreachable,
                poll: None,
                next_poll: Instant::now() + POLL_INTERVAL,
                reported: None,
            });
            if self.is_back(node, &mut lost_hosts) {
                let Err(error) = self.readmit(node) else {
                    events.push((node, ContainerChange::Reconnected));
                    continue;
                };
                self.end_sessions(&[node]);
                let why = error.to_string();
                self.lose(node, &why);
                if lost_hosts.reported.replace(why.clone()).as_ref() != Some(&why) {
                    events.push((node, ContainerChange::Failed(why)));
                }
            }
            self.reboots.lost_hosts.insert(node, lost_hosts);
        }
        events
    }

    fn has_agent_ended(&self, node: NodeIndex) -> bool {
        match &self.connections[node] {
            HostConnection::Lost(loss) => loss.kind == LossKind::AgentEnded,
            HostConnection::Up(_) => false,
        }
    }

    fn is_back(&self, node: NodeIndex, lost_hosts: &mut LostHost) -> bool {
        let Some(poll) = &mut lost_hosts.poll else {
            if Instant::now() >= lost_hosts.next_poll {
                let mut command = self
                    .starter
                    .ssh
                    .command(&self.starter.inventory.hosts[node], READ_BOOT_ID);
                command
                    .stdin(Stdio::null())
                    .stdout(Stdio::piped())
                    .stderr(Stdio::null());
                lost_hosts.poll = command.process_group(0).start().ok();
            }
            return false;
        };
        let Ok(Some(status)) = poll.try_wait() else {
            return false;
        };
        let stdout = poll.stdout.take().filter(|_| status.success());
        lost_hosts.poll = None;
        lost_hosts.next_poll = Instant::now() + POLL_INTERVAL;
        let Some(mut stdout) = stdout else {
            lost_hosts.was_unreachable = true;
            return false;
        };
        // A single read, as a lingering ssh master connection may keep the pipe open.
        let mut output = vec![0; 1 << 16];
        let has_rebooted = stdout.read(&mut output).is_ok_and(|length| {
            length > 0 && !String::from_utf8_lossy(&output[..length]).contains(&self.boot_ids[node])
        });
        lost_hosts.was_unreachable |= has_rebooted;
        lost_hosts.was_unreachable
    }

    fn readmit(&mut self, node: NodeIndex) -> Result<(), TestbedError> {
        self.connections[node] = HostConnection::Up(self.starter.start(node, false, self.clock)?);
        for hello in self.handshake(&[node])? {
            let hello = hello?;
            self.boot_ids[node] = hello.boot;
            self.agent_versions[node] = Some(hello.program);
            self.interfaces[node] = Some(hello.place);
        }
        self.nodes = node_list::build(&self.starter.inventory, &self.interfaces)?;
        self.reserve()?;
        let restored = self.restore_host(node);
        self.release();
        restored
    }

    /// Applies the held delays with the current rules. The other hosts get them too, as `back` may
    /// have a new address, or may have been named by a rule while its address was unknown.
    fn restore_host(&mut self, back: NodeIndex) -> Result<(), TestbedError> {
        let mut statuses = self.statuses_without(&BTreeSet::new())?;
        statuses.retain(|_, status| status.backend.is_some());
        if statuses.is_empty() {
            return Err(
                "cannot restore this host's delays, because those of the other hosts have been \
                 cleared"
                    .to_owned()
                    .into(),
            );
        }
        if let Some(holder) = self.reboots.holder.clone() {
            self.hold_all(&holder)?;
        }
        let rules = Rules::newest(statuses.values().map(|status| &status.row))
            .map_err(|error| error.to_string())?;
        let scope = self.scope();
        let mut requests = Vec::new();
        for (&node, (row, backend)) in &self.reboots.rows {
            if node == back || statuses.contains_key(&node) {
                let base = row
                    .as_applied()
                    .readdressed(&self.reboots.nodes, &self.nodes);
                let row = rules.row(&scope, node, &base);
                requests.push((
                    node,
                    Request::Apply {
                        row,
                        backend: *backend,
                    },
                ));
            }
        }
        let mut responses = self.ask_agents(requests)?.into_iter();
        match responses.find(|answer| !matches!(answer, Ok(Response::Applied(_)))) {
            Some(failed) => Err(failure_of(failed).message.into()),
            None => Ok(()),
        }
    }

    /// Returns the hosts as rules select them.
    pub(super) fn scope(&self) -> NameScope {
        let members = self.starter.inventory.hosts.iter().map(|host| LookupNode {
            name: host.name.clone(),
            service: None,
            region: host.region.clone(),
        });
        NameScope {
            nodes: self.nodes.clone(),
            members: members.collect(),
            ..NameScope::default()
        }
    }
}
