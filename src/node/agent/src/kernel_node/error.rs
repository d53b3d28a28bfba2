//! Errors of reading or changing a node's impairments.

use crate::request_failure::{FailureCode, RequestFailure};
use longhaul_core::units::Span;
use longhaul_shaping::timeline::write_moment;
use longhaul_shaping::{BackendChoiceError, ShapingError};
use longhaul_tc::netlink::NetlinkError;
use longhaul_tc::{ApplyError, TcError};

#[derive(Debug, thiserror::Error)]
pub(crate) enum NodeError {
    #[error(transparent)]
    Netlink(#[from] NetlinkError),
    #[error(transparent)]
    Tc(#[from] TcError),
    #[error(transparent)]
    Apply(#[from] ApplyError),
    #[error(transparent)]
    Choice(#[from] BackendChoiceError),
    #[error(transparent)]
    Shaping(#[from] ShapingError),
    /// A step of a timeline cannot be applied. Steps are numbered from 1.
    #[error("step {number} at {}: {cause}", write_moment(*.at))]
    Step {
        number: usize,
        at: Span,
        cause: Box<ShapingError>,
    },
    #[error("the timeline has no steps")]
    EmptyTimeline,
    #[error("cannot apply a timeline step, because none has been prepared on this node")]
    NotPrepared,
    #[error("this host has no interface `{0}`")]
    NoSuchInterface(String),
    #[error("this host has no interface that is connected to a network")]
    NoNetwork,
    #[error(
        "this container is in several networks, so one uplink or downlink limit cannot cover all \
         its traffic; set `rate` on its paths instead"
    )]
    SharedLink,
    #[error(
        "this host reaches its peers through several interfaces, so one uplink or downlink limit \
         cannot cover them; set `rate` on its paths, or choose one with --interface outside a cluster"
    )]
    SeveralInterfaces,
    #[error(
        "a named host is behind {0}, which the running replay does not impair; name the replay's hosts, or restart it"
    )]
    NotReplayed(String),
    #[error(
        "only the nodes of a lab can share links; add --unshared to emulate each path separately"
    )]
    NoCentralLine,
    #[error(
        "cannot change the node's firewall: {0}; `reject` needs a kernel with nf_tables and \
         nft_reject_inet, and outside a lab Linux 5.12"
    )]
    Firewall(std::io::Error),
    #[error(
        "cannot reset the open connections: {0}; this needs a kernel with CONFIG_INET_DIAG_DESTROY"
    )]
    Reset(std::io::Error),
}

impl From<NodeError> for RequestFailure {
    fn from(error: NodeError) -> Self {
        let code = match error {
            NodeError::NoSuchInterface(_) | NodeError::NoNetwork => FailureCode::NoInterface,
            _ => FailureCode::Other,
        };
        Self {
            message: error.to_string(),
            code,
        }
    }
}
