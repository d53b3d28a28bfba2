//! Finds the knee of a latency curve: the load at which tail latency starts to rise steeply. The
//! latency at the knee serves as the response time target.
//!
//! The TraDE paper marks two knees but gives no rule for finding them. Neither [`Rule`] reproduces
//! both.

use longhaul_core::units::Span;

/// A load in requests per second, and the latency measured at it.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Point {
    pub load: f64,
    /// The latency, such as the 99th percentile.
    pub latency: Span,
}

/// Method of finding a knee.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Rule {
    /// The point before the largest relative increase in latency. This is the default.
    #[default]
    Jump,
    /// The point farthest below the straight line from the first point to the last (Kneedle).
    Chord,
}

/// Returns the index of the knee of a curve sorted by load. Returns `None` with fewer than three
/// points or if latency never rises.
pub fn knee(points: &[Point], rule: Rule) -> Option<usize> {
    if points.len() < 3
        || !points
            .windows(2)
            .any(|pair| pair[1].latency > pair[0].latency)
    {
        return None;
    }
    let score: Vec<f64> = match rule {
        Rule::Jump => points
            .windows(2)
            .map(|pair| ns(pair[1]) / ns(pair[0]).max(1.0))
            .collect(),
        Rule::Chord => points
            .iter()
            .map(|&point| {
                normalised(point, points, |point| point.load) - normalised(point, points, ns)
            })
            .collect(),
    };
    // The first of equal values wins.
    (0..score.len()).max_by(|a, b| score[*a].total_cmp(&score[*b]).then(b.cmp(a)))
}

/// Scales one coordinate of `point` to 0..=1 over the range of `points`.
fn normalised(point: Point, points: &[Point], coordinate: fn(Point) -> f64) -> f64 {
    let values = points.iter().copied().map(coordinate);
    let min = values.clone().fold(f64::INFINITY, f64::min);
    let max = values.fold(f64::NEG_INFINITY, f64::max);
    if max > min {
        (coordinate(point) - min) / (max - min)
    } else {
        0.0
    }
}

/// Returns the latency at the knee, or at the highest load if there is no knee. Returns `None`
/// without points.
pub fn target(points: &[Point], rule: Rule) -> Option<Span> {
    let knee = knee(points, rule).map(|index| &points[index]);
    Some(knee.or(points.last())?.latency)
}

fn ns(point: Point) -> f64 {
    point.latency.as_nanos() as f64
}

#[cfg(test)]
mod tests {
    use super::*;

    fn curve(points: &[(f64, u64)]) -> Vec<Point> {
        points
            .iter()
            .map(|(load, ms)| Point {
                load: *load,
                latency: Span::from_millis(*ms),
            })
            .collect()
    }

    const READ_USER: [(f64, u64); 14] = [
        (50.0, 150),
        (100.0, 100),
        (150.0, 160),
        (200.0, 190),
        (250.0, 200),
        (300.0, 210),
        (350.0, 230),
        (400.0, 290),
        (500.0, 310),
        (600.0, 1930),
        (800.0, 9170),
        (900.0, 11_260),
        (1000.0, 15_550),
        (1200.0, 30_440),
    ];
    const COMPOSE: [(f64, u64); 11] = [
        (20.0, 410),
        (50.0, 250),
        (100.0, 360),
        (150.0, 410),
        (200.0, 620),
        (250.0, 1410),
        (300.0, 2510),
        (350.0, 2670),
        (400.0, 3300),
        (450.0, 5230),
        (500.0, 8950),
    ];

    /// The TraDE paper marks knees at 600 requests/s (1.93 s) and 200 requests/s (0.62 s), and each
    /// detection method finds one of them.
    #[test]
    fn jump_and_chord_each_match_one_knee_from_trade_paper() {
        for (points, rule, load, ms) in [
            (&READ_USER[..], Rule::Jump, 500.0, 310),
            (&READ_USER, Rule::Chord, 600.0, 1930),
            (&COMPOSE, Rule::Jump, 200.0, 620),
            (&COMPOSE, Rule::Chord, 400.0, 3300),
        ] {
            let points = curve(points);
            let found = points[knee(&points, rule).expect("a knee")];
            assert!((found.load - load).abs() < 1e-12, "{rule:?}: {found:?}");
            assert_eq!(found.latency, Span::from_millis(ms), "{rule:?}");
        }
    }

    #[test]
    fn target_is_latency_at_highest_load_without_knee() {
        for (points, latency) in [
            (&[][..], None),
            (&[(1.0, 5)], Some(5)),
            (&[(1.0, 5), (2.0, 50)], Some(50)),
            (&[(1.0, 9), (2.0, 8), (3.0, 8)], Some(8)),
        ] {
            let points = curve(points);
            assert_eq!(knee(&points, Rule::Jump), None);
            assert_eq!(target(&points, Rule::Chord), latency.map(Span::from_millis));
        }
    }
}
