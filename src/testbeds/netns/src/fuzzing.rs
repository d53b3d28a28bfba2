//! Fuzzing entry points for the lab's control protocol.

use super::control_protocol::{ClientMessage, LabResponseMessage};

/// Checks that a control request or response survives a serialisation round trip, if it parses at
/// all.
pub fn line(bytes: &[u8]) -> Result<(), String> {
    round_trip::<ClientMessage>(bytes)?;
    round_trip::<LabResponseMessage>(bytes)
}

fn round_trip<T: serde::Serialize + serde::de::DeserializeOwned>(
    bytes: &[u8],
) -> Result<(), String> {
    let Ok(line) = longhaul_core::json::from_slice::<T>(bytes) else {
        return Ok(());
    };
    let written = serde_json::to_string(&line).map_err(|error| error.to_string())?;
    let read: T = longhaul_core::json::from_str(&written)
        .map_err(|error| format!("cannot parse the serialised message {written}: {error}"))?;
    let twice = serde_json::to_string(&read).map_err(|error| error.to_string())?;
    if written == twice {
        Ok(())
    } else {
        Err(format!(
            "a serialisation round trip changed {written} to {twice}"
        ))
    }
}
