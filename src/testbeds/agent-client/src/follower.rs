//! Starts the background process that follows containers after a command has exited.

use super::delay_record::ListedContainer;
use crate::inventory::Inventory;
use longhaul_core::child::Start;
use longhaul_network::intended::EncodedTable;
use longhaul_shaping::BackendChoice;
use longhaul_testbed::TestbedError;
use serde::{Deserialize, Serialize};
use std::io::{self, BufRead, BufReader};
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};
use std::time::Duration;

/// The hidden subcommand that runs this program as the background process that watches containers.
pub const COMMAND: &str = "follow-containers";

pub const READY: &str = "ready";

/// The containers that the background process watches.
#[derive(Debug, Serialize, Deserialize)]
pub enum WatchTarget {
    /// The containers of an inventory, which get their previous impairments back after a restart.
    Inventory {
        inventory: Inventory,
        /// The ssh command for the inventory's hosts that are not containers. It is empty for a
        /// Compose project, whose agents keep no members.
        ssh: Vec<String>,
        listed: Vec<ListedContainer>,
    },
    /// All current and future containers of a Compose project, starting with those of the
    /// inventory.
    Project {
        inventory: Inventory,
        host_region: Option<String>,
        table: Box<EncodedTable>,
        place: String,
        backend: BackendChoice,
    },
}

/// Starts the background process that watches containers, and returns once it has connected to
/// them.
pub fn start(target: WatchTarget, stay: Duration) -> Result<(), TestbedError> {
    spawn(target, stay).map_err(|error| {
        format!(
            "cannot watch the containers for restarts, so their delays last only until they exit: \
             {error}"
        )
        .into()
    })
}

fn spawn(target: WatchTarget, stay: Duration) -> io::Result<()> {
    let mut child = Command::new("/proc/self/exe")
        .arg0("longhaul")
        .arg(COMMAND)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .start()?;
    if let Some(stdin) = child.stdin.take() {
        serde_json::to_writer(io::BufWriter::new(stdin), &(target, stay))?;
    }
    let mut answer = String::new();
    if let Some(stdout) = child.stdout.take() {
        BufReader::new(stdout).read_line(&mut answer)?;
    }
    match answer.trim_end() {
        READY => Ok(()),
        "" => Err(io::Error::other(
            "the background process that watches the containers exited during start-up",
        )),
        why => Err(io::Error::other(why)),
    }
}
