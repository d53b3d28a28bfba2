//! Finds the job whose test has started this process.
//!
//! A job names itself in the environment. Tools such as tox pass on few variables, but the
//! processes above them still have all.

use std::fs;

use crate::node_marker::enclosing_lab;
use crate::port::HOLDER_VARIABLE;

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
    let ancestors: Vec<String> = std::iter::successors(parent("self"), |pid| parent(pid)).collect();
    let job = ancestors.iter().position(|pid| {
        fs::read_to_string(format!("/proc/{pid}/comm"))
            .is_ok_and(|command| command.trim_end() == PROCESS_NAME)
    })?;
    tracing::debug!(
        "looking for {name} in the job of process {}",
        ancestors[job]
    );
    // With `--user`, only the test's own processes are readable.
    ancestors[..=job]
        .iter()
        .find_map(|pid| variable_of(pid, name))
        .filter(|value| !value.is_empty())
}

fn parent(pid: &str) -> Option<String> {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let parent = status.lines().find_map(|line| line.strip_prefix("PPid:"))?;
    Some(parent.trim().to_owned())
}

fn variable_of(pid: &str, name: &str) -> Option<String> {
    let bytes = fs::read(format!("/proc/{pid}/environ")).ok()?;
    String::from_utf8_lossy(&bytes)
        .split('\0')
        .find_map(|entry| entry.strip_prefix(name)?.strip_prefix('='))
        .map(str::to_owned)
}
