//! Trials: one per sweep point, topology, repetition and strategy.

use std::collections::{BTreeMap, BTreeSet};

use super::CampaignMetadata;
use super::resolved_plan::Plan;
use crate::kind_traits::{SweepPoint, Trial};
use crate::plan::TrialId;
use longhaul_sim::RandomStreams;

impl Plan {
    /// Counts `trials` without the copies at a sweep point that repeats the plan as written.
    pub fn count_distinct(&self, trials: &[Trial]) -> usize {
        let metadata = CampaignMetadata::new(self, &BTreeMap::new());
        let ids = trials.iter().map(|trial| metadata.original(trial.id));
        ids.collect::<BTreeSet<_>>().len()
    }

    /// Returns all trials. The strategies of a repetition are adjacent, so that an interrupted run
    /// still has comparable results.
    pub fn trials(&self) -> impl Iterator<Item = Trial<'_>> {
        trials(&self.points, self.seed, self.repetitions, self.draws.redraw)
    }
}

pub(crate) fn trials(
    points: &[SweepPoint],
    seed: u64,
    repetitions: u32,
    redraws: bool,
) -> impl Iterator<Item = Trial<'_>> {
    let root = RandomStreams::new(seed);
    points
        .iter()
        .enumerate()
        .flat_map(|(number, point)| {
            point
                .topologies
                .iter()
                .enumerate()
                .map(move |(index, topology)| (number, point, index, topology))
        })
        .flat_map(move |index| (0..repetitions).map(move |repetition| (index, repetition)))
        .flat_map(move |((number, point, index, topology), repetition)| {
            let fixed = root.below("topology", index as u64);
            let streams = fixed.below("repetition", u64::from(repetition));
            let layout = if redraws {
                Trial::own_layout(streams)
            } else {
                fixed
            };
            point
                .strategies
                .iter()
                .enumerate()
                .map(move |(strategy_number, strategy)| Trial {
                    id: TrialId {
                        point: number,
                        topology: index,
                        repetition,
                        strategy: strategy_number,
                    },
                    point,
                    topology,
                    strategy,
                    streams,
                    layout,
                })
        })
}
