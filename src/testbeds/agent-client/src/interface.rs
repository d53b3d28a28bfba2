//! Presents the sessions as a [`Testbed`].

use std::time::Duration;

use super::session::SessionEvent;
use super::{HostConnection, HostTestbed, node_list};
use longhaul_agent::hold_request::DelayHolder;
use longhaul_agent::matrix_owner::MatrixOwner;
use longhaul_agent::protocol::Request;
use longhaul_core::topology::{Node, NodeIndex};
use longhaul_measure::NodeClocks;
use longhaul_testbed::layout::HostLayout;
use longhaul_testbed::real_delays::PathBaselines;
use longhaul_testbed::{
    AgentFacts, Connectivity, MeasurementStart, NodeEvent, NodeResponses, NodeRole, NodeState,
    ProbePlanner, Reachability, Sessions, Testbed, TestbedError,
};

impl Testbed for HostTestbed {
    fn nodes(&self) -> &[Node] {
        &self.nodes
    }

    fn ask(&mut self, requests: Vec<(NodeIndex, Request)>) -> Result<NodeResponses, TestbedError> {
        match self.machine() {
            Some(machine) => self.ask_with_machine(machine, requests),
            None => self.ask_nodes(requests),
        }
    }

    fn way(&self, from: NodeIndex, to: NodeIndex, ipv6: bool) -> Reachability {
        let mut routed = self
            .layout()
            .map_or_else(Vec::new, |layout| layout.destinations((from, to)));
        routed.retain(|address| address.is_ipv6() == ipv6);
        if let Some(first) = routed
            .first()
            .filter(|first| self.nodes[to].address(ipv6) != Some(**first))
        {
            return Reachability::By(*first);
        }
        if self.has_agent(to) {
            return self.local.way(from, to, ipv6);
        }
        node_list::nearest(&self.nodes[from], &self.nodes[to], ipv6)
            .map_or(Reachability::Usual, Reachability::By)
    }

    fn clocks(&mut self) -> Result<NodeClocks, TestbedError> {
        self.read_clocks()
    }

    fn now_ns(&self) -> u64 {
        self.clock.now_ns()
    }

    fn reserve(&mut self) -> Result<(), TestbedError> {
        if self.lock_depth == 0 {
            self.lock_all()?;
        }
        self.lock_depth += 1;
        Ok(())
    }

    fn release(&mut self) {
        self.lock_depth = self.lock_depth.saturating_sub(1);
        if self.lock_depth == 0 {
            self.unlock(&(0..self.connections.len()).collect::<Vec<_>>());
        }
    }

    fn role(&self, node: NodeIndex) -> NodeRole {
        if self.has_agent(node) {
            NodeRole::Agent
        } else if self.starter.inventory.hosts[node].is_machine() {
            NodeRole::Machine
        } else {
            NodeRole::Destination
        }
    }

    fn state(&self, node: NodeIndex) -> NodeState {
        let connectivity = if !self.is_lost(node) {
            Connectivity::Connected
        } else if self.is_down(node) {
            Connectivity::Down
        } else if matches!(&self.connections[node], HostConnection::Lost(loss) if loss.kind.is_refusal())
        {
            Connectivity::Refused
        } else {
            Connectivity::Lost
        };
        NodeState {
            connectivity,
            has_exited: self.has_exited(node),
            may_return: self.is_ssh_host(node) && !self.is_stopped(node),
            distant_round_trip: self.round_trip_if_distant(node),
            probe_failure: None,
        }
    }

    fn sessions(&mut self) -> Option<&mut dyn Sessions> {
        Some(self)
    }

    fn agents(&self) -> AgentFacts {
        let are_members = self.members.is_some();
        AgentFacts {
            remember_members: are_members,
            await_silent_peers: are_members,
            need_login: are_members,
        }
    }

    fn layout(&self) -> Option<&HostLayout> {
        Some(&self.members.as_ref()?.layout)
    }

    fn probe_planner(&mut self) -> Option<&mut dyn ProbePlanner> {
        Some(self)
    }
}

impl Sessions for HostTestbed {
    fn newly_lost(&mut self) -> Vec<(NodeIndex, String)> {
        let mut lost = Vec::new();
        while let Ok((node, incoming)) = self.incoming.try_recv() {
            if matches!(incoming, SessionEvent::Ended) && !self.is_lost(node) {
                lost.push((node, self.remove(node)));
            }
        }
        lost
    }

    fn check_connections(&mut self) -> Result<(), TestbedError> {
        self.newly_lost();
        match self.lost().next() {
            None => Ok(()),
            Some((node, why)) => Err(format!(
                "lost the connection to node `{}`: {why}",
                self.nodes[node].name
            )
            .into()),
        }
    }

    fn hold(&mut self, holder: &DelayHolder) -> Result<(), TestbedError> {
        // Take the hold under the lock, so that one of two racing commands gets all hosts.
        self.reserve()?;
        let held = self.hold_all(holder);
        self.recovery.holder = held.is_ok().then(|| holder.clone());
        self.release();
        held
    }

    fn follow(&mut self) -> Result<Vec<(NodeIndex, NodeEvent)>, TestbedError> {
        let mut events = self.release_departed_containers()?;
        let back = self.regain_nodes()?;
        events.extend(self.reconcile(&back));
        Ok(events)
    }

    fn interface(&self, node: NodeIndex) -> Option<&str> {
        Some(&self.interfaces.get(node)?.as_ref()?.interface)
    }

    fn keep_baselines(&mut self, baselines: PathBaselines) {
        if let Some(members) = &mut self.members {
            members.new_baselines = baselines;
        }
    }

    fn set_owner(&mut self, owner: MatrixOwner) {
        if let Some(members) = &mut self.members {
            members.new_owner = Some(owner);
        }
    }

    fn prepare_round(&mut self, interval: Duration) {
        self.observer.interval = Some(interval);
        self.regain_observed_nodes();
    }
}

impl ProbePlanner for HostTestbed {
    fn plan_probes(&mut self, start: MeasurementStart, grace: Duration) {
        self.observer.plan_probes(start, grace);
    }
}
