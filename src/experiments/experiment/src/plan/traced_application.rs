//! The application file that takes the place of traces in a plan and in its run.

use std::path::Path;

use longhaul_application::traces::{self, ImportedTraces, TraceError};
use longhaul_formats::{Place, ReadError};

/// Starts each of the leading lines with a warning, so that the copy in a run keeps them.
const WARNING: &str = "# Warning about the traces: ";

/// Returns the file for the result of importing `path`.
pub(crate) fn file(
    path: &Path,
    imported: Result<ImportedTraces, TraceError>,
) -> Result<Vec<u8>, ReadError> {
    let imported = imported.map_err(|error| ReadError {
        file: path.display().to_string(),
        place: Place::File,
        problem: Box::new(std::io::Error::other(error.to_string()).into()),
    })?;

    let omissions = &imported.omissions;
    let warning = (!omissions.is_empty()).then(|| format!("{WARNING}left out {omissions}"));
    let mut lines = Vec::from_iter(warning);
    lines.push(imported.to_yaml());
    Ok(lines.join("\n").into_bytes())
}

/// Converts the content of `path` if it has traces, and returns any other content unchanged.
pub(crate) fn without_traces(path: &Path, bytes: Vec<u8>) -> Result<Vec<u8>, ReadError> {
    if traces::recognises(&bytes) {
        file(path, traces::import(bytes.as_slice()))
    } else {
        Ok(bytes)
    }
}

/// Returns the warnings of a converted file.
pub(crate) fn warnings(file: &[u8]) -> impl Iterator<Item = &str> {
    file.split(|byte| *byte == b'\n')
        .map_while(|line| std::str::from_utf8(line.strip_prefix(WARNING.as_bytes())?).ok())
}
