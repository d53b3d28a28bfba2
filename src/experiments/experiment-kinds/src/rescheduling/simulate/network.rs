//! The network on which the calls of a simulated application travel.

use std::collections::BTreeSet;

use longhaul_core::topology::NodeIndex;
use longhaul_core::units::Probability;
use longhaul_experiment::kind_traits::Trial;
use longhaul_shaping::{Impairment, LossModel};
use longhaul_sim::{JitterAndLoss, PathRates, SimulatedNetwork};

use crate::rescheduling::ReschedulingScenario;

/// Finds messages of several packets on paths that lose some of them.
#[derive(Debug, Default)]
pub(super) struct LossyPaths {
    paths: BTreeSet<(NodeIndex, NodeIndex)>,
    has_large_message: bool,
}

impl LossyPaths {
    pub(super) fn set(&mut self, path: (NodeIndex, NodeIndex), impairment: &Impairment) {
        let is_all_or_nothing = match impairment.loss {
            LossModel::None => true,
            LossModel::Random(share) => {
                [Probability::ZERO, Probability::ONE].contains(&share.probability)
            }
            _ => false,
        };
        if is_all_or_nothing {
            self.paths.remove(&path);
        } else {
            self.paths.insert(path);
        }
    }

    pub(super) fn note_message(&mut self, path: (NodeIndex, NodeIndex), bytes: u32) {
        self.has_large_message |=
            u64::from(bytes) > PathRates::SEGMENT_BYTES && self.paths.contains(&path);
    }

    pub(super) fn caveat(&self) -> Option<String> {
        let text = "loss is drawn once per message, but real messages of several packets are hit \
                    more often; use `testbed: virtual` for loss per packet";
        self.has_large_message.then(|| text.to_owned())
    }
}

pub(super) fn network(
    plan: &ReschedulingScenario,
    trial: &Trial,
) -> (SimulatedNetwork, PathRates, LossyPaths) {
    let matrix = &trial.topology.matrix;
    let network = SimulatedNetwork::new(matrix, plan.local_rtt);
    let mut rates = PathRates::default();
    let mut loss = LossyPaths::default();
    let Some(intended) = &trial.topology.impaired else {
        return (network, rates, loss);
    };
    let path = |from, to| intended.impairment(from, to);
    for (from, to) in matrix.paths() {
        rates.set((from, to), &path(from, to));
        loss.set((from, to), &path(from, to));
    }
    (
        network.disturbed(JitterAndLoss::new(matrix.len(), path, trial.streams)),
        rates,
        loss,
    )
}
