//! Decides whether the result of a finished test can be trusted.

use super::Job;
use crate::OPT_OUT;
use crate::ci::CiError;
use longhaul_compose::is_compose;
use longhaul_core::message::Message;
use longhaul_network::intended::{ActiveFault, FaultCommand};
use longhaul_testbed::evidence::{DelayedPackets, FaultRecord, JobEvidence, judge};

impl Job<'_> {
    fn has_delays(&self) -> bool {
        let table = &self.config.delays.table;
        table.beyond_delay().is_some()
            || table
                .matrix()
                .delays()
                .iter()
                .any(|delay| delay.as_nanos() > 0)
    }

    fn faults(&mut self) -> Result<Vec<FaultRecord>, CiError> {
        let mut faults = self.system.target().evidence()?.unwrap_or_default().faults;
        faults.append(&mut self.results.faults);
        // A test may be shorter than its timeline, but must see some of it.
        let has_missed_steps = self.results.steps.iter().any(|step| step.applied.is_none());
        if has_missed_steps
            && faults
                .iter()
                .all(|record| record.command != FaultCommand::Timeline)
        {
            let changes = ActiveFault::from_timeline(None);
            faults.push(FaultRecord::new(changes.command, &changes.target, 0));
        }
        Ok(faults)
    }

    /// Reports the evidence, and returns the reasons why the test proves nothing.
    pub(super) fn judge(&mut self, before: &DelayedPackets) -> Result<Vec<CiError>, CiError> {
        let now = self.system.target().delayed_packets()?;
        let is_idle = self.has_delays() && now.is_unchanged_since(before);
        let evidence = JobEvidence {
            gaps: self.results.gaps.clone(),
            crashes: self.system.crashes().unwrap_or_default(),
            lateness: self.system.target().take_lateness_now(),
            faults: self.faults()?,
            idle_delays: is_idle.then(|| self.system.advice_without_packets()),
            ..JobEvidence::default()
        };
        let verdict = judge(&evidence, self.config.criteria);
        for record in evidence
            .faults
            .iter()
            .filter(|record| record.finding().is_none())
        {
            self.frontend.print(Message::result(record.to_string()));
        }
        for remark in &verdict.remarks {
            self.frontend.print(remark.clone());
            let warning = remark.text.strip_prefix("warning: ");
            self.results.warnings.extend(warning.map(str::to_owned));
        }

        let has_crashes = !evidence.crashes.is_empty();
        self.results.lacks_packets = evidence.lacks_packets();
        self.results.lateness = Some(evidence.lateness);
        self.results.faults = evidence.faults;
        self.results.criteria = self.config.criteria;
        self.results.is_judged = true;

        // A repeated run must not replace the message of a crash.
        let (hiding, harmless): (Vec<_>, Vec<_>) = self
            .system
            .repeated_runs()
            .into_iter()
            .partition(|run| run.hides_failure() && !has_crashes);
        for warning in self.system.warnings() {
            self.warn(warning);
        }
        for run in harmless {
            self.warn(run.to_string());
        }

        let mut objections: Vec<_> = hiding.into_iter().map(CiError::RepeatedRun).collect();
        // A lack of nodes explains a lack of traffic, but no gap or crash.
        let has_broken = has_crashes || !self.results.gaps.is_empty();
        if self.max_nodes < 2 && !has_broken {
            objections.push(CiError::NothingDelayed);
        } else {
            objections.extend(verdict.lines(OPT_OUT).into_iter().map(CiError::Void));
        }
        Ok(objections)
    }

    /// Checks a test that has passed against the engine's record of its container. A script gets
    /// only a warning, as it may expect the failure.
    pub(super) fn hidden_failure(&mut self) -> Option<CiError> {
        let run = self.system.failed_run()?;
        if is_compose(&self.config.command) {
            return Some(CiError::FailedRun(run));
        }
        self.warn(run.to_string());
        None
    }

    fn warn(&mut self, warning: String) {
        self.frontend.print(Message::warning(&warning));
        self.results.warnings.push(warning);
    }
}
