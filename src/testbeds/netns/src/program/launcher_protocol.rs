//! The JSON Lines protocol between `longhaul run` and the
//! [`remote_launcher`](super::remote_launcher), which runs programs on a remote node.

use std::collections::BTreeMap;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use super::{Executable, ProgramConfig, StateReport};

/// A request from `longhaul run` to the program launcher on a remote node.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LauncherRequest {
    /// A heartbeat. The remote side exits if it stops receiving messages.
    Alive(bool),
    /// Create the trial's folders, and make these host names (in `/etc/hosts` format) known to
    /// programs.
    Prepare {
        names: String,
    },
    /// Look up executables by name.
    Find(Vec<String>),
    Start {
        id: u64,
        order: Box<ProgramConfig>,
    },
    Stop(u64),
    Continue(u64),
    Kill(u64),
}

/// A response or event from the node.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LauncherMessage {
    /// The node's first message, which reports where the trial's files are.
    Here(TrialPaths),
    Prepared,
    Found(BTreeMap<String, Executable>),
    /// The program with this ID accepts connections on its port.
    Ready(u64),
    /// A report on the program with this ID.
    Report(u64, StateReport),
    /// All processes of the program have exited.
    Ended(ProgramExit),
    /// A request has failed.
    Failed(String),
}

/// The location of a trial's files on a node.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TrialPaths {
    pub folder: PathBuf,
    /// The path at which programs see `folder`.
    pub at: PathBuf,
    /// True if programs run without their own namespaces on this node.
    pub plain: bool,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProgramExit {
    pub id: u64,
    pub code: i32,
    /// The reason for the failure, or the program's last line of output.
    pub said: String,
}
