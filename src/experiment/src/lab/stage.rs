//! The nodes that trials run on: a local lab or remote hosts.

use std::process::Command;

use anyhow::Context;

use longhaul_core::topology::NodeIndex;
use longhaul_matrix::DelayMatrix;
use longhaul_testbed::Testbed;
use longhaul_testbed::hosts::Hosts;
use longhaul_testbed::lab::{Lab, NodeNamespaces, own_program, place_in};

/// A function that builds the command to run longhaul on a remote host. Its arguments select the
/// `play`, `files` or `programs` subcommand of [`longhaul_dataplane::remote`].
pub type Reach = Box<dyn Fn(&[&str]) -> Command + Send>;

/// Remote hosts, each with a function that builds commands to run on it.
pub struct RemoteNodes {
    pub hosts: Hosts,
    pub reach: Vec<Reach>,
    /// Marker line that separates any login shell output from the program's own output.
    pub mark: Option<&'static str>,
}

/// A function that starts remote hosts for a topology.
pub type BringUp = Box<dyn Fn(&DelayMatrix) -> anyhow::Result<RemoteNodes> + Send + Sync>;

/// Nodes that trials run on.
#[allow(clippy::large_enum_variant)] // a run has one
pub(super) enum Stage {
    Lab(Lab, Vec<NodeNamespaces>),
    Remote(RemoteNodes),
}

/// The command that starts a trial's program on a node.
pub(super) enum Call {
    /// A direct child of this process.
    Local(Command),
    /// A local command that relays a remote program, and the marker line that precedes its output.
    Remote(Command, Option<&'static str>),
}

impl Stage {
    pub(super) fn testbed(&mut self) -> &mut dyn Testbed {
        match self {
            Self::Lab(lab, _) => lab,
            Self::Remote(remote) => &mut remote.hosts,
        }
    }

    /// Fails if a node has been lost.
    pub(super) fn check(&mut self) -> anyhow::Result<()> {
        match self {
            Self::Lab(lab, _) => Ok(lab.check()?),
            Self::Remote(remote) => match remote.hosts.lost().next() {
                None => Ok(()),
                Some((node, why)) => {
                    anyhow::bail!("node `{}` is lost: {why}", remote.hosts.nodes()[node].name)
                }
            },
        }
    }

    /// Builds the command that runs longhaul with `args` on a node, in the trial's folder.
    pub(super) fn call(
        &self,
        name: &str,
        args: &[String],
        node: NodeIndex,
    ) -> anyhow::Result<Call> {
        match self {
            Self::Lab(_, namespaces) => {
                let mut command = own_program();
                command.args(args);
                place_in(&mut command, &namespaces[node])
                    .with_context(|| format!("prepare {name}"))?;
                Ok(Call::Local(command))
            }
            Self::Remote(remote) => {
                let mut all = vec!["play", "--"];
                all.extend(args.iter().map(String::as_str));
                Ok(Call::Remote((remote.reach[node])(&all), remote.mark))
            }
        }
    }

    /// Returns the file server command of each node, or `None` for a local lab.
    pub(super) fn file_servers(&self) -> Option<Vec<(Command, Option<&'static str>)>> {
        let Self::Remote(remote) = self else {
            return None;
        };
        let calls = self.calls("files")?.into_iter();
        Some(calls.map(|call| (call, remote.mark)).collect())
    }

    /// Returns, for each remote node, the command that runs the longhaul subcommand `command`
    /// there. Returns `None` for a local lab.
    pub(super) fn calls(&self, command: &str) -> Option<Vec<Command>> {
        let Self::Remote(remote) = self else {
            return None;
        };
        let reach = remote.reach.iter();
        Some(reach.map(|reach| reach(&[command])).collect())
    }
}
