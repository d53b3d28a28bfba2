//! Builds a plan's commands: their arguments, nodes, limits and files.

use std::path::{Component, Path, PathBuf};

use super::super::command_template::{split, whole};
use super::super::node_command::{CommandLine, NodeCommand};
use super::super::plan_schema::{CommandDocument, NodeNameList};
use super::{invalid, number};
use crate::node_selection::select_all;
use longhaul_core::sanitize::shown_path;
use longhaul_core::topology::NodeName;
use longhaul_core::yaml::{Located, YamlLocation};
use longhaul_experiment::plan::{LocatedPlanError, PlanErrorKind, Topology};
use longhaul_netns::program::ResourceLimits;
use longhaul_policies::placement::files::parse_amount;

/// Builds a command from its plan entry. `name` is used for its log files.
pub(super) fn command(
    document: &CommandDocument,
    entry: YamlLocation,
    name: &str,
    topologies: &[Topology],
) -> Result<NodeCommand, LocatedPlanError> {
    let Some(run) = &document.run else {
        return Err(invalid(entry, "the command is missing; add `run`"));
    };
    let line = if document.shell {
        CommandLine::Shell(run.value.clone())
    } else {
        CommandLine::Words(split(&run.value).map_err(|error| invalid(run.spot, error.to_string()))?)
    };
    if run.value.trim().is_empty() {
        return Err((run.spot, PlanErrorKind::NoneOf("word")));
    }
    let mut environment = Vec::new();
    for (variable, value) in &document.env.0 {
        let value = whole(&value.value).map_err(|error| invalid(value.spot, error.to_string()))?;
        environment.push((variable.value.clone(), value));
    }
    let memory = document
        .memory
        .as_ref()
        .map(|at| parse_amount("memory", &at.value).map_err(|message| invalid(at.spot, message)));
    Ok(NodeCommand {
        name: name.to_owned(),
        text: run.value.split_whitespace().collect::<Vec<_>>().join(" "),
        line,
        on: resolve_nodes(document.on.as_ref(), topologies)?,
        environment,
        may_fail: document.may_fail.as_ref().is_some_and(|at| at.value),
        user: document.user.as_ref().map(|at| at.value.clone()),
        cwd: document
            .cwd
            .as_ref()
            .map(|at| whole(&at.value).map_err(|error| invalid(at.spot, error.to_string())))
            .transpose()?,
        checkout: None,
        limits: ResourceLimits {
            cores: document
                .cores
                .as_ref()
                .map(|at| number(at, "cores", "from 0.01 to 1024"))
                .transpose()?,
            memory: memory.transpose()?,
        },
    })
}

/// Fails if a command has one of the given fields, which are only valid in another section.
pub(super) fn refused_fields(
    document: &CommandDocument,
    fields: &[&'static str],
    to: &'static str,
) -> Result<(), LocatedPlanError> {
    let locations = [
        ("name", document.name.as_ref().map(|at| at.spot)),
        ("ready", document.ready.as_ref().map(|at| at.spot)),
        ("mayFail", document.may_fail.as_ref().map(|at| at.spot)),
        ("restart", document.restart.as_ref().map(|at| at.spot)),
        ("after", document.after.as_ref().map(|at| at.spot)),
    ];
    for (field, location) in locations {
        if let Some(location) = location.filter(|_| fields.contains(&field)) {
            return Err((location, PlanErrorKind::Belongs { field, to }));
        }
    }
    Ok(())
}

/// Resolves the names of nodes and regions. `None` means all nodes.
pub(super) fn resolve_nodes(
    on: Option<&Located<NodeNameList>>,
    topologies: &[Topology],
) -> Result<Option<Vec<NodeName>>, LocatedPlanError> {
    let Some(on) = on else {
        return Ok(None);
    };
    select_all(distinct_names(on)?, on.spot, topologies).map(Some)
}

/// Returns the names of a list. Fails if it is empty or repeats a name.
pub(super) fn distinct_names(list: &Located<NodeNameList>) -> Result<&[String], LocatedPlanError> {
    let names = &list.value.0;
    if names.is_empty() {
        return Err((list.spot, PlanErrorKind::NoneOf("node")));
    }
    for (index, name) in names.iter().enumerate() {
        if names[..index].contains(name) {
            let name = name.clone();
            let what = "nodes";
            return Err((list.spot, PlanErrorKind::Twice { what, name }));
        }
    }
    Ok(names)
}

/// Collects the paths of all `files:` fields, which must be inside the plan's folder.
pub(super) fn files<'a>(
    commands: impl Iterator<Item = &'a CommandDocument>,
) -> Result<Vec<PathBuf>, LocatedPlanError> {
    let mut files: Vec<PathBuf> = Vec::new();
    let commands: Vec<_> = commands.collect();
    if let Some(cwd) = commands.iter().find_map(|command| command.cwd.as_ref()) {
        return Err(invalid(
            cwd.spot,
            "only lab files have `cwd`, as plans run on copies of their inputs; use `cd` with `shell: true`",
        ));
    }
    for file in commands.iter().flat_map(|command| &command.files) {
        if !is_below(&file.value) {
            let message = format!(
                "{} is outside the plan's folder; copy it there",
                shown_path(&file.value)
            );
            return Err(invalid(file.spot, message));
        }
        files.push(file.value.clone());
    }
    Ok(files)
}

fn is_below(path: &Path) -> bool {
    path.components()
        .all(|part| matches!(part, Component::Normal(_) | Component::CurDir))
}
