//! Readers, writers and generators of delay matrices. Pure, except [`read()`].
//!
//! [`parse()`] detects the format and returns a [`DelayMatrix`](longhaul_matrix::DelayMatrix), or a
//! [`ReadError`] with the position of the fault. [`ReadOptions`] settles what a file leaves open.
//! [`generate`] makes matrices from a seed, and [`to_json`] is one of the writers.
//!
//! ```
//! use longhaul_core::units::Delay;
//! use longhaul_formats::{ReadOptions, parse};
//!
//! let csv = b",paris,tokyo\nparis,0,115\ntokyo,117,0\n";
//! let matrix = parse("net.csv", csv, ReadOptions::default())?;
//! assert_eq!(matrix.delay(0, 1), Delay::from_millis(115));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod address_list;
mod cloud;
pub mod csv;
mod digest;
mod error;
mod format_hints;
mod format_registry;
mod format_types;
pub mod generate;
mod graph;
mod imported_network;
mod interpretation_notes;
mod json;
mod json_detection;
mod location;
mod owping;
mod path_value_table;
mod ping;
mod read;
mod read_options;
mod region_table;
mod routes;
mod tcconfig;
pub mod topology;
mod workbook;

pub use address_list::AddressList;
pub use cloud::{
    ASSUMED_LOCAL_DELAY, CLOUD_PROVIDERS, CloudProvider, cloud_local_delays, cloud_region,
    cloud_selection, has_local_delays,
};
pub use digest::digest;
pub use error::{Kind, Place, Problem, ReadError};
pub use format_hints::describe_work_model;
pub use format_registry::NAMED_FORMATS;
pub use format_types::{FormatReader, NamedFormat, NodeFile, PingLog, PlainFile};
pub use graph::{to_gml, to_graphml};
pub use imported_network::{ImportedNetwork, NonDelayImpairments};
pub use interpretation_notes::unused_columns;
pub use json::{JsonProblem, MAX_KEYS as MAX_RECORD_KEYS, parse_records, to_json};
pub use longhaul_core::units::{DelayUnit, UnknownUnit};
pub use path_value_table::{Grid, Quantity};
pub use ping::parse_pings;
pub use ping::ripe_atlas::MAX_BYTES as MAX_ATLAS_BYTES;
pub use ping::series::{
    MAX_PROBES as MAX_PING_PROBES, PingLogs, PingSample, PingSeries, TooManyProbes, is_ping_log,
};
pub use read::{
    RereadableFile, TableFile, import, open_regular_file, open_rereadable, parse, read, read_bytes,
    read_bytes_from, read_from, read_matrix_file, read_table_file,
};
pub use read_options::{ReadOptions, RowEnds, RttSplit};
pub use region_table::{RegionTable, TableProblem, parse_table};
pub use routes::{DirectedLink, LinkGraph, MAX_DIRECTED_LINKS};
pub use tcconfig::{TcconfigProblem, parse_tcconfig, to_tcconfig};
pub use topology::MAX_VERTICES as MAX_TOPOLOGY_NODES;
pub use workbook::{
    MAX_BYTES as MAX_WORKBOOK_BYTES, MAX_CELLS as MAX_SHEET_CELLS,
    MAX_UNPACKED as MAX_UNPACKED_BYTES, SheetChoice,
};
