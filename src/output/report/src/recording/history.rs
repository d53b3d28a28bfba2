//! The result of analysing a recording. All times count from the same origin as the samples.

use std::time::Duration;

use super::finding::Finding;
use longhaul_core::outage_cause::OutageCause;
use longhaul_core::topology::NodeName;
use longhaul_core::units::{Delay, Probability};

/// A recording, reduced to graphs and incidents.
#[derive(Debug, Clone, PartialEq)]
pub struct History {
    pub names: Vec<NodeName>,
    /// Times count from the Unix epoch, rather than from the start of the trace.
    pub has_dates: bool,
    /// False for a hand-written trace: its values hold until the next line, and it has no
    /// incidents.
    pub is_measured: bool,
    /// Time of the first sample, or the start of a window that opens in a gap.
    pub start: Duration,
    /// Time of the last sample, or the end of a window that closes in a gap.
    pub end: Duration,
    pub recency: Recency,
    /// Typical time between two samples of a path, if any path has two.
    pub interval: Option<Duration>,
    /// Shortest and longest interval that was kept for a while, if they differ widely.
    pub interval_range: Option<[Duration; 2]>,
    pub samples: u64,
    /// Highest number of measured samples by which a path was judged, also before the window.
    pub most_samples: u64,
    /// Sorted by `from`, then `to`.
    pub paths: Vec<PathHistory>,
    /// Those that are wrong at the end come first, and then the most severe.
    pub incidents: Vec<Incident>,
}

impl History {
    pub fn wrong_incidents(&self) -> impl Iterator<Item = &Incident> {
        let incidents = self.incidents.iter();
        incidents.filter(|incident| incident.state == IncidentState::Wrong)
    }

    pub fn has_stopped(&self) -> bool {
        matches!(self.recency, Recency::Stopped { .. })
    }

    /// Returns `true` if something is wrong at the end, or that end is not the present.
    pub fn needs_attention(&self) -> bool {
        !matches!(self.recency, Recency::Live | Recency::Past)
            || self.wrong_incidents().next().is_some()
    }
}

/// The relation of a history's end to the present.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Recency {
    Live,
    /// Samples are overdue.
    Stopped {
        last_sample: Duration,
    },
    /// The last sample is dated in the future, so the present is unknown.
    Ahead {
        last_sample: Duration,
    },
    /// The selected period is over, or the trace has no dates.
    Past,
}

#[derive(Debug, Clone, PartialEq)]
pub struct PathHistory {
    /// Index into [`History::names`], as is `to`.
    pub from: usize,
    pub to: usize,
    /// The path leads to a target, and its delays and losses are those of round trips.
    pub is_round_trip: bool,
    /// In order of time. Periods without lines have no bucket.
    pub buckets: Vec<Bucket>,
    /// Periods without a measurement, in order of time: `NaN` lines and missing lines alike.
    pub gaps: Vec<Period>,
    pub samples: u64,
    /// Median of the samples.
    pub usual_delay: Option<Delay>,
    /// Mean loss of the samples that state one.
    pub loss: Option<Probability>,
    /// The most severe significant loss. Stray lost probes have none.
    pub worst_loss: Option<LossEpisode>,
    /// The largest significant change of delay. Noise has none.
    pub largest_change: Option<DelayChange>,
    /// All significant changes of delay.
    pub changes: Vec<DelayChange>,
}

/// Consecutive samples of a path, drawn as one column of its graph.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Bucket {
    /// Time of the first sample.
    pub first: Duration,
    /// Time of the last sample.
    pub last: Duration,
    /// `None` if no sample has a delay.
    pub delay: Option<DelaySpread>,
    /// Highest loss of one sample.
    pub worst_loss: Probability,
    pub mean_loss: Probability,
    /// Number of samples with a delay or a loss. Zero if all are gaps.
    pub measured: u32,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DelaySpread {
    pub median: Delay,
    /// Lowest and highest sample.
    pub low: Delay,
    pub high: Delay,
    /// Fastest and slowest probe. Equal to `low` and `high` if the file has no such columns.
    pub min: Delay,
    pub max: Delay,
}

/// From the first affected sample to the first unaffected one, or to the end of the recording.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Period {
    pub start: Duration,
    pub end: Duration,
}

impl Period {
    pub(super) fn until(self, end: Duration) -> Self {
        Self {
            start: self.start.min(end),
            end: self.end.min(end),
        }
    }

    pub(super) fn overlap(self, other: Self) -> Duration {
        self.end
            .min(other.end)
            .saturating_sub(self.start.max(other.start))
    }

    pub fn length(self) -> Duration {
        self.end.saturating_sub(self.start)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LossEpisode {
    pub period: Period,
    pub loss: Probability,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DelayChange {
    pub period: Period,
    pub before: Delay,
    pub after: Delay,
}

/// A change in the network, with its place and time.
#[derive(Debug, Clone, PartialEq)]
pub struct Incident {
    /// Has the values of the median path if several are affected.
    pub kind: IncidentKind,
    /// The values are those of round trips, rather than of one direction.
    pub is_round_trip: bool,
    /// Smallest and largest change of delay, if the paths differ widely.
    pub shift_range: Option<[Delay; 2]>,
    pub subject: Subject,
    /// Ends with the history, unless the incident has ended.
    pub period: Period,
    pub state: IncidentState,
    /// A weight for size, duration and extent, which only compares incidents.
    pub severity: f64,
    /// Indices into [`History::paths`], most affected first.
    pub paths: Vec<usize>,
    /// The finding of each of the `paths`.
    pub(crate) findings: Vec<Finding>,
    /// The loss apart from episodes and outages, if those raise the mean of a steady loss.
    pub steady_loss: Option<Probability>,
    /// The reason for an outage of targets.
    pub cause: Option<OutageCause>,
}

/// The state of an incident at the end of the history.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum IncidentState {
    Ended,
    /// The incident goes on, but is harmless or has become normal.
    Tolerated,
    Wrong,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum IncidentKind {
    /// The level that the delay has left, and its median during the period.
    Delay { before: Delay, during: Delay },
    /// Mean loss during the period.
    Loss { loss: Probability },
    /// All probes were lost.
    Outage,
    /// Nothing was measured.
    Gap,
    /// The first line is at `period.end`, later than that of other paths.
    Joined,
    /// The lines stop at `period.start`, while other paths go on.
    Left,
}

impl IncidentKind {
    /// Returns a key that only kinds share which differ in nothing but their size.
    pub(crate) fn class(self) -> u8 {
        match self {
            Self::Delay { before, during } => u8::from(during < before),
            Self::Loss { .. } => 2,
            Self::Outage => 3,
            Self::Gap => 4,
            Self::Joined => 5,
            Self::Left => 6,
        }
    }
}

/// The place of an incident. Numbers are indices into [`History::names`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Subject {
    /// Nearly all paths.
    Network,
    /// Nearly all paths from and to a node.
    Node(usize),
    /// Nearly all paths from a node.
    Outgoing(usize),
    /// Nearly all paths to a node.
    Incoming(usize),
    /// Both directions between two nodes.
    Pair(usize, usize),
    Path {
        from: usize,
        to: usize,
    },
}
