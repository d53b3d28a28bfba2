//! The gain from which restarting pods is worthwhile, for `place` and the controller alike.

use super::{CostObjective, RangeEstimate, Recommendation, RecommendedMove, UnmovedWorkload};
use crate::cluster::ClusterSnapshot;

/// The share of the cost that moves must save, unless a `Rescheduler` sets another.
pub const DEFAULT_LEAST_GAIN: f64 = 0.1;
/// The time that they must also save per request, if the cost is a time.
pub const MIN_GAIN_MS: f64 = 1.0;

/// Moves that are not recommended, as they gain too little.
#[derive(Debug, Clone)]
pub struct SmallGain {
    pub moves: Vec<RecommendedMove>,
    pub gain: RangeEstimate,
}

/// Returns `true` if a fall of the cost from `before` to `after` is worth a restart.
pub(crate) fn is_enough(
    before: f64,
    after: f64,
    objective: CostObjective,
    least_gain: f64,
) -> bool {
    let gain = before - after;
    let is_tiny = objective == CostObjective::Calls && gain < MIN_GAIN_MS;
    gain > 0.0 && !is_tiny && gain >= least_gain * before
}

impl Recommendation {
    /// Returns `true` if there are moves, and they save at least `least_gain` of the cost.
    pub fn is_worthwhile(&self, objective: CostObjective, least_gain: f64) -> bool {
        !self.moves.is_empty() && is_enough(self.before, self.after, objective, least_gain)
    }

    /// Removes the moves and the trade-off that gain less than the default. Returns those moves.
    pub fn withdraw_small_gain(
        &mut self,
        objective: CostObjective,
        snapshot: &ClusterSnapshot,
    ) -> Option<SmallGain> {
        (self.trade_off).take_if(|other| !other.is_worthwhile(objective, DEFAULT_LEAST_GAIN));
        if self.moves.is_empty() || self.is_worthwhile(objective, DEFAULT_LEAST_GAIN) {
            return None;
        }

        let small = SmallGain {
            moves: std::mem::take(&mut self.moves),
            gain: std::mem::replace(&mut self.gain, RangeEstimate::exact(0.0)),
        };
        self.after = self.before;
        self.details.clear();
        self.lengthened.clear();

        for (workload, replicas) in snapshot.workloads() {
            if small.moves.iter().any(|step| step.workload == workload) {
                let nodes = replicas.iter().filter_map(|pod| snapshot.pods[*pod].node());
                self.unmoved.retain(|stay| stay.workload != workload);
                self.unmoved.push(UnmovedWorkload {
                    nodes: nodes.map(str::to_owned).collect(),
                    workload,
                    why: "moving it gains too little".to_owned(),
                });
            }
        }
        self.unmoved.sort_by(|a, b| a.workload.cmp(&b.workload));
        Some(small)
    }
}
