//! Chooses the nodes on which `verify` measures.

use anyhow::ensure;

use super::VerifyArgs;
use longhaul_netns::find_running;
use longhaul_network::intended::IntendedNetwork;
use longhaul_testbed::port::{BackendChoices, ConnectPurpose, ConnectedTestbed, TestbedSelection};

pub(super) enum Subject {
    TemporaryLab,
    /// Nodes that are measured as they are.
    InForce(Box<ConnectedTestbed>),
}

impl VerifyArgs {
    pub(super) const fn names_running_lab(&self) -> bool {
        self.running_lab || self.require_delays || self.name.is_some()
    }

    /// Refuses the options that only a temporary lab can follow.
    pub(super) fn refuse_lab_options(&self) -> anyhow::Result<()> {
        self.line.check(false)?;
        ensure!(
            !self.is_virtual,
            "--virtual only applies to labs that `verify` starts; remove the option"
        );
        ensure!(
            self.backend.backends() == BackendChoices::default(),
            "`verify` does not change a running testbed, so it cannot choose its backend; give \
             the option to `longhaul apply`"
        );
        ensure!(
            !self.subtract_base,
            "--subtract-base needs a temporary lab, and the own latency of hosts is always \
             subtracted; remove the option"
        );
        Ok(())
    }
}

impl Subject {
    /// Connects to the nodes of `selection`, or else to the running lab if that is asked for.
    pub(super) fn connect(
        args: &VerifyArgs,
        selection: Option<&dyn TestbedSelection>,
    ) -> anyhow::Result<Self> {
        let testbed = match selection {
            Some(selection) => {
                args.hosts.require_paths()?;
                args.hosts.connect_for(selection, ConnectPurpose::Inspect)?
            }
            None if args.names_running_lab() => find_running(args.name.as_deref())?.into(),
            None => return Ok(Self::TemporaryLab),
        };
        Ok(Self::InForce(Box::new(testbed)))
    }

    /// Matches the file `source` to the nodes.
    pub(super) fn fit(
        &self,
        table: IntendedNetwork,
        source: &str,
    ) -> anyhow::Result<IntendedNetwork> {
        Ok(match self {
            Self::TemporaryLab => table.for_lab(),
            Self::InForce(testbed) => testbed.fit_with_spares(table, source)?,
        })
    }

    /// Returns the end of the verdict, which says where it was measured.
    pub(super) fn place(&self) -> String {
        match self {
            Self::TemporaryLab => "in a temporary lab".to_owned(),
            Self::InForce(testbed) => format!("on {testbed}"),
        }
    }
}
