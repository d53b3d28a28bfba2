//! [`IdleConnections`]: the balancers' pools of idle connections. A connection carries one request
//! at a time.

use std::collections::HashMap;

use longhaul_core::topology::NodeIndex;

/// Number of idle connections per balancer node and instance.
#[derive(Debug, Default)]
pub(super) struct IdleConnections(HashMap<(NodeIndex, usize), u32>);

impl IdleConnections {
    /// Takes an idle connection. Returns `false` if there is none.
    pub(super) fn take(&mut self, node: NodeIndex, instance: usize) -> bool {
        let free = self.0.entry((node, instance)).or_default();
        let is_free = *free > 0;
        *free = free.saturating_sub(1);
        is_free
    }

    /// Returns a connection to the pool after its response.
    pub(super) fn release(&mut self, node: NodeIndex, instance: usize) {
        *self.0.entry((node, instance)).or_default() += 1;
    }
}
