//! Queries container engines through their command-line tools.

use std::collections::BTreeSet;
use std::io;
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::time::Duration;

use super::engine_error::{self, EngineError};
use super::inspect::{self, Container, ContainerDetails};
use crate::inventory::{ContainerName, Engine};
use longhaul_core::child::bounded_command::{self, StdinSource};
use longhaul_core::sanitize::OneLine;
use longhaul_testbed::parallel;

const TIMEOUT: Duration = Duration::from_secs(20);

/// Engines to query when a container's engine is not specified. `ctr` is left out because it blocks
/// for a long time if containerd is not running.
const DEFAULT_ENGINES: [Engine; 3] = [Engine::Docker, Engine::Podman, Engine::Nerdctl];

/// Maximum number of containers per `inspect` call.
const INSPECT_BATCH: usize = 100;

/// The result of querying an engine for containers.
type EngineQueryResult = Result<Vec<ContainerDetails>, EngineError>;

/// The output of a container engine's command.
struct EngineOutput {
    code: Option<i32>,
    stdout: String,
    stderr: String,
}

/// Returns `true` if the engine may have the container.
fn may_have(engine: Engine, name: &ContainerName) -> bool {
    match name.engine {
        None => DEFAULT_ENGINES.contains(&engine),
        Some(only) => only == engine,
    }
}

/// Finds containers by name, with an error message for each one that is not found.
pub fn find(names: &[ContainerName]) -> Vec<Result<Container, String>> {
    let engines: Vec<(Engine, Vec<_>)> = Engine::ALL
        .into_iter()
        .map(|engine| {
            (
                engine,
                names
                    .iter()
                    .filter(|name| may_have(engine, name))
                    .collect::<Vec<_>>(),
            )
        })
        .filter(|(_, names)| !names.is_empty())
        .collect();
    let results: Vec<(Engine, EngineQueryResult)> =
        parallel::map(engines, |(engine, names)| (engine, inspect(engine, &names)))
            .into_iter()
            .flatten()
            .collect();
    names.iter().map(|name| choose(name, &results)).collect()
}

/// Finds the running containers of an engine that have this label.
pub fn with_label(engine: Engine, label: &str) -> Result<Vec<Container>, String> {
    let found = listed(engine, ContainerFilter::Running, &[label.to_owned()])
        .map_err(|error| error.to_string())?;
    Ok(found.into_iter().map(|details| details.container).collect())
}

/// Selects which containers a listing includes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ContainerFilter {
    Running,
    All,
}

/// Finds the containers of an engine that have one of these labels, each as `NAME` or `NAME=VALUE`.
pub fn listed(
    engine: Engine,
    container_filter: ContainerFilter,
    labels: &[String],
) -> Result<Vec<ContainerDetails>, EngineError> {
    if labels.is_empty() && container_filter == ContainerFilter::Running {
        return running(engine);
    }
    let command: &[&str] = match container_filter {
        ContainerFilter::Running => &["ps"],
        ContainerFilter::All => &["ps", "--all"],
    };
    let lists = parallel::map(labels.iter().collect(), |label| {
        let filter = format!("label={label}");
        succeed(
            engine,
            &[command, &["--quiet", "--no-trunc", "--filter", &filter]].concat(),
        )
    })
    .into_iter()
    .flatten()
    .collect::<Result<Vec<String>, _>>()?;
    inspect_listed(engine, &lists)
}

/// Finds all running containers of an engine.
pub fn running(engine: Engine) -> EngineQueryResult {
    inspect_listed(
        engine,
        &[succeed(engine, &["ps", "--quiet", "--no-trunc"])?],
    )
}

fn inspect_listed(engine: Engine, lists: &[String]) -> EngineQueryResult {
    let ids: BTreeSet<&str> = lists
        .iter()
        .flat_map(|list| list.split_whitespace())
        .collect();
    let mut all = Vec::new();
    for ids in Vec::from_iter(ids).chunks(INSPECT_BATCH) {
        all.extend(containers(engine, ids)?);
    }
    Ok(all)
}

/// Runs a command of an engine and returns its standard output.
pub fn succeed(engine: Engine, arguments: &[&str]) -> Result<String, EngineError> {
    let output = run(engine, arguments)?;
    if output.code == Some(0) {
        Ok(output.stdout)
    } else {
        Err(failure(engine, &output.stderr))
    }
}

/// Returns the last lines of a container's log, or nothing if the engine fails.
pub fn log_tail(engine: Engine, id: &str, lines: usize) -> Vec<String> {
    let output = run(engine, &["logs", "--tail", &lines.to_string(), id]);
    output
        .iter()
        .filter(|output| output.code == Some(0))
        .flat_map(|output| output.stdout.lines().chain(output.stderr.lines()))
        .map(|line| OneLine(line).to_string())
        .collect()
}

/// Returns `true` if Podman has this container, and it has run out of memory.
pub fn is_oom_killed_in_podman(id: &str) -> bool {
    let arguments = [
        "container",
        "inspect",
        "--format",
        "{{.State.OOMKilled}}",
        id,
    ];
    run(Engine::Podman, &arguments).is_ok_and(|output| output.stdout.trim() == "true")
}

fn run(engine: Engine, arguments: &[&str]) -> Result<EngineOutput, EngineError> {
    let mut command = Command::new(engine.program());
    // Use a separate process group, so that only this process handles Ctrl-C.
    command.args(arguments).process_group(0);
    let output =
        bounded_command::output(&mut command, StdinSource::Null, TIMEOUT).map_err(|cause| {
            match cause.kind() {
                io::ErrorKind::NotFound => EngineError::NotInstalled(engine),
                _ => EngineError::Run { engine, cause },
            }
        })?;
    Ok(EngineOutput {
        code: output.status.code(),
        stdout: String::from_utf8_lossy_owned(output.stdout),
        stderr: String::from_utf8_lossy_owned(output.stderr),
    })
}

fn inspect(engine: Engine, names: &[&ContainerName]) -> EngineQueryResult {
    let mut names: Vec<&str> = names.iter().map(|name| name.name.as_str()).collect();
    names.sort_unstable();
    names.dedup();
    containers(engine, &names)
}

fn containers(engine: Engine, names: &[&str]) -> EngineQueryResult {
    let arguments = match engine {
        Engine::Ctr => vec!["tasks", "ls"],
        _ => [&["container", "inspect"], names].concat(),
    };
    let output = run(engine, &arguments)?;
    let found = match engine {
        Engine::Ctr if output.code == Some(0) => inspect::read_tasks(&output.stdout)
            .into_iter()
            .map(|container| ContainerDetails {
                container,
                ..ContainerDetails::default()
            })
            .collect(),
        Engine::Ctr => Vec::new(),
        // Existing containers are listed regardless of the exit code.
        _ => match inspect::read(&output.stdout) {
            Err(cause) if output.code == Some(0) => {
                return Err(EngineError::Unreadable { engine, cause });
            }
            found => found.unwrap_or_default(),
        },
    };
    if engine == Engine::Nerdctl && found.is_empty() && names.len() > 1 {
        // nerdctl reports no containers at all if one of them is missing, so inspect them
        // individually.
        let each: Vec<ContainerDetails> = names
            .iter()
            .flat_map(|name| containers(engine, &[name]).unwrap_or_default())
            .collect();
        if !each.is_empty() {
            return Ok(each);
        }
    }
    let has_real_error = output
        .stderr
        .lines()
        .any(|line| !line.to_lowercase().contains("no such container"));
    if found.is_empty() && output.code != Some(0) && has_real_error {
        return Err(failure(engine, &output.stderr));
    }
    Ok(found)
}

/// Returns the error of a failed command, with the last line of its standard error as the message.
fn failure(engine: Engine, stderr: &str) -> EngineError {
    let mut lines = stderr.lines().rev().map(str::trim);
    let line = lines
        .find(|line| !line.is_empty())
        .unwrap_or("the command failed without an error message");
    EngineError::Failed {
        engine,
        message: OneLine(line).to_string(),
    }
}

/// Picks the container with this name from the engines' answers.
fn choose(
    name: &ContainerName,
    results: &[(Engine, EngineQueryResult)],
) -> Result<Container, String> {
    let mut found: Vec<(Engine, &Container)> = Vec::new();
    let mut reasons = Vec::new();
    for (engine, answer) in results {
        match answer {
            _ if !may_have(*engine, name) => {}
            Err(EngineError::NotInstalled(_)) if name.engine.is_none() => {}
            Err(error) => reasons.push(error),
            Ok(all) => {
                let own = all
                    .iter()
                    .map(|details| &details.container)
                    .find(|container| container.matches_name(&name.name));
                // `docker` may be an alias of Podman, which would report the same container twice.
                let own = own.filter(|own| found.iter().all(|(_, known)| known.id != own.id));
                found.extend(own.map(|own| (*engine, own)));
            }
        }
    }
    match found.as_slice() {
        [(engine, only)] => {
            tracing::debug!(
                "using {}, the only engine that has `{name}`",
                engine.program()
            );
            Ok((*only).clone())
        }
        [] if reasons.is_empty() && results.iter().all(|(_, answer)| answer.is_err()) => {
            Err(format!(
                "there is no container `{name}`; install Docker, Podman or nerdctl, as none is in PATH"
            ))
        }
        [] if reasons.is_empty() => Err(format!(
            "there is no container `{name}`; use a name that `docker ps` or `podman ps` lists"
        )),
        [] => Err(format!(
            "there is no container `{name}` ({}); check the name, and that its engine runs and \
             accepts this user",
            engine_error::join(reasons)
        )),
        [(first, _), (second, _), ..] => {
            let [first, second] = [first, second].map(|engine| engine.program());
            Err(format!(
                "{first} and {second} both have a container `{name}`; specify {first}/{name} or \
                 {second}/{name}"
            ))
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn named(engine: Option<Engine>) -> ContainerName {
        let name = "web".to_owned();
        ContainerName { engine, name }
    }

    fn web(id: &str) -> Vec<ContainerDetails> {
        let container = Container {
            id: id.to_owned(),
            name: "web".to_owned(),
            ..Container::default()
        };
        vec![ContainerDetails {
            container,
            ..ContainerDetails::default()
        }]
    }

    fn down() -> EngineQueryResult {
        Err(failure(Engine::Docker, "starting\nno daemon\n"))
    }

    #[test]
    fn name_resolves_to_one_container() {
        let both =
            "docker and podman both have a container `web`; specify docker/web or podman/web";
        for (docker, podman, expected) in [
            (Ok(web("1")), Ok(vec![]), Ok("1")),
            (down(), Ok(web("2")), Ok("2")),
            // `docker` is an alias of Podman.
            (Ok(web("1")), Ok(web("1")), Ok("1")),
            (Ok(web("1")), Ok(web("2")), Err(both)),
            (
                Ok(vec![]),
                Err(EngineError::NotInstalled(Engine::Podman)),
                Err(
                    "there is no container `web`; use a name that `docker ps` or `podman ps` lists",
                ),
            ),
            (
                down(),
                Ok(vec![]),
                Err(
                    "there is no container `web` (docker: no daemon); check the name, and that its \
                     engine runs and accepts this user",
                ),
            ),
        ] {
            let results = [(Engine::Docker, docker), (Engine::Podman, podman)];
            let chosen = choose(&named(None), &results).map(|container| container.id);
            assert_eq!(chosen, expected.map(str::to_owned).map_err(str::to_owned));
        }
        let results = [
            (Engine::Docker, Ok(web("1"))),
            (Engine::Podman, Ok(web("2"))),
        ];
        let chosen = choose(&named(Some(Engine::Podman)), &results).unwrap();
        assert_eq!(chosen.id, "2");
    }
}
