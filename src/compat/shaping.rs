//! The desired kernel state, and changes of rows.

use std::collections::BTreeMap;

use longhaul_core::units::Rate;
use longhaul_network::compat::{
    FromEngine, Impairment, IpNet, Link, Netem, Queue, Row, ToEngine, display, mirror, released,
    serialized,
};
use longhaul_shaping::{
    self as engine, Backend, BackendChoice, BackendChoiceError, CaptureAction, FilterTarget,
    HtbClassParams, ImpairmentError, KernelCapabilities, KernelObjectKey, PacketSelector,
    PortDecisions,
};

/// The length of a full Ethernet frame.
const FRAME: u64 = 1_514;

/// A downlink whose queue is limited in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Bucket {
    pub rate: Rate,
    pub limit: u32,
}

impl Bucket {
    pub fn of(link: Link) -> Self {
        let capacity = match link.queue {
            Queue::Time(_) => link.room().saturating_add(FRAME),
            Queue::Packets(packets) => u64::from(packets) * FRAME,
            Queue::Bytes(bytes) => bytes,
        };
        Self {
            rate: Rate::from_bits_per_second(8 * link.rate.bytes_per_second()),
            limit: u32::try_from(capacity.max(FRAME)).unwrap_or(u32::MAX),
        }
    }

    pub(super) fn to_link(self) -> engine::AccessLink {
        Link {
            rate: self.rate,
            queue: Queue::Bytes(self.limit.into()),
        }
        .to_engine()
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Setting {
    Present,
    Class(HtbClassParams),
    Leaf(Netem),
    Rule(FilterTarget),
    Line(Impairment),
    Bucket(Bucket),
    Caught(CaptureAction),
    Service(PortDecisions),
}

impl FromEngine for Setting {
    type Engine = engine::KernelObjectConfig;

    fn from_engine(config: engine::KernelObjectConfig) -> Self {
        match config {
            engine::KernelObjectConfig::Class(shape) => Self::Class(shape),
            engine::KernelObjectConfig::Leaf(netem) => Self::Leaf(released(netem)),
            engine::KernelObjectConfig::Rule(target) => Self::Rule(target),
            engine::KernelObjectConfig::Line(impairment) => Self::Line(released(impairment)),
            engine::KernelObjectConfig::Downlink(link) => Self::Bucket(Bucket::of(released(link))),
            engine::KernelObjectConfig::Caught(catch) => Self::Caught(catch),
            engine::KernelObjectConfig::Service(verdicts) => Self::Service(verdicts),
            _ => Self::Present,
        }
    }
}

impl ToEngine for Setting {
    fn to_engine(&self) -> engine::KernelObjectConfig {
        match *self {
            Self::Present => engine::KernelObjectConfig::Present,
            Self::Class(shape) => engine::KernelObjectConfig::Class(shape),
            Self::Leaf(netem) => engine::KernelObjectConfig::Leaf(netem.to_engine()),
            Self::Rule(target) => engine::KernelObjectConfig::Rule(target),
            Self::Line(impairment) => engine::KernelObjectConfig::Line(impairment.to_engine()),
            Self::Bucket(bucket) => engine::KernelObjectConfig::Downlink(bucket.to_link()),
            Self::Caught(catch) => engine::KernelObjectConfig::Caught(catch),
            Self::Service(verdicts) => engine::KernelObjectConfig::Service(verdicts),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct State(BTreeMap<KernelObjectKey, Setting>);

impl State {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn len(&self) -> usize {
        self.0.len()
    }

    pub fn get(&self, key: &KernelObjectKey) -> Option<&Setting> {
        self.0.get(key)
    }

    pub fn contains(&self, key: &KernelObjectKey) -> bool {
        self.0.contains_key(key)
    }

    pub fn insert(&mut self, key: KernelObjectKey, setting: Setting) -> Option<Setting> {
        self.0.insert(key, setting)
    }

    pub fn remove(&mut self, key: &KernelObjectKey) -> Option<Setting> {
        self.0.remove(key)
    }

    pub fn iter(&self) -> impl DoubleEndedIterator<Item = (&KernelObjectKey, &Setting)> {
        self.0.iter()
    }

    pub fn first_difference<'a>(
        &'a self,
        other: &'a Self,
    ) -> Option<(
        &'a KernelObjectKey,
        Option<&'a Setting>,
        Option<&'a Setting>,
    )> {
        let keys = self.0.keys().chain(other.0.keys());
        let key = keys.filter(|key| self.get(key) != other.get(key)).min()?;
        Some((key, self.get(key), other.get(key)))
    }
}

impl FromIterator<(KernelObjectKey, Setting)> for State {
    fn from_iter<I: IntoIterator<Item = (KernelObjectKey, Setting)>>(items: I) -> Self {
        Self(items.into_iter().collect())
    }
}

impl Extend<(KernelObjectKey, Setting)> for State {
    fn extend<I: IntoIterator<Item = (KernelObjectKey, Setting)>>(&mut self, items: I) {
        self.0.extend(items);
    }
}

impl FromEngine for State {
    type Engine = engine::KernelState;

    fn from_engine(state: engine::KernelState) -> Self {
        state
            .iter()
            .map(|(key, setting)| (*key, Setting::from_engine(setting.clone())))
            .collect()
    }
}

impl ToEngine for State {
    fn to_engine(&self) -> engine::KernelState {
        self.iter()
            .map(|(key, setting)| (*key, setting.to_engine()))
            .collect()
    }
}

mirror! {
    #[derive(Debug, Clone, Copy, PartialEq, Eq)]
    pub enum Operation: engine::KernelOperation {
        Add(key: KernelObjectKey, setting: Setting),
        Change(key: KernelObjectKey, setting: Setting),
        Delete(key: KernelObjectKey),
    }
}

impl Operation {
    pub const fn key(&self) -> &KernelObjectKey {
        let (Self::Add(key, _) | Self::Change(key, _) | Self::Delete(key)) = self;
        key
    }

    pub const fn setting(&self) -> Option<&Setting> {
        match self {
            Self::Add(_, setting) | Self::Change(_, setting) => Some(setting),
            Self::Delete(_) => None,
        }
    }
}

mirror! {
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub enum ShapingError: engine::ShapingError {
        Ambiguous { selector: PacketSelector, first: String, second: String },
        Excluded { selector: PacketSelector, impairment: String },
        Overlap { first: PacketSelector, second: PacketSelector },
        Overfull { prefix: IpNet, rules: usize, most: usize },
        Nonsense { selector: PacketSelector, cause: ImpairmentError },
        NoDuplicate { selector: PacketSelector, why: String },
        NoSeed { selector: PacketSelector, kernel: String },
        NoQueue { selector: PacketSelector, link: &'static str },
        NoDownlink { why: String },
        SeveralUplinks { selector: PacketSelector, first: Link, second: Link },
        TooMany { count: usize },
    }
}

impl std::error::Error for ShapingError {}

mirror! {
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub enum RowChange: engine::RowChange {
        Whole(row: Row),
        Paths(row: Row),
    }
}

impl RowChange {
    pub fn between(before: &Row, after: &Row) -> Self {
        released(engine::RowChange::between(
            &before.to_engine(),
            &after.to_engine(),
        ))
    }

    pub const fn row(&self) -> &Row {
        let (Self::Whole(row) | Self::Paths(row)) = self;
        row
    }

    pub fn is_empty(&self) -> bool {
        self.to_engine().is_empty()
    }

    pub fn on(&self, before: &Row) -> Row {
        released(self.to_engine().on(&before.to_engine()))
    }
}

display!(Operation, ShapingError);
serialized!(RowChange);

pub fn choose_for(
    choice: BackendChoice,
    abilities: &KernelCapabilities,
    row: &Row,
) -> Result<(Backend, String), BackendChoiceError> {
    engine::choose_for(choice, abilities, &row.to_engine())
}

pub fn desired(
    row: &Row,
    backend: Backend,
    abilities: &KernelCapabilities,
    current: &State,
) -> Result<State, ShapingError> {
    engine::desired(&row.to_engine(), backend, abilities, &current.to_engine())
        .map(released)
        .map_err(released)
}

pub fn diff(current: &State, wanted: &State) -> Vec<Operation> {
    released(engine::diff(&current.to_engine(), &wanted.to_engine()))
}

pub fn beyond_delay(paths: impl IntoIterator<Item = Impairment>) -> Option<String> {
    engine::beyond_delay(paths.into_iter().map(|path| path.to_engine()))
}
