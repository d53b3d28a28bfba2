//! [`LossModel`]: netem's random and Markov-chain loss models.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::impairment::write_correlation;
use super::{CorrelatedProbability, ImpairmentError};
use longhaul_core::units::Probability;

#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize,
)]
#[serde(rename_all = "lowercase")]
pub enum LossModel {
    #[default]
    None,
    /// Random loss, with the same probability for each packet.
    Random(CorrelatedProbability),
    /// Bursty loss according to the two-state Gilbert–Elliott model.
    Gilbert(GilbertElliott),
    /// Bursty and isolated loss according to netem's four-state Markov model.
    States(FourStateLoss),
}

/// The Gilbert–Elliott model: a good and a bad state, each with its own loss rate. A packet's loss
/// depends on the state before the transition.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct GilbertElliott {
    /// Per-packet probability of moving from good to bad (p).
    pub to_bad: Probability,
    /// Per-packet probability of moving from bad to good (r).
    pub to_good: Probability,
    /// Loss in the bad state (1 − h).
    pub bad_loss: Probability,
    /// Loss in the good state (1 − k).
    pub good_loss: Probability,
}

/// netem's four-state loss model: 1 good, 2 received within a burst, 3 lost within a burst, 4
/// isolated loss.
///
/// Each packet makes one transition and is lost if it ends in state 3 or 4. State 4 always returns
/// to 1; otherwise the remaining probability keeps the current state.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FourStateLoss {
    /// Probability that a burst starts.
    pub p13: Probability,
    /// Probability that a burst ends.
    pub p31: Probability,
    /// Probability of moving from lost to received within a burst.
    pub p32: Probability,
    /// Probability of moving from received to lost within a burst.
    pub p23: Probability,
    /// Probability of an isolated loss.
    pub p14: Probability,
}

impl LossModel {
    /// Returns the probability and correlation of random loss, or zero for the Markov models.
    pub fn share(self) -> CorrelatedProbability {
        match self {
            Self::Random(share) => share,
            _ => CorrelatedProbability::default(),
        }
    }
}

impl From<Probability> for LossModel {
    /// Creates uncorrelated random loss.
    fn from(probability: Probability) -> Self {
        if probability == Probability::ZERO {
            Self::None
        } else {
            Self::Random(CorrelatedProbability::new(probability))
        }
    }
}

impl GilbertElliott {
    /// Returns the kernel's parameters: p, r, h and 1 − k.
    pub(super) fn in_kernel(self) -> [u32; 4] {
        let kept = self.bad_loss.complement();
        [self.to_bad, self.to_good, kept, self.good_loss].map(Probability::to_kernel_u32)
    }
}

impl FourStateLoss {
    pub(super) fn check(self) -> Result<(), ImpairmentError> {
        for (first, first_share, second, second_share) in [
            ("p13", self.p13, "p14", self.p14),
            ("p31", self.p31, "p32", self.p32),
        ] {
            if first_share > second_share.complement() {
                return Err(ImpairmentError::MoreThanAlways {
                    first,
                    first_share,
                    second,
                    second_share,
                });
            }
        }
        Ok(())
    }

    /// Returns the transition probabilities in the kernel's order, clamped so that those out of any
    /// one state sum to at most `u32::MAX`.
    pub(super) fn in_kernel(self) -> [u32; 5] {
        let [p13, p31, p32, p14, p23] =
            [self.p13, self.p31, self.p32, self.p14, self.p23].map(Probability::to_kernel_u32);
        let p13 = p13.min(u32::MAX - p14);
        let p31 = p31.min(u32::MAX - p32);
        [p13, p31, p32, p14, p23]
    }
}

impl fmt::Display for LossModel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::None => f.write_str("0%"),
            Self::Random(probability) => {
                write!(f, "{}", probability.probability)?;
                write_correlation(f, probability.correlation)
            }
            Self::Gilbert(model) => {
                write!(f, "in bursts {} {}", model.to_bad, model.to_good)?;
                write!(f, " {} {}", model.bad_loss, model.good_loss)
            }
            Self::States(model) => {
                write!(f, "by states {} {}", model.p13, model.p31)?;
                write!(f, " {} {} {}", model.p32, model.p23, model.p14)
            }
        }
    }
}
