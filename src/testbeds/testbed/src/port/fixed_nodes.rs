//! The simplest adapter, and the operations that it shares with the others.

use std::time::Duration;

use super::{
    AdapterStatus, ClaimKind, DelayHolder, FaultWitness, NamesInFiles, NodeTracker,
    OperationReport, ReplayStorage, RuleEditOutcome, TestbedAdapter, TestbedFacts, TestbedIdentity,
    UnresolvedDelays, keep_for, mismatch, wait_for_hold,
};
use crate::transaction::{AgentStore, BaseChange, MatrixRefresh, RuleEdit, commit};
use crate::{Testbed, TestbedError};
use longhaul_agent::protocol::ReplayRequest;
use longhaul_core::message::Message;
use longhaul_core::topology::Node;
use longhaul_network::intended::{IntendedNetwork, NameScope, Regions, RuleChange, Rules};
use longhaul_shaping::Row;

/// The adapter for nodes that were chosen once, and whose traffic is impaired without exception.
#[derive(Default)]
pub struct FixedNodesAdapter {
    pub has_real_network: bool,
}

impl TestbedAdapter for FixedNodesAdapter {
    fn facts(&self) -> TestbedFacts {
        TestbedFacts {
            is_local: false,
            has_real_network: self.has_real_network,
            delays_all_addresses: false,
            shared_links: None,
            tcp: None,
            names_in_files: NamesInFiles::Own,
            advice_on_mismatch: None,
        }
    }

    fn fit(&self, table: IntendedNetwork, _source: &str) -> Result<IntendedNetwork, TestbedError> {
        Ok(table)
    }

    fn regions(&self) -> Regions {
        Regions::default()
    }

    fn scope(&self, nodes: &[Node]) -> NameScope {
        NameScope::new(nodes, &Regions::default())
    }

    fn claim(
        &mut self,
        testbed: &mut dyn Testbed,
        holder: &DelayHolder,
        _kind: ClaimKind,
    ) -> Result<(), TestbedError> {
        wait_for_hold(testbed, holder)
    }

    fn survey(&self) -> Result<AdapterStatus, TestbedError> {
        Ok(AdapterStatus::default())
    }

    fn notes(&self, _rows: &[Row]) -> Vec<Message> {
        Vec::new()
    }

    fn rules(&self, testbed: &mut dyn Testbed) -> Result<Rules, TestbedError> {
        agent_rules(testbed)
    }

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

    fn detach(
        &mut self,
        testbed: &mut dyn Testbed,
        identity: &TestbedIdentity,
        _delays: Option<&UnresolvedDelays>,
        stay: Duration,
    ) -> Result<OperationReport, TestbedError> {
        keep_for(testbed, identity, stay)
    }

    fn replay_storage(
        &self,
        _nodes: &[Node],
        _timelines: &dyn Fn() -> Vec<ReplayRequest>,
    ) -> Result<ReplayStorage, TestbedError> {
        Ok(ReplayStorage::Agents)
    }

    fn tracker(&mut self) -> Option<&mut dyn NodeTracker> {
        None
    }

    fn fault_witness(&mut self) -> Option<&mut dyn FaultWitness> {
        None
    }
}

/// Returns the newest rules that the agents have stored.
pub fn agent_rules(testbed: &mut dyn Testbed) -> Result<Rules, TestbedError> {
    let statuses = testbed.statuses()?;
    Rules::newest(statuses.iter().flatten().map(|status| &status.row)).map_err(mismatch)
}

/// Records a change in the rules that the agents store, and applies it.
pub fn change_on_agents(
    testbed: &mut dyn Testbed,
    identity: &TestbedIdentity,
    scope: NameScope,
    change: &RuleChange,
    regions: &Regions,
) -> Result<RuleEditOutcome, TestbedError> {
    let edit = RuleEdit::for_rules(identity, scope, change, regions);
    commit(&mut AgentStore::new(testbed), &edit)
}

/// Replaces the matrix beneath the rules that the agents store.
pub fn refresh_on_agents(
    testbed: &mut dyn Testbed,
    identity: &TestbedIdentity,
    scope: NameScope,
    matrix: &MatrixRefresh,
) -> Result<RuleEditOutcome, TestbedError> {
    let edit = RuleEdit::for_base(identity, scope, BaseChange::Refresh(matrix));
    commit(&mut AgentStore::new(testbed), &edit)
}
