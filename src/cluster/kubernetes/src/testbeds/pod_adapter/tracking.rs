//! Follows the selected pods as they start and stop.

use std::time::{Duration, Instant};

use super::{PodTestbedAdapter, RULE_CHECK_INTERVAL, RULE_CHECK_RATIO};
use crate::PodError;
use longhaul_core::log::OrLog;
use longhaul_testbed::port::{ConnectPurpose, DelayFollower, MonitorEvent, NodeTracker};
use longhaul_testbed::{Testbed, TestbedError};

impl NodeTracker for PodTestbedAdapter {
    fn maintain(
        &mut self,
        testbed: &mut Box<dyn Testbed>,
        is_forced: bool,
    ) -> Result<Vec<MonitorEvent>, TestbedError> {
        let started = Instant::now();
        if !is_forced && started >= self.next_rule_check {
            self.reroute_after_expiry(&mut **testbed)
                .or_log("cannot update the delays of cluster IPs");
            self.next_rule_check =
                Instant::now() + RULE_CHECK_INTERVAL.max(started.elapsed() * RULE_CHECK_RATIO);
        }
        self.watch(is_forced)
    }

    fn refresh_nodes(
        &mut self,
        testbed: &mut Box<dyn Testbed>,
        interval: Duration,
    ) -> Result<(), TestbedError> {
        let selection = self.selection.clone();
        let mut selected = self
            .lookup
            .poll(&self.selection.kubectl, interval, move |kubectl| {
                selection
                    .with_kubectl(kubectl)
                    .select(ConnectPurpose::Inspect)
            })?;
        // A known pod stays while its agent is replaced, so that this time is a gap.
        for (pod, agent) in self.pods.iter().zip(&self.agents) {
            if let Some(position) = selected.obstacles.iter().position(|(name, error)| {
                *name == pod.name
                    && matches!(error, PodError::NoAgent { node, .. } if *node == pod.node)
            }) {
                selected.obstacles.remove(position);
                selected.pods.push((pod.clone(), agent.clone()));
            }
        }
        // An empty selection is followed too, as probes to the old addresses would count as lost.
        selected
            .pods
            .sort_by(|(a, _), (b, _)| (&a.namespace, &a.name).cmp(&(&b.namespace, &b.name)));
        longhaul_agent_client::follow_pods(
            &mut **testbed,
            self.selection.pod_inventory(&selected)?,
        )?;
        self.names = testbed
            .nodes()
            .iter()
            .map(|node| node.name.clone())
            .collect();
        (self.pods, self.agents) = selected.pods.into_iter().unzip();
        self.obstacles = selected.obstacles;
        Ok(())
    }

    fn find_newcomers(&mut self, is_final: bool) -> Result<Vec<MonitorEvent>, TestbedError> {
        self.watch(is_final)
    }

    fn follower(&mut self) -> Option<&mut dyn DelayFollower> {
        None
    }
}
