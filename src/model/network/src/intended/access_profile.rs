//! [`AccessProfile`]: typical figures of a kind of access network, such as LTE.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::timeline::with_share;
use longhaul_core::units::{Delay, Probability, Rate, Span};
use longhaul_shaping::Impairment;

/// The network between a node and the rest of the world. Its delay, jitter and loss add to those of
/// each path of the node, in both directions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AccessProfile(&'static ProfileFigures);

#[derive(Debug, PartialEq, Eq)]
pub struct ProfileFigures {
    pub name: &'static str,
    pub description: &'static str,
    pub rtt_ms: u64,
    pub down_kbit: u64,
    pub up_kbit: u64,
    /// Jitter in each direction.
    pub jitter_ms: u64,
    /// Loss in each direction.
    pub loss_percent: u32,
    pub source: &'static str,
    /// The period of the source's measurements, if it states one.
    pub date: Option<&'static str>,
}

const WEBPAGETEST: ProfileFigures = ProfileFigures {
    name: "",
    description: "",
    rtt_ms: 0,
    down_kbit: 0,
    up_kbit: 0,
    jitter_ms: 0,
    loss_percent: 0,
    source: "WebPageTest's connectivity presets",
    date: None,
};

static PROFILES: [ProfileFigures; 8] = [
    ProfileFigures {
        name: "3g",
        description: "3G",
        rtt_ms: 300,
        down_kbit: 1_600,
        up_kbit: 768,
        ..WEBPAGETEST
    },
    ProfileFigures {
        name: "lte",
        description: "LTE",
        rtt_ms: 70,
        down_kbit: 12_000,
        up_kbit: 12_000,
        ..WEBPAGETEST
    },
    ProfileFigures {
        name: "5g",
        description: "5G",
        rtt_ms: 47,
        down_kbit: 265_800,
        up_kbit: 14_560,
        jitter_ms: 0,
        loss_percent: 0,
        source: "Ookla's medians for T-Mobile US, as reported by RCR Wireless",
        date: Some("2024 H1"),
    },
    ProfileFigures {
        name: "dsl",
        description: "slow DSL",
        rtt_ms: 50,
        down_kbit: 1_500,
        up_kbit: 384,
        ..WEBPAGETEST
    },
    ProfileFigures {
        name: "cable",
        description: "slow cable",
        rtt_ms: 28,
        down_kbit: 5_000,
        up_kbit: 1_000,
        ..WEBPAGETEST
    },
    ProfileFigures {
        name: "poor-wifi",
        description: "poor Wi-Fi",
        rtt_ms: 30,
        down_kbit: 50_000,
        up_kbit: 50_000,
        jitter_ms: 10,
        loss_percent: 5,
        source: "the preset wifi_lossy of str0m-netem, without its bursts",
        date: None,
    },
    ProfileFigures {
        name: "leo",
        description: "low-orbit satellite",
        rtt_ms: 40,
        down_kbit: 104_970,
        up_kbit: 12_020,
        jitter_ms: 0,
        loss_percent: 0,
        source: "Ookla's medians for Starlink in the US, as reported by Mobile World Live",
        date: Some("2021 Q4"),
    },
    ProfileFigures {
        name: "geo",
        description: "geostationary satellite",
        rtt_ms: 627,
        down_kbit: 21_810,
        up_kbit: 2_960,
        jitter_ms: 0,
        loss_percent: 0,
        source: "Ookla's medians for Viasat in the US, as reported by Mobile World Live and TechGenyz",
        date: Some("2021 H2"),
    },
];

/// Other names of profiles.
const ALIASES: [(&str, &str); 2] = [("4g", "lte"), ("starlink", "leo")];

#[derive(Debug, thiserror::Error)]
#[error("unknown profile `{0}`; expected one of {names}", names = PROFILES.each_ref().map(|profile| profile.name).join(", "))]
pub struct UnknownProfile(String);

impl AccessProfile {
    pub fn all() -> impl Iterator<Item = Self> {
        PROFILES.iter().map(Self)
    }

    pub const fn figures(self) -> &'static ProfileFigures {
        self.0
    }

    pub const fn one_way(self) -> Delay {
        Delay::from_nanos(self.0.rtt_ms * 500_000)
    }

    /// Returns the rates from the node and to it.
    pub fn rates(self) -> [Rate; 2] {
        [self.0.up_kbit, self.0.down_kbit].map(|kbit| Rate::from_bits_per_second(kbit * 1_000))
    }

    /// Adds the profile's jitter and loss to a path.
    pub(super) fn disturb(self, path: &mut Impairment) {
        if self.0.jitter_ms > 0 {
            path.jitter.span = path.jitter.span + Span::from_millis(self.0.jitter_ms);
            // A radio link keeps the order, also with netem.
            path.keep_order = path.keep_order.or(path.reorder.is_none().then_some(true));
        }
        self.scale_delivery(path, self.delivered());
    }

    /// Undoes [`disturb`](Self::disturb).
    pub(super) fn calm(self, path: &mut Impairment) {
        if self.0.jitter_ms > 0 {
            path.jitter.span =
                (path.jitter.span).saturating_sub(Span::from_millis(self.0.jitter_ms));
            path.keep_order =
                (path.keep_order).filter(|keeps| !keeps || path.jitter.span > Span::ZERO);
        }
        self.scale_delivery(path, 1.0 / self.delivered());
    }

    fn delivered(self) -> f64 {
        1.0 - f64::from(self.0.loss_percent) / 100.0
    }

    /// Multiplies the share of packets that the path itself delivers by `factor`.
    #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)] // The value is within 0 and 10^9.
    fn scale_delivery(self, path: &mut Impairment, factor: f64) {
        if self.0.loss_percent == 0 {
            return;
        }
        let delivered = 1.0 - Impairment::default().with_loss(path.loss).expected_loss();
        let billionths = ((1.0 - delivered * factor).clamp(0.0, 1.0) * 1e9).round() as u32;
        let share = Probability::from_billionths(billionths).unwrap_or(Probability::ONE);
        path.loss = with_share(path.loss, share);
    }
}

impl fmt::Display for AccessProfile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0.name)
    }
}

#[cfg(feature = "schema")]
impl schemars::JsonSchema for AccessProfile {
    fn schema_name() -> std::borrow::Cow<'static, str> {
        "AccessProfile".into()
    }

    fn json_schema(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
        let names = PROFILES.iter().map(|profile| profile.name);
        let words: Vec<_> = names.chain(ALIASES.map(|(alias, _)| alias)).collect();
        schemars::json_schema!({ "type": "string", "words": words, "ignoresCase": true })
    }
}

impl FromStr for AccessProfile {
    type Err = UnknownProfile;

    fn from_str(text: &str) -> Result<Self, UnknownProfile> {
        let wanted = text.to_lowercase();
        let alias = ALIASES.iter().find(|(alias, _)| *alias == wanted);
        let wanted = alias.map_or(&*wanted, |(_, name)| name);
        let found = Self::all().find(|profile| profile.0.name == wanted);
        found.ok_or_else(|| UnknownProfile(text.to_owned()))
    }
}

impl Serialize for AccessProfile {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.0.name)
    }
}

impl<'de> Deserialize<'de> for AccessProfile {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let name = String::deserialize(deserializer)?;
        name.parse().map_err(serde::de::Error::custom)
    }
}
