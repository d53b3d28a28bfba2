//! The fuzz targets: each runs a parser and asserts its invariants.

pub(crate) mod host_lists;
pub(crate) mod kernel;
pub(crate) mod lists;
pub(crate) mod managers;
pub(crate) mod matrix;
pub(crate) mod serving;
pub(crate) mod session;
pub(crate) mod traffic;
pub(crate) mod yaml;
