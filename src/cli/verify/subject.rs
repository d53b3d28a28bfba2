//! Chooses the nodes on which `verify` measures, and whether it gives them the delays first.

use super::VerifyArgs;
use crate::cli::unused_inputs;
use longhaul_console::output;
use longhaul_core::message::Message;
use longhaul_netns::find_running;
use longhaul_network::intended::IntendedNetwork;
use longhaul_testbed::ErrorKind;
use longhaul_testbed::port::{BackendChoices, ConnectPurpose, ConnectedTestbed, TestbedSelection};
use longhaul_verify::lock_if_untouched;

pub(super) enum Subject {
    TemporaryLab,
    /// Nodes without delays, which get those of the file for the measurement. They are locked.
    Untouched(ConnectedTestbed),
    /// Nodes that are measured as they are.
    InForce(ConnectedTestbed),
}

impl Subject {
    /// Connects to the nodes of `selection`, or else to the running lab if that is asked for.
    pub(super) fn connect(
        args: &VerifyArgs,
        selection: Option<&dyn TestbedSelection>,
    ) -> anyhow::Result<Self> {
        let Some(selection) = selection else {
            return Self::local(args);
        };
        if args.require_delays {
            let testbed = args.hosts.connect_for(selection, ConnectPurpose::Inspect)?;
            return Ok(Self::in_force(args, testbed));
        }

        // This precedes the claim, which stops the process that maintains detached delays.
        let mut testbed = args.hosts.connect_for(selection, ConnectPurpose::Apply)?;
        if lock_if_untouched(&mut testbed)? {
            return Ok(Self::Untouched(testbed));
        }

        // An observer takes the addresses and interfaces from the delays that are in force.
        drop(testbed);
        let testbed = selection.connect(ConnectPurpose::Inspect)?;
        Ok(Self::in_force(args, testbed))
    }

    fn local(args: &VerifyArgs) -> anyhow::Result<Self> {
        if args.is_virtual || !(args.running_lab || args.require_delays) {
            return Ok(Self::TemporaryLab);
        }
        let needs_lab = args.require_delays || args.name.is_some();
        match find_running(args.name.as_deref()) {
            Ok(lab) => Ok(Self::in_force(args, lab.into())),
            Err(error) if error.kind() == ErrorKind::NoSuchLab && !needs_lab => {
                output::eprint([Message::warning(
                    "no lab is running, so this verifies the file in a temporary one",
                )]);
                Ok(Self::TemporaryLab)
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Warns of the options that matter only if the delays are applied.
    fn in_force(args: &VerifyArgs, testbed: ConnectedTestbed) -> Self {
        let has_backend = args.backend.backends() != BackendChoices::default();
        for (option, is_given) in [
            ("--backend", has_backend),
            ("--line", args.line.check(false).is_err()),
            ("--subtract-base", args.subtract_base),
        ] {
            if is_given {
                unused_inputs::warn(&format!(
                    "{option} has no effect, as {testbed} is measured as it is"
                ));
            }
        }
        Self::InForce(testbed)
    }

    /// Matches the file `source` to the nodes.
    pub(super) fn fit(
        &self,
        table: IntendedNetwork,
        source: &str,
    ) -> anyhow::Result<IntendedNetwork> {
        Ok(match self {
            Self::TemporaryLab => table.for_lab(),
            Self::Untouched(testbed) => testbed.fit(table, source)?,
            Self::InForce(testbed) => testbed.fit_with_spares(table, source)?,
        })
    }

    /// Returns the end of the verdict, which says where it was measured.
    pub(super) fn place(&self) -> String {
        match self {
            Self::TemporaryLab => "in a temporary lab".to_owned(),
            Self::Untouched(testbed) => format!("on {testbed}, delayed only for this test"),
            Self::InForce(testbed) => format!("on {testbed}"),
        }
    }
}
