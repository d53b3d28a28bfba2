//! [`TrialRun`]: one trial from its first command to its verdict.

use super::TrialProcesses;
use super::environment::TrialEnvironment;
use super::fault_injector::FaultInjector;
use super::post_trial_checks::read_history;
use super::result_metrics::outcome;
use super::{UnexpectedExitRow, program_versions};
use crate::programs::ProgramsScenario;
use crate::programs::events::TimelineEvent;
use crate::programs::fault::Fault;
use crate::programs::history::{FaultPeriod, History, HistoryVerdict};
use crate::programs::random_faults::{FaultCandidates, ScheduledFault};
use longhaul_core::units::{Moment, Span};
use longhaul_experiment::kind_traits::Trial;
use longhaul_experiment::lab::InterruptedError;
use longhaul_experiment::lab::fault_tables::{
    CLOCK_STARTS, OperationRow, RestartRow, SampledFaults,
};
use longhaul_experiment::lab::lab_trial::LabTrial;
use longhaul_experiment::plan::FixedFault;
use longhaul_experiment::program_failure::{Failure, ProgramFailure};
use longhaul_experiment::result_table::ResultTable;
use longhaul_experiment::trial_outcome::TrialOutcome;

/// Caveat of a trial in which a program exited that may do so.
const ENDED: &str =
    "A program exited although no event stopped it; the trial continued without it.";
/// Caveat for a trial in which an event's command did not end, or failed although it may.
const EVENT_FAILED: &str =
    "A command in the timeline failed or did not finish; its log is in the trial's folder.";

const NOT_READ: &str = "A fault lasted to the end, so its nodes were left out of the last reads.";

/// The number of the first drawn fault, above those of any timeline.
const FIRST_DRAWN: usize = usize::MAX / 2;

pub(super) struct TrialRun<'a> {
    plan: &'a ProgramsScenario,
    scheduled: Vec<ScheduledFault>,
    injector: FaultInjector,
    seed: u64,
    history: Option<(History, HistoryVerdict)>,
    /// The start of the workload's last reads, in seconds.
    final_reads: Option<f64>,
    /// The failure of a command of `check`.
    failed_check: Option<ProgramFailure>,
    ends: Vec<UnexpectedExitRow>,
    restarts: Vec<RestartRow>,
    /// The unplanned end that has failed the trial.
    crash: Option<OperationRow>,
    /// The time at which the programs were stopped.
    end: Moment,
}

impl<'a> TrialRun<'a> {
    pub(super) fn new(plan: &'a ProgramsScenario, trial: &Trial) -> Self {
        let candidates = FaultCandidates {
            programs: &plan.start,
            nodes: trial.topology.matrix.names(),
        };
        let limits = plan.faults.as_ref();
        let drawn =
            limits.map(|limits| limits.draw(candidates, &mut trial.streams.stream("faults", 0)));
        Self {
            plan,
            scheduled: drawn.unwrap_or_default(),
            injector: FaultInjector::new(trial.id.topology),
            seed: trial.streams.below("workload", 0).seed(),
            history: None,
            final_reads: None,
            failed_check: None,
            ends: Vec::new(),
            restarts: Vec::new(),
            crash: None,
            end: Moment::START,
        }
    }

    /// Returns the timeline with the drawn faults, as if they were its last entries.
    fn events(&self) -> Vec<(Moment, TimelineEvent)> {
        let mut events = self.plan.events.clone();
        for (number, ScheduledFault { at, lasts, fault }) in (FIRST_DRAWN..).zip(&self.scheduled) {
            let begin = Moment::START + *at;
            events.push((begin, TimelineEvent::Begin(Some(number), fault.clone())));
            events.push((begin + *lasts, TimelineEvent::End(number, fault.clone())));
        }
        events.sort_by_key(|(at, _)| *at);
        events
    }

    pub(super) fn run(
        mut self,
        environment: &TrialEnvironment,
        lab: &mut LabTrial,
    ) -> anyhow::Result<TrialOutcome> {
        let mut processes = TrialProcesses::new(self.plan, environment);
        processes.seed = self.seed;
        let played = self.play(&mut processes, lab);
        self.end = lab.now();
        self.ends = std::mem::take(&mut processes.ends);
        self.restarts = processes.restarts.values().cloned().collect();
        self.injector.credit_packets(environment);
        self.crash = processes.crash.take();
        // This stops all programs, which may write results until then.
        drop(processes);
        if played
            .as_ref()
            .is_err_and(anyhow::Error::is::<InterruptedError>)
        {
            return Err(InterruptedError.into());
        }
        // Logs matter most after an error. If fetching them fails too, report the first error.
        let fetched = environment.fetch(lab);
        let judged = played
            .and(fetched)
            .and_then(|()| self.judge(environment, lab));
        if judged
            .as_ref()
            .is_err_and(anyhow::Error::is::<ProgramFailure>)
        {
            self.keep_failure(environment, lab)?;
        }
        judged
    }

    fn play(&mut self, processes: &mut TrialProcesses, lab: &mut LabTrial) -> anyhow::Result<()> {
        let events = self.events();
        program_versions::note(self.plan, lab, processes.environment)?;
        if let Some(limits) = &self.plan.faults
            && self.scheduled.len() < *limits.count.start()
        {
            self.injector.add_caveat(
                "Fewer faults than `count` fit into the time for faults. Allow more time, or \
                 shorter faults.",
            );
        }
        self.injector.prepare(processes, lab, &events)?;
        tracing::debug!("starting the servers");
        processes.start_all(lab)?;
        tracing::debug!("warming up");
        processes.warm_up(lab)?;
        processes.confirm_started(lab)?;
        self.injector.sync_disks(processes)?;
        lab.reset_counters()?;
        tracing::debug!("starting the load");
        processes.start_loads(lab)?;
        processes.advance(lab, Moment::START)?;
        lab.log(CLOCK_STARTS);
        for event in &events {
            self.injector.advance(processes, lab, event.0)?;
            self.injector.apply(processes, lab, event)?;
        }
        self.injector
            .advance(processes, lab, Moment::START + self.plan.duration)?;
        self.injector.abandon(processes, lab, None);
        tracing::debug!("waiting for the load to end");
        processes.finish_loads(lab)?;
        let have_succeeded = processes.finish_commands()?;
        self.read_at_last(processes, lab)?;
        self.injector.check_disks(processes);
        tracing::debug!("running the checks");
        self.failed_check = processes
            .run_checks(lab)
            .err()
            .map(anyhow::Error::downcast)
            .transpose()?;
        processes.note_ends(lab)?;
        let caveats = [
            (!have_succeeded, EVENT_FAILED),
            (!processes.ends.is_empty(), ENDED),
        ];
        let caveats = caveats
            .into_iter()
            .filter(|(applies, _)| *applies)
            .map(|(_, caveat)| caveat.to_owned());
        self.injector.caveats.extend(caveats);
        Ok(())
    }

    /// Reads from every server soon after the last write. If some lack writes, they get the rest of
    /// the time for recovery, and are read again.
    fn read_at_last(
        &mut self,
        processes: &mut TrialProcesses,
        lab: &mut LabTrial,
    ) -> anyhow::Result<()> {
        let Some(workload) = &self.plan.workload else {
            return Ok(());
        };
        let disabled = self.injector.disabled_nodes(processes);
        self.injector
            .caveats
            .extend((!disabled.is_empty()).then(|| NOT_READ.to_owned()));
        let tenth = u64::try_from(workload.settings.recovery.as_nanos() / 10)?;
        for tenths in [1, 9] {
            // The time is taken before the pause, as the clocks of hosts may differ a little.
            self.final_reads = Some(lab.now().as_secs_f64());
            processes.advance(lab, lab.now() + Span::from_nanos(tenths * tenth))?;
            processes.start_drivers(lab, None, &disabled)?;
            processes.finish_loads(lab)?;
            processes.environment.fetch(lab)?;
            if !self
                .check_history(processes.environment)
                .is_ok_and(|(_, verdict)| verdict.may_converge())
            {
                break;
            }
        }
        Ok(())
    }

    fn check_history(
        &self,
        environment: &TrialEnvironment,
    ) -> anyhow::Result<(History, HistoryVerdict)> {
        let mut history = read_history(environment)?;
        history.faults = FaultPeriod {
            final_reads: self.final_reads,
            ..self.injector.period()
        };
        let verdict = history.judge(&self.plan.consistency_checks);
        Ok((history, verdict))
    }

    /// Fails with the messages of all checks, a decided one first.
    fn require_checks(
        &mut self,
        environment: &TrialEnvironment,
        lab: &LabTrial,
    ) -> anyhow::Result<()> {
        let mut failures = Vec::from_iter(self.failed_check.take().map(|check| check.failure));
        if !self.plan.consistency_checks.is_empty() {
            let (history, verdict) = self.history.insert(self.check_history(environment)?);
            if let Some(mut failure) = history.failure(verdict) {
                let adapters = self.plan.workload.iter().map(|workload| &workload.adapter);
                let mut errors = adapters.flat_map(|adapter| {
                    environment
                        .nodes_of(adapter)
                        .into_iter()
                        .map(|node| environment.last_output(lab, adapter, node))
                });
                failure.message.extend(
                    errors
                        .find(|output| !output.is_empty())
                        .map(|output| format!("\n  the workload has logged errors{output}")),
                );
                let position = if failure.is_undecided() {
                    failures.len()
                } else {
                    0
                };
                failures.insert(position, failure);
            }
            self.injector
                .caveats
                .extend(history.caveats(&self.plan.consistency_checks));
        }
        match failures.into_iter().reduce(|first, next| first.and(&next)) {
            Some(failure) => Err(ProgramFailure::new(failure).into()),
            None => Ok(()),
        }
    }

    fn judge(
        &mut self,
        environment: &TrialEnvironment,
        lab: &LabTrial,
    ) -> anyhow::Result<TrialOutcome> {
        self.require_checks(environment, lab)?;
        let mut outcome = outcome(self.plan, environment)
            .map_err(|error| ProgramFailure::new(Failure::setup(format!("{error:#}"))))?;
        if !self.ends.is_empty() {
            outcome
                .tables
                .push(ResultTable::from_rows(self.ends.clone()));
        }
        outcome.tables.extend(self.restart_table());
        let faults = self.injector.rows(self.end);
        if !faults.is_empty() {
            outcome.tables.push(ResultTable::from_rows(faults));
        }
        outcome.tables.extend(
            self.history
                .iter()
                .map(|(history, _)| ResultTable::from_rows(vec![history.counts()])),
        );
        outcome.caveats.append(&mut self.injector.caveats);
        outcome.caveats.extend(self.plan.shell_warnings());
        Ok(outcome)
    }

    fn keep_failure(
        &mut self,
        environment: &TrialEnvironment,
        lab: &LabTrial,
    ) -> anyhow::Result<()> {
        // A client that was stopped may have left half a line. The picture then lacks operations.
        let (history, verdict) = self.history.take().unwrap_or_else(|| {
            (
                read_history(environment).unwrap_or_default(),
                HistoryVerdict::default(),
            )
        });
        let mut operations = history.rows(&verdict);
        operations.extend(self.crash.take());
        let mut tables = vec![
            ResultTable::from_rows(self.injector.rows(self.end)),
            ResultTable::from_rows(operations),
        ];
        tables.extend(self.restart_table());
        let mut faults = SampledFaults::default();
        for (number, scheduled) in (FIRST_DRAWN..).zip(&self.scheduled) {
            faults.faults.push(self.fixed(scheduled, &scheduled.fault));
            let resolved = self.injector.resolved.get(&number);
            faults
                .resolved
                .extend(resolved.map(|fault| self.fixed(scheduled, fault)));
        }
        lab.keep_failure(&tables, &faults)
    }

    fn restart_table(&self) -> Option<ResultTable> {
        (!self.restarts.is_empty()).then(|| ResultTable::from_rows(self.restarts.clone()))
    }

    fn fixed(&self, scheduled: &ScheduledFault, fault: &Fault) -> FixedFault {
        FixedFault {
            at: scheduled.at,
            lasts: scheduled.lasts,
            event: fault.to_event(&self.plan.start, &self.plan.roles),
        }
    }
}
