//! The assignment of pods to nodes and the nodes' free capacity, with hypothetical moves applied.
//! Performs no I/O.

use std::collections::{BTreeMap, BTreeSet};

use super::resource_amounts::ResourceAmounts;
use super::scheduling_obstacle::SchedulingObstacle;
use super::snapshot::ClusterSnapshot;

/// An assignment of pods to nodes. Both are identified by their indices in the snapshot.
#[derive(Debug, Clone)]
pub(crate) struct PodAssignment<'a> {
    pub(crate) snapshot: &'a ClusterSnapshot,
    /// The node index of each pod; `None` if the pod occupies no node.
    positions: Vec<Option<usize>>,
    /// The demand of all pods on each node.
    loads: Vec<ResourceAmounts>,
    /// The pods that have required pod affinities or anti-affinities.
    pub(super) constrained: Vec<usize>,
}

impl<'a> PodAssignment<'a> {
    pub(crate) fn new(snapshot: &'a ClusterSnapshot) -> Self {
        let nodes: BTreeMap<&str, usize> = snapshot
            .nodes
            .iter()
            .map(|node| node.metadata.name.as_str())
            .zip(0..)
            .collect();
        let mut assignment = Self {
            snapshot,
            positions: Vec::with_capacity(snapshot.pods.len()),
            loads: vec![ResourceAmounts::default(); snapshot.nodes.len()],
            constrained: Vec::new(),
        };
        for (index, pod) in snapshot.pods.iter().enumerate() {
            let node = pod
                .node()
                .and_then(|name| nodes.get(name).copied())
                .filter(|_| !pod.has_finished());
            assignment.positions.push(node);
            let Some(node) = node else { continue };
            assignment.loads[node].add(&snapshot.demand(pod));
            let affinity = &pod.spec.affinity;
            if !affinity.near.required.is_empty() || !affinity.apart.required.is_empty() {
                assignment.constrained.push(index);
            }
        }
        assignment
    }

    pub(crate) fn position(&self, pod: usize) -> Option<usize> {
        self.positions[pod]
    }

    /// Returns the total demand of a node's pods for `resource`, in thousandths of the resource's
    /// unit.
    pub(crate) fn load(&self, node: usize, resource: &str) -> u64 {
        self.loads[node].get(resource)
    }

    /// Returns a node's usable amount of `resource`, in thousandths of the resource's unit. For CPU
    /// and memory, only `percent` of the capacity is usable.
    pub(crate) fn capacity(&self, node: usize, resource: &str, percent: u64) -> u64 {
        let allocatable = self.snapshot.nodes[node].status.allocatable.get(resource);
        match resource {
            // Divide first, as thousandths of a byte times `percent` could overflow.
            "cpu" | "memory" => allocatable / 100 * percent + allocatable % 100 * percent / 100,
            _ => allocatable,
        }
    }

    /// Checks that a node has room for a copy of a pod.
    pub(crate) fn check_room(
        &self,
        pod: usize,
        node: usize,
        percent: u64,
    ) -> Result<(), SchedulingObstacle> {
        let demand = self.snapshot.demand(&self.snapshot.pods[pod]);
        let lacking = demand.iter().find(|(resource, amount)| {
            *amount > 0
                && self.load(node, resource).saturating_add(*amount)
                    > self.capacity(node, resource, percent)
        });
        match lacking {
            Some((resource, _)) => Err(SchedulingObstacle::NoRoom(resource.to_owned())),
            None => Ok(()),
        }
    }

    /// Checks that a move does not lower the number of nodes or zones that a workload occupies.
    pub(crate) fn check_diversity(
        &self,
        pod: usize,
        replicas: &[usize],
        to: usize,
    ) -> Result<(), SchedulingObstacle> {
        let others: BTreeSet<usize> = replicas
            .iter()
            .filter(|replica| **replica != pod)
            .filter_map(|replica| self.position(*replica))
            .collect();
        let Some(from) = self.position(pod) else {
            return Ok(());
        };
        let nodes = &self.snapshot.nodes;
        let zones: BTreeSet<_> = others.iter().map(|node| nodes[*node].zone()).collect();
        if others.contains(&to) && !others.contains(&from) {
            return Err(SchedulingObstacle::Concentrates("nodes"));
        }
        if zones.contains(&nodes[to].zone()) && !zones.contains(&nodes[from].zone()) {
            return Err(SchedulingObstacle::Concentrates("zones"));
        }
        Ok(())
    }

    pub(crate) fn apply(&mut self, pod: usize, to: usize) {
        let demand = self.snapshot.demand(&self.snapshot.pods[pod]);
        if let Some(from) = self.positions[pod].replace(to) {
            self.loads[from].subtract(&demand);
        }
        self.loads[to].add(&demand);
    }
}
