//! Keeps the rejections and the counters of faults in step with the containers and the rules.

use std::io;

use super::Reconciler;
use crate::project_rejections::ProjectView;
use longhaul_core::log::OrLog;
use longhaul_tc::nftables::TableLifetime;
use longhaul_testbed::evidence::{PacketCounter, TrafficEvidence};
use longhaul_testbed::rejection::{RejectOutcome, RejectRequest};
use longhaul_testbed::{TestbedError, network_namespace};

/// The ID of this machine's counter. Those of containers are their init PIDs.
const MACHINE: usize = 0;

fn start_counter(id: usize) -> io::Result<PacketCounter> {
    if id == MACHINE {
        return PacketCounter::on_machine();
    }
    let network = network_namespace::open(u32::try_from(id).map_err(io::Error::other)?)?;
    network_namespace::run_in(network, || {
        PacketCounter::on_node(TableLifetime::WithSocket)
    })
}

impl Reconciler {
    pub(crate) fn evidence(&mut self) -> Option<TrafficEvidence> {
        self.job.as_ref()?;
        self.meter.collect(|_| Vec::new());
        self.count_rejections();
        Some(self.meter.evidence())
    }

    pub(crate) fn announce_step(&mut self, outage: Option<usize>) {
        self.original_delays
            .get_or_insert_with(|| self.delays.clone());
        self.outage = outage;
    }

    fn count_rejections(&mut self) {
        if self.job.is_some() {
            self.meter.switch_rejections(self.rejections.records());
        }
    }

    /// Takes note of a change of the nodes or the rules. Call it before new containers are
    /// admitted.
    pub(super) fn update_faults(&mut self) -> Result<(), TestbedError> {
        self.count_rejections();
        let Some(connections) = &self.connections else {
            return Ok(());
        };
        let project_nodes = &connections.project_nodes;
        let scope = &self.rule_state.scope(project_nodes, &connections.nodes);
        let rules = &self.rule_state.rules;
        if self.job.is_some() {
            let pids = project_nodes
                .nodes
                .iter()
                .filter_map(|resident| resident.container.pid);
            let ids = pids.map(|pid| pid as usize).chain([MACHINE]);
            self.meter.collect(|_| Vec::new());
            let rows = &connections.baseline;
            let mut faults = rules.active_faults(scope, rows);
            if let Some(delays) = &self.original_delays
                && let Some(original) = Self::baseline(delays, connections)
                    .or_log("cannot compare the timeline's step with the original delays")
            {
                faults.extend(rules.timeline_faults(scope, &original, rows, self.outage));
            }
            self.meter
                .switch(ids.zip(&scope.nodes), &faults, start_counter);
        }
        Ok(self.rejections.update(ProjectView {
            project_nodes,
            scope,
            rules,
        })?)
    }

    pub(super) fn reject(
        &mut self,
        request: &RejectRequest,
    ) -> Result<RejectOutcome, TestbedError> {
        self.count_rejections();
        let connections = self
            .connections
            .as_ref()
            .ok_or_else(|| "the project has not started yet".to_owned())?;
        let project_nodes = &connections.project_nodes;
        let scope = &self.rule_state.scope(project_nodes, &connections.nodes);
        let outcome = self.rejections.request(
            request,
            ProjectView {
                project_nodes,
                scope,
                rules: &self.rule_state.rules,
            },
        );
        self.count_rejections();
        Ok(outcome?)
    }
}
