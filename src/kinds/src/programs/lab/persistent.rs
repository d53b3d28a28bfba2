//! Runs the programs that a lab file defines. They run for as long as the lab does.

use std::collections::BTreeMap;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::Context;

use super::Stage;
use super::site::Site;
use crate::programs::Programs;
use crate::programs::lab_file::{LIST, LabProgram, LabProgramList};
use longhaul_core::formats::{LAB_PROGRAMS, Named};
use longhaul_core::topology::NodeName;
use longhaul_experiment::lab::trial::LabTrial;
use longhaul_experiment::run::write_atomic;
use longhaul_testbed::lab::MOUNT_POINT;

/// Polling interval for program exits.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

impl Programs {
    /// Starts all programs and returns when the last has exited. Keeps the program list in
    /// `lab_folder` up to date.
    pub(in crate::programs) fn run_with_lab(
        &self,
        mut lab: LabTrial,
        names: &[NodeName],
        lab_folder: &Path,
        on_ready: &mut dyn FnMut(),
    ) -> anyhow::Result<()> {
        let site = Site::new(self, &[], names, &lab)?;
        if let Some(at) = site.mount_point() {
            symlink(at, lab_folder.join(MOUNT_POINT)).context("note the programs' folder")?;
        }
        let mut stage = Stage::new(self, &site);
        stage.start_all(&lab)?;
        lab.start = Instant::now();
        stage.write_list(lab_folder)?;
        on_ready();
        while !stage.services.is_empty() {
            std::thread::sleep(POLL_INTERVAL);
            let before = stage.ends.len();
            stage.note_ends(lab.now())?;
            if stage.ends.len() > before {
                stage.write_list(lab_folder)?;
            }
        }
        Ok(())
    }
}

impl Stage<'_> {
    fn write_list(&self, folder: &Path) -> anyhow::Result<()> {
        let list = Named {
            format: LAB_PROGRAMS,
            document: self.list(),
        };
        write_atomic(&folder.join(LIST), list.to_json().as_bytes()).context("list the programs")
    }

    /// Lists every program, with its exit code if it has exited.
    fn list(&self) -> LabProgramList {
        let ends: BTreeMap<(&str, &str), i32> = self
            .ends
            .iter()
            .map(|end| ((end.program.as_str(), end.node.as_str()), end.code))
            .collect();
        let mut programs = Vec::new();
        for service in &self.plan.start {
            for node in self.site.nodes_of(&service.command) {
                let name = &self.site.names[node];
                programs.push(LabProgram {
                    program: service.name.clone(),
                    node: name.clone(),
                    log: self.site.log(&service.command, node),
                    exit_code: ends.get(&(service.name.as_str(), name.as_str())).copied(),
                });
            }
        }
        LabProgramList { programs }
    }
}
