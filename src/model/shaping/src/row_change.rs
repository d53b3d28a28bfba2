//! [`RowChange`]: an update to the impairments that one node applies to its outgoing packets.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{Impairment, PacketSelector, Row, RowPath};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RowChange {
    Whole(Row),
    /// Sets the listed paths, removing those without impairment. Other paths and the exclusions are
    /// kept.
    Paths(Row),
}

fn by_selectors(row: &Row) -> BTreeMap<&[PacketSelector], &RowPath> {
    row.paths
        .iter()
        .map(|path| (&path.selectors[..], path))
        .collect()
}

impl RowChange {
    /// Returns the change that turns `before` into `after`.
    pub fn between(before: &Row, after: &Row) -> Self {
        if before.exclusions != after.exclusions
            || before.downlink != after.downlink
            || before.seed != after.seed
            || before.topology != after.topology
        {
            return Self::Whole(after.clone());
        }
        let old = by_selectors(before);
        let new = by_selectors(after);
        let mut set: Vec<RowPath> = after
            .paths
            .iter()
            .filter(|path| old.get(&path.selectors[..]) != Some(path))
            .cloned()
            .collect();
        for path in &before.paths {
            if !new.contains_key(&path.selectors[..]) {
                let impairment = Impairment::default();
                let selectors = path.selectors.clone();
                set.push(RowPath {
                    selectors,
                    impairment,
                });
            }
        }
        Self::Paths(set.into_iter().collect())
    }

    /// Returns the whole or partial row that the change carries.
    pub const fn row(&self) -> &Row {
        match self {
            Self::Whole(row) | Self::Paths(row) => row,
        }
    }

    /// Returns `true` if the change has no effect, whichever row it is applied to.
    pub fn is_empty(&self) -> bool {
        matches!(self, Self::Paths(set) if set.paths.is_empty())
    }

    /// Returns `row` with the change applied.
    pub fn on(&self, row: &Row) -> Row {
        let mut set = match self {
            Self::Whole(row) => return row.clone(),
            Self::Paths(set) => by_selectors(set),
        };
        let mut changed = row.clone();
        if set.is_empty() {
            return changed;
        }
        for path in &mut changed.paths {
            if let Some(new) = set.remove(&path.selectors[..]) {
                path.impairment = new.impairment.clone();
            }
        }
        changed.paths.extend(set.into_values().cloned());
        changed.paths.retain(|path| !path.impairment.is_nothing());
        changed
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use longhaul_core::units::Delay;

    fn row(delays: &[(u8, u64)]) -> Row {
        delays
            .iter()
            .map(|(host, ms)| RowPath {
                selectors: vec![format!("10.0.0.{host}/32").parse().unwrap()],
                impairment: Impairment::delay(Delay::from_millis(*ms)),
            })
            .collect()
    }

    #[test]
    fn equal_rows_give_empty_change() {
        let single = row(&[(1, 10)]);
        assert!(RowChange::between(&single, &single).is_empty());
        assert!(!RowChange::between(&single, &row(&[])).is_empty());
        assert!(!RowChange::Whole(row(&[])).is_empty());
    }

    #[test]
    fn change_lists_only_differences() {
        let before = row(&[(1, 10), (2, 20), (3, 30)]);
        let after = row(&[(1, 10), (3, 31), (4, 40)]);
        let change = RowChange::between(&before, &after);
        let RowChange::Paths(set) = &change else {
            panic!("{change:?}")
        };
        assert_eq!(set.paths.len(), 3);
        assert_eq!(change.on(&before), after);
        let same = RowChange::between(&after, &after);
        assert_eq!(same, RowChange::Paths(Row::default()));
        assert_eq!(RowChange::Whole(after.clone()).on(&before), after);
        let excluding = Row {
            exclusions: vec!["10.0.0.9".parse().unwrap()],
            ..before.clone()
        };
        let change = RowChange::between(&before, &excluding);
        assert_eq!(change.on(&before), excluding);
    }
}
