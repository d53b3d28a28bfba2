//! Tracks where workloads run, and which placements the webhook preserves. Performs no I/O.
//!
//! A lasting doubt about a kept placement ends its steering, so that recreating a pod remains a
//! cure. At worst a later round has to repeat a move.

use std::time::Duration;

use super::custom_resource::{MoveRound, Status};
use crate::cluster::{ClusterSnapshot, MoveBlocker};
use crate::time::Timestamp;
use crate::verdict::{Evidence, MeasurementWindow, ResponseStats, RollbackThresholds, judge};

/// The age at which an unready pod no longer counts as starting.
const START_TIME: Duration = Duration::from_secs(60);

impl Status {
    /// Records the nodes of the Deployments that are in a steady state, and forgets the kept
    /// placements that no longer apply.
    pub(super) fn record_placement(&mut self, snapshot: &ClusterSnapshot, now: Timestamp) {
        for placement in [&mut self.placement, &mut self.kept] {
            placement.retain(|name, _| snapshot.deployment(name).is_some());
        }
        for (name, replicas) in snapshot.workloads() {
            let Some(deployment) = snapshot.deployment(&name) else {
                continue;
            };
            let pods = replicas.iter().map(|index| &snapshot.pods[*index]);
            let is_failing = pods.clone().any(|pod| {
                !pod.is_ready() && pod.metadata.creation_timestamp < Some(now - START_TIME)
            });
            let is_marked = self.kept.contains_key(&name)
                && !self.anchors.contains(&name)
                && matches!(
                    snapshot.check_movable(&snapshot.pods[replicas[0]], &replicas),
                    Err(MoveBlocker::Marked(_))
                );
            if is_failing || is_marked {
                self.kept.remove(&name);
            }
            if snapshot.check_settled(deployment, &replicas).is_ok() {
                let mut nodes: Vec<String> = pods
                    .filter_map(|pod| Some(pod.node()?.to_owned()))
                    .collect();
                nodes.sort_unstable();
                if let Some(kept) = self.kept.get_mut(&name) {
                    kept.retain(|node| nodes.contains(node));
                }
                self.placement.insert(name, nodes);
            }
        }
        self.kept.retain(|_, nodes| !nodes.is_empty());
        self.anchors.retain(|name| self.kept.contains_key(name));
    }

    /// Preserves the placement of the workloads that a round has moved, unless they have left, and
    /// that of the workloads on which their gain depends.
    pub(super) fn keep(&mut self, round: &MoveRound, evidence: &Evidence) {
        for name in evidence.anchors(round.completed()) {
            let has_moved = round.checkpoints.iter().any(|moved| moved.workload == name);
            if !has_moved
                && !self.kept.contains_key(name)
                && let Some(nodes) = self.placement.get(name)
            {
                // Replicas that share a node by accident are free to spread.
                let mut nodes = nodes.clone();
                nodes.dedup();
                self.kept.insert(name.to_owned(), nodes);
                self.anchors.insert(name.to_owned());
            }
        }
        for done in &round.done {
            self.anchors.remove(&done.workload);
            if let Some(nodes) = self
                .placement
                .get(&done.workload)
                .filter(|nodes| nodes.contains(&done.to))
            {
                self.kept.insert(done.workload.clone(), nodes.clone());
            }
        }
        self.kept_baseline = round.baseline.map(|window| window.responses);
    }

    /// Returns `true` if the `latest` responses are slower than those before the last kept round,
    /// or show a burst of failures. During a round, its own moves are the suspects.
    pub(super) fn is_kept_in_doubt(
        &self,
        latest: ResponseStats,
        thresholds: RollbackThresholds,
    ) -> bool {
        let Some(before) = self.kept_baseline.filter(|_| self.round.is_none()) else {
            return false;
        };
        let successes = MeasurementWindow::from_responses(ResponseStats {
            failed: 0.0,
            ..latest
        });
        let (verdict, _) = judge(
            MeasurementWindow::from_responses(before),
            successes,
            thresholds,
        );
        verdict.is_harmful() || latest.is_burst(before, thresholds) || latest.is_outage()
    }

    pub(super) fn end_steering(&mut self) {
        self.kept.clear();
        self.anchors.clear();
        self.kept_baseline = None;
    }
}
