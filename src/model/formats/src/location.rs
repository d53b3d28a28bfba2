//! [`Place`] and [`Kind`]: the location of a value in a file, and whether it is one-way or
//! round-trip.

use std::fmt;

use longhaul_core::topology::NodeName;

/// A location in a file. Lines and columns are 1-based; a column is a field, not a character.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Place {
    File,
    Line(u64),
    Column {
        line: u64,
        column: usize,
    },
    /// The position of a delay in a JSON matrix.
    Element {
        /// The 0-based row and column.
        index: (usize, usize),
        from: NodeName,
        to: NodeName,
    },
    Path {
        line: u64,
        column: usize,
        from: NodeName,
        to: NodeName,
    },
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::File => Ok(()),
            Self::Line(line) => write!(f, ":{line}"),
            Self::Column { line, column } => write!(f, ":{line}: column {column}"),
            Self::Element {
                index: (row, column),
                from,
                to,
            } => {
                write!(f, ": delays_ns[{row}][{column}] (path `{from}` → `{to}`)")
            }
            Self::Path {
                line,
                column,
                from,
                to,
            } => write!(f, ":{line}: column {column} (path `{from}` → `{to}`)"),
        }
    }
}

/// The kind of values in a file: one-way delays or round-trip times.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Kind {
    /// One-way delays, the default for files that declare no kind.
    #[default]
    OneWay,
    Rtt,
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::OneWay => "one-way delay",
            Self::Rtt => "round-trip time",
        })
    }
}
