//! [`Difference`]: path-by-path comparison of two matrices.

use std::collections::HashMap;

use super::delay_matrix::DelayMatrix;
use longhaul_core::topology::{NodeIndex, NodeName};
use longhaul_core::units::{Delay, Deviation, Span};

/// An error comparing two matrices whose nodes differ.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CompareError {
    #[error(
        "the matrices have {left} and {right} nodes; only matrices with the same nodes can be \
         compared"
    )]
    Size { left: usize, right: usize },
    #[error(
        "node `{0}` is only in the first matrix; both must have the same node names, unless one \
         of them has no names"
    )]
    Missing(NodeName),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PathDifference {
    /// The sender, as numbered in the first matrix.
    pub from: NodeIndex,
    /// The receiver, as numbered in the first matrix.
    pub to: NodeIndex,
    pub left: Delay,
    pub right: Delay,
}

impl PathDifference {
    /// Returns `right` minus `left`.
    pub fn difference(&self) -> Deviation {
        self.right.deviation(self.left)
    }
}

/// Per-path and aggregate differences between two matrices of the same nodes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Difference {
    /// Every path, in the row order of the first matrix.
    pub paths: Vec<PathDifference>,
    pub max: Span,
    /// The mean of the absolute differences, rounded to the nanosecond.
    pub mean_absolute: Span,
    /// The square root of the mean of the squared differences, rounded to the nanosecond.
    pub root_mean_square: Span,
}

impl Difference {
    /// Compares two matrices, matching nodes by name. If either matrix has only default names (n1
    /// to nN), nodes are matched by index.
    pub fn between(left: &DelayMatrix, right: &DelayMatrix) -> Result<Self, CompareError> {
        if left.len() != right.len() {
            return Err(CompareError::Size {
                left: left.len(),
                right: right.len(),
            });
        }
        let indices = matching(left, right)?;
        let paths: Vec<PathDifference> = left
            .paths()
            .map(|(from, to)| PathDifference {
                from,
                to,
                left: left.delay(from, to),
                right: right.delay(indices[from], indices[to]),
            })
            .collect();
        let absolute = paths
            .iter()
            .map(|path| path.difference().magnitude().as_nanos());
        let count = paths.len() as f64;
        let mean = absolute.clone().map(|ns| ns as f64).sum::<f64>() / count;
        let mean_square = absolute.clone().map(|ns| (ns as f64).powi(2)).sum::<f64>() / count;
        Ok(Self {
            max: Span::from_nanos(absolute.max().unwrap_or(0)),
            mean_absolute: span(mean),
            root_mean_square: span(mean_square.sqrt()),
            paths,
        })
    }

    /// Returns the paths that differ by more than `tolerance`, largest difference first.
    pub fn beyond(&self, tolerance: Span) -> Vec<PathDifference> {
        let mut paths = self.paths.clone();
        paths.retain(|path| path.difference().magnitude() > tolerance);
        paths.sort_by_key(|path| std::cmp::Reverse(path.difference().magnitude()));
        paths
    }
}

/// Returns the index in `right` of each node of `left`.
fn matching(left: &DelayMatrix, right: &DelayMatrix) -> Result<Vec<NodeIndex>, CompareError> {
    let indices: HashMap<&NodeName, NodeIndex> = right.names().iter().zip(0..).collect();
    let by_name = left
        .names()
        .iter()
        .map(|name| indices.get(name).copied().ok_or(name));
    match by_name.collect::<Result<_, _>>() {
        Ok(indices) => Ok(indices),
        Err(_) if is_numbered(left) || is_numbered(right) => Ok((0..left.len()).collect()),
        Err(name) => Err(CompareError::Missing(name.clone())),
    }
}

fn is_numbered(matrix: &DelayMatrix) -> bool {
    matrix
        .names()
        .iter()
        .zip(1..)
        .all(|(name, number)| *name == NodeName::numbered(number))
}

#[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)]
fn span(ns: f64) -> Span {
    Span::from_nanos(ns.round() as u64)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use proptest::prelude::*;

    fn matrix(names: &[&str], ms: &[u64]) -> DelayMatrix {
        let names = names.iter().map(|name| name.parse().unwrap()).collect();
        DelayMatrix::new(names, ms.iter().map(|ms| Delay::from_millis(*ms)).collect()).unwrap()
    }

    #[test]
    fn nodes_are_matched_by_name() {
        let left = matrix(&["a", "b"], &[0, 3, 7, 0]);
        let right = matrix(&["b", "a"], &[0, 7, 7, 0]);
        let difference = Difference::between(&left, &right).unwrap();
        assert_eq!(difference.max, Span::from_millis(4));
        assert_eq!(difference.mean_absolute, Span::from_millis(2));
        // sqrt((16 + 0) / 2) = 2.828427 ms
        assert_eq!(difference.root_mean_square, Span::from_nanos(2_828_427));
        let beyond = difference.beyond(Span::from_millis(3));
        assert_eq!(beyond.len(), 1);
        assert_eq!((beyond[0].from, beyond[0].to), (0, 1));
        assert_eq!(beyond[0].difference(), Deviation::from_nanos(4_000_000));
        assert_eq!(difference.beyond(Span::from_millis(4)), []);
    }

    #[test]
    fn unnamed_nodes_match_by_index() {
        let left = matrix(&["a", "b"], &[0, 3, 7, 0]);
        let right = matrix(&["n1", "n2"], &[0, 3, 7, 0]);
        assert_eq!(Difference::between(&left, &right).unwrap().max, Span::ZERO);
    }

    #[test]
    fn rejects_different_nodes() {
        let left = matrix(&["a", "b"], &[0, 3, 7, 0]);
        let other = matrix(&["a", "c"], &[0, 3, 7, 0]);
        assert_eq!(
            Difference::between(&left, &other).unwrap_err().to_string(),
            "node `b` is only in the first matrix; both must have the same node names, unless one of them has no names"
        );
    }

    proptest! {
        #[test]
        fn swapping_matrices_only_flips_sign(a in prop::collection::vec(0u64..60_000, 6), b in prop::collection::vec(0u64..60_000, 6)) {
            let build = |ms: &[u64]| matrix(&["a", "b", "c"], &[0, ms[0], ms[1], ms[2], 0, ms[3], ms[4], ms[5], 0]);
            let there = Difference::between(&build(&a), &build(&b)).unwrap();
            let back = Difference::between(&build(&b), &build(&a)).unwrap();
            prop_assert!(there.mean_absolute <= there.root_mean_square && there.root_mean_square <= there.max);
            prop_assert_eq!((there.max, there.mean_absolute, there.root_mean_square), (back.max, back.mean_absolute, back.root_mean_square));
            for (forward, reverse) in there.paths.iter().zip(&back.paths) {
                prop_assert_eq!(forward.difference().as_nanos(), -reverse.difference().as_nanos());
            }
            prop_assert_eq!(there.beyond(Span::ZERO).len(), a.iter().zip(&b).filter(|(a, b)| a != b).count());
        }
    }
}
