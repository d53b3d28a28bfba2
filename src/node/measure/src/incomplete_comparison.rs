//! Adjusts a comparison for nodes and paths that were not measured. Performs no I/O.

use std::collections::BTreeSet;

use longhaul_core::topology::NodeIndex;
use longhaul_core::units::Span;

use super::missing_nodes::MissingNodes;
use super::results::{DelayComparison, PathResult, Verdict, VerdictReason, overall_verdict};

impl DelayComparison {
    /// Passes the paths that are too slow by no more than the `wait` of probes behind each other.
    #[must_use]
    pub fn allowing_contention(mut self, wait: impl Fn(NodeIndex, NodeIndex) -> Span) -> Self {
        for path in &mut self.paths {
            let (Some(VerdictReason::Delay), Some(error)) = (path.cause, path.error) else {
                continue;
            };
            let wait = wait(path.from, path.to);
            let rest = Span::from_nanos(
                error
                    .magnitude()
                    .as_nanos()
                    .saturating_sub((wait + path.chance.1).as_nanos()),
            );
            if error.as_nanos() > 0
                && wait > Span::ZERO
                && self.tolerance.allows(path.intended_median, rest)
            {
                path.cause = None;
                path.verdict = Verdict::Pass;
            }
        }
        self.verdict = overall_verdict(&self.paths);
        self
    }

    /// Passes every path on which probes arrived, whatever their delay.
    #[must_use]
    pub fn judging_only_reachability(mut self) -> Self {
        use VerdictReason::{Delay, LineLate, NotHeld, TooFewProbes};
        for path in &mut self.paths {
            if matches!(path.cause, Some(Delay | LineLate | NotHeld | TooFewProbes)) {
                path.cause = None;
                path.probes_needed = None;
                path.verdict = Verdict::Pass;
            }
        }
        self.verdict = overall_verdict(&self.paths);
        self
    }

    /// Removes the paths from nodes that send no probes. Their replies still count in the others'
    /// round trips.
    #[must_use]
    pub fn without_senders(mut self, nodes: &BTreeSet<NodeIndex>) -> Self {
        if !nodes.is_empty() {
            self.paths.retain(|path| !nodes.contains(&path.from));
            self.verdict = overall_verdict(&self.paths);
        }
        self
    }

    /// Removes the paths in `apart`, whose nodes share no network. If no path is left, the verdict
    /// is `NotMeasured`.
    #[must_use]
    pub fn without_paths(mut self, apart: &BTreeSet<(NodeIndex, NodeIndex)>) -> Self {
        if !apart.is_empty() {
            self.paths
                .retain(|path| !apart.contains(&(path.from, path.to)));
            self.verdict = overall_verdict(&self.paths);
        }
        self
    }

    /// Marks all paths of the `missing` nodes as failed, which also fails the comparison.
    #[must_use]
    pub fn without(mut self, missing: MissingNodes) -> Self {
        for path in &mut self.paths {
            if missing.concerns(path.from, path.to) {
                path.verdict = Verdict::Fail;
                path.cause = None;
            }
        }
        if !missing.is_empty() {
            self.verdict = Verdict::Fail;
        }
        self.missing = missing;
        self
    }

    pub fn lacks(&self, path: &PathResult) -> bool {
        self.missing.concerns(path.from, path.to)
    }

    /// Returns two flags: whether the intended one-way delay is known, and whether the intended
    /// round-trip time is.
    pub fn intention_known(&self, path: &PathResult) -> (bool, bool) {
        let there = self.missing.knows_row(path.from);
        (there, there && self.missing.knows_row(path.to))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::compare;
    use crate::fixtures::{TOLERANCE, matrix, sample};

    #[test]
    fn missing_node_fails_only_its_paths() {
        let matrix = matrix(3, |_, _| 0);
        let samples: Vec<_> = matrix
            .paths()
            .map(|path| sample(path, 0, Some(0), None))
            .collect();
        let whole = compare(&matrix, &samples, TOLERANCE);
        assert_eq!(whole.clone().without(MissingNodes::default()), whole);
        assert_eq!(whole.verdict, Verdict::Pass);
        let without = whole.without(MissingNodes::new([]).and_unknown([(1, "gone".to_owned())]));
        assert_eq!(without.verdict, Verdict::Fail);
        for path in &without.paths {
            let touches = path.from == 1 || path.to == 1;
            assert_eq!(path.verdict == Verdict::Fail, touches, "{path:?}");
            assert_eq!(without.lacks(path), touches, "{path:?}");
            assert_eq!(without.intention_known(path), (path.from != 1, !touches));
        }
        let paths = [0, 1].map(|node| without.missing.paths_of(node, 3));
        assert_eq!(paths, [0, 4]);
    }
}
