//! The testbed adapter for Compose projects.

mod change_scope;
mod connection;
mod handover;
mod tracking;

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use super::ComposeFiles;
use super::compose::{self, ENGINES, StoppedContainer};
use super::project_nodes::{KIND, ProjectNodes};
use super::reconciler::Reconciler;
use super::rule_state::RuleState;
use longhaul_agent_client::delay_record::DelayRecord;
use longhaul_agent_client::{RemoteShell, connect_target};
use longhaul_core::log::OrLog;
use longhaul_core::message::{Message, Role, with_role};
use longhaul_core::topology::Node;
use longhaul_network::intended::{IntendedNetwork, LookupNode, NameScope, Regions, RuleChange};
use longhaul_testbed::evidence::TrafficEvidence;
use longhaul_testbed::port::{
    AdapterStatus, ClaimKind, ConnectPurpose, ConnectedTestbed, DelayFollower, DelayGap,
    DelayHolder, FaultWitness, LockOwnerSettings, MonitorEvent, NodeTracker, OperationReport,
    RuleEditOutcome, ServicePort, TestbedAdapter, TestbedFacts, TestbedIdentity, TestbedLock,
    UnresolvedDelays, change_on_agents, follow_restarts, in_order, keep_for, mismatch,
    missing_entry, refresh_on_agents, regions_of, wait_for_hold,
};
use longhaul_testbed::transaction::MatrixRefresh;
use longhaul_testbed::{ErrorKind, Testbed, TestbedError};
use nix::unistd::Uid;

/// Time between look-ups of new containers during a replay.
const NEWCOMER_INTERVAL: Duration = Duration::from_secs(1);

/// Selects the containers of a compose project.
#[derive(Debug, Clone)]
pub struct ComposeSelector {
    name: String,
    /// The region of the local machine, if it takes part as a node.
    host_region: Option<String>,
    /// The region of services without a label, for as long as this command holds the project.
    pub default_region: Option<String>,
    pub job: Option<super::JobSettings>,
    files: Option<ComposeFiles>,
    services: Vec<LookupNode>,
    /// A further user who may ask this process to change the rules.
    user: Option<Uid>,
}

pub(super) fn identity(project: &str) -> TestbedIdentity {
    TestbedIdentity {
        kind: "testbed",
        name: project.to_owned(),
        option: "--compose …",
        noun: "container",
    }
}

impl ComposeSelector {
    pub const fn new(name: String, host_region: Option<String>) -> Self {
        Self {
            name,
            host_region,
            default_region: None,
            job: None,
            files: None,
            services: Vec::new(),
            user: None,
        }
    }

    /// Returns the region of this machine: the configured one or, when inspecting, the one recorded
    /// with the current delays.
    fn host_region(&self, purpose: ConnectPurpose) -> Option<String> {
        if self.host_region.is_some() || purpose.replaces_network() {
            return self.host_region.clone();
        }
        match TestbedLock::holder_of(KIND, &self.name) {
            Some(holder) => holder.host_region,
            None => DelayRecord::read(&self.name)?.host_region,
        }
    }

    fn find_nodes(&self, purpose: ConnectPurpose) -> Result<ProjectNodes, TestbedError> {
        let host_region = self.host_region(purpose);
        ProjectNodes::look_up(
            &self.name,
            host_region.as_deref(),
            &ENGINES,
            BTreeSet::new(),
            None,
        )
    }

    fn no_nodes(&self) -> TestbedError {
        TestbedError::new(ErrorKind::NoNodes, compose::without_members(&self.name))
    }

    /// Fails unless `delays` can be applied to every running container of the project.
    pub fn check(&self, delays: &UnresolvedDelays) -> Result<(), TestbedError> {
        let project_nodes = self.find_nodes(ConnectPurpose::Apply)?;
        project_nodes.check()?;
        let UnresolvedDelays { table, place, .. } = delays;
        match project_nodes.nodes().as_slice() {
            [] => Ok(()),
            [only] => match table.entries(std::slice::from_ref(only))[0] {
                Some(_) => Ok(()),
                None => Err(mismatch(missing_entry(only, table, place))),
            },
            members => {
                let names: Vec<_> = members.iter().map(|node| node.name.clone()).collect();
                let owner = format!("compose project `{}`", self.name);
                in_order(
                    &names,
                    &owner,
                    project_nodes.fit(table.clone(), place)?,
                    place,
                )
                .map(drop)
            }
        }
    }

    /// Returns a target without nodes, for a project that has not started yet. Containers are added
    /// as they start, once [`ConnectedTestbed::follow`] has been called.
    pub fn connect_empty(&self) -> Result<ConnectedTestbed, TestbedError> {
        self.target(ProjectNodes::default())
    }

    fn target(&self, project_nodes: ProjectNodes) -> Result<ConnectedTestbed, TestbedError> {
        let identity = identity(&self.name);
        let inventory = project_nodes.inventory(&self.name)?;
        connect_target(identity, &inventory, RemoteShell::Here, |_| {
            Box::new(ComposeAdapter {
                selector: self.clone(),
                project_nodes,
                holder: None,
                reconciler: None,
                lock: None,
                is_nested: false,
                newcomers: BTreeSet::new(),
                next_lookup: Instant::now(),
            })
        })
    }

    /// Stops the background process that watches the project's containers, and revokes the
    /// project's lock. Returns `true` if either existed.
    fn stop_holders(&self) -> Result<bool, TestbedError> {
        let was_held = TestbedLock::revoke(KIND, &self.name);
        Ok(DelayRecord::end(&self.name)? || was_held)
    }

    fn cleared_without_nodes(&self) -> String {
        format!(
            "cleared testbed `{}`: no container is running, and containers that start later get \
             no delays",
            self.name
        )
    }
}

struct ComposeAdapter {
    selector: ComposeSelector,
    /// The containers that are currently connected as nodes.
    project_nodes: ProjectNodes,
    holder: Option<DelayHolder>,
    reconciler: Option<Reconciler>,
    lock: Option<TestbedLock>,
    /// True if this command was started by the test of a `longhaul ci` run, which already locks the
    /// project and watches its containers. Also set once another command has revoked the lock.
    is_nested: bool,
    /// Names of the containers that were reported as new.
    newcomers: BTreeSet<String>,
    next_lookup: Instant,
}

impl ComposeAdapter {
    fn step(
        &mut self,
        testbed: &mut Box<dyn Testbed>,
        is_final: bool,
    ) -> Result<Vec<MonitorEvent>, TestbedError> {
        if self.lock.take_if(|lock| !lock.is_current()).is_some() {
            self.reconciler = None;
            self.is_nested = true;
            // Clear again, as this command may have applied rows after the other command cleared
            // them.
            if let Some(mut present) = testbed.present().or_log("cannot reach the containers") {
                present
                    .testbed()
                    .clear()
                    .or_log("cannot clear the containers");
            }
            let name = self.selector.name.parse().map_err(mismatch)?;
            return Ok(vec![MonitorEvent::Gap(DelayGap::now(
                name,
                "was cleared by another command".to_owned(),
            ))]);
        }
        let Some(reconciler) = &mut self.reconciler else {
            return if self.is_nested {
                Ok(Vec::new())
            } else {
                let mut events = follow_restarts(&mut **testbed)?;
                events.extend(self.find_newcomers(is_final)?);
                Ok(events)
            };
        };
        let events = reconciler.step(testbed, is_final);
        if let Some(nodes) = reconciler
            .project_nodes()
            .filter(|nodes| **nodes != self.project_nodes)
        {
            self.project_nodes = nodes.clone();
        }
        events
    }
}

impl TestbedAdapter for ComposeAdapter {
    fn facts(&self) -> TestbedFacts {
        TestbedFacts {
            is_local: true,
            has_real_network: false,
            delays_all_addresses: false,
            shared_links: None,
            tcp: None,
            advice_on_mismatch: None,
        }
    }

    fn published_ports(&self) -> Vec<ServicePort> {
        self.project_nodes.service_ports()
    }

    fn fit(&self, table: IntendedNetwork, place: &str) -> Result<IntendedNetwork, TestbedError> {
        self.project_nodes.fit(table, place)
    }

    fn regions(&self) -> Regions {
        regions_of(&self.project_nodes.nodes())
    }

    fn scope(&self, nodes: &[Node]) -> NameScope {
        RuleState::default().scope(&self.project_nodes, nodes)
    }

    fn claim(
        &mut self,
        testbed: &mut dyn Testbed,
        holder: &DelayHolder,
        _kind: ClaimKind,
    ) -> Result<(), TestbedError> {
        let name = &self.selector.name;
        let adoption = self
            .selector
            .job
            .as_ref()
            .and_then(|job| job.adoption.as_ref());
        let settings = LockOwnerSettings {
            adopts_from: adoption.map(|adoption| adoption.engine.clone()),
            default_region: self.selector.default_region.clone(),
            host_region: self.selector.host_region.clone(),
        };
        self.lock = TestbedLock::acquire(KIND, name, holder, settings)?;
        self.is_nested = self.lock.is_none();
        self.holder = Some(holder.clone());
        wait_for_hold(testbed, holder)?;
        // Stop the follower of any earlier command, as it would restore that command's delays.
        DelayRecord::end(name)?;
        Ok(())
    }

    fn survey(&self) -> Result<AdapterStatus, TestbedError> {
        // A command that holds the project handles exited containers itself.
        survey(
            &self.selector.name,
            &self.project_nodes,
            self.holder.is_none(),
        )
    }

    fn change(
        &mut self,
        testbed: &mut dyn Testbed,
        identity: &TestbedIdentity,
        change: &RuleChange,
        regions: &Regions,
    ) -> Result<RuleEditOutcome, TestbedError> {
        self.selector.try_with_services(|absent| {
            let scope = NameScope {
                absent,
                ..self.scope(testbed.nodes())
            };
            change_on_agents(testbed, identity, scope, change, regions)
        })
    }

    fn refresh(
        &mut self,
        testbed: &mut dyn Testbed,
        identity: &TestbedIdentity,
        delays: &UnresolvedDelays,
        matrix: &MatrixRefresh,
    ) -> Result<RuleEditOutcome, TestbedError> {
        let scope = self.scope(testbed.nodes());
        let outcome = refresh_on_agents(testbed, identity, scope, matrix)?;

        if self.is_nested {
            self.tell_holder(delays, true)?;
        } else if let Some(stay) = matrix.stay {
            self.start_follower(Some(delays), stay)?;
        }
        Ok(outcome)
    }

    fn detach(
        &mut self,
        testbed: &mut dyn Testbed,
        identity: &TestbedIdentity,
        delays: Option<&UnresolvedDelays>,
        stay: Duration,
    ) -> Result<OperationReport, TestbedError> {
        let report = keep_for(testbed, identity, stay)?;
        if self.is_nested {
            delays.map(|delays| self.follow(delays)).transpose()?;
            return Ok(report);
        }
        self.start_follower(delays, stay)?;
        Ok(report)
    }

    fn tracker(&mut self) -> Option<&mut dyn NodeTracker> {
        Some(self)
    }

    fn fault_witness(&mut self) -> Option<&mut dyn FaultWitness> {
        Some(self)
    }
}

impl FaultWitness for ComposeAdapter {
    fn evidence(
        &mut self,
        testbed: &mut dyn Testbed,
    ) -> Result<Option<TrafficEvidence>, TestbedError> {
        let reconciler = self.reconciler.as_mut();
        Ok(reconciler.and_then(|reconciler| reconciler.evidence(testbed)))
    }

    fn announce_step(&mut self, outage: Option<usize>) -> Result<(), TestbedError> {
        if let Some(reconciler) = &mut self.reconciler {
            reconciler.announce_step(outage);
        }
        Ok(())
    }

    fn allow_idle(&mut self, first: usize) -> Result<(), TestbedError> {
        if let Some(reconciler) = &mut self.reconciler {
            reconciler.allow_idle(first);
        }
        Ok(())
    }

    fn reset_abandoned(&mut self) -> Result<(), TestbedError> {
        crate::abandoned_connections::reset(&self.project_nodes)
    }
}

pub(super) fn survey(
    name: &str,
    project_nodes: &ProjectNodes,
    with_stopped: bool,
) -> Result<AdapterStatus, TestbedError> {
    let record = DelayRecord::read(name);
    let mut status = AdapterStatus {
        expects_delays: record.is_some() || TestbedLock::holder_of(KIND, name).is_some(),
        kept: with_role(Role::Warning, DelayRecord::gaps(name)).collect(),
        ..AdapterStatus::default()
    };
    for (node, why) in project_nodes.obstacles() {
        status
            .absent
            .push((node.node.name.clone(), format!("no delays: it {why}")));
    }
    let stopped = if with_stopped {
        compose::stopped(name)?
    } else {
        Vec::new()
    };
    for StoppedContainer {
        node,
        container,
        exit_code,
    } in stopped
    {
        let was_delayed = record
            .as_ref()
            .is_some_and(|record| record.containers.contains(&container));
        // A container that exited with 0 and never had delays is a finished job.
        if exit_code == 0 && !was_delayed {
            status.notes.push(Message::note(format!(
                "`{node}` has exited with code 0 and is left out of the testbed"
            )));
        } else {
            let why = format!("container `{container}` has exited with code {exit_code}");
            status.stopped.push((node, why));
        }
    }
    Ok(status)
}
