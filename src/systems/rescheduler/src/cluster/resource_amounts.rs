//! Amounts of CPU, memory and other resources. Performs no I/O.

use std::collections::BTreeMap;

use serde::{Deserialize, Deserializer, de};

/// Suffixes of Kubernetes quantities. Binary ones come first, so that `Ei` is not read as an
/// exponent.
const SUFFIXES: [(&str, f64); 15] = [
    ("Ki", 1_024.0),
    ("Mi", 1_048_576.0),
    ("Gi", 1_073_741_824.0),
    ("Ti", 1_099_511_627_776.0),
    ("Pi", 1_125_899_906_842_624.0),
    ("Ei", 1_152_921_504_606_846_976.0),
    ("n", 1e-9),
    ("u", 1e-6),
    ("m", 1e-3),
    ("k", 1e3),
    ("M", 1e6),
    ("G", 1e9),
    ("T", 1e12),
    ("P", 1e15),
    ("E", 1e18),
];

/// Parses a quantity into thousandths of its base unit.
#[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)] // The cast saturates.
fn thousandths(text: &str) -> Option<u64> {
    let (number, factor) = SUFFIXES
        .iter()
        .find_map(|(suffix, factor)| Some((text.strip_suffix(suffix)?, *factor)))
        .unwrap_or((text, 1.0));
    let amount = number.parse::<f64>().ok()? * factor * 1_000.0;
    (amount.is_finite() && amount >= 0.0).then(|| amount.round() as u64)
}

/// Amounts by resource name, in thousandths of a core, a byte or a device. They are sorted by
/// name in a vector, because every container has them and a map takes several times the memory.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct ResourceAmounts(Vec<(String, u64)>);

impl ResourceAmounts {
    fn position(&self, name: &str) -> Result<usize, usize> {
        self.0
            .binary_search_by(|(known, _)| known.as_str().cmp(name))
    }

    pub(crate) fn get(&self, name: &str) -> u64 {
        self.position(name).map_or(0, |index| self.0[index].1)
    }

    pub(crate) fn set(&mut self, name: &str, amount: u64) {
        match self.position(name) {
            Ok(index) => self.0[index].1 = amount,
            Err(index) => self.0.insert(index, (name.to_owned(), amount)),
        }
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&str, u64)> {
        self.0.iter().map(|(name, amount)| (name.as_str(), *amount))
    }

    fn combine(&mut self, other: &Self, operation: fn(u64, u64) -> u64) {
        for (name, amount) in other.iter() {
            self.set(name, operation(self.get(name), amount));
        }
    }

    pub(crate) fn add(&mut self, other: &Self) {
        self.combine(other, u64::saturating_add);
    }

    pub(crate) fn subtract(&mut self, other: &Self) {
        self.combine(other, u64::saturating_sub);
    }

    /// Raises each amount to at least that of `other`.
    pub(crate) fn raise_to(&mut self, other: &Self) {
        self.combine(other, u64::max);
    }
}

impl<'de> Deserialize<'de> for ResourceAmounts {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        BTreeMap::<String, String>::deserialize(deserializer)?
            .into_iter()
            .map(|(name, text)| match thousandths(&text) {
                Some(amount) => Ok((name, amount)),
                None => Err(de::Error::custom(format!(
                    "`{text}` is not a Kubernetes resource quantity"
                ))),
            })
            .collect::<Result<_, _>>()
            .map(Self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_quantities() {
        for (text, expected) in [
            ("150m", Some(150)),
            ("2", Some(2_000)),
            ("12345678n", Some(12)),
            ("1Ki", Some(1_024_000)),
            ("129e6", Some(129_000_000_000)),
            ("1Ei", Some(u64::MAX)),
            ("-1", None),
            ("much", None),
        ] {
            assert_eq!(thousandths(text), expected, "{text}");
        }
    }
}
