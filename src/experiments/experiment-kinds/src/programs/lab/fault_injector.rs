//! [`FaultInjector`]: applies the events and faults of a trial, and records the faults.

mod effects;

use std::collections::{BTreeMap, BTreeSet};

use anyhow::ensure;

use super::TrialProcesses;
use super::data_location::{self, FileStates};
use super::fault_targets::RoleLookup;
use crate::programs::active_faults::{ActiveFault, ActiveFaults, ProgramInstance};
use crate::programs::events::{
    ActionKind, ExpectedProgramState, ProgramEvent, TimelineEvent, fault_kinds,
};
use crate::programs::fault::{Fault, FaultEffect, FaultKind};
use crate::programs::history::FaultPeriod;
use longhaul_core::topology::NodeIndex;
use longhaul_core::units::{Moment, Span};
use longhaul_experiment::lab::fault_tables::FaultRow;
use longhaul_experiment::lab::lab_trial::LabTrial;
use longhaul_testbed::evidence::PathMeter;
use longhaul_uml::{DiskImage, GuestDisk, skewed_clocks};

/// Interval at which the commands of roles are polled.
const ROLE_TICK: Span = Span::from_millis(2);
const LEFT_OUT: &str =
    "A fault was skipped: no node had the target role in time, or the target program had exited.";
const UNUSED_DISK: &str = "A node lost power, but wrote nothing to {scratch} during the load. A power \
    loss does not affect files outside that folder.";

/// A fault that waits for the nodes of its roles.
pub(super) struct PendingFault<'a> {
    at: Moment,
    number: Option<usize>,
    fault: Fault,
    lookup: RoleLookup<'a>,
}

/// The faults of one trial.
///
/// Faults may overlap, so ending one does not simply undo it. Each change updates `active`, from
/// which `enforce` derives the partitions, clocks or program states that all remaining faults
/// require.
#[derive(Default)]
pub(super) struct FaultInjector {
    /// The index of the trial's topology.
    topology: usize,
    active: ActiveFaults,
    /// The states that the programs are in.
    states: BTreeMap<ProgramInstance, ExpectedProgramState>,
    disks: BTreeMap<NodeIndex, GuestDisk>,
    /// The files on each disk at the start of the load, until they are seen to change.
    unchanged_disks: BTreeMap<NodeIndex, FileStates>,
    /// The files on each disk when all of it was last durable.
    durable_files: BTreeMap<NodeIndex, FileStates>,
    /// The files that had changed outside the trial's folders at the start of the load.
    system_files: FileStates,
    meter: Option<PathMeter>,
    /// The programs that each fault in `rows` has affected.
    credited: BTreeSet<(usize, ProgramInstance)>,
    /// The nodes that have lost power at any time in the trial.
    without_power: BTreeSet<NodeIndex>,
    /// One row per fault and node, sorted by fault. `until_s` is NaN while the fault is in force.
    rows: Vec<FaultRow>,
    /// The number in `rows` of each fault in force, and of each lasting kill or stop.
    open_faults: BTreeMap<usize, usize>,
    open_actions: BTreeMap<ProgramInstance, usize>,
    /// The numbered faults that have begun, with nodes in place of roles.
    pub(super) resolved: BTreeMap<usize, Fault>,
    pub(super) caveats: Vec<String>,
}

impl FaultInjector {
    pub(super) fn new(topology: usize) -> Self {
        Self {
            topology,
            ..Self::default()
        }
    }

    /// Provides the counters, disks and clocks that `events` need. No program may have started.
    pub(super) fn prepare(
        &mut self,
        processes: &mut TrialProcesses,
        lab: &LabTrial,
        events: &[(Moment, TimelineEvent)],
    ) -> anyhow::Result<()> {
        // The kernel of virtual time has no nftables.
        if !longhaul_uml::is_inside()
            && fault_kinds(events).any(|kind| kind == FaultKind::Partition)
        {
            self.meter = lab.count_packets()?;
        }
        if fault_kinds(events).any(|kind| kind == FaultKind::Skew) {
            let limit = skewed_clocks::COUNT;
            ensure!(
                processes.environment.names.len() <= limit,
                "`skew` supports at most {limit} nodes"
            );
            skewed_clocks::set(&[0])?;
            processes.has_clocks = true;
        }
        if fault_kinds(events).any(|kind| kind == FaultKind::PowerLoss) {
            let empty = DiskImage::format()?;
            for node in processes.nodes_with(&FaultEffect::PowerLoss) {
                let disk = GuestDisk::mount(&empty, &processes.environment.scratch(node))?;
                self.disks.insert(node, disk);
            }
        }
        Ok(())
    }

    /// Makes all that the programs have written so far durable.
    pub(super) fn sync_disks(&mut self, processes: &TrialProcesses) -> anyhow::Result<()> {
        self.unchanged_disks = self
            .disks
            .keys()
            .map(|node| {
                (
                    *node,
                    data_location::list(&processes.environment.scratch(*node)),
                )
            })
            .collect();
        self.durable_files.clone_from(&self.unchanged_disks);
        if !self.disks.is_empty() {
            self.system_files = data_location::system_files();
        }
        Ok(self.disks.values().try_for_each(GuestDisk::sync)?)
    }

    /// Waits until a plan time, and meanwhile begins the faults whose nodes become known.
    pub(super) fn advance(
        &mut self,
        processes: &mut TrialProcesses,
        lab: &mut LabTrial,
        until: Moment,
    ) -> anyhow::Result<()> {
        while !processes.pending.is_empty() && lab.now() < until {
            processes.advance(lab, until.min(lab.now() + ROLE_TICK))?;
            self.begin_pending(processes, lab)?;
        }
        processes.advance(lab, until)
    }

    /// Applies the event that is planned for `at`.
    pub(super) fn apply(
        &mut self,
        processes: &mut TrialProcesses,
        lab: &mut LabTrial,
        (at, change): &(Moment, TimelineEvent),
    ) -> anyhow::Result<()> {
        let now = lab.now();
        let mut words = change.describe(processes.plan);
        // A command may hold a secret.
        if !matches!(change, TimelineEvent::Run(..)) {
            tracing::debug!("event: {words}");
        }
        match change {
            TimelineEvent::Run(..) => processes.apply(lab, change)?,
            TimelineEvent::Link(link) => {
                lab.set_link(link)?;
                if !link.is_end() {
                    let senders = link.senders(self.topology);
                    let fault = self.record(processes, None, &words, &senders, now);
                    self.close(fault, now);
                }
            }
            TimelineEvent::Do(action) if action.kind == ActionKind::Restart => {
                for kind in [ActionKind::Kill, ActionKind::Start] {
                    self.act(
                        processes,
                        lab,
                        &ProgramEvent {
                            kind,
                            ..action.clone()
                        },
                    )?;
                }
            }
            TimelineEvent::Do(action) => self.act(processes, lab, action)?,
            TimelineEvent::Begin(number, fault) => {
                let lookup = RoleLookup::start(processes, lab, fault)?;
                processes.pending.push(PendingFault {
                    at: *at,
                    number: *number,
                    fault: fault.clone(),
                    lookup,
                });
                return self.begin_pending(processes, lab);
            }
            TimelineEvent::End(number, fault) => {
                if fault.kind() == FaultKind::Partition {
                    self.credit_packets(processes.environment);
                }
                self.abandon(processes, lab, Some(*number));
                let Some(active_fault) = self.active.faults.remove(number) else {
                    return Ok(());
                };
                self.enforce(processes, lab, &active_fault.effect)?;
                if let Some(fault) = self.open_faults.remove(number) {
                    self.close(fault, now);
                }
                words = TimelineEvent::End(*number, processes.named(&active_fault))
                    .describe(processes.plan);
            }
        }
        lab.note(words, *at, now);
        Ok(())
    }

    /// Leaves out the faults that still wait for their nodes: the one with this number, or all.
    pub(super) fn abandon(
        &mut self,
        processes: &mut TrialProcesses,
        lab: &mut LabTrial,
        number: Option<usize>,
    ) {
        for pending in std::mem::take(&mut processes.pending) {
            if number.is_none() || number == pending.number {
                self.leave_out(processes, lab, &pending);
            } else {
                processes.pending.push(pending);
            }
        }
    }

    fn leave_out(
        &mut self,
        processes: &TrialProcesses,
        lab: &mut LabTrial,
        pending: &PendingFault,
    ) {
        let words = pending
            .fault
            .describe(&processes.plan.start, &processes.plan.roles);
        lab.note(format!("skipped: {words}"), pending.at, lab.now());
        self.add_caveat(LEFT_OUT);
    }

    fn begin_pending(
        &mut self,
        processes: &mut TrialProcesses,
        lab: &mut LabTrial,
    ) -> anyhow::Result<()> {
        for mut pending in std::mem::take(&mut processes.pending) {
            if !pending.lookup.poll(processes, lab)? {
                processes.pending.push(pending);
            } else if let Some(hold) = pending.lookup.hold(processes, &pending.fault) {
                self.begin(processes, lab, &pending, &hold)?;
            } else {
                self.leave_out(processes, lab, &pending);
            }
        }
        Ok(())
    }

    fn act(
        &mut self,
        processes: &mut TrialProcesses,
        lab: &LabTrial,
        action: &ProgramEvent,
    ) -> anyhow::Result<()> {
        let now = lab.now();
        let nodes = action.nodes(&processes.plan.start, processes.environment.node_names());
        let (_, wanted) = action.kind.states();
        let instances = nodes.iter().map(|node| (action.program, *node));
        for instance in instances.clone() {
            if processes.ended.contains(&instance) {
                // This reports that the event has no effect.
                processes.apply(lab, &TimelineEvent::Do(action.clone()))?;
            }
            self.active.base.insert(instance, wanted);
            if let Some(fault) = self.open_actions.remove(&instance) {
                self.close_on(fault, Some(&processes.environment.names[instance.1]), now);
            }
        }
        let kind = match wanted {
            ExpectedProgramState::Running => None,
            ExpectedProgramState::Stopped => Some(FaultKind::Pause),
            ExpectedProgramState::Killed => Some(FaultKind::Kill),
        };
        if let Some(kind) = kind {
            let words = TimelineEvent::Do(action.clone()).describe(processes.plan);
            let fault = self.record(processes, Some(kind), &words, &nodes, now);
            for instance in instances.clone() {
                if self.states.get(&instance).copied().unwrap_or_default() < wanted {
                    self.credit_program(processes, fault, instance);
                }
            }
            self.open_actions
                .extend(instances.map(|instance| (instance, fault)));
        }
        self.credit_programs(processes);
        self.settle(processes, lab)
    }

    fn begin(
        &mut self,
        processes: &mut TrialProcesses,
        lab: &mut LabTrial,
        pending: &PendingFault,
        active_fault: &ActiveFault,
    ) -> anyhow::Result<()> {
        let now = lab.now();
        let fault = processes.named(active_fault);
        let words = fault.describe(&processes.plan.start, &processes.plan.roles);
        if fault.kind() == FaultKind::Partition {
            self.credit_packets(processes.environment);
        }
        let recorded = self.record(
            processes,
            Some(fault.kind()),
            &words,
            &active_fault.victims,
            now,
        );
        if let Some(number) = pending.number {
            self.resolved.insert(number, fault);
        }
        // Nothing ends a fault without a number, so it takes one that no event has.
        let key = pending.number.unwrap_or(usize::MAX - recorded);
        self.open_faults.insert(key, recorded);
        self.active.faults.insert(key, active_fault.clone());
        if active_fault.effect == FaultEffect::PowerLoss {
            self.without_power.extend(&active_fault.victims);
            self.locate_data(processes);
        }
        self.enforce(processes, lab, &active_fault.effect)?;
        if active_fault.effect == FaultEffect::PowerLoss {
            self.cut_power(processes.environment, recorded, &active_fault.victims)?;
        }
        lab.note(words, pending.at, now);
        Ok(())
    }

    fn locate_data(&mut self, processes: &TrialProcesses) {
        self.unchanged_disks.retain(|node, files| {
            *files == data_location::list(&processes.environment.scratch(*node))
        });
        if let Some(file) = self.without_power.iter().find_map(|node| {
            data_location::file_elsewhere(processes.environment, *node, &self.system_files)
        }) {
            self.add_caveat(&format!("A power loss affects only {{scratch}}, but programs also wrote elsewhere, such as to `{file}`."));
        }
    }

    /// Adds a caveat if a power loss cannot have reached any data.
    pub(super) fn check_disks(&mut self, processes: &TrialProcesses) {
        self.locate_data(processes);
        if self
            .without_power
            .iter()
            .any(|node| self.unchanged_disks.contains_key(node))
        {
            self.add_caveat(UNUSED_DISK);
        }
    }

    /// Returns the nodes that are still down or cut off.
    pub(super) fn disabled_nodes(&self, processes: &TrialProcesses) -> BTreeSet<NodeIndex> {
        self.lasting()
            .filter_map(|row| processes.environment.node_called(&row.node))
            .collect()
    }

    fn lasting(&self) -> impl Iterator<Item = &FaultRow> {
        self.rows
            .iter()
            .filter(|row| row.until_s.is_nan() && row.kind != FaultKind::Skew.noun())
    }

    pub(super) fn period(&self) -> FaultPeriod {
        FaultPeriod {
            last_change: self
                .rows
                .iter()
                .map(|row| row.from_s.max(row.until_s))
                .reduce(f64::max),
            is_lasting: self.lasting().next().is_some(),
            final_reads: None,
        }
    }

    pub(super) fn add_caveat(&mut self, caveat: &str) {
        if self.caveats.iter().all(|other| other != caveat) {
            self.caveats.push(caveat.to_owned());
        }
    }

    /// Brings what faults with this effect act on into the state that all faults ask for.
    fn enforce(
        &mut self,
        processes: &mut TrialProcesses,
        lab: &mut LabTrial,
        effect: &FaultEffect,
    ) -> anyhow::Result<()> {
        self.credit_programs(processes);
        match effect {
            FaultEffect::Partition { .. } => lab.set_partitions(self.active.cut_paths()),
            FaultEffect::Skew(_) => {
                let nodes = 0..processes.environment.names.len();
                let skews: Vec<i64> = nodes.map(|node| self.active.skew_ns(node)).collect();
                Ok(skewed_clocks::set(&skews)?)
            }
            FaultEffect::Kill(_) | FaultEffect::Pause(_) | FaultEffect::PowerLoss => {
                self.settle(processes, lab)
            }
        }
    }

    fn settle(&mut self, processes: &mut TrialProcesses, lab: &LabTrial) -> anyhow::Result<()> {
        for (program, service) in processes.plan.start.iter().enumerate() {
            for kind in [
                ActionKind::Kill,
                ActionKind::Start,
                ActionKind::Stop,
                ActionKind::Continue,
            ] {
                let mut on = Vec::new();
                for node in processes.environment.nodes_of(&service.command) {
                    let instance = (program, node);
                    let current = self.states.entry(instance).or_default();
                    let next = current.verb_toward(self.active.state(instance));
                    if next == Some(kind) && !processes.ended.contains(&instance) {
                        (_, *current) = kind.states();
                        on.push(processes.environment.node_names()[node].clone());
                    }
                }
                if !on.is_empty() {
                    let on = Some(on);
                    processes.apply(lab, &TimelineEvent::Do(ProgramEvent { kind, program, on }))?;
                }
            }
        }
        Ok(())
    }

    fn close(&mut self, fault: usize, now: Moment) {
        self.close_on(fault, None, now);
    }

    fn close_on(&mut self, fault: usize, node: Option<&str>, now: Moment) {
        let first = self.rows.partition_point(|row| row.fault < fault);
        for row in self.rows[first..]
            .iter_mut()
            .take_while(|row| row.fault == fault)
        {
            if node.is_none_or(|node| node == row.node) {
                row.until_s = now.as_secs_f64();
            }
        }
    }

    /// Returns the faults so far. Those in force last until `now`.
    pub(super) fn rows(&self, now: Moment) -> Vec<FaultRow> {
        let mut rows = self.rows.clone();
        for row in rows.iter_mut().filter(|row| row.until_s.is_nan()) {
            row.until_s = now.as_secs_f64();
        }
        rows
    }
}
