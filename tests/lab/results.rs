//! Helpers for checking the results of a run.

use std::collections::BTreeMap;
use std::path::Path;

use crate::host::{Host, eventually, processes_of};
use crate::user::User;

/// A row of a CSV file, keyed by column name.
pub(super) type Line = BTreeMap<String, String>;

/// Asserts that a run left no process, namespace or link behind.
pub(super) fn unchanged(user: &User, before: &Host) {
    let folder = user.folder().to_owned();
    eventually("no program of the run is left", || {
        processes_of(&folder).is_empty()
    });
    before.assert_unchanged(user);
}

/// Reads the rows of a CSV file.
pub(super) fn lines(path: &Path) -> Vec<Line> {
    let text =
        std::fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    let mut reader = csv::Reader::from_reader(text.as_bytes());
    let names: Vec<String> = reader
        .headers()
        .unwrap()
        .iter()
        .map(str::to_owned)
        .collect();
    reader
        .records()
        .map(|row| {
            names
                .iter()
                .cloned()
                .zip(row.unwrap().iter().map(str::to_owned))
                .collect()
        })
        .collect()
}

pub(super) fn number(line: &Line, name: &str) -> f64 {
    line[name]
        .parse()
        .unwrap_or_else(|_| panic!("{name} of {line:?}"))
}
