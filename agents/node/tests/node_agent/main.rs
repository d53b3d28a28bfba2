//! Tests of the agent on a shared host: leases, crashes, hangs, changing interfaces and `panic`.
//! They drive it through the session protocol and signals, and observe it with `tc`, `ip`, `ping`
//! and `/proc`.
//!
//! Each host is a private network namespace.
#![allow(clippy::unwrap_used)]

mod crash;
mod hang;
mod interface;
mod lease;
mod lock;
mod node;
mod panic;
mod refusal;
mod replay;
mod session;
mod takeover;
