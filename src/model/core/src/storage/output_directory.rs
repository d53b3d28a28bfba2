//! Policy for output directories: a new or empty one is used, earlier results of the same command
//! are moved aside, and any other directory is rejected.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use nix::unistd::{AccessFlags, access};
use serde_json::Value;

use crate::formats;
use crate::log::OrLog;
use crate::message::Message;
use crate::remedy;
use crate::sanitize::shown_path;

/// Parent directory for runs without an explicit output directory.
const RUNS: &str = "runs";

/// Maximum number of bytes read from a `run.json` to identify the command that wrote it.
const MAX_RECORD_BYTES: u64 = 64 << 20;

/// The first columns of `metrics.csv`.
const METRICS: &str = "point,varied,topology,repetition,strategy,metric,value";

/// First line of `footprint.csv`.
pub const FOOTPRINT: &str = "program,repetition,at_s,core,resident_mb";

/// A command that creates an output directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OutputCommand {
    /// `longhaul verify`.
    Verify,
    /// `longhaul replay --measure`.
    Replay,
    /// `longhaul run`.
    Run,
    /// `longhaul report`.
    Report,
    /// `longhaul bench proxy`.
    Bench,
}

impl OutputCommand {
    fn command(self) -> &'static str {
        match self {
            Self::Verify => "verify",
            Self::Replay => "replay",
            Self::Run => "run",
            Self::Report => "report",
            Self::Bench => "bench proxy",
        }
    }

    /// Returns the space-separated names of the command's result files, without image extensions.
    fn files(self) -> &'static str {
        match self {
            Self::Verify => {
                "run.json intended.csv measured.csv samples.csv result.json intended measured error error-cdf links"
            }
            Self::Replay => "run.json samples.csv replay.json delays",
            Self::Bench => "footprint.csv footprint-core footprint-memory",
            // A run never restarts in its directory, and a report is rebuilt from existing data.
            Self::Run | Self::Report => "",
        }
    }

    fn wrote(self, file: &Path) -> bool {
        let name = file.file_name().and_then(OsStr::to_str).unwrap_or_default();
        let stem = [".svg", ".png", ".pdf"]
            .iter()
            .find_map(|extension| name.strip_suffix(extension))
            .unwrap_or(name);
        self.files().split(' ').any(|file| file == stem)
    }
}

/// The reason why a directory cannot be used for results.
#[derive(Debug, thiserror::Error)]
pub enum OutputDirectoryError {
    #[error("{} already exists and was not created by `longhaul {}`; choose a new folder", shown_path(.0), .1.command())]
    Foreign(PathBuf, OutputCommand),
    #[error("{} is a file, not a folder; choose a new folder", shown_path(.0))]
    File(PathBuf),
    #[error("cannot write into {}", shown_path(.0))]
    System(PathBuf, #[source] io::Error),
}

fn unwritable(folder: &Path, error: io::Error) -> OutputDirectoryError {
    OutputDirectoryError::System(folder.to_path_buf(), remedy::writing(error))
}

/// Checks that the command `command` may use `folder` as its output directory and can write to it.
/// The directory need not exist.
pub fn check(folder: &Path, command: OutputCommand) -> Result<(), OutputDirectoryError> {
    match is_empty(folder) {
        Ok(is_empty) => {
            if !is_empty && made_by(folder) != Some(command) {
                return Err(OutputDirectoryError::Foreign(folder.to_path_buf(), command));
            }
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        Err(error) if error.kind() == io::ErrorKind::NotADirectory => {
            return Err(OutputDirectoryError::File(folder.to_path_buf()));
        }
        Err(error) => return Err(unwritable(folder, error)),
    }
    check_permissions(folder)
}

/// Returns `true` if `folder` is empty, ignoring temporary files left by interrupted writes.
pub fn is_empty(folder: &Path) -> io::Result<bool> {
    Ok(fs::read_dir(folder)?
        .flatten()
        .all(|entry| entry.file_name().to_str().is_some_and(super::is_partial)))
}

fn check_permissions(folder: &Path) -> Result<(), OutputDirectoryError> {
    let existing = folder
        .ancestors()
        .find(|part| part.exists())
        .unwrap_or(Path::new("."));
    access(existing, AccessFlags::W_OK | AccessFlags::X_OK)
        .map_err(|error| unwritable(folder, error.into()))
}

/// Like [`check`], but if no directory is given, checks that [`given_or_new`] could create one.
pub fn check_given(
    given: Option<&Path>,
    command: OutputCommand,
) -> Result<(), OutputDirectoryError> {
    match given {
        Some(folder) => check(folder, command),
        None => check_permissions(Path::new(RUNS)),
    }
}

/// Returns `given`, or creates a unique directory such as `runs/trade-20261121-101500` (UTC),
/// adding a number if the name is taken.
pub fn given_or_new(
    given: Option<&Path>,
    stem: &str,
    started: SystemTime,
) -> Result<PathBuf, OutputDirectoryError> {
    if let Some(folder) = given {
        return Ok(folder.to_path_buf());
    }
    let stamp = humantime::format_rfc3339_seconds(started)
        .to_string()
        .replace(['-', ':', 'Z'], "")
        .replace('T', "-");
    let base = format!("{stem}-{stamp}");
    make(Path::new(RUNS))?;
    let mut number = 1u32;
    loop {
        let name = if number == 1 {
            base.clone()
        } else {
            format!("{base}-{number}")
        };
        let folder = Path::new(RUNS).join(name);
        match fs::create_dir(&folder) {
            Ok(()) => return Ok(folder),
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => number += 1,
            Err(error) => return Err(unwritable(&folder, error)),
        }
    }
}

/// Creates `folder` and its missing parents.
pub fn make(folder: &Path) -> Result<(), OutputDirectoryError> {
    fs::create_dir_all(folder).map_err(|error| unwritable(folder, error))
}

/// Returns the formats in which an output directory gets each picture.
///
/// Tests that look at no picture set `LONGHAUL_SVG_ONLY`, since an unoptimised build spends most of
/// its time on the other formats.
pub fn picture_extensions() -> &'static [&'static str] {
    if std::env::var_os("LONGHAUL_SVG_ONLY").is_some() {
        &["svg"]
    } else {
        &["svg", "png", "pdf"]
    }
}

/// Prepares `folder` for new results. If it holds earlier results, moves them aside and returns
/// their new path.
pub fn begin(
    folder: &Path,
    command: OutputCommand,
) -> Result<Option<PathBuf>, OutputDirectoryError> {
    make(folder)?;
    super::sweep(folder);
    if made_by(folder) != Some(command) {
        return Ok(None);
    }
    let moved = match move_beside(folder) {
        Ok(moved) => moved,
        // The directory is a mount point, contains the working directory, or has a read-only
        // parent.
        Err(_) => move_inside(folder, command).map_err(|error| unwritable(folder, error))?,
    };
    Ok(Some(moved))
}

/// Renames `folder` by appending `.1` (or the next free number) and creates an empty directory in
/// its place.
fn move_beside(folder: &Path) -> io::Result<PathBuf> {
    let real = folder.canonicalize()?;
    if std::env::current_dir()?.starts_with(&real) {
        return Err(io::ErrorKind::ResourceBusy.into());
    }
    let permissions = fs::metadata(&real)?.permissions();
    let name = real.file_name().ok_or(io::ErrorKind::InvalidInput)?;
    let moved = free_name(&real.with_file_name(""), name, ".");
    fs::rename(&real, &moved)?;
    fs::create_dir(&real)
        .and_then(|()| fs::set_permissions(&real, permissions))
        .inspect_err(|_| {
            fs::rename(&moved, &real).or_log("cannot move the earlier results back");
        })?;
    let is_plain = folder.file_name() == Some(name) && !folder.is_symlink();
    Ok(if is_plain {
        folder.with_file_name(moved.file_name().unwrap_or_default())
    } else {
        moved
    })
}

/// Moves the earlier measurement's files into a subdirectory `earlier-1` (or the next free number).
fn move_inside(folder: &Path, command: OutputCommand) -> io::Result<PathBuf> {
    let files: Vec<PathBuf> = fs::read_dir(folder)?
        .flatten()
        .map(|entry| entry.path())
        .collect();
    let moved = free_name(folder, OsStr::new("earlier"), "-");
    fs::create_dir(&moved)?;
    for file in files.iter().filter(|file| command.wrote(file)) {
        fs::rename(file, moved.join(file.file_name().unwrap_or_default()))?;
    }
    Ok(moved)
}

pub(super) fn free_name(folder: &Path, name: &OsStr, separator: &str) -> PathBuf {
    let mut number = 1u32;
    loop {
        let mut numbered = name.to_owned();
        numbered.push(format!("{separator}{number}"));
        let path = folder.join(numbered);
        if fs::symlink_metadata(&path).is_err() {
            return path;
        }
        number += 1;
    }
}

/// Returns the lines that name an output folder, and the new place of its earlier content.
pub fn pointers(folder: &Path, moved: Option<&Path>) -> Vec<Message> {
    let mut lines: Vec<_> = moved_line(moved).lines().map(Message::pointer).collect();
    lines.push(Message::pointer(format!("files: {}", folder.display())));
    lines
}

/// Returns a message line that says where earlier results were moved, or an empty string if none
/// were.
pub fn moved_line(moved: Option<&Path>) -> String {
    moved.map_or_else(String::new, |moved| {
        format!("the earlier measurement is now in {}\n", shown_path(moved))
    })
}

/// Returns the command that created `folder`. Directories from versions without a `format` field
/// are recognized by their contents.
pub fn made_by(folder: &Path) -> Option<OutputCommand> {
    if folder.join("plan.json").exists() {
        return Some(OutputCommand::Run);
    }
    if let Some(record) = record(&folder.join("run.json")) {
        return match record.get("format").and_then(Value::as_str) {
            Some(formats::VERIFY_RUN) => Some(OutputCommand::Verify),
            Some(formats::REPLAY_RUN) => Some(OutputCommand::Replay),
            None if has_fields(&record, &["version", "tolerance", "timeline"]) => {
                Some(OutputCommand::Replay)
            }
            None if has_fields(&record, &["version", "tolerance", "matrix"]) => {
                Some(OutputCommand::Verify)
            }
            _ => None,
        };
    }
    if has_header(&folder.join("metrics.csv"), METRICS) {
        return Some(OutputCommand::Report);
    }
    has_header(&folder.join("footprint.csv"), FOOTPRINT).then_some(OutputCommand::Bench)
}

fn has_fields(record: &Value, fields: &[&str]) -> bool {
    fields.iter().all(|field| record.get(field).is_some())
}

fn has_header(path: &Path, header: &str) -> bool {
    first_line(path).is_some_and(|line| line.starts_with(header))
}

/// Opens `path` only if it is a regular file, since reading a pipe or device may never end.
fn open_regular(path: &Path) -> Option<File> {
    fs::metadata(path).ok().filter(fs::Metadata::is_file)?;
    File::open(path).ok()
}

fn record(path: &Path) -> Option<Value> {
    crate::json::from_reader(BufReader::new(open_regular(path)?.take(MAX_RECORD_BYTES))).ok()
}

fn first_line(path: &Path) -> Option<String> {
    let mut line = String::new();
    let mut file = BufReader::new(open_regular(path)?.take(1_000));
    file.read_line(&mut line).ok()?;
    Some(line.trim_end().to_owned())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn record_with_format(format: &str) -> String {
        format!(r#"{{"format": "{format}"}}"#)
    }

    #[test]
    fn output_directory_is_reusable_only_by_same_command() {
        use OutputCommand::{Bench, Replay, Report, Run, Verify};
        let base = tempfile::tempdir().unwrap();
        let with = |name: &str, file: &str, text: &str| {
            let folder = base.path().join(name);
            fs::create_dir_all(&folder).unwrap();
            fs::write(folder.join(file), text).unwrap();
            folder
        };
        let old_verify = r#"{"version":"0.1.0","tolerance":"","matrix":{}}"#;
        let old_replay = r#"{"version":"","tolerance":"","timeline":""}"#;
        for (name, file, text, maker) in [
            (
                "verify",
                "run.json",
                &record_with_format(formats::VERIFY_RUN)[..],
                Some(Verify),
            ),
            ("old-verify", "run.json", old_verify, Some(Verify)),
            (
                "replay",
                "run.json",
                &record_with_format(formats::REPLAY_RUN),
                Some(Replay),
            ),
            ("old-replay", "run.json", old_replay, Some(Replay)),
            ("run", "plan.json", "{}", Some(Run)),
            ("report", "metrics.csv", METRICS, Some(Report)),
            ("bench", "footprint.csv", FOOTPRINT, Some(Bench)),
            ("foreign-run", "run.json", r#"{"version":"3"}"#, None),
            ("foreign-result", "result.json", "{}", None),
            ("thesis", "metrics.csv", "metric,value\n", None),
        ] {
            let folder = with(name, file, text);
            assert_eq!(made_by(&folder), maker, "{name}");
            for requester in [Verify, Replay, Run, Report, Bench] {
                let allowed = check(&folder, requester).is_ok();
                assert_eq!(allowed, maker == Some(requester), "{name}, {requester:?}");
            }
        }
        let empty = base.path().join("empty");
        fs::create_dir(&empty).unwrap();
        let killed = with("killed", ".longhaul-x1.part", "");
        for movable in [empty, base.path().join("new/deep"), killed] {
            check(&movable, Verify).unwrap();
        }
        let file = with("thesis", "text", "").join("text");
        assert!(matches!(
            check(&file, Verify),
            Err(OutputDirectoryError::File(_))
        ));
    }

    #[test]
    fn earlier_measurement_is_moved_aside() {
        let base = tempfile::tempdir().unwrap();
        let folder = base.path().join("net");
        let measure = |result: &str| {
            let moved = begin(&folder, OutputCommand::Verify).unwrap();
            let record = format!(r#"{{"format": "{}"}}"#, formats::VERIFY_RUN);
            fs::write(folder.join("run.json"), record).unwrap();
            fs::write(folder.join("result.json"), result).unwrap();
            moved
        };
        assert_eq!(measure("first"), None);
        assert_eq!(measure("second"), Some(base.path().join("net.1")));
        assert_eq!(measure("third"), Some(base.path().join("net.2")));
        for (name, expected) in [("net.1", "first"), ("net.2", "second"), ("net", "third")] {
            let result = fs::read_to_string(base.path().join(name).join("result.json"));
            assert_eq!(result.unwrap(), expected);
        }

        std::os::unix::fs::symlink("net", base.path().join("latest")).unwrap();
        let moved = begin(&base.path().join("latest"), OutputCommand::Verify)
            .unwrap()
            .unwrap();
        assert!(moved.ends_with("net.3") && fs::read_dir(&folder).unwrap().next().is_none());

        // Exercise the fallback for directories that cannot be renamed, such as mount points.
        measure("fourth");
        fs::write(folder.join("net.csv"), "mine").unwrap();
        let inside = move_inside(&folder, OutputCommand::Verify).unwrap();
        let result = fs::read_to_string(inside.join("result.json")).unwrap();
        assert_eq!(result, "fourth");
        assert!(folder.join("net.csv").exists() && !folder.join("result.json").exists());
    }
}
