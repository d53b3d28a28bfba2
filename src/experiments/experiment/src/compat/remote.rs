//! Remote nodes that the caller has connected to.

use std::process::Command;
use std::sync::Arc;

use longhaul_agent_client::HostTestbed;
use longhaul_matrix::DelayMatrix;
use longhaul_testbed::port::{
    ConnectedTestbed, FixedNodesAdapter, ProgramLauncher, TestbedIdentity, TrialNodes,
};

use crate::lab;

/// A function that builds the command to run longhaul on a remote host. Its arguments select the
/// `play`, `files` or `programs` subcommand.
pub type Reach = Box<dyn Fn(&[&str]) -> Command + Send>;

/// Remote hosts, each with a function that builds commands to run on it.
pub struct RemoteNodes {
    pub hosts: HostTestbed,
    pub reach: Vec<Reach>,
    /// Marker line that separates any login shell output from the program's own output.
    pub mark: Option<&'static str>,
}

/// A function that starts remote hosts for a topology.
pub type BringUp = Box<dyn Fn(&DelayMatrix) -> anyhow::Result<RemoteNodes> + Send + Sync>;

pub(super) fn to_engine(bring_up: BringUp) -> lab::RemoteConnector {
    Box::new(move |matrix| {
        let RemoteNodes { hosts, reach, mark } = bring_up(matrix)?;
        let identity = TestbedIdentity {
            kind: "testbed",
            name: "hosts".to_owned(),
            option: "--hosts …",
            noun: "host",
        };
        let connector = Arc::new(|| {
            Err("the connection to these hosts can be used only once"
                .to_owned()
                .into())
        });
        Ok(TrialNodes {
            testbed: ConnectedTestbed::new(
                identity,
                Box::new(hosts),
                connector,
                Box::new(FixedNodesAdapter::default()),
            ),
            launcher: ProgramLauncher::Remote {
                launchers: reach,
                mark,
            },
        })
    })
}
