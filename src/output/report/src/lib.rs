//! Renders the tables, plots and files of a run as text and bytes. Pure: no file, clock or terminal
//! access.
//!
//! A [`RunRecord`] describes a measurement, and a [`page::Page`] holds the tables and figures of a
//! report. [`plot`] draws figures such as a [`HeatMap`], and [`statistics`] computes their
//! confidence intervals.
//!
//! ```
//! use longhaul_formats::{ReadOptions, parse};
//! use longhaul_report::{HeatMap, plot};
//!
//! let csv = b",paris,tokyo\nparis,0,115\ntokyo,117,0\n";
//! let matrix = parse("net.csv", csv, ReadOptions::default())?;
//! let svg = plot::heat_map(&HeatMap::from_matrix("Delays", "one-way", &matrix));
//! assert!(svg.contains("<svg") && svg.contains("tokyo"));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod heat_map;
pub mod impairment_table;
pub mod large_packet_results;
mod latex;
pub mod link_results;
pub mod matrix_tiles;
pub mod measurement_rounds;
pub mod measurement_summary;
mod number_format;
pub mod page;
mod palette;
pub mod path_tables;
pub mod plot;
pub mod rate_check_results;
pub mod recording;
pub mod recording_report;
pub mod replay;
pub mod result_files;
mod run_record;
pub mod statistics;
pub mod terminal_heat_map;
#[cfg(test)]
mod test_fixtures;
mod time_format;
pub mod traffic_counts;
pub mod unverified_properties;
pub mod verdict_text;

pub use heat_map::{HeatMap, HeatMapError, HeatMapKind};
pub use latex::latex;
pub use longhaul_core::host_info::{HostNoise, MachineInfo};
pub use number_format::number;
pub use palette::Rgb;
pub use run_record::{MatrixProvenance, NodeBackend, ProbeQuality, RunRecord};
