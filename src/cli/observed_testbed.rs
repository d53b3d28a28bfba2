//! The options that select the paths of `measure` and `watch`.

use clap::Args;

use super::testbed_selection::TestbedSelectionArgs;
use longhaul_testbed::port::ConnectedTestbed;

#[derive(Debug, Clone, Args)]
pub(super) struct ObservedTestbedArgs {
    /// Ping these hosts from this machine, or time a TCP handshake with HOST:PORT; needs no root
    #[arg(long, value_name = "HOSTS", conflicts_with_all = ["name", "remote", "kube", "context", "kubeconfig", "selector", "pods", "push", "limit", "interface", "project", "host_region", "tolerance"])]
    targets: Option<String>,
    #[command(flatten)]
    pub(super) testbed: TestbedSelectionArgs,
}

impl ObservedTestbedArgs {
    pub(super) fn connect(&self) -> anyhow::Result<ConnectedTestbed> {
        match &self.targets {
            Some(list) => Ok(longhaul_hosts::connect_targets(list)?),
            None => self.testbed.connect(),
        }
    }
}
