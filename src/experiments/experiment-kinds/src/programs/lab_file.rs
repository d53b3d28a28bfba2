//! [`LabPrograms`]: programs that a lab file starts.
//!
//! They are written as in a plan and last as long as the lab.

use std::path::{Path, PathBuf};

use anyhow::Context;
use serde::Deserialize;

use super::node_command::ReadyCondition;
use super::plan_schema::LabProgramsDocument;
use super::referenced_files::dependencies;
use super::{ProgramsScenario, build};
use longhaul_core::log::OrLog;
use longhaul_core::message::Message;
use longhaul_core::topology::NodeName;
use longhaul_core::units::Delay;
use longhaul_core::yaml::Located;
use longhaul_experiment::lab::on_running_lab;
use longhaul_experiment::plan::{PlanError, Topology, parse_all};
use longhaul_experiment::run::{DirectoryError, InputDigests};
use longhaul_matrix::DelayMatrix;
use longhaul_netns::Lab;
use longhaul_netns::program_control::ControlSocket;
use longhaul_network::intended::Regions;
use longhaul_testbed::network_namespace::NodeNamespaces;
use longhaul_testbed::user_account::UserAccount;

/// Working folder of the programs, inside the log folder.
const WORK: &str = "work";

/// The section `programs:` of a lab file.
#[derive(Debug)]
pub struct LabPrograms {
    programs: ProgramsScenario,
    nodes: Topology,
    /// Folder of the lab file, against which commands resolve files.
    folder: PathBuf,
}

#[derive(Deserialize)]
struct LabFile {
    programs: Option<Located<LabProgramsDocument>>,
}

impl LabPrograms {
    /// Parses the programs of a lab file for these nodes and regions. Returns `None` if it has
    /// none.
    pub fn parse(
        file: &Path,
        text: &str,
        nodes: &[NodeName],
        regions: &Regions,
    ) -> Result<Option<Self>, PlanError> {
        let in_file = |error: PlanError| error.in_file(file);
        let document: LabFile = parse_all(text.as_bytes()).map_err(in_file)?;
        let Some(section) = document.programs else {
            return Ok(None);
        };
        let delays = vec![Delay::ZERO; nodes.len() * nodes.len()];
        let nodes = Topology {
            refusal: None,
            name: "the lab".to_owned(),
            matrix: DelayMatrix::new(nodes.to_vec(), delays)
                .map_err(|error| in_file((section.spot, error.into()).into()))?,
            impaired: None,
            regions: regions.clone(),
        };
        let programs = build::in_lab(&section, &nodes).map_err(in_file)?;
        let folder = file.parent().unwrap_or(Path::new("")).to_path_buf();
        Ok(Some(Self {
            programs,
            nodes,
            folder,
        }))
    }

    /// Returns a line for each command that seems to lack `shell: true`.
    pub fn warnings(&self) -> impl Iterator<Item = Message> {
        self.programs.shell_warnings().map(Message::warning)
    }

    /// Returns a note that names the programs for which the lab does not wait, if there are any.
    pub(super) fn readiness_note(&self) -> Option<Message> {
        let unchecked = self
            .programs
            .start
            .iter()
            .filter(|program| program.readiness.is_none());
        let names: Vec<&str> = unchecked.map(|program| &*program.name).collect();
        (!names.is_empty()).then(|| {
            Message::note(format!(
                "programs without `ready` were started, but may have failed since: {}; \
             `longhaul status` reports that",
                names.join(", ")
            ))
        })
    }

    /// Makes the programs run in the folder of the lab file instead of on copies of their files.
    /// Returns the names of those that cannot, because their `user` may not enter that folder.
    pub fn use_checkout(&mut self) -> anyhow::Result<Vec<String>> {
        let folder = Path::new(".")
            .join(&self.folder)
            .canonicalize()
            .context("cannot find the folder of the lab file")?;
        let ProgramsScenario {
            prepare,
            start,
            files,
            ..
        } = &mut self.programs;
        if let Some(missing) = files.iter().find(|file| !folder.join(file).exists()) {
            anyhow::bail!(
                "{} is listed under `files`, but does not exist in {}",
                missing.display(),
                folder.display()
            );
        }
        let mut commands: Vec<_> = prepare.iter_mut().map(|step| &mut step.command).collect();
        for service in start {
            commands.push(&mut service.command);
            if let Some(ReadyCondition::Run(command)) =
                service.readiness.as_mut().map(|ready| &mut ready.condition)
            {
                commands.push(command);
            }
        }
        let mut excluded = Vec::new();
        for command in commands {
            // In the lab of an ordinary user, every account is that user.
            let account = command
                .user
                .as_ref()
                .and_then(|name| UserAccount::find(name).or_log("the program will not start"));
            if command.cwd.is_some() || account.is_none_or(|account| account.may_enter(&folder)) {
                command.checkout = Some(folder.clone());
            } else {
                excluded.push(command.name.clone());
            }
        }
        files.retain(|file| !excluded.is_empty() && folder.join(file).is_file());
        Ok(excluded)
    }

    /// Copies the files that the commands name into the log folder `run`.
    pub fn copy_files(&self, run: &Path) -> Result<(), DirectoryError> {
        let inputs = InputDigests::find(&self.folder, dependencies(&self.programs, &[]))?;
        inputs.copy(&self.folder, run)
    }

    /// Like [`copy_files`](Self::copy_files), for a folder that is not kept and needs no digests.
    pub fn copy_files_unrecorded(&self, run: &Path) -> Result<(), DirectoryError> {
        InputDigests::copy_unrecorded(&self.folder, &dependencies(&self.programs, &[]), run)
    }

    /// Starts the programs in the caller's lab and serves `socket`. Without one, blocks until the
    /// last has exited.
    ///
    /// Logs go to `run`, and the program list to `lab_folder`. `on_ready` is called once all are
    /// ready.
    pub fn run(
        &self,
        lab: Lab,
        nodes: Vec<NodeNamespaces>,
        run: &Path,
        lab_folder: &Path,
        socket: Option<&ControlSocket>,
        on_ready: &mut dyn FnMut(),
    ) -> anyhow::Result<()> {
        let work = run.join(WORK);
        std::fs::create_dir_all(&work).with_context(|| format!("create {}", work.display()))?;
        on_running_lab(lab, nodes, &self.nodes, (work, run), |trial| {
            let names = self.nodes.matrix.names();
            self.programs
                .run_with_lab(trial, names, lab_folder, socket, on_ready)
        })
    }
}
