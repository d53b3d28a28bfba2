//! Runs the drivers of a plan's workload: as loads, and again for the last reads.

use std::collections::BTreeSet;

use super::TrialProcesses;
use super::running_program::RunningProgram;
use crate::programs::node_command::nodes;
use longhaul_core::topology::NodeIndex;
use longhaul_experiment::lab::lab_trial::LabTrial;
use longhaul_external_policies::workload::{COMMAND, DriverConfig};
use longhaul_netns::program::RESULTS;

impl TrialProcesses<'_> {
    /// Starts a driver on each node of the workload. With a time of this machine's monotonic clock,
    /// they run the load from then on, and otherwise they read. `excluded` nodes take no part.
    pub(super) fn start_drivers(
        &mut self,
        lab: &LabTrial,
        start_ns: Option<u64>,
        excluded: &BTreeSet<NodeIndex>,
    ) -> anyhow::Result<()> {
        let Self {
            plan, environment, ..
        } = *self;
        let Some(workload) = &plan.workload else {
            return Ok(());
        };
        let clients = environment.nodes_of(&workload.adapter);
        let servers = nodes(workload.servers.as_deref(), environment.node_names());
        let are_all_local = servers.iter().all(|server| clients.contains(server));
        for node in clients {
            let is_local = are_all_local && servers.contains(&node);
            let asked = servers
                .iter()
                .filter(|server| !excluded.contains(server) && (!is_local || **server == node));
            let config = serde_json::to_string(&DriverConfig {
                settings: workload.settings.clone(),
                node: environment.names[node].clone(),
                servers: asked
                    .map(|server| environment.names[*server].clone())
                    .collect(),
                history: environment
                    .seen_folder(node)
                    .join(RESULTS)
                    .join("history-workload.jsonl"),
                duration: start_ns.map(|_| plan.duration.as_duration()),
                seed: self.seed,
            })?;
            let offset = lab.files.clock_offset(node)?;
            self.loads.push(RunningProgram::start(
                lab,
                environment,
                &workload.adapter,
                node,
                |order| {
                    order.words.splice(
                        ..0,
                        ["/proc/self/exe".to_owned(), COMMAND.to_owned(), config],
                    );
                    order.start_ns = start_ns.map(|time| time.saturating_add_signed(offset));
                },
            )?);
        }
        Ok(())
    }
}
