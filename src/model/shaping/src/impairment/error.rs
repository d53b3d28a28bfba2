//! The errors of [`Impairment::checked`](super::Impairment::checked).

use super::{MAX_JITTER, MIN_RATE};
use longhaul_core::units::{Delay, Probability, Rate, Span};

/// A parameter group of an impairment, used to tell which setting an error refers to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ImpairmentField {
    Delay,
    Jitter,
    Loss,
    Duplicate,
    Corrupt,
    Reorder,
    Rate,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ImpairmentError {
    #[error(
        "a jitter of {jitter} is more than the delay of {delay}; a packet cannot arrive before it \
         is sent, so lower the jitter or raise the delay"
    )]
    JitterAboveDelay { jitter: Span, delay: Delay },
    #[error("a jitter of {jitter} exceeds the maximum of {MAX_JITTER}")]
    JitterTooWide { jitter: Span },
    #[error("{what} needs {needed}")]
    Needs {
        aspect: ImpairmentField,
        what: &'static str,
        needed: &'static str,
    },
    #[error("{first} of {first_share} and {second} of {second_share} add up to more than 100%")]
    MoreThanAlways {
        first: &'static str,
        first_share: Probability,
        second: &'static str,
        second_share: Probability,
    },
    #[error("a rate of {rate} is below the minimum of {MIN_RATE}")]
    TooSlow { rate: Rate },
}

impl ImpairmentError {
    /// Returns the part of the impairment that is invalid.
    pub const fn aspect(&self) -> ImpairmentField {
        match self {
            Self::JitterAboveDelay { .. } | Self::JitterTooWide { .. } => ImpairmentField::Jitter,
            Self::Needs { aspect, .. } => *aspect,
            Self::MoreThanAlways { .. } => ImpairmentField::Loss,
            Self::TooSlow { .. } => ImpairmentField::Rate,
        }
    }
}
