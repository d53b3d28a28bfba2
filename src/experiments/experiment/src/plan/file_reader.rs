//! The callback through which a plan reads the files that it names.

use std::path::Path;

use longhaul_formats::ReadError;

/// A function that reads a file named in a plan.
pub(crate) type PlanFileReader<'a> = &'a dyn Fn(&Path) -> Result<Vec<u8>, ReadError>;
