//! Jitter distributions that are `Copy`, because their tables are kept in a global registry.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::str::FromStr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use longhaul_core::units::Span;
use longhaul_shaping::{self as engine, QuantileTableError, UnknownDistribution};
use serde::{Deserialize, Deserializer, Serialize};

use super::{FromEngine, ToEngine, display, forward, mirror, serialized};

const MAX_TABLES: usize = 4_096;

fn registry() -> MutexGuard<'static, BTreeMap<OwnTable, engine::CustomQuantileTable>> {
    static TABLES: Mutex<BTreeMap<OwnTable, engine::CustomQuantileTable>> =
        Mutex::new(BTreeMap::new());
    TABLES.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A handle of a table, which stays registered until [`OwnTable::keep_only`] removes it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct OwnTable {
    digest: u64,
}

impl FromEngine for OwnTable {
    type Engine = engine::CustomQuantileTable;

    fn from_engine(table: engine::CustomQuantileTable) -> Self {
        let handle = Self {
            digest: table.digest(),
        };
        if table.is_known() {
            registry().entry(handle).or_insert(table);
        }
        handle
    }
}

impl ToEngine for OwnTable {
    fn to_engine(&self) -> engine::CustomQuantileTable {
        let table = registry().get(self).cloned();
        table.unwrap_or_else(|| engine::CustomQuantileTable::from_digest(self.digest))
    }
}

impl OwnTable {
    forward! { to [.to_engine()]
        pub fn entries(self) -> Arc<[i16]>;
        pub fn name(self) -> Arc<str>;
    }

    pub fn new(name: &str, entries: Vec<i16>) -> Result<Self, QuantileTableError> {
        Self::register(engine::CustomQuantileTable::new(name, entries)?)
    }

    pub fn of_samples(
        name: &str,
        samples: &[f64],
        jitter: Option<Span>,
    ) -> Result<(Self, Span), QuantileTableError> {
        let (table, jitter) = engine::CustomQuantileTable::from_samples(name, samples, jitter)?;
        Ok((Self::register(table)?, jitter))
    }

    pub fn keep_only(used: &BTreeSet<Self>) {
        registry().retain(|handle, _| used.contains(handle));
    }

    fn register(table: engine::CustomQuantileTable) -> Result<Self, QuantileTableError> {
        let handle = Self {
            digest: table.digest(),
        };
        let mut tables = registry();
        if tables.len() >= MAX_TABLES && !tables.contains_key(&handle) {
            return Err(QuantileTableError::TooMany);
        }
        tables.insert(handle, table);
        Ok(handle)
    }

    /// Returns the only registered table with the same tag, or else `self`.
    pub(super) fn resolve_tag(self) -> Self {
        let tag = self.to_engine().tag();
        let tables = registry();
        let mut matches = tables.iter().filter(|(_, table)| table.tag() == tag);
        match (matches.next(), matches.next()) {
            (Some((handle, _)), None) => *handle,
            _ => self,
        }
    }
}

impl fmt::Debug for OwnTable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.to_engine().fmt(f)
    }
}

/// Tables with their entries. Deserializing registers them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct Tables(Vec<SerializedTable>);

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct SerializedTable {
    name: String,
    entries: Vec<i16>,
}

impl Tables {
    pub fn of(tables: impl Iterator<Item = OwnTable>) -> Self {
        let written = tables
            .collect::<BTreeSet<_>>()
            .into_iter()
            .map(|table| SerializedTable {
                name: table.name().to_string(),
                entries: table.entries().to_vec(),
            });
        Self(written.collect())
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl<'de> Deserialize<'de> for Tables {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let written = Vec::<SerializedTable>::deserialize(deserializer)?;
        for table in &written {
            OwnTable::new(&table.name, table.entries.clone()).map_err(serde::de::Error::custom)?;
        }
        Ok(Self(written))
    }
}

mirror! {
    #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
    pub enum Distribution: engine::Distribution {
        #[default]
        Uniform,
        Normal,
        Pareto,
        ParetoNormal,
        Own(table: OwnTable),
    }
}

impl Distribution {
    pub const ALL: [Self; 4] = [
        Self::Uniform,
        Self::Normal,
        Self::Pareto,
        Self::ParetoNormal,
    ];

    pub fn table(self) -> Arc<[i16]> {
        self.to_engine().table()
    }
}

impl FromStr for Distribution {
    type Err = UnknownDistribution;

    fn from_str(text: &str) -> Result<Self, UnknownDistribution> {
        text.parse().map(Self::from_engine)
    }
}

display!(Distribution);
serialized!(Distribution);
