//! Passes a project's delays to the process that gives them to containers which start later.

use std::time::Duration;

use super::ComposeAdapter;
use crate::control::Client;
use longhaul_agent_client::follower::{self, WatchTarget};
use longhaul_network::intended::find_region;
use longhaul_testbed::TestbedError;
use longhaul_testbed::port::{UnresolvedDelays, is_positional, mismatch};

impl ComposeAdapter {
    /// Starts a process that follows the containers for `stay`. `delays` is `None` for a replay.
    pub(super) fn start_follower(
        &self,
        delays: Option<&UnresolvedDelays>,
        stay: Duration,
    ) -> Result<(), TestbedError> {
        let inventory = self.project_nodes.inventory(&self.selector.name)?;
        let target = match delays.map(|delays| self.with_names(delays)).transpose()? {
            Some(delays) => WatchTarget::Project {
                inventory,
                host_region: self.selector.host_region.clone(),
                table: Box::new((&delays.table).into()),
                place: delays.place,
                backend: delays.backends.default,
            },
            None => WatchTarget::Inventory {
                inventory,
                ssh: Vec::new(),
                listed: Vec::new(),
            },
        };
        follower::start(target, stay)
    }

    /// Gives `delays` to the command that holds the project, if it is still running.
    pub(super) fn tell_holder(
        &self,
        delays: &UnresolvedDelays,
        keeps_rules: bool,
    ) -> Result<(), TestbedError> {
        match Client::connect(&self.selector.name) {
            Some(holder) => holder.apply(&self.with_names(delays)?, keeps_rules),
            None => Ok(()),
        }
    }

    /// Labels an unnamed matrix with the names of the current nodes, so that it still applies when
    /// the set of nodes changes.
    pub(super) fn with_names(
        &self,
        delays: &UnresolvedDelays,
    ) -> Result<UnresolvedDelays, TestbedError> {
        let nodes = self.project_nodes.nodes();
        let names = delays.table.matrix().names();
        let names_a_region = nodes
            .iter()
            .filter_map(|node| node.region.as_ref())
            .any(|region| find_region(names, region).is_some());
        let mut delays = delays.clone();
        if is_positional(names) && !names_a_region && names.len() == nodes.len() {
            let names = nodes.into_iter().map(|node| node.name).collect();
            delays.table = delays.table.renamed(names).map_err(mismatch)?;
        }
        Ok(delays)
    }
}
