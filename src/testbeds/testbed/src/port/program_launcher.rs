//! Starts the programs of a plan's trials on the nodes of a testbed.

use std::process::Command;

use super::ConnectedTestbed;
use crate::network_namespace::NodeNamespaces;

/// The nodes that trials run on.
pub struct TrialNodes {
    pub testbed: ConnectedTestbed,
    pub launcher: ProgramLauncher,
}

/// Builds the commands that run longhaul on the nodes.
pub enum ProgramLauncher {
    /// The nodes are namespaces of this machine, and share its files.
    Local(Vec<NodeNamespaces>),
    /// The nodes are reached through a program such as `ssh`.
    Remote {
        launchers: Vec<AgentLauncher>,
        /// Marker line that separates any login shell output from the program's own output.
        mark: Option<&'static str>,
    },
}

/// The command that starts a program on a node.
pub enum LaunchCommand {
    /// A direct child of this process.
    Local(Command),
    /// A local command that relays a remote program, and the marker line that precedes its output.
    Remote(Command, Option<&'static str>),
}

impl ProgramLauncher {
    /// Returns the command and marker line of each node's file server, or `None` for local nodes.
    pub fn file_servers(&self) -> Option<Vec<(Command, Option<&'static str>)>> {
        let Self::Remote { launchers, mark } = self else {
            return None;
        };
        Some(
            launchers
                .iter()
                .map(|start| (start(&["files"]), *mark))
                .collect(),
        )
    }

    /// Returns the command of each node's program supervisor, or `None` for local nodes.
    pub fn stewards(&self) -> Option<Vec<Command>> {
        let Self::Remote { launchers, .. } = self else {
            return None;
        };
        Some(
            launchers
                .iter()
                .map(|start| start(&[STEWARD_COMMAND]))
                .collect(),
        )
    }
}

/// The hidden subcommand that runs the steward (the program launcher on a remote node).
pub const STEWARD_COMMAND: &str = "programs";

/// Builds the command that runs a host's agent with the given arguments. The agent's output begins
/// after the marker line, if there is one.
pub type AgentLauncher = Box<dyn Fn(&[&str]) -> Command + Send>;
