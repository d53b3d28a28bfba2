//! The invariants on changes of the delays.

use serde_json::Value;

use crate::simulation::cluster::Cluster;
use crate::simulation::network::Network;
use crate::simulation::objects::text;

impl Cluster {
    /// Returns `true` if the delays have changed since the last round started.
    pub(super) fn has_new_delays(&self) -> bool {
        self.network.last_change() >= Some(self.audit.round_started)
    }

    pub(super) fn check_delays_of_round(&mut self) {
        self.audit.round_started = self.now;
        let Some(change) = self.network.last_change() else {
            return;
        };

        self.record("round after a change", "");
        self.require(
            change < Network::measured_at(self.now),
            "a round is chosen by the delays in force",
        );
        self.require(
            self.now - change >= self.scenario.window.min(60),
            "a baseline lies after the last change",
        );
    }

    /// Checks a move that the controller requests.
    pub(super) fn check_delays_of_move(&mut self, spec: &Value) {
        self.require(
            !self.has_new_delays(),
            "no move starts that was chosen by other delays",
        );

        // Each workload talks only to the entry. Disturbances may have placed that anywhere.
        let fronts: Vec<_> = self.pods_of(0).filter_map(|pod| pod.node).collect();
        let is_longer = fronts.iter().all(|front| {
            let [from, to] = ["from", "to"].map(|end| text(&spec[end]));
            self.network.round_trip_ms(front, to) > self.network.round_trip_ms(front, from)
        });
        let has_other_reason = self.application.queries > 0.0
            || self.audit.last_disturbance >= self.audit.round_started;
        self.require(
            !is_longer || has_other_reason,
            "no move lengthens the users' requests",
        );
    }

    pub(super) fn check_delays_of_verdict(&mut self) {
        self.require(
            !self.has_new_delays(),
            "no round is `Kept` across a change of the delays",
        );
    }
}
