//! Bursty loss, specified by its rate and mean burst length.

use std::fmt;
use std::str::FromStr;

use longhaul_core::units::{Probability, scaled_decimal};
use longhaul_shaping::{GilbertElliott, ImpairmentError, ImpairmentField, LossModel};

const THOUSANDTHS: u32 = 1_000;
const MAX_PACKETS: u32 = 100_000;

/// The mean number of consecutively lost packets, stored in thousandths of a packet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct BurstLength(u32);

#[derive(Debug, thiserror::Error)]
#[error(
    "`{0}` is not a burst length; write a number of packets from 1 to {MAX_PACKETS}, such as 2.5"
)]
pub(super) struct InvalidBurstLength(String);

impl BurstLength {
    fn packets(self) -> f64 {
        f64::from(self.0) / f64::from(THOUSANDTHS)
    }

    /// Returns the Gilbert model that loses the fraction `share` of all packets, in bursts of this
    /// mean length.
    pub(super) fn loss(self, share: f64) -> Result<LossModel, ImpairmentError> {
        if share == 0.0 {
            return Ok(LossModel::None);
        }
        if share >= 1.0 {
            return Ok(Probability::ONE.into());
        }
        let to_good = 1.0 / self.packets();
        let to_bad = to_good * share / (1.0 - share);
        let (to_bad, to_good) =
            probability(to_bad)
                .zip(probability(to_good))
                .ok_or(ImpairmentError::Needs {
                    aspect: ImpairmentField::Loss,
                    what: "a loss above 50%",
                    needed: "a `burstLength` of at least loss / (100% − loss)",
                })?;
        Ok(LossModel::Gilbert(GilbertElliott {
            to_bad,
            to_good,
            bad_loss: Probability::ONE,
            good_loss: Probability::ZERO,
        }))
    }
}

#[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)] // It saturates, and is then refused.
fn probability(share: f64) -> Option<Probability> {
    Probability::from_billionths((share * 1e9).round() as u32)
}

impl FromStr for BurstLength {
    type Err = InvalidBurstLength;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        scaled_decimal(text.trim(), THOUSANDTHS.into())
            .and_then(|length| u32::try_from(length).ok())
            .filter(|length| (THOUSANDTHS..=MAX_PACKETS * THOUSANDTHS).contains(length))
            .map(Self)
            .ok_or_else(|| InvalidBurstLength(text.to_owned()))
    }
}

impl fmt::Display for BurstLength {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.packets())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use longhaul_shaping::{Impairment, PathRandomState};

    #[test]
    fn loss_matches_rate_and_burst_length() {
        let length: BurstLength = "4".parse().expect("a length");
        let loss = length.loss(0.05).expect("a possible share");
        let netem = Impairment::default().with_loss(loss).netem();
        let mut path_rng = PathRandomState::seeded(&netem, 1);
        let draws: Vec<bool> = (0..400_000).map(|_| path_rng.loses(&netem)).collect();
        let dropped = draws.iter().filter(|is_lost| **is_lost).count() as f64;
        let bursts = draws.chunk_by(|a, b| a == b).filter(|run| run[0]).count() as f64;
        assert!((dropped / 400_000.0 - 0.05).abs() < 0.003, "{dropped}");
        assert!(
            (dropped / bursts - 4.0).abs() < 0.2,
            "{dropped} in {bursts}"
        );
    }

    #[test]
    fn rejects_impossible_values() {
        for text in ["0", "0.9", "-1", "100001", "3%", ""] {
            assert!(text.parse::<BurstLength>().is_err(), "{text}");
        }
        let length: BurstLength = "3".parse().expect("a length");
        assert!(length.loss(0.75).is_ok());
        assert!(length.loss(0.76).is_err());
    }
}
