//! Decides whether the result of a finished test can be trusted.

use super::Job;
use crate::ci::CiError;
use longhaul_compose::is_compose;
use longhaul_core::message::Message;
use longhaul_testbed::evidence::EffectUnit;

const NO_PACKETS: &str = "no packet was delayed during the test";

impl Job<'_> {
    /// Returns counters that grow with the traffic between nodes. Those of the agents serve only if
    /// there are no others, as they end with their containers.
    pub(super) fn delayed_packets(&mut self) -> Result<Vec<u64>, CiError> {
        let testbed = self.system.target();
        match testbed.evidence()?.and_then(|evidence| evidence.packets) {
            Some(total) => Ok(vec![total]),
            None => Ok(testbed.delayed_packets()?),
        }
    }

    /// Reports the evidence, and returns the reasons why the test proves nothing.
    pub(super) fn judge(&mut self, packets_before: &[u64]) -> Result<Vec<CiError>, CiError> {
        let mut faults = self.system.target().evidence()?.unwrap_or_default().faults;
        faults.append(&mut self.results.faults);
        let mut unused = Vec::new();
        for record in &faults {
            if record.affected > 0 {
                self.frontend.print(Message::result(record.to_string()));
            } else {
                self.warn(format!("{record}; {}", record.advice()));
                unused.push(record.to_string());
            }
        }
        if self.results.gaps.is_empty()
            && faults
                .iter()
                .all(|record| record.affected == 0 || record.unit == EffectUnit::Programs)
            && !packets_before.is_empty()
            && packets_before == self.delayed_packets()?
        {
            self.results.lacks_packets = true;
            let advice = self.system.advice_without_packets();
            self.frontend
                .print(Message::warning(format!("{NO_PACKETS}; {advice}")));
            if unused.is_empty() {
                unused.push(NO_PACKETS.to_owned());
            }
        }
        let lateness = self.system.target().take_lateness_now();
        if let Some(note) = lateness.note() {
            self.frontend.print(note);
        }
        self.results.lateness = Some(lateness);
        self.results.faults = faults;
        self.results.requires_traffic = self.config.requires_traffic;
        self.results.is_judged = true;
        // A repeated run must not replace the message of a crash.
        let has_crashes = self.system.crashes().is_some_and(|all| !all.is_empty());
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
        let no_traffic = unused
            .split_first()
            .filter(|_| self.config.requires_traffic)
            .map(|(first, others)| CiError::NoTraffic {
                first: first.clone(),
                others: others.len(),
            });
        let repeated = hiding.into_iter().map(CiError::RepeatedRun);
        Ok(repeated
            .chain(self.objections())
            .chain(no_traffic)
            .collect())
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

    fn objections(&self) -> Vec<CiError> {
        let mut objections = Vec::new();
        if let [first, others @ ..] = self.results.gaps.as_slice() {
            objections.push(CiError::Gaps {
                first: first.clone(),
                others: others.len(),
            });
        }
        if let Some([first, others @ ..]) = self.system.crashes().as_deref() {
            objections.push(CiError::Crashes {
                first: first.clone(),
                others: others.len(),
            });
        }
        if self.max_nodes < 2 {
            objections.push(CiError::NothingDelayed);
        }
        objections
    }
}
