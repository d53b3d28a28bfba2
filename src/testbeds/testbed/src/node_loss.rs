//! [`NodeLoss`]: the reason why a host or container has no session.

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct NodeLoss {
    pub kind: LossKind,
    pub message: String,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum LossKind {
    /// The node does not run or cannot be reached. A host that refuses the login or lacks an agent
    /// is not down.
    Down,
    /// `longhaul panic` has stopped the agent.
    Stopped,
    /// The host has denied the login, or ssh does not accept its key.
    Refused,
    /// The same for a jump host, which the message names.
    RefusedByJumpHost,
    /// The image of the agent's pod speaks another protocol.
    OtherProtocol,
    /// The host has no program that runs as an agent.
    NoAgent,
    #[default]
    Other,
}

impl LossKind {
    pub const fn is_refusal(self) -> bool {
        matches!(self, Self::Refused | Self::RefusedByJumpHost)
    }
}

impl NodeLoss {
    pub const fn new(kind: LossKind, message: String) -> Self {
        Self { kind, message }
    }
}

impl From<String> for NodeLoss {
    fn from(message: String) -> Self {
        Self::new(LossKind::Other, message)
    }
}
