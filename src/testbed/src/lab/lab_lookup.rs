//! Finds the lab that a command is meant for.

use super::{Lab, enclosing_lab, registry};
use crate::{ErrorKind, TestbedError};

/// Environment variable that selects the lab for commands without `--name`.
pub const LAB_VARIABLE: &str = "LONGHAUL_LAB";

/// Connects to the lab `name`. Defaults to the lab named by `LONGHAUL_LAB`, then to the lab on
/// whose node this process runs, and then to the only running lab.
pub fn find_running(name: Option<&str>) -> Result<Lab, TestbedError> {
    let default = std::env::var(LAB_VARIABLE)
        .ok()
        .filter(|name| !name.is_empty());
    for (name, reason) in [
        (name, "it was named"),
        (default.as_deref(), "LONGHAUL_LAB names it"),
        (enclosing_lab(), "this command runs on its node"),
    ] {
        if let Some(name) = name {
            return connect(name, reason);
        }
    }
    tracing::debug!("looking for labs in {}", registry::root().display());
    let (temporary, labs): (Vec<_>, Vec<_>) = registry::living()
        .into_iter()
        .partition(|name| is_temporary(name));
    match labs.as_slice() {
        [only] => connect(only, "it is the only one"),
        [] => Err(TestbedError::new(
            ErrorKind::NoSuchLab,
            no_default(&temporary),
        )),
        _ => Err(format!(
            "cannot tell which lab to use ({}); choose one with --name",
            running_labs()
        )
        .into()),
    }
}

fn connect(name: &str, reason: &str) -> Result<Lab, TestbedError> {
    tracing::debug!("using lab `{name}`, as {reason}");
    Lab::connect(name)
}

/// Checks whether a lab may start here. On a node of another lab, that is an error if either
/// belongs to a test, and otherwise gives a warning.
pub fn check_nesting(is_for_test: bool) -> Result<Option<String>, TestbedError> {
    let Some(outer) = enclosing_lab() else {
        return Ok(None);
    };
    let problem = format!(
        "this command runs on a node of lab `{outer}`, whose traffic the faults of a second lab \
         would not affect"
    );
    if is_for_test || is_temporary(outer) {
        return Err(format!("{problem}; use that lab, which commands here select by default, or run the tests outside it").into());
    }
    Ok(Some(format!("warning: {problem}")))
}

/// Returns a unique name for a lab that lasts as long as this command.
pub fn temporary_name() -> String {
    // Commands in different PID namespaces may share a runtime folder.
    let nanos = std::time::UNIX_EPOCH
        .elapsed()
        .unwrap_or_default()
        .subsec_nanos();
    format!("run-{}-{nanos:08x}", std::process::id())
}

/// Returns `true` if a command created this lab for its own use. Such labs are never selected by
/// default.
fn is_temporary(name: &str) -> bool {
    ["verify-", "bench-", "replay-", "run-"]
        .iter()
        .any(|prefix| name.starts_with(prefix))
}

/// Explains why no lab is selected if at most `temporary` ones are running.
fn no_default(temporary: &[String]) -> String {
    if temporary.is_empty() {
        return running_labs();
    }
    let mut message = format!(
        "only temporary labs of other commands are running ({}); choose one with --name",
        temporary.join(", ")
    );
    if temporary.iter().any(|name| name.starts_with("run-")) {
        message += ", or change the network of a trial with a `link` event in its plan";
    }
    message
}

pub(super) fn running_labs() -> String {
    match registry::living().as_slice() {
        [] => "no lab is running (start one with `longhaul lab up MATRIX --detach`)".to_owned(),
        names => format!("running: {}", names.join(", ")),
    }
}
