//! The guest's skewed wall clocks. A program uses clock N if its domain name is `clock-N`.

use std::fs;
use std::path::Path;

use crate::error::{UmlError, system};

const PARAMETER: &str = "/sys/module/virtual_time/parameters/skew_ns";
/// The number of clocks that the kernel has.
pub const COUNT: usize = 256;

/// Returns the domain name that selects a clock.
pub fn domain_name(clock: usize) -> String {
    format!("clock-{clock}")
}

/// Sets the offsets of the first clocks from the true time, in nanoseconds.
pub fn set(offsets_ns: &[i64]) -> Result<(), UmlError> {
    if !Path::new(PARAMETER).exists() {
        return Err(UmlError::OldKernel("clock skew"));
    }
    let offsets: Vec<String> = offsets_ns.iter().map(ToString::to_string).collect();
    fs::write(PARAMETER, offsets.join(",")).map_err(system("cannot set the clock skew"))
}
