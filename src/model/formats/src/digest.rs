//! [`digest`]: a content hash of a matrix.

use crate::csv::{CsvOptions, to_csv};
use longhaul_core::random::fnv1a;
use longhaul_matrix::{DelayMatrix, Metadata};

/// Returns an FNV-1a hash of the names and delays, independent of the file's format and metadata.
pub fn digest(matrix: &DelayMatrix) -> String {
    let mut bare = matrix.clone();
    bare.metadata = Metadata::default();
    let hash = fnv1a(to_csv(&bare, CsvOptions::default()).bytes());
    format!("fnv1a64:{hash:016x}")
}
