//! The process of a lab's central delay line, and the choice between it and a line per node.

use std::io::{self, Write};
use std::os::fd::AsRawFd;
use std::os::unix::net::UnixListener;
use std::path::PathBuf;

use crate::privilege;
use crate::process_control::{close_all_but, set_name};
use longhaul_shaping::Row;
use longhaul_tc::CentralLine;

/// Name of the central line's socket in the folder of a lab.
pub const SOCKET: &str = "line";
/// Name of the central line's process, as `ps` shows it.
pub const PROCESS_NAME: &str = "lh-line";
/// Environment variable that passes the path of that socket to a lab's agents.
pub const SOCKET_VARIABLE: &str = "LONGHAUL_CENTRAL_LINE";
/// Environment variable that passes the lab's [`DelayLineMode`] to its agents.
pub const CHOICE_VARIABLE: &str = "LONGHAUL_LINE_CHOICE";

/// The delay line of a lab's nodes, for networks without shared links.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DelayLineMode {
    /// The central line in large labs, unless the nodes use netem.
    #[default]
    Auto,
    /// The central line, even where the kernel has netem.
    Central,
    PerNode,
}

/// Number of nodes from which the central line is more precise than a line per node.
const MIN_NODES: usize = 50;

impl DelayLineMode {
    /// Returns `true` if a lab of `nodes` nodes uses the central line even without shared links.
    pub fn is_central(self, nodes: usize) -> bool {
        match self {
            Self::Auto => nodes >= MIN_NODES,
            Self::Central => true,
            Self::PerNode => false,
        }
    }
}

/// A node's access to the central line of its lab.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct CentralLineAccess {
    socket: PathBuf,
    pub(crate) choice: DelayLineMode,
    nodes: usize,
}

impl CentralLineAccess {
    /// Reads the variables that the holder of a lab with `nodes` nodes has set.
    pub(crate) fn from_environment(nodes: usize) -> Option<Self> {
        Some(Self {
            socket: std::env::var_os(SOCKET_VARIABLE)?.into(),
            choice: longhaul_core::json::from_str(&std::env::var(CHOICE_VARIABLE).ok()?).ok()?,
            nodes,
        })
    }

    /// Returns the central line, if a node that uses the user-space backend needs it for `row`.
    pub(crate) fn for_row(&self, row: &Row) -> Option<CentralLine> {
        let links = row.shared_links().cloned();
        let is_chosen = self.choice.is_central(self.nodes);
        tracing::debug!(mode = ?self.choice, nodes = self.nodes, shared_links = links.is_some(), "the user-space line, if used, is {}", if is_chosen || links.is_some() { "central" } else { "per node" });
        (is_chosen || links.is_some()).then(|| CentralLine {
            socket: self.socket.clone(),
            links,
        })
    }
}

/// Runs a central line in a process that has just been forked. Returns its exit code if it fails.
pub fn main(listener: &UnixListener) -> i32 {
    close_all_but(&[libc::STDERR_FILENO, listener.as_raw_fd()]);
    set_name(PROCESS_NAME);
    let served =
        privilege::reduce().and_then(|()| Ok(longhaul_tc::line::central::serve(listener)?));
    if let Err(error) = served {
        let _ = writeln!(
            io::stderr(),
            "error: the lab's central delay line failed: {error:#}"
        );
    }
    2
}
