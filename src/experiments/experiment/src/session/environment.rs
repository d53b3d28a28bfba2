//! Combines the options of `longhaul run` with the record of the run that it resumes or repeats.

use std::path::{Path, PathBuf};

use super::error::{SessionError, USE_VIRTUAL_TIME};
use super::options::RunOptions;
use super::resources::RunResources;
use crate::execute::virtual_time::RecordingMode;
use crate::plan::TestbedKind;
use crate::run::{ExecutionPlatform, GuestKernel, PlanFileCopies};
use crate::trials::Plan;
use longhaul_uml::{GuestSettings, UmlMachine};

pub(super) struct RunEnvironment {
    pub(super) platform: ExecutionPlatform,
    /// The machine for trials in virtual time, if this process runs them.
    pub(super) machine: Option<UmlMachine>,
    pub(super) recording: RecordingMode,
    /// The run that this one repeats.
    pub(super) original: Option<PathBuf>,
}

impl RunEnvironment {
    pub(super) fn new(
        options: &RunOptions,
        resources: &dyn RunResources,
        plan: &Plan,
    ) -> Result<Self, SessionError> {
        let output = options
            .output
            .as_ref()
            .and_then(|run| run.canonicalize().ok());
        let original = PlanFileCopies::origin(plan).filter(|run| run.canonicalize().ok() != output);
        let mut environment = Self {
            platform: ExecutionPlatform {
                guest: None,
                is_job: options.job.is_some(),
            },
            machine: None,
            recording: options.recording(),
            original: original.map(Path::to_path_buf),
        };
        let is_virtual = plan.testbed == TestbedKind::Virtual;
        if !is_virtual {
            resources.reject_kernel_options(USE_VIRTUAL_TIME)?;
            if options.seeds.is_some() || options.record {
                return Err(SessionError::NeedsVirtualTime);
            }
            if options.until_failure && !plan.testbed.is_real_time() {
                return Err(SessionError::SearchInSimulation);
            }
        }
        if is_virtual && !options.dry_run {
            environment.add_guest(options, resources, plan)?;
        }
        Ok(environment)
    }

    fn add_guest(
        &mut self,
        options: &RunOptions,
        resources: &dyn RunResources,
        plan: &Plan,
    ) -> Result<(), SessionError> {
        let kernel_options = resources.kernel_options()?;
        let given = kernel_options.fields();
        for (path, _) in plan.options.iter().flat_map(|point| point.kernel.fields()) {
            if given.iter().any(|(other, _)| *other == path) {
                return Err(SessionError::KernelOptionSetTwice(path));
            }
        }
        let resumed = options.output.iter().filter(|_| options.resume);
        let mut guest = resumed
            .chain(&self.original)
            .find_map(|run| GuestKernel::read(run).transpose())
            .transpose()?;
        let defaults = match &guest {
            Some(recorded) => kernel_options.over(recorded.defaults()),
            None => kernel_options.over(&GuestSettings::inherited()),
        };
        // Recording affects the timing, whether or not its files are kept.
        if self.recording == RecordingMode::None
            && guest
                .as_ref()
                .map_or(plan.has_faults, |guest| guest.is_recorded)
        {
            self.recording = RecordingMode::Failed;
        }
        // The shards of a job find their own kernel.
        if !self.platform.is_job {
            let kernel = resources.find_kernel()?;
            guest = Some(GuestKernel::new(&kernel)?);
            self.machine = Some(UmlMachine::new(kernel, defaults.clone())?);
        }
        let is_recorded = self.recording != RecordingMode::None;
        self.platform.guest = guest.map(|guest| guest.configured(plan, defaults, is_recorded));
        Ok(())
    }
}
