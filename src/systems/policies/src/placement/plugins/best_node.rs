//! Finds the best node for a service exactly by scoring every node, since a node's score does not
//! depend on the others. This is the baseline for the search plug-ins, which can only beat it by
//! placing a whole group at once.

use crate::placement::problem::ServiceIndex;
use crate::placement::sequential_scheduling::{Cluster, Scorer};
use crate::placement::{Policy, Setting, TimeUp};
use longhaul_core::topology::NodeIndex;

use super::group_evaluator::greedy;
use super::objectives::Objectives;
use super::parameters::{BENEFIT, with_shared};
use super::placer::placer;
use super::score_conversion::marks;
use super::{GroupPlan, GroupScheduler, Plugin};

pub(in crate::placement) const PLUGIN: Plugin = Plugin {
    policy: Policy {
        name: "argmax",
        what: "scores every node on CPU use, memory use and delay to the service's group, and \
            picks the best",
        parameters: &with_shared::<10>(BENEFIT, &[]),
        build: |setting| placer(&PLUGIN, setting),
    },
    scorer: |setting| Box::new(BestNodeScorer::new(&setting)),
    group: |setting| Box::new(BestNodeScorer::new(&setting)),
};

/// A scorer that computes the weighted usage and latency score of every node.
#[derive(Debug)]
struct BestNodeScorer(Objectives);

impl BestNodeScorer {
    fn new(setting: &Setting) -> Self {
        Self(Objectives::new(&setting.parameters))
    }
}

impl Scorer for BestNodeScorer {
    fn scores(
        &mut self,
        cluster: &Cluster<'_>,
        service: ServiceIndex,
        nodes: &[NodeIndex],
    ) -> Vec<f64> {
        let values = self.0.scoring(cluster, service).values(nodes);
        marks(&values, self.0.rounded)
    }
}

impl GroupScheduler for BestNodeScorer {
    fn plan(&mut self, cluster: &Cluster<'_>, pods: &[ServiceIndex], _: TimeUp<'_>) -> GroupPlan {
        GroupPlan::new(greedy(&self.0, cluster, pods), pods.len() as u64)
    }
}
