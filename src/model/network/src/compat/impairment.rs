//! The impairment of a path, without queue disciplines, delivery traces and the later options.

use std::str::FromStr;

use longhaul_core::units::{Delay, Probability, Rate, Span};
use longhaul_shaping::{
    self as engine, CorrelatedProbability, DelayDistribution, ExpectedStats, FractionRange,
    ImpairmentError, LossChain, LossModel, NetemProbability, NetemRate, QueueLimit,
    ReorderSettings,
};

use super::{Distribution, FromEngine, OwnTable, ToEngine, display, forward, mirror, serialized};

mirror! {
    #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
    pub struct Impairment: extended engine::Impairment {
        pub delay: Delay,
        pub jitter: Jitter,
        pub loss: LossModel,
        pub duplicate: CorrelatedProbability,
        pub corrupt: CorrelatedProbability,
        pub reorder: Option<ReorderSettings>,
        pub rate: Option<Rate>,
        pub queue: Option<Queue>,
        pub uplink: Option<Link>,
        pub seed: Option<u64>,
        pub stream: u16,
    }
}

impl Impairment {
    forward! { to [.to_engine()]
        pub fn delay(delay: Delay) -> Self;
        pub fn is_nothing(&self) -> bool;
        pub fn has_memory(&self) -> bool;
        pub fn escapes_seed_in_netem(&self) -> bool;
        pub fn checked(self) -> Result<Self, ImpairmentError>;
        pub fn netem(&self) -> Netem;
        pub fn limit(&self) -> u32;
        pub fn longest_delay(&self) -> Delay;
        pub fn shortest_delay(&self) -> Delay;
        pub fn expected(&self, bytes: usize) -> ExpectedStats;
        pub fn expected_delays(&self, bytes: usize) -> DelayDistribution;
        pub fn expected_ahead(&self, delays: &DelayDistribution) -> FractionRange;
        pub fn expected_loss(&self) -> f64;
        pub fn expected_lost(&self) -> FractionRange;
    }

    pub fn own_table(&self) -> Option<OwnTable> {
        match self.jitter.distribution {
            Distribution::Own(table) => Some(table),
            _ => None,
        }
    }
}

mirror! {
    #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
    pub struct Jitter: extended engine::Jitter {
        pub span: Span,
        pub distribution: Distribution,
        pub correlation: Probability,
    }
}

/// The size of a queue. A queue with a discipline reads as its size.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Queue {
    Time(Span),
    Packets(u32),
    Bytes(u64),
}

impl Queue {
    pub const DEFAULT: Self = Self::size_of(engine::QueueConfig::DEFAULT);

    pub fn is_empty(self) -> bool {
        self.to_engine().is_empty()
    }

    pub(super) const fn size_of(queue: engine::QueueConfig) -> Self {
        match queue.limit() {
            QueueLimit::Time(wait) => Self::Time(wait),
            QueueLimit::Packets(count) => Self::Packets(count),
            QueueLimit::Bytes(count) => Self::Bytes(count),
        }
    }
}

impl FromEngine for Queue {
    type Engine = engine::QueueConfig;

    fn from_engine(queue: engine::QueueConfig) -> Self {
        Self::size_of(queue)
    }
}

impl ToEngine for Queue {
    fn to_engine(&self) -> engine::QueueConfig {
        match *self {
            Self::Time(wait) => engine::QueueConfig::time(wait),
            Self::Packets(count) => engine::QueueConfig::packets(count),
            Self::Bytes(count) => engine::QueueConfig::bytes(count),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct QueueError(pub(super) String);

impl FromStr for Queue {
    type Err = QueueError;

    /// Rejects disciplines, which the caller would not get.
    fn from_str(text: &str) -> Result<Self, QueueError> {
        match text.parse::<engine::QueueConfig>() {
            Ok(queue) if !queue.is_managed() => Ok(Self::size_of(queue)),
            _ => Err(QueueError(format!(
                "`{}` is not a queue size; write a time such as 50ms, a packet count such as 100, \
                 or a size such as 150kB",
                text.trim()
            ))),
        }
    }
}

mirror! {
    #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
    pub struct Link: exact engine::AccessLink {
        pub rate: Rate,
        pub queue: Queue,
    }
}

impl Link {
    forward! { to [.to_engine()]
        pub fn checked(self) -> Result<Self, ImpairmentError>;
        pub fn longest_wait(self) -> Span;
        pub fn room(self) -> u64;
    }
}

mirror! {
    #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
    pub struct Netem: extended engine::NetemOptions {
        pub delay: Delay,
        pub jitter: Span,
        pub distribution: Distribution,
        pub delay_correlation: u32,
        pub limit: u32,
        pub loss: NetemProbability,
        pub chain: Option<LossChain>,
        pub duplicate: NetemProbability,
        pub reorder: NetemProbability,
        pub gap: u32,
        pub corrupt: NetemProbability,
        pub rate: Option<NetemRate>,
        pub seed: Option<u64>,
        pub stream: u16,
    }
}

impl Netem {
    forward! { to [.to_engine()]
        pub fn delay(delay: Delay) -> Self;
        pub fn mark(&self) -> u32;
    }

    #[must_use]
    pub fn marked(self, mark: u32) -> Self {
        let mut netem = Self::from_engine(self.to_engine().marked(mark));
        if let Distribution::Own(table) = &mut netem.distribution {
            *table = table.resolve_tag();
        }
        netem
    }
}

display!(Impairment, Link, Queue);
serialized!(Impairment, Jitter, Link, Queue);

// The engine's errors box their links.
impl super::convert::FieldFrom<Box<longhaul_shaping::AccessLink>, false> for Link {
    fn convert(link: Box<longhaul_shaping::AccessLink>) -> Self {
        Self::from_engine(*link)
    }
}

impl super::convert::FieldTo<Box<longhaul_shaping::AccessLink>, false> for Link {
    fn convert(&self) -> Box<longhaul_shaping::AccessLink> {
        Box::new(self.to_engine())
    }
}
