//! Sets a partition and proves it.

use std::time::Instant;

use super::{ConnectedTestbed, CutState, PartitionCheck, PathCutCheck, RuleEditOutcome};
use crate::{Testbed, TestbedError};
use longhaul_network::intended::{Partition, PathOverride, RuleChange};

impl ConnectedTestbed {
    /// Adds a partition to the rules, and probes its paths. It stays set whatever the probes show.
    pub fn partition(&mut self, partition: &Partition) -> Result<PartitionCheck, TestbedError> {
        let outcome = self.change(&RuleChange::Partition(partition.clone()), &self.regions())?;
        self.prove_partition(&outcome)
    }

    /// Waits for the packets in flight across a new partition that lets the probes pass.
    pub fn await_partition(
        &mut self,
        outcome: &RuleEditOutcome,
    ) -> Result<PartitionCheck, TestbedError> {
        if outcome.nodes == self.nodes() {
            super::proof::drain(self.testbed(), &outcome.paths, Instant::now())?;
        }
        let paths = outcome.paths.iter().map(|path| PathCutCheck {
            from: outcome.nodes[path.from].name.to_string(),
            to: outcome.nodes[path.to].name.to_string(),
            state: CutState::NotProbed("probes use ICMP, which stays open".to_owned()),
        });
        Ok(PartitionCheck {
            paths: paths.collect(),
            leaks: outcome.leaks.clone(),
            notes: outcome
                .notes
                .iter()
                .chain(&outcome.backend_note)
                .cloned()
                .collect(),
        })
    }

    /// Probes the paths that a new partition has cut.
    pub fn prove_partition(
        &mut self,
        outcome: &RuleEditOutcome,
    ) -> Result<PartitionCheck, TestbedError> {
        if outcome.nodes == self.nodes()
            && let Ok(proof) = prove(self.testbed(), outcome)
        {
            return Ok(proof);
        }
        // Members may have started or stopped since this connection was made.
        prove(&mut *self.connector()()?, outcome)
    }
}

fn prove(
    testbed: &mut dyn Testbed,
    outcome: &RuleEditOutcome,
) -> Result<PartitionCheck, TestbedError> {
    let mut paths = Vec::new();
    let mut pending = outcome.pending.clone();
    for path in &outcome.paths {
        let ends = [path.from, path.to].map(|node| &outcome.nodes[node].name);
        match ends.map(|end| testbed.nodes().iter().position(|node| node.name == *end)) {
            [Some(from), Some(to)] => paths.push(PathOverride {
                from,
                to,
                ..path.clone()
            }),
            _ => pending.push(ends.map(Clone::clone)),
        }
    }
    let mut check = super::proof::prove_cut(testbed, &paths, outcome.end)?;
    check.leaks.clone_from(&outcome.leaks);
    check
        .notes
        .extend(outcome.notes.iter().chain(&outcome.backend_note).cloned());
    check
        .paths
        .extend(pending.into_iter().map(|[from, to]| PathCutCheck {
            from: from.to_string(),
            to: to.to_string(),
            state: CutState::NotProbed("one of the two nodes is stopped or unreachable".to_owned()),
        }));
    Ok(check)
}
