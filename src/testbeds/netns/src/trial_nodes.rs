//! A lab as the nodes of a plan's trials.

use std::io;

use super::{Lab, place_in};
use longhaul_core::topology::NodeIndex;
use longhaul_testbed::own_process::own_program;
use longhaul_testbed::port::{LaunchCommand, ProgramLauncher, TrialNodes};
use longhaul_testbed::{Testbed, TestbedError};

impl TryFrom<Lab> for TrialNodes {
    type Error = TestbedError;

    fn try_from(mut lab: Lab) -> Result<Self, TestbedError> {
        let namespaces = (0..lab.nodes().len())
            .map(|node| lab.namespaces(node))
            .collect::<Result<_, _>>()?;
        Ok(Self {
            testbed: lab.into(),
            launcher: ProgramLauncher::Local(namespaces),
        })
    }
}

/// Builds the command that runs longhaul with `args` on a node, in the trial's folder.
pub fn launch_command(
    launcher: &ProgramLauncher,
    node: NodeIndex,
    args: &[String],
) -> io::Result<LaunchCommand> {
    match launcher {
        ProgramLauncher::Local(namespaces) => {
            let mut command = own_program();
            command.args(args);
            place_in(&mut command, &namespaces[node])?;
            Ok(LaunchCommand::Local(command))
        }
        ProgramLauncher::Remote { launchers, mark } => {
            let mut all = vec!["play", "--"];
            all.extend(args.iter().map(String::as_str));
            Ok(LaunchCommand::Remote(launchers[node](&all), *mark))
        }
    }
}
