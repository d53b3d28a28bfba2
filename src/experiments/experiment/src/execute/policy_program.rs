//! Manages an external policy program for the duration of a trial.

use std::path::Path;

use crate::program_failure::{Failure, ProgramFailure};
use longhaul_external_policies::policy_process::{PolicyProcess, REPLY_TIMEOUT};
use longhaul_external_policies::{PolicyConnection, ProgramError, ReplyError};

/// Starts a program, runs `work` with it and shuts it down. Protocol errors become a
/// [`ProgramFailure`].
pub fn with_program<T>(
    command: &[String],
    folder: &Path,
    work: impl FnOnce(&mut dyn PolicyConnection) -> anyhow::Result<T>,
) -> anyhow::Result<T> {
    let mut program = PolicyProcess::start(command, folder, REPLY_TIMEOUT)
        .map_err(|error| described(&error, &[]))?;
    let done = work(&mut program).and_then(|done| {
        program.end()?;
        Ok(done)
    });
    done.map_err(|error| match error.downcast::<ReplyError>() {
        Ok(error) => {
            let error = program.failure(error);
            described(&error, program.conversation()).into()
        }
        Err(error) => error,
    })
}

fn described(error: &ProgramError, conversation: &[u8]) -> ProgramFailure {
    ProgramFailure {
        failure: Failure::setup(error.to_string()),
        conversation: conversation.to_vec(),
        errors: error.errors.clone(),
    }
}
