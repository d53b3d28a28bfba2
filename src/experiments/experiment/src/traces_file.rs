//! Reads files of distributed traces, plain or gzipped.
//!
//! A plan sees such a file as the application that it yields. Its run therefore stores that
//! application, and none of the attributes in the traces.

use std::io::{self, BufRead, BufReader, Read};
use std::path::Path;

use flate2::bufread::MultiGzDecoder;

use crate::plan::traced_application;
use longhaul_application::traces::{self, HEAD_BYTES, ImportedTraces, TraceError};
use longhaul_core::limited_reader::{LimitedReader, MAX_FILE_BYTES};
use longhaul_core::text_decoding::TextReader;
use longhaul_formats::{ReadError, read_bytes};

const GZIP_MAGIC: [u8; 2] = [0x1f, 0x8b];

/// The Collector can compress its files with zstd.
const ZSTD_MAGIC: [u8; 4] = [0x28, 0xb5, 0x2f, 0xfd];

fn open(path: &Path) -> io::Result<Box<dyn Read>> {
    let mut file = BufReader::with_capacity(HEAD_BYTES, LimitedReader::open(path)?);
    if file.fill_buf()?.starts_with(&ZSTD_MAGIC) {
        return Err(io::Error::other(
            "the file is packed with zstd; unpack it with `zstd -d`",
        ));
    }
    Ok(if file.fill_buf()?.starts_with(&GZIP_MAGIC) {
        Box::new(MultiGzDecoder::new(file))
    } else {
        Box::new(file)
    })
}

/// Returns `true` if `path` is a regular file with traces.
pub fn has_traces(path: &Path) -> bool {
    let mut head = Vec::new();
    // A pipe can be read only once.
    if path.is_file()
        && let Ok(file) = open(path)
    {
        // Damage is reported when the whole file is read.
        let _ = TextReader::new(file)
            .take(HEAD_BYTES as u64)
            .read_to_end(&mut head);
    }
    traces::recognises(&head)
}

/// Derives an application from the traces in a file.
pub fn import(path: &Path) -> Result<ImportedTraces, TraceError> {
    read(path, |content| traces::import(content))
}

/// Passes the unpacked content of a file to `parse`.
pub fn read<T>(
    path: &Path,
    parse: impl FnOnce(&mut dyn Read) -> Result<T, TraceError>,
) -> Result<T, TraceError> {
    if path
        .metadata()
        .is_ok_and(|file| file.len() >= MAX_FILE_BYTES)
    {
        return Err(too_large());
    }

    let mut content = open(path)
        .map_err(|error| TraceError::Read(error.into()))?
        .take(MAX_FILE_BYTES);
    let parsed = parse(&mut content);
    if content.limit() == 0 {
        return Err(too_large());
    }
    parsed
}

/// Reads a file that a plan names. Traces are converted while they are read.
pub fn read_plan_input(path: &Path) -> Result<Vec<u8>, ReadError> {
    if has_traces(path) {
        traced_application::file(path, import(path))
    } else {
        read_bytes(path)
    }
}

fn too_large() -> TraceError {
    let error = io::Error::other(format!(
        "traces are limited to {} GiB, also when unpacked; export a shorter period",
        MAX_FILE_BYTES >> 30
    ));
    TraceError::Read(error.into())
}
