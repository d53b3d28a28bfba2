//! Places the vertices of a graph so that their distances approach those along its edges.

use std::collections::VecDeque;

use crate::plot::svg::Point;

/// Limits on the rounds of stress majorization, and on the pairs of vertices in all rounds.
const MAX_ROUNDS: usize = 300;
const MAX_PAIRS: usize = 30_000_000;

/// Returns the position of each of `count` vertices. An edge is about 1 long, and the graph's
/// longest extent is horizontal.
pub(super) fn positions(count: usize, edges: &[[usize; 2]]) -> Vec<Point> {
    let distances = distances(count, edges);
    let mut points = first_guess(&distances);
    for _ in 0..MAX_ROUNDS.min(MAX_PAIRS / count.max(1).pow(2)) {
        for (index, row) in distances.iter().enumerate() {
            points[index] = improved(index, &points, row);
        }
    }
    levelled(&points)
}

/// Returns the number of edges between all vertices. Separate parts are as far apart as the
/// furthest connected vertices.
fn distances(count: usize, edges: &[[usize; 2]]) -> Vec<Vec<f64>> {
    let mut neighbours = vec![Vec::new(); count];
    for [a, b] in edges {
        neighbours[*a].push(*b);
        neighbours[*b].push(*a);
    }
    let mut all = vec![vec![f64::NAN; count]; count];
    for (root, row) in all.iter_mut().enumerate() {
        row[root] = 0.0;
        let mut queue = VecDeque::from([root]);
        while let Some(vertex) = queue.pop_front() {
            for next in &neighbours[vertex] {
                if row[*next].is_nan() {
                    row[*next] = row[vertex] + 1.0;
                    queue.push_back(*next);
                }
            }
        }
    }
    let longest = all.iter().flatten().copied().fold(1.0, f64::max);
    for distance in all
        .iter_mut()
        .flatten()
        .filter(|distance| distance.is_nan())
    {
        *distance = longest;
    }
    all
}

/// Places each vertex by its distances from four vertices that are far apart.
fn first_guess(distances: &[Vec<f64>]) -> Vec<Point> {
    let mut nearest = distances.first().cloned().unwrap_or_default();
    let pivots = [(); 4].map(|()| {
        let furthest = (0..nearest.len()).max_by(|a, b| nearest[*a].total_cmp(&nearest[*b]));
        let pivot = furthest.unwrap_or(0);
        for (known, row) in nearest.iter_mut().zip(distances) {
            *known = known.min(row[pivot]);
        }
        pivot
    });
    let points = distances.iter().enumerate().map(|(index, row)| {
        let [a, b, c, d] = pivots.map(|pivot| row[pivot]);
        // The golden angle separates vertices that have the same distances.
        let (sine, cosine) = (index as f64 * 2.4).sin_cos();
        (
            (a - row[0] + b - d) / 2.0 + 0.3 * cosine,
            (b - c) / 2.0 + 0.3 * sine,
        )
    });
    points.collect()
}

/// Returns the weighted mean of the positions that each other vertex asks of `index`.
fn improved(index: usize, points: &[Point], distances: &[f64]) -> Point {
    let own = points[index];
    let mut sum = (0.0, 0.0);
    let mut weights = 0.0;
    for (other, wanted) in points
        .iter()
        .zip(distances)
        .filter(|(_, wanted)| **wanted > 0.0)
    {
        let away = (own.0 - other.0, own.1 - other.1);
        let stretch = wanted / (away.0 * away.0 + away.1 * away.1).sqrt().max(1e-6);
        let weight = 1.0 / (wanted * wanted);
        sum.0 += weight * (other.0 + away.0 * stretch);
        sum.1 += weight * (other.1 + away.1 * stretch);
        weights += weight;
    }
    if weights > 0.0 {
        (sum.0 / weights, sum.1 / weights)
    } else {
        own
    }
}

/// Rotates `points` so that their principal axis is horizontal, with the first one on the left.
fn levelled(points: &[Point]) -> Vec<Point> {
    let count = points.len().max(1) as f64;
    let x = points.iter().map(|point| point.0).sum::<f64>() / count;
    let y = points.iter().map(|point| point.1).sum::<f64>() / count;
    let centred = points.iter().map(|point| (point.0 - x, point.1 - y));
    let mixed: f64 = centred.clone().map(|(x, y)| 2.0 * x * y).sum();
    let excess: f64 = centred.clone().map(|(x, y)| x * x - y * y).sum();
    let (sine, cosine) = (mixed.atan2(excess) / 2.0).sin_cos();
    let turned = centred.map(|(x, y)| (x * cosine + y * sine, y * cosine - x * sine));
    let mirror = turned.clone().next().map_or(1.0, |first| -first.0.signum());
    turned.map(|(x, y)| (mirror * x, y)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn chain_is_horizontal_and_in_order() {
        let points = positions(4, &[[0, 1], [1, 2], [2, 3]]);
        for pair in points.windows(2) {
            assert!((pair[1].0 - pair[0].0 - 1.0).abs() < 0.05, "{points:?}");
            assert!(pair[0].1.abs() < 0.2, "{points:?}");
        }
    }

    #[test]
    fn leaves_of_a_star_and_separate_parts_do_not_coincide() {
        let points = positions(8, &[[0, 1], [0, 2], [0, 3], [0, 4], [0, 5], [6, 7]]);
        for (index, a) in points.iter().enumerate() {
            assert!(
                points[..index]
                    .iter()
                    .all(|b| (a.0 - b.0).hypot(a.1 - b.1) > 0.4),
                "{points:?}"
            );
        }
    }
}
