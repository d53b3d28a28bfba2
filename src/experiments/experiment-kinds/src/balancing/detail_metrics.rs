//! Per-client, per-instance, per-node and convergence metrics, as in figures 5 to 9 of the
//! QEdgeProxy paper.

/// Request counts, as `(total, answered in time)`.
pub(super) type RequestCounts = (u32, u32);

/// Minimum fraction of a node's requests that an instance must receive to count as used by that
/// node.
const USED: f64 = 0.05;

/// Tolerance for convergence: how far the fraction of requests answered in time may be below its
/// final value.
const NEAR: f64 = 0.01;

/// Returns the settling time in seconds and the fluctuation of the rolling success rate (the
/// fraction of requests answered in time).
///
/// The rate has settled once it is at most [`NEAR`] below its mean over the last fifth of the run.
/// The fluctuation is its standard deviation over the last half.
pub(super) fn convergence(seconds: &[RequestCounts], window: usize) -> (f64, f64) {
    let window = window.clamp(1, seconds.len().max(1));
    let rolling: Vec<Option<f64>> = seconds.windows(window).map(good_share).collect();
    let last = seconds.len() - seconds.len().div_ceil(5);
    let Some(level) = good_share(&seconds[last..]) else {
        return (f64::NAN, f64::NAN);
    };
    let settled = rolling
        .iter()
        .position(|share| share.is_some_and(|share| share >= level - NEAR))
        .map_or(f64::NAN, |index| (index + window) as f64);
    let late: Vec<f64> = rolling[rolling.len() / 2..]
        .iter()
        .copied()
        .flatten()
        .collect();
    let mean = late.iter().sum::<f64>() / late.len() as f64;
    let squares: f64 = late.iter().map(|share| (share - mean).powi(2)).sum();
    (settled, (squares / late.len() as f64).sqrt())
}

/// Returns the fraction of requests answered in time, or `None` if there are no requests.
fn good_share(counts: &[RequestCounts]) -> Option<f64> {
    let all: u32 = counts.iter().map(|count| count.0).sum();
    let good: u32 = counts.iter().map(|count| count.1).sum();
    (all > 0).then(|| f64::from(good) / f64::from(all))
}

/// Returns the request rates, per second, of the most and the least loaded instance.
pub(super) fn extremes(routed: &[u64], seconds: f64) -> (f64, f64) {
    (
        rate(seconds, routed.iter().max()),
        rate(seconds, routed.iter().min()),
    )
}

/// Returns `count` divided by `seconds`, or NaN if `count` is `None`.
fn rate(seconds: f64, count: Option<&u64>) -> f64 {
    count.map_or(f64::NAN, |count| *count as f64 / seconds)
}

/// Returns the mean number of instances used per node, over the nodes that sent requests.
pub(super) fn used(routed: &[Vec<u64>]) -> f64 {
    let used: Vec<f64> = routed
        .iter()
        .filter_map(|row| {
            let all: u64 = row.iter().sum();
            (all > 0).then(|| {
                row.iter()
                    .filter(|count| **count as f64 >= USED * all as f64)
                    .count() as f64
            })
        })
        .collect();
    used.iter().sum::<f64>() / used.len() as f64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn convergence_reports_settling_time() {
        let good = [0, 2, 5, 9, 10, 10, 10, 10, 10, 10];
        let seconds = good.map(|good| (10, good));
        assert_eq!(convergence(&seconds, 1), (5.0, 0.0));
        assert!((convergence(&seconds, 2).0 - 6.0).abs() < 1e-9);
        assert!(convergence(&[], 2).0.is_nan() && convergence(&[(0, 0); 5], 2).0.is_nan());
    }

    #[test]
    fn instances_below_five_percent_count_as_unused() {
        let used = used(&[vec![95, 5, 0], vec![99, 1], Vec::new()]);
        assert!((used - 1.5).abs() < 1e-9);
        assert_eq!(extremes(&[300, 60, 0], 30.0), (10.0, 0.0));
    }
}
