//! [`LabExecutor`]: runs trials with real processes, in a local lab or on remote nodes.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use anyhow::Context;

use super::runner::{ExecuteError, TrialExecutor, failed};
use super::simulation_executor::simulated;
use crate::kind_traits::Trial;
use crate::lab::desired_network::DesiredNetwork;
use crate::lab::lab_trial::LabTrial;
use crate::lab::packet_and_log_recorder::TrialRecorder;
use crate::lab::testbed_setup::PreparedTestbed;
use crate::lab::{InterruptedError, KEPT, RemoteConnector};
use crate::program_failure::ProgramFailure;
use crate::run::{NetworkConsistencyCheck, PlanFileCopies, RunDirectory, TrialNetworkSettings};
use crate::time_scale::TimeScale;
use crate::trial_outcome::TrialOutcome;
use crate::trials::Plan;
use longhaul_core::storage::scratch_folder;
use longhaul_kubernetes::kubectl::Kubectl;
use longhaul_shaping::BackendChoice;

/// Working folder of running programs, inside the run directory.
pub(super) const WORK: &str = "work";

/// A callback that receives a description of each step of a trial.
pub type ProgressCallback = Box<dyn Fn(&str) + Send + Sync>;

/// Runs trials in labs, one at a time. Trials of one topology share a lab.
///
/// Use it from a single thread: programs die with the thread that started them.
///
/// At most one lab exists at a time. The next trial reuses it only if it has the same sweep point
/// and topology, and only after the network has been restored, so that no trial sees the events of
/// an earlier one.
pub struct LabExecutor {
    /// The plan, if its trials draw their own links.
    redrawing: Option<Plan>,
    scale: TimeScale,
    /// True if each trial is also simulated, so that lab and simulation can be compared.
    simulates: bool,
    directory: RunDirectory,
    /// The directory that contains the plan file.
    folder: PathBuf,
    stop: Arc<AtomicBool>,
    /// Progress callback.
    progress: ProgressCallback,
    /// Function that starts remote hosts, if they are used instead of a local lab.
    remote: Option<RemoteConnector>,
    kubectl: Option<Kubectl>,
    /// True if the packets and output of all nodes are recorded. Requires root.
    pub(super) records: bool,
    stage: Mutex<Option<PreparedTestbed>>,
    /// The plan's backend at each sweep point.
    backends: Vec<BackendChoice>,
    /// The run from which the plan was loaded.
    original: Option<PathBuf>,
    consistency_check: Mutex<Option<NetworkConsistencyCheck>>,
}

impl LabExecutor {
    /// Creates an executor. No lab is started yet.
    pub fn new(
        plan: &Plan,
        directory: &RunDirectory,
        stop: &Arc<AtomicBool>,
        progress: ProgressCallback,
    ) -> Self {
        Self {
            redrawing: plan.has_redrawn_links().then(|| plan.clone()),
            scale: plan.time_scale,
            simulates: !plan.cross_check.is_empty(),
            directory: directory.clone(),
            folder: plan.folder.clone(),
            stop: Arc::clone(stop),
            progress,
            remote: None,
            kubectl: None,
            records: false,
            stage: Mutex::new(None),
            backends: plan.options.iter().map(|point| point.backend).collect(),
            original: PlanFileCopies::origin(plan).map(Path::to_path_buf),
            consistency_check: Mutex::new(None),
        }
    }

    /// Runs trials on remote hosts instead of a local lab.
    #[must_use]
    pub fn on_hosts(self, remote: Option<RemoteConnector>) -> Self {
        Self { remote, ..self }
    }

    /// Sets the `kubectl` to use if the remote hosts are Kubernetes nodes.
    #[must_use]
    pub fn with_kubectl(self, kubectl: Option<Kubectl>) -> Self {
        Self { kubectl, ..self }
    }

    fn trial(&self, trial: &Trial) -> anyhow::Result<TrialOutcome> {
        let scenario = &trial.point.scenario;
        let live = scenario
            .real_processes()
            .context("this kind of experiment cannot run in a lab")?;
        let mut stage = self.stage.lock().unwrap_or_else(PoisonError::into_inner);
        let mut admission = self
            .consistency_check
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        let consistency_check = match &mut *admission {
            Some(admission) => admission,
            empty => empty.insert(NetworkConsistencyCheck::new(
                &self.directory,
                self.original.as_deref(),
            )?),
        };
        let planned = self.backends.get(trial.id.point).copied();
        let backend = consistency_check.backend(trial.id, planned.unwrap_or_default());
        tracing::debug!("preparing the testbed");
        let setup = self.prepare(&mut stage, trial, backend)?;
        let backends = Some(setup.initial_backends.clone());
        (self.progress)(&format!(
            "{} on {}",
            trial.strategy.name, trial.topology.name
        ));
        let work = self.directory.path().join(WORK);
        scratch_folder::recreate(&work)
            .with_context(|| format!("cannot create {}", work.display()))?;
        // Use an absolute path, because programs also start in other folders.
        let folder =
            fs::canonicalize(&work).with_context(|| format!("cannot find {}", work.display()))?;
        // The folder is empty for a plan in the current directory.
        let plan_folder = std::path::absolute(Path::new(".").join(&self.folder))
            .context("cannot find the plan's folder")?;
        if self.remote.is_some() {
            let hosts = setup.hosts(trial.topology.matrix.names());
            hosts.keep_in(&folder.join(KEPT))?;
        }
        let recorder = self
            .records
            .then(|| TrialRecorder::start(&setup.launcher, &folder.join(KEPT)))
            .transpose()?;
        let folders = (folder, plan_folder);
        let mut lab = LabTrial::new(setup, trial.topology, folders, self.scale, &self.stop)?;
        lab.kubectl.clone_from(&self.kubectl);
        lab.is_recorded = self.records;
        let network = TrialNetworkSettings {
            backends,
            tcp: lab.tcp(),
        };
        consistency_check.admit(trial.id, &network)?;
        tracing::debug!("running the programs");
        let played = live.run(trial, lab);
        tracing::debug!("collecting the results");
        recorder.map(TrialRecorder::finish).transpose()?;
        let mut outcome = match played {
            Ok(outcome) => outcome,
            Err(error) => return Err(self.keep_logs(trial, &work, error)),
        };
        self.directory.adopt(trial.id, &work.join(KEPT))?;
        self.directory.keep_network(trial.id, &network)?;
        // Files of a failed trial are kept for inspection.
        scratch_folder::discard(&work);
        if self.simulates {
            let simulated = simulated(trial, &self.folder)?;
            scenario.compare(&mut outcome, &simulated.outcome);
            outcome.simulated = Some(Box::new(simulated.outcome));
        }
        Ok(outcome)
    }

    /// Moves a failed program's logs to the trial's failure folder, since the next trial empties
    /// `work`.
    fn keep_logs(&self, trial: &Trial, work: &Path, error: anyhow::Error) -> anyhow::Error {
        let mut failure = match error.downcast::<ProgramFailure>() {
            Ok(failure) => failure,
            Err(error) => return error,
        };
        let kept = work.join(KEPT);
        let folder = self.directory.failure_folder(trial.id);
        if let Ok(absolute) = fs::canonicalize(&kept) {
            let message = &mut failure.failure.message;
            *message = message.replace(&*absolute.to_string_lossy(), &folder.to_string_lossy());
        }
        if let Err(error) = self.directory.adopt_failed(trial.id, &kept) {
            return error.into();
        }
        scratch_folder::discard(work);
        failure.into()
    }

    /// Returns the lab for the trial's topology with its delays applied, starting it if necessary.
    fn prepare<'a>(
        &self,
        stage: &'a mut Option<PreparedTestbed>,
        trial: &Trial,
        backend: BackendChoice,
    ) -> anyhow::Result<&'a mut PreparedTestbed> {
        let key = (trial.id.point, trial.id.topology);
        let network = DesiredNetwork::new(trial.topology, self.scale)?;
        // The lab of any other topology is dropped here. So is one whose routes select the
        // congestion control, because a trial that takes an interface down removes them.
        let mut kept = stage
            .take()
            .filter(|stage| stage.key == key && stage.tcp.as_ref().is_none_or(|tcp| !tcp.by_route));
        if let Some(setup) = &mut kept {
            setup.restore(&network)?;
            // An event of the previous trial may have moved a node from netem to the line.
            if setup.current_backends()? != setup.initial_backends {
                kept = None;
            }
        }
        let built = if let Some(kept) = kept {
            kept
        } else {
            PreparedTestbed::build(
                (key, backend),
                &network,
                self.remote
                    .as_ref()
                    .map(|connect| (connect, trial.topology)),
                self.scale,
                &|name, text| Ok(self.directory.write(name, text)?),
                &self.progress,
                &|| self.stop.load(Ordering::Relaxed),
            )?
        };
        Ok(stage.insert(built))
    }
}

impl TrialExecutor for LabExecutor {
    fn execute(&self, trial: &Trial) -> Result<TrialOutcome, ExecuteError> {
        let execute = |trial: &Trial| {
            self.trial(trial).map_err(|error| {
                if error.is::<InterruptedError>() {
                    scratch_folder::discard(&self.directory.path().join(WORK));
                    return ExecuteError::Interrupted;
                }
                failed(error)
            })
        };
        match &self.redrawing {
            Some(plan) => plan.with_drawn_links(trial, execute),
            None => execute(trial),
        }
    }
}
