//! Serde support for percentages in a `Rescheduler`'s spec. Performs no I/O.

use serde::{Deserialize, Deserializer, de};

/// Reads `10%` as 0.1.
pub(crate) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<f64, D::Error> {
    let text = String::deserialize(deserializer)?;
    text.strip_suffix('%')
        .and_then(|number| number.parse::<f64>().ok())
        .filter(|percent| percent.is_finite() && *percent >= 0.0)
        .map(|percent| percent / 100.0)
        .ok_or_else(|| de::Error::custom(format!("`{text}` is not a percentage such as 10%")))
}
