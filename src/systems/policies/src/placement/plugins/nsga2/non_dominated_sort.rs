//! Fast non-dominated sorting and crowding distance.

use std::cmp::Ordering;

/// A solution's objective values, which are minimised, and the amount by which it exceeds
/// capacities.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) struct Fitness {
    pub(super) objectives: [f64; 3],
    pub(super) violation: f64,
}

impl Fitness {
    /// Applies Deb's constrained dominance: less violation wins. Between feasible solutions, `self`
    /// must be no worse in every objective and better in at least one.
    pub(super) fn dominates(&self, other: &Self) -> bool {
        if self.violation > 0.0 || other.violation > 0.0 {
            return self.violation < other.violation;
        }
        let mut pairs = self.objectives.iter().zip(&other.objectives);
        pairs.clone().all(|(a, b)| a <= b) && pairs.any(|(a, b)| a < b)
    }

    /// Compares lexicographically. A solution never sorts before one that dominates it, and only
    /// identical ones are equal.
    fn order(&self, other: &Self) -> Ordering {
        let first = self
            .objectives
            .iter()
            .zip(&other.objectives)
            .map(|(a, b)| a.total_cmp(b))
            .find(|order| order.is_ne());
        self.violation
            .total_cmp(&other.violation)
            .then(first.unwrap_or(Ordering::Equal))
    }
}

/// Returns the fronts, best first, each as ascending indices into `all`.
///
/// Identical solutions share a front. In sorted order a solution can only be dominated by earlier
/// ones, so it belongs to the first front with no member that dominates it.
pub(super) fn fronts(all: &[Fitness]) -> Vec<Vec<usize>> {
    let mut order: Vec<usize> = (0..all.len()).collect();
    order.sort_by(|a, b| all[*a].order(&all[*b]).then(a.cmp(b)));
    let mut fronts: Vec<Vec<usize>> = Vec::new();
    // Only the first of several equal solutions is compared.
    let mut distinct: Vec<Vec<usize>> = Vec::new();
    let mut last: Option<(usize, usize)> = None;
    for index in order {
        if let Some((_, front)) = last.filter(|(before, _)| all[*before].order(&all[index]).is_eq())
        {
            fronts[front].push(index);
            continue;
        }
        let front = distinct
            .iter()
            .position(|members| {
                !members
                    .iter()
                    .rev()
                    .any(|other| all[*other].dominates(&all[index]))
            })
            .unwrap_or(distinct.len());
        if front == distinct.len() {
            distinct.push(Vec::new());
            fronts.push(Vec::new());
        }
        distinct[front].push(index);
        fronts[front].push(index);
        last = Some((index, front));
    }
    for front in &mut fronts {
        front.sort_unstable();
    }
    fronts
}

/// Returns the crowding distance of each member of `front`: the normalised distance between its
/// neighbours, summed over the objectives. It is infinite at both ends of an objective. Ties are
/// ordered by index.
pub(super) fn crowding(all: &[Fitness], front: &[usize]) -> Vec<f64> {
    let mut distances = vec![0.0; front.len()];
    #[expect(clippy::needless_range_loop, reason = "it indexes every member")]
    for objective in 0..3 {
        let value = |member: usize| all[front[member]].objectives[objective];
        let mut order: Vec<usize> = (0..front.len()).collect();
        order.sort_by(|a, b| value(*a).total_cmp(&value(*b)).then(a.cmp(b)));
        let (Some(first), Some(last)) = (order.first(), order.last()) else {
            continue;
        };
        let range = value(*last) - value(*first);
        if range <= 0.0 {
            continue; // All members are equal in this objective.
        }
        for neighbours in order.windows(3) {
            distances[neighbours[1]] += (value(neighbours[2]) - value(neighbours[0])) / range;
        }
        distances[*first] = f64::INFINITY;
        distances[*last] = f64::INFINITY;
    }
    distances
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    /// Generates populations from few distinct values, so that ties are common.
    fn population() -> impl Strategy<Value = Vec<Fitness>> {
        let violation = prop_oneof![3 => Just(0.0), 1 => (1u8..4).prop_map(f64::from)];
        let fitness = (
            [any_objective(), any_objective(), any_objective()],
            violation,
        );
        prop::collection::vec(
            fitness.prop_map(|(objectives, violation)| Fitness {
                objectives,
                violation,
            }),
            0..40,
        )
    }

    fn any_objective() -> impl Strategy<Value = f64> {
        (0u8..6).prop_map(|value| f64::from(value) / 5.0)
    }

    /// Computes the fronts by definition, repeatedly removing the non-dominated solutions.
    fn naive(all: &[Fitness]) -> Vec<Vec<usize>> {
        let mut left: Vec<usize> = (0..all.len()).collect();
        let mut fronts = vec![];
        while !left.is_empty() {
            let (front, rest) = left
                .iter()
                .copied()
                .partition(|index| !left.iter().any(|other| all[*other].dominates(&all[*index])));
            fronts.push(front);
            left = rest;
        }
        fronts
    }

    proptest! {
        #[test]
        fn fronts_match_definition(all in population()) {
            prop_assert_eq!(fronts(&all), naive(&all));
        }

        #[test]
        fn crowding_matches_definition(all in population()) {
            for front in naive(&all) {
                let distances = crowding(&all, &front);
                for (member, distance) in distances.iter().enumerate() {
                    let mut expected = 0.0;
                    #[expect(clippy::needless_range_loop, reason = "it indexes every member")]
                    for objective in 0..3 {
                        let key = |other: usize| (all[front[other]].objectives[objective], other);
                        let before = (0..front.len()).map(key).filter(|entry| *entry < key(member));
                        let after = (0..front.len()).map(key).filter(|entry| *entry > key(member));
                        let before = before.max_by(|one, other| one.partial_cmp(other).expect("numbers"));
                        let after = after.min_by(|one, other| one.partial_cmp(other).expect("numbers"));
                        let values = || (0..front.len()).map(|other| key(other).0);
                        let range = values().fold(0.0, f64::max) - values().fold(1.0, f64::min);
                        expected += match (before, after) {
                            _ if range <= 0.0 => 0.0,
                            (Some(before), Some(after)) => (after.0 - before.0) / range,
                            _ => f64::INFINITY,
                        };
                    }
                    let both = distance.is_infinite() && expected.is_infinite();
                    prop_assert!(both || (distance - expected).abs() < 1e-9, "{distance} for {expected}");
                }
            }
        }
    }
}
