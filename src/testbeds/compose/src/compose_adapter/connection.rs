//! Connects to the containers of a Compose project, and clears them.

use super::ComposeSelector;
use crate::compose;
use crate::control::Client;
use crate::project_nodes::ProjectNodes;
use longhaul_agent_client::delay_record::DelayRecord;
use longhaul_agent_client::{RemoteShell, sweep_hosts};
use longhaul_core::message::Message;
use longhaul_network::intended::LookupNode;
use longhaul_testbed::port::{
    CleanupReport, ConnectPurpose, ConnectedTestbed, OperationReport, TestbedSelection,
};
use longhaul_testbed::{ErrorKind, TestbedError};

impl TestbedSelection for ComposeSelector {
    fn members(&self) -> Result<Option<Vec<LookupNode>>, TestbedError> {
        let project_nodes = self.find_nodes(ConnectPurpose::Apply)?;
        // Check this before reading the file, because the members determine whether the file may be
        // a table of regions.
        if project_nodes.nodes.is_empty() {
            project_nodes.check()?;
            return Err(self.no_nodes());
        }
        let nodes = project_nodes.nodes();
        Ok(nodes
            .iter()
            .any(|node| node.region.is_some())
            .then_some(nodes))
    }

    fn connect(&self, purpose: ConnectPurpose) -> Result<ConnectedTestbed, TestbedError> {
        if purpose == ConnectPurpose::Change
            && let Some(holder) = Client::connect(&self.name)
        {
            return holder.into_target(self);
        }
        let project_nodes = self.find_nodes(purpose)?;
        if purpose == ConnectPurpose::Apply {
            project_nodes.check()?;
        }
        if purpose.replaces_network()
            && let [only] = project_nodes.nodes().as_slice()
            && !project_nodes.nodes.is_empty()
        {
            let message = format!(
                "only service `{}` is running; delays need at least two services",
                only.name
            );
            return Err(TestbedError::new(ErrorKind::NoNodes, message));
        }
        if project_nodes.nodes.is_empty() {
            return Err(self.no_nodes());
        }
        self.target(project_nodes)
    }

    fn connect_to_holder(&self) -> Result<Option<ConnectedTestbed>, TestbedError> {
        Client::connect(&self.name)
            .filter(Client::has_own_state)
            .map(|holder| holder.into_target(self))
            .transpose()
    }

    fn kept_without_nodes(&self) -> Result<Option<OperationReport>, TestbedError> {
        let Some(record) = DelayRecord::read(&self.name) else {
            return Ok(None);
        };
        if compose::has_nodes(&self.name)? {
            return Ok(None);
        }
        let line = format!(
            "no container of compose project `{}` is running; its delays are kept until {}, or \
             until `longhaul clear --compose …`",
            self.name,
            humantime::format_rfc3339_seconds(record.until)
        );
        Ok(Some(OperationReport {
            lines: vec![Message::result(line)],
            is_success: false,
        }))
    }

    fn clear(&self) -> Result<OperationReport, TestbedError> {
        let had_holders = self.stop_holders()?;
        match self.connect(ConnectPurpose::Inspect) {
            Ok(mut testbed) => testbed.clear(),
            Err(error) if error.kind() != ErrorKind::NoNodes => {
                Err(error.with_advice("`longhaul panic --compose …` removes the delays anyway"))
            }
            Err(_) if had_holders => Ok(OperationReport::success(self.cleared_without_nodes())),
            Err(error) => Err(error),
        }
    }

    fn sweep(&self, dry_run: bool) -> Result<Option<CleanupReport>, TestbedError> {
        let had_holders = !dry_run && self.stop_holders()?;
        let project_nodes = ProjectNodes {
            machine: None,
            ..self.find_nodes(ConnectPurpose::Inspect)?
        };
        if !project_nodes.nodes.is_empty() {
            return sweep_hosts(
                &project_nodes.inventory(&self.name)?,
                &RemoteShell::Here,
                false,
                dry_run,
            )
            .map(Some);
        }
        if !had_holders {
            return Err(self.no_nodes());
        }
        Ok(Some(CleanupReport {
            removed: vec![self.cleared_without_nodes()],
            ..CleanupReport::default()
        }))
    }
}
