//! The line format of a state file: a header with the managers' names, then one record per line.
//!
//! Each line ends with a running checksum, so missing or changed lines are detected. Version 1
//! files have only records.

use serde::{Deserialize, Serialize};

use longhaul_consensus::raft::StateRecord;
use longhaul_core::formats;

/// The text before and after the eight hex digits of a checksum.
const CHECKSUM_DELIMITERS: (&str, &str) = (",\"sum\":\"", "\"}");

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct FileHeader {
    format: String,
    /// The domain name of each manager. Stored votes are one-based positions in this list.
    #[serde(default)]
    pub(super) managers: Vec<String>,
}

impl FileHeader {
    pub(super) fn new(managers: &[String]) -> Self {
        Self {
            format: formats::MANAGER_STATE.to_owned(),
            managers: managers.to_vec(),
        }
    }
}

/// The running CRC-32 of all lines so far.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Checksum(u32);

impl Checksum {
    /// Serializes `document`, which must be a JSON object, as a line with the updated checksum.
    pub(super) fn line(&mut self, document: &impl Serialize) -> serde_json::Result<String> {
        let mut text = serde_json::to_string(document)?;
        text.pop();
        self.add(&text);
        Ok(format!(
            "{text}{}{:08x}{}\n",
            CHECKSUM_DELIMITERS.0, self.0, CHECKSUM_DELIMITERS.1
        ))
    }

    fn add(&mut self, text: &str) {
        let mut hasher = crc32fast::Hasher::new_with_initial(self.0);
        hasher.update(text.as_bytes());
        self.0 = hasher.finalize();
    }

    /// Adds a line to the running checksum and returns `true` if the checksum stored in the line
    /// matches.
    fn verify(&mut self, line: &str) -> bool {
        let Some((text, end)) = line.rsplit_once(CHECKSUM_DELIMITERS.0) else {
            return false;
        };
        self.add(text);
        end == format!("{:08x}{}", self.0, CHECKSUM_DELIMITERS.1)
    }
}

/// The reason why a line of a state file is invalid.
#[derive(Debug, thiserror::Error)]
pub(super) enum LineError {
    #[error("the header line is missing")]
    MissingHeader,
    #[error(transparent)]
    InvalidHeader(serde_json::Error),
    #[error("checksum mismatch: the line was modified")]
    HeaderChecksum,
    #[error("checksum mismatch: the line was modified, or an earlier line is missing")]
    RecordChecksum,
    #[error("invalid record ({0})")]
    InvalidRecord(serde_json::Error),
}

/// Parses and verifies the lines of a state file in order.
#[derive(Debug, Default)]
pub(super) struct StateFileReader {
    pub(super) sum: Checksum,
    /// The file's header. Version 1 files have none.
    pub(super) head: Option<FileHeader>,
    lines: usize,
}

impl StateFileReader {
    /// Parses the next line. Returns `None` for the header.
    pub(super) fn read(&mut self, line: &str) -> Result<Option<StateRecord>, LineError> {
        self.lines += 1;
        if self.lines == 1 && line.starts_with("{\"format\":") {
            return self.read_head(line).map(|()| None);
        }
        if self.head.is_none() && line.contains(CHECKSUM_DELIMITERS.0) {
            return Err(LineError::MissingHeader);
        }
        if self.head.is_some() && !self.sum.verify(line) {
            return Err(LineError::RecordChecksum);
        }
        longhaul_core::json::from_str(line)
            .map(Some)
            .map_err(LineError::InvalidRecord)
    }

    fn read_head(&mut self, line: &str) -> Result<(), LineError> {
        let head = longhaul_core::json::from_str(line).map_err(LineError::InvalidHeader)?;
        if !self.sum.verify(line) {
            return Err(LineError::HeaderChecksum);
        }
        self.head = Some(head);
        Ok(())
    }
}

/// Returns the format version in a header line, or `None` if it is the current one.
pub(super) fn other_format(line: &str) -> Option<String> {
    let head: FileHeader = longhaul_core::json::from_str(line).ok()?;
    Some(head.format).filter(|format| format != formats::MANAGER_STATE)
}
