//! Emulated networks for tests: real sockets and real programs on nodes that are far apart.
//!
//! A [`Lab`] is a set of network namespaces with delay, loss and rate limits between them. It needs
//! neither root nor an installed `longhaul`, and many labs can run at once. Dropping a lab, a panic
//! or `kill -9` removes it with all its processes.
//!
//! ```
//! use std::time::{Duration, Instant};
//!
//! use longhaul_lab::Lab;
//!
//! let lab = Lab::builder()
//!     .nodes(["paris", "tokyo"])
//!     .delay("paris", "tokyo", Duration::from_millis(120))
//!     .start()?;
//!
//! let _listener = lab.node("tokyo").tcp_listener(8080)?;
//! let start = Instant::now();
//! let _stream = lab.node("paris").tcp_connect("tokyo", 8080)?;
//! assert!(start.elapsed() >= Duration::from_millis(240));
//!
//! lab.partition(["paris"], ["tokyo"])?;
//! let timeout = Duration::from_millis(500);
//! assert!(lab.node("paris").tcp_connect_timeout("tokyo", 8080, timeout).is_err());
//!
//! lab.heal()?;
//! lab.verify()?.assert_pass();
//! # Ok::<(), longhaul_lab::Error>(())
//! ```
//!
//! # Requirements
//!
//! Linux with glibc, and user namespaces for users other than root. Where those are closed,
//! [`Builder::start`] returns [`Error::NoUserNamespaces`], whose message says how to open them.
//!
//! The processes of a lab are copies of the running executable, which this crate takes over before
//! `main`. It must therefore be linked into the executable, not into a library that is loaded
//! later.
//!
//! # Features
//!
//! `tokio` adds sockets of tokio to [`Node`].

#![warn(missing_docs)]

mod broker;
mod builder;
mod command;
mod error;
mod impairment;
mod lab;
mod network;
mod node;
mod reexec;
mod verification;

pub use builder::Builder;
pub use error::Error;
pub use impairment::Impairment;
pub use lab::Lab;
pub use node::Node;
pub use verification::{PathReport, Verdict, Verification};

#[cfg(doctest)]
#[doc = include_str!("../../../../docs/guides/test-runners.md")]
struct Manual;
