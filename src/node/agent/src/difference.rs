//! [`Difference`]: a way in which a node is not in its desired state.

use ipnet::IpNet;
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[serde(rename_all = "snake_case")]
pub enum Difference {
    /// A kernel object is missing, surplus or changed. The text is the operation that repairs it.
    #[error("{0}")]
    KernelObject(String),
    #[error("the node's delays are not in place: {0}")]
    NotApplied(String),
    #[error("the node's interfaces do not all have the same delays")]
    UnequalInterfaces,
    #[error("a rule has outlasted its end, as the agent cannot apply the others; clear the node")]
    OverdueRule,
    #[error("{0} is down; bring it up with: ip link set {0} up")]
    InterfaceDown(String),
    #[error(
        "{interface} has lost its address; restore it with: ip address add {address} dev \
         {interface}"
    )]
    MissingAddress { interface: String, address: IpNet },
    #[error(
        "the MAC address of {interface} was changed, so it receives no multicast; restore it \
         with: ip link set {interface} address {original}"
    )]
    HardwareAddress { interface: String, original: String },
    #[error(
        "the macvlan {name} has its own MAC address, so packets to it are not impaired; add its \
         addresses to {interface} instead"
    )]
    Macvlan { name: String, interface: String },
    /// An agent without privileges has found another user's keeper.
    #[error("a privileged agent may be impairing this host; log in as root to see how")]
    HiddenKeeper,
    /// The command has found a route to a peer that avoids the impaired interfaces.
    #[error("{0}; apply them again")]
    MissedRoute(String),
    /// The command has found that the node differs from its peers.
    #[error("{description}")]
    Drift {
        description: String,
        has_remedy: bool,
    },
}

impl Difference {
    /// Returns `true` if the message says what to do.
    pub const fn has_remedy(&self) -> bool {
        match self {
            Self::KernelObject(_) | Self::NotApplied(_) | Self::UnequalInterfaces => false,
            Self::OverdueRule
            | Self::InterfaceDown(_)
            | Self::MissingAddress { .. }
            | Self::HardwareAddress { .. }
            | Self::Macvlan { .. }
            | Self::HiddenKeeper
            | Self::MissedRoute(_) => true,
            Self::Drift { has_remedy, .. } => *has_remedy,
        }
    }
}
