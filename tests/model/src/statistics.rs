//! Compares the frequencies of random events with their probabilities.

use std::collections::BTreeMap;
use std::fmt;

/// A correct count exceeds this with a probability of about e⁻²⁵, or 10⁻¹¹. Ten thousand networks
/// have fewer than a million counts.
const MAX_SURPRISE: f64 = 25.0;

pub(crate) fn share(percent: u32) -> f64 {
    f64::from(percent) / 100.0
}

#[derive(Debug, Clone, Copy, Default)]
struct Tally {
    trials: f64,
    expected: f64,
    observed: f64,
}

impl Tally {
    /// Returns the exponent of the Chernoff bound. The trials need not be independent, as each
    /// probability is conditional on the earlier outcomes.
    fn surprise(self) -> f64 {
        let term = |observed: f64, expected: f64| {
            if observed > 0.0 {
                observed * (observed / expected).ln()
            } else {
                0.0
            }
        };
        term(self.observed, self.expected)
            + term(self.trials - self.observed, self.trials - self.expected)
    }
}

/// Counts of one path, or the sum over many networks, which reveals smaller errors.
#[derive(Debug, Default)]
pub struct Statistics {
    /// Packets that were offered to a path or downlink.
    pub(crate) packets: u64,
    /// Packets among them whose fate the model determined.
    pub compared: u64,
    /// Compared packets that netem has delayed.
    pub through_netem: u64,
    events: BTreeMap<&'static str, Tally>,
}

impl Statistics {
    /// Counts a trial. Impossible events are left to the comparison of single packets.
    pub(crate) fn count(&mut self, event: &'static str, probability: f64, happened: bool) {
        if probability > 0.0 {
            let tally = self.events.entry(event).or_default();
            tally.trials += 1.0;
            tally.expected += probability;
            tally.observed += f64::from(happened);
        }
    }

    pub fn merge(&mut self, other: &Self) {
        self.packets += other.packets;
        self.compared += other.compared;
        self.through_netem += other.through_netem;
        for (event, other) in &other.events {
            let tally = self.events.entry(event).or_default();
            tally.trials += other.trials;
            tally.expected += other.expected;
            tally.observed += other.observed;
        }
    }

    /// Fails if an event is too rare or too frequent to be explained by chance.
    pub fn check(&self) -> Result<(), String> {
        match self
            .events
            .iter()
            .find(|(_, tally)| tally.surprise() > MAX_SURPRISE)
        {
            Some((event, tally)) => Err(format!("{event}: {tally}")),
            None => Ok(()),
        }
    }

    /// Returns the share of the packets that were compared one by one.
    pub fn compared_share(&self) -> f64 {
        self.compared as f64 / self.packets as f64
    }
}

impl fmt::Display for Tally {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} of {}, expected {:.1}",
            self.observed, self.trials, self.expected
        )
    }
}

impl fmt::Display for Statistics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "{} of {} packets compared, {} through netem",
            self.compared, self.packets, self.through_netem
        )?;
        self.events
            .iter()
            .try_for_each(|(event, tally)| writeln!(f, "{event}: {tally}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accepts_chance_and_rejects_bias() {
        for (losses, is_plausible) in [
            (0, false),
            (25, true),
            (60, true),
            (105, true),
            (150, false),
        ] {
            let mut statistics = Statistics::default();
            for packet in 0..3_000 {
                statistics.count("losses", 0.02, packet < losses);
            }
            assert_eq!(statistics.check().is_ok(), is_plausible, "{losses}");
        }
    }
}
