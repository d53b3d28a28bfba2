//! [`ReplaySchedule`]: how often a replay repeats, when it ends, and the resulting sequence of step
//! changes.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use super::TimelineError;
use longhaul_core::units::Span;

/// Maximum number of step changes in a replay. Each node receives all of them in a single message.
pub const MAX_SWITCHES: usize = 250_000;

/// Maximum ratio between the lengths of the longest and the shortest packet-delivery trace.
pub const MAX_TRACE_RATIO: u64 = 1_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RepeatCount {
    /// A fixed number of passes, at least one.
    Times(u32),
    Forever,
}

impl Default for RepeatCount {
    fn default() -> Self {
        Self::Times(1)
    }
}

impl FromStr for RepeatCount {
    type Err = TimelineError;

    fn from_str(text: &str) -> Result<Self, TimelineError> {
        let text = text.trim();
        match text.parse() {
            _ if text == "forever" => Ok(Self::Forever),
            Ok(times) if times > 0 => Ok(Self::Times(times)),
            _ => Err(TimelineError::Repeat(text.to_owned())),
        }
    }
}

impl fmt::Display for RepeatCount {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Times(times) => write!(f, "{times}"),
            Self::Forever => f.write_str("forever"),
        }
    }
}

/// A scheduled change to a timeline step, in one particular pass of a replay.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StepSwitch {
    /// One-based sequence number of the switch, counted across all passes.
    pub number: u64,
    /// Offset from the start of the replay.
    pub at: Span,
    pub step: usize,
}

/// Pass length, number of passes and end of a replay.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct ReplaySchedule {
    /// Duration of one pass through the timeline; needed only if the timeline repeats.
    pub length: Option<Span>,
    pub repeat: RepeatCount,
    /// Offset from the start of the replay at which switching stops.
    pub until: Option<Span>,
}

impl ReplaySchedule {
    /// Iterates over all step changes, given the steps' `instants` within a pass. The iterator is
    /// infinite if the replay repeats forever and `until` is not set.
    pub fn switches(self, instants: Vec<Span>) -> impl Iterator<Item = StepSwitch> {
        self.switches_from(instants, 1)
    }

    /// Like [`switches`](Self::switches), starting at the one-based number `first`.
    pub fn switches_from(
        self,
        instants: Vec<Span>,
        first: u64,
    ) -> impl Iterator<Item = StepSwitch> {
        let length = self.length.map_or(0, Span::as_nanos);
        let count = instants.len() as u64;
        let total = self.passes().saturating_mul(count);
        (first.saturating_sub(1)..total)
            .map(move |index| {
                let step = usize::try_from(index % count).unwrap_or(0);
                let pass = (index / count).saturating_mul(length);
                StepSwitch {
                    number: index + 1,
                    at: Span::from_nanos(pass.saturating_add(instants[step].as_nanos())),
                    step,
                }
            })
            .take_while(move |switch| self.until.is_none_or(|until| switch.at < until))
    }

    /// Returns the number of the last switch that is due after `elapsed`, or 0 before the first.
    /// `instants` must increase strictly, and start at 0 if there are several passes.
    pub fn latest(self, instants: &[Span], elapsed: Span) -> u64 {
        let mut elapsed = elapsed.as_nanos();
        if let Some(until) = self.until {
            if until == Span::ZERO {
                return 0;
            }
            // The end is exclusive: a replay that ends with a pass must not start the next one.
            elapsed = elapsed.min(until.as_nanos() - 1);
        }
        let length = self.length.map_or(0, Span::as_nanos);
        let pass = elapsed
            .checked_div(length)
            .unwrap_or(0)
            .min(self.passes() - 1);
        let within = elapsed.saturating_sub(pass.saturating_mul(length));
        let due = instants.partition_point(|at| at.as_nanos() <= within) as u64;
        pass.saturating_mul(instants.len() as u64)
            .saturating_add(due)
    }

    fn passes(self) -> u64 {
        match self.repeat {
            // Parsing rejects zero passes, but deserializing does not.
            RepeatCount::Times(times) => u64::from(times).max(1),
            RepeatCount::Forever => u64::MAX,
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn latest_switch_matches_enumeration(
            mut instants in prop::collection::btree_set(0u64..50, 1..5),
            times in 1u32..5,
            longer in 1u64..20,
            until in prop::option::of(0u64..260),
            elapsed in 0u64..260,
            first in 1u64..12,
        ) {
            if times > 1 {
                instants.insert(0);
            }
            let length = (times > 1).then(|| Span::from_nanos(instants.last().copied().unwrap_or(0) + longer));
            let instants: Vec<Span> = instants.into_iter().map(Span::from_nanos).collect();
            let until = until.map(Span::from_nanos);
            let elapsed = Span::from_nanos(elapsed);
            let pace = ReplaySchedule { length, repeat: RepeatCount::Times(times), until };
            let all: Vec<StepSwitch> = pace.switches(instants.clone()).collect();
            let due = all.iter().rfind(|switch| switch.at <= elapsed).map_or(0, |switch| switch.number);
            prop_assert_eq!(pace.latest(&instants, elapsed), due);
            let rest: Vec<StepSwitch> = pace.switches_from(instants, first).collect();
            prop_assert_eq!(rest, all.into_iter().filter(|switch| switch.number >= first).collect::<Vec<_>>());
        }
    }

    #[test]
    fn latest_switch_handles_endless_replay() {
        let schedule = ReplaySchedule {
            length: Some(Span::from_nanos(2)),
            repeat: RepeatCount::Forever,
            until: None,
        };
        let instants = [Span::ZERO, Span::from_nanos(1)];
        assert_eq!(
            schedule.latest(&instants, Span::from_nanos(u64::MAX - 1)),
            u64::MAX
        );
        let late = schedule.latest(&instants, Span::from_nanos(1_000_000_000_001));
        assert_eq!(late, 1_000_000_000_002);
    }
}
