//! Tells which step of a timeline is due, and which steps a test has not reached. Performs no I/O.

use std::collections::BTreeMap;
use std::iter::Peekable;
use std::time::Duration;

use longhaul_network::intended::ActiveFault;
use longhaul_network::timeline::{StepSwitch, TableTimeline};

use longhaul_testbed::evidence::FaultRecord;

pub(super) struct TimelineCursor {
    switches: Peekable<Box<dyn Iterator<Item = StepSwitch>>>,
    /// Number of steps that have been due at least once.
    reached: usize,
    /// The steps that begin an outage, each with `true` once it has been due.
    outages: BTreeMap<usize, bool>,
}

impl TimelineCursor {
    pub(super) fn new(timeline: Option<&TableTimeline>) -> Self {
        let switches: Box<dyn Iterator<Item = StepSwitch>> =
            Box::new(timeline.map(TableTimeline::switches).into_iter().flatten());
        Self {
            switches: switches.peekable(),
            reached: 0,
            outages: timeline
                .into_iter()
                .flat_map(TableTimeline::outages)
                .map(|step| (step, false))
                .collect(),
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

    /// Returns the start of the latest outage up to `step`, and marks it as reached.
    pub(super) fn reach_outage(&mut self, step: usize) -> Option<usize> {
        let (start, is_reached) = self.outages.range_mut(..=step).next_back()?;
        *is_reached = true;
        Some(*start)
    }

    /// Returns a record without effect for each outage that was not reached.
    pub(super) fn missed_outages(&self) -> Vec<FaultRecord> {
        self.outages
            .iter()
            .filter(|(_, is_reached)| !**is_reached)
            .map(|(step, _)| ActiveFault::from_timeline(Some(*step)))
            .map(|fault| FaultRecord::new(fault.command, &fault.target, 0))
            .collect()
    }

    /// Returns the rest of the first pass.
    pub(super) fn not_reached(self) -> Vec<StepSwitch> {
        self.switches
            .zip(self.reached..)
            .map_while(|(switch, step)| (switch.step == step).then_some(switch))
            .collect()
    }
}
