//! Keeps the delays of a Compose project in sync with its containers.
//!
//! Whenever the engine reports a change, the containers are looked up again, a new connection to
//! all of them replaces the old one, and each node's impairments are recomputed from the delay
//! table. Meanwhile, starting containers wait for their [admission](super::network_admission).

mod apply_rows;
mod control_requests;
mod job_faults;
mod rule_expiry;
mod subscription;

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use super::JobSettings;
use super::compose::ENGINES;
use super::connection_snapshot::ConnectionSnapshot;
use super::control::Server;
use super::events::{ContainerAction, EventStreams};
use super::network_admission::NetworkAdmission;
use super::port_redirects::PortRedirects;
use super::project_nodes::ProjectNodes;
use super::rule_state::RuleState;
use super::run_tracker::run_of;
use longhaul_agent::protocol::{Request, Response};
use longhaul_agent_client::engine::procfs;
use longhaul_agent_client::inventory::Engine;
use longhaul_agent_client::{HostTestbed, RemoteShell};
use longhaul_core::program::version;
use longhaul_core::topology::NodeIndex;
use longhaul_network::intended::RuleChange;
use longhaul_testbed::evidence::FaultMeter;
use longhaul_testbed::membership::is_replaying;
use longhaul_testbed::port::node_matching::NO_REGION;
use longhaul_testbed::port::{DelayGap, DelayHolder, MonitorEvent, UnresolvedDelays};
use longhaul_testbed::{Sessions, Testbed, TestbedError};

/// Polling intervals, with and without an event stream from the engine.
const POLL_WITH_EVENTS: Duration = Duration::from_secs(10);
const POLL_WITHOUT_EVENTS: Duration = Duration::from_millis(500);

/// Pause before retrying after a failure. Most failures are caused by containers that exit in the
/// middle of a change.
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// Time after which a persistent failure is reported and containers paused at startup are resumed.
const RETRY_TIMEOUT: Duration = Duration::from_secs(5);

/// Minimum number of attempts before that. On a busy machine, a single one can take as long.
const MIN_ATTEMPTS: u32 = 6;

/// Time that an engine may need to deliver an event.
const EVENT_LATENCY: Duration = Duration::from_millis(200);

pub(super) const REPLAYS: &str = "has no delays, because a running replay does not apply to new containers; use `longhaul ci \
     --timeline`";

/// Determines how long the delays last: as long as a command runs, or until a deadline.
pub(super) enum DelayOwner {
    Command(DelayHolder),
    Until(Instant),
}

/// The delays of one project, and the containers that have them.
///
/// A new connection replaces the old one only after the rows have been sent through it, and
/// starting containers are admitted after that. `is_cleared` is never reset.
pub(super) struct Reconciler {
    project: String,
    host_region: Option<String>,
    owner: DelayOwner,
    delays: UnresolvedDelays,
    admission: NetworkAdmission,
    events: EventStreams,
    engines: Vec<Engine>,
    /// The nodes of the current connection; `None` before the first one.
    connections: Option<ConnectionSnapshot>,
    /// The manual changes on top of `delays`.
    rule_state: RuleState,
    /// The changes that follow from the end of a rule, each with the time at which it is due.
    scheduled_changes: Vec<(Instant, RuleChange)>,
    server: Server,
    redirects: PortRedirects,
    job: Option<JobSettings>,
    meter: FaultMeter,
    /// The delays before the first step of a timeline, and the step of its latest outage.
    original_delays: Option<UnresolvedDelays>,
    outage: Option<usize>,
    /// The time at which the servers' tallies are due, once there has been a rejection.
    next_tally: Option<Instant>,
    next_lookup: Instant,
    /// The time of the first failure since the last success, and the number of failures.
    failures: Option<(Instant, u32)>,
    /// True until `delays` has been applied.
    has_new_table: bool,
    /// True if the connected nodes matched the project's containers at the last lookup. False
    /// during a replay.
    is_connection_current: bool,
    is_cleared: bool,
}

impl Reconciler {
    pub(super) fn start(
        project: &str,
        host_region: Option<&str>,
        owner: DelayOwner,
        delays: UnresolvedDelays,
        job: Option<JobSettings>,
    ) -> Result<Self, TestbedError> {
        let token = match &owner {
            DelayOwner::Command(holder) => Some(holder.token.as_str()),
            DelayOwner::Until(_) => None,
        };
        let socket = job.as_ref().map(|job| job.socket.clone());
        let server = Server::listen(project, token, socket).map_err(|error| {
            format!("cannot listen for changes to project `{project}`: {error}")
        })?;
        let adoption = job.as_ref().and_then(|job| job.adoption.clone());
        let (gate, events) = subscription::subscribe(project, adoption.clone())?;
        Ok(Self {
            job,
            meter: FaultMeter::default(),
            original_delays: None,
            outage: None,
            next_tally: None,
            project: project.to_owned(),
            host_region: host_region
                .filter(|region| *region != NO_REGION)
                .map(str::to_owned),
            owner,
            delays,
            admission: NetworkAdmission::start(project, host_region, gate, adoption),
            events,
            engines: ENGINES.to_vec(),
            connections: None,
            rule_state: RuleState::default(),
            scheduled_changes: Vec::new(),
            server,
            redirects: PortRedirects::default(),
            next_lookup: Instant::now(),
            failures: None,
            has_new_table: true,
            is_connection_current: true,
            is_cleared: false,
        })
    }

    pub(super) fn replace_delays(&mut self, delays: UnresolvedDelays) {
        self.delays = delays;
        self.has_new_table = true;
    }

    /// Returns the nodes of the current connection.
    pub(super) fn project_nodes(&self) -> Option<&ProjectNodes> {
        self.connections
            .as_ref()
            .map(|connections| &connections.project_nodes)
    }

    /// Returns `true` if another command has cleared the delays. In that case they are not
    /// reapplied.
    pub(super) const fn is_cleared(&self) -> bool {
        self.is_cleared
    }

    /// Brings the delays up to date with the containers and the table.
    fn follow_members(
        &mut self,
        testbed: &mut Box<dyn Testbed>,
        is_final: bool,
    ) -> Result<Vec<MonitorEvent>, TestbedError> {
        let mut events = self.reconcile_if_due(testbed, is_final)?;
        events.extend(self.admission.step(&self.engines, is_final)?);
        Ok(events)
    }

    fn reconcile_if_due(
        &mut self,
        testbed: &mut Box<dyn Testbed>,
        is_final: bool,
    ) -> Result<Vec<MonitorEvent>, TestbedError> {
        if is_final && self.connections.is_some() {
            std::thread::sleep(EVENT_LATENCY);
        }
        let mut events = Vec::new();
        let mut has_changes = self.admission.is_holding();
        for event in self.events.take() {
            if let Some(job) = &self.job {
                job.note(&self.project, &event);
                has_changes |= job.adoption.is_some()
                    && matches!(event.action, ContainerAction::Started { .. });
            }
            has_changes |= self.admission.note(&self.project, event);
        }
        has_changes |= self.is_connection_current
            && (0..testbed.nodes().len())
                .any(|node| testbed.is_lost(node) || testbed.has_exited(node));
        if self.has_new_table && self.connections.is_some() && !self.is_cleared {
            self.apply(&mut **testbed, None, &mut events)?;
        }
        self.redirects.report(is_final, &mut events);
        let is_due = Instant::now() >= self.next_lookup || (has_changes && self.failures.is_none());
        if !is_due && !is_final {
            return Ok(events);
        }
        while let Err(error) = self.reconcile(testbed, &mut events) {
            let (since, count) = self.failures.get_or_insert((Instant::now(), 0));
            *count += 1;
            self.next_lookup = Instant::now() + RETRY_DELAY;
            if since.elapsed() >= RETRY_TIMEOUT && *count >= MIN_ATTEMPTS {
                self.admission.release_all();
                self.next_lookup = Instant::now() + RETRY_TIMEOUT;
                return Err(error);
            }
            if !is_final {
                return Ok(events);
            }
            std::thread::sleep(RETRY_DELAY);
        }
        self.failures = None;
        let has_events = self
            .engines
            .iter()
            .any(|engine| self.events.covers(*engine));
        if let Some(job) = &self.job
            && let Some(found) = self.project_nodes()
        {
            let nodes = found.nodes.iter().chain(&found.unconnected);
            job.runs
                .note_nodes(&self.project, nodes.map(|node| &node.container), has_events);
        }
        self.next_lookup = Instant::now()
            + if has_events && self.is_connection_current {
                POLL_WITH_EVENTS
            } else {
                POLL_WITHOUT_EVENTS
            };
        Ok(events)
    }

    fn reconcile(
        &mut self,
        testbed: &mut Box<dyn Testbed>,
        events: &mut Vec<MonitorEvent>,
    ) -> Result<(), TestbedError> {
        let adoption = self.job.as_ref().and_then(|job| job.adoption.as_ref());
        let adopted = self.admission.runs.guests.iter().filter(|id| {
            self.host_region.is_some() && adoption.is_none_or(|adoption| adoption.is_undisputed(id))
        });
        let mut project_nodes = ProjectNodes::look_up(
            &self.project,
            self.host_region.as_deref(),
            &self.engines,
            adopted.cloned().collect(),
            adoption,
        )?;
        if let Some(node) = project_nodes.nodes.first() {
            self.engines = vec![node.engine];
        }
        let unchanged = self.unchanged(&project_nodes);
        self.admission
            .prepare(&mut project_nodes, &self.delays, &unchanged, events)?;
        let interfaces: Vec<_> = project_nodes
            .nodes
            .iter()
            .map(|node| procfs::interfaces(run_of(node).1))
            .collect();
        let is_current = self.connections.as_ref().is_some_and(|connections| {
            connections.project_nodes.nodes == project_nodes.nodes
                && connections.project_nodes.machine == project_nodes.machine
                && connections.interfaces == interfaces
                && (0..testbed.nodes().len()).all(|node| !testbed.is_lost(node))
        });
        self.is_connection_current = is_current;
        self.redirects.update(&project_nodes, events);
        if !is_current && !self.is_cleared {
            self.reconnect(testbed, project_nodes, interfaces, events)?;
        } else if let Some(connections) = &mut self.connections {
            connections.project_nodes.unconnected = project_nodes.unconnected;
        }
        let connected = self.connections.as_ref().filter(|_| !self.is_cleared);
        let delayed = connected.map(|connections| &connections.project_nodes);
        self.admission.admit(delayed, &self.engines, events)
    }

    /// Returns the init PIDs of the connected nodes that are in `project_nodes` with the same
    /// interfaces.
    fn unchanged(&self, project_nodes: &ProjectNodes) -> BTreeSet<u32> {
        let runs: BTreeSet<_> = project_nodes.nodes.iter().map(run_of).collect();
        self.connections
            .iter()
            .flat_map(|old| {
                old.project_nodes
                    .nodes
                    .iter()
                    .map(run_of)
                    .zip(&old.interfaces)
            })
            .filter(|(run, interfaces)| {
                runs.contains(run) && procfs::interfaces(run.1) == **interfaces
            })
            .map(|(run, _)| run.1)
            .collect()
    }

    /// Replaces the connection with a new one to the nodes of `project_nodes`, and applies their
    /// impairments.
    fn reconnect(
        &mut self,
        testbed: &mut Box<dyn Testbed>,
        project_nodes: ProjectNodes,
        interfaces: Vec<BTreeSet<String>>,
        events: &mut Vec<MonitorEvent>,
    ) -> Result<(), TestbedError> {
        if testbed.statuses()?.iter().flatten().any(is_replaying) {
            for node in &project_nodes.nodes {
                if self.admission.runs.settled.insert(run_of(node)) {
                    events.push(MonitorEvent::Gap(DelayGap::now(
                        node.node.name.clone(),
                        REPLAYS.to_owned(),
                    )));
                }
            }
            return Ok(());
        }
        self.hand_over(&mut **testbed, &project_nodes, &interfaces)?;
        let inventory = project_nodes.inventory(&self.project)?;
        let mut hosts = HostTestbed::connect(&inventory, &RemoteShell::Here, version())?;
        if let Some((node, why)) = hosts.lost().next() {
            return Err(format!("container `{}`: {why}", inventory.hosts[node].name).into());
        }
        // Connections go by name, and must not reach a later run than the one that was listed.
        for node in &project_nodes.nodes {
            if !procfs::is_online(run_of(node).1) {
                return Err(format!("container `{}` has just exited", node.node.name).into());
            }
        }
        if let DelayOwner::Command(holder) = &self.owner {
            hosts.hold(holder)?;
        }
        let next = ConnectionSnapshot {
            nodes: hosts.nodes().to_vec(),
            baseline: Vec::new(),
            project_nodes,
            interfaces,
        };
        self.apply(&mut hosts, Some(next), events)?;
        if !self.is_cleared {
            *testbed = Box::new(hosts);
            self.is_connection_current = true;
        }
        Ok(())
    }

    /// Stops the keepers (the agents' daemons) of containers that have exited or whose interfaces
    /// have changed, and saves any newer rules that they have.
    fn hand_over(
        &mut self,
        testbed: &mut dyn Testbed,
        project_nodes: &ProjectNodes,
        interfaces: &[BTreeSet<String>],
    ) -> Result<(), TestbedError> {
        let Some(old) = &self.connections else {
            return Ok(());
        };
        let now: BTreeSet<_> = project_nodes
            .nodes
            .iter()
            .map(run_of)
            .zip(interfaces)
            .collect();
        let gone: Vec<NodeIndex> = (0..old.project_nodes.nodes.len())
            .filter(|node| {
                !now.contains(&(
                    run_of(&old.project_nodes.nodes[*node]),
                    &old.interfaces[*node],
                ))
            })
            .collect();
        let answers = testbed.ask(gone.iter().map(|node| (*node, Request::HandOver)).collect())?;
        for answer in answers {
            if let Ok(Response::HandedOver {
                wanted: Some(wanted),
                ..
            }) = answer
                && let Request::Apply { intent, .. } = *wanted
            {
                self.rule_state.adopt([&intent]);
            }
        }
        Ok(())
    }
}
