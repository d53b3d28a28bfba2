//! [`quality`]: the fraction of requests that succeeded within the latency bound, over sliding
//! windows. Performs no I/O.

use serde::Serialize;

use longhaul_core::units::Moment;
use longhaul_policies::balance::Qos;

#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
pub struct WindowedQos {
    /// Fraction of requests that succeeded within the latency bound, over the whole run.
    pub share: f64,
    /// Lowest fraction of requests that succeeded within the latency bound in any sliding window.
    pub worst_window: f64,
    /// Fraction of sliding windows that met the quality-of-service target.
    pub windows_kept: f64,
}

/// Computes a client's quality of service from its requests, given in chronological order as
/// `(scheduled time, succeeded within the latency bound)`.
///
/// A window ends at each request that is at least one window length after the first. If there is no
/// such request, the whole run is one window. Returns `None` if there are no requests.
pub fn quality(requests: &[(Moment, bool)], qos: &Qos) -> Option<WindowedQos> {
    let first = requests.first()?.0;
    let last = requests.last()?.0;
    let full = first + qos.window;
    let share = requests.iter().filter(|(_, good)| *good).count() as f64 / requests.len() as f64;
    if last < full {
        return Some(WindowedQos {
            share,
            worst_window: share,
            windows_kept: if share >= qos.at_least { 1.0 } else { 0.0 },
        });
    }
    let mut begin = 0;
    let mut inside = 0;
    let mut worst = f64::INFINITY;
    let mut windows = 0u64;
    let mut kept = 0u64;
    for (end, (at, is_good)) in requests.iter().enumerate() {
        inside += usize::from(*is_good);
        // A request scheduled exactly one window length ago is excluded.
        while requests[begin].0 + qos.window <= *at {
            inside -= usize::from(requests[begin].1);
            begin += 1;
        }
        if *at >= full {
            let share = inside as f64 / (end + 1 - begin) as f64;
            worst = worst.min(share);
            windows += 1;
            kept += u64::from(share >= qos.at_least);
        }
    }
    Some(WindowedQos {
        share,
        worst_window: worst,
        windows_kept: kept as f64 / windows as f64,
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::float_cmp)]
    use super::*;
    use longhaul_core::units::Span;
    use proptest::prelude::*;

    const QOS: Qos = Qos {
        within: Span::from_millis(80),
        at_least: 0.9,
        window: Span::from_secs(10),
    };

    fn at(seconds: u64, good: bool) -> (Moment, bool) {
        (Moment::from_millis(seconds * 1_000), good)
    }

    #[test]
    fn short_run_is_one_window() {
        let quality = quality(&[at(0, true), at(1, false)], &QOS).unwrap();
        let WindowedQos {
            share,
            worst_window,
            windows_kept,
        } = quality;
        assert_eq!([share, worst_window, windows_kept], [0.5, 0.5, 0.0]);
        assert_eq!(super::quality(&[], &QOS), None);
    }

    #[test]
    fn worst_window_exposes_outage() {
        let requests: Vec<_> = (0..100)
            .map(|second| at(second, !(50..55).contains(&second)))
            .collect();
        let qos = quality(&requests, &QOS).unwrap();
        assert_eq!((qos.share, qos.worst_window), (0.95, 0.5));
        // Of the 90 windows, those ending at 51 s to 62 s contain two or more bad requests.
        let kept = qos.windows_kept;
        assert!((kept - 78.0 / 90.0).abs() < 1e-12, "{kept}");
    }

    proptest! {
        #[test]
        fn windows_match_naive_count(gaps in prop::collection::vec((0u64..4_000, any::<bool>()), 1..60)) {
            let mut now = 0;
            let requests: Vec<_> = gaps.iter().map(|(gap, good)| { now += gap; (Moment::from_millis(now), *good) }).collect();
            let quality = quality(&requests, &QOS).unwrap();
            let shares: Vec<f64> = requests.iter().enumerate()
                .filter(|(_, (end, _))| end.since(requests[0].0) >= QOS.window)
                .map(|(index, (end, _))| {
                    let inside: Vec<_> = requests[..=index].iter().filter(|(at, _)| end.since(*at) < QOS.window).collect();
                    inside.iter().filter(|(_, good)| *good).count() as f64 / inside.len() as f64
                }).collect();
            if !shares.is_empty() {
                prop_assert_eq!(quality.worst_window, shares.iter().copied().fold(f64::INFINITY, f64::min));
            }
        }
    }
}
