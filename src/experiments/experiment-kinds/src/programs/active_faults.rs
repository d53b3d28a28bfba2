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

impl ActiveFault {
    /// Returns the state that this fault alone asks for.
    fn state(&self, (program, node): ProgramInstance) -> ExpectedProgramState {
        if !self.victims.contains(&node) {
            return ExpectedProgramState::Running;
        }
        match self.effect {
            FaultEffect::PowerLoss => ExpectedProgramState::Killed,
            FaultEffect::Kill(killed) if killed == program => ExpectedProgramState::Killed,
            FaultEffect::Pause(paused) if paused == program => ExpectedProgramState::Stopped,
            _ => ExpectedProgramState::Running,
        }
    }

    /// Returns the paths that the fault cuts at one of its victims.
    pub(super) fn cut_paths(&self, victim: NodeIndex) -> Vec<(NodeIndex, NodeIndex)> {
        let mut paths = Vec::new();
        if let FaultEffect::Partition { is_one_way, .. } = self.effect {
            for &other in &self.others {
                paths.push((victim, other));
                paths.extend((!is_one_way).then_some((other, victim)));
            }
        }
        paths
    }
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
        self.state_without(None, instance)
    }

    fn state_without(
        &self,
        ignored: Option<usize>,
        instance: ProgramInstance,
    ) -> ExpectedProgramState {
        let base = self.base.get(&instance).copied().unwrap_or_default();
        self.faults
            .iter()
            .filter(|(number, _)| Some(**number) != ignored)
            .map(|(_, fault)| fault.state(instance))
            .fold(base, ExpectedProgramState::max)
    }

    /// Returns `true` if the fault with this number makes a difference to a program now.
    pub(super) fn affects(&self, number: usize, instance: ProgramInstance) -> bool {
        let fault = &self.faults[&number];
        let otherwise = self.state_without(Some(number), instance);
        match fault.effect {
            FaultEffect::Partition { .. } => false,
            FaultEffect::Skew(_) => {
                fault.victims.contains(&instance.1) && otherwise == ExpectedProgramState::Running
            }
            FaultEffect::Kill(_) | FaultEffect::Pause(_) | FaultEffect::PowerLoss => {
                fault.state(instance) > otherwise
            }
        }
    }

    pub(super) fn cut_paths(&self) -> BTreeSet<(NodeIndex, NodeIndex)> {
        let mut paths = BTreeSet::new();
        for fault in self.faults.values() {
            paths.extend(fault.victims.iter().flat_map(|node| fault.cut_paths(*node)));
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
