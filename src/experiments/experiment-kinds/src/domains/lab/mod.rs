//! Runs domain managers as real processes, one per node.

mod manager_files;

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read};
use std::time::{Duration, Instant};

use anyhow::{Context, bail};

use self::manager_files::{application, config, log_name, logged};
use super::DomainsScenario;
use super::manager_group::{
    LogEntry, LogEvent, ManagerGroup, domains, leader, play, seed, settings,
};
use super::metrics::outcome;
use super::policy::SAGA;
use crate::trial_backend::TrialBackend;
use longhaul_consensus::DomainModel;
use longhaul_core::host_info::monotonic_ns;
use longhaul_core::topology::NodeIndex;
use longhaul_core::units::{Moment, Span};
use longhaul_experiment::kind_traits::{RealProcessScenario, Trial};
use longhaul_experiment::lab::lab_trial::LabTrial;
use longhaul_experiment::lab::trial_process::{TrialProcess, start_timeout};
use longhaul_experiment::link_change_event::LinkChangeEvent;
use longhaul_experiment::plan::PlanErrorKind;
use longhaul_experiment::program_failure::{Failure, ProgramFailure};
use longhaul_experiment::time_scale::TimeScale;
use longhaul_experiment::trial_outcome::TrialOutcome;
use longhaul_matrix::DelayMatrix;

/// Polling interval for signals.
const TICK: Duration = Duration::from_millis(20);

impl RealProcessScenario for DomainsScenario {
    fn check(&self, scale: TimeScale) -> Result<(), PlanErrorKind> {
        if scale.is_one() {
            return Ok(());
        }
        Err(PlanErrorKind::Unplayable(
            "`timeScale` cannot scale the managers' Raft timeouts; remove it",
        ))
    }

    fn duration(&self) -> Span {
        self.duration
    }

    fn run(&self, trial: &Trial, lab: LabTrial) -> anyhow::Result<TrialOutcome> {
        if trial.strategy.policy.name == SAGA {
            bail!("policy `{SAGA}` has no managers to run on a testbed; set `testbed: simulation`");
        }
        let mut group = LabManagers {
            plan: self,
            trial,
            domains: domains(self, trial),
            lab,
            managers: BTreeMap::new(),
            done: Vec::new(),
            start_ns: 0,
            offsets: Vec::new(),
        };
        play(self, &trial.topology.matrix, &mut group)?;
        let alive: Vec<bool> = (0..group.domains.names.len())
            .map(|node| group.managers.contains_key(&node))
            .collect();
        let log = group.log()?;
        let conduct = group.lab.conduct()?;
        let mut outcome = outcome(self, trial, &log, &alive);
        conduct.note(&mut outcome, &[], self.timeout, TimeScale::ONE);
        Ok(outcome)
    }
}

/// Managers that run in a lab.
struct LabManagers<'a> {
    plan: &'a DomainsScenario,
    trial: &'a Trial<'a>,
    domains: DomainModel,
    lab: LabTrial<'a>,
    managers: BTreeMap<NodeIndex, TrialProcess>,
    /// Log of the kills, restarts and network cuts applied to managers.
    done: Vec<LogEntry>,
    /// Start time of the trial on the monotonic clock, which is also the clock of the managers'
    /// logs.
    start_ns: u64,
    /// Offset of each node's clock from this machine's, in nanoseconds.
    offsets: Vec<i64>,
}

impl LabManagers<'_> {
    /// Records an action that the current plan event applied to a manager.
    fn record(&mut self, by: NodeIndex, what: LogEvent) {
        let at = self.lab.now();
        self.done.push(LogEntry { at, by, what });
        self.note(
            format!("{} {}", self.domains.names[by], what.describe()),
            at,
        );
    }

    /// Records the timing of the plan event that was due at `begun`.
    fn note(&mut self, what: String, begun: Moment) {
        let events = self.plan.events.iter().map(|(at, _)| *at);
        if let Some(planned) = events.rev().find(|planned| *planned <= begun) {
            self.lab.note(what, planned, begun);
        }
    }

    /// Returns all manager events and the actions applied to them, sorted by time.
    fn log(&self) -> anyhow::Result<Vec<LogEntry>> {
        let mut all = self.done.clone();
        for node in 0..self.domains.names.len() {
            // A manager without events has no log file.
            let text = self.lab.files.read(node, &log_name(node));
            let entries = logged(
                &self.domains,
                node,
                self.start_ns.saturating_add_signed(self.offsets[node]),
                &text.unwrap_or_default(),
            );
            all.extend(entries.context("read the managers' event logs")?);
        }
        all.sort_by_key(|entry| entry.at);
        Ok(all)
    }
}

impl TrialBackend for LabManagers<'_> {
    type Error = anyhow::Error;

    fn start_load(&mut self) -> anyhow::Result<()> {
        let mut application = application(&self.domains);
        self.plan
            .limits(self.trial)
            .write_to(&mut application, &self.domains);
        let application = application.to_string();
        let key = new_key().context("cannot create the managers' key")?;
        for settings in settings(self.plan, self.trial) {
            let node = settings.own;
            let config = config(&settings, self.lab.nodes(), seed(self.trial, node));
            let files = &self.lab.files;
            files.write(node, manager_files::APPLICATION, &application)?;
            files.write(node, manager_files::KEY, &key)?;
            files.write(node, &config_name(node), &config.to_string())?;
        }
        let nodes = 0..self.domains.names.len();
        let offsets = nodes.map(|node| self.lab.files.clock_offset(node));
        self.offsets = offsets.collect::<anyhow::Result<_>>()?;
        self.lab.reset_counters()?;
        self.lab.start = Instant::now();
        self.start_ns = monotonic_ns()?;
        (0..self.domains.names.len()).try_for_each(|node| self.start(node))?;
        let deadline = Instant::now() + start_timeout(self.managers.len());
        self.managers
            .values_mut()
            .try_for_each(|manager| manager.ready(deadline))
    }

    fn advance(&mut self, until: Moment) -> anyhow::Result<()> {
        let due = self.lab.instant(until);
        loop {
            self.lab.check_stop()?;
            for manager in self.managers.values_mut() {
                if manager.ended()?.is_some() {
                    return Err(manager.error_with_stderr("has ended"));
                }
            }
            let left = due.saturating_duration_since(Instant::now());
            if left.is_zero() {
                return Ok(());
            }
            std::thread::sleep(left.min(TICK));
        }
    }

    fn set_delays(&mut self, matrix: &DelayMatrix) -> anyhow::Result<()> {
        self.lab.set_delays(matrix)
    }

    fn set_link(&mut self, link: &LinkChangeEvent) -> anyhow::Result<()> {
        let begun = self.lab.now();
        self.lab.set_link(link)?;
        self.note(link.describe(), begun);
        Ok(())
    }

    fn cut(&mut self, node: NodeIndex, apart: bool) -> anyhow::Result<()> {
        self.lab.cut(node, apart)?;
        self.record(
            node,
            if apart {
                LogEvent::Cut
            } else {
                LogEvent::Rejoined
            },
        );
        Ok(())
    }
}

impl ManagerGroup for LabManagers<'_> {
    fn start(&mut self, node: NodeIndex) -> anyhow::Result<()> {
        if !self.managers.contains_key(&node) {
            self.record(node, LogEvent::Started);
            let name = format!("manager-{}", node + 1);
            let args = ["manager", "--config", &config_name(node)].map(str::to_owned);
            let manager = self.lab.program(&name, &args, node)?;
            self.managers.insert(node, manager);
        }
        Ok(())
    }

    fn kill(&mut self, node: NodeIndex) -> anyhow::Result<()> {
        if let Some(manager) = self.managers.remove(&node) {
            manager.kill_running()?;
        }
        self.record(node, LogEvent::Failed);
        Ok(())
    }

    fn reject_event(&mut self, at: Moment, why: &str) -> anyhow::Result<()> {
        let at = at.since(Moment::START);
        let message = format!("the event at {at} had no effect: {why}");
        Err(ProgramFailure::new(Failure::setup(message)).into())
    }

    fn leader(&self) -> Option<NodeIndex> {
        leader(&self.log().ok()?)
    }
}

/// Returns a key for one trial. It does not follow from the seed, which the plan makes public.
fn new_key() -> io::Result<String> {
    let mut bytes = [0; 16];
    File::open("/dev/urandom")?.read_exact(&mut bytes)?;
    Ok(format!("{:032x}", u128::from_ne_bytes(bytes)))
}

fn config_name(node: NodeIndex) -> String {
    format!("manager-{}.yaml", node + 1)
}
