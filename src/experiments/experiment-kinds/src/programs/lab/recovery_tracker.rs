//! Follows a lab's programs from a failure until they are ready again.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use super::TrialProcesses;
use super::startup::ReadinessWait;
use crate::programs::active_faults::ProgramInstance;
use longhaul_experiment::lab::lab_trial::LabTrial;
use longhaul_netns::program_control::RecoveryState;

/// A program without `ready` has recovered once it has run for this long.
const MIN_UPTIME: Duration = Duration::from_secs(2);

struct PendingRecovery<'a> {
    /// The program's count of restarts at the first failure of this series.
    first_restart: usize,
    last_seen_down: Instant,
    readiness: Option<ReadinessWait<'a>>,
    state: RecoveryState,
}

#[derive(Default)]
pub(super) struct RecoveryTracker<'a>(BTreeMap<ProgramInstance, PendingRecovery<'a>>);

impl<'a> RecoveryTracker<'a> {
    pub(super) fn states(&self) -> BTreeMap<ProgramInstance, RecoveryState> {
        self.0
            .iter()
            .map(|(instance, pending)| (*instance, pending.state))
            .collect()
    }

    /// Returns `true` if a state has changed.
    pub(super) fn update(&mut self, lab: &LabTrial, processes: &mut TrialProcesses<'a>) -> bool {
        let before = self.states();
        for (instance, row) in processes.restarts.clone() {
            let earlier = self.0.remove(&instance);
            let Some(service) = processes.services.get(&instance) else {
                continue;
            };
            let failing = if processes.plan.start[instance.0].is_crash(row.last_code) {
                RecoveryState::Failing
            } else {
                RecoveryState::Restarting
            };
            if service.awaits_restart() {
                let first_restart = earlier.map_or(row.restarts, |pending| pending.first_restart);
                let pending = PendingRecovery {
                    first_restart,
                    last_seen_down: Instant::now(),
                    readiness: processes
                        .startup(instance.0, &[instance.1])
                        .map(|startup| startup.after_output(lab, processes)),
                    state: if row.restarts > first_restart {
                        failing
                    } else {
                        RecoveryState::Restarting
                    },
                };
                self.0.insert(instance, pending);
            } else if let Some(mut pending) = earlier {
                let is_ready = match &mut pending.readiness {
                    Some(readiness) => readiness.poll(lab, processes),
                    None => Ok(pending.last_seen_down.elapsed() >= MIN_UPTIME),
                };
                match is_ready {
                    Ok(true) => continue,
                    Ok(false) => {}
                    Err(error) => {
                        tracing::debug!("after a restart: {error:#}");
                        pending.state = failing;
                    }
                }
                self.0.insert(instance, pending);
            }
        }
        before != self.states()
    }
}
