//! The number of cases that a seeded test generates.
//!
//! The default tier tries the first tenth. `tests/run seeded` sets `LONGHAUL_ALL_SEEDS`, and runs
//! the tests that have `seeded` in their names.

use std::ops::Div;

/// Returns `true` if tests generate all their cases.
pub fn is_full_run() -> bool {
    let test = crate::test_name();
    assert!(
        test.contains("seeded"),
        "add `seeded` to the name of `{test}`, or no tier runs all its cases"
    );
    std::env::var_os("LONGHAUL_ALL_SEEDS").is_some()
}

/// Returns `full` in a full run, and otherwise a tenth of it.
pub fn scaled<T: Div<Output = T> + From<u8>>(full: T) -> T {
    if is_full_run() {
        full
    } else {
        full / T::from(10)
    }
}
