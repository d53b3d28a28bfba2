//! The testbed adapter for the hosts of an inventory, some of which may be containers.

use std::sync::Arc;
use std::time::Duration;
use std::time::SystemTime;

use crate::followed_lists;
use longhaul_agent_client::inventory::{Host, HostAccess, Inventory};
use longhaul_agent_client::member_state::MemberState;
use longhaul_agent_client::panic_cleanup::sweep_hosts;
use longhaul_agent_client::{HostTestbed, Push, RemoteShell};
use longhaul_core::program::version;
use longhaul_core::topology::{Node, NodeName};
use longhaul_network::intended::{IntendedNetwork, LookupNode, NameScope, Regions, RuleChange};
use longhaul_testbed::membership::has_network;
use longhaul_testbed::port::{
    AdapterStatus, ClaimKind, CleanupReport, ConnectPurpose, ConnectedTestbed, DelayHolder,
    OperationReport, RuleEditOutcome, TestbedAdapter, TestbedFacts, TestbedIdentity,
    TestbedSelection, TrialNodes, UnresolvedDelays, fit_members, keep_for, mismatch,
    refresh_on_agents, regions_of, wait_for_hold,
};
use longhaul_testbed::transaction::{AgentStore, MatrixRefresh, RuleEdit, commit};
use longhaul_testbed::{Testbed, TestbedError};

/// Environment variable that overrides the `ssh` program, with optional arguments.
const SSH_VARIABLE: &str = "LONGHAUL_SSH";

/// Selects the hosts of an inventory.
#[derive(Debug, Clone)]
pub struct InventorySelection {
    pub inventory: Inventory,
    pub push: Push,
    /// The only interfaces to impair on the hosts of a list; empty for all that they share.
    pub interfaces: Vec<String>,
}

impl InventorySelection {
    /// Returns the program used to reach the hosts.
    pub fn shell(&self) -> RemoteShell {
        RemoteShell::Ssh(self.ssh())
    }

    fn ssh(&self) -> Vec<String> {
        std::env::var(SSH_VARIABLE)
            .ok()
            .filter(|command| !command.trim().is_empty())
            .map(|command| {
                if std::path::Path::new(&command).exists() {
                    return vec![command];
                }
                longhaul_agent_client::ssh::split_command(&command)
            })
            .or_else(|| self.inventory.ssh_command.clone())
            .unwrap_or_else(|| vec!["ssh".to_owned()])
    }

    fn has_containers(&self) -> bool {
        self.inventory
            .hosts
            .iter()
            .any(|host| host.reach.is_local())
    }

    fn connect_hosts(&self, purpose: ConnectPurpose) -> Result<HostTestbed, TestbedError> {
        let members = MemberState::new(purpose, self.inventory.hosts.len(), &self.interfaces);
        HostTestbed::connect_with(
            &self.inventory,
            &self.shell(),
            version(),
            self.push,
            Some(members),
        )
    }

    fn regional_members(&self) -> Option<Vec<LookupNode>> {
        let hosts = &self.inventory.hosts;
        hosts
            .iter()
            .any(|host| host.region.is_some())
            .then(|| hosts.iter().map(Host::lookup_node).collect())
    }
}

impl TestbedSelection for InventorySelection {
    fn members(&self) -> Result<Option<Vec<LookupNode>>, TestbedError> {
        Ok(self.regional_members())
    }

    fn connect(&self, purpose: ConnectPurpose) -> Result<ConnectedTestbed, TestbedError> {
        let mut hosts = self.inventory.hosts.iter();
        if hosts.all(|host| host.reach == HostAccess::Address) {
            return Err(mismatch(
                "no host of the inventory has an agent, so nothing can be delayed or measured; \
                 `address` is for a host that longhaul cannot log in to, while the addresses of the \
                 others go under `addresses`",
            ));
        }
        let identity = TestbedIdentity {
            kind: "testbed",
            name: self.inventory.testbed.clone(),
            option: "--hosts …",
            noun: "host",
        };
        let hosts = self.connect_hosts(purpose)?;
        // A change is checked once it is known, as nothing may keep delays from being removed.
        if purpose != ConnectPurpose::Change {
            check_layout(&hosts)?;
        }
        let selection = self.clone();
        let connector = Arc::new(move || {
            Ok(Box::new(selection.connect_hosts(ConnectPurpose::Inspect)?) as Box<dyn Testbed>)
        });
        Ok(ConnectedTestbed::new(
            identity,
            Box::new(hosts),
            connector,
            Box::new(self.clone()),
        ))
    }

    fn prepare_dry_run(&mut self) {
        self.push = self.push.for_dry_run();
    }

    fn connect_for_trials(
        &self,
        names: &[NodeName],
        regions: &Regions,
    ) -> Result<TrialNodes, TestbedError> {
        super::trial_nodes::connect(self.clone(), names, regions)
    }

    fn clear(&self) -> Result<OperationReport, TestbedError> {
        followed_lists::forget(&self.inventory)?;
        self.connect(ConnectPurpose::Change)?.clear()
    }

    fn sweep(&self, dry_run: bool) -> Result<Option<CleanupReport>, TestbedError> {
        if !dry_run {
            followed_lists::forget(&self.inventory)?;
        }
        sweep_hosts(
            &self.inventory,
            &self.shell(),
            self.push.copies_first(),
            dry_run,
        )
        .map(Some)
    }
}

impl TestbedAdapter for InventorySelection {
    fn facts(&self) -> TestbedFacts {
        TestbedFacts {
            is_local: false,
            has_real_network: true,
            delays_all_addresses: false,
            shared_links: None,
            tcp: None,
            advice_on_mismatch: None,
        }
    }

    fn fit(&self, table: IntendedNetwork, place: &str) -> Result<IntendedNetwork, TestbedError> {
        match self.regional_members() {
            Some(nodes) => fit_members(&nodes, table, place),
            None => Ok(table),
        }
    }

    fn regions(&self) -> Regions {
        regions_of(&self.regional_members().unwrap_or_default())
    }

    fn scope(&self, nodes: &[Node]) -> NameScope {
        let scope = NameScope::new(nodes, &Regions::default());
        NameScope {
            members: self.regional_members().unwrap_or(scope.members),
            ..scope
        }
    }

    fn claim(
        &mut self,
        testbed: &mut dyn Testbed,
        holder: &DelayHolder,
        _kind: ClaimKind,
    ) -> Result<(), TestbedError> {
        wait_for_hold(testbed, holder)?;
        // Stop the follower of any earlier command, as it would restore that command's delays.
        followed_lists::forget(&self.inventory)?;
        Ok(())
    }

    fn survey(&self) -> Result<AdapterStatus, TestbedError> {
        Ok(AdapterStatus {
            expects_delays: self.has_containers()
                && followed_lists::expects_delays(&self.inventory),
            ..AdapterStatus::default()
        })
    }

    fn change(
        &mut self,
        testbed: &mut dyn Testbed,
        identity: &TestbedIdentity,
        change: &RuleChange,
        regions: &Regions,
    ) -> Result<RuleEditOutcome, TestbedError> {
        let scope = self.scope(testbed.nodes());
        if !change.only_removes() {
            check_layout(testbed)?;
        }

        // Lists may overlap, whereas an inventory describes one network.
        let is_list =
            self.inventory.is_name_list() || followed_lists::is_list(&self.inventory.testbed);
        let edit = RuleEdit {
            expects_network: self.survey()?.expects_delays
                || !is_list && testbed.statuses()?.iter().flatten().any(has_network),
            ..RuleEdit::for_rules(identity, scope, change, regions)
        };
        let mut outcome = commit(&mut AgentStore::new(testbed), &edit)?;

        if let Some(layout) = testbed.layout().filter(|_| change.cuts()) {
            let paths = outcome.paths.iter().map(|path| (path.from, path.to));
            let open_ways = layout.open_ways(&paths.collect::<Vec<_>>());
            outcome.notes.extend(open_ways);
        }
        let left = outcome
            .rules
            .last_expiry()
            .and_then(|end| end.time().duration_since(SystemTime::now()).ok());
        if let Some(left) = left.filter(|_| change.is_standalone() && self.has_containers()) {
            followed_lists::follow(&self.inventory, self.ssh(), left, false)?;
        }
        Ok(outcome)
    }

    fn refresh(
        &mut self,
        testbed: &mut dyn Testbed,
        identity: &TestbedIdentity,
        _delays: &UnresolvedDelays,
        matrix: &MatrixRefresh,
    ) -> Result<RuleEditOutcome, TestbedError> {
        let scope = self.scope(testbed.nodes());
        let outcome = refresh_on_agents(testbed, identity, scope, matrix)?;

        if let Some(stay) = matrix.stay.filter(|_| self.has_containers()) {
            followed_lists::follow(&self.inventory, self.ssh(), stay, true)?;
        }
        Ok(outcome)
    }

    fn detach(
        &mut self,
        testbed: &mut dyn Testbed,
        identity: &TestbedIdentity,
        _delays: Option<&UnresolvedDelays>,
        stay: Duration,
    ) -> Result<OperationReport, TestbedError> {
        let report = keep_for(testbed, identity, stay)?;
        if self.has_containers() {
            let has_network = testbed.statuses()?.iter().flatten().any(has_network);
            followed_lists::follow(&self.inventory, self.ssh(), stay, has_network)?;
        }
        Ok(report)
    }
}

fn check_layout(testbed: &dyn Testbed) -> Result<(), TestbedError> {
    testbed
        .layout()
        .and_then(|layout| layout.obstacle.as_ref())
        .map_or(Ok(()), |obstacle| Err(mismatch(obstacle)))
}
