//! [`TrialRun`]: one trial from its first command to its verdict.

use super::TrialProcesses;
use super::environment::TrialEnvironment;
use super::fault_injector::FaultInjector;
use super::post_trial_checks::OperationHistory;
use super::result_metrics::outcome;
use super::{UnexpectedExitRow, program_versions};
use crate::programs::ProgramsScenario;
use crate::programs::events::TimelineEvent;
use crate::programs::fault::Fault;
use crate::programs::random_faults::{FaultCandidates, ScheduledFault};
use longhaul_core::units::Moment;
use longhaul_experiment::lab::InterruptedError;
use longhaul_experiment::lab::fault_tables::{OperationRow, SampledFaults};
use longhaul_experiment::lab::lab_trial::LabTrial;
use longhaul_experiment::plan::{FixedFault, Trial};
use longhaul_experiment::result_table::ResultTable;
use longhaul_experiment::run::ProgramFailure;
use longhaul_experiment::trial_outcome::TrialOutcome;

/// Caveat of a trial in which a program exited that may do so.
const ENDED: &str =
    "A program exited although no event stopped it; the trial continued without it.";
/// Caveat for a trial in which an event's command did not end, or failed although it may.
const EVENT_FAILED: &str =
    "A command in the timeline failed or did not finish; its log is in the trial's folder.";
/// Caveat for a trial with events on a node that cannot confirm them.
const UNCONFIRMED: &str = "A node runs an older version of longhaul, which does not confirm that \
    programs start, stop and continue; upgrade it.";

/// The number of the first drawn fault, above those of any timeline.
const FIRST_DRAWN: usize = usize::MAX / 2;

pub(super) struct TrialRun<'a> {
    plan: &'a ProgramsScenario,
    drawn: Vec<ScheduledFault>,
    injector: FaultInjector,
    history: Option<OperationHistory>,
    ends: Vec<UnexpectedExitRow>,
    /// The unplanned end that has failed the trial.
    crash: Option<OperationRow>,
    /// The time at which the programs were stopped.
    end: Moment,
}

impl<'a> TrialRun<'a> {
    pub(super) fn new(plan: &'a ProgramsScenario, trial: &Trial) -> Self {
        let layout = FaultCandidates {
            services: &plan.start,
            nodes: trial.topology.matrix.names(),
        };
        let limits = plan.faults.as_ref();
        let drawn =
            limits.map(|limits| limits.draw(layout, &mut trial.streams.stream("faults", 0)));
        Self {
            plan,
            drawn: drawn.unwrap_or_default(),
            injector: FaultInjector::new(trial.id.topology),
            history: None,
            ends: Vec::new(),
            crash: None,
            end: Moment::START,
        }
    }

    /// Returns the timeline with the drawn faults, as if they were its last entries.
    fn events(&self) -> Vec<(Moment, TimelineEvent)> {
        let mut events = self.plan.events.clone();
        for (number, ScheduledFault { at, lasts, fault }) in (FIRST_DRAWN..).zip(&self.drawn) {
            let begin = Moment::START + *at;
            events.push((begin, TimelineEvent::Begin(Some(number), fault.clone())));
            events.push((begin + *lasts, TimelineEvent::End(number, fault.clone())));
        }
        events.sort_by_key(|(at, _)| *at);
        events
    }

    pub(super) fn run(
        mut self,
        site: &TrialEnvironment,
        lab: &mut LabTrial,
    ) -> anyhow::Result<TrialOutcome> {
        let mut stage = TrialProcesses::new(self.plan, site);
        let played = self.play(&mut stage, lab);
        self.end = lab.now();
        self.ends = std::mem::take(&mut stage.ends);
        self.crash = stage.crash.take();
        // This stops all programs, which may write results until then.
        drop(stage);
        if played
            .as_ref()
            .is_err_and(anyhow::Error::is::<InterruptedError>)
        {
            return Err(InterruptedError.into());
        }
        // Logs matter most after an error. If fetching them fails too, report the first error.
        let fetched = site.fetch(lab);
        let judged = played.and(fetched).and_then(|()| self.judge(site));
        if judged
            .as_ref()
            .is_err_and(anyhow::Error::is::<ProgramFailure>)
        {
            self.keep_failure(site, lab)?;
        }
        judged
    }

    fn play(&mut self, stage: &mut TrialProcesses, lab: &mut LabTrial) -> anyhow::Result<()> {
        let events = self.events();
        program_versions::note(self.plan, lab, stage.site)?;
        self.injector.prepare(stage, &events)?;
        stage.start_all(lab)?;
        stage.warm_up(lab)?;
        self.injector.sync_disks()?;
        lab.reset_counters()?;
        stage.start_loads(lab)?;
        stage.advance(lab, Moment::START)?;
        lab.log("the clock of the trial starts");
        for event in &events {
            self.injector.advance(stage, lab, event.0)?;
            self.injector.apply(stage, lab, event)?;
        }
        self.injector
            .advance(stage, lab, Moment::START + self.plan.duration)?;
        self.injector.abandon(stage, lab, None);
        stage.finish_loads(lab)?;
        let have_succeeded = stage.finish_commands()?;
        stage.run_checks(lab)?;
        stage.note_ends(lab)?;
        let caveats = [
            (!have_succeeded, EVENT_FAILED),
            (stage.has_unconfirmed_events, UNCONFIRMED),
            (!stage.ends.is_empty(), ENDED),
        ];
        let caveats = caveats
            .into_iter()
            .filter(|(applies, _)| *applies)
            .map(|(_, caveat)| caveat.to_owned());
        self.injector.caveats.extend(caveats);
        Ok(())
    }

    fn judge(&mut self, site: &TrialEnvironment) -> anyhow::Result<TrialOutcome> {
        if !self.plan.properties.is_empty() {
            let history = self.history.insert(OperationHistory::read(site)?);
            history.check(&self.plan.properties)?;
        }
        let mut outcome =
            outcome(self.plan, site).map_err(|error| ProgramFailure::new(format!("{error:#}")))?;
        if !self.ends.is_empty() {
            outcome
                .tables
                .push(ResultTable::from_rows(self.ends.clone()));
        }
        let faults = self.injector.rows(self.end);
        if !faults.is_empty() {
            outcome.tables.push(ResultTable::from_rows(faults));
        }
        outcome.caveats = std::mem::take(&mut self.injector.caveats);
        Ok(outcome)
    }

    fn keep_failure(&mut self, site: &TrialEnvironment, lab: &LabTrial) -> anyhow::Result<()> {
        // A client that was stopped may have left half a line. The picture then lacks operations.
        let history = self
            .history
            .take()
            .or_else(|| OperationHistory::read(site).ok());
        let mut operations = history.unwrap_or_default().rows();
        operations.extend(self.crash.take());
        let tables = [
            ResultTable::from_rows(self.injector.rows(self.end)),
            ResultTable::from_rows(operations),
        ];
        let mut faults = SampledFaults::default();
        for (number, drawn) in (FIRST_DRAWN..).zip(&self.drawn) {
            faults.faults.push(self.fixed(drawn, &drawn.fault));
            let resolved = self.injector.resolved.get(&number);
            faults
                .resolved
                .extend(resolved.map(|fault| self.fixed(drawn, fault)));
        }
        lab.keep_failure(&tables, &faults)
    }

    fn fixed(&self, drawn: &ScheduledFault, fault: &Fault) -> FixedFault {
        FixedFault {
            at: drawn.at,
            lasts: drawn.lasts,
            event: fault.to_event(&self.plan.start, &self.plan.roles),
        }
    }
}
