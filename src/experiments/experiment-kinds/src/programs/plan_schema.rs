//! Serde types for the `programs:` section and its events.

use std::fmt;
use std::marker::PhantomData;
use std::path::PathBuf;

use serde::de::value::{MapAccessDeserializer, SeqAccessDeserializer};
use serde::de::{Deserializer, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, de};

use super::fault::ClockSkew;
#[cfg(feature = "schema")]
use super::{
    build::RESTARTS, build::measures::DIRECTIONS, fault::FaultKind, history::ConsistencyCheck,
};
use longhaul_core::units::Span;
use longhaul_core::yaml::{FromStrValue, Located, OrderedMap};
use longhaul_experiment::plan::TimelineEntryDocument;
use longhaul_network::intended::PathRule;

#[derive(Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub(super) struct PlanSections {
    /// Experiment that runs your own programs.
    pub(super) programs: Located<ProgramsDocument>,
    /// Events of each trial.
    #[serde(default)]
    pub(super) timeline: Vec<Located<TimelineEntryDocument<EventDocument>>>,
    /// Faults that each trial of `programs` draws, such as `[partition, kill]`.
    #[cfg_attr(feature = "schema", schemars(extend("words" = FaultKind::ALL.map(|it| it.0))))]
    pub(super) faults: Option<Located<NamesOrFields<FaultsDocument>>>,
    #[cfg_attr(feature = "schema", schemars(skip))]
    pub(super) strategies: Vec<Located<StrategyDocument>>,
}

impl PlanSections {
    /// Returns `true` if an event `stop` has no `resume`, and so seems to mean a shutdown.
    pub(super) fn has_lasting_stop(&self) -> bool {
        let events = self.timeline.iter().map(|entry| &entry.value.event.value);
        let resumed: Vec<_> = events.clone().flat_map(|event| &event.resume).collect();
        let mut stopped = events.flat_map(|event| &event.stop);
        stopped.any(|name| resumed.iter().all(|other| other.value != name.value))
    }
}

#[cfg(feature = "schema")]
longhaul_core::written_as!(super::ProgramsScenario: PlanSections);

/// The fields of a strategy that provide placeholder values for command lines.
#[derive(Deserialize)]
pub(super) struct StrategyDocument {
    #[serde(default)]
    pub(super) name: String,
    #[serde(default)]
    pub(super) parameters: OrderedMap<Located<String>>,
}

#[derive(Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(super) struct ProgramsDocument {
    /// Commands that run in order before the programs start, unless they have `after`.
    #[serde(default)]
    pub(super) prepare: Vec<Located<CommandDocument>>,
    /// Time between the readiness of all programs and the start of the load. Default: 0s.
    pub(super) warm_up: Option<Located<FromStrValue<Span>>>,
    /// Duration of a trial, such as 60s.
    pub(super) duration: Located<FromStrValue<Span>>,
    /// Programs that keep running. Each starts once the previous one is ready.
    #[serde(default)]
    pub(super) start: Vec<Located<CommandDocument>>,
    /// Commands that start with the trial's clock, and must exit by themselves.
    #[serde(default)]
    pub(super) load: Vec<Located<CommandDocument>>,
    /// Commands that find a node for a fault, such as the leader.
    #[serde(default)]
    pub(super) roles: Vec<Located<CommandDocument>>,
    /// Clients that longhaul runs through an adapter, for the built-in checks.
    pub(super) workload: Option<Located<WorkloadDocument>>,
    /// Check after the load: `linearizable` or `noLostWrites`. Also a command, or a list.
    pub(super) check: Option<Located<CheckDocument>>,
    /// Values to collect from the programs' output and files.
    pub(super) metrics: Option<Located<Vec<Located<MetricDocument>>>>,
}

#[derive(Debug, Default, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
#[cfg_attr(feature = "schema", schemars(extend("required" = ["run"])))]
pub(super) struct WorkloadDocument {
    /// Command line of the adapter.
    pub(super) run: Option<Located<String>>,
    /// Nodes of the clients. Default: the node of each client's server.
    pub(super) on: Option<Located<NodeNameList>>,
    /// Passes `run` to `sh`, with variables such as `$node` instead of placeholders.
    pub(super) shell: bool,
    /// Further environment variables.
    pub(super) env: OrderedMap<Located<String>>,
    /// Name or number of the user who runs the command.
    pub(super) user: Option<Located<String>>,
    /// Files to copy to the nodes, besides the files that `run` names.
    pub(super) files: Vec<Located<PathBuf>>,
    /// Nodes that the clients ask. Default: the nodes of `start`.
    pub(super) servers: Option<Located<NodeNameList>>,
    /// Number of clients for each server.
    pub(super) clients: Option<Located<usize>>,
    /// Number of keys of each type.
    pub(super) keys: Option<Located<usize>>,
    /// Mean pause between a client's operations.
    pub(super) interval: Option<Located<FromStrValue<Span>>>,
    /// Time limit of an operation, after which the adapter is restarted.
    pub(super) timeout: Option<Located<FromStrValue<Span>>>,
    /// Time for the servers to agree at the end.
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
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
#[cfg_attr(feature = "schema", schemars(extend("required" = ["kinds"])))]
pub(super) struct FaultsDocument {
    /// Kinds to draw: `partition`, `kill`, `pause`, `powerLoss` or `skew`.
    #[cfg_attr(feature = "schema", schemars(extend("words" = FaultKind::ALL.map(|it| it.0))))]
    pub(super) kinds: Option<Located<WordList>>,
    /// Programs to kill or pause. Default: all.
    pub(super) programs: Option<Located<WordList>>,
    /// Nodes or roles that faults hit. Default: the nodes of the programs.
    pub(super) on: Option<Located<NodeNameList>>,
    /// Number of faults in a trial, or a range such as `[1, 4]`.
    pub(super) count: Option<Located<WordList>>,
    /// Duration of a fault, or a range such as `[200ms, 5s]`.
    #[serde(rename = "for")]
    pub(super) lengths: Option<Located<WordList>>,
    /// Earliest start of a fault. Default: 0s.
    pub(super) from: Option<Located<FromStrValue<Span>>>,
    /// Time by which all faults have ended. Default: three quarters of the duration.
    pub(super) until: Option<Located<FromStrValue<Span>>>,
    /// Maximum number of nodes in one fault. Default: all.
    pub(super) victims: Option<Located<usize>>,
    /// Allows several faults at once. Default: true.
    pub(super) overlap: Option<bool>,
    /// Largest offset of a clock. Default: 60s.
    pub(super) skew: Option<Located<FromStrValue<Span>>>,
}

/// The fields `T`, or names as a short form of them.
#[derive(Debug)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[cfg_attr(feature = "schema", schemars(untagged, inline))]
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
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[cfg_attr(feature = "schema", schemars(untagged))]
#[cfg_attr(feature = "schema", schemars(extend("words" = ConsistencyCheck::ALL.map(|it| it.to_string()))))]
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
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(super) struct LabProgramsDocument {
    /// Commands that run in order before the programs start, unless they have `after`.
    #[serde(default)]
    pub(super) prepare: Vec<Located<CommandDocument>>,
    /// Programs that keep running. Each starts once the previous one is ready.
    #[serde(default)]
    pub(super) start: Vec<Located<CommandDocument>>,
}

#[cfg(feature = "schema")]
longhaul_core::written_as!(super::LabPrograms: LabProgramsDocument);

/// A command as written in any section. Fields that are not valid in its section are rejected
/// during validation.
#[derive(Debug, Default, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
#[cfg_attr(feature = "schema", schemars(extend("required" = ["name", "run"])))]
pub(super) struct CommandDocument {
    /// Name of the program or role.
    pub(super) name: Option<Located<String>>,
    /// Node or list of nodes on which the command runs.
    pub(super) on: Option<Located<NodeNameList>>,
    /// Command line, with placeholders such as `{node}` and `{scratch}`.
    pub(super) run: Option<Located<String>>,
    /// Passes `run` to `sh`, with variables such as `$node` instead of placeholders.
    pub(super) shell: bool,
    /// Further environment variables.
    pub(super) env: OrderedMap<Located<String>>,
    /// Name or number of the user who runs the command.
    pub(super) user: Option<Located<String>>,
    /// Files to copy to the nodes, besides the files that `run` names.
    pub(super) files: Vec<Located<PathBuf>>,
    /// Working directory of a lab file's command.
    pub(super) cwd: Option<Located<String>>,
    /// CPU limit in cores, such as 0.5.
    pub(super) cores: Option<Located<f64>>,
    /// Memory limit, such as 512Mi.
    pub(super) memory: Option<Located<String>>,
    /// Condition under which a program of `start` is ready.
    pub(super) ready: Option<Located<ReadinessDocument>>,
    /// The program that must be ready before this command runs.
    pub(super) after: Option<Located<String>>,
    /// Restart policy: `no` or `on-failure`. Default: `no`.
    #[cfg_attr(feature = "schema", schemars(extend("words" = RESTARTS.map(|it| it.0))))]
    pub(super) restart: Option<Located<String>>,
    /// Lets the program end or fail without failing the trial.
    #[serde(rename = "mayFail")]
    pub(super) may_fail: Option<Located<bool>>,
}

#[derive(Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(super) struct ReadinessDocument {
    /// Command that exits with 0 once the program is ready.
    pub(super) run: Option<Located<String>>,
    /// TCP port on which the program listens once it is ready.
    pub(super) port: Option<Located<u16>>,
    /// Regular expression that the program's output matches once it is ready.
    pub(super) log: Option<Located<String>>,
    /// Time limit for becoming ready. Default: 60s.
    pub(super) within: Option<Located<FromStrValue<Span>>>,
}

#[derive(Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(super) struct MetricDocument {
    /// Name of the metric in claims and figures.
    pub(super) name: Located<String>,
    /// Description of the metric in the report.
    pub(super) what: String,
    /// Unit in the report, such as `ms`, `share`, `/s`, `Mbit/s` or `count`.
    pub(super) unit: Option<Located<String>>,
    /// Direction of an improvement: `more` or `less`.
    #[cfg_attr(feature = "schema", schemars(extend("words" = DIRECTIONS.map(|it| it.0))))]
    pub(super) better: Option<Located<String>>,
    /// CSV or JSON file in `{results}` that holds the values.
    pub(super) from: Option<Located<PathBuf>>,
    /// Column of the values in a CSV file.
    pub(super) column: Option<Located<String>>,
    /// Path of the values in a JSON file, used instead of a column.
    pub(super) path: Option<Located<String>>,
    /// Unit of the values that the program writes, if it differs from `unit`.
    #[serde(rename = "sourceUnit")]
    pub(super) source_unit: Option<Located<String>>,
    /// The time column, for plotting the metric over time.
    pub(super) over: Option<Located<String>>,
    /// Counts only the rows with these values, such as `{ok: 1}`.
    #[serde(rename = "where", default)]
    pub(super) only: OrderedMap<Located<String>>,
    /// Statistic or list of statistics, such as `median`, `p99` or `share`. Default: `mean`.
    pub(super) take: Option<Located<WordList>>,
    /// Value whose `share` of the rows is taken.
    #[cfg_attr(
        feature = "schema",
        schemars(with = "Option<longhaul_core::schema::Either<String, bool>>")
    )]
    pub(super) of: Option<Located<String>>,
}

/// An event: one action and its options.
#[derive(Debug, Default, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
#[cfg_attr(feature = "schema", schemars(transform = longhaul_core::schema::alias("continue", "resume")))]
pub(super) struct EventDocument {
    /// Changes paths or a shared link, like a rule of an impairment file.
    pub(super) link: Option<PathRule>,
    /// Cuts a node off from all others, or separates two sides such as `[n1, [n2, n3]]`.
    #[cfg_attr(
        feature = "schema",
        schemars(with = "Option<longhaul_core::schema::Either<String, Vec<WordList>>>")
    )]
    pub(super) partition: Option<Located<serde_json::Value>>,
    /// Makes a `partition` drop only the packets from its first side.
    #[serde(rename = "oneWay")]
    pub(super) one_way: Option<Located<bool>>,
    /// Nodes that lose their programs and unsynced data. Needs virtual time.
    #[serde(rename = "powerLoss")]
    pub(super) power_loss: Option<Located<NodeNameList>>,
    /// Shifts the wall clock of servers, such as by -30s. Needs virtual time.
    pub(super) skew: Option<FromStrValue<ClockSkew>>,
    /// Kills this program.
    pub(super) kill: Option<Located<String>>,
    /// Freezes the processes of this program.
    pub(super) pause: Option<Located<String>>,
    /// The same as `pause`, but only for a program that a later event resumes.
    pub(super) stop: Option<Located<String>>,
    /// Lets this paused program continue.
    #[serde(alias = "continue")]
    pub(super) resume: Option<Located<String>>,
    /// Kills this program and starts it again.
    pub(super) restart: Option<Located<String>>,
    /// Starts this killed program with the files that it has left.
    pub(super) start: Option<Located<String>>,
    /// Runs this command line.
    pub(super) run: Option<Located<String>>,
    /// Nodes or role that the action applies to.
    pub(super) on: Option<Located<NodeNameList>>,
    /// Passes `run` to `sh`, with variables such as `$node` instead of placeholders.
    pub(super) shell: bool,
    /// Further environment variables.
    pub(super) env: OrderedMap<Located<String>>,
    /// Name or number of the user who runs the command.
    pub(super) user: Option<Located<String>>,
    /// Lets `run` fail without failing the trial.
    #[serde(rename = "mayFail")]
    pub(super) may_fail: Option<Located<bool>>,
}

/// A single node name or a list of node names.
pub(super) type NodeNameList = WordList;

/// A word or a list of words.
#[derive(Debug, Clone, Default)]
pub(super) struct WordList(pub(super) Vec<String>);

#[cfg(feature = "schema")]
longhaul_core::written_as!(WordList: String, Vec<String>);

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
