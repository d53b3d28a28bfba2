//! Marks paths as not measured if a busy machine explains their errors. Performs no I/O.

use std::collections::BTreeSet;

use longhaul_core::topology::NodeIndex;
use longhaul_core::units::Span;

use super::clock_offset::ComparisonBasis;
use super::results::{DelayComparison, PathResult, Verdict, VerdictReason, overall_verdict};

/// The least that a median rises if half of the probes are sent more than a millisecond late. It is
/// below a millisecond if the path has jitter.
const MIN_RISE: Span = Span::from_micros(500);

impl VerdictReason {
    pub const fn verdict(self) -> Verdict {
        match self {
            Self::Delay | Self::NotHeld | Self::Lost => Verdict::Fail,
            Self::ProbesLate
            | Self::ArrivalsUnrecorded
            | Self::LineLate
            | Self::TooFewProbes
            | Self::Interrupted => Verdict::NotMeasured,
        }
    }

    /// Returns `true` if the machine was too busy, so that measuring again may succeed.
    pub const fn is_busy_machine(self) -> bool {
        matches!(
            self,
            Self::ProbesLate | Self::ArrivalsUnrecorded | Self::LineLate
        )
    }
}

impl PathResult {
    pub fn met_busy_machine(&self) -> bool {
        self.cause.is_some_and(VerdictReason::is_busy_machine)
    }
}

impl DelayComparison {
    /// Accounts for packets that delay lines sent more than a millisecond late; `late` holds their
    /// number per node.
    ///
    /// Half of a path's probes must be late to raise its median. Paths whose median is too high are
    /// marked as not measured if their senders had enough late packets to explain all such paths. A
    /// median that is too low, or less than `MIN_RISE` too high, is never excused this way.
    #[must_use]
    pub fn with_late_packets(mut self, late: &[u64]) -> Self {
        let needed = self.late_packets_needed(late.len());
        let basis = self.basis;
        for path in self.paths.iter_mut().filter(|path| may_be_late(path)) {
            if senders(basis, path, late.len())
                .all(|node| late[node] > 0 && late[node] >= needed[node])
            {
                path.cause = Some(VerdictReason::LineLate);
                path.verdict = Verdict::NotMeasured;
            }
        }
        self.verdict = overall_verdict(&self.paths);
        self
    }

    /// Returns, for each node, how many late packets it takes to explain all its paths whose median
    /// delay is too high.
    pub fn late_packets_needed(&self, nodes: usize) -> Vec<u64> {
        let mut needed = vec![0; nodes];
        for path in self.paths.iter().filter(|path| may_be_late(path)) {
            let half = u64::from((path.sent - path.lost).div_ceil(2));
            let senders: Vec<NodeIndex> = senders(self.basis, path, nodes).collect();
            for node in &senders {
                needed[*node] += half.div_ceil(senders.len() as u64);
            }
        }
        needed
    }

    /// Marks the measurement as interrupted, so that it cannot pass.
    #[must_use]
    pub fn cut_short(mut self) -> Self {
        for path in &mut self.paths {
            if path.cause == Some(VerdictReason::ProbesLate) {
                path.cause = Some(VerdictReason::Interrupted);
            }
        }
        self.interrupted = true;
        self.verdict = self.verdict.max(Verdict::NotMeasured);
        self
    }

    /// Marks passing paths as not measured if they are in `unread`, the paths whose loss is unknown
    /// because of socket overflows.
    #[must_use]
    pub fn with_unread(mut self, unread: &BTreeSet<(NodeIndex, NodeIndex)>) -> Self {
        for path in &mut self.paths {
            if path.verdict == Verdict::Pass && unread.contains(&(path.from, path.to)) {
                path.cause = Some(VerdictReason::ArrivalsUnrecorded);
                path.verdict = Verdict::NotMeasured;
            }
        }
        self.verdict = overall_verdict(&self.paths);
        self
    }
}

/// Returns the nodes whose delay lines a path's probes pass: the sender, and for round trips the
/// receiver too.
fn senders(
    basis: ComparisonBasis,
    path: &PathResult,
    nodes: usize,
) -> impl Iterator<Item = NodeIndex> + use<> {
    let count = if basis == ComparisonBasis::OneWay {
        1
    } else {
        2
    };
    [path.from, path.to]
        .into_iter()
        .take(count)
        .filter(move |node| *node < nodes)
}

fn may_be_late(path: &PathResult) -> bool {
    let rise = path.error.filter(|error| error.as_nanos() > 0);
    path.cause == Some(VerdictReason::Delay)
        && rise.is_some_and(|rise| rise.magnitude() >= MIN_RISE)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::compare;
    use crate::fixtures::{TOLERANCE, matrix, sample};

    #[test]
    fn verdicts_report_their_cause() {
        use VerdictReason::{ArrivalsUnrecorded as Unrecorded, Delay, LineLate, Lost, ProbesLate};
        let matrix = matrix(2, |_, _| 20_000_000);
        // Each case lists the numbers of probes that arrived, were answered and were sent in time,
        // the delay error in µs, and the number of late packets.
        for (what, [arrivals, answers, known], offset, late, cause) in [
            ("all is well", [10, 10, 10], 100, 0, None),
            ("answers are lost", [10, 0, 10], 100, 0, None),
            ("half arrive", [5, 5, 10], 100, 0, None),
            ("too few arrive", [4, 4, 10], 100, 0, Some(Lost)),
            ("nothing arrives", [0, 0, 10], 0, 0, Some(Lost)),
            ("recorded in part", [3, 10, 10], 49, 0, Some(Unrecorded)),
            ("not recorded", [0, 10, 10], 0, 0, Some(Unrecorded)),
            ("all left late", [0, 0, 0], 0, 0, Some(ProbesLate)),
            ("some left in time", [3, 3, 3], 100, 0, None),
            ("too slow", [10, 10, 10], 5_000, 4, Some(Delay)),
            ("by a late line", [10, 10, 10], 5_000, 5, Some(LineLate)),
            ("too fast", [10, 10, 10], -5_000, 500, Some(Delay)),
        ] {
            let one_way = 20_000_000u64.saturating_add_signed(offset * 1_000);
            let samples: Vec<_> = (0..known)
                .map(|seq| {
                    let one_way = (seq < arrivals).then_some(one_way);
                    sample((0, 1), seq, one_way, (seq < answers).then_some(40_000_000))
                })
                .collect();
            let found = compare(&matrix, &samples, TOLERANCE).with_late_packets(&[late, 0]);
            let verdict = match cause {
                None => Verdict::Pass,
                Some(Delay | Lost) => Verdict::Fail,
                Some(_) => Verdict::NotMeasured,
            };
            let found = (found.paths[0].verdict, found.paths[0].cause);
            assert_eq!(found, (verdict, cause), "{what}");
        }
    }

    #[test]
    fn late_packets_do_not_excuse_a_small_error() {
        let matrix = matrix(2, |_, _| 20_000_000);
        let samples = [(0, 1), (1, 0)].map(|path| sample(path, 0, Some(20_070_000), None));
        let none = crate::Tolerance {
            relative: 0.0,
            absolute: Span::ZERO,
        };
        let found = compare(&matrix, &samples, none);
        assert_eq!(found.with_late_packets(&[9, 9]).verdict, Verdict::Fail);
    }

    fn causes(comparison: &DelayComparison) -> [Option<VerdictReason>; 2] {
        [0, 1].map(|path| comparison.paths[path].cause)
    }

    #[test]
    fn incomplete_data_gives_not_measured_verdict() {
        let matrix = matrix(2, |_, _| 0);
        let samples = [(0, 1), (1, 0)].map(|path| sample(path, 0, Some(0), None));
        let part = compare(&matrix, &samples[..1], TOLERANCE).cut_short();
        assert_eq!(causes(&part), [None, Some(VerdictReason::Interrupted)]);
        let whole = compare(&matrix, &samples, TOLERANCE);
        assert_eq!(whole.verdict, Verdict::Pass);
        assert_eq!(whole.clone().cut_short().verdict, Verdict::NotMeasured);
        assert_eq!(whole.clone().with_unread(&BTreeSet::new()), whole);
        let found = whole.with_unread(&BTreeSet::from([(1, 0)]));
        assert_eq!(found.verdict, Verdict::NotMeasured);
        assert_eq!(
            causes(&found),
            [None, Some(VerdictReason::ArrivalsUnrecorded)]
        );
    }
}
