//! Finds the lab that a command is meant for.

use std::io;

use super::wrapper_lab::is_wrapper_lab;
use super::{Lab, registry};
use longhaul_core::message::Message;
use longhaul_testbed::enclosing_job::LAB_VARIABLE;
use longhaul_testbed::node_marker::enclosing_lab;
use longhaul_testbed::{ErrorKind, TestbedError};

/// The start of the default name of a `wrap`.
const WRAPPER_PREFIX: &str = "run-wrap-";

/// Connects to the lab `name`. Defaults to the lab named by `LONGHAUL_LAB`, then to the lab on
/// whose node this process runs, then to the only running lab, and then to the only `wrap`.
pub fn find_running(name: Option<&str>) -> Result<Lab, TestbedError> {
    let lab = find(name, only_wrapper)?;
    lab.require_own_protocol()?;
    Ok(lab)
}

/// Like [`find_running`], for a caller that may stop the lab: it never picks another's `wrap`,
/// and accepts any protocol.
pub fn find_except_wrappers(name: Option<&str>) -> Result<Lab, TestbedError> {
    find(name, |others| {
        Err(TestbedError::new(ErrorKind::NoSuchLab, no_default(others)))
    })
}

/// `fallback` gets the labs of other commands if no further lab is running.
fn find(
    name: Option<&str>,
    fallback: fn(&[String]) -> Result<Lab, TestbedError>,
) -> Result<Lab, TestbedError> {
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
    tracing::debug!(
        "looking for labs in {}",
        longhaul_testbed::runtime_folder::root().display()
    );
    let (temporary, labs): (Vec<_>, Vec<_>) = registry::living()
        .into_iter()
        .partition(|name| is_temporary(name) || belongs_to_wrapper(name));
    match labs.as_slice() {
        [only] => connect(only, "it is the only one"),
        [] => fallback(&temporary),
        _ => Err(format!(
            "cannot tell which lab to use ({}); choose one with --name",
            describe_running(&registry::living())
        )
        .into()),
    }
}

fn belongs_to_wrapper(name: &str) -> bool {
    // Only the lab itself knows whether `wrap --name` has started it.
    name.starts_with(WRAPPER_PREFIX)
        || !is_temporary(name) && Lab::connect(name).is_ok_and(|lab| is_wrapper_lab(&lab))
}

/// Connects to the only lab of a `wrap` among the `temporary` ones.
fn only_wrapper(temporary: &[String]) -> Result<Lab, TestbedError> {
    let wrappers: Vec<&str> = temporary
        .iter()
        .map(String::as_str)
        .filter(|name| belongs_to_wrapper(name))
        .collect();
    match wrappers.as_slice() {
        [only] => connect(only, "it belongs to the only running `wrap`"),
        [] => Err(TestbedError::new(
            ErrorKind::NoSuchLab,
            no_default(temporary),
        )),
        _ => Err(format!(
            "several `wrap` commands are running ({}); choose one with --name",
            wrappers.join(", ")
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
pub fn check_nesting(is_for_test: bool) -> Result<Option<Message>, TestbedError> {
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
    Ok(Some(Message::warning(problem)))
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

/// Returns a unique name for the lab of a `wrap`.
pub fn wrapper_name() -> String {
    temporary_name().replacen("run-", WRAPPER_PREFIX, 1)
}

/// Returns `true` if a command created this lab for its own use.
fn is_temporary(name: &str) -> bool {
    ["verify-", "bench-", "replay-", "run-"]
        .iter()
        .any(|prefix| name.starts_with(prefix))
}

/// Explains why no lab is selected if at most `temporary` ones are running.
fn no_default(temporary: &[String]) -> String {
    if temporary.is_empty() {
        return describe_running(&[]);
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

/// Explains why the control socket of the lab `name` cannot be opened.
pub(super) fn connection_error(name: &str, error: &io::Error) -> TestbedError {
    // A lab holds its lock before it listens, and until its last process has exited.
    let living = registry::living();
    let message = if living.iter().any(|other| other == name) {
        tracing::debug!("cannot connect to lab `{name}`: {error}");
        format!("lab `{name}` is starting or stopping, and accepts no commands; try again")
    } else {
        let running = describe_running(&living);
        format!("no lab named `{name}` is running; {running}")
    };

    TestbedError::new(ErrorKind::NoSuchLab, message)
}

fn describe_running(names: &[String]) -> String {
    match names {
        [] => "no lab is running (start one with `longhaul lab up MATRIX --detach`)".to_owned(),
        names => format!("running: {}", names.join(", ")),
    }
}
