//! Notices containers that exit or change their networks, and finds them again.
//!
//! Each start creates a new network namespace, often with a new address. The session, which keeps
//! the old namespace alive, does not end by itself.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use super::{NodeEvents, NodeRecovery, RowSource};
use crate::local_namespaces::LocalNamespaces;
use crate::{HostConnection, HostTestbed, RESPONSE_TIMEOUT};
use longhaul_agent::protocol::{ALL_INTERFACES, InterfaceInfo, Request, Response};
use longhaul_agent::request_failure::FailureCode;
use longhaul_core::log::OrLog;
use longhaul_core::topology::NodeIndex;
use longhaul_testbed::apply::same_backend;
use longhaul_testbed::membership::is_replaying;
use longhaul_testbed::node_link::{Attempt, Backoff};
use longhaul_testbed::node_loss::{LossKind, NodeLoss};
use longhaul_testbed::{ContainerChange, NodeEvent, TestbedError};

/// Interval between checks of the containers' interfaces; also the timeout of a check.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

impl HostTestbed {
    fn departures(&mut self) -> Result<BTreeMap<NodeIndex, ContainerChange>, TestbedError> {
        // An exiting container also loses its interface, so exits are looked up afterwards.
        let disconnected = self
            .disconnected()?
            .into_iter()
            .map(|node| (node, ContainerChange::Disconnected));
        let mut departures: BTreeMap<_, _> = disconnected.collect();
        for node in (0..self.nodes.len()).filter(|node| self.local.has_ended(*node)) {
            departures.insert(node, ContainerChange::Ended);
        }
        Ok(departures)
    }

    /// Returns the containers that have lost the interface or an address that they had when their
    /// session started.
    fn disconnected(&mut self) -> Result<Vec<NodeIndex>, TestbedError> {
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

    /// Closes the sessions of departed containers, and leaves their delays to the holder.
    pub(crate) fn drop_departed_containers(&mut self) -> Result<(), TestbedError> {
        for node in self.departures()?.into_keys() {
            let why = "the container has exited or left its network";
            self.connections[node] = HostConnection::Lost(why.to_owned().into());
            self.recovery.nodes[node] = NodeRecovery::default();
        }
        Ok(())
    }

    /// Takes over the delays of departed containers, and stops their keepers.
    pub(crate) fn release_departed_containers(&mut self) -> Result<NodeEvents, TestbedError> {
        let mut departures = self.departures()?;
        departures.retain(|node, _| self.is_connected(*node));
        if departures.is_empty() {
            return Ok(Vec::new());
        }

        let needs_snapshot = self.recovery.held.is_empty();
        self.hand_over(&departures.keys().copied().collect::<Vec<_>>())?;
        if needs_snapshot {
            self.take_snapshot()?;
        }

        let mut events = Vec::new();
        for (node, change) in departures {
            // Without delays there is nothing to restore, so the node counts as lost.
            if !self.recovery.held.is_empty() {
                self.recovery.nodes[node].departure = Some(change.clone());
                self.recovery.nodes[node].had_addresses =
                    !self.starter.inventory.hosts[node].addresses.is_empty();
            }
            events.push((node, NodeEvent::Changed(change)));
        }
        Ok(events)
    }

    fn hand_over(&mut self, nodes: &[NodeIndex]) -> Result<(), TestbedError> {
        let requests = nodes
            .iter()
            .map(|node| (*node, Request::HandOver))
            .collect();
        for (&node, answer) in nodes
            .iter()
            .zip(self.ask_values(requests, RESPONSE_TIMEOUT)?)
        {
            let response = answer.map(|answer| longhaul_core::json::from_value(answer.value));
            let Ok(Ok(Response::HandedOver { wanted, seconds })) = response else {
                continue;
            };

            let held = &mut self.recovery.held;
            match wanted.map(|wanted| *wanted) {
                // The held row still has the paths to containers that are away.
                Some(Request::Apply { intent, .. }) if held.contains(node) => {
                    held.adopt_rules(node, intent.rules());
                }
                Some(Request::Apply { intent, backend }) => {
                    held.insert(node, intent, backend, &self.nodes);
                }
                _ => held.remove(node),
            }
            self.recovery.nodes[node].until =
                seconds.map(|seconds| Instant::now() + Duration::from_secs(seconds));
        }
        self.end_sessions(nodes);
        Ok(())
    }

    fn take_snapshot(&mut self) -> Result<(), TestbedError> {
        self.recovery.source = RowSource::Snapshot;
        for (node, status) in self.connected_statuses()? {
            if is_replaying(&status) {
                self.recovery.source = RowSource::Replay;
            }
            if status.backend.is_some() {
                let backend = same_backend(&status);
                self.recovery
                    .held
                    .insert(node, status.intent, backend, &self.nodes);
            }
        }
        Ok(())
    }

    /// Starts sessions in the new namespaces of the containers that are back, and returns those.
    pub(super) fn rejoin_containers(&mut self) -> Vec<NodeIndex> {
        let awaited: Vec<NodeIndex> = (0..self.nodes.len())
            .filter(|&node| {
                let recovery = &self.recovery.nodes[node];
                let is_wanted = recovery.departure.is_some() || self.observer.interval.is_some();
                is_wanted
                    && self.is_local(node)
                    && !self.is_connected(node)
                    && recovery.login.is_none()
                    && !self.is_stopped(node)
            })
            .collect();
        if !awaited.iter().any(|node| {
            self.link(*node)
                .is_due(Attempt::StartSession, Instant::now())
        }) {
            return Vec::new();
        }

        // This fails while the networks of the running containers are not consistent.
        let back = self
            .locate_again(&awaited)
            .or_log("cannot look up the containers")
            .unwrap_or_default();
        for node in awaited {
            if back.contains(&node) {
                self.link(node).on_session(Instant::now());
            } else {
                let loss = NodeLoss::new(LossKind::Down, "the container is not running".to_owned());
                self.link(node)
                    .on_failure(Instant::now(), loss, Backoff::CONTAINER);
            }
        }
        if !back.is_empty()
            && let Err(error) = self.log_in(&back)
        {
            for node in &back {
                self.lose(*node, &error.to_string());
            }
        }
        back
    }

    /// Updates the namespaces and addresses of the `awaited` containers. Returns those that run.
    fn locate_again(&mut self, awaited: &[NodeIndex]) -> Result<Vec<NodeIndex>, TestbedError> {
        let mut inventory = self.starter.inventory.clone();
        let found = LocalNamespaces::find_again(&mut inventory, &self.local)?;

        let mut back = Vec::new();
        for &node in awaited {
            let known = &mut self.starter.inventory.hosts[node];
            let current = &mut inventory.hosts[node];

            // A container that is down to a single network may rejoin the others later.
            if known.has_all_interfaces() {
                current.interface = known.interface.clone();
            }
            known.clone_from(current);
            self.local.keep(node, &found);
            self.interfaces[node] = None;

            let is_offline = self.recovery.nodes[node].departure
                == Some(ContainerChange::Disconnected)
                && current.addresses.is_empty()
                && self.recovery.nodes[node].had_addresses;
            if found.exists(node) && !is_offline {
                back.push(node);
            }
        }
        Ok(back)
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
        Response::Failed(why) => why.code == FailureCode::NoInterface,
        _ => false,
    }
}
