//! Adapts plug-ins to placers that schedule single services or whole groups.

use std::collections::BTreeMap;

use crate::placement::anew;
use crate::placement::kubernetes_scorer::ties;
use crate::placement::problem::ServiceIndex;
use crate::placement::sequential_scheduling::{Cluster, OneByOne};
use crate::placement::{Placed, Placer, Problem, Setting, TimeUp};

use super::parameters::MODE;
use super::{GroupPlan, GroupScheduler, Plugin};

/// Builds the placer that the `mode` parameter selects.
pub(super) fn placer(plugin: &Plugin, setting: Setting) -> Box<dyn Placer> {
    let parameters = setting.parameters.clone();
    if parameters.choice(MODE.name) == "group" {
        return anew::following(&parameters, |anew| GroupPlacer {
            scheduler: (plugin.group)(setting),
            anew,
        });
    }
    // Tie-breaking uses its own random stream, so that it does not affect the search's draws.
    let mut tie_rng = setting.stream.clone();
    tie_rng.set_stream(tie_rng.get_stream().wrapping_add(1));
    let ties = ties(Setting {
        parameters: parameters.clone(),
        stream: tie_rng,
    });
    anew::following(&parameters, |anew| OneByOne {
        scorer: (plugin.scorer)(setting),
        anew,
        ties,
    })
}

/// A placer that schedules whole groups, in order of their first service.
struct GroupPlacer {
    scheduler: Box<dyn GroupScheduler>,
    anew: bool,
}

impl Placer for GroupPlacer {
    fn place(&mut self, problem: &Problem, time_up: TimeUp<'_>) -> Placed {
        let mut cluster = if self.anew {
            Cluster::empty(problem)
        } else {
            Cluster::running(problem)
        };
        let mut tried = 0;
        let mut fallbacks = 0;
        for pods in pending(&cluster) {
            let done = schedule_group(&mut cluster, &pods, self.scheduler.as_mut(), time_up);
            tried += done.tried;
            fallbacks += done.makeshift;
        }
        Placed {
            makeshift: fallbacks,
            ..Placed::new(cluster.placement(), tried)
        }
    }
}

/// Returns the unplaced services by group, in order of each group's first service.
pub fn pending(cluster: &Cluster<'_>) -> Vec<Vec<ServiceIndex>> {
    let services = cluster.problem().services();
    let mut groups: Vec<Vec<ServiceIndex>> = Vec::new();
    let mut indices: BTreeMap<u32, usize> = BTreeMap::new();
    for service in (0..services.len()).filter(|service| cluster.node(*service).is_none()) {
        let index = *indices
            .entry(services[service].group)
            .or_insert(groups.len());
        if index == groups.len() {
            groups.push(Vec::new());
        }
        groups[index].push(service);
    }
    groups
}

/// Places the services of one group and returns the plan. Services that fit nowhere go where they
/// cause the least overload.
pub fn schedule_group(
    cluster: &mut Cluster<'_>,
    pods: &[ServiceIndex],
    scheduler: &mut dyn GroupScheduler,
    time_up: TimeUp<'_>,
) -> GroupPlan {
    let plan = scheduler.plan(cluster, pods, time_up);
    for (pod, node) in pods.iter().zip(&plan.nodes) {
        if let Some(node) = node {
            cluster.put(*pod, *node);
        }
    }
    for (pod, node) in pods.iter().zip(&plan.nodes) {
        if node.is_none() {
            let node = cluster.least_bad(*pod);
            cluster.put(*pod, node);
        }
    }
    plan
}
