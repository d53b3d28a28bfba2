//! The single definition of the fields that an impairment rule can set.
//!
//! The keys of impairment files and plans, the options of `longhaul set` and the columns of traces
//! are generated from this list. Kubernetes objects store the resulting impairments as a whole, so
//! they need no per-field code. A new field needs a line here and its meaning in
//! `impairment_builder.rs`. If it affects packets in a new way, it also passes through the agents,
//! both backends and the judgement; `CONTRIBUTING.md` lists those steps.

use std::fmt::Display;
use std::str::FromStr;

use serde::de::{self, DeserializeOwned};
use serde::{Deserialize, Deserializer};

use super::access_links::LinkChange;
use super::burst_length::BurstLength;
use super::delay_change::DelayChange;
use super::rule_field_types::{
    DistributionFile, DistributionSpec, EndpointPair, FlowSpread, FourStateSpec,
    GilbertElliottSpec, NodeSelector, RateOrNone,
};
use super::shared_links::LinkState;
use longhaul_core::units::{Probability, Span};
use longhaul_core::yaml::{self, FromStrValue, Located, YamlLocation};
use longhaul_shaping::QueueDocument;
use longhaul_shaping::{ImpairmentField, LossModel, ProtocolPorts};

/// The name and help text of an impairment rule's field, such as `loss`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RuleField {
    /// Name in snake case. Files use camel case, and options use hyphens.
    pub name: &'static str,
    /// Help text: one line, optionally followed by a blank line and details.
    pub help: &'static str,
}

impl RuleField {
    /// Finds a field by any of the spellings of its name.
    pub(crate) fn named(text: &str) -> Option<Self> {
        RULE_FIELDS
            .iter()
            .copied()
            .find(|field| normalized(field.name) == normalized(text))
    }
}

fn normalized(name: &str) -> String {
    name.replace(['_', '-', ' '], "").to_lowercase()
}

/// Defines the rule fields, each as `name: type, aspect, label in messages, help;`. The aspect is
/// the [`ImpairmentField`] that validation errors refer to. If several fields share one, errors
/// point to the first field that is set.
macro_rules! rule_fields {
    ($($name:ident: $type:ty, $aspect:ident, $label:literal, $help:literal;)*) => {
        pub const RULE_FIELDS: &[RuleField] = &[$(RuleField { name: stringify!($name), help: $help }),*];

        #[derive(Debug, Clone, PartialEq, Eq, Default, Deserialize)]
        #[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
        #[serde(deny_unknown_fields, rename_all = "camelCase", default, remote = "Self")]
        #[cfg_attr(feature = "schema", schemars(rename = "Rule"))]
        pub(super) struct Rule {
            /// Senders: a node, a pattern with one `*`, a region, or a list. Default: all.
            pub(super) from: Option<Located<NodeSelector>>,
            /// Receivers: a node, a pattern with one `*`, a region, or a list. Default: all.
            pub(super) to: Option<Located<NodeSelector>>,
            /// Both ends, for both directions, such as `[paris, [oslo, tokyo]]`.
            pub(super) between: Option<Located<EndpointPair>>,
            /// Restricts the rule to a protocol or port, such as `udp` or `tcp:22`.
            #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
            pub(super) service: Option<Located<ProtocolPorts>>,
            /// Protocols or ports that are not impaired, such as `[tcp:22]`.
            #[cfg_attr(feature = "schema", schemars(with = "Vec<String>"))]
            pub(super) except: Vec<Located<ProtocolPorts>>,
            $(
                #[cfg_attr(feature = "schema", schemars(description = $help))]
                pub(super) $name: Option<Located<$type>>,
            )*
            /// In an event, the shared link to change instead of paths.
            pub(super) name: Option<Located<String>>,
            /// In an event, the new state of the shared link: `failed` or `up`.
            pub(super) state: Option<Located<LinkState>>,
            /// Round-trip time, half of which becomes the `delay` of each direction.
            // Always `None` after parsing.
            pub(super) rtt: Option<Located<FromStrValue<DelayChange>>>,
            /// Change of the sender's uplink. Files set it under `nodes`.
            #[serde(skip)]
            pub(super) uplink: Option<LinkChange>,
            /// Change of the sender's downlink.
            #[serde(skip)]
            pub(super) downlink: Option<LinkChange>,
        }

        impl Rule {
            /// Sets a field of [`RULE_FIELDS`] from a command-line argument or a table cell.
            pub(super) fn set(&mut self, field: RuleField, text: &str) -> Result<(), String> {
                match field.name {
                    $(stringify!($name) => {
                        self.$name = Some(Located { value: RuleFieldValue::parse(text)?, spot: YamlLocation::File });
                    })*
                    name => return Err(format!("unknown rule field `{name}`")),
                }
                Ok(())
            }

            /// Returns the [`ImpairmentField`] and source location of each field that is set.
            pub(super) fn spots(&self) -> impl DoubleEndedIterator<Item = (ImpairmentField, YamlLocation)> {
                [$(self.$name.as_ref().map(|at| (ImpairmentField::$aspect, at.spot))),*].into_iter().flatten()
            }

            /// Returns the names of the fields that are set.
            pub(super) fn fields(&self) -> impl Iterator<Item = &'static str> {
                [$(self.$name.as_ref().map(|_| stringify!($name))),*].into_iter().flatten()
            }

            /// Returns the values of [`Self::fields`] in the syntax that [`Self::set`] parses.
            pub(super) fn texts(&self) -> impl Iterator<Item = String> {
                [$(self.$name.as_ref().map(|at| at.value.write())),*].into_iter().flatten()
            }

            /// Unsets the fields whose name `keep` rejects.
            pub(super) fn retain(&mut self, keep: impl Fn(&str) -> bool) {
                $(self.$name.take_if(|_| !keep(stringify!($name)));)*
            }

            /// Describes each field that is given, as in `loss 1%`.
            pub(super) fn given(&self) -> impl Iterator<Item = String> {
                [$(self.$name.as_ref().map(|at| format!("{} {}", $label, at.value.describe()))),*]
                    .into_iter()
                    .flatten()
            }
        }
    };
}

rule_fields! {
    delay: FromStrValue<DelayChange>, Delay, "delay",
        "One-way delay, such as 60ms; +5ms or -5ms adjusts the current one";
    jitter: FromStrValue<Span>, Jitter, "jitter", "Variation of the delay, such as 2ms";
    distribution: DistributionSpec, Jitter, "distribution",
        "Distribution of the jitter: uniform, normal, pareto or paretonormal";
    jitter_correlation: FromStrValue<Probability>, Jitter, "jitter correlation",
        "Chance that a packet gets the delay of the previous one";
    spread: FlowSpread, Delay, "spread",
        "Random delay offset that stays fixed for each flow, such as 3ms (up to plus or minus \
         3ms)\n\n\
         It may also be a list of quantiles, such as '[-1ms, 0ms, 4ms]'.";
    keep_order: bool, Reorder, "keep order",
        "With false, each packet gets an independent jitter, and may overtake others";
    loss: FromStrValue<Probability>, Loss, "loss", "Share of packets that are lost, such as 1%";
    burst_length: FromStrValue<BurstLength>, Loss, "burst length",
        "Mean number of packets that are lost in a row, such as 3";
    loss_correlation: FromStrValue<Probability>, Loss, "loss correlation",
        "Correlation of each loss decision with the previous one";
    bursts: GilbertElliottSpec, Loss, "loss",
        "Bursty loss by the Gilbert-Elliott model, such as '{toBad: 1%, toGood: 30%, badLoss: \
         80%}'";
    states: FourStateSpec, Loss, "loss", "Loss by netem's four-state Markov model, such as '{p13: 1%, p31: 20%}'";
    per_packet: bool, Loss, "per packet",
        "Apply all impairments (true) or none (false) to each packet of a batch (GSO)\n\n\
         By default, only loss, duplication and corruption hit single packets.";
    duplicate: FromStrValue<Probability>, Duplicate, "duplicates", "Share of packets that arrive twice";
    duplicate_correlation: FromStrValue<Probability>, Duplicate, "correlation of duplicates",
        "Correlation of each duplication decision with the previous one";
    corrupt: FromStrValue<Probability>, Corrupt, "corruption", "Share of packets with a flipped bit";
    corrupt_correlation: FromStrValue<Probability>, Corrupt, "correlation of corruption",
        "Correlation of each corruption decision with the previous one";
    reorder: FromStrValue<Probability>, Reorder, "reordering", "Share of packets that skip the delay and so overtake earlier ones";
    reorder_correlation: FromStrValue<Probability>, Reorder, "correlation of reordering",
        "Correlation of each reordering decision with the previous one";
    gap: u32, Reorder, "gap", "Apply reordering only to every Nth packet, such as 5";
    rate: RateOrNone, Rate, "rate", "Bandwidth limit, such as 10mbit, or none";
    queue: QueueDocument, Rate, "queue",
        "Size of the queue in front of the rate limit, such as 50ms, 100 (packets) or 150kB\n\n\
         It may also be a queue discipline with options, such as `fq_codel` or `pie ecn limit \
         200`. Without TO, it applies to the links set by `--up` and `--down`, or else to both \
         access links of FROM.";
}

impl Rule {
    /// Returns the location of a rule that selects paths, but sets nothing. After a stray `-`, its
    /// fields would apply to all paths.
    pub(super) fn location_if_empty(&self) -> Option<YamlLocation> {
        let end = self.from.as_ref().or(self.to.as_ref()).map(|end| end.spot);
        let location = end.or(self.between.as_ref().map(|ends| ends.spot))?;
        let is_empty =
            self.fields().next().is_none() && self.except.is_empty() && self.service.is_none();
        is_empty.then_some(location)
    }
}

impl<'de> Deserialize<'de> for Rule {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        // This is the inherent function that `remote = "Self"` derives.
        let mut rule = Self::deserialize(deserializer)?;
        let Some(mut rtt) = rule.rtt.take() else {
            return Ok(rule);
        };
        if rule.delay.is_some() {
            return Err(de::Error::custom(
                "`rtt` and `delay` both set the delay; remove one",
            ));
        }
        if rule.from.is_some() || rule.to.is_some() {
            return Err(de::Error::custom(
                "`rtt` sets both directions; name the nodes in `between`, or use `delay`",
            ));
        }
        rtt.value.0 = rtt.value.0.halved();
        rule.delay = Some(rtt);
        Ok(rule)
    }
}

/// A field value that can be parsed from and shown as plain text.
pub(super) trait RuleFieldValue: Sized {
    fn parse(text: &str) -> Result<Self, String>;

    fn describe(&self) -> String;

    /// Returns text from which `parse` restores the value.
    fn write(&self) -> String {
        self.describe()
    }
}

fn from_str<T: FromStr<Err: Display>>(text: &str) -> Result<T, String> {
    text.parse().map_err(|error: T::Err| error.to_string())
}

fn from_yaml<T: DeserializeOwned>(text: &str) -> Result<T, String> {
    yaml::parse(text.as_bytes()).map_err(|error| error.words)
}

impl<T: FromStr<Err: Display> + Display> RuleFieldValue for FromStrValue<T> {
    fn parse(text: &str) -> Result<Self, String> {
        from_str(text).map(Self)
    }

    fn describe(&self) -> String {
        self.0.to_string()
    }
}

impl RuleFieldValue for bool {
    fn parse(text: &str) -> Result<Self, String> {
        // Spreadsheets write booleans in upper case.
        from_str(&text.to_lowercase()).map_err(|_| "expected true or false".to_owned())
    }

    fn describe(&self) -> String {
        self.to_string()
    }
}

impl RuleFieldValue for u32 {
    fn parse(text: &str) -> Result<Self, String> {
        from_str(text).map_err(|_| "expected a whole number".to_owned())
    }

    fn describe(&self) -> String {
        self.to_string()
    }
}

impl RuleFieldValue for DistributionSpec {
    fn parse(text: &str) -> Result<Self, String> {
        from_str(text).map(Self::Named)
    }

    fn describe(&self) -> String {
        match self {
            Self::Named(distribution) => distribution.to_string(),
            Self::File(DistributionFile::Table(path) | DistributionFile::Samples(path)) => {
                path.display().to_string()
            }
        }
    }
}

impl RuleFieldValue for FlowSpread {
    fn parse(text: &str) -> Result<Self, String> {
        from_str(text).map(Self::Offsets)
    }

    fn describe(&self) -> String {
        match self {
            Self::Offsets(spread) => spread.to_string(),
            Self::Samples(path) => path.display().to_string(),
        }
    }

    fn write(&self) -> String {
        match self {
            Self::Offsets(spread) => spread.to_list(),
            Self::Samples(_) => self.describe(),
        }
    }
}

impl RuleFieldValue for GilbertElliottSpec {
    fn parse(text: &str) -> Result<Self, String> {
        from_yaml(text)
    }

    fn describe(&self) -> String {
        LossModel::Gilbert(self.model()).to_string()
    }

    fn write(&self) -> String {
        yaml::to_line(self)
    }
}

impl RuleFieldValue for FourStateSpec {
    fn parse(text: &str) -> Result<Self, String> {
        from_yaml(text)
    }

    fn describe(&self) -> String {
        LossModel::States(self.model()).to_string()
    }

    fn write(&self) -> String {
        yaml::to_line(self)
    }
}

impl RuleFieldValue for RateOrNone {
    fn parse(text: &str) -> Result<Self, String> {
        from_str(text)
    }

    fn describe(&self) -> String {
        self.0
            .map_or_else(|| "none".to_owned(), |rate| rate.to_string())
    }
}

impl RuleFieldValue for QueueDocument {
    fn parse(text: &str) -> Result<Self, String> {
        from_str(text).map(Self)
    }

    fn describe(&self) -> String {
        self.0.to_string()
    }
}
