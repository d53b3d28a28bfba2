//! Finds the job whose test has started this process.
//!
//! A job names itself in the environment. Tools such as tox pass on few variables, but the
//! processes above them still have all.

use std::ffi::OsStr;

use procfs::process::Process;

use crate::node_marker::enclosing_lab;
use crate::port::HOLDER_VARIABLE;
use longhaul_core::processes;

/// Environment variable that selects the lab for commands without `--name`.
pub const LAB_VARIABLE: &str = "LONGHAUL_LAB";

pub const PROCESS_NAME: &str = "lh-command";

/// Environment variable that names the job's project to the commands of its test.
pub const CI_PROJECT_VARIABLE: &str = "LONGHAUL_PROJECT";

/// Returns the job's Compose project.
pub fn project() -> Option<String> {
    job_variable(CI_PROJECT_VARIABLE)
}

/// Returns the job's lab, or the one that the user has selected.
pub fn lab() -> Option<String> {
    job_variable(LAB_VARIABLE)
}

pub fn holder_token() -> Option<String> {
    job_variable(HOLDER_VARIABLE)
}

fn job_variable(name: &str) -> Option<String> {
    if let Ok(value) = std::env::var(name) {
        return (!value.is_empty()).then_some(value);
    }
    if enclosing_lab().is_some() {
        return None;
    }
    let ancestors: Vec<_> = processes::ancestors().collect();
    let job = ancestors
        .iter()
        .position(|process| process.comm == PROCESS_NAME)?;
    tracing::debug!(
        "looking for {name} in the job of process {}",
        ancestors[job].pid
    );
    // With `--user`, only the test's own processes are readable.
    ancestors[..=job]
        .iter()
        .find_map(|process| variable_of(process.pid, name))
        .filter(|value| !value.is_empty())
}

fn variable_of(pid: i32, name: &str) -> Option<String> {
    let mut environment = Process::new(pid).ok()?.environ().ok()?;
    environment.remove(OsStr::new(name))?.into_string().ok()
}
