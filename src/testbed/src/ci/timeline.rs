//! Tells which step of a timeline is due, and which steps a test has not reached. Performs no I/O.

use std::iter::Peekable;
use std::time::Duration;

use longhaul_network::timeline::{StepSwitch, TableTimeline};

pub(super) struct TimelineCursor {
    switches: Peekable<Box<dyn Iterator<Item = StepSwitch>>>,
    /// Number of steps that have been due at least once.
    reached: usize,
}

impl TimelineCursor {
    pub(super) fn new(timeline: Option<&TableTimeline>) -> Self {
        let switches: Box<dyn Iterator<Item = StepSwitch>> =
            Box::new(timeline.map(TableTimeline::switches).into_iter().flatten());
        Self {
            switches: switches.peekable(),
            reached: 0,
        }
    }

    /// Returns the latest switch that has become due since the previous call.
    pub(super) fn due(&mut self, elapsed: Duration) -> Option<StepSwitch> {
        let mut latest = None;
        while let Some(switch) = self
            .switches
            .next_if(|switch| switch.at.as_duration() <= elapsed)
        {
            self.reached = self.reached.max(switch.step + 1);
            latest = Some(switch);
        }
        latest
    }

    /// Returns the rest of the first pass.
    pub(super) fn not_reached(self) -> Vec<StepSwitch> {
        self.switches
            .zip(self.reached..)
            .map_while(|(switch, step)| (switch.step == step).then_some(switch))
            .collect()
    }
}
