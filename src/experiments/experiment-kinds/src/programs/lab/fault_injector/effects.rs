//! Enters each fault of a trial with its effect: packets, programs or files.

use super::FaultInjector;
use crate::programs::active_faults::ProgramInstance;
use crate::programs::fault::FaultKind;
use crate::programs::lab::environment::TrialEnvironment;
use crate::programs::lab::running_program::RunningProgram;
use crate::programs::lab::{TrialProcesses, data_location};
use longhaul_core::topology::NodeIndex;
use longhaul_core::units::Moment;
use longhaul_experiment::lab::fault_tables::FaultRow;
use longhaul_testbed::evidence::PathMeter;

fn find_row<'a>(rows: &'a mut [FaultRow], fault: usize, node: &str) -> Option<&'a mut FaultRow> {
    rows.iter_mut()
        .rfind(|row| row.fault == fault && row.node == node)
}

impl FaultInjector {
    /// Adds the rows of a fault that begins, and returns their number. A link event has no `kind`.
    pub(super) fn record(
        &mut self,
        processes: &TrialProcesses,
        kind: Option<FaultKind>,
        what: &str,
        nodes: &[NodeIndex],
        now: Moment,
    ) -> usize {
        let fault = self.rows.last().map_or(0, |row| row.fault) + 1;
        let (packets, programs, files) = match kind {
            None => (None, None, None),
            Some(FaultKind::Partition) => (Some(0), None, None),
            Some(FaultKind::Kill | FaultKind::Pause | FaultKind::Skew) => (None, Some(0), None),
            Some(FaultKind::PowerLoss) => (None, Some(0), Some(0)),
        };
        self.rows.extend(nodes.iter().map(|node| FaultRow {
            fault,
            kind: kind.map_or("link event", FaultKind::noun).to_owned(),
            node: processes.environment.names[*node].clone(),
            what: what.to_owned(),
            from_s: now.as_secs_f64(),
            until_s: f64::NAN,
            packets,
            programs,
            files,
        }));
        fault
    }

    /// Credits the packets since the last call to the partitions in force.
    pub(in crate::programs::lab) fn credit_packets(&mut self, environment: &TrialEnvironment) {
        let sent = self.meter.as_mut().and_then(PathMeter::take);
        for (number, fault) in &self.active.faults {
            for &node in &fault.victims {
                let dropped = sent.as_ref().map(|sent| {
                    fault
                        .cut_paths(node)
                        .iter()
                        .filter_map(|path| sent.get(path))
                        .sum::<u64>()
                });
                if let Some(row) = find_row(
                    &mut self.rows,
                    self.open_faults[number],
                    &environment.names[node],
                ) {
                    row.packets = row.packets.zip(dropped).map(|(old, new)| old + new);
                }
            }
        }
    }

    /// Credits the programs that the faults in force affect. A hidden fault takes effect if it
    /// outlasts the one that hides it.
    pub(super) fn credit_programs(&mut self, processes: &TrialProcesses) {
        let numbers: Vec<usize> = self.active.faults.keys().copied().collect();
        for (program, service) in processes.plan.start.iter().enumerate() {
            for node in processes.environment.nodes_of(&service.command) {
                for number in &numbers {
                    if self.active.affects(*number, (program, node)) {
                        let fault = self.open_faults[number];
                        self.credit_program(processes, fault, (program, node));
                    }
                }
            }
        }
    }

    pub(super) fn credit_program(
        &mut self,
        processes: &TrialProcesses,
        fault: usize,
        instance: ProgramInstance,
    ) {
        let has_exited = processes.ended.contains(&instance)
            || processes
                .services
                .get(&instance)
                .is_some_and(RunningProgram::awaits_restart);
        if !has_exited
            && self.credited.insert((fault, instance))
            && let Some(row) = find_row(
                &mut self.rows,
                fault,
                &processes.environment.names[instance.1],
            )
        {
            row.programs = row.programs.map(|count| count + 1);
        }
    }

    /// Drops the unsynced data of `nodes`, and credits the files that were at risk.
    pub(super) fn cut_power(
        &mut self,
        environment: &TrialEnvironment,
        fault: usize,
        nodes: &[NodeIndex],
    ) -> anyhow::Result<()> {
        for (node, disk) in self
            .disks
            .iter_mut()
            .filter(|(node, _)| nodes.contains(node))
        {
            let scratch = environment.scratch(*node);
            let durable = self.durable_files.entry(*node).or_default();
            let written = data_location::changed(data_location::list(&scratch), durable).count();
            disk.lose_power()?;
            *durable = data_location::list(&scratch);
            if let Some(row) = find_row(&mut self.rows, fault, &environment.names[*node]) {
                row.files = Some(written as u64);
            }
        }
        Ok(())
    }
}
