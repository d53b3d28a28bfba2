//! The invariants on what the application's users experience.

use crate::simulation::application::Second;
use crate::simulation::cluster::Cluster;
use crate::simulation::scenario::{API, ProbePath, Sensor};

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
        self.require(
            after.ms <= 1.1 * before.ms + 1.0,
            "no round is `Kept` that made users slower",
        );
        self.require(
            after.failures <= before.failures + 0.1,
            "no round is `Kept` that made requests fail",
        );
        let has_moved_api = self.pods_of(API).any(|pod| pod.wanted_node().is_some())
            && self.status()["kept"]["api"].is_array()
            && !self.status()["anchors"].to_string().contains("api");
        let has_evidence = match self.scenario.sensor {
            Sensor::None => false,
            Sensor::Probe => self.scenario.probe_path != ProbePath::WithoutApi || !has_moved_api,
            Sensor::Mesh => true,
        };
        self.require(
            has_evidence,
            "`Kept` needs responses that depend on the moved pods",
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
