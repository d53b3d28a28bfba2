//! Leaves delays in place after a command has exited, and finds out when they end.

use std::time::{Duration, SystemTime};

use super::members::network_ends;
use crate::port::{OperationReport, TestbedIdentity};
use crate::{ErrorKind, NodeFailure, OperationError, Testbed, TestbedError};

/// Makes every agent keep its delays for `stay` after the connection closes.
pub fn keep_for(
    testbed: &mut dyn Testbed,
    identity: &TestbedIdentity,
    stay: Duration,
) -> Result<OperationReport, TestbedError> {
    match testbed.keep_for(stay) {
        Err(OperationError::Nodes(failures)) if !failures.is_empty() => {
            let NodeFailure { node, message, .. } = &failures[0];
            let message = format!(
                "{} `{node}` cannot keep its delays after this command exits: {message}; the \
                 other nodes keep theirs until --for expires",
                identity.noun
            );
            return Err(TestbedError::new(ErrorKind::Node, message));
        }
        kept => kept?,
    }

    let until = humantime::format_rfc3339_seconds(earliest_end(testbed, stay)?);
    Ok(OperationReport::success(format!(
        "{identity} keeps its delays at least until {until}, or until `longhaul clear {}`",
        identity.option
    )))
}

/// Returns the time at which the first node loses its delays, just after they were extended by
/// `stay`. An earlier command may have given some or all hosts a later end.
pub(super) fn earliest_end(
    testbed: &mut dyn Testbed,
    stay: Duration,
) -> Result<SystemTime, TestbedError> {
    let requested = SystemTime::now() + stay;
    if !testbed.agents().remember_members {
        return Ok(requested);
    }

    let statuses = testbed.statuses()?;
    let ends = network_ends(&statuses);
    let agents =
        (0..statuses.len()).filter(|node| testbed.has_agent(*node) && statuses[*node].is_ok());
    // A host does not report its end while another command holds it.
    let ends = agents.map(|node| ends.get(&node).copied().unwrap_or(requested));
    Ok(ends.min().unwrap_or(requested))
}
