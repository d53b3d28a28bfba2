//! Starts the programs of a plan's trials on the nodes of a testbed.

use std::io;
use std::process::Command;

use super::{ConnectedTestbed, TestbedAdapter};
use crate::hosts::AgentLauncher;
use crate::lab::program::STEWARD_COMMAND;
use crate::lab::{Lab, NodeNamespaces, own_program, place_in};
use crate::{Testbed, TestbedError};
use longhaul_core::topology::NodeIndex;

/// The nodes that trials run on.
pub struct TrialNodes {
    pub testbed: ConnectedTestbed,
    pub launcher: ProgramLauncher,
}

impl TrialNodes {
    pub fn in_lab(mut lab: Lab) -> Result<Self, TestbedError> {
        let namespaces = (0..lab.nodes().len())
            .map(|node| lab.namespaces(node))
            .collect::<Result<_, _>>()?;
        Ok(Self {
            testbed: lab.into(),
            launcher: ProgramLauncher::Local(namespaces),
        })
    }
}

/// The adapter for nodes that were chosen once, and whose traffic is impaired without exception.
pub struct FixedNodesAdapter;

impl TestbedAdapter for FixedNodesAdapter {}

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
    /// Builds the command that runs longhaul with `args` on a node, in the trial's folder.
    pub fn command(&self, node: NodeIndex, args: &[String]) -> io::Result<LaunchCommand> {
        match self {
            Self::Local(namespaces) => {
                let mut command = own_program();
                command.args(args);
                place_in(&mut command, &namespaces[node])?;
                Ok(LaunchCommand::Local(command))
            }
            Self::Remote { launchers, mark } => {
                let mut all = vec!["play", "--"];
                all.extend(args.iter().map(String::as_str));
                Ok(LaunchCommand::Remote(launchers[node](&all), *mark))
            }
        }
    }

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
