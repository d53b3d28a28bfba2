//! Starts the programs with `restart: on-failure` again.
//!
//! A failed program stays among the running ones until then, so that events can still act on it: a
//! kill cancels the restart, and a pause postpones it.

use std::time::{Duration, Instant};

use super::TrialProcesses;
use crate::programs::events::ActionKind;
use longhaul_experiment::lab::fault_tables::RestartRow;
use longhaul_experiment::lab::lab_trial::LabTrial;

/// The delay of a restart grows by this step with each one, up to `MAX_STEPS`.
const DELAY_STEP: Duration = Duration::from_millis(100);
const MAX_STEPS: u32 = 10;

#[derive(Default)]
pub(super) struct RestartTimer {
    due: Option<Instant>,
    pub(super) is_paused: bool,
}

impl RestartTimer {
    fn time_left(&self) -> Option<Duration> {
        let due = self.due.filter(|_| !self.is_paused)?;
        Some(due.saturating_duration_since(Instant::now()))
    }
}

impl TrialProcesses<'_> {
    pub(super) fn time_to_restart(&self) -> Option<Duration> {
        self.services
            .values()
            .filter_map(|service| service.restart.as_ref()?.time_left())
            .min()
    }

    /// Counts new failures, and performs the restarts that are due. Returns `true` if a count has
    /// changed.
    pub(super) fn restart_failed(&mut self, lab: &LabTrial) -> anyhow::Result<bool> {
        let mut has_counted = false;
        let mut due = Vec::new();
        for (&(program, node), service) in &mut self.services {
            if service.restart.is_some()
                && let Some(code) = service.ended()?
                && service.awaits_restart()
                && let Some(timer) = &mut service.restart
            {
                if timer.due.is_none() {
                    let row = self
                        .restarts
                        .entry((program, node))
                        .or_insert_with(|| RestartRow {
                            program: self.plan.start[program].name.clone(),
                            node: self.environment.names[node].clone(),
                            ..RestartRow::default()
                        });
                    row.restarts += 1;
                    row.last_code = code;
                    let steps = u32::try_from(row.restarts).unwrap_or(MAX_STEPS);
                    timer.due = Some(Instant::now() + DELAY_STEP * steps.min(MAX_STEPS));
                    let line = format!(
                        "{} on {} restarts after exit code {code}",
                        row.program, row.node
                    );
                    tracing::debug!("{line}");
                    lab.log(&line);
                    has_counted = true;
                }
                if timer.time_left() == Some(Duration::ZERO) {
                    due.push((program, node));
                }
            }
        }
        for (program, node) in due {
            self.services.remove(&(program, node));
            let mut running = self.start_service(lab, program, node)?;
            // An event's signal would kill a supervisor that does not handle signals yet.
            running.confirm(lab, ActionKind::Start)?;
            self.services.insert((program, node), running);
        }
        Ok(has_counted)
    }
}
