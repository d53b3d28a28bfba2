//! Netlink errors, including the kernel's extended error message.

use std::fmt;
use std::io;

use netlink_packet_core::{DecodeError, EncodeError};

#[derive(Debug, thiserror::Error)]
pub enum NetlinkError {
    #[error("cannot {operation}: {source}")]
    Io {
        operation: &'static str,
        source: io::Error,
    },
    #[error("unusable netlink reply: {0}")]
    Malformed(String),
    #[error("cannot encode a netlink request: {0}")]
    Encode(#[from] EncodeError),
    #[error("the kernel did not answer a netlink request within 10 s")]
    TimedOut,
    #[error(transparent)]
    Refused(#[from] BatchError),
}

impl From<DecodeError> for NetlinkError {
    fn from(error: DecodeError) -> Self {
        Self::Malformed(error.to_string())
    }
}

impl NetlinkError {
    /// Returns the error number of the first rejected request, if any.
    pub fn errno(&self) -> Option<i32> {
        match self {
            Self::Refused(batch) => batch.refusals.first().map(|refusal| refusal.errno),
            _ => None,
        }
    }

    pub(super) fn io(operation: &'static str, errno: nix::Error) -> Self {
        Self::Io {
            operation,
            source: io::Error::from(errno),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RejectedRequest {
    pub index: usize,
    pub what: String,
    pub errno: i32,
    pub text: Option<String>,
}

impl fmt::Display for RejectedRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = nix::Error::from_raw(self.errno);
        write!(f, "cannot {}: {}", self.what, name.desc())?;
        match &self.text {
            Some(text) => write!(f, " ({text})"),
            None => Ok(()),
        }
    }
}

/// The rejected requests of a batch. The kernel continues after an error, so the other requests
/// have taken effect.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BatchError {
    /// The rejections in request order; at least one.
    pub refusals: Vec<RejectedRequest>,
}

impl fmt::Display for BatchError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.refusals.as_slice() {
            [] => write!(f, "no netlink request was rejected"),
            [only] => write!(f, "{only}"),
            [first, rest @ ..] => write!(f, "{first} (and {} more)", rest.len()),
        }
    }
}

impl std::error::Error for BatchError {}
