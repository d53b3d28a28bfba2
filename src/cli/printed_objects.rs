//! The option `--objects` of `apply` and `replay`.

use std::io::Write;
use std::process::ExitCode;
use std::time::{Duration, SystemTime};

use clap::Args;
use serde_json::Value;

use longhaul_console::output;
use longhaul_core::message::Message;
use longhaul_testbed::port::DelayExpiry;

/// Size limit in bytes of the annotation in which `kubectl apply` stores an object.
const MAX_ANNOTATION: usize = 262_144;

#[derive(Debug, Args)]
pub(super) struct ObjectArgs {
    /// Print the delays as Kubernetes objects for `kubectl apply -f -`, instead of applying them;
    /// --for sets how long they last
    #[arg(long, requires = "stay", conflicts_with_all = ["dry_run", "json"])]
    pub(super) objects: bool,
    /// With --objects, count times from when the objects are created in the cluster, instead of
    /// from now
    #[arg(long, requires = "objects")]
    from_creation: bool,
}

impl ObjectArgs {
    /// Returns the time from which the objects count, or `None` for their creation.
    pub(super) fn start(&self) -> Option<SystemTime> {
        (!self.from_creation).then(SystemTime::now)
    }

    pub(super) fn expiry(&self, stay: Duration) -> DelayExpiry {
        match self.start() {
            Some(start) => DelayExpiry::Until(start + stay),
            None => DelayExpiry::For(stay),
        }
    }
}

/// Prints an object, or a list of objects.
pub(super) fn print(objects: &Value, out: &mut dyn Write) -> anyhow::Result<ExitCode> {
    let items = objects["items"]
        .as_array()
        .map_or(std::slice::from_ref(objects), Vec::as_slice);
    if items
        .iter()
        .any(|item| item.to_string().len() >= MAX_ANNOTATION)
    {
        output::eprint([Message::note(
            "these objects are too large for a client-side `kubectl apply`; use `kubectl \
             apply --server-side -f -`",
        )]);
    }

    writeln!(out, "{objects:#}")?;
    Ok(ExitCode::SUCCESS)
}
