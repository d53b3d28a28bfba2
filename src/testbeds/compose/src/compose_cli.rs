//! Runs the user's Compose program to get the name and the services of a project.

mod config;

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::path::{Component, Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use self::config::{ComposeConfig, services};
use super::compose;
use longhaul_core::child::bounded_command::{self, StdinSource};
use longhaul_core::limited_reader;
use longhaul_core::remedy;
use longhaul_core::yaml;
use longhaul_network::intended::LookupNode;
use longhaul_testbed::{ErrorKind, TestbedError};

/// Environment variable that overrides `docker compose`; it may include arguments.
const PROGRAM_VARIABLE: &str = "LONGHAUL_COMPOSE";

/// Environment variable from which Compose reads the project name.
pub const PROJECT_VARIABLE: &str = "COMPOSE_PROJECT_NAME";
const FILE_VARIABLE: &str = "COMPOSE_FILE";
const PROFILES_VARIABLE: &str = "COMPOSE_PROFILES";

/// Programs that run compose files, in the order in which they are tried.
const PROGRAMS: [&str; 3] = ["docker compose", "docker-compose", "podman-compose"];

/// The files that Compose looks for, in order of preference.
const DEFAULT_FILES: [&str; 4] = [
    "compose.yaml",
    "compose.yml",
    "docker-compose.yml",
    "docker-compose.yaml",
];
const OVERRIDE_FILES: [&str; 4] = [
    "compose.override.yml",
    "compose.override.yaml",
    "docker-compose.override.yml",
    "docker-compose.override.yaml",
];

const TIMEOUT: Duration = Duration::from_secs(60);

/// The command-line options that identify a Compose project.
#[derive(Debug, Clone, Default)]
pub struct ComposeFiles {
    /// The compose files; empty to let Compose find them.
    pub files: Vec<PathBuf>,
    pub project: Option<String>,
    pub profiles: Vec<String>,
    /// Variables that the files may use, in addition to the environment.
    pub variables: Vec<(&'static str, OsString)>,
}

/// A working Compose program, and the project configuration that it reports.
#[derive(Debug, Clone, Default)]
pub struct ComposeCli {
    program: Vec<String>,
    /// The files to pass; empty if Compose finds the right ones by itself.
    files: Vec<PathBuf>,
    profiles: Vec<String>,
    pub project: String,
    /// The services of all Compose profiles, except those that a label excludes from the testbed.
    pub services: Vec<LookupNode>,
    /// The services that `up` is known to start with a network of their own.
    pub(super) starting: BTreeSet<String>,
    /// The services without a network of their own.
    sidecars: BTreeSet<String>,
    /// The services that `up` starts, and on which no other one depends.
    leaves: BTreeSet<String>,
    variables: Vec<(&'static str, OsString)>,
}

/// The error from a failed Compose invocation.
#[derive(Debug, thiserror::Error)]
enum ComposeError {
    #[error(transparent)]
    Run(#[from] std::io::Error),
    /// Compose has exited with an error. Contains the last line of its standard error.
    #[error("{0}")]
    Failed(String),
    #[error("cannot parse the output of `compose config`: {0}")]
    InvalidConfig(String),
}

impl ComposeFiles {
    /// Returns `true` if the working directory has a file that Compose would find.
    pub fn exist_here() -> bool {
        first_existing(Path::new(""), &DEFAULT_FILES).is_some()
    }

    /// Returns `true` if neither the options nor the environment nor a folder has a compose file.
    pub fn are_absent(&self) -> bool {
        let here = std::env::current_dir().unwrap_or_default();
        self.files.is_empty()
            && variable(FILE_VARIABLE)
                .or(variable(PROGRAM_VARIABLE))
                .is_none()
            && !limited_reader::read(Path::new(".env"))
                .is_ok_and(|text| text.contains(FILE_VARIABLE))
            && here
                .ancestors()
                .all(|folder| first_existing(folder, &DEFAULT_FILES).is_none())
    }

    /// Returns the name of the project. Without a working Compose, derives it by Compose's
    /// documented rules.
    pub fn project_name(&self) -> Result<String, TestbedError> {
        self.check_files()?;
        if let Some(name) = self.project.clone().or_else(|| variable(PROJECT_VARIABLE)) {
            return Ok(name);
        }
        match ComposeCli::find_with(self, |_| Ok(())) {
            Ok(compose) => Ok(compose.project),
            Err(_) => self.name_by_rules(),
        }
    }

    /// Returns the services of all profiles, if a compose program can list them.
    pub(super) fn services(&self) -> Option<Vec<LookupNode>> {
        Some(
            ComposeCli::find_with(self, |_| Ok(()))
                .ok()?
                .possible_nodes(),
        )
    }

    fn check_files(&self) -> Result<(), TestbedError> {
        for file in &self.files {
            std::fs::metadata(file).map_err(|error| in_file(file, remedy::reading(file, error)))?;
        }
        Ok(())
    }

    /// Returns the files to pass to Compose. A single default file is treated like running `docker
    /// compose up` in its folder, so the override file is included.
    fn to_pass(&self) -> Vec<PathBuf> {
        let [file] = self.files.as_slice() else {
            return self.files.clone();
        };
        let folder = file.parent().unwrap_or(Path::new(""));
        if first_existing(folder, &DEFAULT_FILES).as_ref() != Some(file) {
            return self.files.clone();
        }
        let is_here = std::path::absolute(file).is_ok_and(|file| {
            std::env::current_dir().is_ok_and(|here| file.parent() == Some(here.as_path()))
        });
        if is_here && variable(FILE_VARIABLE).is_none() {
            return Vec::new();
        }
        [file.clone()]
            .into_iter()
            .chain(first_existing(folder, &OVERRIDE_FILES))
            .collect()
    }

    fn name_by_rules(&self) -> Result<String, TestbedError> {
        if let Some(name) = self.project.clone().or_else(|| variable(PROJECT_VARIABLE)) {
            return Ok(name);
        }
        let first = self.files.first().cloned();
        let file = first
            .or_else(|| std::env::split_paths(&variable(FILE_VARIABLE)?).next())
            .or_else(|| {
                let here = std::env::current_dir().ok()?;
                here.ancestors()
                    .find_map(|folder| first_existing(folder, &DEFAULT_FILES))
            })
            .ok_or_else(|| {
                "no compose file found in this folder or its parents; specify one with --compose"
                    .to_owned()
            })?;
        let text = limited_reader::read(&file).map_err(|error| in_file(&file, error))?;
        let absolute = std::path::absolute(&file).map_err(|error| in_file(&file, error))?;
        let folder = without_parents(absolute.parent().unwrap_or(Path::new("/")));
        let settings = limited_reader::read(&folder.join(".env")).unwrap_or_default();
        match name_in_env_file(&settings) {
            Some(name) if name.contains('$') => Err(in_file(
                &file,
                "the project's name in .env depends on variables; specify the name with --project",
            )
            .into()),
            Some(name) => Ok(compose::normalize(name)),
            None => {
                let folder = folder.file_name().unwrap_or_default().to_string_lossy();
                Ok(compose::project_name(text.as_bytes(), &folder)
                    .map_err(|why| in_file(&file, why))?)
            }
        }
    }
}

impl ComposeCli {
    /// Returns a project without services, all of whose containers a test starts.
    pub fn without_files(project: String) -> Self {
        Self {
            project,
            ..Self::default()
        }
    }

    pub const fn has_files(&self) -> bool {
        !self.program.is_empty()
    }

    /// Returns the first Compose program that can read the files and reach its engine.
    pub fn find(selection: &ComposeFiles) -> Result<Self, TestbedError> {
        selection.check_files()?;
        Self::find_with(selection, |compose| compose.output(&["ps"]).map(drop))
    }

    fn find_with(
        selection: &ComposeFiles,
        check: impl Fn(&Self) -> Result<(), ComposeError>,
    ) -> Result<Self, TestbedError> {
        let chosen = variable(PROGRAM_VARIABLE);
        let programs = chosen
            .as_deref()
            .map_or(PROGRAMS.to_vec(), |program| vec![program]);
        let mut reasons = Vec::new();
        let mut refusal = None;
        for program in programs {
            let mut compose = Self {
                program: program.split_whitespace().map(str::to_owned).collect(),
                files: selection.to_pass(),
                profiles: selection.profiles.clone(),
                project: selection.project.clone().unwrap_or_default(),
                services: Vec::new(),
                starting: BTreeSet::new(),
                sidecars: BTreeSet::new(),
                leaves: BTreeSet::new(),
                variables: selection.variables.clone(),
            };
            let config = compose.config();
            // A program that prints its version works, so the fault is in the files.
            if refusal.is_none() && (config.is_ok() || compose.output(&["version"]).is_ok()) {
                refusal = Some(
                    config
                        .as_ref()
                        .err()
                        .map(|why| format!("`{program}` cannot read the project: {why}")),
                );
            }
            match config.and_then(|config| check(&compose).map(|()| config)) {
                Ok(config) => {
                    tracing::debug!(
                        "using `{}`, the first Compose that reads the project",
                        if chosen.is_some() {
                            PROGRAM_VARIABLE
                        } else {
                            program
                        }
                    );
                    compose.starting = config
                        .services
                        .iter()
                        .filter(|(_, service)| service.starts_as_node(&selection.profiles))
                        .map(|(name, _)| name.clone())
                        .collect();
                    compose.sidecars = config
                        .services
                        .iter()
                        .filter(|(_, service)| service.is_sidecar())
                        .map(|(name, _)| name.clone())
                        .collect();
                    compose.leaves.clone_from(&compose.starting);
                    compose
                        .leaves
                        .retain(|name| !config.services.values().any(|other| other.needs(name)));
                    compose.services = services(config.services);
                    compose.project = config.name.map_or_else(|| selection.name_by_rules(), Ok)?;
                    if let Some(project) = &selection.project {
                        compose.project.clone_from(project);
                    }
                    return Ok(compose);
                }
                Err(why) => reasons.push(format!("{program}: {why}")),
            }
        }
        let message = refusal.flatten().unwrap_or_else(|| {
            format!(
                "no working compose program was found; set {PROGRAM_VARIABLE} to the one to \
                 use\n  {}",
                reasons.join("\n  ")
            )
        });
        Err(TestbedError::new(ErrorKind::Tool, message))
    }

    /// Returns the services that can become nodes. A rule for another one would have no effect.
    pub fn possible_nodes(&self) -> Vec<LookupNode> {
        let mut services = self.services.clone();
        services.retain(|service| !self.sidecars.contains(service.name.as_str()));
        services
    }

    /// Returns the services that must not start with the project, because `test` runs them.
    pub fn run_by(&self, test: &[OsString]) -> BTreeSet<String> {
        super::test_service::run_by(test, &self.leaves)
    }

    fn config(&self) -> Result<ComposeConfig, ComposeError> {
        // Early versions of Compose do not support profiles.
        let text = self
            .output(&["--profile", "*", "config"])
            .or_else(|_| self.output(&["config"]))?;
        yaml::parse(&text).map_err(|error| ComposeError::InvalidConfig(error.words))
    }

    fn output(&self, arguments: &[&str]) -> Result<Vec<u8>, ComposeError> {
        let output =
            bounded_command::output(&mut self.command(arguments), StdinSource::Null, TIMEOUT)?;
        if output.status.success() {
            return Ok(output.stdout);
        }
        let errors = String::from_utf8_lossy(&output.stderr);
        let last = errors.lines().map(str::trim).rfind(|line| !line.is_empty());
        Err(ComposeError::Failed(
            last.unwrap_or("the command failed without an error message")
                .to_owned(),
        ))
    }

    /// Builds a Compose command for this project.
    pub fn command(&self, arguments: &[&str]) -> Command {
        let argv = self.words(arguments);
        let mut command = Command::new(&argv[0]);
        command
            .args(&argv[1..])
            .envs(self.variables.iter().cloned());
        command
    }

    /// Returns the program and arguments of a Compose command for this project.
    pub fn words(&self, arguments: &[&str]) -> Vec<OsString> {
        let mut argv: Vec<OsString> = self.program.iter().map(OsString::from).collect();
        for file in &self.files {
            argv.extend(["-f".into(), file.into()]);
        }
        if !self.project.is_empty() {
            argv.extend(["-p".into(), self.project.clone().into()]);
        }
        for profile in &self.profiles {
            argv.extend(["--profile".into(), profile.into()]);
        }
        argv.extend(arguments.iter().map(OsString::from));
        argv
    }

    /// Returns the name of the program, for messages.
    pub fn program(&self) -> String {
        self.program.join(" ")
    }

    /// Returns the environment variables that make a plain Compose command use this project.
    pub fn environment(&self) -> Vec<(&'static str, OsString)> {
        let mut variables = vec![(PROJECT_VARIABLE, self.project.clone().into())];
        let files = self
            .files
            .iter()
            .filter_map(|file| std::path::absolute(file).ok());
        let files = std::env::join_paths(files)
            .ok()
            .filter(|files| !files.is_empty());
        variables.extend(files.map(|files| (FILE_VARIABLE, files)));
        if !self.profiles.is_empty() {
            variables.push((PROFILES_VARIABLE, self.profiles.join(",").into()));
        }
        variables
    }
}

fn in_file(file: &Path, error: impl std::fmt::Display) -> String {
    format!("{}: {error}", file.display())
}

fn variable(name: &str) -> Option<String> {
    std::env::var(name)
        .ok()
        .filter(|value| !value.trim().is_empty())
}

fn first_existing(folder: &Path, names: &[&str]) -> Option<PathBuf> {
    names
        .iter()
        .map(|name| folder.join(name))
        .find(|file| file.exists())
}

/// Resolves `..` lexically, as Compose does.
fn without_parents(folder: &Path) -> PathBuf {
    let mut resolved = PathBuf::new();
    for part in folder.components() {
        if part == Component::ParentDir {
            resolved.pop();
        } else {
            resolved.push(part);
        }
    }
    resolved
}

fn name_in_env_file(text: &str) -> Option<&str> {
    text.lines()
        .filter_map(|line| {
            let line = line.trim();
            let rest = line.strip_prefix("export ").unwrap_or(line).trim_start();
            let value = rest
                .strip_prefix(PROJECT_VARIABLE)?
                .trim_start()
                .strip_prefix(['=', ':'])?;
            Some(value.split(" #").next()?.trim().trim_matches(['"', '\'']))
        })
        .next_back()
        .filter(|name| !name.is_empty())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn passed(files: &[&PathBuf]) -> Vec<PathBuf> {
        ComposeFiles {
            files: files.iter().copied().cloned().collect(),
            ..ComposeFiles::default()
        }
        .to_pass()
    }

    #[test]
    fn env_file_sets_project_name() {
        for line in [
            "COMPOSE_PROJECT_NAME=shop",
            "export COMPOSE_PROJECT_NAME=\"shop\"",
            "COMPOSE_PROJECT_NAME: shop",
            "COMPOSE_PROJECT_NAME=old\nCOMPOSE_PROJECT_NAME=shop # ours",
        ] {
            assert_eq!(name_in_env_file(line), Some("shop"), "{line}");
        }
        assert_eq!(
            name_in_env_file("# COMPOSE_PROJECT_NAME=shop\nCOMPOSE_PROJECT_NAMES=x"),
            None
        );
    }

    #[test]
    fn parses_labels_as_map_or_list() {
        let text = "services:\n  a: {labels: {longhaul.region: eu}}\n  b: {labels: [longhaul.region=us]}\n  \
                    c: {labels: {longhaul.region: none}}\n  d: {image: x}\n";
        let config: ComposeConfig = yaml::parse(text.as_bytes()).unwrap();
        let regions: Vec<_> = services(config.services)
            .into_iter()
            .map(|node| node.region)
            .collect();
        assert_eq!(
            regions,
            [Some("eu".to_owned()), Some("us".to_owned()), None]
        );
    }

    #[test]
    fn override_file_is_used_only_with_default_file() {
        let folder = tempfile::tempdir().unwrap();
        let [base, over, other] =
            ["compose.yaml", "compose.override.yaml", "ci.yaml"].map(|name| {
                let file = folder.path().join(name);
                std::fs::write(&file, "").unwrap();
                file
            });
        assert_eq!(passed(&[&base]), [base.clone(), over]);
        assert_eq!(passed(&[&other]), std::slice::from_ref(&other));
        assert_eq!(passed(&[&base, &other]), [base, other]);
    }
}
