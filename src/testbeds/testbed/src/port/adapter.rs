//! The interface of a connected testbed, and the abilities that only some adapters have.

use std::time::Duration;

use super::{
    AdapterStatus, DelayHolder, MonitorEvent, OperationReport, ReplayStorage, RuleEditOutcome,
    ServicePort, TestbedIdentity, UnresolvedDelays, agent_rules, change_on_agents, keep_for,
    refresh_on_agents, wait_for_hold,
};
use crate::effective_tcp::EffectiveTcpSettings;
use crate::evidence::TrafficEvidence;
use crate::link_counters::SharedLinks;
use crate::transaction::MatrixRefresh;
use crate::{Testbed, TestbedError};
use longhaul_agent::protocol::ReplayRequest;
use longhaul_core::message::Message;
use longhaul_core::topology::{Node, NodeName};
use longhaul_network::intended::{IntendedNetwork, Mtu, NameScope, Regions, RuleChange, Rules};
use longhaul_shaping::Row;

/// The operations on a connected testbed that differ between kinds of testbeds.
///
/// The defaults suit a fixed set of nodes whose agents keep the delays and rules.
pub trait TestbedAdapter: Send {
    fn facts(&self) -> TestbedFacts;

    /// Returns the MTU of the nodes, if the testbed controls it.
    fn mtu(&self) -> Option<Mtu> {
        None
    }

    /// Lets one TCP connection keep this many bytes in flight, unless the user has set its buffers.
    fn raise_tcp_buffers(&mut self, _bytes_in_flight: u64) -> Result<(), TestbedError> {
        Ok(())
    }

    /// Returns the ports that the nodes publish on this machine.
    fn published_ports(&self) -> Vec<ServicePort> {
        Vec::new()
    }

    /// Converts a delay table between regions or services into a table between the nodes.
    fn fit(&self, table: IntendedNetwork, _source: &str) -> Result<IntendedNetwork, TestbedError> {
        Ok(table)
    }

    /// Returns the names under which the `nodes` appear in a file that has the names `in_file`.
    fn aliases(
        &self,
        _in_file: &[NodeName],
        nodes: Vec<NodeName>,
    ) -> Result<Vec<NodeName>, TestbedError> {
        Ok(nodes)
    }

    /// Extends the delays that a command has just applied to the traffic that no file names, and
    /// fails if some traffic between the nodes misses them.
    fn complete(&mut self, _testbed: &mut dyn Testbed) -> Result<(), TestbedError> {
        Ok(())
    }

    /// Returns the regions that `longhaul set` accepts in place of node names.
    fn regions(&self) -> Regions {
        Regions::default()
    }

    /// Returns the `nodes` with the names by which rules select them.
    fn scope(&self, nodes: &[Node]) -> NameScope {
        NameScope::new(nodes, &Regions::default())
    }

    /// Claims the nodes for exclusive use by this command.
    fn claim(
        &mut self,
        testbed: &mut dyn Testbed,
        holder: &DelayHolder,
        _kind: ClaimKind,
    ) -> Result<(), TestbedError> {
        wait_for_hold(testbed, holder)
    }

    /// Looks up the testbed state that the connected agents cannot report, such as stopped nodes.
    fn survey(&self) -> Result<AdapterStatus, TestbedError> {
        Ok(AdapterStatus::default())
    }

    /// Returns notes for the user about traffic that the per-node impairments in `rows` do not
    /// affect.
    fn notes(&self, _rows: &[Row]) -> Vec<Message> {
        Vec::new()
    }

    /// Returns the rules in force.
    fn rules(&self, testbed: &mut dyn Testbed) -> Result<Rules, TestbedError> {
        agent_rules(testbed)
    }

    /// Records a change in the rules, and applies it.
    fn change(
        &mut self,
        testbed: &mut dyn Testbed,
        identity: &TestbedIdentity,
        change: &RuleChange,
        regions: &Regions,
    ) -> Result<RuleEditOutcome, TestbedError> {
        let scope = self.scope(testbed.nodes());
        change_on_agents(testbed, identity, scope, change, regions)
    }

    /// Replaces the matrix beneath the rules, and leaves it in place for its time. `matrix` is the
    /// result of matching `delays` to the nodes.
    fn refresh(
        &mut self,
        testbed: &mut dyn Testbed,
        identity: &TestbedIdentity,
        _delays: &UnresolvedDelays,
        matrix: &MatrixRefresh,
    ) -> Result<RuleEditOutcome, TestbedError> {
        let scope = self.scope(testbed.nodes());
        refresh_on_agents(testbed, identity, scope, matrix)
    }

    /// Keeps the current delays for `stay` after this command exits. `delays` is `None` for a
    /// replay.
    fn detach(
        &mut self,
        testbed: &mut dyn Testbed,
        identity: &TestbedIdentity,
        _delays: Option<&UnresolvedDelays>,
        stay: Duration,
    ) -> Result<OperationReport, TestbedError> {
        keep_for(testbed, identity, stay)
    }

    /// Returns the place in which a detached replay on `nodes` is kept. `timelines` builds the
    /// timeline of each.
    fn replay_storage(
        &self,
        _nodes: &[Node],
        _timelines: &dyn Fn() -> Vec<ReplayRequest>,
    ) -> Result<ReplayStorage, TestbedError> {
        Ok(ReplayStorage::Agents)
    }

    /// Returns `None` if the set of nodes is fixed.
    fn tracker(&mut self) -> Option<&mut dyn NodeTracker> {
        None
    }

    /// Returns `None` if the testbed cannot belong to a test.
    fn fault_witness(&mut self) -> Option<&mut dyn FaultWitness> {
        None
    }
}

/// The properties of a testbed that do not change while a command is connected to it.
pub struct TestbedFacts {
    /// True if all nodes are on this machine.
    pub is_local: bool,
    /// True if the network between the nodes may have a latency of its own.
    pub has_real_network: bool,
    /// True if delays also apply to multicast, broadcast, and addresses that nodes add later.
    pub delays_all_addresses: bool,
    /// The links that the paths can share, if the testbed supports that.
    pub shared_links: Option<SharedLinks>,
    /// The nodes' TCP settings, if the testbed controls them.
    pub tcp: Option<EffectiveTcpSettings>,
    /// Advice for a file whose nodes do not match the testbed.
    pub advice_on_mismatch: Option<&'static str>,
}

/// The purpose for which a command claims the nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClaimKind {
    /// It keeps their delays until it exits.
    Hold,
    /// It leaves their delays in place.
    Detach,
}

/// A testbed whose nodes are looked up again while a command runs.
pub trait NodeTracker {
    /// Keeps this command's delays up to date as nodes come and go. It is called several times per
    /// second, and may replace the connection. The lookup may be skipped unless `is_forced` is set.
    fn maintain(
        &mut self,
        testbed: &mut Box<dyn Testbed>,
        is_forced: bool,
    ) -> Result<Vec<MonitorEvent>, TestbedError>;

    /// Connects `testbed` to the nodes that match now, without changing any delays. It is called
    /// once per `interval`.
    fn refresh_nodes(
        &mut self,
        testbed: &mut Box<dyn Testbed>,
        interval: Duration,
    ) -> Result<(), TestbedError>;

    /// Reports, once each, nodes that have started to match the selection but get no delays. The
    /// lookup may be skipped unless `is_final` is set.
    fn find_newcomers(&mut self, is_final: bool) -> Result<Vec<MonitorEvent>, TestbedError>;

    /// Returns `None` if nodes that appear later are only reported.
    fn follower(&mut self) -> Option<&mut dyn DelayFollower>;
}

/// A testbed that gives a command's delays to the nodes that appear later.
pub trait DelayFollower {
    fn follow(&mut self, delays: &UnresolvedDelays) -> Result<(), TestbedError>;

    /// Stops following. Called before the delays are cleared.
    fn release(&mut self);
}

/// A testbed that counts the packets that the faults of a test affect.
pub trait FaultWitness {
    /// Returns the packets that each fault has affected, if the testbed belongs to a test now.
    fn evidence(
        &mut self,
        testbed: &mut dyn Testbed,
    ) -> Result<Option<TrafficEvidence>, TestbedError>;

    /// Declares the next delays a step of a timeline, whose latest outage began at step `outage`.
    fn announce_step(&mut self, outage: Option<usize>) -> Result<(), TestbedError>;

    /// Lets the faults from the index `first` to the latest affect nothing.
    fn allow_idle(&mut self, first: usize) -> Result<(), TestbedError>;

    /// Resets the closed connections between the nodes whose data would still be sent again.
    fn reset_abandoned(&mut self) -> Result<(), TestbedError>;
}
