//! [`DelayMatrix`]: a square matrix of one-way delays, validated on construction.

use longhaul_core::topology::{NodeIndex, NodeName};
use longhaul_core::units::{Delay, Rtt};

/// Maximum number of nodes in a matrix. At eight bytes per path this is 512 MiB, and a placement
/// problem needs three times as much again.
pub const MAX_NODES: usize = 8_192;

/// Maximum one-way delay of a path.
pub const MAX_DELAY: Delay = Delay::from_millis(60_000);

/// An error building a matrix. Indices are 0-based; file readers translate them to lines and
/// columns.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum MatrixError {
    #[error("a delay matrix needs at least 2 nodes, this one has {0}")]
    TooFewNodes(usize),
    #[error("a delay matrix has at most {MAX_NODES} nodes, this one has {0}")]
    TooManyNodes(usize),
    #[error("a delay matrix for {nodes} nodes needs {} entries, but {delays} were given", nodes * nodes)]
    NotSquare { nodes: usize, delays: usize },
    #[error("duplicate node name `{name}` at positions {} and {}", first + 1, second + 1)]
    DuplicateName {
        name: NodeName,
        first: NodeIndex,
        second: NodeIndex,
    },
    #[error("the delay from `{name}` to itself is {delay}; the diagonal must be 0")]
    NonZeroDiagonal {
        name: NodeName,
        node: NodeIndex,
        delay: Delay,
    },
    #[error("the delay from `{from}` to `{to}` is {delay}; at most {MAX_DELAY} is allowed")]
    TooLong {
        from: NodeName,
        to: NodeName,
        place: (NodeIndex, NodeIndex),
        delay: Delay,
    },
}

/// Free-text provenance of a matrix, preserved when it is converted.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Metadata {
    pub source: Option<String>,
    pub date: Option<String>,
    /// Any other `# key: value` lines and comments, in order.
    pub comments: Vec<String>,
}

/// N×N one-way delays: `d[i][j]` is the delay from node i to node j.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DelayMatrix {
    names: Vec<NodeName>,
    delays: Vec<Delay>,
    pub metadata: Metadata,
    /// Assumptions made while reading the file, which may be wrong.
    remarks: Vec<String>,
}

impl DelayMatrix {
    /// Checks and builds a matrix from names and row-major delays.
    pub fn new(names: Vec<NodeName>, delays: Vec<Delay>) -> Result<Self, MatrixError> {
        let n = names.len();
        if n < 2 {
            return Err(MatrixError::TooFewNodes(n));
        }
        if n > MAX_NODES {
            return Err(MatrixError::TooManyNodes(n));
        }
        if delays.len() != n * n {
            return Err(MatrixError::NotSquare {
                nodes: n,
                delays: delays.len(),
            });
        }
        check_names(&names)?;
        check_delays(&names, &delays)?;
        Ok(Self {
            names,
            delays,
            metadata: Metadata::default(),
            remarks: vec![],
        })
    }

    /// Builds a matrix with the same delay between all nodes.
    pub fn uniform(names: Vec<NodeName>, delay: Delay) -> Result<Self, MatrixError> {
        let nodes = names.len();
        if nodes > MAX_NODES {
            return Err(MatrixError::TooManyNodes(nodes));
        }

        let mut delays = vec![delay; nodes * nodes];
        for own in delays.iter_mut().step_by(nodes + 1) {
            *own = Delay::ZERO;
        }
        Self::new(names, delays)
    }

    /// Returns the assumptions made while reading the file. Commands print them; they are not
    /// saved.
    pub fn remarks(&self) -> &[String] {
        &self.remarks
    }

    /// Copies the metadata and remarks of `other`, from which this matrix was derived.
    pub fn keep_origin_of(&mut self, other: &Self) {
        self.metadata = other.metadata.clone();
        self.remarks.clone_from(&other.remarks);
    }

    /// Records an assumption made while reading the file.
    pub fn remark(&mut self, remark: String) {
        self.remarks.push(remark);
    }

    /// Removes an assumption that does not hold after all.
    pub fn withdraw_remark(&mut self, remark: &str) {
        self.remarks.retain(|known| known != remark);
    }

    /// Returns the transposed matrix.
    #[must_use]
    pub fn transposed(mut self) -> Self {
        let n = self.len();
        self.delays = (0..n * n)
            .map(|index| self.delays[index % n * n + index / n])
            .collect();
        self
    }

    pub fn len(&self) -> usize {
        self.names.len()
    }

    /// Always returns `false`: a matrix has at least two nodes.
    pub fn is_empty(&self) -> bool {
        self.names.is_empty()
    }

    pub fn names(&self) -> &[NodeName] {
        &self.names
    }

    /// Returns all delays in row-major order.
    pub fn delays(&self) -> &[Delay] {
        &self.delays
    }

    /// Returns the one-way delay of a path. Panics if an index is out of range.
    pub fn delay(&self, from: NodeIndex, to: NodeIndex) -> Delay {
        self.delays[from * self.len() + to]
    }

    /// Returns the sum of the delays in both directions between two nodes.
    pub fn round_trip(&self, from: NodeIndex, to: NodeIndex) -> Rtt {
        self.delay(from, to).round_trip(self.delay(to, from))
    }

    /// Treats each entry as a round-trip time and halves it to get the one-way delay.
    #[must_use]
    pub fn halved(mut self) -> Self {
        let n = self.len();
        for (index, delay) in self.delays.iter_mut().enumerate() {
            *delay = half(Rtt::from_nanos(delay.as_nanos()), index / n < index % n);
        }
        self
    }

    /// Returns all ordered pairs of distinct nodes, row by row.
    pub fn paths(&self) -> impl Iterator<Item = (NodeIndex, NodeIndex)> + use<> {
        let n = self.len();
        (0..n).flat_map(move |from| {
            (0..n)
                .filter(move |to| *to != from)
                .map(move |to| (from, to))
        })
    }

    /// Returns all delays in milliseconds, in row-major order, for assertions in tests.
    pub fn millis(&self) -> Vec<f64> {
        self.delays
            .iter()
            .map(|delay| delay.as_millis_f64())
            .collect()
    }
}

/// Halves a round-trip time. If it is odd, the extra nanosecond goes to the path above the
/// diagonal, so that both directions of a symmetric table add up to the round trip.
pub fn half(rtt: Rtt, above_diagonal: bool) -> Delay {
    let (larger, smaller) = rtt.split_evenly();
    if above_diagonal { larger } else { smaller }
}

fn check_names(names: &[NodeName]) -> Result<(), MatrixError> {
    let mut seen = std::collections::BTreeMap::new();
    for (second, name) in names.iter().enumerate() {
        if let Some(first) = seen.insert(name, second) {
            return Err(MatrixError::DuplicateName {
                name: name.clone(),
                first,
                second,
            });
        }
    }
    Ok(())
}

fn check_delays(names: &[NodeName], delays: &[Delay]) -> Result<(), MatrixError> {
    let n = names.len();
    for (index, delay) in delays.iter().enumerate() {
        let from = index / n;
        let to = index % n;
        if from == to && *delay != Delay::ZERO {
            return Err(MatrixError::NonZeroDiagonal {
                name: names[from].clone(),
                node: from,
                delay: *delay,
            });
        }
        if *delay > MAX_DELAY {
            return Err(MatrixError::TooLong {
                from: names[from].clone(),
                to: names[to].clone(),
                place: (from, to),
                delay: *delay,
            });
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn matrix(names: &str, ms: &[u64]) -> Result<DelayMatrix, MatrixError> {
        let names = names.split(' ').map(|name| name.parse().unwrap());
        let delays = ms.iter().map(|ms| Delay::from_millis(*ms));
        DelayMatrix::new(names.collect(), delays.collect())
    }

    #[test]
    fn rows_are_senders() {
        let matrix = matrix("a b c", &[0, 1, 2, 3, 0, 5, 6, 7, 0]).unwrap();
        assert_eq!(matrix.delay(0, 2), Delay::from_millis(2));
        assert_eq!(matrix.delay(2, 0), Delay::from_millis(6));
        assert_eq!(matrix.round_trip(0, 2), Rtt::from_millis(8));
        let paths: Vec<_> = matrix.paths().collect();
        assert_eq!(paths, [(0, 1), (0, 2), (1, 0), (1, 2), (2, 0), (2, 1)]);
    }

    #[test]
    fn rejects_invalid_matrices() {
        for (names, ms, message) in [
            (
                "a",
                &[0][..],
                "a delay matrix needs at least 2 nodes, this one has 1",
            ),
            (
                "a b",
                &[0, 1, 2],
                "a delay matrix for 2 nodes needs 4 entries, but 3 were given",
            ),
            (
                "a b a",
                &[0; 9],
                "duplicate node name `a` at positions 1 and 3",
            ),
            (
                "a b",
                &[0, 1, 2, 3],
                "the delay from `b` to itself is 3ms; the diagonal must be 0",
            ),
            (
                "a b",
                &[0, 60_001, 2, 0],
                "the delay from `a` to `b` is 60.001s; at most 60s is allowed",
            ),
        ] {
            assert_eq!(matrix(names, ms).unwrap_err().to_string(), message);
        }
        let names: Vec<NodeName> = (0..=MAX_NODES).map(NodeName::numbered).collect();
        let many = DelayMatrix::new(names, Vec::new());
        assert_eq!(many, Err(MatrixError::TooManyNodes(8_193)));
    }

    #[test]
    fn accepts_maximum_delay() {
        assert!(matrix("a b", &[0, 60_000, 0, 0]).is_ok());
    }
}
