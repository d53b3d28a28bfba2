//! Runs one trial in an ordinary lab inside the guest kernel.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Arc;

use anyhow::Context;

use super::guest_messages::{ANSWER, GuestRequest, GuestResponse, RUN};
use crate::execute::lab_executor::{self, LabExecutor};
use crate::execute::runner::{ExecuteError, TrialExecutor};
use crate::lab::KEPT;
use crate::lab::trial_process::{VERSION_TIMEOUT, version_in};
use crate::plan::TrialId;
use crate::run::{InputDigests, PlanFileCopies, RunDirectory};
use longhaul_core::child::Start;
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
    let request: GuestRequest =
        longhaul_core::json::from_str(request).context("cannot parse the trial request")?;
    let folder = run_folder();
    let plan = PlanFileCopies::load_plan(&folder, None, &request.settings)?;
    let trial = plan
        .trials()
        .find(|trial| trial.id.to_string() == request.trial)
        .context("the requested trial is not in the plan")?;
    // Versions are queried afterwards, so that a trial does not depend on which are known.
    let inputs = InputDigests::read_in(&folder)?;
    if let Some(mut inputs) = inputs.clone() {
        for tool in inputs.programs.values_mut() {
            tool.version = Some(String::new());
        }
        inputs.write_in(&folder)?;
    }
    let (directory, _) = RunDirectory::existing(&folder)?;
    let mut executor = LabExecutor::new(&plan, &directory, &Arc::default(), Box::new(|_| ()));
    executor.records = request.records;
    let answer = match executor.execute(&trial) {
        Ok(outcome) => GuestResponse::Done(outcome.into()),
        Err(ExecuteError::Program(failure)) => GuestResponse::ProgramFailed(*failure),
        Err(error) => {
            // Logs that stay in the working folder would be lost with the guest.
            let logs = folder.join(lab_executor::WORK).join(KEPT);
            directory.adopt_failed(trial.id, &logs)?;
            GuestResponse::Failed(error.to_string().replace(
                &*logs.to_string_lossy(),
                &failure_folder(trial.id).to_string_lossy(),
            ))
        }
    };
    if let Some(mut inputs) = inputs {
        for tool in inputs.programs.values_mut() {
            if tool.version.is_none() {
                tool.version = Some(version_of(&tool.path).unwrap_or_default());
            }
        }
        inputs.write_in(&folder)?;
    }
    let out = Path::new(OUT);
    for name in ["trials", "failed", "matrices", "programs.json"] {
        copy_tree(&folder.join(name), &out.join(RUN).join(name))?;
    }
    Ok(fs::write(out.join(ANSWER), serde_json::to_vec(&answer)?)?)
}

/// Asks a program for its version. What it leaves running ends with the guest.
fn version_of(program: &Path) -> Option<String> {
    let output = tempfile::NamedTempFile::new().ok()?;
    let mut child = Command::new(program)
        .arg("--version")
        .stdin(Stdio::null())
        .stdout(output.as_file().try_clone().ok()?)
        .stderr(output.as_file().try_clone().ok()?)
        .start_private()
        .ok()?;
    let has_succeeded = child.wait_or_kill(VERSION_TIMEOUT)?.success();
    let text = fs::read(output.path()).ok()?;
    has_succeeded.then(|| version_in(&String::from_utf8_lossy(&text)))
}
