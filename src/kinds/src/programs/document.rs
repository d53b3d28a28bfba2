//! Serde types for the `programs:` section and its events. The fields are documented on the
//! validated types that are built from these.

use std::fmt;
use std::path::PathBuf;

use serde::de::{Deserializer, SeqAccess, Visitor};
use serde::{Deserialize, de};

use longhaul_core::units::Span;
use longhaul_core::yaml::{At, Ordered, Text};
use longhaul_experiment::plan::EntryDocument;
use longhaul_network::intended::PathRule;

#[derive(Deserialize)]
pub(super) struct Sections {
    pub(super) programs: At<ProgramsDocument>,
    #[serde(default)]
    pub(super) timeline: Vec<At<EntryDocument<EventDocument>>>,
    pub(super) strategies: Vec<At<StrategyDocument>>,
}

/// The fields of a strategy that provide placeholder values for command lines.
#[derive(Deserialize)]
pub(super) struct StrategyDocument {
    #[serde(default)]
    pub(super) name: String,
    #[serde(default)]
    pub(super) parameters: Ordered<At<String>>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(super) struct ProgramsDocument {
    #[serde(default)]
    pub(super) prepare: Vec<At<CommandDocument>>,
    pub(super) warm_up: Option<At<Text<Span>>>,
    pub(super) duration: At<Text<Span>>,
    #[serde(default)]
    pub(super) start: Vec<At<CommandDocument>>,
    #[serde(default)]
    pub(super) load: Vec<At<CommandDocument>>,
    pub(super) metrics: At<Vec<At<MetricDocument>>>,
}

/// The section `programs:` of a lab file: programs that run as long as the lab.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct LabProgramsDocument {
    #[serde(default)]
    pub(super) prepare: Vec<At<CommandDocument>>,
    #[serde(default)]
    pub(super) start: Vec<At<CommandDocument>>,
}

/// A command as written in any section. Fields that are not valid in its section are rejected
/// during validation.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct CommandDocument {
    pub(super) name: Option<At<String>>,
    pub(super) on: Option<At<Nodes>>,
    pub(super) run: Option<At<String>>,
    pub(super) shell: bool,
    pub(super) env: Ordered<At<String>>,
    pub(super) user: Option<At<String>>,
    pub(super) files: Vec<At<PathBuf>>,
    pub(super) cores: Option<At<f64>>,
    pub(super) memory: Option<At<String>>,
    pub(super) ready: Option<At<ReadyDocument>>,
    /// The program that must be ready before this command runs.
    pub(super) after: Option<At<String>>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ReadyDocument {
    pub(super) run: Option<At<String>>,
    pub(super) port: Option<At<u16>>,
    pub(super) log: Option<At<String>>,
    pub(super) within: Option<At<Text<Span>>>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct MetricDocument {
    pub(super) name: At<String>,
    pub(super) what: String,
    pub(super) unit: Option<At<String>>,
    pub(super) better: Option<At<String>>,
    pub(super) from: Option<At<PathBuf>>,
    pub(super) column: Option<At<String>>,
    /// Path of the values in a JSON file, used instead of a column.
    pub(super) path: Option<At<String>>,
    /// Unit of the values that the program writes, if it differs from `unit`.
    #[serde(rename = "sourceUnit")]
    pub(super) source_unit: Option<At<String>>,
    /// The time column, for plotting the metric over time.
    pub(super) over: Option<At<String>>,
    #[serde(rename = "where", default)]
    pub(super) only: Ordered<At<String>>,
    pub(super) take: Option<At<Words>>,
    pub(super) of: Option<At<String>>,
}

/// An event: one action and its options.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct EventDocument {
    pub(super) link: Option<PathRule>,
    pub(super) kill: Option<At<String>>,
    pub(super) stop: Option<At<String>>,
    #[serde(rename = "continue")]
    pub(super) resume: Option<At<String>>,
    pub(super) start: Option<At<String>>,
    pub(super) run: Option<At<String>>,
    pub(super) on: Option<At<Nodes>>,
    pub(super) shell: bool,
    pub(super) env: Ordered<At<String>>,
    pub(super) user: Option<At<String>>,
}

/// A single node name or a list of node names.
pub(super) type Nodes = Words;

/// A word or a list of words.
#[derive(Debug, Clone, Default)]
pub(super) struct Words(pub(super) Vec<String>);

impl<'de> Deserialize<'de> for Words {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(WordsVisitor)
    }
}

struct WordsVisitor;

impl<'de> Visitor<'de> for WordsVisitor {
    type Value = Words;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a name or a list of names")
    }

    fn visit_str<E: de::Error>(self, word: &str) -> Result<Words, E> {
        Ok(Words(vec![word.to_owned()]))
    }

    fn visit_u64<E: de::Error>(self, number: u64) -> Result<Words, E> {
        Ok(Words(vec![number.to_string()]))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Words, A::Error> {
        let mut words = Vec::new();
        while let Some(word) = list.next_element()? {
            words.push(word);
        }
        Ok(Words(words))
    }
}
