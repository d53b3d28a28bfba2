//! [`TrialOutcome`]: a trial's results. Metrics are compared and summarised; tables feed the
//! figures.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt::Debug;

use serde::{Deserialize, Serialize};

pub(crate) use crate::result_table::ResultTable;
use crate::result_table::TableRow;
use longhaul_core::percentiles::nearest_rank_of_share;

/// The results of a trial: its metrics, tables and caveats.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct TrialOutcome {
    /// Metric values by name.
    pub metrics: BTreeMap<String, f64>,
    /// Metrics measured with this machine's clock. They are kept separately because they are not
    /// reproducible.
    pub clocked: BTreeMap<String, f64>,
    pub tables: Vec<ResultTable>,
    /// Raw data that is stored but not used by reports, such as individual requests.
    pub evidence: Vec<ResultTable>,
    /// Outcome of a simulation of the same trial, if one was requested.
    pub simulated: Option<Box<TrialOutcome>>,
    /// Caveats about the reliability of the results.
    pub caveats: Vec<String>,
    /// The subjects of some caveats, each with the index of its caveat.
    pub caveat_subjects: Vec<(usize, CaveatSubject)>,
}

/// The subject of a caveat that reports do more with than list it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum CaveatSubject {
    /// Packets left the delay line late. Brief reports omit this unless it limits a verdict.
    LatePackets,
    /// No packet met the delays between clients and servers. A run fails if all trials have this.
    UnusedDelays,
    /// Verdicts on the metric repeat the finding, such as `is 0 because no row matches`.
    Metric { name: String, finding: String },
}

impl TrialOutcome {
    pub fn new<const N: usize>(metrics: [(&str, f64); N], tables: Vec<ResultTable>) -> Self {
        let metrics = metrics.map(|(name, value)| (name.to_owned(), value));
        Self {
            metrics: metrics.into(),
            tables,
            ..Self::default()
        }
    }

    pub(crate) fn add_caveat(&mut self, subject: CaveatSubject, text: String) {
        self.caveat_subjects.push((self.caveats.len(), subject));
        self.caveats.push(text);
    }

    /// Adds a caveat about one metric. `finding` continues a sentence about it.
    pub fn add_metric_caveat(&mut self, metric: &MetricSpec, finding: String) {
        let name = metric.name.to_string();
        let text = format!("The metric “{}” (`{name}`) {finding}.", metric.what);
        self.add_caveat(CaveatSubject::Metric { name, finding }, text);
    }

    /// Returns the rows of table `R`, or an empty list if it is missing.
    pub fn rows<R: TableRow>(&self) -> Vec<R> {
        let table = self.tables.iter().find(|table| table.name == R::TABLE);
        table
            .and_then(|table| table.read().ok())
            .unwrap_or_default()
    }
}

/// The definition of a metric that trials report.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct MetricSpec {
    /// The metric's name in plans and files.
    pub name: Cow<'static, str>,
    /// Description for tables and axes, without the unit.
    pub what: Cow<'static, str>,
    pub unit: MetricUnit,
    pub better: MetricDirection,
}

impl MetricUnit {
    /// Defines a metric in this unit for which higher is better.
    pub const fn more(self, name: &'static str, what: &'static str) -> MetricSpec {
        self.metric(name, what, MetricDirection::More)
    }

    /// Defines a metric in this unit for which lower is better.
    pub const fn less(self, name: &'static str, what: &'static str) -> MetricSpec {
        self.metric(name, what, MetricDirection::Less)
    }

    const fn metric(
        self,
        name: &'static str,
        what: &'static str,
        direction: MetricDirection,
    ) -> MetricSpec {
        MetricSpec {
            name: Cow::Borrowed(name),
            what: Cow::Borrowed(what),
            unit: self,
            better: direction,
        }
    }
}

/// Returns the nearest-rank percentile of sorted values, or NaN if there are none.
pub fn percentile(ascending: &[f64], share: f64) -> f64 {
    nearest_rank_of_share(ascending, share).unwrap_or(f64::NAN)
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum MetricUnit {
    /// A fraction from 0 to 1, shown as a percentage.
    Share,
    /// A score from 0 to 1, such as a fairness index, shown as a plain number.
    Index,
    /// Milliseconds.
    Milliseconds,
    Seconds,
    /// A rate per second.
    PerSecond,
    /// Traffic times delay: kilobytes times milliseconds.
    KilobyteMilliseconds,
    Factor,
    Count,
    Bytes,
    Kilobytes,
    Megabytes,
    BitsPerSecond,
    KilobitsPerSecond,
    MegabitsPerSecond,
    GigabitsPerSecond,
    Joules,
    Micrograms,
}

impl MetricUnit {
    /// Returns the name of the unit in plans and in `metrics.csv`.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Share => "share",
            Self::Index => "index",
            Self::Milliseconds => "ms",
            Self::Seconds => "s",
            Self::PerSecond => "/s",
            Self::KilobyteMilliseconds => "KB·ms",
            Self::Factor => "times",
            Self::Count => "count",
            Self::Bytes => "bytes",
            Self::Kilobytes => "kB",
            Self::Megabytes => "MB",
            Self::BitsPerSecond => "bit/s",
            Self::KilobitsPerSecond => "kbit/s",
            Self::MegabitsPerSecond => "Mbit/s",
            Self::GigabitsPerSecond => "Gbit/s",
            Self::Joules => "J",
            Self::Micrograms => "µg",
        }
    }

    pub fn is_bit_rate(self) -> bool {
        matches!(
            self,
            Self::BitsPerSecond
                | Self::KilobitsPerSecond
                | Self::MegabitsPerSecond
                | Self::GigabitsPerSecond
        )
    }

    /// Returns the factor that converts values from the unit called `name` to this unit, if both
    /// have the same dimension.
    pub fn factor_from(self, name: &str) -> Option<f64> {
        const DIMENSIONS: [&[(&str, f64)]; 4] = [
            &[("ns", 1.0), ("us", 1e3), ("ms", 1e6), ("s", 1e9)],
            &[("bytes", 1.0), ("kB", 1e3), ("MB", 1e6)],
            &[
                ("bit/s", 1.0),
                ("kbit/s", 1e3),
                ("Mbit/s", 1e6),
                ("Gbit/s", 1e9),
                ("bytes/s", 8.0),
            ],
            &[("%", 1.0), ("share", 100.0)],
        ];
        DIMENSIONS.iter().find_map(|units| {
            let [from, to] =
                [name, self.name()].map(|name| units.iter().find(|(known, _)| *known == name));
            Some(from?.1 / to?.1)
        })
    }
}

/// Returns the minimum and maximum possible value of a metric.
pub(crate) fn limits(name: &str, unit: MetricUnit) -> (f64, f64) {
    match (unit, name) {
        // Services can ask for more than nodes have, a placement can be worse than a random one,
        // and a deviation can exceed its mean.
        (
            MetricUnit::Share,
            "busiest" | "cpuAllocated" | "memoryAllocated" | "missed" | "voteSpread",
        ) => (0.0, f64::INFINITY),
        // Regret is negative if a strategy beats the oracle's fixed weights.
        (MetricUnit::Share, "regret") => (-1.0, 1.0),
        (MetricUnit::Share | MetricUnit::Index, _) => (0.0, 1.0),
        (MetricUnit::Factor, "ratio" | "roundTrips") => (1.0, f64::INFINITY),
        _ => (0.0, f64::INFINITY),
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum MetricDirection {
    More,
    Less,
}

/// Metrics that are broken down by request kind.
#[derive(Debug, Clone, Copy)]
pub struct PerRequestMetrics<'a> {
    pub kinds: &'a [String],
    pub metrics: &'static [&'static str],
    /// Name of the trial table that holds the per-request-kind metrics.
    pub table: &'static str,
}
