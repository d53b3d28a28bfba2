//! Serializes infinite bounds as `null`, since JSON has no infinity.

use serde::{Deserialize, Deserializer, Serialize, Serializer};

pub(crate) fn serialize<S: Serializer>(
    (low, high): &(f64, f64),
    serializer: S,
) -> Result<S::Ok, S::Error> {
    (
        low.is_finite().then_some(*low),
        high.is_finite().then_some(*high),
    )
        .serialize(serializer)
}

pub(crate) fn deserialize<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<(f64, f64), D::Error> {
    let (low, high) = <(Option<f64>, Option<f64>)>::deserialize(deserializer)?;
    Ok((
        low.unwrap_or(f64::NEG_INFINITY),
        high.unwrap_or(f64::INFINITY),
    ))
}
