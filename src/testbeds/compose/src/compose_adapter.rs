//! The testbed adapter for Compose projects.

mod change_scope;
mod connection;
mod handover;

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use super::ComposeFiles;
use super::compose::{self, ENGINES, StoppedContainer};
use super::project_nodes::{KIND, ProjectNodes};
use super::reconciler::{DelayOwner, REPLAYS, Reconciler};
use super::rule_state::RuleState;
use longhaul_agent_client::delay_record::DelayRecord;
use longhaul_agent_client::{HostTestbed, RemoteShell, connect_target};
use longhaul_core::log::OrLog;
use longhaul_core::topology::Node;
use longhaul_network::intended::{IntendedNetwork, LookupNode, NameScope, Regions, RuleChange};
use longhaul_testbed::evidence::TrafficEvidence;
use longhaul_testbed::port::{
    AdapterStatus, ConnectPurpose, ConnectedTestbed, DelayGap, DelayHolder, LockOwnerSettings,
    MonitorEvent, OperationReport, RuleEditOutcome, TestbedAdapter, TestbedIdentity, TestbedLock,
    UnresolvedDelays, follow_restarts, in_order, keep_for, mismatch, missing_entry, regions_of,
    wait_for_hold,
};
use longhaul_testbed::transaction::{AgentStore, BaseChange, MatrixRefresh, RuleEdit, commit};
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
        connect_target(identity, &inventory, RemoteShell::Here, false, |_| {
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
    fn is_local(&self) -> bool {
        true
    }

    fn fit(&self, table: IntendedNetwork, place: &str) -> Result<IntendedNetwork, TestbedError> {
        self.project_nodes.fit(table, place)
    }

    fn regions(&self) -> Regions {
        regions_of(&self.project_nodes.nodes())
    }

    fn claim(
        &mut self,
        testbed: &mut dyn Testbed,
        holder: &DelayHolder,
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

    fn announce_step(&mut self, outage: Option<usize>) -> Result<(), TestbedError> {
        if let Some(reconciler) = &mut self.reconciler {
            reconciler.announce_step(outage);
        }
        Ok(())
    }

    fn evidence(
        &mut self,
        testbed: &mut dyn Testbed,
    ) -> Result<Option<TrafficEvidence>, TestbedError> {
        let reconciler = self.reconciler.as_mut();
        Ok(reconciler.and_then(|reconciler| reconciler.evidence(testbed)))
    }

    fn scope(&self, nodes: &[Node]) -> NameScope {
        RuleState::default().scope(&self.project_nodes, nodes)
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
            let edit = RuleEdit::for_rules(identity, scope, change, regions);
            commit(&mut AgentStore::new(testbed), &edit)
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
        let edit = RuleEdit::for_base(identity, scope, BaseChange::Refresh(matrix));
        let outcome = commit(&mut AgentStore::new(testbed), &edit)?;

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

    fn follow(&mut self, delays: &UnresolvedDelays) -> Result<(), TestbedError> {
        if self.is_nested {
            return self.tell_holder(delays, false);
        }
        let has_applied = !self.project_nodes.nodes.is_empty();
        if self.reconciler.is_none() && !has_applied {
            // An unnamed matrix refers to the nodes that are running now.
            self.project_nodes = self.selector.find_nodes(ConnectPurpose::Apply)?;
        }
        let delays = self.with_names(delays)?;
        match (&mut self.reconciler, &self.holder) {
            (Some(reconciler), _) => reconciler.replace_delays(delays),
            (None, Some(holder)) => {
                let ComposeSelector {
                    name, host_region, ..
                } = &self.selector;
                let owner = DelayOwner::Command(holder.clone());
                let mut reconciler = Reconciler::start(
                    name,
                    host_region.as_deref(),
                    owner,
                    delays,
                    self.selector.job.clone(),
                )?;
                reconciler.serve(self.selector.user, &self.selector.services);
                if !has_applied {
                    reconciler.discard_earlier_rules();
                }
                self.reconciler = Some(reconciler);
            }
            (None, None) => {}
        }
        Ok(())
    }

    fn maintain(
        &mut self,
        testbed: &mut Box<dyn Testbed>,
    ) -> Result<Vec<MonitorEvent>, TestbedError> {
        self.step(testbed, false)
    }

    fn settle(
        &mut self,
        testbed: &mut Box<dyn Testbed>,
    ) -> Result<Vec<MonitorEvent>, TestbedError> {
        self.step(testbed, true)
    }

    fn refresh_nodes(
        &mut self,
        testbed: &mut Box<dyn Testbed>,
        _interval: Duration,
    ) -> Result<(), TestbedError> {
        let now = self.selector.find_nodes(ConnectPurpose::Inspect)?;
        let inventory = now.inventory(&self.selector.name)?;
        if inventory != self.project_nodes.inventory(&self.selector.name)? {
            let version = longhaul_core::program::version();
            *testbed = Box::new(HostTestbed::connect(
                &inventory,
                &RemoteShell::Here,
                version,
                false,
            )?);
        }
        self.project_nodes = now;
        Ok(())
    }

    fn find_newcomers(&mut self, is_final: bool) -> Result<Vec<MonitorEvent>, TestbedError> {
        if self.is_nested || (!is_final && Instant::now() < self.next_lookup) {
            return Ok(Vec::new());
        }
        let now = self.selector.find_nodes(ConnectPurpose::Inspect)?;
        self.next_lookup = Instant::now() + NEWCOMER_INTERVAL;
        let known = &self.project_nodes.nodes;
        Ok(now
            .nodes
            .into_iter()
            .filter(|node| {
                known
                    .iter()
                    .all(|known| known.container.name != node.container.name)
            })
            .filter(|node| self.newcomers.insert(node.container.name.clone()))
            .map(|node| MonitorEvent::Gap(DelayGap::now(node.node.name, REPLAYS.to_owned())))
            .collect())
    }

    fn release(&mut self) {
        self.reconciler = None;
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
        kept: DelayRecord::gaps(name),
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
            status.notes.push(format!(
                "note: `{node}` has exited with code 0 and is left out of the testbed"
            ));
        } else {
            let why = format!("container `{container}` has exited with code {exit_code}");
            status.stopped.push((node, why));
        }
    }
    Ok(status)
}
