//! Finds probes that arrived after later ones, due to jitter, reordering or a shorter delay.
//! Performs no I/O.

use std::collections::BTreeMap;

use super::results::ProbeSample;
use longhaul_core::topology::NodeIndex;

/// Arrival time of a probe, its sequence number, and its index in the samples.
type ProbeArrival = (u64, u32, usize);

/// Returns the ascending indices of the samples that arrived after a later probe of their path
/// (reordered, as defined by RFC 4737).
pub fn overtaken(samples: &[ProbeSample]) -> Vec<usize> {
    let mut arrivals: BTreeMap<(NodeIndex, NodeIndex), Vec<ProbeArrival>> = BTreeMap::new();
    for (index, sample) in samples.iter().enumerate() {
        if let Some(one_way) = sample.one_way {
            let arrived = sample.sent_ns.saturating_add(one_way.as_nanos());
            arrivals
                .entry((sample.from, sample.to))
                .or_default()
                .push((arrived, sample.seq, index));
        }
    }
    let mut late = Vec::new();
    for path_arrivals in arrivals.values_mut() {
        path_arrivals.sort_unstable();
        let mut newest = None;
        for (_, seq, index) in path_arrivals {
            if newest.is_some_and(|newest| *seq < newest) {
                late.push(*index);
            } else {
                newest = Some(*seq);
            }
        }
    }
    late.sort_unstable();
    late
}

#[cfg(test)]
mod tests {
    use super::*;
    use longhaul_core::units::Delay;
    use proptest::prelude::*;

    fn sample(to: usize, seq: u32, sent_ns: u64, one_way: Option<u64>) -> ProbeSample {
        ProbeSample {
            from: 0,
            to,
            seq,
            sent_ns,
            one_way: one_way.map(Delay::from_nanos),
            rtt: None,
        }
    }

    #[test]
    fn shorter_delay_reorders_probes() {
        let samples = [
            sample(1, 0, 0, Some(50)),
            sample(1, 1, 10, Some(50)),
            sample(1, 2, 20, Some(20)),
            sample(1, 3, 30, None),
            sample(1, 4, 40, Some(20)),
            sample(2, 0, 0, Some(500)),
        ];
        assert_eq!(overtaken(&samples), [0, 1]);
        assert_eq!(overtaken(&[]), Vec::<usize>::new());
    }

    fn arrival(probe: &ProbeSample) -> Option<(u64, u32)> {
        probe
            .one_way
            .map(|delay| (probe.sent_ns + delay.as_nanos(), probe.seq))
    }

    proptest! {
        #[test]
        fn reordering_matches_brute_force(delays in prop::collection::vec(prop::option::of(0u64..60), 0..30)) {
            let samples: Vec<ProbeSample> =
                (0u32..).zip(&delays).map(|(seq, delay)| sample(1, seq, u64::from(seq) * 10, *delay)).collect();
            let passed = |probe: &ProbeSample| {
                samples.iter().any(|other| other.seq > probe.seq && arrival(other).zip(arrival(probe)).is_some_and(|(a, b)| a < b))
            };
            let wanted: Vec<usize> = (0..samples.len()).filter(|index| passed(&samples[*index])).collect();
            prop_assert_eq!(overtaken(&samples), wanted);
        }
    }
}
