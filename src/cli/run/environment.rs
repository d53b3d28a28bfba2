//! Combines the options of `longhaul run` with the record of the run that it resumes or repeats.

use std::io::Write;
use std::path::{Path, PathBuf};

use anyhow::ensure;

use super::RunArgs;
use crate::cli::virtual_time::find_kernel;
use longhaul_core::sanitize::{excerpt, shown_path};
use longhaul_experiment::campaign::RerunComparison;
use longhaul_experiment::execute::virtual_time::RecordingMode;
use longhaul_experiment::plan::TestbedKind;
use longhaul_experiment::run::{ExecutionPlatform, GuestKernel, PlanFileCopies};
use longhaul_experiment::trials::Plan;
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
    pub(super) fn new(args: &RunArgs, plan: &Plan) -> anyhow::Result<Self> {
        let output = args.output.as_ref().and_then(|run| run.canonicalize().ok());
        let original = PlanFileCopies::origin(plan).filter(|run| run.canonicalize().ok() != output);
        let mut setup = Self {
            platform: ExecutionPlatform {
                guest: None,
                is_job: args.job.engine().is_some(),
            },
            machine: None,
            recording: args.recording(),
            original: original.map(Path::to_path_buf),
        };
        let is_virtual = plan.testbed == TestbedKind::Virtual;
        let remedy = "set `testbed: virtual` in the plan, or add --set testbed=virtual";
        args.kernel.require(is_virtual, remedy)?;
        ensure!(
            is_virtual || args.seeds.is_none() && setup.recording == RecordingMode::None,
            "--seeds, --until-failure and --record require virtual time; {remedy}"
        );
        if is_virtual && !args.dry_run {
            setup.add_guest(args, plan)?;
        }
        Ok(setup)
    }

    fn add_guest(&mut self, args: &RunArgs, plan: &Plan) -> anyhow::Result<()> {
        let options = args.kernel.options()?;
        let given = options.fields();
        for (path, _) in plan.options.iter().flat_map(|point| point.kernel.fields()) {
            ensure!(
                given.iter().all(|(other, _)| *other != path),
                "both the plan and an option set {0}; replace the option with --set {0}=VALUE",
                excerpt(&path)
            );
        }
        let resumed = args.output.iter().filter(|_| args.resume);
        let mut guest = resumed
            .chain(&self.original)
            .find_map(|run| GuestKernel::read(run).transpose())
            .transpose()?;
        let defaults = match &guest {
            Some(recorded) => options.over(recorded.defaults()),
            None => options.over(&GuestSettings::inherited()),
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
            let kernel = find_kernel()?;
            guest = Some(GuestKernel::new(&kernel)?);
            self.machine = Some(UmlMachine::new(kernel, defaults.clone())?);
        }
        let is_recorded = self.recording != RecordingMode::None;
        self.platform.guest = guest.map(|guest| guest.configured(plan, defaults, is_recorded));
        Ok(())
    }

    /// Prints whether `run` matches its original, if it is a repeat.
    pub(super) fn print_match(&self, run: &Path, out: &mut dyn Write) -> std::io::Result<()> {
        match self
            .original
            .as_ref()
            .and_then(|original| RerunComparison::compare(original, run).transpose())
        {
            None => Ok(()),
            Some(Ok(repeat)) => write!(out, "{repeat}"),
            // A damaged original does not invalidate the repeat.
            Some(Err(error)) => writeln!(
                out,
                "cannot compare this run with the original run: {error}"
            ),
        }
    }
}

/// Lists the files that a new run copies for its programs.
pub(super) fn print_copies(plan: &Plan, out: &mut dyn Write) -> anyhow::Result<()> {
    const SHOWN: usize = 20;
    let files = PlanFileCopies::program_files(plan)?;
    let mut names: Vec<String> = files
        .iter()
        .take(SHOWN)
        .map(|file| shown_path(file))
        .collect();
    if files.len() > SHOWN {
        names.push(format!("and {} more, see inputs.json", files.len() - SHOWN));
    }
    if !names.is_empty() {
        writeln!(out, "copied into inputs/: {}", names.join(", "))?;
    }
    Ok(())
}
