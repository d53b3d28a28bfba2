//! Errors in accessing the kernel's traffic control.

use super::BpfError;
use crate::netlink::NetlinkError;
use longhaul_line::LineError;
use longhaul_shaping::{KernelObjectKey, KernelOperation};

#[derive(Debug, thiserror::Error)]
pub enum TcError {
    #[error(
        "there is no interface `{interface}` in this network namespace (it may have been removed or renamed)"
    )]
    NoInterface { interface: String },
    #[error("`{interface}` cannot be impaired: {why}")]
    Unfit { interface: String, why: String },
    #[error("`{device}` already exists and was not created by longhaul; rename or delete it")]
    ForeignDevice {
        device: String,
        /// The device's alias, which would identify a longhaul device.
        alias: Option<String>,
    },
    #[error(
        "`{device}` is already in use for interface `{other}`; only one interface per network namespace can be impaired at a time, so run `longhaul clear` first"
    )]
    Busy { device: String, other: String },
    #[error("{place} has {found}, which longhaul did not create; remove it first")]
    Foreign { place: String, found: String },
    #[error(transparent)]
    Netlink(#[from] NetlinkError),
    #[error(transparent)]
    Bpf(#[from] BpfError),
    #[error("cannot parse a traffic control object: {0}")]
    Unreadable(String),
    #[error("{0}")]
    Line(String),
    #[error("cannot {0}: the device of the user-space delay line is missing")]
    NoLine(String),
    #[error(
        "cannot {operation}: the object does not exist, or it depends on {missing}, which is missing"
    )]
    Missing {
        operation: String,
        missing: KernelObjectKey,
    },
    #[error("cannot {operation}: {why}")]
    Conflict { operation: String, why: String },
    #[error("after the change was applied, {key} is {found} instead of {wanted}")]
    Differs {
        key: KernelObjectKey,
        found: String,
        wanted: String,
    },
}

impl TcError {
    pub(super) fn no_interface(interface: &str) -> Self {
        let interface = interface.to_owned();
        Self::NoInterface { interface }
    }

    pub(super) fn missing(operation: &KernelOperation, missing: KernelObjectKey) -> Self {
        let operation = operation.to_string();
        Self::Missing { operation, missing }
    }

    pub(super) fn conflict(operation: &KernelOperation, why: &str) -> Self {
        Self::Conflict {
            operation: operation.to_string(),
            why: why.to_owned(),
        }
    }
}

impl From<LineError> for TcError {
    fn from(error: LineError) -> Self {
        Self::Line(error.to_string())
    }
}

impl From<super::codec::TruncatedError> for TcError {
    fn from(error: super::codec::TruncatedError) -> Self {
        Self::Unreadable(error.to_string())
    }
}
