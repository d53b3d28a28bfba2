//! [`SwitchHistory`]: determines which step of a replayed timeline was in effect when a probe was
//! sent.

use serde::{Deserialize, Serialize};

use longhaul_core::units::Delay;

/// Record of a node's switch to a timeline step. All times are nanoseconds since the Unix epoch on
/// the node's real-time clock.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SwitchRecord {
    /// One-based sequence number of the switch within the replay.
    pub number: u64,
    pub step: usize,
    pub planned_ns: u64,
    /// Time at which the node started writing the change to the kernel.
    pub begun_ns: u64,
    /// Time at which the kernel acknowledged the last write, or at which the switch failed.
    pub done_ns: u64,
    pub operations: usize,
    /// Cause of a failure, after which the previous state stays in effect.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// A period in which a node's replay was suspended because its agent was lost.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplayGap {
    pub why: String,
    /// Time at which the agent's loss was detected, in nanoseconds since the Unix epoch on the
    /// node's real-time clock.
    pub from_ns: u64,
    /// Time at which the node had caught up with the replay, or `None` while the gap lasts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until_ns: Option<u64>,
}

/// Maximum time between a probe and a step change that can affect it; no delay exceeds a minute.
const REACH_NS: u64 = 60_000_000_000;

/// One node's history of successful switches between timeline steps, in order.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SwitchHistory {
    stamps: Vec<SwitchRecord>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ActiveStep {
    /// Sequence number of the step change in effect; 0 before the first one.
    pub number: u64,
    /// True if the probe overlapped a switch of its path: it was in flight when the switch began,
    /// was sent during it, or was sent while older, slower packets were still in flight.
    pub straddles: bool,
}

impl SwitchHistory {
    /// Creates one node's history from its switch records, ignoring failed switches.
    pub fn new(stamps: &[SwitchRecord]) -> Self {
        let mut stamps = stamps.to_vec();
        stamps.retain(|stamp| stamp.error.is_none());
        stamps.sort_by_key(|stamp| (stamp.begun_ns, stamp.number));
        Self { stamps }
    }

    /// Returns the switch in effect for a probe sent at `sent_ns`. `delay` returns the path's delay
    /// after a given switch (0: before the first).
    pub fn at(&self, sent_ns: u64, delay: impl Fn(u64) -> Delay) -> ActiveStep {
        // While a switch is in progress, the previous one counts as in effect.
        let done = self
            .stamps
            .partition_point(|stamp| stamp.done_ns <= sent_ns);
        let earlier = (0..done)
            .rev()
            .take_while(|index| self.is_near(*index, sent_ns));
        let later = (done..self.stamps.len()).take_while(|index| self.is_near(*index, sent_ns));
        ActiveStep {
            number: self.number_before(done),
            straddles: earlier
                .chain(later)
                .any(|index| self.overlaps(index, sent_ns, &delay)),
        }
    }

    fn number_before(&self, index: usize) -> u64 {
        match index {
            0 => 0,
            _ => self.stamps[index - 1].number,
        }
    }

    fn is_near(&self, index: usize, sent_ns: u64) -> bool {
        let stamp = &self.stamps[index];
        stamp.begun_ns <= sent_ns.saturating_add(REACH_NS)
            && stamp.done_ns.saturating_add(REACH_NS) >= sent_ns
    }

    /// Returns `true` if a probe sent at `sent_ns` overlapped the switch at `index`.
    fn overlaps(&self, index: usize, sent_ns: u64, delay: impl Fn(u64) -> Delay) -> bool {
        let stamp = &self.stamps[index];
        let old = delay(self.number_before(index)).as_nanos();
        let new = delay(stamp.number).as_nanos();
        let from = stamp.begun_ns.saturating_sub(old);
        let until = stamp.done_ns.saturating_add(old.saturating_sub(new));
        old != new && (from..until.max(stamp.done_ns + 1)).contains(&sent_ns)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stamp(number: u64, begun_ns: u64, done_ns: u64) -> SwitchRecord {
        SwitchRecord {
            number,
            begun_ns,
            done_ns,
            ..SwitchRecord::default()
        }
    }

    #[test]
    fn marks_probes_overlapping_switch() {
        let failed = SwitchRecord {
            error: Some("no".to_owned()),
            ..stamp(4, 4_000, 4_010)
        };
        let force = SwitchHistory::new(&[
            stamp(1, 1_000, 1_010),
            stamp(2, 2_000, 2_010),
            stamp(3, 3_000, 3_010),
            failed,
        ]);
        // The delay is 100 ns until the second switch and 40 ns after it. The third switch does not
        // affect the path.
        let delay =
            |number: u64| Delay::from_nanos([0, 100, 40, 40][usize::try_from(number).unwrap_or(0)]);
        for (sent, number, straddles) in [
            (999, 0, false),
            (1_000, 0, true),
            (1_009, 0, true),
            (1_010, 1, true),
            (1_011, 1, false),
            (1_899, 1, false),
            (1_900, 1, true),
            (2_009, 1, true),
            (2_010, 2, true),
            (2_069, 2, true),
            (2_070, 2, false),
            (2_999, 2, false),
            (3_005, 2, false),
            (9_000, 3, false),
        ] {
            let expected = ActiveStep { number, straddles };
            assert_eq!(force.at(sent, delay), expected, "{sent}");
        }
        let never = SwitchHistory::default().at(5, delay);
        assert!(never.number == 0 && !never.straddles);
    }
}
