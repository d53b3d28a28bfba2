//! [`ConnectPurpose`]: the reason for which a command connects to a testbed.

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConnectPurpose {
    /// Apply delays. Nodes that cannot be delayed cause an error.
    Apply,
    /// Apply delays where that is possible. The other nodes count as lost.
    Refresh,
    /// Read or clear delays. Nodes that cannot be delayed are listed by
    /// [`TestbedAdapter::survey`](super::TestbedAdapter::survey).
    Inspect,
    /// Change the rules, and probe the result. The holder of the delays may do both on request.
    Change,
}

impl ConnectPurpose {
    /// Returns `true` if the command brings a network of its own, so that the options of an earlier
    /// one do not count.
    pub const fn replaces_network(self) -> bool {
        matches!(self, Self::Apply | Self::Refresh)
    }
}
