//! Serde types for the `programs:` section and its events. The fields are documented on the
//! validated types that are built from these.

use std::fmt;
use std::marker::PhantomData;
use std::path::PathBuf;

use serde::de::value::{MapAccessDeserializer, SeqAccessDeserializer};
use serde::de::{Deserializer, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, de};

use super::fault::ClockSkew;
use longhaul_core::units::Span;
use longhaul_core::yaml::{FromStrValue, Located, OrderedMap};
use longhaul_experiment::plan::TimelineEntryDocument;
use longhaul_network::intended::PathRule;

#[derive(Deserialize)]
pub(super) struct PlanSections {
    pub(super) programs: Located<ProgramsDocument>,
    #[serde(default)]
    pub(super) timeline: Vec<Located<TimelineEntryDocument<EventDocument>>>,
    pub(super) faults: Option<Located<NamesOrFields<FaultsDocument>>>,
    pub(super) strategies: Vec<Located<StrategyDocument>>,
}

/// The fields of a strategy that provide placeholder values for command lines.
#[derive(Deserialize)]
pub(super) struct StrategyDocument {
    #[serde(default)]
    pub(super) name: String,
    #[serde(default)]
    pub(super) parameters: OrderedMap<Located<String>>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(super) struct ProgramsDocument {
    #[serde(default)]
    pub(super) prepare: Vec<Located<CommandDocument>>,
    pub(super) warm_up: Option<Located<FromStrValue<Span>>>,
    pub(super) duration: Located<FromStrValue<Span>>,
    #[serde(default)]
    pub(super) start: Vec<Located<CommandDocument>>,
    #[serde(default)]
    pub(super) load: Vec<Located<CommandDocument>>,
    #[serde(default)]
    pub(super) roles: Vec<Located<CommandDocument>>,
    pub(super) workload: Option<Located<WorkloadDocument>>,
    pub(super) check: Option<Located<CheckDocument>>,
    pub(super) metrics: Option<Located<Vec<Located<MetricDocument>>>>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct WorkloadDocument {
    pub(super) run: Option<Located<String>>,
    pub(super) on: Option<Located<NodeNameList>>,
    pub(super) shell: bool,
    pub(super) env: OrderedMap<Located<String>>,
    pub(super) user: Option<Located<String>>,
    pub(super) files: Vec<Located<PathBuf>>,
    pub(super) servers: Option<Located<NodeNameList>>,
    pub(super) clients: Option<Located<usize>>,
    pub(super) keys: Option<Located<usize>>,
    pub(super) interval: Option<Located<FromStrValue<Span>>>,
    pub(super) timeout: Option<Located<FromStrValue<Span>>>,
    pub(super) recovery: Option<Located<FromStrValue<Span>>>,
}

/// Finds `faults` under `programs`, where users tend to put it.
#[derive(Deserialize)]
pub(super) struct MisplacedFaults {
    pub(super) programs: Option<Box<Self>>,
    pub(super) faults: Option<Located<de::IgnoredAny>>,
}

/// The long form of `faults`. A range is one value, or a list of the least and the greatest.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct FaultsDocument {
    pub(super) kinds: Option<Located<WordList>>,
    pub(super) programs: Option<Located<WordList>>,
    pub(super) on: Option<Located<NodeNameList>>,
    pub(super) count: Option<Located<WordList>>,
    #[serde(rename = "for")]
    pub(super) lengths: Option<Located<WordList>>,
    pub(super) from: Option<Located<FromStrValue<Span>>>,
    pub(super) until: Option<Located<FromStrValue<Span>>>,
    pub(super) victims: Option<Located<usize>>,
    pub(super) overlap: Option<bool>,
    pub(super) skew: Option<Located<FromStrValue<Span>>>,
}

/// The fields `T`, or names as a short form of them.
#[derive(Debug)]
pub(super) enum NamesOrFields<T> {
    Names(WordList),
    Fields(Box<T>),
}

impl<'de, T: Deserialize<'de>> Deserialize<'de> for NamesOrFields<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(NamesOrFieldsVisitor(PhantomData))
    }
}

struct NamesOrFieldsVisitor<T>(PhantomData<T>);

impl<'de, T: Deserialize<'de>> Visitor<'de> for NamesOrFieldsVisitor<T> {
    type Value = NamesOrFields<T>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a name, a list of names, or a map of fields")
    }

    fn visit_str<E: de::Error>(self, word: &str) -> Result<NamesOrFields<T>, E> {
        WordListVisitor.visit_str(word).map(NamesOrFields::Names)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, list: A) -> Result<NamesOrFields<T>, A::Error> {
        WordListVisitor.visit_seq(list).map(NamesOrFields::Names)
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<NamesOrFields<T>, A::Error> {
        Box::deserialize(MapAccessDeserializer::new(map)).map(NamesOrFields::Fields)
    }
}

/// A built-in check, a command, or a list of them.
#[derive(Debug)]
pub(super) enum CheckDocument {
    BuiltIn(String),
    Command(Box<CommandDocument>),
    List(Vec<Located<Self>>),
}

impl<'de> Deserialize<'de> for CheckDocument {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(CheckVisitor)
    }
}

struct CheckVisitor;

impl<'de> Visitor<'de> for CheckVisitor {
    type Value = CheckDocument;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the name of a check, a command such as {run: ./check.sh}, or a list of them")
    }

    fn visit_str<E: de::Error>(self, name: &str) -> Result<CheckDocument, E> {
        Ok(CheckDocument::BuiltIn(name.to_owned()))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, list: A) -> Result<CheckDocument, A::Error> {
        Vec::deserialize(SeqAccessDeserializer::new(list)).map(CheckDocument::List)
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<CheckDocument, A::Error> {
        Box::deserialize(MapAccessDeserializer::new(map)).map(CheckDocument::Command)
    }
}

/// The section `programs:` of a lab file: programs that run as long as the lab.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct LabProgramsDocument {
    #[serde(default)]
    pub(super) prepare: Vec<Located<CommandDocument>>,
    #[serde(default)]
    pub(super) start: Vec<Located<CommandDocument>>,
}

/// A command as written in any section. Fields that are not valid in its section are rejected
/// during validation.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct CommandDocument {
    pub(super) name: Option<Located<String>>,
    pub(super) on: Option<Located<NodeNameList>>,
    pub(super) run: Option<Located<String>>,
    pub(super) shell: bool,
    pub(super) env: OrderedMap<Located<String>>,
    pub(super) user: Option<Located<String>>,
    pub(super) files: Vec<Located<PathBuf>>,
    pub(super) cwd: Option<Located<String>>,
    pub(super) cores: Option<Located<f64>>,
    pub(super) memory: Option<Located<String>>,
    pub(super) ready: Option<Located<ReadinessDocument>>,
    /// The program that must be ready before this command runs.
    pub(super) after: Option<Located<String>>,
    pub(super) restart: Option<Located<String>>,
    #[serde(rename = "mayFail")]
    pub(super) may_fail: Option<Located<bool>>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ReadinessDocument {
    pub(super) run: Option<Located<String>>,
    pub(super) port: Option<Located<u16>>,
    pub(super) log: Option<Located<String>>,
    pub(super) within: Option<Located<FromStrValue<Span>>>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct MetricDocument {
    pub(super) name: Located<String>,
    pub(super) what: String,
    pub(super) unit: Option<Located<String>>,
    pub(super) better: Option<Located<String>>,
    pub(super) from: Option<Located<PathBuf>>,
    pub(super) column: Option<Located<String>>,
    /// Path of the values in a JSON file, used instead of a column.
    pub(super) path: Option<Located<String>>,
    /// Unit of the values that the program writes, if it differs from `unit`.
    #[serde(rename = "sourceUnit")]
    pub(super) source_unit: Option<Located<String>>,
    /// The time column, for plotting the metric over time.
    pub(super) over: Option<Located<String>>,
    #[serde(rename = "where", default)]
    pub(super) only: OrderedMap<Located<String>>,
    pub(super) take: Option<Located<WordList>>,
    pub(super) of: Option<Located<String>>,
}

/// An event: one action and its options.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct EventDocument {
    pub(super) link: Option<PathRule>,
    /// One side, or a list of one or two sides.
    pub(super) partition: Option<Located<serde_json::Value>>,
    #[serde(rename = "oneWay")]
    pub(super) one_way: Option<Located<bool>>,
    #[serde(rename = "powerLoss")]
    pub(super) power_loss: Option<Located<NodeNameList>>,
    pub(super) skew: Option<FromStrValue<ClockSkew>>,
    pub(super) kill: Option<Located<String>>,
    pub(super) pause: Option<Located<String>>,
    /// The same as `pause`, unlike `longhaul lab stop`.
    pub(super) stop: Option<Located<String>>,
    #[serde(alias = "continue")]
    pub(super) resume: Option<Located<String>>,
    pub(super) restart: Option<Located<String>>,
    pub(super) start: Option<Located<String>>,
    pub(super) run: Option<Located<String>>,
    pub(super) on: Option<Located<NodeNameList>>,
    pub(super) shell: bool,
    pub(super) env: OrderedMap<Located<String>>,
    pub(super) user: Option<Located<String>>,
    #[serde(rename = "mayFail")]
    pub(super) may_fail: Option<Located<bool>>,
}

/// A single node name or a list of node names.
pub(super) type NodeNameList = WordList;

/// A word or a list of words.
#[derive(Debug, Clone, Default)]
pub(super) struct WordList(pub(super) Vec<String>);

impl<'de> Deserialize<'de> for WordList {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(WordListVisitor)
    }
}

struct WordListVisitor;

impl<'de> Visitor<'de> for WordListVisitor {
    type Value = WordList;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a name or a list of names")
    }

    fn visit_str<E: de::Error>(self, word: &str) -> Result<WordList, E> {
        Ok(WordList(vec![word.to_owned()]))
    }

    fn visit_u64<E: de::Error>(self, number: u64) -> Result<WordList, E> {
        Ok(WordList(vec![number.to_string()]))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<WordList, A::Error> {
        let mut words = Vec::new();
        while let Some(word) = list.next_element()? {
            words.push(word);
        }
        Ok(WordList(words))
    }
}
