//! Runs trials from this machine, and records where and when they ran.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::{Instant, SystemTime};

use serde_json::json;

use super::RunArgs;
use super::environment::RunEnvironment;
use crate::cli::progress::TrialProgress;
use longhaul_core::formats;
use longhaul_core::host_info;
use longhaul_experiment::campaign::{self, run_history};
use longhaul_experiment::execute::virtual_time::VirtualTimeExecutor;
use longhaul_experiment::execute::{
    self, LabExecutor, RunSummary, SimulationExecutor, TrialExecutor,
};
use longhaul_experiment::kind_traits::Trial;
use longhaul_experiment::lab::RemoteConnector;
use longhaul_experiment::run::{InputDigests, RunDirectory};
use longhaul_experiment::trials::Plan;

pub(super) fn run_all(
    args: &RunArgs,
    plan: &Plan,
    setup: &RunEnvironment,
    directory: &RunDirectory,
    trials: &[Trial],
    stop: &Arc<AtomicBool>,
) -> anyhow::Result<RunSummary> {
    let started = SystemTime::now();
    let noise = host_info::NoiseMeter::start();
    let start = Instant::now();
    let simulation = SimulationExecutor::from_plan(plan);
    let machine = setup.machine.as_ref();
    let in_kernels = machine.map(|machine| {
        let mut executor = VirtualTimeExecutor::new(machine, plan, directory, stop);
        executor.recording = setup.recording;
        executor.stops_at_failure = args.until_failure;
        executor
    });
    let is_live = !plan.testbed.is_simulated() && machine.is_none();
    let progress = Arc::new(if is_live {
        TrialProgress::timed(trials.len(), execute::estimate(plan, trials))
    } else {
        TrialProgress::new(trials.len())
    });
    let shown = Arc::clone(&progress);
    let hosts = args.hosts.clone();
    let bring_up: RemoteConnector = Box::new(move |matrix| hosts.remote_nodes(matrix));
    let lab = LabExecutor::new(
        plan,
        directory,
        stop,
        Box::new(move |step| shown.step(step)),
    )
    .on_hosts(plan.testbed.is_remote().then_some(bring_up))
    .with_kubectl(args.hosts.kubectl_for(plan.testbed)?);
    let executor: &dyn TrialExecutor = match &in_kernels {
        Some(executor) => executor,
        None if is_live => &lab,
        None => &simulation,
    };
    // Placement trials measure their own run time, which other workers would distort.
    let is_timed = trials
        .iter()
        .any(|trial| trial.point.scenario.is_timed(trial.strategy));
    let workers = workers(args, is_live || is_timed && machine.is_none());
    let ended = execute::run(
        trials,
        directory,
        executor,
        workers,
        stop,
        &|trial: &Trial, _: &_| progress.ended(&trial.strategy.name),
    )?;
    progress.finish();
    drop(lab);
    let seconds = start.elapsed().as_secs_f64();
    let mut record = json!({
        "format": formats::EXPERIMENT_RUN,
        "versions": directory.versions()?,
        "version": env!("LONGHAUL_VERSION"),
        "revision": option_env!("LONGHAUL_REVISION"),
        "command": std::env::args().collect::<Vec<_>>(),
        "started": humantime::format_rfc3339_seconds(started).to_string(),
        "seconds": seconds,
        "trials": ended.run,
        "left": ended.left,
        "workers": workers,
        "events": simulation.events(),
        "eventsPerSecond": simulation.events() as f64 / seconds,
        "kernel": host_info::kernel(),
        "machine": host_info::machine(),
        "hostNoise": noise.stop(),
    });
    if let Some(guest) = &setup.platform.guest {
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
    run_history::add(directory, vec![record], ended.left)?;
    Ok(ended)
}

/// Returns the number of trials to run in parallel. This is 1 if `exclusive` is set, because such
/// trials would disturb each other.
pub(super) fn workers(args: &RunArgs, exclusive: bool) -> usize {
    if exclusive {
        return 1;
    }
    args.workers.map_or_else(
        || std::thread::available_parallelism().map_or(1, usize::from),
        usize::from,
    )
}
