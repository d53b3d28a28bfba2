//! The state that `report --check --changes` keeps between its runs.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use longhaul_console::output;
use longhaul_core::message::Message;
use longhaul_core::storage::run_memory::{MemoryError, RunMemory};
use longhaul_report::recording::{AlarmState, Analysis};
use longhaul_report::recording_report;

/// The time for which a run waits for the one before it.
const OVERLAP_TIMEOUT: Duration = Duration::from_secs(120);

#[derive(Debug, Default, Serialize, Deserialize)]
struct CheckState {
    alarms: AlarmState,
    has_skipped_lines: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    has_unreadable_files: bool,
}

pub(super) struct CheckMemory {
    memory: Option<RunMemory>,
    state: CheckState,
}

impl CheckMemory {
    /// Opens the state of the checks of these files and `paths`, before and after any rotation.
    pub(super) fn open(files: &[PathBuf], paths: &str) -> Self {
        let subject = format!("{}{paths}", recording_names(files).join("\n"));
        let memory = RunMemory::open("report", &subject, OVERLAP_TIMEOUT);
        let memory = memory.inspect_err(warn_of_repetition).ok();
        Self {
            state: memory.as_ref().map_or_default(RunMemory::read),
            memory,
        }
    }

    /// Records whether the recording has invalid lines. Returns `true` if it had some before.
    pub(super) fn replace_skipped(&mut self, has_skipped_lines: bool) -> bool {
        std::mem::replace(&mut self.state.has_skipped_lines, has_skipped_lines)
    }

    /// Records whether rotated files are unreadable. Returns `true` if some were before.
    pub(super) fn replace_unreadable(&mut self, has_unreadable_files: bool) -> bool {
        std::mem::replace(&mut self.state.has_unreadable_files, has_unreadable_files)
    }

    /// Prints the changes, and only then remembers them.
    pub(super) fn report_changes(
        mut self,
        analysis: &Analysis,
        name: &str,
        out: &mut dyn Write,
    ) -> io::Result<()> {
        let messages = recording_report::changes(analysis, &mut self.state.alarms, name);
        // Good news must pass the quiet level of `--check` too.
        output::summarize(out, false, messages)?;
        out.flush()?;

        if let Some(Err(error)) = self.memory.map(|memory| memory.save(&self.state)) {
            warn_of_repetition(&error);
        }
        Ok(())
    }
}

fn warn_of_repetition(error: &MemoryError) {
    let warning = format!("every run reports all incidents again: {error}");
    output::eprint([Message::warning(warning)]);
}

/// Returns the files that are older parts of another one of the `files`.
pub(super) fn rotated_files(files: &[PathBuf]) -> Vec<PathBuf> {
    let mut rotated = Vec::new();
    for name in recording_names(files) {
        let mut parts: Vec<&PathBuf> = files.iter().collect();
        parts.retain(|file| is_part_of(&unrotated(file), &name));
        // The current file has the shortest name.
        parts.sort_by_key(|file| file.file_name().map(OsStr::len));
        rotated.extend(parts.into_iter().skip(1).cloned());
    }
    rotated
}

/// Returns `true` if `file` is the `recording`, or has only a number or a date appended to it.
fn is_part_of(file: &str, recording: &str) -> bool {
    file.strip_prefix(recording).is_some_and(|suffix| {
        suffix.chars().all(is_in_rotation_suffix) && !suffix.starts_with(char::is_numeric)
    })
}

fn is_in_rotation_suffix(c: char) -> bool {
    c.is_ascii_digit() || ".-_".contains(c)
}

/// Returns the absolute paths that the files had before their rotation.
fn recording_names(files: &[PathBuf]) -> Vec<String> {
    let names: BTreeSet<String> = files.iter().map(|file| unrotated(file)).collect();
    let is_rotated = |name: &String| {
        let mut others = names.iter().filter(|other| *other != name);
        others.any(|other| name.starts_with(other.as_str()))
    };
    let current = names.iter().filter(|name| !is_rotated(name));
    current.cloned().collect()
}

fn unrotated(file: &Path) -> String {
    let file = std::path::absolute(file).unwrap_or_else(|_| file.to_owned());
    let folder = file.parent().and_then(|folder| folder.canonicalize().ok());
    let name = file.file_name().unwrap_or_default().to_string_lossy();
    let name = match name.rsplit_once('.') {
        Some((plain, "gz" | "xz" | "bz2" | "zst")) => plain,
        _ => &name,
    };

    // Only a number after an extension is that of a rotation; `ping-10.0.0.1` keeps its own.
    let stem = name.trim_end_matches(is_in_rotation_suffix);
    let is_extension = |end: &str| end.chars().all(|c| c.is_ascii_alphabetic());
    let has_extension = stem
        .rsplit_once('.')
        .is_some_and(|(_, end)| is_extension(end));
    let name = if has_extension { stem } else { name };
    folder.unwrap_or_default().join(name).display().to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(files: &str) -> Vec<String> {
        recording_names(&files.split(' ').map(PathBuf::from).collect::<Vec<_>>())
    }

    #[test]
    fn rotation_keeps_the_name_of_a_recording() {
        for files in [
            "./day.csv",
            "day.csv.1",
            "day.csv day.csv.1 day.csv.2.gz",
            "day.csv-20270104.gz day.csv-2027-01-11",
        ] {
            assert_eq!(names(files), names("day.csv"), "{files}");
        }
        assert_eq!(names("day day.1 day.2.gz"), names("day"));
    }

    #[test]
    fn only_older_parts_of_a_named_file_are_rotated() {
        for (files, rotated) in [
            ("day.csv.2.xz day.csv day.csv.1", "day.csv.1 day.csv.2.xz"),
            ("day day-20270104", "day-20270104"),
            ("a.csv b.csv.gz", ""),
            ("ping-10.0.0.1 ping-10.0.0.12", ""),
        ] {
            let [files, rotated] = [files, rotated].map(|names| {
                names
                    .split_whitespace()
                    .map(PathBuf::from)
                    .collect::<Vec<_>>()
            });
            assert_eq!(rotated_files(&files), rotated);
        }
    }

    #[test]
    fn numbered_recordings_differ() {
        for [a, b] in [
            ["site1.csv", "site2.csv"],
            ["ping-10.0.0.1", "ping-10.0.0.2"],
            ["a.csv", "a.csv b.csv"],
        ] {
            assert_ne!(names(a), names(b));
        }
    }
}
