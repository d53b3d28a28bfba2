//! Leaves delays in place after a command has exited.

use std::time::{Duration, SystemTime};

use crate::membership::has_network;
use crate::port::{OperationReport, TestbedIdentity};
use crate::{ErrorKind, NodeFailure, OperationError, Testbed, TestbedError};

/// Makes every agent keep its delays for `stay` after the connection closes.
pub fn keep_for(
    testbed: &mut dyn Testbed,
    identity: &TestbedIdentity,
    stay: Duration,
) -> Result<OperationReport, TestbedError> {
    // Without a network, the lease also keeps the rules of earlier commands.
    let kept = if testbed.statuses()?.iter().flatten().any(has_network) {
        testbed.keep_exactly_for(stay)
    } else {
        testbed.keep_for(stay)
    };
    match kept {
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

    let until = humantime::format_rfc3339_seconds(SystemTime::now() + stay);
    Ok(OperationReport::success(format!(
        "{identity} keeps its delays at least until {until}, or until `longhaul clear {}`",
        identity.option
    )))
}
