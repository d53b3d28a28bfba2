//! Samples, matrices and a tolerance for tests.

use longhaul_core::topology::NodeName;
use longhaul_core::units::{Delay, Rtt, Span};
use longhaul_matrix::DelayMatrix;

use super::{ProbeSample, Tolerance};

pub(crate) const TOLERANCE: Tolerance = Tolerance {
    relative: 0.05,
    absolute: Span::from_millis(1),
};

/// Builds a matrix from a function that returns each path's delay in nanoseconds.
pub(crate) fn matrix(nodes: usize, delay: impl Fn(usize, usize) -> u64) -> DelayMatrix {
    let names = (1..=nodes).map(NodeName::numbered).collect();
    let delays = (0..nodes * nodes)
        .map(|index| (index / nodes, index % nodes))
        .map(|(from, to)| if from == to { 0 } else { delay(from, to) });
    DelayMatrix::new(names, delays.map(Delay::from_nanos).collect()).expect("a square")
}

pub(crate) fn sample(
    (from, to): (usize, usize),
    seq: u32,
    one_way: Option<u64>,
    rtt: Option<u64>,
) -> ProbeSample {
    ProbeSample {
        from,
        to,
        seq,
        sent_ns: 1,
        one_way: one_way.map(Delay::from_nanos),
        rtt: rtt.map(Rtt::from_nanos),
    }
}
