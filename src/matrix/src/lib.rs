//! The N×N delay matrix, its statistics and the comparison of two matrices. Performs no I/O.
//!
//! The crate `longhaul-formats` reads, writes and generates matrices.

pub mod compare;
mod delay_matrix;
pub mod statistics;

#[doc(hidden)]
pub use delay_matrix::half;
pub use delay_matrix::{DelayMatrix, MAX_DELAY, MAX_NODES, MatrixError, Metadata};
