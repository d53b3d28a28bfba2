//! Restores delays after containers restart.
//!
//! Each start creates a new network namespace, often with a new address. Both the container's own
//! delays and those of other nodes toward it are moved there. A container that leaves its network
//! and rejoins it is handled the same way.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use super::local_namespaces::LocalNamespaces;
use super::{HostConnection, HostTestbed, RESPONSE_TIMEOUT};
use longhaul_agent::host_protocol;
use longhaul_agent::protocol::{ALL_INTERFACES, InterfaceInfo, NodeStatus, Request, Response};
use longhaul_agent::request_failure::NO_INTERFACE;
use longhaul_core::topology::{Node, NodeIndex};
use longhaul_network::intended::Rules;
use longhaul_shaping::{BackendChoice, Row};
use longhaul_testbed::apply::same_backend;
use longhaul_testbed::membership::is_replaying;
use longhaul_testbed::{ContainerChange, Testbed, TestbedError};

/// Bounds on the interval at which the container engines are polled.
const MIN_POLL_INTERVAL: Duration = Duration::from_millis(50);
const MAX_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Interval between checks of the containers' interfaces; also the timeout of a check.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

const REPLAYS: &str = "a running replay does not apply to new networks; restart the replay";

/// The state saved when a container exits, and kept until all containers are running again.
pub(super) struct ContainerOutage {
    /// The nodes with the addresses that `rows` refers to.
    before: Vec<Node>,
    /// The impairments and backend of each delayed node at the time the first container exited.
    rows: BTreeMap<NodeIndex, (Row, BackendChoice)>,
    /// True if the other nodes are replaying a timeline, whose later steps would not cover the
    /// restarted containers' new networks.
    replays: bool,
    /// For each node, when its delays expire if they outlast the command that applied them.
    expiry: BTreeMap<NodeIndex, Instant>,
    missing: BTreeSet<NodeIndex>,
    /// Nodes that left their network without a restart.
    disconnected: BTreeSet<NodeIndex>,
    /// The last failure reported for each node.
    reported: BTreeMap<NodeIndex, String>,
    next_poll: Instant,
    poll_interval: Duration,
}

impl ContainerOutage {
    pub(super) fn is_missing(&self, node: NodeIndex) -> bool {
        self.missing.contains(&node)
    }
}

type ContainerChanges = Vec<(NodeIndex, ContainerChange)>;

impl HostTestbed {
    /// Detects exited containers, and restores the delays of those that have restarted.
    pub(super) fn follow_containers(&mut self) -> Result<ContainerChanges, TestbedError> {
        // Check this before looking for exits, because an exiting container also loses its
        // interface.
        let mut disconnected = self.disconnected()?;
        let ended: Vec<NodeIndex> = (0..self.connections.len())
            .filter(|node| {
                self.local.has_ended(*node)
                    && matches!(self.connections[*node], HostConnection::Up(_))
            })
            .collect();
        disconnected.retain(|node| !ended.contains(node));
        let gone = [&ended[..], &disconnected].concat();
        if !gone.is_empty() {
            self.handle_exits(&gone)?;
        }
        if let Some(outage) = &mut self.outage {
            outage.disconnected.retain(|node| !ended.contains(node));
            outage.disconnected.extend(&disconnected);
        }
        let mut events: ContainerChanges = ended
            .iter()
            .map(|node| (*node, ContainerChange::Ended))
            .collect();
        events.extend(
            disconnected
                .iter()
                .map(|node| (*node, ContainerChange::Disconnected)),
        );
        if self
            .outage
            .as_ref()
            .is_some_and(|outage| Instant::now() >= outage.next_poll)
        {
            events.extend(self.poll_missing());
        }
        Ok(events)
    }

    /// Returns the containers that have lost the interface or an address that they had when their
    /// session started.
    pub(super) fn disconnected(&mut self) -> Result<Vec<NodeIndex>, TestbedError> {
        if self.checked_at.elapsed() < CHECK_INTERVAL {
            return Ok(Vec::new());
        }
        let asked: Vec<NodeIndex> = (0..self.connections.len())
            .filter(|node| {
                self.local.may_reconnect(*node)
                    && matches!(self.connections[*node], HostConnection::Up(_))
            })
            .collect();
        let request = serde_json::to_value(Request::Hello)?;
        let requests = asked.iter().map(|node| (*node, request.clone())).collect();
        let answers = self.ask_values(requests, CHECK_INTERVAL)?;
        self.checked_at = Instant::now();
        let gone = asked.into_iter().zip(answers).filter_map(|(node, answer)| {
            let response = longhaul_core::json::from_value(answer.ok()?.value).ok()?;
            has_left(self.interfaces[node].as_ref()?, &response).then_some(node)
        });
        Ok(gone.collect())
    }

    /// Saves each node's current impairments, and stops the keepers (the agents' daemons) in the
    /// abandoned network namespaces.
    fn handle_exits(&mut self, ended: &[NodeIndex]) -> Result<(), TestbedError> {
        let mut outage = match self.outage.take() {
            Some(outage) => outage,
            None => self.state_before(ended)?,
        };
        let request = serde_json::to_value(Request::HandOver)?;
        let requests = ended.iter().map(|node| (*node, request.clone())).collect();
        for (node, answer) in ended
            .iter()
            .zip(self.ask_values(requests, RESPONSE_TIMEOUT)?)
        {
            let response = answer.map(|answer| longhaul_core::json::from_value(answer.value));
            let Ok(Ok(Response::HandedOver { wanted, seconds })) = response else {
                continue;
            };
            if let Some(Request::Apply { row, backend }) = wanted.map(|wanted| *wanted) {
                // An earlier copy has the addresses of `before`, but may have older rules.
                let rules = row.rules.clone();
                outage.rows.entry(*node).or_insert((row, backend)).0.rules = rules;
            }
            let until = seconds.map(|seconds| Instant::now() + Duration::from_secs(seconds));
            outage.expiry.extend(until.map(|until| (*node, until)));
        }
        self.end_sessions(ended);
        outage.missing.extend(ended);
        outage.next_poll = Instant::now();
        outage.poll_interval = MIN_POLL_INTERVAL;
        // Without delays there is nothing to restore, so these nodes count as lost.
        self.outage = Some(outage).filter(|outage| !outage.rows.is_empty());
        Ok(())
    }

    fn state_before(&mut self, ended: &[NodeIndex]) -> Result<ContainerOutage, TestbedError> {
        let statuses = self.statuses_without(&ended.iter().copied().collect())?;
        Ok(ContainerOutage {
            before: self.nodes.clone(),
            replays: statuses.values().any(is_replaying),
            rows: current_rows(statuses),
            expiry: BTreeMap::new(),
            missing: BTreeSet::new(),
            disconnected: BTreeSet::new(),
            reported: BTreeMap::new(),
            next_poll: Instant::now(),
            poll_interval: MIN_POLL_INTERVAL,
        })
    }

    /// Returns the statuses of all connected nodes except those in `without`.
    pub(super) fn statuses_without(
        &mut self,
        without: &BTreeSet<NodeIndex>,
    ) -> Result<BTreeMap<NodeIndex, NodeStatus>, TestbedError> {
        let asked: Vec<NodeIndex> = (0..self.connections.len())
            .filter(|node| {
                !without.contains(node) && matches!(self.connections[*node], HostConnection::Up(_))
            })
            .collect();
        let requests = asked.iter().map(|node| (*node, Request::Status)).collect();
        Ok(asked
            .iter()
            .zip(self.ask_agents(requests)?)
            .filter_map(|(node, answer)| match answer {
                Ok(Response::Status(status)) => Some((*node, *status)),
                _ => None,
            })
            .collect())
    }

    /// Looks up the missing containers, and restores the delays of those that are running again.
    fn poll_missing(&mut self) -> ContainerChanges {
        let Some(mut outage) = self.outage.take() else {
            return ContainerChanges::new();
        };
        let mut inventory = self.starter.inventory.clone();
        let Ok(mut local) = LocalNamespaces::find_again(&mut inventory, &self.local) else {
            // The networks of the running containers are not consistent yet.
            outage.next_poll = Instant::now() + MAX_POLL_INTERVAL;
            self.outage = Some(outage);
            return ContainerChanges::new();
        };
        // Keep the old namespaces of the other nodes, so that an exit in the meantime is still
        // noticed.
        for node in (0..self.connections.len()).filter(|node| !outage.is_missing(*node)) {
            local.keep(node, &self.local);
            inventory.hosts[node] = self.starter.inventory.hosts[node].clone();
        }
        // A container that is down to a single network may rejoin the others later.
        for (now, before) in inventory
            .hosts
            .iter_mut()
            .zip(&self.starter.inventory.hosts)
        {
            if before.has_all_interfaces() {
                now.interface = before.interface.clone();
            }
        }
        let back: Vec<NodeIndex> = outage
            .missing
            .iter()
            .copied()
            .filter(|&node| {
                let is_connected = !inventory.hosts[node].addresses.is_empty()
                    || self.starter.inventory.hosts[node].addresses.is_empty();
                local.exists(node) && (!outage.disconnected.contains(&node) || is_connected)
            })
            .collect();
        let mut events = ContainerChanges::new();
        if !back.is_empty() {
            self.local = local;
            self.starter.inventory = inventory;
            if let Err(error) = self.reconnect(&back, &mut outage, &mut events) {
                // The next poll retries.
                self.end_sessions(&back);
                outage.missing.extend(&back);
                let why = error.to_string();
                let new: Vec<NodeIndex> = back
                    .iter()
                    .filter(|node| outage.reported.get(*node) != Some(&why))
                    .copied()
                    .collect();
                for node in new {
                    outage.reported.insert(node, why.clone());
                    events.push((node, ContainerChange::Failed(why.clone())));
                }
            }
        }
        outage.poll_interval = (2 * outage.poll_interval).min(MAX_POLL_INTERVAL);
        outage.next_poll = Instant::now() + outage.poll_interval;
        self.outage = Some(outage).filter(|outage| !outage.missing.is_empty());
        events
    }

    /// Reconnects to restarted containers and restores their delays.
    fn reconnect(
        &mut self,
        back: &[NodeIndex],
        outage: &mut ContainerOutage,
        events: &mut ContainerChanges,
    ) -> Result<(), TestbedError> {
        let joined = self.rejoin(back, outage, events)?;
        self.discover()?;
        // The lock keeps the rules from changing between reading and applying them.
        self.reserve()?;
        let restored = self.restore_rows(&joined, outage, events);
        self.release();
        restored
    }

    /// Starts sessions in the containers' new namespaces. Returns the nodes for which that
    /// succeeded.
    fn rejoin(
        &mut self,
        back: &[NodeIndex],
        outage: &mut ContainerOutage,
        events: &mut ContainerChanges,
    ) -> Result<Vec<NodeIndex>, TestbedError> {
        for node in back {
            self.connections[*node] =
                HostConnection::Up(self.starter.start(*node, false, self.clock)?);
        }
        for node in &outage.missing {
            self.interfaces[*node] = None;
        }
        let mut joined = Vec::new();
        for (node, hello) in back.iter().zip(self.handshake(back)?) {
            match hello {
                Ok(hello) => {
                    self.agent_versions[*node] = Some(hello.program);
                    self.interfaces[*node] = Some(hello.place);
                    outage.missing.remove(node);
                    joined.push(*node);
                }
                Err(why) => {
                    // The container may have exited again, or its interface may not exist yet.
                    self.end_sessions(&[*node]);
                    self.lose(*node, &why);
                    if outage.reported.insert(*node, why.clone()).as_ref() != Some(&why) {
                        events.push((*node, ContainerChange::Failed(why)));
                    }
                }
            }
        }
        Ok(joined)
    }

    /// Reapplies the impairments of the restarted nodes, and of other nodes whose destination
    /// addresses have changed.
    fn restore_rows(
        &mut self,
        joined: &[NodeIndex],
        outage: &mut ContainerOutage,
        events: &mut ContainerChanges,
    ) -> Result<(), TestbedError> {
        let restarted: BTreeSet<NodeIndex> = joined.iter().copied().collect();
        if outage.replays {
            events.extend(
                joined
                    .iter()
                    .map(|node| (*node, ContainerChange::Failed(REPLAYS.to_owned()))),
            );
            return Ok(());
        }
        let current = current_rows(self.statuses_without(&restarted)?);
        let delayed = outage
            .rows
            .keys()
            .filter(|node| !restarted.contains(node) && !outage.is_missing(**node));
        if delayed.clone().next().is_some()
            && !delayed.clone().any(|node| current.contains_key(node))
        {
            // The testbed was cleared meanwhile.
            outage.rows.clear();
        }
        let requests = self.requests(&restarted, &current, outage)?;
        let asked: Vec<NodeIndex> = requests.iter().map(|(node, _)| *node).collect();
        let responses = self.ask_agents(requests);
        let mut failed = BTreeMap::new();
        for (node, answer) in asked.into_iter().zip(responses?) {
            let why = match answer {
                Ok(Response::Failed(why)) => why.message,
                Err(why) => why,
                Ok(_) => continue,
            };
            failed.insert(node, why);
        }
        let back = joined.iter().filter(|node| !failed.contains_key(node));
        events.extend(back.map(|node| {
            if outage.disconnected.contains(node) {
                return (*node, ContainerChange::Reconnected);
            }
            let gap = self
                .local
                .age(*node)
                .filter(|_| outage.rows.contains_key(node));
            (*node, ContainerChange::Back { gap })
        }));
        events.extend(
            failed
                .into_iter()
                .map(|(node, why)| (node, ContainerChange::Failed(why))),
        );
        Ok(())
    }

    /// Builds the requests that restore the impairments of the `joined` nodes, and of other nodes
    /// whose destinations have changed.
    fn requests(
        &self,
        joined: &BTreeSet<NodeIndex>,
        current: &BTreeMap<NodeIndex, (Row, BackendChoice)>,
        outage: &ContainerOutage,
    ) -> Result<Vec<(NodeIndex, Request)>, TestbedError> {
        let known = outage.rows.values().chain(current.values());
        let read = |row| Rules::stored_in(row).map_err(|error| error.to_string());
        let copies = known
            .map(|(row, _)| read(row))
            .collect::<Result<Vec<_>, _>>()?;
        let mut requests = Vec::new();
        for (node, (row, backend)) in &outage.rows {
            let base = row.as_applied().readdressed(&outage.before, &self.nodes);
            let own = read(current.get(node).map_or(row, |(row, _)| row))?;
            let base = if own.is_standalone() {
                Row::default()
            } else {
                base
            };
            let now = own.caught_up(&self.nodes[*node].name, &copies).row(
                &self.scope_of(*node),
                *node,
                &base,
            );
            let is_new =
                joined.contains(node) || current.get(node).is_some_and(|(row, _)| *row != now);
            if is_new && !outage.is_missing(*node) {
                let backend = *backend;
                requests.push((*node, Request::Apply { row: now, backend }));
            }
        }
        // Only a holder's session keeps the delays. Any other leaves them their own time.
        let is_holder = self.reboots.holder.is_some();
        let changed: Vec<NodeIndex> = requests.iter().map(|(node, _)| *node).collect();
        for node in &changed {
            let left = outage
                .expiry
                .get(node)
                .map(|until| until.saturating_duration_since(Instant::now()));
            let seconds = left.map_or(0, |left| left.as_secs());
            let is_member = self.members.is_some() && self.speaks(*node, host_protocol::PROTOCOL);
            if is_member && !is_holder || !is_member && seconds > 0 && joined.contains(node) {
                requests.push((*node, Request::Detach { seconds }));
            }
        }
        Ok(requests)
    }
}

/// Returns `true` if an agent's handshake response shows that its interface or addresses differ
/// from `before`.
fn has_left(before: &InterfaceInfo, response: &Response) -> bool {
    match response {
        Response::Hello { place, .. } => {
            let has_joined =
                place.interface == ALL_INTERFACES && place.addresses.len() > before.addresses.len();
            let mut addresses = before.addresses.iter();
            has_joined || addresses.any(|address| !place.addresses.contains(address))
        }
        // Released text: agents send no code for this, and `FailureCode` cannot gain a variant.
        Response::Failed(why) => why.message.starts_with(NO_INTERFACE),
        _ => false,
    }
}

/// Returns the current impairments and backend of each node that has delays.
fn current_rows(
    statuses: BTreeMap<NodeIndex, NodeStatus>,
) -> BTreeMap<NodeIndex, (Row, BackendChoice)> {
    statuses
        .into_iter()
        .filter(|(_, status)| status.backend.is_some())
        .map(|(node, status)| {
            let backend = same_backend(&status);
            (node, (status.row, backend))
        })
        .collect()
}
