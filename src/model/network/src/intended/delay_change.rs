//! [`DelayChange`]: an absolute or relative change of a path's delay.

use std::fmt;
use std::str::FromStr;

use longhaul_core::units::{Delay, UnitError};

/// A new delay (`20ms`), an increase (`+5ms`) or a decrease (`-5ms`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DelayChange {
    To(Delay),
    Plus(Delay),
    Minus(Delay),
}

impl DelayChange {
    /// Returns the change of each direction, if this is the change of a round trip.
    #[must_use]
    pub fn halved(self) -> Self {
        let (Self::To(rtt) | Self::Plus(rtt) | Self::Minus(rtt)) = self;
        let half = Delay::from_nanos(rtt.as_nanos() / 2);
        match self {
            Self::To(_) => Self::To(half),
            Self::Plus(_) => Self::Plus(half),
            Self::Minus(_) => Self::Minus(half),
        }
    }

    /// Applies the change to `delay`. If the result would be negative, returns the decrease as the
    /// error.
    pub(super) fn applied(self, delay: Delay) -> Result<Delay, Delay> {
        let nanos = delay.as_nanos();
        match self {
            Self::To(delay) => Ok(delay),
            Self::Plus(more) => Ok(Delay::from_nanos(nanos.saturating_add(more.as_nanos()))),
            Self::Minus(less) => {
                let rest = nanos.checked_sub(less.as_nanos()).ok_or(less)?;
                Ok(Delay::from_nanos(rest))
            }
        }
    }
}

impl fmt::Display for DelayChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::To(delay) => write!(f, "{delay}"),
            Self::Plus(more) => write!(f, "+{more}"),
            Self::Minus(less) => write!(f, "-{less}"),
        }
    }
}

impl FromStr for DelayChange {
    type Err = UnitError;

    fn from_str(text: &str) -> Result<Self, UnitError> {
        let text = text.trim();
        match (text.strip_prefix('+'), text.strip_prefix('-')) {
            (Some(more), _) => more.parse().map(Self::Plus),
            (_, Some(less)) => less.parse().map(Self::Minus),
            _ => text.parse().map(Self::To),
        }
    }
}
