//! Runs trials from this machine, and records where and when they ran.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Instant, SystemTime};

use serde_json::json;

use super::error::SessionError;
use super::observer::{SessionObserver, TrialObserver};
use super::prepared_run::PreparedRun;
use crate::campaign::{self, run_history};
use crate::execute::virtual_time::VirtualTimeExecutor;
use crate::execute::{
    self, ExecuteError, FailedTrial, LabExecutor, RunSummary, SimulationExecutor, TrialExecutor,
};
use crate::kind_traits::Trial;
use crate::run::{InputDigests, RunDirectory};
use crate::trial_outcome::TrialOutcome;
use longhaul_core::formats;
use longhaul_core::host_info;

/// Counts failed trials as progress, and ends a search at its first failure.
struct FailureWatcher<'a> {
    executor: &'a dyn TrialExecutor,
    progress: &'a dyn TrialObserver,
    /// The flag that stops the run, with `--until-failure`.
    stop: Option<&'a AtomicBool>,
}

impl TrialExecutor for FailureWatcher<'_> {
    fn execute(&self, trial: &Trial) -> Result<TrialOutcome, ExecuteError> {
        self.executor.execute(trial).inspect_err(|error| {
            if matches!(error, ExecuteError::Program(_)) {
                self.progress.ended(&trial.strategy.name);
            }
            let is_undecided =
                matches!(error, ExecuteError::Program(program) if program.failure.is_undecided());
            if let Some(stop) = self.stop
                && !is_undecided
            {
                stop.store(true, Ordering::Relaxed);
            }
        })
    }
}

/// Runs `trials`. The earlier `violations` count as failures of this pass.
pub(super) fn run_all(
    prepared: &PreparedRun,
    directory: &RunDirectory,
    trials: &[Trial],
    violations: Vec<FailedTrial>,
    stop: &Arc<AtomicBool>,
    observer: &mut dyn SessionObserver,
) -> Result<RunSummary, SessionError> {
    let PreparedRun {
        options,
        resources,
        environment,
        ..
    } = prepared;
    let plan = prepared.plan();
    let started = SystemTime::now();
    let noise = host_info::NoiseMeter::start();
    let start = Instant::now();
    let simulation = SimulationExecutor::from_plan(plan);
    let machine = environment.machine.as_ref();
    let in_kernels = machine.map(|machine| {
        let mut executor = VirtualTimeExecutor::new(machine, plan, directory, stop);
        executor.recording = environment.recording;
        executor
    });
    let is_live = !plan.testbed.is_simulated() && machine.is_none();
    let duration = is_live.then(|| execute::estimate(plan, trials));
    let progress = observer.begin_trials(trials.len(), duration);
    let shown = Arc::clone(&progress);
    let connector = resources.remote_connector();
    let lab = LabExecutor::new(
        plan,
        directory,
        stop,
        Box::new(move |step| shown.step(step)),
    )
    .on_hosts(plan.testbed.is_remote().then_some(connector))
    .with_kubectl(resources.trial_kubectl(plan.testbed)?);
    let executor: &dyn TrialExecutor = match &in_kernels {
        Some(executor) => executor,
        None if is_live => &lab,
        None => &simulation,
    };
    // Placement trials measure their own run time, which other workers would distort.
    let is_timed = trials
        .iter()
        .any(|trial| trial.point.scenario.is_timed(trial.strategy));
    let workers = options.workers(is_live || is_timed && machine.is_none());
    let mut summary = execute::run(
        trials,
        directory,
        &FailureWatcher {
            executor,
            progress: &*progress,
            stop: options.until_failure.then_some(&**stop),
        },
        workers,
        stop,
        &|trial: &Trial, _: &_| progress.ended(&trial.strategy.name),
    )?;
    summary.left += violations.len();
    summary.failed.extend(violations);
    summary.failed.sort_by_key(|trial| trial.id);
    progress.finish();
    drop(lab);
    let seconds = start.elapsed().as_secs_f64();
    let mut record = json!({
        "format": formats::EXPERIMENT_RUN,
        "versions": directory.versions()?,
        "version": options.version,
        "revision": options.revision,
        "command": std::env::args().collect::<Vec<_>>(),
        "started": humantime::format_rfc3339_seconds(started).to_string(),
        "seconds": seconds,
        "trials": summary.run,
        "left": summary.left,
        "workers": workers,
        "events": simulation.events(),
        "eventsPerSecond": simulation.events() as f64 / seconds,
        "kernel": host_info::kernel(),
        "machine": host_info::machine(),
        "hostNoise": noise.stop(),
    });
    if let Some(guest) = &environment.platform.guest {
        record["virtual"] = json!(guest);
    }
    if let Some(inputs) = InputDigests::read(directory)? {
        record["programs"] = json!(inputs.programs);
        record["files"] = json!(inputs.files);
    }
    campaign::complete(directory)?;
    if !plan.testbed.is_simulated() {
        let states = directory.tcp_states(&directory.records()?)?;
        record["tcp"] = states.iter().map(|(state, _)| json!(state)).collect();
    }
    if plan.testbed.is_remote() {
        record["hosts"] = json!(directory.host_assignments(&directory.description()?)?);
    }
    run_history::add(directory, vec![record], summary.left)?;
    Ok(summary)
}
