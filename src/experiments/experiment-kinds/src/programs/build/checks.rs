//! Builds the commands that ask about the system under test: its checks and roles.

use super::super::NodeRoleQuery;
use super::super::history::ConsistencyCheck;
use super::super::node_command::NodeCommand;
use super::super::plan_schema::{CheckDocument, CommandDocument};
use super::commands::{command, refused_fields};
use super::invalid;
use crate::shared_plan_fields::unknown;
use longhaul_core::topology::NodeName;
use longhaul_core::yaml::{Located, YamlLocation};
use longhaul_experiment::plan::{LocatedPlanError, PlanErrorKind, Topology, folder_name};

fn entries(document: &Located<CheckDocument>) -> Vec<&Located<CheckDocument>> {
    match &document.value {
        CheckDocument::List(list) => list.iter().flat_map(entries).collect(),
        _ => vec![document],
    }
}

pub(super) fn commands(
    document: Option<&Located<CheckDocument>>,
) -> impl Iterator<Item = &CommandDocument> {
    let all = document.into_iter().flat_map(entries);
    all.filter_map(|entry| match &entry.value {
        CheckDocument::Command(command) => Some(&**command),
        _ => None,
    })
}

pub(super) fn checks(
    document: Option<&Located<CheckDocument>>,
    topologies: &[Topology],
) -> Result<(Vec<NodeCommand>, Vec<ConsistencyCheck>), LocatedPlanError> {
    let mut checks = Vec::new();
    let mut properties = Vec::new();
    for Located { value, spot } in document.into_iter().flat_map(entries) {
        match value {
            CheckDocument::BuiltIn(name) => properties.push(property(name, *spot)?),
            CheckDocument::Command(document) => {
                refused_fields(document, &["name", "ready", "mayFail", "restart"], "start")?;
                refused_fields(document, &["after"], "prepare")?;
                let name = format!("check-{}", checks.len() + 1);
                checks.push(command(document, *spot, &name, topologies)?);
            }
            CheckDocument::List(_) => {}
        }
    }
    Ok((checks, properties))
}

fn property(name: &str, location: YamlLocation) -> Result<ConsistencyCheck, LocatedPlanError> {
    let mut known = ConsistencyCheck::ALL.into_iter();
    known
        .find(|known| known.to_string() == name)
        .ok_or_else(|| {
            let known = ConsistencyCheck::ALL
                .map(|known| known.to_string())
                .join(", ");
            let hint = format!("; expected {known}, or a command such as {{run: ./check.sh}}");
            unknown(location, "check", name, hint)
        })
}

pub(super) fn roles(
    documents: &[Located<CommandDocument>],
    topologies: &[Topology],
) -> Result<Vec<NodeRoleQuery>, LocatedPlanError> {
    let mut roles: Vec<NodeRoleQuery> = Vec::new();
    for Located { value, spot } in documents {
        refused_fields(value, &["ready", "mayFail", "restart"], "start")?;
        refused_fields(value, &["after"], "prepare")?;
        let Some(at) = &value.name else {
            return Err(invalid(*spot, "a role needs a name, such as leader"));
        };
        let name = folder_name(at)?;
        let nodes = topologies.iter().flat_map(|one| one.matrix.names());
        let taken = roles.iter().map(|role| role.name.as_str());
        if taken
            .chain(nodes.map(NodeName::as_str))
            .any(|other| other == name)
        {
            let what = "nodes and roles";
            return Err((at.spot, PlanErrorKind::Twice { what, name }));
        }
        let command = command(value, *spot, &format!("role-{name}"), topologies)?;
        roles.push(NodeRoleQuery { name, command });
    }
    Ok(roles)
}
