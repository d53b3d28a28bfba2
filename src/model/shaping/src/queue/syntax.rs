//! Parses queue settings from text (`fq_codel limit 500 noecn`) and YAML (`{kind: pie, ecn:
//! true}`).

use std::fmt;

use serde::de::value::MapAccessDeserializer;
use serde::de::{Error, MapAccess, Visitor};
use serde::{Deserialize, Deserializer};

use super::serialized::{Discipline, QueueSettings};
use super::{QueueConfig, QueueLimit, QueueSettingsError};
use longhaul_core::sanitize::excerpt;
use longhaul_core::units::Span;
use longhaul_core::yaml::FromStrValue;

const DISCIPLINES: [(&str, Discipline); 4] = [
    ("fifo", Discipline::TailDrop),
    ("codel", Discipline::Codel),
    ("fq_codel", Discipline::FqCodel),
    ("pie", Discipline::Pie),
];

fn discipline(name: &str) -> Result<Discipline, QueueSettingsError> {
    DISCIPLINES
        .iter()
        .find(|(known, _)| *known == name)
        .map(|(_, kind)| *kind)
        .ok_or_else(|| QueueSettingsError::UnknownKind(excerpt(name)))
}

/// Returns `true` if `text` starts with the name of a queue discipline.
pub fn is_discipline(text: &str) -> bool {
    text.split_whitespace()
        .next()
        .is_some_and(|name| discipline(name).is_ok())
}

/// Parses a discipline with its options, in the style of `tc`.
pub(crate) fn parse(text: &str) -> Result<QueueConfig, QueueSettingsError> {
    let mut words = text.split_whitespace();
    let mut settings = QueueSettings::new(discipline(words.next().unwrap_or_default())?);
    while let Some(option) = words.next() {
        match option {
            "ecn" => settings.ecn = true,
            "noecn" => settings.ecn = false,
            "limit" => settings.limit = parse_limit(words.next().unwrap_or_default())?,
            "target" => settings.target = parse_time("target", words.next())?,
            "interval" => settings.interval = parse_time("interval", words.next())?,
            _ => return Err(QueueSettingsError::UnknownOption(excerpt(option))),
        }
    }
    settings.into_queue()
}

fn parse_limit(text: &str) -> Result<QueueLimit, QueueSettingsError> {
    QueueLimit::parse(text).ok_or(QueueSettingsError::InvalidValue(
        "limit",
        "1000, 150kB or 50ms",
    ))
}

fn parse_time(option: &'static str, text: Option<&str>) -> Result<Span, QueueSettingsError> {
    text.and_then(|text| text.parse().ok())
        .ok_or(QueueSettingsError::InvalidValue(option, "5ms"))
}

/// Shows the discipline, and the options that differ from its defaults.
impl fmt::Display for QueueSettings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let defaults = Self::new(self.kind);
        let name = DISCIPLINES.iter().find(|(_, kind)| *kind == self.kind);
        f.write_str(name.map_or("", |(name, _)| name))?;
        if self.limit != defaults.limit {
            write!(f, " limit {}", self.limit)?;
        }
        if self.target != defaults.target {
            write!(f, " target {}", self.target)?;
        }
        if self.interval != defaults.interval {
            write!(f, " interval {}", self.interval)?;
        }
        if self.ecn != defaults.ecn {
            f.write_str(if self.ecn { " ecn" } else { " noecn" })?;
        }
        Ok(())
    }
}

/// The `queue` field of a YAML file: a size, a `tc`-style string, or a map of settings.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct QueueDocument(pub QueueConfig);

#[cfg(feature = "schema")]
longhaul_core::written_as!(QueueDocument: String, QueueFields);

#[derive(Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
struct QueueFields {
    /// Queue discipline: `fifo`, `codel`, `fq_codel` or `pie`.
    #[cfg_attr(feature = "schema", schemars(extend("words" = DISCIPLINES.map(|it| it.0))))]
    kind: String,
    /// Size of the queue, such as 50ms, 100 (packets) or 150kB.
    limit: Option<String>,
    /// Marks packets that support ECN instead of dropping them.
    ecn: Option<bool>,
    /// Waiting time that the discipline aims for, such as 5ms.
    target: Option<FromStrValue<Span>>,
    /// Period over which the discipline judges the waiting time, such as 100ms.
    interval: Option<FromStrValue<Span>>,
}

impl QueueFields {
    fn into_queue(self) -> Result<QueueConfig, QueueSettingsError> {
        let defaults = QueueSettings::new(discipline(&self.kind)?);
        let settings = QueueSettings {
            limit: self
                .limit
                .as_deref()
                .map_or(Ok(defaults.limit), parse_limit)?,
            ecn: self.ecn.unwrap_or(defaults.ecn),
            target: self.target.map_or(defaults.target, |text| text.0),
            interval: self.interval.map_or(defaults.interval, |text| text.0),
            ..defaults
        };
        settings.into_queue()
    }
}

impl<'de> Deserialize<'de> for QueueDocument {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(QueueVisitor).map(Self)
    }
}

struct QueueVisitor;

impl<'de> Visitor<'de> for QueueVisitor {
    type Value = QueueConfig;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a size such as 50ms, or settings such as {kind: fq_codel}")
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<QueueConfig, E> {
        text.parse().map_err(E::custom)
    }

    fn visit_u64<E: Error>(self, number: u64) -> Result<QueueConfig, E> {
        self.visit_str(&number.to_string())
    }

    fn visit_i64<E: Error>(self, number: i64) -> Result<QueueConfig, E> {
        self.visit_str(&number.to_string())
    }

    fn visit_f64<E: Error>(self, number: f64) -> Result<QueueConfig, E> {
        self.visit_str(&format!("{number:?}"))
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<QueueConfig, A::Error> {
        QueueFields::deserialize(MapAccessDeserializer::new(map))?
            .into_queue()
            .map_err(A::Error::custom)
    }
}
