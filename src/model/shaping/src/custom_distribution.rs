//! [`CustomQuantileTable`]: a custom jitter distribution, as a quantile table for both backends.
//!
//! A table is identified by a content hash, which keeps impairments cheap to compare. A serialized
//! impairment has only that hash; the enclosing document lists the [`QuantileTables`] once.

use std::cmp::Ordering;
use std::collections::BTreeSet;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{Distribution, TABLE_SCALE};
use longhaul_core::random::fnv1a;
use longhaul_core::units::Span;

/// Minimum number of table entries; fewer cannot describe a distribution usefully.
const MIN_ENTRIES: usize = 64;
/// Maximum number of entries that netem accepts.
const MAX_ENTRIES: usize = 16_384;

/// A quantile table in units of 1/[`TABLE_SCALE`]. Each packet's delay is offset by a uniformly
/// drawn entry times the jitter. Clones share their memory.
#[derive(Clone)]
pub struct CustomQuantileTable(Arc<InternedTable>);

struct InternedTable {
    digest: u64,
    /// `None` for a reference that has not been resolved.
    content: Option<TableContent>,
}

struct TableContent {
    name: Arc<str>,
    entries: Arc<[i16]>,
    lowest: i16,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum QuantileTableError {
    #[error(
        "a distribution table needs {MIN_ENTRIES} to {MAX_ENTRIES} entries, but this one has {count}"
    )]
    Length { count: usize },
    #[error("a distribution needs at least {MIN_ENTRIES} samples, but this one has {count}")]
    Samples { count: usize },
    #[error("all samples are equal, so they describe no jitter")]
    Still,
    #[error("the distribution table {0} is used but not defined")]
    Unknown(String),
    #[error("too many distribution tables; one process can load at most 4096")]
    TooMany,
}

impl CustomQuantileTable {
    /// Creates a table. `name` appears in messages and is part of the table's identity.
    pub fn new(name: &str, entries: Vec<i16>) -> Result<Self, QuantileTableError> {
        if !(MIN_ENTRIES..=MAX_ENTRIES).contains(&entries.len()) {
            return Err(QuantileTableError::Length {
                count: entries.len(),
            });
        }
        Ok(Self(Arc::new(InternedTable {
            digest: digest(name, &entries),
            content: Some(TableContent {
                name: name.into(),
                lowest: entries.iter().copied().min().unwrap_or_default(),
                entries: entries.into(),
            }),
        })))
    }

    /// Builds a table from `samples`, and returns it with the jitter that scales it.
    ///
    /// Without `jitter`, no sample is clipped: the returned jitter is the standard deviation, or
    /// more if samples lie over four deviations from the mean. With `jitter`, the table's unit is
    /// the standard deviation and values beyond four are clipped. Up to 16,384 samples are used as
    /// they are; more are reduced to that many quantiles.
    pub fn from_samples(
        name: &str,
        samples: &[f64],
        jitter: Option<Span>,
    ) -> Result<(Self, Span), QuantileTableError> {
        if samples.len() < MIN_ENTRIES {
            return Err(QuantileTableError::Samples {
                count: samples.len(),
            });
        }
        let count = samples.len() as f64;
        let mean = samples.iter().sum::<f64>() / count;
        let squares = samples.iter().map(|sample| (sample - mean).powi(2));
        let deviation = (squares.sum::<f64>() / count).sqrt();
        if deviation == 0.0 || !deviation.is_finite() {
            return Err(QuantileTableError::Still);
        }
        let farthest = samples
            .iter()
            .map(|sample| (sample - mean).abs())
            .fold(0.0, f64::max);
        let reach = f64::from(i16::MAX) / f64::from(TABLE_SCALE);
        let unit = if jitter.is_some() {
            deviation
        } else {
            deviation.max(farthest / reach)
        };
        let mut offsets: Vec<f64> = samples
            .iter()
            .map(|sample| (sample - mean) / unit)
            .collect();
        offsets.sort_unstable_by(f64::total_cmp);
        let size = offsets.len().min(MAX_ENTRIES);
        let entries = (0..size)
            .map(|index| entry(offsets[(2 * index + 1) * offsets.len() / (2 * size)]))
            .collect();
        #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)]
        // The cast is safe: `unit` is positive, and delays are at most one minute.
        let own = Span::from_nanos(unit.round() as u64);
        Ok((Self::new(name, entries)?, jitter.unwrap_or(own)))
    }

    /// Returns the entries. An unresolved reference has the single entry 0.
    pub fn entries(&self) -> Arc<[i16]> {
        let content = self.0.content.as_ref();
        content.map_or_else(|| [0].into(), |content| Arc::clone(&content.entries))
    }

    pub fn name(&self) -> Arc<str> {
        let content = self.0.content.as_ref();
        content.map_or_else(|| "".into(), |content| Arc::clone(&content.name))
    }

    pub(super) fn lowest(&self) -> i16 {
        self.0.content.as_ref().map_or(0, |content| content.lowest)
    }

    /// Returns the standard deviation in units of the jitter.
    pub(super) fn deviation(&self) -> f64 {
        let entries = self.entries();
        let count = entries.len() as f64;
        let values = entries.iter().copied().map(f64::from);
        let mean = values.clone().sum::<f64>() / count;
        let variance = values.map(|value| (value - mean).powi(2)).sum::<f64>() / count;
        variance.sqrt() / f64::from(TABLE_SCALE)
    }

    /// Returns `true` if an outlier, and not the standard deviation, determines the table's scale.
    pub(super) fn is_stretched(&self) -> bool {
        let entries = self.entries();
        let at_limit = entries
            .iter()
            .filter(|entry| entry.unsigned_abs() >= i16::MAX.unsigned_abs());
        at_limit.count() == 1 && self.deviation() < 0.95
    }

    /// Returns the content hash, which is the same in every process.
    pub fn digest(&self) -> u64 {
        self.0.digest
    }

    /// Returns an unresolved reference to the table with this content hash.
    pub fn from_digest(digest: u64) -> Self {
        Self(Arc::new(InternedTable {
            digest,
            content: None,
        }))
    }

    /// Returns `true` unless this is an unresolved reference.
    pub fn is_known(&self) -> bool {
        self.0.content.is_some()
    }

    /// Returns a non-zero 13-bit tag that identifies the table in a qdisc read back from the
    /// kernel.
    #[allow(clippy::cast_possible_truncation)] // below 2^13
    pub fn tag(&self) -> u16 {
        (self.digest() % 0x1fff) as u16 + 1
    }

    /// Returns an unresolved reference to a table of which only the tag is known.
    pub(super) fn from_tag(tag: u16) -> Self {
        Self::from_digest(tag.saturating_sub(1).into())
    }

    /// Returns the 16 hexadecimal digits that refer to the table in serialized form.
    pub(super) fn reference(&self) -> String {
        format!("{:016x}", self.digest())
    }

    /// Parses the hexadecimal ID of a table, for [`QuantileTables::resolve`].
    pub(super) fn from_reference(text: &str) -> Result<Self, QuantileTableError> {
        u64::from_str_radix(text, 16)
            .map(Self::from_digest)
            .map_err(|_| QuantileTableError::Unknown(text.to_owned()))
    }
}

impl PartialEq for CustomQuantileTable {
    fn eq(&self, other: &Self) -> bool {
        self.digest() == other.digest()
    }
}

impl Eq for CustomQuantileTable {}

impl PartialOrd for CustomQuantileTable {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for CustomQuantileTable {
    fn cmp(&self, other: &Self) -> Ordering {
        self.digest().cmp(&other.digest())
    }
}

impl Hash for CustomQuantileTable {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.digest().hash(state);
    }
}

/// Hashes the name and the entries. The result is the same in every process.
fn digest(name: &str, entries: &[i16]) -> u64 {
    let entries = entries.iter().flat_map(|entry| entry.to_le_bytes());
    fnv1a(name.bytes().chain([0]).chain(entries))
}

/// Converts an offset in units of the jitter into a table entry.
#[allow(clippy::cast_possible_truncation)] // clamped to 16 bits
pub(super) fn entry(quantile: f64) -> i16 {
    let entry = (quantile * f64::from(TABLE_SCALE)).round();
    entry.clamp(f64::from(i16::MIN), f64::from(i16::MAX)) as i16
}

impl fmt::Debug for CustomQuantileTable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = self.name();
        let count = self.entries().len();
        write!(
            f,
            "OwnTable({name} {:016x}, {count} entries)",
            self.digest()
        )
    }
}

/// The custom tables that the impairments of a serialized document refer to.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "Vec<SerializedTable>", into = "Vec<SerializedTable>")]
pub struct QuantileTables(BTreeSet<CustomQuantileTable>);

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct SerializedTable {
    name: String,
    entries: Vec<i16>,
}

impl QuantileTables {
    /// Collects the distinct `tables`.
    pub fn new<'a>(tables: impl Iterator<Item = &'a CustomQuantileTable>) -> Self {
        Self(tables.cloned().collect())
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Replaces a deserialized reference to a custom table by the table.
    pub fn resolve(&self, distribution: &mut Distribution) -> Result<(), QuantileTableError> {
        if let Distribution::Own(table) = distribution {
            let known = self.0.get(table).cloned();
            *table = known.ok_or_else(|| QuantileTableError::Unknown(table.reference()))?;
        }
        Ok(())
    }
}

impl From<QuantileTables> for Vec<SerializedTable> {
    fn from(tables: QuantileTables) -> Self {
        tables
            .0
            .iter()
            .map(|table| SerializedTable {
                name: table.name().to_string(),
                entries: table.entries().to_vec(),
            })
            .collect()
    }
}

impl TryFrom<Vec<SerializedTable>> for QuantileTables {
    type Error = QuantileTableError;

    fn try_from(serialized_table: Vec<SerializedTable>) -> Result<Self, QuantileTableError> {
        serialized_table
            .into_iter()
            .map(|table| CustomQuantileTable::new(&table.name, table.entries))
            .collect::<Result<_, _>>()
            .map(Self)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::Row;
    use proptest::prelude::*;

    fn ramp(name: &str, shift: i16) -> CustomQuantileTable {
        CustomQuantileTable::new(name, (0..100).map(|n| n + shift).collect()).unwrap()
    }

    #[test]
    fn tables_compare_by_name_and_entries() {
        let table = ramp("equal-a", 0);
        let same = ramp("equal-a", 0);

        assert_eq!(table, same);
        assert_ne!(table, ramp("equal-a", 1));
        assert_ne!(table, ramp("equal-b", 0));
        assert_eq!(
            CustomQuantileTable::from_reference(&table.reference()),
            Ok(table.clone())
        );
        assert!(
            table.is_known()
                && !CustomQuantileTable::from_reference("0123")
                    .unwrap()
                    .is_known()
        );
        let unknown = QuantileTableError::Unknown("table".to_owned());
        assert_eq!(CustomQuantileTable::from_reference("table"), Err(unknown));
    }

    /// A table may be defined after its first use, because programs that forward the JSON may sort
    /// its fields alphabetically.
    #[test]
    fn table_may_be_defined_after_its_use() {
        let entries: Vec<i16> = (0..64).collect();
        let row = |name: &str| {
            let own = format!("own:{:016x}", digest("late", &entries));
            let jitter = serde_json::json!({ "span": 1_000_000, "distribution": own });
            let path = serde_json::json!({ "selectors": ["10.0.0.2/32"], "impairment": { "delay": 5_000_000, "jitter": jitter } });
            let table = serde_json::json!({ "name": name, "entries": entries });
            longhaul_core::json::from_str::<Row>(&format!(
                r#"{{"paths":[{path}],"tables":[{table}]}}"#
            ))
        };
        let error = row("other").unwrap_err().to_string();
        assert!(error.contains("is used but not defined"), "{error}");
        let table = row("late").unwrap().paths[0]
            .impairment
            .own_table()
            .cloned();
        assert_eq!(*table.unwrap().entries(), entries);
    }

    #[test]
    fn rejects_invalid_table_sizes() {
        for count in [0, 63, 16_385] {
            let table = CustomQuantileTable::new("x", vec![0; count]);
            assert_eq!(table, Err(QuantileTableError::Length { count }));
        }
    }

    #[test]
    fn tag_alone_does_not_identify_a_table() {
        let table = ramp("tag", 0);
        let read_back = CustomQuantileTable::from_tag(table.tag());
        assert_eq!(read_back.tag(), table.tag());
        assert_ne!(read_back, table);
    }

    #[test]
    fn outlier_does_not_count_as_jitter_below_the_delay() {
        let mut samples = vec![32e6; 99];
        samples.push(232e6);
        let (table, span) = CustomQuantileTable::from_samples("pings", &samples, None).unwrap();
        let jitter = crate::Jitter {
            span,
            distribution: Distribution::Own(table),
            ..Default::default()
        };
        let path = crate::Impairment::delay("34ms".parse().unwrap())
            .with_jitter(jitter)
            .checked()
            .unwrap();
        assert!(
            path.to_string().starts_with("34ms jitter 19.9ms pings"),
            "{path}"
        );
        assert!(path.with_delay("1ms".parse().unwrap()).checked().is_err());
    }

    proptest! {
        /// Without an explicit jitter, a table reproduces every sample up to 16-bit rounding.
        #[test]
        fn table_reproduces_samples(samples in prop::collection::vec(0.0f64..50e6, 64..400)) {
            let (table, unit) = CustomQuantileTable::from_samples("samples", &samples, None).unwrap();
            let mean = samples.iter().sum::<f64>() / samples.len() as f64;
            let mut sorted = samples;
            sorted.sort_unstable_by(f64::total_cmp);
            prop_assert_eq!(table.entries().len(), sorted.len());
            for (entry, sample) in table.entries().iter().zip(sorted) {
                let back = mean + f64::from(*entry) / 8192.0 * unit.as_nanos() as f64;
                prop_assert!((back - sample).abs() < 1e-4 * unit.as_nanos() as f64 + 4.0, "{} {}", back, sample);
            }
        }
    }
}
