//! Keeps the delays of a Compose project in sync with its containers.
//!
//! Whenever the engine reports a change, the containers are looked up again, a new connection to
//! all of them replaces the old one, and each node's impairments are recomputed from the delay
//! table. Meanwhile, starting containers wait for their [admission](super::network_admission).

mod control_requests;
mod job_faults;
mod subscription;

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use super::JobSettings;
use super::compose::{ENGINES, NO_REGION};
use super::connection_snapshot::ConnectionSnapshot;
use super::control::Server;
use super::events::{ContainerAction, EventStreams};
use super::network_admission::NetworkAdmission;
use super::port_redirects::PortRedirects;
use super::procfs;
use super::project_nodes::ProjectNodes;
use super::project_rejections::ProjectRejections;
use super::rule_state::RuleState;
use super::run_tracker::{gap, run_of};
use crate::apply::same_backend;
use crate::evidence::FaultMeter;
use crate::hosts::{HostTestbed, RemoteShell, is_replaying};
use crate::inventory::Engine;
use crate::node_operations::failure_of;
use crate::port::{DelayGap, DelayHolder, MonitorEvent, UnresolvedDelays, mismatch, missing_entry};
use crate::{Testbed, TestbedError};
use longhaul_agent::protocol::{Request, Response};
use longhaul_core::program::version;
use longhaul_core::topology::NodeIndex;
use longhaul_shaping::Row;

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
    connected: Option<ConnectionSnapshot>,
    /// The manual changes on top of `delays`.
    layers: RuleState,
    server: Server,
    redirects: PortRedirects,
    job: Option<JobSettings>,
    meter: FaultMeter,
    rejections: ProjectRejections,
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
            rejections: ProjectRejections::default(),
            project: project.to_owned(),
            host_region: host_region
                .filter(|region| *region != NO_REGION)
                .map(str::to_owned),
            owner,
            delays,
            admission: NetworkAdmission::start(project, host_region, gate, adoption),
            events,
            engines: ENGINES.to_vec(),
            connected: None,
            layers: RuleState::default(),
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
    pub(super) fn roster(&self) -> Option<&ProjectNodes> {
        self.connected.as_ref().map(|connected| &connected.roster)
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
        if is_final && self.connected.is_some() {
            std::thread::sleep(EVENT_LATENCY);
        }
        let mut events = Vec::new();
        let mut has_changes = self.admission.is_holding();
        for notice in self.events.take() {
            self.admission.neighbours.note(&notice);
            if let Some(job) = &self.job {
                job.runs.note(&self.project, &notice);
                has_changes |= job.adoption.is_some()
                    && matches!(notice.action, ContainerAction::Started { .. });
            }
            has_changes |= self.admission.ledger.note(&self.project, notice);
        }
        has_changes |= self.is_connection_current
            && (0..testbed.nodes().len())
                .any(|node| testbed.is_lost(node) || testbed.has_exited(node));
        if self.has_new_table && self.connected.is_some() && !self.is_cleared {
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
        let adopted = self
            .admission
            .ledger
            .guests
            .iter()
            .filter(|_| self.host_region.is_some());
        let mut roster = ProjectNodes::look_up(
            &self.project,
            self.host_region.as_deref(),
            &self.engines,
            adopted.cloned().collect(),
            self.job.as_ref().and_then(|job| job.adoption.as_ref()),
        )?;
        if let Some(resident) = roster.residents.first() {
            self.engines = vec![resident.engine];
        }
        let unchanged = self.unchanged(&roster);
        self.admission
            .prepare(&mut roster, &self.delays, &unchanged, events)?;
        let interfaces: Vec<_> = roster
            .residents
            .iter()
            .map(|resident| procfs::interfaces(run_of(resident).1))
            .collect();
        let is_current = self.connected.as_ref().is_some_and(|connected| {
            connected.roster.residents == roster.residents
                && connected.roster.machine == roster.machine
                && connected.interfaces == interfaces
                && (0..testbed.nodes().len()).all(|node| !testbed.is_lost(node))
        });
        self.is_connection_current = is_current;
        self.redirects.update(&roster, events);
        if !is_current && !self.is_cleared {
            self.reconnect(testbed, roster, interfaces, events)?;
        } else if let Some(connected) = &mut self.connected {
            connected.roster.unconnected = roster.unconnected;
        }
        let connected = self.connected.as_ref().filter(|_| !self.is_cleared);
        let delayed = connected.map(|connected| &connected.roster);
        self.admission.admit(delayed, &self.engines, events)
    }

    /// Returns the init PIDs of the connected nodes that are in `roster` with the same interfaces.
    fn unchanged(&self, roster: &ProjectNodes) -> BTreeSet<u32> {
        let runs: BTreeSet<_> = roster.residents.iter().map(run_of).collect();
        self.connected
            .iter()
            .flat_map(|old| old.roster.residents.iter().map(run_of).zip(&old.interfaces))
            .filter(|(run, interfaces)| {
                runs.contains(run) && procfs::interfaces(run.1) == **interfaces
            })
            .map(|(run, _)| run.1)
            .collect()
    }

    /// Replaces the connection with a new one to the nodes of `roster`, and applies their
    /// impairments.
    fn reconnect(
        &mut self,
        testbed: &mut Box<dyn Testbed>,
        roster: ProjectNodes,
        interfaces: Vec<BTreeSet<String>>,
        events: &mut Vec<MonitorEvent>,
    ) -> Result<(), TestbedError> {
        if testbed.statuses()?.iter().flatten().any(is_replaying) {
            for resident in &roster.residents {
                if self.admission.ledger.settled.insert(run_of(resident)) {
                    events.push(MonitorEvent::Gap(DelayGap::now(
                        resident.member.name.clone(),
                        REPLAYS.to_owned(),
                    )));
                }
            }
            return Ok(());
        }
        self.hand_over(&mut **testbed, &roster, &interfaces)?;
        let inventory = roster.inventory(&self.project)?;
        let mut hosts = HostTestbed::connect(&inventory, &RemoteShell::Here, version(), false)?;
        if let Some((node, why)) = hosts.lost().next() {
            return Err(format!("container `{}`: {why}", inventory.hosts[node].name).into());
        }
        // Connections go by name, and must not reach a later run than the one that was listed.
        for resident in &roster.residents {
            if !procfs::is_online(run_of(resident).1) {
                return Err(format!("container `{}` has just exited", resident.member.name).into());
            }
        }
        if let DelayOwner::Command(holder) = &self.owner {
            hosts.hold(holder)?;
        }
        let next = ConnectionSnapshot {
            nodes: hosts.nodes().to_vec(),
            baseline: Vec::new(),
            roster,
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
        roster: &ProjectNodes,
        interfaces: &[BTreeSet<String>],
    ) -> Result<(), TestbedError> {
        let Some(old) = &self.connected else {
            return Ok(());
        };
        let now: BTreeSet<_> = roster
            .residents
            .iter()
            .map(run_of)
            .zip(interfaces)
            .collect();
        let gone: Vec<NodeIndex> = (0..old.roster.residents.len())
            .filter(|node| {
                !now.contains(&(run_of(&old.roster.residents[*node]), &old.interfaces[*node]))
            })
            .collect();
        let answers = testbed.ask(gone.iter().map(|node| (*node, Request::HandOver)).collect())?;
        for answer in answers {
            if let Ok(Response::HandedOver {
                wanted: Some(wanted),
                ..
            }) = answer
                && let Request::Apply { row, .. } = *wanted
            {
                self.layers.adopt([&row])?;
            }
        }
        Ok(())
    }

    /// Applies the delay table to the nodes of `next`, or else to those of the current connection.
    fn apply(
        &mut self,
        testbed: &mut dyn Testbed,
        next: Option<ConnectionSnapshot>,
        events: &mut Vec<MonitorEvent>,
    ) -> Result<(), TestbedError> {
        testbed.reserve()?;
        let applied = self.apply_locked(testbed, next, events);
        testbed.release();
        applied
    }

    fn apply_locked(
        &mut self,
        testbed: &mut dyn Testbed,
        next: Option<ConnectionSnapshot>,
        events: &mut Vec<MonitorEvent>,
    ) -> Result<(), TestbedError> {
        let statuses = testbed.statuses()?;
        let Some(current) = next.as_ref().or(self.connected.as_ref()) else {
            return Ok(());
        };
        if let Some(old) = &self.connected {
            self.is_cleared |= old.is_cleared(current, &statuses);
            if next.is_some() && old.is_replayed(current, &statuses) {
                let cause = "lost the delays set by a replay, because its containers changed; use \
                     `longhaul ci --timeline`";
                events.push(gap(&self.project, cause.to_owned()));
            }
        }
        if self.is_cleared {
            return Ok(());
        }
        let baseline = self.baseline(current)?;
        self.layers
            .adopt(statuses.iter().flatten().map(|status| &status.row))?;
        let scope = self.layers.scope(&current.roster, &current.nodes);
        let rows = self.layers.rules.rows(&scope, &baseline);
        self.admission.cut(current, &rows)?;
        let requests = rows.into_iter().enumerate().map(|(node, row)| {
            let status = statuses[node]
                .as_ref()
                .ok()
                .filter(|status| status.backend.is_some());
            let backend = status.map_or(self.delays.backends.default, same_backend);
            (node, Request::Apply { row, backend })
        });
        let mut answers = testbed.ask(requests.collect())?;
        // The containers apply the row of the machine.
        answers.truncate(current.roster.residents.len());
        let is_first = self.connected.is_none();
        let mut failure = None;
        for (node, answer) in answers.into_iter().enumerate() {
            let resident = &current.roster.residents[node];
            let had_delays = statuses[node]
                .as_ref()
                .is_ok_and(|status| status.backend.is_some());
            match answer {
                Ok(Response::Applied(_)) => {
                    let is_new = self.admission.ledger.settled.insert(run_of(resident));
                    let event = (!had_delays && !is_first)
                        .then(|| self.admission.announce(resident, is_new));
                    events.extend(event);
                }
                _ if testbed.has_exited(node) => {}
                failed => {
                    failure = Some(format!(
                        "container `{}`: {}",
                        resident.member.name,
                        failure_of(failed)
                    ));
                }
            }
        }
        if let DelayOwner::Until(until) = self.owner {
            let stay = until.saturating_duration_since(Instant::now());
            let seconds = stay.as_secs().max(1);
            let containers = 0..current.roster.residents.len();
            testbed.ask(
                containers
                    .map(|node| (node, Request::Detach { seconds }))
                    .collect(),
            )?;
        }
        self.has_new_table = false;
        self.connected = next
            .or(self.connected.take())
            .map(|connected| ConnectionSnapshot {
                baseline,
                ..connected
            });
        failure = failure.or(self.update_faults().err().map(|error| error.to_string()));
        // The other nodes have their rows, so the connection is used despite the failure.
        events.extend(failure.map(|why| {
            gap(
                &self.project,
                format!("did not get all its network delays: {why}"),
            )
        }));
        Ok(())
    }

    /// Returns each node's impairments according to the delay table, without manual changes.
    fn baseline(&self, connected: &ConnectionSnapshot) -> Result<Vec<Row>, TestbedError> {
        let UnresolvedDelays { table, place, .. } = &self.delays;
        let members = connected.roster.members();
        if members.len() < 2 {
            return Ok(vec![Row::default(); members.len()]);
        }
        let nodes = members
            .iter()
            .zip(table.entries(&members))
            .map(|(member, entry)| {
                let entry = entry.ok_or_else(|| mismatch(missing_entry(member, table, place)))?;
                Ok((member.name.clone(), entry))
            })
            .collect::<Result<Vec<_>, TestbedError>>()?;
        let intended = table.for_nodes(&nodes).map_err(mismatch)?.unshared();
        Ok(intended.to_rows(&connected.nodes))
    }
}
