//! [`ActiveFaults`]: the state in which a trial's events and faults keep its programs, paths and
//! clocks. Performs no I/O.

use std::collections::{BTreeMap, BTreeSet};

use super::events::ExpectedProgramState;
use super::fault::FaultEffect;
use longhaul_core::topology::NodeIndex;

/// A program's index in the `start` section, and one of its nodes.
pub(super) type ProgramInstance = (usize, NodeIndex);

/// A fault in force, with the nodes that its targets stand for.
#[derive(Debug, Clone)]
pub(super) struct ActiveFault {
    pub(super) effect: FaultEffect,
    pub(super) victims: Vec<NodeIndex>,
    /// The other side of a partition.
    pub(super) others: Vec<NodeIndex>,
}

#[derive(Debug, Default)]
pub(super) struct ActiveFaults {
    /// The states that events without an end have led to.
    pub(super) base: BTreeMap<ProgramInstance, ExpectedProgramState>,
    /// The faults in force, by their number.
    pub(super) faults: BTreeMap<usize, ActiveFault>,
}

impl ActiveFaults {
    fn on(&self, node: NodeIndex) -> impl Iterator<Item = &FaultEffect> {
        let holds = self.faults.values();
        holds
            .filter(move |fault| fault.victims.contains(&node))
            .map(|fault| &fault.effect)
    }

    /// Returns the most severe state that anything asks for.
    pub(super) fn state(&self, instance: ProgramInstance) -> ExpectedProgramState {
        let (program, node) = instance;
        let states = self.on(node).map(|effect| match effect {
            FaultEffect::PowerLoss => ExpectedProgramState::Killed,
            FaultEffect::Kill(killed) if *killed == program => ExpectedProgramState::Killed,
            FaultEffect::Pause(paused) if *paused == program => ExpectedProgramState::Stopped,
            _ => ExpectedProgramState::Running,
        });
        let base = self.base.get(&instance).copied().unwrap_or_default();
        states.fold(base, ExpectedProgramState::max)
    }

    pub(super) fn cut_paths(&self) -> BTreeSet<(NodeIndex, NodeIndex)> {
        let mut paths = BTreeSet::new();
        for fault in self.faults.values() {
            let FaultEffect::Partition { is_one_way, .. } = fault.effect else {
                continue;
            };
            for &from in &fault.victims {
                for &to in &fault.others {
                    paths.insert((from, to));
                    paths.extend((!is_one_way).then_some((to, from)));
                }
            }
        }
        paths
    }

    /// Returns the sum of a node's skews, in nanoseconds. It stays after the Unix epoch.
    pub(super) fn skew_ns(&self, node: NodeIndex) -> i64 {
        const LIMIT_NS: i64 = 1 << 60;
        let skews = self.on(node).filter_map(|effect| match effect {
            FaultEffect::Skew(skew) => Some(skew.as_nanos()),
            _ => None,
        });
        skews
            .fold(0, i64::saturating_add)
            .clamp(-LIMIT_NS, LIMIT_NS)
    }
}
