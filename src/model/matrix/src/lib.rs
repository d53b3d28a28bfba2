//! The N×N delay matrix, its statistics and the comparison of two matrices. Performs no I/O.
//!
//! A [`DelayMatrix`] holds one-way delays, with a row for each sender. [`statistics::Statistics`]
//! summarises one, and [`compare::Difference`] compares two. The crate `longhaul-formats` reads,
//! writes and generates them.
//!
//! ```
//! use longhaul_core::units::{Delay, Rtt};
//! use longhaul_matrix::DelayMatrix;
//!
//! let names = vec!["paris".parse()?, "tokyo".parse()?];
//! let delays = [0, 115, 117, 0].map(Delay::from_millis);
//! let matrix = DelayMatrix::new(names, delays.to_vec())?;
//! assert_eq!(matrix.round_trip(0, 1), Rtt::from_millis(232));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

pub mod compare;
mod delay_matrix;
pub mod statistics;

pub use delay_matrix::half;
pub use delay_matrix::{DelayMatrix, MAX_DELAY, MAX_NODES, MatrixError, Metadata};
