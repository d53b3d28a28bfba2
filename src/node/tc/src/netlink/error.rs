//! Netlink errors, including the kernel's extended error message.

use std::fmt;
use std::io;

use crate::codec::attributes::{find, text};

/// The extended-acknowledgement attribute that holds the kernel's text.
const NLMSGERR_ATTR_MSG: u16 = 1;

#[derive(Debug, thiserror::Error)]
pub enum NetlinkError {
    #[error("cannot {operation}: {source}")]
    Io {
        operation: &'static str,
        source: io::Error,
    },
    #[error("unusable netlink reply: {0}")]
    Malformed(String),
    #[error("the kernel did not answer a netlink request within 10 s")]
    TimedOut,
    #[error(transparent)]
    Refused(#[from] BatchError),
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

/// Extracts the kernel's extended message from an error reply.
///
/// `tail` is what follows the error code: the header of the refused message (capped, so without its
/// body), then the attributes (`netlink_ack` in the kernel's `net/netlink/af_netlink.c`).
pub(super) fn extended_text(tail: &[u8]) -> Option<String> {
    const HEADER: usize = 16;
    find(tail.get(HEADER..)?, NLMSGERR_ATTR_MSG).map(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_text_after_other_attributes() {
        let mut tail = vec![0u8; 16];
        tail.extend([8, 0, 2, 0, 1, 2, 3, 4]); // OFFS
        tail.extend([10, 0, 1, 0, b'b', b'u', b's', b'y', b'!', 0, 0, 0]);
        assert_eq!(extended_text(&tail).as_deref(), Some("busy!"));
        assert_eq!(extended_text(&tail[..24]), None);
        assert_eq!(extended_text(&[]), None);
    }

    #[test]
    fn malformed_attribute_yields_no_error_text() {
        let mut tail = vec![0u8; 16];
        tail.extend([200, 0, 1, 0, b'x']);
        assert_eq!(extended_text(&tail), None);
        let mut zero_length = vec![0u8; 16];
        zero_length.extend([0, 0, 7, 0, 1, 1, 1, 1]);
        assert_eq!(extended_text(&zero_length), None);
    }
}
