//! The simplest adapter, and the operations that it shares with the others.

use super::{RuleEditOutcome, TestbedAdapter, TestbedFacts, TestbedIdentity};
use crate::transaction::{AgentStore, BaseChange, MatrixRefresh, RuleEdit, commit};
use crate::{Testbed, TestbedError};
use longhaul_network::intended::{NameScope, Regions, RuleChange, Rules};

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
            advice_on_mismatch: None,
        }
    }
}

/// Returns the newest rules that the agents have stored.
pub fn agent_rules(testbed: &mut dyn Testbed) -> Result<Rules, TestbedError> {
    let statuses = testbed.statuses()?;
    Ok(Rules::newest(
        statuses
            .iter()
            .flatten()
            .map(|status| status.intent.rules()),
    ))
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
