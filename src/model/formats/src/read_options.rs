//! [`ReadOptions`]: how to interpret a file of delays.

use longhaul_core::units::DelayUnit;

use crate::imported_network::ImportedNetwork;

/// Conversion of an RTT table into one-way delays.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RttSplit {
    /// The path from i to j gets half of the round trip `r[i][j]`.
    Halves,
}

/// Whether a table's rows, or the outer keys of a JSON object, represent senders or receivers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RowEnds {
    /// Each row holds the delays from its node.
    Senders,
    /// Each row holds the delays to its node.
    Receivers,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ReadOptions {
    /// How to split round-trip times. With `None`, files of round trips are rejected. If set,
    /// values of undeclared kind are treated as round trips.
    pub split_rtt: Option<RttSplit>,
    /// The unit for files that declare none. With `None`, graphs are rejected and tables default to
    /// milliseconds.
    pub latency_unit: Option<DelayUnit>,
    /// If `true`, impairments that a matrix cannot hold are dropped with a comment instead of
    /// causing an error.
    pub ignore_unsupported: bool,
    /// The row orientation; `None` uses the file's declaration and defaults to senders.
    pub rows: Option<RowEnds>,
}

impl ReadOptions {
    /// Halves all delays if `split_rtt` is set.
    pub(crate) fn split(self, mut import: ImportedNetwork) -> ImportedNetwork {
        if self.split_rtt.is_some() {
            import.matrix = import.matrix.halved();
        }
        import
    }
}
