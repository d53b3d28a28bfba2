//! Checks whether a lab can start, without registering one.

use std::fs;
use std::io::{self, PipeWriter};
use std::path::Path;

use nix::sys::signal::Signal;
use nix::sys::wait::{WaitStatus, waitpid};

use super::control_protocol::LabOptions;
use super::feature_checks::{self, LabFeatures};
use super::name_mounts::NameMounts;
use super::namespaces::{explain, fork_child, isolate, mount_system, refused};
use super::{name_service, network};
use longhaul_core::remedy;
use longhaul_tc::namespaces::{NamespaceSetupError, SetupStep, SystemSettings};
use longhaul_testbed::TestbedError;
use longhaul_testbed::error::system;

/// Creates a small lab in child processes, tries its features, and discards it. Fails with the
/// message that starting a lab would give.
///
/// Call only while the process has one thread.
pub fn preflight() -> Result<LabFeatures, TestbedError> {
    require_proc()?;
    let settings = SystemSettings::read();
    let folder = tempfile::tempdir().map_err(system("cannot create a temporary folder"))?;
    let files = folder.path();
    let (reader, writer) = io::pipe().map_err(system("cannot create a pipe"))?;
    let child = fork_child(move || match build_in_child(files, &writer, &settings) {
        Ok(()) => 0,
        Err(error) => report(&writer, Err(error), &settings),
    })?;
    let report = io::read_to_string(reader);
    if let Ok(WaitStatus::Signaled(_, Signal::SIGSYS, _)) = waitpid(child, None) {
        return Err(killed_by_seccomp());
    }
    let report = report.map_err(system("cannot read the result of the preflight check"))?;
    let result: Result<LabFeatures, String> = longhaul_core::json::from_str(&report)
        .map_err(|_| "the process that tried to create namespaces ended unexpectedly".to_owned())?;
    Ok(result?)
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
            let error = NamespaceSetupError::from_io(SetupStep::OpenProc, &error);
            Err(explain(refused(error), &SystemSettings::read()))
        }
    }
}

/// Sets up namespaces, name files and a network as a real lab would. Forks again, as only a child
/// is in the new PID namespace and can mount its `/proc`.
fn build_in_child(
    folder: &Path,
    writer: &PipeWriter,
    settings: &SystemSettings,
) -> Result<(), TestbedError> {
    let nodes = feature_checks::nodes();
    let name_files = name_service::write_all(folder, &nodes, None)
        .map_err(remedy::writing)
        .map_err(system("cannot write a hosts file"))?;
    isolate().map_err(refused)?;
    NameMounts::watch(&name_files).map_err(system("cannot mount the lab's name files"))?;
    let init = fork_child(|| {
        mount_system("proc", "/proc");
        let features = network::build(&nodes, &LabOptions::default(), None)
            .and_then(|networks| feature_checks::run(&nodes, &networks));
        report(writer, features, settings)
    })?;
    let _ = waitpid(init, None);
    Ok(())
}

/// Sends the check's result to the process that started the check, and returns an exit code.
fn report(
    writer: &PipeWriter,
    result: Result<LabFeatures, TestbedError>,
    settings: &SystemSettings,
) -> i32 {
    let result = result.map_err(|error| explain(error, settings).to_string());
    i32::from(serde_json::to_writer(writer, &result).is_err())
}
