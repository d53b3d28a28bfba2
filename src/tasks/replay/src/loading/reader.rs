//! [`TimelineReader`]: the source of the files that a timeline names.

use std::error::Error;
use std::path::Path;

use longhaul_formats::{ReadError, ReadOptions};
use longhaul_network::intended::{IntendedNetwork, LookupNode};

/// An error of a [`TimelineReader`], which is passed on unchanged.
pub type ReaderError = Box<dyn Error + Send + Sync>;

/// Reads files with the user's options for tables, and shows notes on how they were interpreted.
pub trait TimelineReader {
    fn options(&self) -> ReadOptions;

    /// Returns a reader that does not split round-trip times.
    fn for_one_way_delays(&self) -> Box<dyn TimelineReader>;

    /// Returns the reason why the options do not suit a file without tables, if they do not.
    fn without_tables(&self) -> Option<&'static str>;

    /// Reads a file that is not a delay matrix.
    fn read_table(&self, path: &Path) -> Result<Vec<u8>, ReadError>;

    /// Reads a file of delays, or standard input for `-`.
    fn read_file(&self, path: &Path) -> Result<Vec<u8>, ReadError>;

    /// Reads a matrix or an impairment file. If `nodes` is given, the file may specify delays
    /// between the members' regions.
    fn read_network(
        &self,
        path: &Path,
        nodes: Option<&[LookupNode]>,
    ) -> Result<IntendedNetwork, ReaderError>;

    /// Parses a matrix or an impairment file whose `bytes` have been read already.
    fn parse_network(&self, path: &Path, bytes: &[u8]) -> Result<IntendedNetwork, ReaderError>;

    /// Fails if an option applied to none of the files that were read.
    fn check_used(&self) -> Result<(), ReaderError>;

    fn note(&self, note: &str);
}
