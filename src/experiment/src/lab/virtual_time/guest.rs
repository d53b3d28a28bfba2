//! Runs one trial in an ordinary lab inside the guest kernel.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::Context;

use super::RUN;
use super::message::{ANSWER, Answer, Request};
use crate::lab::{self, KEPT, LabExecutor};
use crate::plan::{Plan, Setting, TrialId};
use crate::run::{ExecuteError, Executor, Inputs, RunDirectory, Sources};
use longhaul_formats::read_bytes;
use longhaul_uml::{OUT, WORK, copy_tree};

/// The hidden subcommand that runs [`main`].
pub const COMMAND: &str = "virtual-trial";

fn run_folder() -> PathBuf {
    Path::new(WORK).join(RUN)
}

pub(super) fn failure_folder(trial: TrialId) -> PathBuf {
    run_folder().join("failed").join(trial.to_string())
}

/// Runs the trial that a JSON request describes, and writes the response and the trial's files for
/// the host to collect.
pub fn main(request: &str) -> anyhow::Result<()> {
    let request: Request = serde_json::from_str(request).context("read the order")?;
    let folder = run_folder();
    let plan = load(&folder, &request.settings)?;
    let trial = plan
        .trials()
        .find(|trial| trial.id.to_string() == request.trial)
        .context("the plan has no such trial")?;
    // A trial queries every program version that is not yet known. Clear them all, so that it does
    // not depend on earlier trials.
    if let Some(mut inputs) = Inputs::read_in(&folder)? {
        inputs
            .programs
            .values_mut()
            .for_each(|tool| tool.version = None);
        inputs.write_in(&folder)?;
    }
    let (directory, _) = RunDirectory::existing(&folder)?;
    let mut executor = LabExecutor::new(&plan, &directory, &Arc::default(), Box::new(|_| ()));
    executor.records = request.records;
    let answer = match executor.execute(&trial) {
        Ok(outcome) => Answer::Done(outcome.into()),
        Err(ExecuteError::Program(failure)) => Answer::ProgramFailed {
            why: failure.why,
            conversation: failure.conversation,
            errors: failure.errors,
        },
        Err(error) => {
            // Logs that stay in the working folder would be lost with the guest.
            let logs = folder.join(lab::WORK).join(KEPT);
            directory.adopt_failed(trial.id, &logs)?;
            Answer::Failed(error.to_string().replace(
                &*logs.to_string_lossy(),
                &failure_folder(trial.id).to_string_lossy(),
            ))
        }
    };
    let out = Path::new(OUT);
    for name in ["trials", "failed", "matrices", "programs.json"] {
        copy_tree(&folder.join(name), &out.join(RUN).join(name))?;
    }
    Ok(fs::write(out.join(ANSWER), serde_json::to_vec(&answer)?)?)
}

fn load(folder: &Path, settings: &[(String, String)]) -> anyhow::Result<Plan> {
    let settings: Vec<_> = settings.iter().map(Setting::from_words).collect();
    let sources = Sources::beside(folder)?.unwrap_or_default();
    let path = folder.join("plan.yaml");
    Ok(Plan {
        folder: Sources::folder(folder),
        ..Plan::load_with(&path, &settings, |file: &Path| {
            if file == path {
                read_bytes(file)
            } else {
                read_bytes(&sources.find(folder, file))
            }
        })?
    })
}
