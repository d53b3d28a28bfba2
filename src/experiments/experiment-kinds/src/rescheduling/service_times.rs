//! Execution times of services, from a call's arrival to its response, including child calls.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use longhaul_core::units::Span;
use longhaul_experiment::result_table::{FixedDecimals, FullPrecision, ResultTable, TableRow};

/// A point of the distribution of execution times.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct ServiceTimeRow {
    #[serde(with = "FullPrecision")]
    pub(super) share: f64,
    #[serde(with = "FixedDecimals::<3>")]
    pub(super) time_ms: f64,
}

impl TableRow for ServiceTimeRow {
    const TABLE: &'static str = "service-times";
}

/// Number of histogram buckets per power of two, which makes each bucket 1 % wide.
const BUCKETS_PER_DOUBLING: f64 = 70.0;

/// A logarithmic histogram of execution times. A trial has millions of them, too many to store
/// individually.
#[derive(Debug, Clone, Default)]
pub(super) struct ServiceTimeHistogram {
    buckets: BTreeMap<i64, u64>,
    count: u64,
    ms: f64,
}

impl ServiceTimeHistogram {
    pub(super) fn add(&mut self, took: Span) {
        let ms = took.as_millis_f64();
        #[allow(clippy::cast_possible_truncation)] // a few thousand buckets
        let bucket = (ms.max(1e-6).log2() * BUCKETS_PER_DOUBLING).round() as i64;
        *self.buckets.entry(bucket).or_default() += 1;
        self.count += 1;
        self.ms += ms;
    }

    /// Returns the metrics, or nothing if there was no call.
    pub(super) fn metrics(&self) -> Vec<(String, f64)> {
        if self.count == 0 {
            return Vec::new();
        }
        let mean = self.ms / self.count as f64;
        let metrics = [
            ("serviceTime", mean),
            ("serviceP50", self.percentile(0.5)),
            ("serviceP90", self.percentile(0.9)),
            ("serviceP99", self.percentile(0.99)),
        ];
        metrics.map(|(name, value)| (name.to_owned(), value)).into()
    }

    /// Returns the percentiles 1 to 100, if there was a call.
    pub(super) fn table(&self) -> ResultTable {
        let shares = (1..=100).map(|percent| f64::from(percent) / 100.0);
        ResultTable::from_rows(
            shares
                .filter(|_| self.count > 0)
                .map(|share| ServiceTimeRow {
                    share,
                    time_ms: self.percentile(share),
                }),
        )
    }

    /// Returns a percentile in milliseconds, accurate to 1 %.
    fn percentile(&self, share: f64) -> f64 {
        let mut passed = 0;
        for (bucket, count) in &self.buckets {
            passed += count;
            if passed as f64 >= share * self.count as f64 {
                return (*bucket as f64 / BUCKETS_PER_DOUBLING).exp2();
            }
        }
        f64::NAN
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_are_within_one_percent() {
        let mut service_times = ServiceTimeHistogram::default();
        for ms in 1..=100 {
            service_times.add(Span::from_millis(ms));
        }
        let metrics: BTreeMap<String, f64> = service_times.metrics().into_iter().collect();
        for (name, expected) in [
            ("serviceTime", 50.5),
            ("serviceP50", 50.0),
            ("serviceP90", 90.0),
            ("serviceP99", 99.0),
        ] {
            let found = metrics[name];
            assert!((found / expected - 1.0).abs() < 0.01, "{name}: {found}");
        }
        assert_eq!(ServiceTimeHistogram::default().metrics(), []);
    }
}
