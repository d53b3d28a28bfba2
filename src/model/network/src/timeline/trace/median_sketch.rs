//! [`MedianSketch`]: the median of a stream in bounded memory.

/// Exact while the distinct values fill at most half of the capacity. Beyond that, neighbours in
/// rank are replaced by their mean, so outliers cost no precision.
#[derive(Debug, Default)]
pub(super) struct MedianSketch {
    bins: Vec<Bin>,
    count: u64,
}

#[derive(Debug, Clone, Copy)]
struct Bin {
    value: u64,
    count: u64,
}

impl Bin {
    fn sum(self) -> u128 {
        u128::from(self.value) * u128::from(self.count)
    }
}

impl MedianSketch {
    pub(super) fn add(&mut self, value: u64, capacity: usize) {
        if self.bins.len() >= capacity {
            self.merge(0);
            if self.bins.len() > capacity / 2 {
                self.merge((4 * self.count).div_ceil(capacity as u64));
            }
            self.bins.shrink_to(capacity);
        }
        self.bins.push(Bin { value, count: 1 });
        self.count += 1;
    }

    /// Sorts the bins. Merges equal values, and neighbours with at most `max_count` samples.
    fn merge(&mut self, max_count: u64) {
        self.bins.sort_unstable_by_key(|bin| bin.value);
        self.bins.dedup_by(|next, kept| {
            let count = kept.count + next.count;
            if kept.value != next.value && count > max_count {
                return false;
            }
            let mean = (kept.sum() + next.sum()) / u128::from(count);
            *kept = Bin {
                value: u64::try_from(mean).unwrap_or(u64::MAX),
                count,
            };
            true
        });
    }

    pub(super) fn median(mut self) -> Option<u64> {
        self.merge(0);
        let lower = self.at_rank(self.count.checked_sub(1)? / 2)?;
        Some(lower.midpoint(self.at_rank(self.count / 2)?))
    }

    fn at_rank(&self, rank: u64) -> Option<u64> {
        let mut seen = 0;
        let bin = self.bins.iter().find(|bin| {
            seen += bin.count;
            seen > rank
        })?;
        Some(bin.value)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn median(values: impl Iterator<Item = u64>) -> Option<u64> {
        let mut sketch = MedianSketch::default();
        for value in values {
            sketch.add(value, 256);
            assert!(sketch.bins.len() <= 256);
        }
        sketch.median()
    }

    #[test]
    fn few_distinct_values_give_the_exact_median() {
        assert_eq!(median(0..0), None);
        assert_eq!(median([7, 900, 5, 1].into_iter()), Some(6));
        assert_eq!(median((0..10_100).map(|index| index % 101)), Some(50));
    }

    #[test]
    fn many_values_give_nearly_the_median_in_any_order() {
        for step in [1, 7_919, 19_999] {
            let found = median((0..20_000).map(|index| index * step % 20_000 * 1_000));
            assert!(
                found.is_some_and(|found| found.abs_diff(10_000_000) < 400_000),
                "{step}: {found:?}"
            );
        }
    }
}
