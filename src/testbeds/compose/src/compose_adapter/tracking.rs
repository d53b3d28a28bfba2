//! Follows the containers of a project as they start and stop.

use std::time::{Duration, Instant};

use super::{ComposeAdapter, ComposeSelector, NEWCOMER_INTERVAL};
use crate::reconciler::{DelayOwner, REPLAYS, Reconciler};
use longhaul_agent_client::{HostTestbed, RemoteShell};
use longhaul_testbed::port::{
    ConnectPurpose, DelayFollower, DelayGap, MonitorEvent, NodeTracker, UnresolvedDelays,
};
use longhaul_testbed::{Testbed, TestbedError};

impl NodeTracker for ComposeAdapter {
    fn maintain(
        &mut self,
        testbed: &mut Box<dyn Testbed>,
        is_forced: bool,
    ) -> Result<Vec<MonitorEvent>, TestbedError> {
        self.step(testbed, is_forced)
    }

    fn refresh_nodes(
        &mut self,
        testbed: &mut Box<dyn Testbed>,
        _interval: Duration,
    ) -> Result<(), TestbedError> {
        let now = self.selector.find_nodes(ConnectPurpose::Inspect)?;
        let inventory = now.inventory(&self.selector.name)?;
        if inventory != self.project_nodes.inventory(&self.selector.name)? {
            let version = longhaul_core::program::version();
            *testbed = Box::new(HostTestbed::connect(
                &inventory,
                &RemoteShell::Here,
                version,
            )?);
        }
        self.project_nodes = now;
        Ok(())
    }

    fn find_newcomers(&mut self, is_final: bool) -> Result<Vec<MonitorEvent>, TestbedError> {
        if self.is_nested || (!is_final && Instant::now() < self.next_lookup) {
            return Ok(Vec::new());
        }
        let now = self.selector.find_nodes(ConnectPurpose::Inspect)?;
        self.next_lookup = Instant::now() + NEWCOMER_INTERVAL;
        let known = &self.project_nodes.nodes;
        Ok(now
            .nodes
            .into_iter()
            .filter(|node| {
                known
                    .iter()
                    .all(|known| known.container.name != node.container.name)
            })
            .filter(|node| self.newcomers.insert(node.container.name.clone()))
            .map(|node| MonitorEvent::Gap(DelayGap::now(node.node.name, REPLAYS.to_owned())))
            .collect())
    }

    fn follower(&mut self) -> Option<&mut dyn DelayFollower> {
        Some(self)
    }
}

impl DelayFollower for ComposeAdapter {
    fn follow(&mut self, delays: &UnresolvedDelays) -> Result<(), TestbedError> {
        if self.is_nested {
            return self.tell_holder(delays, false);
        }
        let has_applied = !self.project_nodes.nodes.is_empty();
        if self.reconciler.is_none() && !has_applied {
            // An unnamed matrix refers to the nodes that are running now.
            self.project_nodes = self.selector.find_nodes(ConnectPurpose::Apply)?;
        }
        let delays = self.with_names(delays)?;
        match (&mut self.reconciler, &self.holder) {
            (Some(reconciler), _) => reconciler.replace_delays(delays),
            (None, Some(holder)) => {
                let ComposeSelector {
                    name, host_region, ..
                } = &self.selector;
                let owner = DelayOwner::Command(holder.clone());
                let mut reconciler = Reconciler::start(
                    name,
                    host_region.as_deref(),
                    owner,
                    delays,
                    self.selector.job.clone(),
                )?;
                reconciler.serve(self.selector.user, &self.selector.services);
                if !has_applied {
                    reconciler.discard_earlier_rules();
                }
                self.reconciler = Some(reconciler);
            }
            (None, None) => {}
        }
        Ok(())
    }

    fn release(&mut self) {
        self.reconciler = None;
    }
}
