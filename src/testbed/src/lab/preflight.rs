//! Checks whether a lab can start, without registering one.

use std::fs;
use std::io::{self, PipeWriter, Write};

use nix::sys::signal::Signal;
use nix::sys::wait::{WaitStatus, waitpid};

use super::control_protocol::LabOptions;
use super::namespaces::{explain, fork_child, isolate, mount_system, refused};
use super::{network, system};
use crate::TestbedError;
use longhaul_tc::namespaces::{NamespaceSetupError, SetupStep, SystemSettings};

/// The message that a child sends if the check passed. Any other message is an error.
const PASSED: &str = "passed";

/// Creates the namespaces and the bridge of a lab in child processes, and discards them. Fails with
/// the message that starting a lab would give.
///
/// Call only while the process has one thread.
pub fn preflight() -> Result<(), TestbedError> {
    require_proc()?;
    let facts = SystemSettings::read();
    let (reader, writer) = io::pipe().map_err(system("cannot create a pipe"))?;
    let child = fork_child(move || match build_in_child(&writer, &facts) {
        Ok(()) => 0,
        Err(error) => report(&writer, Err(error), &facts),
    })?;
    let report = io::read_to_string(reader);
    if let Ok(WaitStatus::Signaled(_, Signal::SIGSYS, _)) = waitpid(child, None) {
        return Err(killed_by_seccomp());
    }
    match report
        .map_err(system("cannot read the result of the preflight check"))?
        .as_str()
    {
        PASSED => Ok(()),
        "" => Err(
            "the process that tried to create namespaces ended unexpectedly"
                .to_owned()
                .into(),
        ),
        message => Err(message.to_owned().into()),
    }
}

/// Returns the error for a child that was killed with `SIGSYS` while it set up namespaces.
pub(super) fn killed_by_seccomp() -> TestbedError {
    explain(
        refused(NamespaceSetupError::KILLED),
        &SystemSettings::read(),
    )
}

/// Fails if `/proc` is missing, as this program needs it to start its helper processes.
pub(super) fn require_proc() -> Result<(), TestbedError> {
    match fs::metadata("/proc/self") {
        Ok(_) => Ok(()),
        Err(error) => {
            let failure = NamespaceSetupError::from_io(SetupStep::OpenProc, &error);
            Err(explain(refused(failure), &SystemSettings::read()))
        }
    }
}

/// Sets up namespaces and a bridge as a real lab would. Forks again, as only a child is in the new
/// PID namespace and can mount its `/proc`.
fn build_in_child(writer: &PipeWriter, facts: &SystemSettings) -> Result<(), TestbedError> {
    isolate().map_err(refused)?;
    let init = fork_child(|| {
        mount_system("proc", "/proc");
        report(
            writer,
            network::build(&[], &LabOptions::default()).map(drop),
            facts,
        )
    })?;
    let _ = waitpid(init, None);
    Ok(())
}

/// Sends the check's result to the process that started the check, and returns an exit code.
fn report(
    mut writer: &PipeWriter,
    result: Result<(), TestbedError>,
    facts: &SystemSettings,
) -> i32 {
    let text = match result {
        Ok(()) => PASSED.to_owned(),
        Err(error) => explain(error, facts).to_string(),
    };
    i32::from(writer.write_all(text.as_bytes()).is_err())
}
