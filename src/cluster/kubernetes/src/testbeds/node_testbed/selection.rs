//! Connects to the selected nodes of a cluster, and declares or clears their delays.

use std::io::Write;
use std::time::{Duration, SystemTime};

use super::super::delay_objects::{name_of, renew, write_one};
use super::super::node_delays_client::row_specs;
use super::super::target_ports::{all_port_mappings, missed_services};
use super::super::{agent_protocol, pod_cleanup, pod_delays_objects};
use super::{NodeSelection, hosts, without_testbed};
use crate::kubectl::{RejectionReason, TESTBED as SET, default_if};
use crate::{DELAYS_KIND, DELAYS_PLURAL, TESTBED, cron_job};
use longhaul_core::message::{Message, results};
use longhaul_core::topology::NodeName;
use longhaul_network::intended::{IntendedNetwork, LookupNode, Regions};
use longhaul_testbed::TestbedError;
use longhaul_testbed::port::{
    CleanupReport, ClusterSelection, ConnectPurpose, ConnectedTestbed, DelayDeclaration,
    DelayExpiry, OperationReport, TestbedSelection, TrialNodes, UnresolvedDelays,
};
use serde_json::Value;

impl TestbedSelection for NodeSelection {
    fn connect(&self, purpose: ConnectPurpose) -> Result<ConnectedTestbed, TestbedError> {
        let mut nodes = self.nodes(purpose)?;
        let mut warning = None;
        if purpose.replaces_network() {
            warning = self.complete_networks(&mut nodes)?;
        }

        let mut testbed = self.connect_nodes(nodes)?;
        testbed.warnings.extend(warning.map(Message::warning));
        Ok(testbed)
    }

    fn connect_for_trials(
        &self,
        names: &[NodeName],
        regions: &Regions,
    ) -> Result<TrialNodes, TestbedError> {
        let nodes = self.nodes(ConnectPurpose::Inspect)?;
        self.objects_of(&nodes).ensure_none()?;
        super::super::trial_nodes::connect(&self.kubectl, hosts(&nodes)?, names, regions)
    }

    fn clear(&self) -> Result<OperationReport, TestbedError> {
        let mut report = match self.delete_objects()? {
            (deleted, None) => OperationReport::success(without_testbed(deleted)),
            (deleted, Some(nodes)) => {
                let testbed = self.connect_nodes(nodes.clone());
                let cleared = agent_protocol::clear(testbed, || self.sweep_agents(&nodes, false))?;
                match deleted {
                    0 => cleared,
                    _ => OperationReport::success(format!(
                        "cleared testbed `{TESTBED}`: deleted the {DELAYS_KIND} objects of \
                         {deleted} nodes"
                    )),
                }
            }
        };
        let mut remaining = pod_delays_objects::describe_active(&self.kubectl)?;
        remaining.extend(cron_job::activity(
            &self.kubectl,
            &self.kubectl.command_line(),
        ));
        report.is_success = remaining.is_empty();
        report.lines.extend(results(remaining));
        Ok(report)
    }

    fn sweep(&self, dry_run: bool) -> Result<Option<CleanupReport>, TestbedError> {
        let report = || self.sweep_nodes(dry_run);
        if self.is_whole() {
            return pod_cleanup::suspend_before(&self.kubectl, dry_run, report).map(Some);
        }
        report().map(Some)
    }

    fn members(&self) -> Result<Option<Vec<LookupNode>>, TestbedError> {
        Ok(None)
    }

    fn kept_without_nodes(&self) -> Result<Option<OperationReport>, TestbedError> {
        // A missing testbed is an error if something asks for one.
        let is_absent = self
            .kubectl
            .pods_of_set(SET)
            .is_ok_and(|agents| agents.is_empty())
            && !self.kubectl.is_new_testbed()
            && default_if(RejectionReason::Forbidden, self.kubectl.delays())?.is_empty();
        if !is_absent {
            return Ok(None);
        }
        crate::testbeds::without_testbed::status(&self.kubectl)
    }

    fn cluster(&mut self) -> Option<&mut dyn ClusterSelection> {
        Some(self)
    }
}

impl ClusterSelection for NodeSelection {
    fn match_file(
        &mut self,
        in_file: &[NodeName],
        source: &str,
        purpose: ConnectPurpose,
    ) -> Result<Vec<Message>, TestbedError> {
        let assignment = self.assign_rows(in_file, &self.members(purpose)?, purpose)?;
        let notes = assignment.notes(source);
        (self.rows, self.left_out) = (assignment.rows, assignment.left_out);
        Ok(notes)
    }

    fn renew(&self, stay: Duration) -> Result<usize, TestbedError> {
        agent_protocol::check(&self.kubectl, SET, |_| true)?;
        let nodes = self.matching()?;
        let mut objects = self.objects_of(&[]).stored()?;
        objects.retain(|object| nodes.iter().any(|it| it.metadata.name == name_of(object)));
        let write = |object: &Value| write_one(&self.kubectl, DELAYS_PLURAL, object);
        renew(&objects, stay, SystemTime::now(), write)
    }

    fn missed_traffic(&self, table: &IntendedNetwork) -> Vec<String> {
        missed_services(table, || all_port_mappings(&self.kubectl))
    }

    fn objects(
        &self,
        delays: &UnresolvedDelays,
        expiry: DelayExpiry,
    ) -> Result<Value, TestbedError> {
        let mut nodes = self.nodes(ConnectPurpose::Apply)?;
        if let Some(warning) = self.complete_networks(&mut nodes)? {
            // A closed standard error is not a reason to fail.
            let _ = writeln!(longhaul_core::terminal::errors(), "warning: {warning}");
        }
        let testbed = self.connect_nodes(nodes.clone())?;
        let intended = testbed.fit(delays.table.clone(), &delays.place)?;
        let rows = intended
            .to_rows(testbed.nodes())
            .into_iter()
            .zip(delays.backends.choices(&testbed.scope(), &intended)?);
        let specs = row_specs(testbed.nodes(), rows);
        Ok(self.objects_of(&nodes).list(specs, expiry))
    }

    fn activity(&self) -> Vec<String> {
        pod_cleanup::activity(&self.kubectl)
    }

    fn declaration(&self) -> Option<&dyn DelayDeclaration> {
        None
    }
}
