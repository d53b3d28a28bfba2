//! Encodes and decodes the `TCA_OPTIONS` of traffic-control objects.
//!
//! netlink-packet-route supports neither HTB, netem nor clsact, and cannot send back a dumped
//! object of an unknown kind. All options are therefore encoded here, one module per kind, and
//! messages carry them as raw bytes.

pub(super) mod attributes;
pub(super) mod htb;
pub(super) mod mark_filter;
pub(super) mod netem;
mod tc_object;
pub(super) mod u32_filter;

pub(super) use tc_object::{Handle, TcObject};

#[cfg(test)]
mod golden_tests;

const TICK_NS: u64 = 64;

/// Error for a kernel structure that is too short.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{structure} is truncated: it has only {length} bytes")]
pub(super) struct TruncatedError {
    pub(super) structure: &'static str,
    pub(super) length: usize,
}
