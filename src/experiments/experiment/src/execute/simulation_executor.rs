//! Runs trials in the simulator.

use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use anyhow::Context;
use nix::sys::time::TimeValLike;
use nix::time::{ClockId, clock_gettime};

use super::policy_program::with_program;
use super::runner::{ExecuteError, TrialExecutor, failed};
use crate::kind_traits::{SimulationResult, Trial, TrialClock, TrialClockReading, TrialError};
use crate::trial_outcome::TrialOutcome;
use crate::trials::Plan;
use longhaul_core::units::Span;

/// Runs trials of every kind in virtual time, and counts their events.
///
/// Trials share no simulation state, so they may run in any order and on several threads.
#[derive(Debug, Default)]
pub struct SimulationExecutor {
    /// Working directory of external programs: the plan's folder.
    folder: PathBuf,
    /// The plan, if its trials draw their own links.
    redrawing: Option<Plan>,
    events: AtomicU64,
    /// Lock held by trials that measure computing time, so that they do not compete for CPUs.
    timed: Mutex<()>,
}

impl SimulationExecutor {
    /// Creates an executor for a plan whose strategies may be external programs.
    pub fn from_plan(plan: &Plan) -> Self {
        Self {
            folder: plan.folder.clone(),
            redrawing: plan.has_redrawn_links().then(|| plan.clone()),
            ..Self::default()
        }
    }

    /// Returns the total number of simulated events.
    pub fn events(&self) -> u64 {
        self.events.load(Ordering::Relaxed)
    }

    fn simulate(&self, trial: &Trial) -> Result<TrialOutcome, ExecuteError> {
        let _guard = trial
            .point
            .scenario
            .is_timed(trial.strategy)
            .then(|| self.timed.lock());
        let simulated = simulated(trial, &self.folder).map_err(failed)?;
        self.events.fetch_add(simulated.events, Ordering::Relaxed);
        Ok(simulated.outcome)
    }
}

impl TrialExecutor for SimulationExecutor {
    fn execute(&self, trial: &Trial) -> Result<TrialOutcome, ExecuteError> {
        match &self.redrawing {
            Some(plan) => plan.with_drawn_links(trial, |trial| self.simulate(trial)),
            None => self.simulate(trial),
        }
    }
}

/// Simulates a trial. Any external program is started in `folder`.
pub(crate) fn simulated(trial: &Trial, folder: &Path) -> anyhow::Result<SimulationResult> {
    let begun = Instant::now();
    let clock = || reading(begun);
    if let Some(command) = &trial.strategy.program {
        return by_program(trial, command, folder, &clock);
    }
    Ok(trial.point.scenario.simulate(trial, &clock)?)
}

/// Runs a trial with its strategy's external program.
fn by_program(
    trial: &Trial,
    command: &[String],
    folder: &Path,
    clock: TrialClock,
) -> anyhow::Result<SimulationResult> {
    let scenario = &trial.point.scenario;
    with_program(command, folder, |program| {
        let simulated = scenario
            .simulate_program(trial, clock, program)
            .context("strategies of this experiment cannot be programs")?;
        simulated.map_err(|error| match error {
            TrialError::Program(error) => error.into(),
            other => other.into(),
        })
    })
}

/// Reads the clocks of this machine; elapsed time counts from `begun`.
pub fn reading(begun: Instant) -> TrialClockReading {
    let processor =
        clock_gettime(ClockId::CLOCK_PROCESS_CPUTIME_ID).map_or(0, |time| time.num_nanoseconds());
    TrialClockReading {
        elapsed: Span::from_nanos(u64::try_from(begun.elapsed().as_nanos()).unwrap_or(u64::MAX)),
        processor: Span::from_nanos(u64::try_from(processor).unwrap_or(0)),
    }
}
