//! Brings the nodes whose delays this command holds to their desired state.

use std::collections::BTreeMap;
use std::time::{Duration, Instant, SystemTime};

use super::{NodeEvents, RowSource};
use crate::{HostConnection, HostTestbed, RESPONSE_TIMEOUT};
use longhaul_agent::protocol::{NodeStatus, Request, Response};
use longhaul_core::topology::NodeIndex;
use longhaul_network::intended::Expiry;
use longhaul_testbed::node_loss::LossKind;
use longhaul_testbed::node_operations::failure_of;
use longhaul_testbed::reconcile::{Drift, HeldDelays, Observation, Repair};
use longhaul_testbed::{ContainerChange, NodeEvent, Testbed, TestbedError};

/// Minimum interval between a holder's checks for missed changes and new addresses.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// Minimum ratio of that interval to the duration of a check.
const CHECK_SHARE: u32 = 20;

const REPLAYS: &str = "a running replay does not apply to new networks; restart the replay";
const CLEARED: &str = "the delays of the other hosts have been cleared";

impl HostTestbed {
    /// Restores the nodes that are `back`, and from time to time repairs the others.
    pub(crate) fn reconcile(&mut self, back: &[NodeIndex]) -> NodeEvents {
        let mut events = self.login_failures();
        let started = Instant::now();
        let is_holding = self.recovery.source == RowSource::Applied
            && self.members.is_some()
            && !self.recovery.held.is_empty();
        if back.is_empty()
            && !(is_holding && (started >= self.recovery.next_check || self.needs_survey()))
        {
            return events;
        }

        if let Err(error) = self.survey_and_repair(back, &mut events) {
            tracing::debug!("cannot repair the delays: {error}");
            self.end_sessions(back);
            for node in back {
                self.lose(*node, &error.to_string());
            }
        }
        for &node in back {
            events.extend(
                self.conclude_return(node)
                    .map(|change| (node, NodeEvent::Changed(change))),
            );
        }
        self.finish_survey();

        let recovery = &mut self.recovery;
        recovery.next_check = Instant::now()
            + CHECK_INTERVAL
                .max(started.elapsed() * CHECK_SHARE)
                .min(RESPONSE_TIMEOUT);
        if recovery.source != RowSource::Applied
            && recovery.nodes.iter().all(|node| node.departure.is_none())
        {
            recovery.held = HeldDelays::default();
            recovery.source = RowSource::Applied;
        }
        events
    }

    /// Reports the hosts that answer again, but refuse the login or cannot run their agent.
    fn login_failures(&self) -> NodeEvents {
        let mut events = Vec::new();
        for (node, connection) in self.connections.iter().enumerate() {
            let failure = self.link(node).failure().cloned();
            if let (HostConnection::Lost(first), Some(latest)) = (connection, failure)
                && latest != *first
                && latest.kind != LossKind::Down
                && self.is_ssh_host(node)
                && !self.is_stopped(node)
                && self.link(node).should_report(&latest.message)
            {
                events.push((
                    node,
                    NodeEvent::Changed(ContainerChange::Failed(latest.message)),
                ));
            }
        }
        events
    }

    fn conclude_return(&mut self, node: NodeIndex) -> Option<ContainerChange> {
        if let HostConnection::Lost(loss) = &self.connections[node] {
            let is_news = self.link(node).should_report(&loss.message);
            return is_news.then(|| ContainerChange::Failed(loss.message.clone()));
        }

        self.recovery.nodes[node].until = None;
        Some(match self.recovery.nodes[node].departure.take() {
            _ if self.recovery.source == RowSource::Replay => {
                ContainerChange::Failed(REPLAYS.to_owned())
            }
            _ if !self.recovery.held.contains(node) => ContainerChange::Back { gap: None },
            Some(ContainerChange::Ended) => ContainerChange::Back {
                gap: self.local.age(node),
            },
            _ => ContainerChange::Reconnected,
        })
    }

    fn survey_and_repair(
        &mut self,
        back: &[NodeIndex],
        events: &mut NodeEvents,
    ) -> Result<(), TestbedError> {
        if !back.is_empty() || self.needs_survey() || self.have_addresses_changed()? {
            self.discover()?;
        }
        if self.recovery.source == RowSource::Replay {
            return Ok(());
        }
        if let Some(obstacle) = self.layout().and_then(|layout| layout.obstacle.clone()) {
            return Err(obstacle.into());
        }
        if back.is_empty() && self.plan_repairs(back)?.is_empty() {
            return Ok(());
        }

        // The lock keeps the rules from changing between reading and applying them.
        self.reserve()?;
        self.recovery.is_repairing = true;
        let outcome = self
            .plan_repairs(back)
            .and_then(|repairs| self.apply_repairs(repairs, events));
        self.recovery.is_repairing = false;
        self.release();
        outcome
    }

    fn plan_repairs(&mut self, back: &[NodeIndex]) -> Result<Vec<Repair>, TestbedError> {
        let statuses = self.connected_statuses()?;
        if back
            .iter()
            .any(|node| self.is_connected(*node) && !statuses.contains_key(node))
        {
            return Err("an agent has not reported its state".to_owned().into());
        }
        let mut rerouted: BTreeMap<_, _> = statuses
            .iter()
            .filter_map(|(node, status)| Some((*node, self.new_interface(*node, status)?)))
            .collect();
        let observation = Observation::new(self.scope(), statuses, Expiry::at(SystemTime::now()));

        if self.recovery.held.are_cleared(&observation) {
            if back.iter().any(|node| self.is_ssh_host(*node)) {
                return Err(CLEARED.to_owned().into());
            }
            for node in back {
                self.recovery.held.remove(*node);
            }
        }

        // The peers of a node that is back need its new addresses and ssh connection.
        let renews_all = !back.is_empty() || !rerouted.is_empty();
        let mut repairs = self
            .recovery
            .held
            .repairs(&observation, renews_all, |node| self.scope_of(node));
        for repair in &mut repairs {
            let is_explained = matches!(&repair.drift, Some(Drift::OldAddress(peer, _)) if back.iter().any(|node| self.nodes[*node].name == *peer));
            if is_explained || repair.drift.is_none() {
                repair.drift = rerouted.remove(&repair.node).map(Drift::NewRoute);
            }
        }
        Ok(repairs)
    }

    /// Returns an interface that leads to a peer now, but has no delays.
    fn new_interface(&self, node: NodeIndex, status: &NodeStatus) -> Option<String> {
        let impaired = &status.member.as_ref()?.settings.interfaces;
        self.layout()?
            .settings(node)
            .interfaces
            .difference(impaired)
            .next()
            .cloned()
    }

    fn apply_repairs(
        &mut self,
        repairs: Vec<Repair>,
        events: &mut NodeEvents,
    ) -> Result<(), TestbedError> {
        if let Some(holder) = self.recovery.holder.clone() {
            self.hold_all(&holder)?;
        }
        let applies = repairs.iter().map(|repair| {
            (
                repair.node,
                Request::Apply {
                    intent: repair.intent.clone(),
                    backend: repair.backend,
                },
            )
        });
        let detaches = repairs
            .iter()
            .filter_map(|repair| Some((repair.node, self.detach_request(repair.node)?)));
        let answers = self.ask_agents(applies.chain(detaches).collect())?;

        for (repair, answer) in repairs.into_iter().zip(answers) {
            let node = repair.node;
            if matches!(answer, Ok(Response::Applied(_))) {
                self.recovery.held.on_repaired(&repair);
                events.extend(repair.drift.map(|drift| (node, NodeEvent::Repaired(drift))));
                continue;
            }

            let why = failure_of(answer).message;
            if repair.is_restoration {
                self.end_sessions(&[node]);
                self.lose(node, &why);
            } else if self.link(node).should_report(&why) {
                events.push((node, NodeEvent::Changed(ContainerChange::Failed(why))));
            }
        }
        Ok(())
    }

    /// Only a holder's session keeps the delays. Any other leaves them their own time.
    fn detach_request(&self, node: NodeIndex) -> Option<Request> {
        let until = self.recovery.nodes[node].until;
        let seconds = until.map_or(0, |until| {
            until.saturating_duration_since(Instant::now()).as_secs()
        });
        let is_needed = if self.members.is_some() {
            self.recovery.holder.is_none()
        } else {
            seconds > 0
        };
        is_needed.then_some(Request::Detach {
            seconds,
            may_shorten: false,
        })
    }
}
