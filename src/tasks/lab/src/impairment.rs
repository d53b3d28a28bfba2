//! Changes to the behaviour of paths.

use std::time::Duration;

use crate::Error;
use longhaul_network::intended::{PathChanges, PathRule, RULE_FIELDS};

/// A change to what a path does to packets. Properties that it does not name stay as they are.
///
/// Values are checked when the change is applied.
///
/// ```
/// use std::time::Duration;
///
/// use longhaul_lab::{Impairment, Lab};
///
/// let mobile = Impairment::new()
///     .delay(Duration::from_millis(40))
///     .jitter(Duration::from_millis(5))
///     .loss_percent(0.5)
///     .rate_bits_per_second(10_000_000)
///     .with("queue", "fq_codel");
/// let builder = Lab::builder().nodes(["phone", "server"]).impair("phone", "server", &mobile);
/// ```
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[must_use]
pub struct Impairment {
    /// The property names and values to set, written as in an impairment file.
    fields: Vec<(String, String)>,
}

impl Impairment {
    /// Creates an empty change, which sets no properties.
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets the one-way delay, which may be up to 60 s.
    pub fn delay(self, delay: Duration) -> Self {
        self.with("delay", &format!("{}ns", delay.as_nanos()))
    }

    /// Varies the delay by up to plus or minus `jitter`. Packets keep their order.
    pub fn jitter(self, jitter: Duration) -> Self {
        self.with("jitter", &format!("{}ns", jitter.as_nanos()))
    }

    /// Drops this percentage of the packets.
    pub fn loss_percent(self, percent: f64) -> Self {
        self.with_percent("loss", percent)
    }

    /// Delivers this percentage of the packets twice.
    pub fn duplicate_percent(self, percent: f64) -> Self {
        self.with_percent("duplicate", percent)
    }

    /// Flips a bit in this percentage of the packets.
    pub fn corrupt_percent(self, percent: f64) -> Self {
        self.with_percent("corrupt", percent)
    }

    /// Sends this percentage of the packets without the delay, ahead of others.
    pub fn reorder_percent(self, percent: f64) -> Self {
        self.with_percent("reorder", percent)
    }

    /// Limits the bandwidth. `with("rate", "none")` removes the limit.
    pub fn rate_bits_per_second(self, rate: u64) -> Self {
        self.with("rate", &format!("{rate}bit"))
    }

    /// Sets any property of a path, by the name and value of its option in `longhaul set`.
    ///
    /// | name | example |
    /// |---|---|
    /// | `delay` | `60ms`, or `+5ms` to add to the current delay |
    /// | `distribution` | `normal`, `pareto`: the shape of the jitter |
    /// | `keep-order` | `false`: jitter is independent for each packet, and reorders them |
    /// | `burst-length` | `3`: the mean number of packets that are lost in a row |
    /// | `bursts` | `{toBad: 1%, toGood: 30%, badLoss: 80%}`: Gilbert-Elliott loss |
    /// | `per-packet` | `true`: jitter and rates also act on single packets; `false`: loss hits whole TCP segments |
    /// | `queue` | `50ms`, `100`, `fq_codel`, `pie ecn`: the queue in front of the rate |
    ///
    /// The error for an unknown name lists all of them.
    pub fn with(mut self, name: &str, value: &str) -> Self {
        self.fields.push((name.to_owned(), value.to_owned()));
        self
    }

    fn with_percent(self, name: &str, percent: f64) -> Self {
        // Rounded, as a computed value may have more digits than a probability holds.
        self.with(name, &format!("{percent:.7}%"))
    }

    /// Returns the rule that applies this impairment to the paths between the two node patterns in
    /// `ends`.
    pub(crate) fn rule(&self, ends: [&str; 2], both_ways: bool) -> Result<PathRule, Error> {
        // A rule without fields would reset the paths.
        if self.fields.is_empty() {
            return Err(Error::invalid(
                "the impairment is empty; set at least one property, such as a delay",
            ));
        }
        let mut rule = PathRule::new(ends, both_ways, &PathChanges::default());
        for (name, value) in &self.fields {
            let field = RULE_FIELDS
                .iter()
                .find(|field| field.name == name.replace('-', "_"))
                .ok_or_else(|| unknown_property(name))?;
            rule.set(*field, value)
                .map_err(|error| Error::Invalid(format!("{name}: {error}")))?;
        }
        Ok(rule)
    }
}

fn unknown_property(name: &str) -> Error {
    let known: Vec<String> = RULE_FIELDS
        .iter()
        .map(|field| field.name.replace('_', "-"))
        .collect();
    Error::Invalid(format!(
        "unknown impairment property `{name}`; expected one of {}",
        known.join(", ")
    ))
}
