//! Units, names, text and file handling shared by all longhaul crates. Nothing here depends on
//! networks or experiments.
//!
//! - [`sanitize`]: sanitizes untrusted text for messages (pure).
//! - [`formats`]: identifiers of the output formats (pure).
//! - [`storage`]: atomic file writes, and the policy for output directories.
//! - [`limited_reader`]: size-limited reading of user-supplied files, pipes and devices.
//! - [`csv_escape`]: escapes spreadsheet formulas in CSV cells (pure).
//! - [`yaml`]: YAML parsing that tracks source positions (pure).
//! - [`json`], [`decode`]: reading JSON, and the deserializer that all parsers share (pure).
//! - [`units`], [`topology`]: quantities, and node names and addresses (pure).
//! - [`host_info`]: kernel, CPU, load and steal time of this machine.
//! - `log`: logging, controlled by `RUST_LOG`.
//! - [`random`], [`percentiles`]: seeded random streams, and percentiles (pure).
//! - [`program`], [`terminal`]: shared command-line code and terminal output.
//! - [`sheet`]: a lenient parser for user-supplied tables (pure).

pub mod csv_escape;
#[doc(hidden)]
pub mod decode;
#[doc(hidden)]
pub mod file_kind;
pub mod formats;
pub mod host_info;
#[cfg(feature = "program")]
mod host_user_lookup;
#[doc(hidden)]
pub mod json;
pub mod limited_reader;
#[cfg(feature = "program")]
pub mod log;
pub mod percentiles;
#[doc(hidden)]
pub mod processes;
pub mod program;
pub mod random;
#[doc(hidden)]
pub mod remedy;
#[doc(hidden)]
pub mod routing;
pub mod sanitize;
pub mod sheet;
pub mod shell_quoting;
pub mod storage;
pub mod terminal;
pub mod topology;
pub mod units;
pub mod yaml;
