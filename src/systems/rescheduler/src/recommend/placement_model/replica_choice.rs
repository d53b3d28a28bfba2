//! Chooses the replica of a workload that may move, and its possible nodes. Performs no I/O.

use std::collections::BTreeSet;

use longhaul_core::topology::NodeIndex;

use super::{ModelBuilder, MovablePods, NodeTrafficWeights};
use crate::cluster::SchedulingObstacle;
use crate::recommend::PodMoveBlockers;
use crate::recommend::edge_length::noise_ms;
use crate::recommend::resources::{FILL_PERCENT, is_modelled};

impl ModelBuilder<'_> {
    /// Chooses the replica whose move alone would reduce the cost most, or else the one with the
    /// highest cost. Returns its index among the replicas, and the nodes it may move to.
    pub(super) fn choose_replica(
        &self,
        workload: &str,
        hosts: &[NodeIndex],
        traffic_weights: &[NodeTrafficWeights],
        kinds: PodMoveBlockers,
    ) -> Result<(usize, Vec<NodeIndex>), String> {
        let snapshot = self.request.snapshot;
        let replicas = &self.workloads[workload];
        if let Some(why) = self.request.restrictions.pinned.get(workload) {
            return Err(why.clone());
        }
        if let Some(service) = self.node_local_callee(workload) {
            return Err(format!(
                "the workload calls the Service {service}, which is reachable only from nodes \
                 that run its pods"
            ));
        }
        let mut costs = Vec::new();
        let mut best = None;
        let mut refusal = String::new();
        let mut tried = BTreeSet::new();
        for (replica, (index, host)) in replicas.iter().zip(hosts).enumerate() {
            let pod = &snapshot.pods[*index];
            // Replicas with the same traffic and the same node are equivalent.
            if replica == 0 || traffic_weights[replica] != traffic_weights[replica - 1] {
                costs = self.costs(&traffic_weights[replica]);
                tried.clear();
            }
            if tried.contains(host) {
                continue;
            }
            let blockers = self.request.blockers(pod, replicas);
            if let Some(why) = blockers.iter().find(|why| kinds.includes(why)) {
                refusal = why.to_string();
                continue;
            }
            tried.insert(*host);
            let mut services = snapshot.services.iter().filter(|_| replicas.len() > 1);
            if let Some(service) = services.find(|service| {
                service.routes_by_topology() && service.selects(&pod.metadata.labels)
            }) {
                let name = &service.metadata.name;
                return Err(format!(
                    "the Service {name} already routes callers to nearby replicas"
                ));
            }
            let allowed = self.allowed_hosts(workload, *index, *host);
            let (mut safe_gain, mut gain) = (0.0_f64, 0.0_f64);
            for target in &allowed {
                gain = gain.max(costs[*host] - costs[*target]);
                if matches!(self.pods, MovablePods::Approaching(_))
                    && self.is_no_further(&traffic_weights[replica], *host, *target)
                {
                    safe_gain = safe_gain.max(costs[*host] - costs[*target]);
                }
            }
            let rank = (safe_gain, gain, costs[*host]);
            if best.as_ref().is_none_or(|(best, _)| rank > *best) {
                best = Some((rank, (replica, allowed)));
            }
        }
        best.map(|(_, choice)| choice).ok_or(refusal)
    }

    /// Returns `true` if `target` is as close as `host` to each node with peers.
    fn is_no_further(
        &self,
        peers: &NodeTrafficWeights,
        host: NodeIndex,
        target: NodeIndex,
    ) -> bool {
        let distances = &self.distances;
        peers.keys().all(|peer| {
            let forward = distances.delay_ms(host, *peer);
            let back = distances.delay_ms(*peer, host);
            let round_trip = distances.delay_ms(target, *peer) + distances.delay_ms(*peer, target);
            round_trip <= forward + back + noise_ms(forward, back)
        })
    }

    /// Returns a Service that a workload calls, and could not reach from every node.
    fn node_local_callee(&self, workload: &str) -> Option<&str> {
        let snapshot = self.request.snapshot;
        let mut local = snapshot
            .services
            .iter()
            .filter(|service| service.is_internally_local());
        let service = local.find(|service| {
            let nodes: BTreeSet<&str> = (self.request.traffic.assigned())
                .filter(|(from, _, _)| from.local() == Some(workload))
                .filter_map(|(_, to, _)| self.workloads.get(to.local()?))
                .flatten()
                .map(|index| &snapshot.pods[*index])
                .filter(|pod| service.selects(&pod.metadata.labels))
                .filter_map(|pod| pod.node())
                .collect();
            !nodes.is_empty() && nodes.len() < snapshot.nodes.len()
        })?;
        Some(&service.metadata.name)
    }

    /// Returns the cost of a replica on each node.
    fn costs(&self, weights: &NodeTrafficWeights) -> Vec<f64> {
        (0..self.distances.nodes.len())
            .map(|host| {
                weights
                    .iter()
                    .map(|(other, weight)| weight * self.distances.delay_ms(host, *other))
                    .sum()
            })
            .collect()
    }

    fn allowed_hosts(&self, workload: &str, pod: usize, current: NodeIndex) -> Vec<NodeIndex> {
        let constraints = self.assignment.constraints(pod);
        let snapshot = self.request.snapshot;
        let demand = snapshot.demand(&snapshot.pods[pod]);
        let needs_devices = demand.iter().any(|(name, _)| !is_modelled(name));
        (0..self.distances.nodes.len())
            .filter(|host| {
                let node = self.distances.nodes[*host];
                // Other moves may free the resources that the policy models, but not other
                // resources such as devices.
                let lacks_devices = needs_devices
                    && matches!(
                        self.assignment.check_room(pod, node, FILL_PERCENT),
                        Err(SchedulingObstacle::NoRoom(name)) if !is_modelled(&name)
                    );
                *host == current
                    || (!lacks_devices
                        && !self.request.is_barred(workload, node)
                        && self
                            .outside
                            .unknown_from(workload, self.distances.names[*host].as_str())
                            .is_none()
                        && constraints.check(&snapshot.nodes[node]).is_ok()
                        && self
                            .assignment
                            .check_diversity(pod, &self.workloads[workload], node)
                            .is_ok())
            })
            .collect()
    }
}
