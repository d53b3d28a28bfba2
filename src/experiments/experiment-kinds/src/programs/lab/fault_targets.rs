//! Finds the nodes that a fault hits. Those of roles are asked for while the trial goes on.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use anyhow::bail;

use super::TrialProcesses;
use super::running_program::RunningProgram;
use crate::programs::active_faults::ActiveFault;
use crate::programs::fault::{Fault, FaultEffect, FaultKind, FaultTarget};
use crate::programs::node_command::NodeCommand;
use longhaul_core::sanitize::excerpt;
use longhaul_core::topology::NodeIndex;
use longhaul_experiment::lab::lab_trial::LabTrial;

/// The time in which the command of a role must name a node.
const ROLE_TIMEOUT: Duration = Duration::from_secs(2);

/// The search for the nodes that have the roles of one fault.
pub(super) struct RoleLookup<'a> {
    queries: Vec<RoleQuery<'a>>,
    answers: BTreeMap<usize, NodeIndex>,
    deadline: Instant,
}

/// The command of a role on one node.
struct RoleQuery<'a> {
    role: usize,
    node: NodeIndex,
    /// The length of the output of earlier runs in its log.
    old_output: usize,
    running: RunningProgram<'a>,
}

fn other_side(fault: &Fault) -> Option<&[FaultTarget]> {
    match &fault.effect {
        FaultEffect::Partition { others, .. } => others.as_deref(),
        _ => None,
    }
}

impl<'a> RoleLookup<'a> {
    pub(super) fn start(
        processes: &TrialProcesses<'a>,
        lab: &LabTrial,
        fault: &Fault,
    ) -> anyhow::Result<Self> {
        let mut queries = Vec::new();
        for target in fault
            .victims
            .iter()
            .chain(other_side(fault).unwrap_or_default())
        {
            let &FaultTarget::Role(role) = target else {
                continue;
            };
            let command = &processes.plan.roles[role].command;
            for node in processes.environment.nodes_of(command) {
                queries.push(RoleQuery {
                    role,
                    node,
                    old_output: processes.environment.output(lab, command, node).len(),
                    running: RunningProgram::start(
                        lab,
                        processes.environment,
                        command,
                        node,
                        |_| {},
                    )?,
                });
            }
        }
        Ok(Self {
            queries,
            answers: BTreeMap::new(),
            deadline: Instant::now() + ROLE_TIMEOUT,
        })
    }

    /// Collects the answers. Returns `true` if no more will come.
    pub(super) fn poll(
        &mut self,
        processes: &TrialProcesses,
        lab: &LabTrial,
    ) -> anyhow::Result<bool> {
        for mut question in std::mem::take(&mut self.queries) {
            let command = &processes.plan.roles[question.role].command;
            match question.running.ended()? {
                None => self.queries.push(question),
                Some(0) => {
                    if let Some(node) = question.answer(processes, lab, command)? {
                        self.answers.entry(question.role).or_insert(node);
                    }
                }
                Some(code) => question.running.require_started(code)?,
            }
        }
        self.queries
            .retain(|question| !self.answers.contains_key(&question.role));
        Ok(self.queries.is_empty() || Instant::now() >= self.deadline)
    }

    /// Returns the fault with its nodes, or `None` if it has nothing to act on.
    pub(super) fn hold(&self, processes: &TrialProcesses, fault: &Fault) -> Option<ActiveFault> {
        let mut victims = processes.nodes_with(&fault.effect);
        let mut others = Vec::new();
        if fault.kind() == FaultKind::Partition {
            others = other_side(fault).map_or(victims.clone(), |side| self.nodes(processes, side));
        }
        if !fault.victims.is_empty() {
            let named = self.nodes(processes, &fault.victims);
            victims.retain(|node| named.contains(node));
        }
        // The node of a role leaves the other side.
        let mut targets = fault.victims.iter();
        if other_side(fault).is_none() || targets.any(|one| matches!(one, FaultTarget::Role(_))) {
            others.retain(|node| !victims.contains(node));
        } else {
            victims.retain(|node| !others.contains(node));
        }
        let lacks_side = others.is_empty() && fault.kind() == FaultKind::Partition;
        (!victims.is_empty() && !lacks_side).then(|| ActiveFault {
            effect: fault.effect.clone(),
            victims,
            others,
        })
    }

    fn nodes(&self, processes: &TrialProcesses, targets: &[FaultTarget]) -> Vec<NodeIndex> {
        let names = processes.environment.node_names();
        let nodes = (0..names.len()).filter(|node| {
            targets.iter().any(|target| match target {
                FaultTarget::Node(name) => names[*node] == *name,
                FaultTarget::Role(role) => self.answers.get(role) == Some(node),
            })
        });
        nodes.collect()
    }
}

impl RoleQuery<'_> {
    /// Returns the node that the last line of output names, if there is any output.
    fn answer(
        &self,
        processes: &TrialProcesses,
        lab: &LabTrial,
        command: &NodeCommand,
    ) -> anyhow::Result<Option<NodeIndex>> {
        let output = processes.environment.output(lab, command, self.node);
        let lines = output.get(self.old_output..).unwrap_or_default().lines();
        let Some(answer) = lines.map(str::trim).rfind(|line| !line.is_empty()) else {
            return Ok(None);
        };
        let Some(node) = processes.environment.node_called(answer) else {
            let answer = excerpt(answer);
            bail!(
                "{} printed `{answer}`, which is not the name or address of a node",
                command.name
            );
        };
        Ok(Some(node))
    }
}

impl TrialProcesses<'_> {
    /// Returns the nodes that a fault with this effect can act on.
    pub(super) fn nodes_with(&self, effect: &FaultEffect) -> Vec<NodeIndex> {
        let mut nodes: Vec<NodeIndex> = (0..self.environment.names.len()).collect();
        let programs = match *effect {
            FaultEffect::Partition { .. } => return nodes,
            FaultEffect::Kill(program) | FaultEffect::Pause(program) => program..program + 1,
            FaultEffect::PowerLoss | FaultEffect::Skew(_) => 0..self.plan.start.len(),
        };
        let mut affected = vec![false; nodes.len()];
        for program in programs {
            for node in self.environment.nodes_of(&self.plan.start[program].command) {
                affected[node] |= !self.ended.contains(&(program, node));
            }
        }
        nodes.retain(|node| affected[*node]);
        nodes
    }

    /// Returns a fault in force with the names of its nodes.
    pub(super) fn named(&self, fault: &ActiveFault) -> Fault {
        let [victims, names] = [&fault.victims, &fault.others].map(|nodes| {
            let names = nodes
                .iter()
                .map(|node| self.environment.node_names()[*node].clone());
            names.map(FaultTarget::Node).collect()
        });
        let mut effect = fault.effect.clone();
        if let FaultEffect::Partition { others, .. } = &mut effect {
            *others = Some(names);
        }
        Fault { effect, victims }
    }
}
