//! The errors of a lab's uplink, which its process sends as JSON.

use serde::{Deserialize, Serialize};

use longhaul_testbed::TestbedError;

const NEEDS_PASTA: &str = "needs `pasta` unless longhaul runs as root; install the package `passt`";

/// The reason why a lab cannot reach other hosts.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum UplinkError {
    #[error(
        "IP forwarding is disabled on this machine; install the package `passt`, or enable it with \
         `sysctl -w net.ipv4.ip_forward=1` (the setting remains after the lab is down)"
    )]
    NoForwarding,
    #[error("reaching other hosts {NEEDS_PASTA}")]
    NoPasta,
    #[error("`pasta` cannot open /dev/net/tun: {0}; run `modprobe tun`, and make it writable")]
    NoTun(String),
    #[error("this machine has no IPv4 route to other hosts")]
    Offline,
    #[error("inside another `wrap`, that means only the servers that were started there")]
    Nested,
    #[error("`pasta` failed to connect the lab: {0}")]
    Pasta(String),
    #[error("the helper process for outside access exited before it was ready")]
    HelperExited,
    #[error("{0}")]
    System(String),
}

impl UplinkError {
    /// Returns the error for a user who has given `--outside`.
    pub(super) fn for_option(self) -> TestbedError {
        match self {
            Self::NoPasta => format!("--outside {NEEDS_PASTA}").into(),
            other => format!("--outside: {other}").into(),
        }
    }
}

impl From<TestbedError> for UplinkError {
    fn from(error: TestbedError) -> Self {
        Self::System(error.to_string())
    }
}
