//! [`OwnTable`]: a custom jitter distribution, as a quantile table for both back-ends.
//!
//! Tables are interned per process and identified by a content hash, which keeps impairments small
//! and cheap to compare. A serialized [`Row`](super::Row) contains each table once. Long-running
//! processes free unused tables with [`OwnTable::keep_only`].

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::{Arc, PoisonError, RwLock, RwLockReadGuard};

use serde::{Deserialize, Deserializer, Serialize};

use super::TABLE_SCALE;
use longhaul_core::random::fnv1a;
use longhaul_core::units::Span;

/// Minimum number of table entries; fewer cannot describe a distribution usefully.
const MIN_ENTRIES: usize = 64;
/// Maximum number of entries that netem accepts.
const MAX_ENTRIES: usize = 16_384;
/// Maximum number of tables per process; each takes up to 32 KiB.
const MAX_TABLES: usize = 4_096;

/// The distribution tables interned in this process, keyed by content hash.
static TABLES: RwLock<BTreeMap<u64, Entries>> = RwLock::new(BTreeMap::new());

/// Placeholder for a table in the kernel that this process does not know.
const UNKNOWN: OwnTable = OwnTable { digest: 0 };

/// Handle of a quantile table in units of 1/[`TABLE_SCALE`]. Each packet's delay is offset by a
/// uniformly drawn entry times the jitter.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct OwnTable {
    digest: u64,
}

struct Entries {
    name: Arc<str>,
    offsets: Arc<[i16]>,
}

fn tables() -> RwLockReadGuard<'static, BTreeMap<u64, Entries>> {
    TABLES.read().unwrap_or_else(PoisonError::into_inner)
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TableError {
    #[error("{count} entries; a table has {MIN_ENTRIES} to {MAX_ENTRIES}")]
    Length { count: usize },
    #[error("{count} samples; a distribution needs {MIN_ENTRIES} or more")]
    Samples { count: usize },
    #[error("all samples are the same; there is no jitter in them")]
    Still,
    #[error("the table {0} is used and not given")]
    Unknown(String),
    #[error("more than {MAX_TABLES} tables in one process")]
    TooMany,
}

impl OwnTable {
    /// Interns a table. `name` appears in messages and is part of the table's identity.
    pub fn new(name: &str, entries: Vec<i16>) -> Result<Self, TableError> {
        if !(MIN_ENTRIES..=MAX_ENTRIES).contains(&entries.len()) {
            return Err(TableError::Length {
                count: entries.len(),
            });
        }
        let digest = digest(name, &entries);
        let mut tables = TABLES.write().unwrap_or_else(PoisonError::into_inner);
        if tables.len() == MAX_TABLES && !tables.contains_key(&digest) {
            return Err(TableError::TooMany);
        }
        tables.entry(digest).or_insert_with(|| Entries {
            name: name.into(),
            offsets: entries.into(),
        });
        Ok(Self { digest })
    }

    /// Frees all tables of this process except `used`. A freed table has no name and yields no
    /// jitter until it is created again.
    pub fn keep_only(used: &BTreeSet<Self>) {
        let mut tables = TABLES.write().unwrap_or_else(PoisonError::into_inner);
        tables.retain(|digest, _| used.contains(&Self { digest: *digest }));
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
    ) -> Result<(Self, Span), TableError> {
        if samples.len() < MIN_ENTRIES {
            return Err(TableError::Samples {
                count: samples.len(),
            });
        }
        let count = samples.len() as f64;
        let mean = samples.iter().sum::<f64>() / count;
        let squares = samples.iter().map(|sample| (sample - mean).powi(2));
        let deviation = (squares.sum::<f64>() / count).sqrt();
        if deviation == 0.0 || !deviation.is_finite() {
            return Err(TableError::Still);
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

    #[doc(hidden)]
    #[deprecated(since = "0.3.0", note = "renamed to `from_samples`")]
    pub fn of_samples(
        name: &str,
        samples: &[f64],
        jitter: Option<Span>,
    ) -> Result<(Self, Span), TableError> {
        Self::from_samples(name, samples, jitter)
    }

    pub fn entries(self) -> Arc<[i16]> {
        tables()
            .get(&self.digest)
            .map_or_else(|| [0].into(), |entries| Arc::clone(&entries.offsets))
    }

    pub fn name(self) -> Arc<str> {
        tables()
            .get(&self.digest)
            .map_or_else(|| "".into(), |entries| Arc::clone(&entries.name))
    }

    /// Returns a non-zero 13-bit tag that identifies the table in a qdisc read back from the
    /// kernel.
    #[allow(clippy::cast_possible_truncation)] // below 2^13
    pub(super) const fn tag(self) -> u16 {
        (self.digest % 0x1fff) as u16 + 1
    }

    /// Looks up a table by tag. Returns a placeholder if no table or more than one has the tag.
    pub(super) fn from_tag(tag: u16) -> Self {
        let tables = tables();
        let mut known = tables
            .keys()
            .map(|digest| Self { digest: *digest })
            .filter(|table| table.tag() == tag);
        match (known.next(), known.next()) {
            (Some(table), None) => table,
            _ => UNKNOWN,
        }
    }

    /// Returns the 16 hexadecimal digits that refer to the table in serialized form.
    pub(super) fn reference(self) -> String {
        format!("{:016x}", self.digest)
    }

    /// Parses the hexadecimal ID of a table. The table's content may follow later in the same
    /// document, so the caller must check [`is_known`](Self::is_known) at the end.
    pub(super) fn from_reference(text: &str) -> Result<Self, TableError> {
        let digest =
            u64::from_str_radix(text, 16).map_err(|_| TableError::Unknown(text.to_owned()))?;
        Ok(Self { digest })
    }

    /// Returns `true` if the table is interned in this process.
    pub(super) fn is_known(self) -> bool {
        tables().contains_key(&self.digest)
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

impl fmt::Debug for OwnTable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = self.name();
        let count = self.entries().len();
        write!(f, "OwnTable({name} {:016x}, {count} entries)", self.digest)
    }
}

/// Serialized custom tables. Deserializing interns them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct Tables(Vec<Written>);

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Written {
    name: String,
    entries: Vec<i16>,
}

impl Tables {
    /// Collects the distinct `tables`.
    pub fn new(tables: impl Iterator<Item = OwnTable>) -> Self {
        let distinct: BTreeSet<OwnTable> = tables.collect();
        let written = distinct.into_iter().map(|table| Written {
            name: table.name().to_string(),
            entries: table.entries().to_vec(),
        });
        Self(written.collect())
    }

    #[doc(hidden)]
    #[deprecated(since = "0.3.0", note = "renamed to `new`")]
    pub fn of(tables: impl Iterator<Item = OwnTable>) -> Self {
        Self::new(tables)
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl<'de> Deserialize<'de> for Tables {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let written = Vec::<Written>::deserialize(deserializer)?;
        for table in &written {
            OwnTable::new(&table.name, table.entries.clone()).map_err(serde::de::Error::custom)?;
        }
        Ok(Self(written))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::Row;
    use proptest::prelude::*;

    fn ramp(name: &str, shift: i16) -> OwnTable {
        OwnTable::new(name, (0..100).map(|n| n + shift).collect()).unwrap()
    }

    #[test]
    fn tables_compare_by_name_and_entries() {
        let table = ramp("equal-a", 0);
        let same = ramp("equal-a", 0);
        assert!(Arc::ptr_eq(&table.entries(), &same.entries()));
        assert_eq!(table, same);
        assert_ne!(table, ramp("equal-a", 1));
        assert_ne!(table, ramp("equal-b", 0));
        assert_eq!(OwnTable::from_reference(&table.reference()), Ok(table));
        assert!(table.is_known() && !OwnTable::from_reference("0123").unwrap().is_known());
        let unknown = TableError::Unknown("table".to_owned());
        assert_eq!(OwnTable::from_reference("table"), Err(unknown));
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
            serde_json::from_str::<Row>(&format!(r#"{{"paths":[{path}],"tables":[{table}]}}"#))
        };
        let error = row("other").unwrap_err().to_string();
        assert!(error.contains("is used and not given"), "{error}");
        let table = row("late").unwrap().paths[0].impairment.own_table();
        assert_eq!(*table.unwrap().entries(), entries);
    }

    #[test]
    fn rejects_invalid_table_sizes() {
        for count in [0, 63, 16_385] {
            let table = OwnTable::new("x", vec![0; count]);
            assert_eq!(table, Err(TableError::Length { count }));
        }
    }

    fn constant_entries(n: i16) -> Vec<i16> {
        vec![n; 64 + usize::from(n.unsigned_abs() % 3)]
    }

    #[test]
    fn tag_collision_yields_placeholder_table() {
        let first = OwnTable::new("tag", vec![7; 64]).unwrap();
        assert_eq!(OwnTable::from_tag(first.tag()), first);
        let twin = (i16::MIN..=i16::MAX)
            .find(|n| digest("twin", &constant_entries(*n)) % 0x1fff + 1 == u64::from(first.tag()))
            .unwrap();
        OwnTable::new("twin", constant_entries(twin)).unwrap();
        assert_ne!(OwnTable::from_tag(first.tag()), first);
        // No table has the tag 0.
        assert_eq!(*OwnTable::from_tag(0).entries(), [0]);
    }

    proptest! {
        /// Without an explicit jitter, a table reproduces every sample up to 16-bit rounding.
        #[test]
        fn table_reproduces_samples(samples in prop::collection::vec(0.0f64..50e6, 64..400)) {
            let (table, unit) = OwnTable::from_samples("samples", &samples, None).unwrap();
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
