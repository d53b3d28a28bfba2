//! Keeps the noise of measurements from moving nodes between latency groups. Performs no I/O.

use longhaul_matrix::DelayMatrix;

/// Largest change of a delay that counts as noise.
const NOISE_PERCENT: u64 = 10;

/// Returns `measured`, but with the `previous` delay of each path that has hardly changed.
pub(super) fn damped(
    measured: &DelayMatrix,
    previous: &DelayMatrix,
) -> anyhow::Result<DelayMatrix> {
    let origins: Vec<Option<usize>> = measured
        .names()
        .iter()
        .map(|name| previous.names().iter().position(|known| known == name))
        .collect();
    let mut delays = Vec::new();
    for (from, old_from) in origins.iter().enumerate() {
        for (to, old_to) in origins.iter().enumerate() {
            let new = measured.delay(from, to);
            let kept = old_from
                .zip(*old_to)
                .map(|(from, to)| previous.delay(from, to))
                .filter(|old| {
                    old.as_nanos().abs_diff(new.as_nanos()) <= old.as_nanos() / 100 * NOISE_PERCENT
                });
            delays.push(kept.unwrap_or(new));
        }
    }
    Ok(DelayMatrix::new(measured.names().to_vec(), delays)?)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::zone_latencies::latency_groups;
    use longhaul_core::units::Delay;

    fn pair(peer: &str, micros: u64) -> DelayMatrix {
        let names = ["a", peer].map(|name| name.parse().unwrap());
        let delays = [0, micros, micros, 0].map(Delay::from_micros);
        DelayMatrix::new(Vec::from(names), Vec::from(delays)).unwrap()
    }

    #[test]
    fn groups_follow_drift_but_not_noise() {
        let mut matrix = pair("b", 1_950);
        for (peer, micros, group) in [
            ("b", 2_100, "g1"),
            ("b", 2_150, "g2"),
            ("b", 1_990, "g2"),
            ("c", 1_990, "g1"),
        ] {
            matrix = damped(&pair(peer, micros), &matrix).unwrap();
            assert_eq!(latency_groups(&matrix)[peer], group, "{peer} {micros}");
        }
    }
}
