//! Matches timelines to the nodes of a testbed, and finds where it can keep them.

use super::ConnectedTestbed;
use crate::TestbedError;
use crate::port::ReplayStorage;
use longhaul_network::intended::Rules;
use longhaul_network::timeline::Timeline;

impl ConnectedTestbed {
    /// Returns advice for a file whose nodes do not match the testbed.
    pub fn advice_on_mismatch(&self) -> Option<&'static str> {
        self.facts.advice_on_mismatch
    }

    /// Returns the place in which a detached replay of `timeline` is kept.
    pub fn replay_storage(&self, timeline: &Timeline) -> Result<ReplayStorage, TestbedError> {
        self.adapter.replay_storage(self.nodes(), &|| {
            self.testbed
                .replay_requests(&Rules::default(), &self.scope(), "", timeline, &[])
        })
    }
}
