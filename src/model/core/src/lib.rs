//! Units, names, text and file handling shared by all longhaul crates.
//!
//! - [`units::Delay`], [`units::Rtt`] and [`units::Rate`] are quantities, stored as integers.
//! - [`topology::Node`] has the name and addresses of a node.
//! - [`random::RandomStreams`] derives independent random streams from one seed.
//! - [`yaml`] parses with source positions, and [`sanitize`] makes untrusted text fit for messages.
//! - [`limited_reader`] reads users' files up to a size limit, and [`storage`] writes atomically.
//! - `child` starts, supervises and logs child processes, and [`log`] has the rules of the log.
//!
//! One-way delays and round-trip times are different types, so they cannot be confused:
//!
//! ```
//! use longhaul_core::units::{Delay, Rtt};
//!
//! let outbound: Delay = "115ms".parse()?;
//! assert_eq!(outbound.round_trip(Delay::from_millis(117)), Rtt::from_millis(232));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

pub mod child;
pub mod csv_escape;
pub mod decode;
pub mod file_kind;
pub mod formats;
pub mod host_info;
#[cfg(feature = "program")]
mod host_user_lookup;
pub mod json;
pub mod limited_reader;
pub mod log;
pub mod message;
pub mod name_lookup;
pub mod outage_cause;
pub mod percentiles;
pub mod processes;
pub mod program;
pub mod random;
pub mod remedy;
pub mod routing;
pub mod sanitize;
#[cfg(feature = "schema")]
pub mod schema;
pub mod shell_quoting;
pub mod storage;
pub mod sync;
pub mod terminal;
pub mod text_decoding;
pub mod topology;
pub mod units;
pub mod yaml;
