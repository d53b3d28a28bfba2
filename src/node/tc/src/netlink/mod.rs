//! Route netlink: sockets, batched requests, links, addresses and routes.
//!
//! The API is synchronous on purpose: every caller waits for the kernel's reply anyway, and network
//! namespaces are bound to threads, between which an async task could move. A [`Connection`] stays
//! in the network namespace of the thread that opened it.
//!
//! `rtnetlink` cannot build netem, HTB or a class, nor put the peer of a veth pair into another
//! network namespace. It also needs an asynchronous runtime and waits for each request, whereas a
//! batch here has one acknowledgement. Its message builders alone would add nine packages.

mod connection;
mod error;
pub mod fuzzing;
pub mod link;
pub mod link_monitor;
pub(crate) mod raw_socket;
pub mod route_lookup;
pub mod tunnels;

pub use connection::{Connection, Request};
pub use error::{BatchError, NetlinkError, RejectedRequest};
