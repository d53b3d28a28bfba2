//! Jitter distributions as quantile tables, used by both netem and the delay line.
//!
//! The named tables are identical to iproute2's, so a name means the same here and in `tc`.

use std::fmt;
use std::str::FromStr;
use std::sync::{Arc, OnceLock};

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::custom_distribution::{CustomQuantileTable, entry};
use super::jitter_wander::steepness;

/// The table value that represents a deviation equal to the configured jitter: netem's
/// `NETEM_DIST_SCALE`.
pub const TABLE_SCALE: i16 = 8192;
/// Number of entries in the table of a built-in distribution. netem accepts up to 16,384.
const TABLE_SIZE: usize = 4096;
/// Shape parameter of the Pareto distribution. With shape 3 the variance is finite, but the tail
/// exceeds the range of a table.
const PARETO_SHAPE: f64 = 3.0;
/// Scale of the Pareto distribution in multiples of the jitter, as in iproute2. Unit variance would
/// need 1.15.
const PARETO_UNIT: f64 = 4.0 / 3.0;
/// Steps per standard deviation for integrating the normal density; also the resolution of
/// iproute2's normal quantiles.
const STEPS: f64 = 20_000.0;
/// Total number of integration steps, covering five standard deviations. The outermost quantile is
/// at 4.01.
const SLICES: u32 = 100_000;

/// Distribution of packet delays around the mean, in units of the jitter.
///
/// No table reaches beyond four times the jitter, because the kernel's entries have 16 bits. That
/// cuts the tail of the Pareto distribution at its highest 1.1 %, so that its mean lies 3.3 % of
/// the jitter below the delay.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub enum Distribution {
    /// Uniform between mean − jitter and mean + jitter.
    #[default]
    Uniform,
    /// The normal distribution; the jitter is its standard deviation.
    Normal,
    /// The Pareto distribution of shape 3, shifted to mean 0. Its standard deviation in the table
    /// is 0.82 times the jitter.
    Pareto,
    /// One quarter of the normal quantile plus three quarters of the Pareto quantile at the same
    /// probability. Its standard deviation is 0.83 times the jitter.
    ParetoNormal,
    /// A custom table, in units of the jitter.
    Own(CustomQuantileTable),
}

/// Prefix that marks a serialized distribution name as a reference to a custom table.
const OWN: &str = "own:";

impl Distribution {
    pub const ALL: [Self; 4] = [
        Self::Uniform,
        Self::Normal,
        Self::Pareto,
        Self::ParetoNormal,
    ];

    /// Returns the 4,096 ascending quantiles in units of 1/[`TABLE_SCALE`], or the entries of a
    /// custom table.
    pub fn table(&self) -> Arc<[i16]> {
        static TABLES: [OnceLock<Arc<[i16]>>; 4] = [const { OnceLock::new() }; 4];
        let make: fn() -> Vec<i16> = match self {
            Self::Own(table) => return table.entries(),
            Self::Uniform => uniform,
            Self::Normal => || normal().into_iter().map(clipped).collect(),
            Self::Pareto => pareto,
            Self::ParetoNormal => pareto_normal,
        };
        Arc::clone(TABLES[usize::from(self.code())].get_or_init(|| make().into()))
    }

    /// Like [`table`](Self::table), but also sorts a custom table.
    pub(crate) fn ascending_table(&self) -> Arc<[i16]> {
        let mut table = self.table();
        if matches!(self, Self::Own(_)) && !table.is_sorted() {
            Arc::make_mut(&mut table).sort_unstable();
        }
        table
    }

    /// Returns the [`steepness`] of the table.
    pub(crate) fn steepness(&self) -> f64 {
        static NAMED: [OnceLock<f64>; 4] = [const { OnceLock::new() }; 4];
        let compute = || steepness(&self.ascending_table());
        match self {
            Self::Own(_) => compute(),
            _ => *NAMED[usize::from(self.code())].get_or_init(compute),
        }
    }

    /// Returns the distribution's numeric code. Custom tables are identified by a separate tag.
    pub(super) const fn code(&self) -> u8 {
        match self {
            Self::Uniform | Self::Own(_) => 0,
            Self::Normal => 1,
            Self::Pareto => 2,
            Self::ParetoNormal => 3,
        }
    }
}

fn uniform() -> Vec<i16> {
    (0..TABLE_SIZE)
        .map(|index| entry((2.0 * index as f64 + 1.0) / TABLE_SIZE as f64 - 1.0))
        .collect()
}

/// Builds the quantile table of the Pareto distribution with minimum 1, shifted to mean 0. Entry
/// `i` is the quantile at `i / TABLE_SIZE`.
fn pareto() -> Vec<i16> {
    let mean = PARETO_SHAPE / (PARETO_SHAPE - 1.0);
    (0..TABLE_SIZE)
        .map(|index| {
            let rank = index as f64 / TABLE_SIZE as f64;
            entry(((1.0 - rank).powf(-1.0 / PARETO_SHAPE) - mean) * PARETO_UNIT)
        })
        .collect()
}

fn pareto_normal() -> Vec<i16> {
    normal()
        .into_iter()
        .zip(pareto())
        .map(|(normal, pareto)| clipped((normal + 3 * i32::from(pareto)) / 4))
        .collect()
}

/// Builds the unclipped quantile table of the normal distribution. Each entry is the last
/// integration grid point within the first eighth of the probability interval that the entry
/// represents.
#[allow(clippy::cast_possible_truncation)] // deviates end at five jitters
fn normal() -> Vec<i32> {
    // The probability between the mean and each point of the grid.
    let mut between = vec![0.0];
    let mut sum = 0.0;
    for step in 0..SLICES {
        let z = (f64::from(step) + 0.5) / STEPS;
        let density = (-z * z / 2.0).exp() / (2.0 * std::f64::consts::PI).sqrt();
        sum += density / STEPS;
        between.push(sum);
    }
    (0..TABLE_SIZE)
        .map(|index| {
            let beyond_mean = (index as f64 + 0.125) / TABLE_SIZE as f64 - 0.5;
            let steps = if beyond_mean < 0.0 {
                -(between.partition_point(|area| *area < -beyond_mean) as f64)
            } else {
                between.partition_point(|area| *area <= beyond_mean) as f64 - 1.0
            };
            (steps / STEPS * f64::from(TABLE_SCALE)).round() as i32
        })
        .collect()
}

#[allow(clippy::cast_possible_truncation)] // clamped to 16 bits
fn clipped(value: i32) -> i16 {
    value.clamp(i32::from(i16::MIN), i32::from(i16::MAX)) as i16
}

impl fmt::Display for Distribution {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Uniform => f.pad("uniform"),
            Self::Normal => f.pad("normal"),
            Self::Pareto => f.pad("pareto"),
            Self::ParetoNormal => f.pad("paretonormal"),
            Self::Own(table) => f.pad(&table.name()),
        }
    }
}

impl FromStr for Distribution {
    type Err = UnknownDistribution;

    fn from_str(text: &str) -> Result<Self, UnknownDistribution> {
        Self::ALL
            .into_iter()
            .find(|named| named.to_string() == text)
            .ok_or_else(|| UnknownDistribution(text.to_owned()))
    }
}

impl Serialize for Distribution {
    /// Serializes the name, or a reference for a custom table, whose entries are stored separately.
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Own(table) => serializer.serialize_str(&format!("{OWN}{}", table.reference())),
            named => serializer.collect_str(named),
        }
    }
}

impl<'de> Deserialize<'de> for Distribution {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        match text.strip_prefix(OWN) {
            Some(reference) => CustomQuantileTable::from_reference(reference)
                .map(Self::Own)
                .map_err(serde::de::Error::custom),
            None => text.parse().map_err(serde::de::Error::custom),
        }
    }
}

/// Error for an unknown distribution name.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "unknown distribution `{0}`; expected uniform, normal, pareto or paretonormal, or a custom one defined with `table` or `samples`"
)]
pub struct UnknownDistribution(String);

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn moments(distribution: &Distribution) -> (f64, f64) {
        let table = distribution.table();
        let values = table.iter().map(|entry| f64::from(*entry) / 8192.0);
        let mean = values.clone().sum::<f64>() / table.len() as f64;
        let squares = values.map(|value| (value - mean).powi(2));
        (mean, (squares.sum::<f64>() / table.len() as f64).sqrt())
    }

    #[test]
    fn tables_have_expected_moments() {
        for (distribution, mean, deviation, within) in [
            (Distribution::Uniform, 0.0, 1.0 / 3f64.sqrt(), 0.001),
            (Distribution::Normal, 0.0, 1.0, 0.002),
            // These values are those of iproute2's `pareto.dist` and `paretonormal.dist`.
            (Distribution::Pareto, -0.0335, 0.8197, 0.0001),
            (Distribution::ParetoNormal, -0.0253, 0.8339, 0.0001),
        ] {
            let found = moments(&distribution);
            let errors = [found.0 - mean, found.1 - deviation];
            assert!(
                errors.iter().all(|error| error.abs() < within),
                "{distribution} {found:?}"
            );
        }
    }

    fn quantile(distribution: &Distribution, index: usize) -> f64 {
        f64::from(distribution.table()[index]) / 8192.0
    }

    #[test]
    fn tables_have_known_quantiles() {
        // Indices of the ranks 97.5 %, 84.13 %, 50 %, 2.5 % and 0.135 %.
        let quantiles = [
            (3_993, 1.96),
            (3_446, 1.0),
            (2_048, 0.0),
            (102, -1.96),
            (5, -3.0),
        ];
        for (index, z) in quantiles {
            let found = quantile(&Distribution::Normal, index);
            assert!((found - z).abs() < 0.03, "{index}: {found}");
        }
        assert!(
            (quantile(&Distribution::Pareto, 2_048) - (2f64.cbrt() - 1.5) * 4.0 / 3.0).abs()
                < 0.001
        );
        for distribution in Distribution::ALL {
            assert_eq!(distribution.table().len(), TABLE_SIZE);
            assert!(distribution.table().is_sorted(), "{distribution}");
            assert_eq!(distribution.to_string().parse(), Ok(distribution));
        }
    }
}
