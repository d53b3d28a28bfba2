//! Route netlink: sockets, batched requests, links, addresses and routes.
//!
//! The API is synchronous on purpose: every caller waits for the kernel's reply anyway, and network
//! namespaces are bound to threads, between which an async task could move. A [`Connection`] stays
//! in the network namespace of the thread that opened it.

mod connection;
mod error;
#[doc(hidden)]
pub mod fuzzing;
pub mod link;
pub mod link_monitor;
pub(crate) mod raw_socket;
pub mod route_lookup;

pub use connection::{Connection, Request};
pub use error::{BatchError, NetlinkError, RejectedRequest};
