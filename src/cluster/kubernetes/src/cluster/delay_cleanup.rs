//! Removes leftover delays from this node or from its pods, at start-up and at shutdown.

use std::process::{Command, Output, Stdio};

use longhaul_core::child::Start;

const AGENT: &str = "longhaul-agent";

/// Removes all longhaul state from the node's own network namespace.
pub(super) fn sweep_node() {
    sweep("panic", |output| &output.stdout);
}

/// Removes all delays of this node's pods.
pub(super) fn sweep_pods() {
    sweep("sweep-pods", |output| &output.stderr);
}

/// Runs a cleanup subcommand of the agent. If it fails, logs its stdout or stderr, whichever
/// `leftovers` returns.
fn sweep(subcommand: &str, leftovers: fn(&Output) -> &[u8]) {
    match Command::new(AGENT)
        .arg(subcommand)
        .stdin(Stdio::null())
        .collect_output()
    {
        Ok(output) if output.status.success() => {}
        Ok(output) => {
            let leftovers = String::from_utf8_lossy(leftovers(&output));
            tracing::warn!(said = %leftovers, "some longhaul state could not be removed");
        }
        Err(error) => tracing::warn!(%error, "cannot run {AGENT}"),
    }
}
