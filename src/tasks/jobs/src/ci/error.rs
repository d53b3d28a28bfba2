//! The reasons why a job fails although its test has not.

use std::io;
use std::path::PathBuf;
use std::process::{Command, ExitStatus};
use std::time::Duration;

use longhaul_core::storage::WriteError;
use longhaul_testbed::TestbedError;

use longhaul_core::remedy;

#[derive(Debug, thiserror::Error)]
pub enum CiError {
    #[error(transparent)]
    Testbed(#[from] TestbedError),
    #[error("cannot run `{command}`: {cause}")]
    Run { command: String, cause: io::Error },
    #[error("cannot run {}: no such program{}", .0.display(), remedy::for_program(.0.as_ref(), &io::ErrorKind::NotFound.into()))]
    NoSuchProgram(PathBuf),
    #[error("cannot run {}: it is not executable; use `chmod +x`, or start it with its interpreter", .0.display())]
    NotExecutable(PathBuf),
    #[error("cannot start the project: `{command}` failed with {status}")]
    Start { command: String, status: ExitStatus },
    #[error("{0}; the test was not run")]
    ServerFailed(String),
    #[error(
        "{why} after {}, so the test was not run; raise --wait-timeout to wait longer",
        humantime::format_duration(*.waited)
    )]
    NotReady { why: String, waited: Duration },
    #[error("the measured delays are out of tolerance; the test was not run")]
    OutOfTolerance,
    #[error("the delays could not be verified in {0} measurements, so the test was not run")]
    Inconclusive(u32),
    #[error(
        "nothing was delayed, because there were never two nodes running at once; add the label \
         `longhaul.region` to the test's container or use --default-region, or give this machine a \
         region with --host-region"
    )]
    NothingDelayed,
    /// A line of the job's verdict.
    #[error("{0}")]
    Void(String),
    #[error(transparent)]
    RepeatedRun(longhaul_compose::RepeatedRun),
    #[error(transparent)]
    FailedRun(longhaul_compose::FailedRun),
    #[error("cannot take the compose project down: {0}")]
    Down(TestbedError),
    #[error("some of the project's network delays could not be removed")]
    NotCleared,
    #[error("{} was not written by `longhaul ci`; choose another folder with --output", .0.display())]
    ForeignFile(PathBuf),
    #[error("cannot {verb} {}: {cause}", .path.display())]
    File {
        verb: &'static str,
        path: PathBuf,
        cause: io::Error,
    },
    #[error(transparent)]
    Write(#[from] WriteError),
}

impl CiError {
    pub(super) fn run(command: &Command, cause: io::Error) -> Self {
        Self::Run {
            command: command_line(command),
            cause,
        }
    }

    pub(super) fn file(
        verb: &'static str,
        path: impl Into<PathBuf>,
    ) -> impl FnOnce(io::Error) -> Self {
        move |cause| Self::File {
            verb,
            path: path.into(),
            cause,
        }
    }
}

pub(super) fn command_line(command: &Command) -> String {
    let words = std::iter::once(command.get_program()).chain(command.get_args());
    let words: Vec<_> = words.map(std::ffi::OsStr::to_string_lossy).collect();
    words.join(" ")
}
