//! The types with which each file format registers its parser.

use std::error::Error;

use longhaul_core::topology::NodeName;

use crate::address_list::AddressList;
use crate::error::ReadError;
use crate::imported_network::{ImportScope, ImportedNetwork};
use crate::read_options::ReadOptions;
use longhaul_matrix::DelayMatrix;

/// A format that is detected from a file's contents.
pub(super) struct DetectedFormat {
    pub(super) recognises: fn(&str) -> bool,
    pub(super) parse: ParseFn,
}

/// A parser that takes the file name (for errors), the text, the options and the scope.
pub(super) type ParseFn =
    fn(&str, &str, ReadOptions, ImportScope) -> Result<ImportedNetwork, ReadError>;

/// A format selected with `matrix convert --from`, because it cannot be detected or spans several
/// files.
#[derive(Debug, Clone, Copy)]
pub struct NamedFormat {
    pub name: &'static str,
    /// A short description of the files in this format.
    pub what: &'static str,
    pub reader: FormatReader,
}

/// A function that builds a matrix. The variants differ in the input that the function takes.
#[derive(Debug, Clone, Copy)]
pub enum FormatReader {
    /// Takes one file: its name for errors, and its contents.
    File(fn(&str, &[u8], ReadOptions) -> Result<DelayMatrix, BoxError>),
    Nodes(fn(&[NodeFile], &AddressList, ReadOptions) -> Result<DelayMatrix, ReadError>),
    Logs(fn(&[PingLog], &AddressList, ReadOptions) -> Result<DelayMatrix, ReadError>),
    /// Takes several files whose contents identify the nodes.
    Files(fn(&[PlainFile], &AddressList, ReadOptions) -> Result<DelayMatrix, ReadError>),
}

type BoxError = Box<dyn Error + Send + Sync>;

/// One node's input file: the node's name, the file name used in errors, and the contents.
pub type NodeFile = (NodeName, String, Vec<u8>);

/// An input file: the name used in errors, and the contents.
pub type PlainFile = (String, Vec<u8>);

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PingLog {
    pub from: NodeName,
    /// The pinged node, if the log has a single target. Otherwise targets are resolved by name or
    /// address.
    pub to: Option<NodeName>,
    pub file: String,
    pub bytes: Vec<u8>,
}
