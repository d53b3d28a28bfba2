//! The invariants on what the application's users experience.

use crate::simulation::application::Second;
use crate::simulation::cluster::Cluster;
use crate::simulation::scenario::Sensor;

/// The mean response time and share of failures in a window.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Experience {
    ms: f64,
    failures: f64,
}

impl Experience {
    pub(super) fn new(seconds: &[Second]) -> Self {
        let count = seconds.len() as f64;
        Self {
            ms: seconds.iter().map(|second| second.mean_ms / count).sum(),
            failures: seconds
                .iter()
                .map(|second| second.failure_share / count)
                .sum(),
        }
    }
}

impl Cluster {
    pub(super) fn check_kept(&mut self) {
        let before = self.audit.users_before;
        // No probe has seen the latest quiet slot.
        let seconds = self.application.last(self.scenario.window);
        let after = Experience::new(&seconds[..seconds.len() - 5]);
        // A safe round is kept on what can be observed. Probes never reach the database.
        let has_times = self.scenario.has_samples || self.scenario.sensor == Sensor::Mesh;
        let is_trade_off = self.status()["conditions"]
            .as_array()
            .into_iter()
            .flatten()
            .any(|condition| {
                condition["type"] == "LastRoundKept"
                    && !condition["message"]
                        .to_string()
                        .contains("no edge gets longer")
            });
        self.require(
            self.scenario.latency_query.is_some() || !is_trade_off,
            "no trade-off is `Kept` without a latency query",
        );
        let shows_failures = has_times || self.scenario.shows_defects();
        let shows_slowdown = has_times || (shows_failures && self.application.queries <= 0.0);
        self.require(
            !shows_slowdown || after.ms <= 1.1 * before.ms + 1.0,
            "no round is `Kept` that made users slower",
        );
        self.require(
            !shows_failures || after.failures <= before.failures + 0.1,
            "no round is `Kept` that made requests fail",
        );
        // The gain depends on the entry, and on the workloads beside it.
        let beside: Vec<String> = self
            .pods
            .iter()
            .filter(|pod| self.count_on(0, pod.node) > 0)
            .map(|pod| self.deployments[pod.workload].spec.name.to_owned())
            .collect();
        self.audit
            .kept
            .extend(beside.into_iter().chain(self.audit.moved.clone()));
    }
}
