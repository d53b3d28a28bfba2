//! Runs the timeline of a trial against a [`TrialBackend`].

use std::net::{Ipv4Addr, SocketAddr};

use longhaul_consensus::manager::{ManagerEvent, ManagerSettings};
use longhaul_consensus::{DomainIndex, DomainModel, ServiceLocations};
use longhaul_core::topology::NodeIndex;
use longhaul_core::units::Moment;
use longhaul_matrix::DelayMatrix;

use super::policy::PolicySettings;
use super::{ApplicationSource, DomainsScenario, ManagerSelector, TimelineEvent};
use crate::trial_backend::TrialBackend;
use longhaul_experiment::kind_traits::Trial;

pub(super) const PORT: u16 = 7_400;

/// A simulation or testbed that runs a domain manager on each node.
pub(super) trait ManagerGroup: TrialBackend {
    /// Starts a manager with its persisted state, unless it is running.
    fn start(&mut self, node: NodeIndex) -> Result<(), Self::Error>;

    fn kill(&mut self, node: NodeIndex) -> Result<(), Self::Error>;

    /// Reports an event that had no effect. On a testbed, where that may be due to the machine's
    /// timing, the trial fails. A simulated trial gets a caveat.
    fn reject_event(&mut self, at: Moment, why: &str) -> Result<(), Self::Error>;

    /// Returns the leader according to the managers' logs.
    fn leader(&self) -> Option<NodeIndex>;
}

/// A log entry: an event that a manager reported, or an action such as a kill that the plan applied
/// to the manager.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct LogEntry {
    pub(super) at: Moment,
    pub(super) by: DomainIndex,
    pub(super) what: LogEvent,
}

impl LogEntry {
    /// Returns `true` if in this entry a manager reports that it is the leader.
    pub(super) fn leads(&self) -> bool {
        let domain = Some(self.by);
        matches!(self.what, LogEvent::Reported(ManagerEvent::Leader { domain: other, .. }) if other == domain)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum LogEvent {
    Reported(ManagerEvent),
    Failed,
    Started,
    Cut,
    Rejoined,
}

impl LogEvent {
    /// Describes the entry in a phrase.
    pub(super) fn describe(self) -> &'static str {
        match self {
            Self::Reported(_) => "reports an event",
            Self::Failed => "is killed",
            Self::Started => "starts",
            Self::Cut => "is cut off",
            Self::Rejoined => "is back",
        }
    }
}

/// Returns the manager that most recently reported itself as the leader.
pub(super) fn leader(log: &[LogEntry]) -> Option<NodeIndex> {
    let last = log.iter().rfind(|entry| entry.leads())?;
    Some(last.by)
}

fn chosen(trial: &Trial) -> PolicySettings {
    PolicySettings::new(
        trial.strategy.policy.name,
        &trial.strategy.parameters,
        trial.topology.matrix.len(),
    )
}

pub(super) fn domains(plan: &DomainsScenario, trial: &Trial) -> DomainModel {
    let chosen = chosen(trial);
    let mut domains = match &plan.application {
        ApplicationSource::File { domains, .. } => {
            domains.get(trial.id.topology).cloned().unwrap_or_default()
        }
        ApplicationSource::Generated(generated) => generated.domains(
            trial
                .topology
                .matrix
                .names()
                .iter()
                .map(ToString::to_string)
                .collect(),
            trial.streams,
        ),
    };
    if chosen.is_accurate {
        domains.homes = ServiceLocations::accurate(&domains.links, domains.homes.real.clone());
    }
    domains
}

/// Returns a manager's seed, which is the same in simulation and on testbeds.
pub(super) fn seed(trial: &Trial, node: NodeIndex) -> u64 {
    // JSON numbers have only 53 exact bits.
    trial.streams.below("manager", node as u64).seed() >> 11
}

/// Returns the settings of each manager. The addresses are placeholders that testbeds replace.
pub(super) fn settings(plan: &DomainsScenario, trial: &Trial) -> Vec<ManagerSettings> {
    let domains = domains(plan, trial);
    let PolicySettings {
        order,
        rotation,
        rules,
        ..
    } = chosen(trial);
    let count = domains.names.len();
    (0..count)
        .map(|own| ManagerSettings {
            own,
            domains: domains.clone(),
            address: placeholder_address(own),
            told: (0..count)
                .map(|domain| {
                    (domain == own || plan.seeds.is_none_or(|seeds| domain < seeds))
                        .then(|| placeholder_address(domain))
                })
                .collect(),
            life: 1,
            rules,
            rotation,
            order: order.clone(),
            every: plan.every,
            timeout: plan.timeout,
        })
        .collect()
}

fn placeholder_address(domain: usize) -> SocketAddr {
    // There are at most 200 domains, so the conversion cannot fail.
    let number = u32::try_from(domain).unwrap_or_default();
    SocketAddr::from((Ipv4Addr::from_bits(0x0a00_0000 + number), PORT))
}

pub(super) fn play<G: ManagerGroup>(
    plan: &DomainsScenario,
    matrix: &DelayMatrix,
    group: &mut G,
) -> Result<(), G::Error> {
    // Managers that failed or were cut off, most recent last.
    let mut failed: Vec<NodeIndex> = Vec::new();
    let mut cut: Vec<NodeIndex> = Vec::new();
    group.start_load()?;
    for (at, change) in &plan.events {
        group.advance(*at)?;
        match change {
            TimelineEvent::Fail(selector) => {
                let node = resolve(matrix, selector, group.leader());
                if node.is_none_or(|node| failed.contains(&node)) {
                    group.reject_event(*at, "no matching manager was running")?;
                }
                if let Some(node) = node {
                    group.kill(node)?;
                    failed.push(node);
                }
            }
            TimelineEvent::Restart(selector) => {
                let node = resolve(matrix, selector, failed.last().copied());
                if node.is_none_or(|node| !failed.contains(&node)) {
                    group.reject_event(*at, "no matching manager had failed")?;
                }
                if let Some(node) = node {
                    group.start(node)?;
                    failed.retain(|other| *other != node);
                }
            }
            TimelineEvent::Cut(selector) => {
                let node = resolve(matrix, selector, group.leader());
                if node.is_none_or(|node| cut.contains(&node)) {
                    group.reject_event(*at, "no matching manager was connected")?;
                }
                if let Some(node) = node {
                    group.cut(node, true)?;
                    cut.push(node);
                }
            }
            TimelineEvent::Rejoin(selector) => {
                let node = resolve(matrix, selector, cut.last().copied());
                if node.is_none_or(|node| !cut.contains(&node)) {
                    group.reject_event(*at, "no matching manager was cut off")?;
                }
                if let Some(node) = node {
                    group.cut(node, false)?;
                    cut.retain(|other| *other != node);
                }
            }
            TimelineEvent::Link(link) => group.set_link(link)?,
        }
    }
    group.advance(Moment::START + plan.duration)
}

fn resolve(
    matrix: &DelayMatrix,
    selector: &ManagerSelector,
    leader: Option<NodeIndex>,
) -> Option<NodeIndex> {
    match selector {
        ManagerSelector::Leader => leader,
        ManagerSelector::Node(name) => matrix.names().iter().position(|other| other == name),
    }
}
