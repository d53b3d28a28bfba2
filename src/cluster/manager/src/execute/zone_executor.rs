//! Moves the replicas of a Deployment into the manager's zone, with one `PodMove` each.

use anyhow::ensure;

use longhaul_consensus::migration_ledger::{MigrationStage, MigrationStep, ServiceAction};
use longhaul_kubernetes::kubectl::Kubectl;
use longhaul_rescheduler::moves::zone_migration;
use longhaul_rescheduler::probe::ResponseBaseline;

use super::MigrationExecutor;

pub(super) struct ZoneExecutor {
    pub(super) kubectl: Kubectl,
    pub(super) namespace: String,
    pub(super) name: String,
    pub(super) probe: Option<String>,
    /// The ID of a migration, and the probe responses measured before it started.
    pub(super) baseline: Option<(u64, ResponseBaseline)>,
}

impl MigrationExecutor for ZoneExecutor {
    fn run(&mut self, step: &MigrationStep) -> anyhow::Result<()> {
        let workload = &step.moved.service;
        let zone = &self.name;
        self.baseline.take_if(|(id, _)| *id != step.id);
        if step.verb() == ServiceAction::Start {
            if step.stage == MigrationStage::Start && self.baseline.is_none() {
                self.baseline = self
                    .probe
                    .as_ref()
                    .map(|url| (step.id, ResponseBaseline::measure(url)));
            }
            return Ok(zone_migration::gather(
                &self.kubectl,
                &self.namespace,
                workload,
                zone,
                step.stage == MigrationStage::Restart,
            )?);
        }
        // Each move has already evicted its old pod, so the other steps only verify.
        let replicas = zone_migration::count(&self.kubectl, &self.namespace, workload, zone)?;
        if step.verb() == ServiceAction::Stop {
            ensure!(
                replicas.inside == 0,
                "`{workload}` still has pods in {zone}"
            );
            return Ok(());
        }
        ensure!(
            replicas.inside > 0 && replicas.outside == 0 && replicas.unready == 0,
            "not all pods of `{workload}` are ready in {zone}"
        );
        match &self.probe {
            Some(url) => {
                ResponseBaseline::compare(self.baseline.as_ref().map(|(_, baseline)| baseline), url)
                    .map_err(Into::into)
            }
            None => Ok(()),
        }
    }
}
