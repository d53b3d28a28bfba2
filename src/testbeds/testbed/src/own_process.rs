//! Starts further processes of this program.

use std::os::unix::process::CommandExt;
use std::process::Command;

use crate::TestbedError;
use crate::error::system;
use longhaul_agent::awake::{self, AwakeGuard, AwakePolicy};

/// Returns a command that runs this executable. It uses the real path, so that process lists show
/// its name, unless the file has been replaced or removed.
pub fn own_program() -> Command {
    let mut command = match std::env::current_exe() {
        Ok(path) if path.exists() => Command::new(path),
        _ => Command::new("/proc/self/exe"),
    };
    if let Some(name) = OWN_NAME.get() {
        command.arg0(name);
    }
    command
}

static OWN_NAME: std::sync::OnceLock<&str> = std::sync::OnceLock::new();

/// Sets the `argv[0]` of [`own_program`], so that a program other than `longhaul` can detect that
/// it was started as a process of a lab.
pub fn set_own_name(name: &'static str) {
    let _ = OWN_NAME.set(name);
}

/// Keeps this machine's CPUs out of idle states until the result is dropped. Returns `None` if that
/// is disabled or would not help.
pub fn keep_awake() -> Result<Option<AwakeGuard>, TestbedError> {
    let is_wanted = awake::is_wanted().map_err(|error| error.to_string())?;
    is_wanted
        .then(|| AwakeGuard::start(own_program(), AwakePolicy::Always))
        .transpose()
        .map_err(system(
            "cannot start the process that keeps the CPUs from idling",
        ))
}
