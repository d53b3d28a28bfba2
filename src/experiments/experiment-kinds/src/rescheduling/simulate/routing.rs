//! Chooses the instance that receives a call.

use longhaul_core::topology::NodeIndex;

use super::SimulatedApplication;
use crate::rescheduling::migration::ServiceInstanceId;
use crate::rescheduling::service_layout::Routing;

impl SimulatedApplication<'_> {
    /// Returns the instance of `service` for a call from the node `from`. Instances that the
    /// routing does not tell apart take turns, starting with the newest.
    pub(super) fn route(&mut self, service: usize, from: NodeIndex) -> ServiceInstanceId {
        let turn = self.turns[service];
        self.turns[service] += 1;

        let mut open = (0..self.instances.len()).rev().filter(|index| {
            self.instances[*index].service == service && self.instances[*index].is_open
        });
        let chosen = match self.plan.layout.routing {
            Routing::InTurn => open.nth(turn % self.plan.layout.replica_count(service)),
            Routing::Nearest => {
                let distance = |index: &usize| {
                    let node = self.instances[*index].node;
                    let is_reachable =
                        self.network.connects(from, node) && self.network.connects(node, from);
                    (
                        !is_reachable,
                        node != from,
                        self.network.round_trip(from, node),
                    )
                };
                let least = open.clone().map(|index| distance(&index)).min();
                let nearest: Vec<_> = open
                    .filter(|index| Some(distance(index)) == least)
                    .collect();
                turn.checked_rem(nearest.len())
                    .map(|position| nearest[position])
            }
        };
        // A migration closes an instance only after another is open.
        chosen.unwrap_or(service)
    }
}
