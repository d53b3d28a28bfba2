//! The TCP settings of a lab's nodes.

use std::fmt;
use std::ops::RangeInclusive;

use serde::{Deserialize, Serialize};

use super::IntendedNetwork;
use longhaul_core::sanitize::excerpt;
use longhaul_core::units::{DeclaredUnit, scaled_decimal};

/// Valid buffer sizes: from one page to the kernel's largest `int`.
const BYTES: RangeInclusive<u32> = 4_096..=i32::MAX.unsigned_abs();

/// Maximum length of an algorithm's name (`TCP_CA_NAME_MAX` without the terminating NUL).
const MAX_NAME: usize = 15;

/// The size of a buffer for each byte in flight. A loss doubles the unacknowledged data, and the
/// kernel may keep half of a buffer for its own records.
const BUFFER_PER_BYTE: u64 = 4;

/// TCP settings for all nodes. A field that is `None` keeps its default.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase", default)]
pub struct TcpSettings {
    /// Congestion control algorithm, such as `cubic`, `bbr` or `reno`.
    pub congestion: Option<CongestionControl>,
    /// Size up to which the kernel grows a connection's send buffer.
    pub send_buffer: Option<BufferSize>,
    /// Size up to which the kernel grows a connection's receive buffer.
    pub receive_buffer: Option<BufferSize>,
}

/// The name of a congestion control algorithm. The kernel may lack it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub struct CongestionControl(String);

#[cfg(feature = "schema")]
longhaul_core::written_as!(CongestionControl: String);

/// The size of a socket buffer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct BufferSize(u32);

#[cfg(feature = "schema")]
longhaul_core::written_as!(BufferSize: String);

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum InvalidTcpSetting {
    #[error("`{}` is not a congestion control algorithm; write a name such as cubic, bbr or reno", excerpt(.0))]
    Congestion(String),
    #[error("`{}` is not a buffer size; write a size from 4KiB to 2GB, such as 64MB", excerpt(.0))]
    BufferSize(String),
}

impl TcpSettings {
    /// Returns settings that only select Reno, which every kernel has.
    pub fn reno() -> Self {
        Self {
            congestion: Some(CongestionControl("reno".to_owned())),
            ..Self::default()
        }
    }

    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Takes the fields that are not set from `fallback`.
    #[must_use]
    pub fn or(self, fallback: &Self) -> Self {
        Self {
            congestion: self.congestion.or_else(|| fallback.congestion.clone()),
            send_buffer: self.send_buffer.or(fallback.send_buffer),
            receive_buffer: self.receive_buffer.or(fallback.receive_buffer),
        }
    }
}

impl IntendedNetwork {
    /// Returns the largest product of a path's rate and its round-trip time, in bytes.
    pub fn bytes_in_flight(&self) -> u64 {
        let to_downlinks = self.downlinks.keys().flat_map(|&to| {
            let senders = (0..self.matrix.len()).filter(move |from| *from != to);
            senders.map(move |from| (from, to))
        });
        let paths = self.paths.keys().copied().chain(to_downlinks);
        let products = paths.map(|(from, to)| {
            let back = self.matrix.delay(to, from);
            self.impairment(from, to)
                .bytes_in_flight(self.node_downlink(to), back)
        });
        products.max().unwrap_or(0)
    }
}

impl BufferSize {
    /// Returns a size, in whole megabytes, with which one connection keeps `bytes` in flight, or
    /// `None` for 0.
    pub fn for_bytes_in_flight(bytes: u64) -> Option<Self> {
        let megabytes = bytes.saturating_mul(BUFFER_PER_BYTE).div_ceil(1_000_000);
        let megabytes = u32::try_from(megabytes).unwrap_or(u32::MAX).min(2_000);
        (bytes > 0).then_some(Self(megabytes * 1_000_000))
    }
}

impl fmt::Display for TcpSettings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut parts = Vec::from_iter(self.congestion.as_ref().map(|name| name.0.clone()));
        parts.extend(
            self.send_buffer
                .map(|size| format!("send buffer up to {size}")),
        );
        parts.extend(
            self.receive_buffer
                .map(|size| format!("receive buffer up to {size}")),
        );
        f.write_str(&parts.join(", "))
    }
}

impl CongestionControl {
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl TryFrom<String> for CongestionControl {
    type Error = InvalidTcpSetting;

    fn try_from(name: String) -> Result<Self, InvalidTcpSetting> {
        let is_word = name
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || b"_-".contains(&byte));
        if is_word && (1..=MAX_NAME).contains(&name.len()) {
            Ok(Self(name.to_ascii_lowercase()))
        } else {
            Err(InvalidTcpSetting::Congestion(name))
        }
    }
}

impl BufferSize {
    pub const fn from_bytes(bytes: u32) -> Self {
        Self(bytes)
    }

    pub const fn bytes(self) -> u32 {
        self.0
    }
}

fn parse_bytes(text: &str) -> Option<u32> {
    let Some(end) = text.find(char::is_alphabetic) else {
        return text.parse().ok();
    };
    let scale = match text[end..].to_ascii_lowercase().as_str() {
        "kib" => 1 << 10,
        "mib" => 1 << 20,
        "gib" => 1 << 30,
        unit => match DeclaredUnit::from_name(unit)? {
            DeclaredUnit::Bytes(scale) => scale,
            _ => return None,
        },
    };
    scaled_decimal(text[..end].trim_end(), scale)?
        .try_into()
        .ok()
}

impl TryFrom<String> for BufferSize {
    type Error = InvalidTcpSetting;

    fn try_from(text: String) -> Result<Self, InvalidTcpSetting> {
        parse_bytes(text.trim())
            .filter(|bytes| BYTES.contains(bytes))
            .map(Self)
            .ok_or(InvalidTcpSetting::BufferSize(text))
    }
}

impl From<BufferSize> for String {
    fn from(size: BufferSize) -> Self {
        size.to_string()
    }
}

impl fmt::Display for BufferSize {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (scale, unit) = [
            (1_000_000, "MB"),
            (1 << 20, "MiB"),
            (1_000, "kB"),
            (1 << 10, "KiB"),
        ]
        .into_iter()
        .find(|(scale, _)| self.0.is_multiple_of(*scale))
        .unwrap_or((1, "B"));
        write!(f, "{}{unit}", self.0 / scale)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use longhaul_core::yaml;

    #[test]
    fn sizes_survive_formatting() {
        for (text, bytes) in [
            ("200MB", 200_000_000),
            ("1.5 MiB", 1_572_864),
            ("4097", 4_097),
            ("2GB", 2_000_000_000),
        ] {
            let size = BufferSize::try_from(text.to_owned()).unwrap();
            assert_eq!(size.bytes(), bytes);
            assert_eq!(BufferSize::try_from(size.to_string()), Ok(size));
        }
    }

    #[test]
    fn invalid_settings_are_named() {
        for (text, message) in [
            ("sendBuffer: 200", "`200` is not a buffer size"),
            ("sendBuffer: 2GiB", "`2GiB` is not a buffer size"),
            ("receiveBuffer: 10mbit", "`10mbit` is not a buffer size"),
            (
                "congestion: new reno",
                "`new reno` is not a congestion control",
            ),
            ("window: 1MB", "unknown field `window`"),
        ] {
            let error = yaml::parse::<TcpSettings>(text.as_bytes()).unwrap_err();
            assert!(error.words.contains(message), "{}", error.words);
        }
    }

    #[test]
    fn fallback_fills_only_missing_fields() {
        let own: TcpSettings = yaml::parse(b"{congestion: BBR, sendBuffer: 65536}").unwrap();
        let fallback = yaml::parse(b"{congestion: reno, receiveBuffer: 2MB}").unwrap();
        assert_eq!(
            own.or(&fallback).to_string(),
            "bbr, send buffer up to 64KiB, receive buffer up to 2MB"
        );
    }
}
