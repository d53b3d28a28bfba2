//! [`PerCallerMap`]: a bounded map of per-caller state, keyed by the value of
//! [`CALLER_HEADER`](crate::workload::CALLER_HEADER).

use std::collections::HashMap;

use parking_lot::Mutex;

/// Name of the entry shared by callers beyond [`MAX_CALLERS`] and callers with an invalid name.
pub(crate) const OTHERS: &str = "(others)";

/// Maximum number of callers with their own entry.
const MAX_CALLERS: usize = 1_000;

/// Maximum length of a caller's name in bytes.
const MAX_NAME_LEN: usize = 128;

/// Per-caller state, keyed by the calling service's name. Unnamed callers share the entry for the
/// empty string.
#[derive(Debug)]
pub(crate) struct PerCallerMap<T>(Mutex<HashMap<Box<str>, T>>);

impl<T> Default for PerCallerMap<T> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<T: Clone> PerCallerMap<T> {
    /// Returns the entry of the caller `name`. A missing entry is created by `make`, which gets the
    /// name under which it is stored.
    pub(crate) fn get_or_insert_with(&self, name: &[u8], make: impl FnOnce(&str) -> T) -> T {
        let name = std::str::from_utf8(name)
            .ok()
            .filter(|name| name.len() <= MAX_NAME_LEN)
            .unwrap_or(OTHERS);
        let mut entries = self.0.lock();
        if let Some(entry) = entries.get(name) {
            return entry.clone();
        }
        let name = if entries.len() < MAX_CALLERS || name.is_empty() {
            name
        } else {
            OTHERS
        };
        entries
            .entry(name.into())
            .or_insert_with(|| make(name))
            .clone()
    }

    /// Returns all entries with their names, in arbitrary order.
    pub(crate) fn entries(&self) -> Vec<(Box<str>, T)> {
        self.0
            .lock()
            .iter()
            .map(|(name, entry)| (name.clone(), entry.clone()))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn excess_callers_share_one_entry() {
        let callers = PerCallerMap::default();
        let entry = |name: &str| callers.get_or_insert_with(name.as_bytes(), ToOwned::to_owned);
        assert_eq!(
            (entry("a"), entry(&"x".repeat(128)), entry(&"x".repeat(129))),
            ("a".into(), "x".repeat(128), OTHERS.into())
        );
        assert_eq!(
            callers.get_or_insert_with(b"\xff", ToOwned::to_owned),
            OTHERS
        );
        let names: Vec<String> = (0..2_000)
            .map(|number| entry(&number.to_string()))
            .collect();
        assert_eq!(
            names.iter().filter(|name| *name != OTHERS).count(),
            MAX_CALLERS - 3
        );
        assert_eq!(
            (entry("a"), entry(""), entry("b")),
            ("a".into(), String::new(), OTHERS.into())
        );
        assert_eq!(callers.entries().len(), MAX_CALLERS + 1);
    }
}
