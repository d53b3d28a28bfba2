//! Run directories, their records, and the executors of trials.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use longhaul_network::compat::{ToEngine, forward, mirror, released, serialized, wrapper};
use serde::{Deserialize, Serialize};

use super::error::{DirectoryError, RunError};
use super::plan::{Claim, Plan, claims_over};
use super::remote::{self, BringUp};
use crate::execute::{self, ExecuteError, ProgressCallback, RunSummary, TrialExecutor};
use crate::kind_traits::{self, PointDescription, Trial};
use crate::plan::{CrossCheckBound, TrialId};
use crate::program_failure::ProgramFailure;
use crate::result_table::ResultTable;
use crate::run::{self as engine, Executable, MetricDescription};
use crate::trial_outcome::TrialOutcome;

subset! {
    #[derive(Debug, Clone, PartialEq)]
    pub struct Description: engine::RunDescription {
        pub version: String,
        pub name: String,
        pub question: String,
        pub testbed: String,
        pub seed: u64,
        pub repetitions: u32,
        pub time_scale: f64,
        pub points: Vec<PointDescription>,
        pub metrics: Vec<MetricDescription>,
        pub claims: Vec<Claim>,
        pub cross_check: Vec<CrossCheckBound>,
        pub settings: Vec<(String, String)>,
    }
}

impl Description {
    forward! { to [.to_engine()]
        pub fn planned(&self) -> u64;
        pub fn to_json(&self) -> String;
    }

    pub fn new(plan: &Plan, version: &str) -> Self {
        Self {
            // The caller may have a testbed of its own.
            testbed: plan.testbed.name.to_owned(),
            ..released(engine::RunDescription::new(&plan.to_engine(), version))
        }
    }

    pub fn goes_on(&self, kept: &Self, same_text: bool) -> bool {
        self.to_engine().goes_on(&kept.to_engine(), same_text)
    }

    /// Converts to the engine's type, with the further fields of `base` and of its claims.
    pub(super) fn complete(&self, base: engine::RunDescription) -> engine::RunDescription {
        engine::RunDescription {
            claims: claims_over(&self.claims, &base.claims),
            ..self.over(base)
        }
    }
}

subset! {
    #[derive(Debug, Clone, PartialEq)]
    pub struct TrialRecord: kind_traits::TrialRecord {
        pub id: String,
        pub version: Option<String>,
        pub point: usize,
        pub topology: usize,
        pub repetition: u32,
        pub strategy: usize,
        pub metrics: BTreeMap<String, Option<f64>>,
        pub caveats: Vec<String>,
        pub tables: Vec<String>,
        pub program: Option<String>,
    }
}

impl TrialRecord {
    pub fn metric(&self, name: &str) -> Option<f64> {
        *self.metrics.get(name)?
    }

    pub fn place(&self) -> (usize, u32) {
        (self.topology, self.repetition)
    }
}

pub fn versions<'a>(began: &'a str, records: &'a [TrialRecord]) -> Vec<(&'a str, usize)> {
    let versions = records.iter().map(|record| record.version.as_deref());
    engine::occurrences(versions.map(|version| version.unwrap_or(began)))
}

#[derive(Debug, Clone)]
pub struct RunDirectory(pub(super) engine::RunDirectory);

impl RunDirectory {
    forward! { to [.0]
        pub fn path(&self) -> &Path;
        pub fn has(&self, id: TrialId) -> bool;
        pub fn failure_folder(&self, id: TrialId) -> PathBuf;
    }

    pub fn open(
        path: &Path,
        plan: &Plan,
        description: &Description,
        resume: bool,
    ) -> Result<Self, DirectoryError> {
        let plan = plan.complete();
        let base = engine::RunDescription::new(&plan, &description.version);
        engine::RunDirectory::open(path, &plan, &description.complete(base), resume)
            .map(Self)
            .map_err(released)
    }

    pub fn existing(path: &Path) -> Result<(Self, Description), DirectoryError> {
        engine::RunDirectory::existing(path)
            .map(|(directory, description)| (Self(directory), released(description)))
            .map_err(released)
    }

    pub fn versions(&self) -> Result<Vec<String>, DirectoryError> {
        self.0.versions().map_err(released)
    }

    pub fn keep(&self, trial: &Trial, outcome: &TrialOutcome) -> Result<(), DirectoryError> {
        self.0.keep(trial, outcome).map_err(released)
    }

    pub fn keep_failure(
        &self,
        id: TrialId,
        failure: &ProgramFailure,
    ) -> Result<(), DirectoryError> {
        self.0.keep_failure(id, failure).map_err(released)
    }

    pub fn records(&self) -> Result<Vec<TrialRecord>, DirectoryError> {
        self.0.records().map(released).map_err(released)
    }

    pub fn simulated(&self) -> Result<Vec<TrialRecord>, DirectoryError> {
        self.0.simulated().map(released).map_err(released)
    }

    pub fn table(&self, record: &TrialRecord, name: &str) -> Result<ResultTable, DirectoryError> {
        self.0.table(&record.to_engine(), name).map_err(released)
    }

    pub fn write(&self, name: &str, text: &str) -> Result<(), DirectoryError> {
        self.0.write(name, text).map_err(released)
    }

    pub fn text(&self, name: &str) -> Result<String, DirectoryError> {
        self.0.text(name).map_err(released)
    }
}

mirror! {
    #[derive(Debug, Clone, Default, PartialEq, Eq)]
    pub struct Inputs: extended engine::InputDigests {
        pub files: BTreeMap<String, String>,
        pub programs: BTreeMap<String, Executable>,
    }
}

serialized!(Description, TrialRecord, Inputs);

impl Inputs {
    pub fn check_files(plan: &Plan) -> Result<(), DirectoryError> {
        engine::InputDigests::check_files(&plan.complete()).map_err(released)
    }

    pub fn read(directory: &RunDirectory) -> Result<Option<Self>, DirectoryError> {
        engine::InputDigests::read(&directory.0)
            .map(released)
            .map_err(released)
    }
}

wrapper! {
    #[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
    #[serde(transparent)]
    pub struct Sources(engine::PlanFileCopies);
}

impl Sources {
    forward! { to [.0]
        pub fn find(&self, folder: &Path, file: &Path) -> PathBuf;
        pub fn folder(run: &Path) -> PathBuf;
    }

    pub fn beside(folder: &Path) -> Result<Option<Self>, DirectoryError> {
        engine::PlanFileCopies::beside(folder)
            .map(released)
            .map_err(released)
    }
}

#[derive(Debug, Default)]
pub struct Simulation(execute::SimulationExecutor);

// The executor only reads its plan, so a panic cannot leave that inconsistent.
impl std::panic::UnwindSafe for Simulation {}
impl std::panic::RefUnwindSafe for Simulation {}

impl Simulation {
    pub fn from_plan(plan: &Plan) -> Self {
        Self(execute::SimulationExecutor::from_plan(&plan.complete()))
    }

    #[deprecated(since = "0.3.0", note = "renamed to `from_plan`")]
    pub fn of(plan: &Plan) -> Self {
        Self::from_plan(plan)
    }

    pub fn events(&self) -> u64 {
        self.0.events()
    }
}

impl TrialExecutor for Simulation {
    fn execute(&self, trial: &Trial) -> Result<TrialOutcome, ExecuteError> {
        self.0.execute(trial)
    }
}

pub struct LabExecutor(execute::LabExecutor);

impl LabExecutor {
    pub fn new(
        plan: &Plan,
        directory: &RunDirectory,
        stop: &Arc<AtomicBool>,
        progress: ProgressCallback,
    ) -> Self {
        Self(execute::LabExecutor::new(
            &plan.complete(),
            &directory.0,
            stop,
            progress,
        ))
    }

    #[must_use]
    pub fn on_hosts(self, remote: Option<BringUp>) -> Self {
        Self(self.0.on_hosts(remote.map(remote::to_engine)))
    }
}

impl TrialExecutor for LabExecutor {
    fn execute(&self, trial: &Trial) -> Result<TrialOutcome, ExecuteError> {
        self.0.execute(trial)
    }
}

pub fn estimate(plan: &Plan, trials: &[Trial]) -> Duration {
    execute::estimate(&plan.complete(), trials)
}

pub fn run(
    trials: &[Trial],
    directory: &RunDirectory,
    executor: &dyn TrialExecutor,
    workers: usize,
    stop: &AtomicBool,
    on_finished: &(dyn Fn(&Trial, &TrialOutcome) + Sync),
) -> Result<RunSummary, RunError> {
    execute::run(trials, &directory.0, executor, workers, stop, on_finished).map_err(released)
}
