//! [`Provenance`]: everything besides the plan that decides the results of a run.
//!
//! Resuming, merging and repeating a run all compare this one structure. It is read from the files
//! of the run.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use super::description::RunDescription;
use super::directory::RunDirectory;
use super::error::DirectoryError;
use super::network_settings::TrialNetworkSettings;
use super::plan_file_copies::PlanFileCopies;
use super::platform::GuestKernel;
use super::program_files::modules;
use super::program_inputs::InputDigests;
use super::provenance_mismatch::{ProvenanceFactor, ProvenanceMismatch, ProvenanceScope};
use super::trial_record::program_hash;
use crate::lab::TcpRecord;
use crate::plan::{TestbedKind, TrialId};
use crate::trials::Plan;
use longhaul_core::random::fnv1a;
use longhaul_netns::program::Executable;
use longhaul_uml::GuestSettings;

/// The known value of each factor. A factor that no trial has depended on yet is absent.
#[derive(Debug, Clone, Default)]
pub(crate) struct Provenance(BTreeMap<ProvenanceFactor, String>);

/// The scopes of one trial.
pub(crate) struct TrialScopes {
    backend: ProvenanceScope,
    tcp: ProvenanceScope,
}

impl Provenance {
    /// Reads the provenance of the trials that a run has.
    pub(crate) fn read(run: &RunDirectory) -> Result<Self, DirectoryError> {
        let mut inputs = InputDigests::read(run)?.unwrap_or_default();
        let mut guest = GuestKernel::read(run.path())?;
        if !run.has_attempts() {
            inputs.programs.clear();
            guest = None;
        }
        let mut whole = Self::from_machine(&inputs, guest.as_ref());
        let description = run.description()?;
        let mut used = BTreeSet::new();
        for record in run.records()? {
            let id = record.trial_id();
            let mut own =
                Self::from_network(TrialScopes::new(run, &description, id), &run.network(id)?);
            let point = description.points.get(id.point);
            if let Some(strategy) = point.and_then(|point| point.strategies.get(id.strategy))
                && let (Some(command), Some(hash)) = (&strategy.program, record.program)
            {
                own.add_policy(&strategy.name, command, hash);
                used.insert(command);
            }
            whole.join(own).map_err(|found| found.in_run(run.path()))?;
        }
        let folder = PlanFileCopies::folder(run.path());
        let mut files: BTreeSet<PathBuf> = used
            .iter()
            .flat_map(|command| modules(&folder, command))
            .collect();
        // Each script counts for its own strategy, so that one which has only failed can be fixed.
        for strategy in description
            .points
            .iter()
            .flat_map(|point| &point.strategies)
        {
            for word in strategy.program.iter().flatten() {
                files.remove(Path::new(word.trim_start_matches("./")));
            }
        }
        whole.add_modules(&folder, files);
        Ok(whole)
    }

    /// Returns the provenance of new trials, as far as it is known before their network is up.
    pub(super) fn expected(
        plan: &Plan,
        inputs: &InputDigests,
        guest: Option<&GuestKernel>,
    ) -> Self {
        let mut whole = Self::from_machine(inputs, guest);
        let policies: BTreeSet<_> = plan
            .points
            .iter()
            .flat_map(|point| &point.strategies)
            .filter_map(|strategy| Some((&strategy.name, strategy.program.as_ref()?)))
            .collect();
        for (name, command) in policies {
            whole.add_policy(name, command, program_hash(&plan.folder, command));
            whole.add_modules(&plan.folder, modules(&plan.folder, command));
        }
        whole
    }

    pub(super) fn from_machine(inputs: &InputDigests, guest: Option<&GuestKernel>) -> Self {
        let mut factors = BTreeMap::new();
        for (name, digest) in &inputs.files {
            factors.insert(ProvenanceFactor::File(name.clone()), digest.clone());
        }
        for (name, tool) in &inputs.programs {
            factors.insert(ProvenanceFactor::Program(name.clone()), tool.digest.clone());
        }
        if let Some(guest) = guest {
            // The pattern is exhaustive, so that a new setting cannot be left out.
            let GuestSettings {
                memory_mib,
                syscall_cost,
                fsync_cost,
                environment,
            } = guest.defaults();
            factors.insert(ProvenanceFactor::Kernel, guest.kernel_digest.clone());
            for (option, value) in [
                ("--memory", memory_mib.to_string()),
                ("--syscall-cost", syscall_cost.to_string()),
                ("--fsync-cost", fsync_cost.to_string()),
                ("--record", guest.is_recorded.to_string()),
            ] {
                factors.insert(ProvenanceFactor::KernelOption(option), value);
            }
            for (name, value) in environment {
                factors.insert(
                    ProvenanceFactor::Variable(name.clone()),
                    format!("`{value}`"),
                );
            }
        }
        Self(factors)
    }

    pub(crate) fn from_network(scopes: TrialScopes, network: &TrialNetworkSettings) -> Self {
        let mut factors = BTreeMap::new();
        if let Some(backends) = &network.backends {
            factors.insert(
                ProvenanceFactor::Backend(scopes.backend),
                backends.to_string(),
            );
        }
        if let Some(tcp) = network.tcp.as_ref().and_then(TcpRecord::effective) {
            factors.insert(ProvenanceFactor::Tcp(scopes.tcp), tcp.to_string());
        }
        Self(factors)
    }

    fn add_policy(&mut self, strategy: &str, command: &[String], hash: String) {
        let factor = ProvenanceFactor::Policy {
            strategy: strategy.to_owned(),
            command: command.to_vec(),
        };
        self.0.insert(factor, hash);
    }

    fn add_modules(&mut self, folder: &Path, files: BTreeSet<PathBuf>) {
        for file in files {
            if let Ok(bytes) = fs::read(folder.join(&file)) {
                let factor = ProvenanceFactor::File(file.display().to_string());
                self.0
                    .insert(factor, format!("{:016x}", fnv1a(bytes.into_iter())));
            }
        }
    }

    fn get(&self, factor: &ProvenanceFactor) -> Option<&str> {
        match (self.0.get(factor), factor) {
            // The environment of a guest is recorded completely.
            (None, ProvenanceFactor::Variable(_))
                if self.0.contains_key(&ProvenanceFactor::Kernel) =>
            {
                Some("unset")
            }
            (value, _) => value.map(String::as_str),
        }
    }

    /// Returns the name of the backend that trials in these scopes had.
    pub(crate) fn backend(&self, scopes: &TrialScopes) -> Option<&str> {
        self.get(&ProvenanceFactor::Backend(scopes.backend.clone()))
    }

    /// Returns the factors that both know with different values.
    pub(crate) fn differences(&self, other: &Self) -> Vec<ProvenanceMismatch> {
        let variables = self
            .0
            .keys()
            .filter(|factor| matches!(factor, ProvenanceFactor::Variable(_)));
        let factors: BTreeSet<&ProvenanceFactor> = other.0.keys().chain(variables).collect();
        factors
            .into_iter()
            .filter_map(|factor| {
                Some(ProvenanceMismatch {
                    recorded: self.get(factor)?.to_owned(),
                    other: other.get(factor)?.to_owned(),
                    factor: factor.clone(),
                })
            })
            .filter(|found| found.recorded != found.other)
            .collect()
    }

    /// Adds the factors of further trials, unless one differs.
    pub(crate) fn join(&mut self, other: Self) -> Result<(), Box<ProvenanceMismatch>> {
        if let Some(found) = self.differences(&other).into_iter().next() {
            return Err(Box::new(found));
        }
        self.0.extend(other.0);
        Ok(())
    }
}

impl TrialScopes {
    pub(crate) fn new(run: &RunDirectory, description: &RunDescription, id: TrialId) -> Self {
        let digest = run.metadata().digests.get(id.point).cloned();
        let own =
            ProvenanceScope::Topology(digest.unwrap_or_else(|| id.point.to_string()), id.topology);
        let mut scopes = Self {
            backend: own.clone(),
            tcp: own,
        };
        // Each topology may use other hosts, whereas all labs share a machine.
        if TestbedKind::named(&description.testbed).is_some_and(TestbedKind::is_lab)
            && let Some(point) = description.points.get(id.point)
            && let Some(topology) = point.topologies.get(id.topology)
        {
            scopes.tcp =
                ProvenanceScope::requested(&point.setting, &format!("tcp of {}", topology.name));
            // With impairments beyond delay, the automatic choice depends on the topology.
            if topology.beyond.is_none() {
                scopes.backend = ProvenanceScope::requested(&point.setting, "backend");
            }
        }
        scopes
    }
}

impl ProvenanceMismatch {
    /// Returns the error for trials that cannot be added to `run` because of this difference.
    pub(crate) fn in_run(self: Box<Self>, run: &Path) -> DirectoryError {
        let path = run.to_path_buf();
        match self.factor {
            ProvenanceFactor::File(name) | ProvenanceFactor::Program(name) => {
                DirectoryError::OtherInput { run: path, name }
            }
            ProvenanceFactor::Policy { strategy, .. } => {
                DirectoryError::OtherProgram { path, strategy }
            }
            _ => DirectoryError::OtherProvenance {
                path,
                difference: self,
            },
        }
    }
}

impl InputDigests {
    /// Adds a program that a trial of `run` has found on a node, unless it has changed.
    pub fn add_program(
        &mut self,
        run: &Path,
        name: String,
        tool: Executable,
    ) -> Result<(), DirectoryError> {
        let mut found = Self::default();
        found.programs.insert(name.clone(), tool.clone());
        Provenance::from_machine(self, None)
            .join(Provenance::from_machine(&found, None))
            .map_err(|mismatch| mismatch.in_run(run))?;
        self.programs.entry(name).or_insert(tool);
        Ok(())
    }
}
