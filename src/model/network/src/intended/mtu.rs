//! The MTU of a lab's interfaces.

use std::fmt;
use std::ops::RangeInclusive;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// Valid MTUs. Below 1,280 the kernel would remove the nodes' IPv6 addresses.
const BYTES: RangeInclusive<u32> = 1_280..=65_535;

/// A maximum transmission unit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mtu(u32);

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("`{0}` is not an MTU; write a number of bytes from {min} to {max}", min = BYTES.start(), max = BYTES.end())]
pub struct InvalidMtu(String);

impl Default for Mtu {
    fn default() -> Self {
        Self(1_500)
    }
}

impl Mtu {
    pub const fn bytes(self) -> u32 {
        self.0
    }
}

impl FromStr for Mtu {
    type Err = InvalidMtu;

    fn from_str(text: &str) -> Result<Self, InvalidMtu> {
        text.trim()
            .parse()
            .ok()
            .filter(|bytes| BYTES.contains(bytes))
            .map(Self)
            .ok_or_else(|| InvalidMtu(text.to_owned()))
    }
}

impl fmt::Display for Mtu {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}
