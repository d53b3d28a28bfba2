//! Keeps the counters of faults in step with the containers and the rules.

use std::io;
use std::time::{Duration, Instant};

use super::Reconciler;
use longhaul_core::log::OrLog;
use longhaul_tc::nftables::TableLifetime;
use longhaul_testbed::evidence::{PacketCounter, TrafficEvidence};
use longhaul_testbed::{Testbed, network_namespace};

/// The ID of this machine's counter. Those of containers are their init PIDs.
const MACHINE: usize = 0;

/// Interval at which the effects of rejections are read, as they vanish with their server.
const TALLY_INTERVAL: Duration = Duration::from_millis(250);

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
    pub(crate) fn evidence(&mut self, testbed: &mut dyn Testbed) -> Option<TrafficEvidence> {
        self.job.as_ref()?;
        self.meter.collect(|_| Vec::new());
        if self.next_tally.is_some() {
            self.count_rejections(testbed);
        }
        Some(self.meter.evidence())
    }

    pub(crate) fn announce_step(&mut self, outage: Option<usize>) {
        self.original_delays
            .get_or_insert_with(|| self.delays.clone());
        self.outage = outage;
    }

    pub(crate) fn allow_idle(&mut self, first: usize) {
        self.meter.allow_idle(first);
    }

    pub(super) fn follow_rejections(&mut self, testbed: &mut dyn Testbed) {
        if self.next_tally.is_some_and(|due| due <= Instant::now()) {
            self.count_rejections(testbed);
        }
    }

    pub(super) fn count_rejections(&mut self, testbed: &mut dyn Testbed) {
        let (Some(_), Some(connections)) = (&self.job, &self.connections) else {
            return;
        };
        let is_rejecting = self.rule_state.rules.has_rejections();
        self.next_tally = is_rejecting.then(|| Instant::now() + TALLY_INTERVAL);

        let statuses = testbed
            .statuses()
            .or_log("cannot count the rejected connections");
        let nodes = &connections.project_nodes.nodes;
        for (node, status) in nodes.iter().zip(statuses.unwrap_or_default()) {
            if let (Some(pid), Ok(status)) = (node.container.pid, status) {
                self.meter
                    .count_rejections(pid as usize, &status.rejections);
            }
        }
    }

    /// Takes note of a change of the nodes or the rules. Call it before new containers are
    /// admitted.
    pub(super) fn update_faults(&mut self) {
        let (Some(_), Some(connections)) = (&self.job, &self.connections) else {
            return;
        };
        let project_nodes = &connections.project_nodes;
        let scope = &self.rule_state.scope(project_nodes, &connections.nodes);
        let rules = &self.rule_state.rules;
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
            .switch(ids.zip(&scope.nodes), rows, &faults, start_counter);
    }
}
