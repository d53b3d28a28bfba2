//! The containers of compose projects. Docker Compose and podman-compose label each container with
//! its project and service.

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;

use super::error::ProjectError;
use longhaul_agent_client::engine::engine_cli::{ContainerFilter, listed};
use longhaul_agent_client::engine::engine_error::EngineError;
use longhaul_agent_client::engine::inspect::{Container, ContainerDetails, PROJECT};
use longhaul_agent_client::inventory::{ContainerName, Engine, Host, Inventory, MAX_HOSTS};
use longhaul_core::sanitize::OneLine;
use longhaul_core::topology::NodeName;
use longhaul_core::yaml;
use longhaul_network::intended::LookupNode;
use longhaul_testbed::port::node_matching::{NO_REGION, REGION};
use longhaul_testbed::{ErrorKind, TestbedError, parallel};

pub(super) const SERVICE: &str = "com.docker.compose.service";
const NUMBER: &str = "com.docker.compose.container-number";
/// Label that marks containers created by `compose run`.
const ONE_OFF: &str = "com.docker.compose.oneoff";

/// Alternative name of the region label, as used on Kubernetes pods.
const LONG_REGION: &str = "longhaul.dev/region";

/// Label that assigns a container to a project although Compose did not create it for that project.
pub(super) const GUEST_OF: &str = "longhaul.project";

pub(super) const ENGINES: [Engine; 3] = [Engine::Docker, Engine::Podman, Engine::Nerdctl];

pub(super) type Labels = BTreeMap<String, String>;

/// The part of a compose file that names its project.
#[derive(Deserialize)]
struct ComposeFileHeader {
    name: Option<String>,
}

/// Returns the project name that Compose would choose for a compose file with this text, in a
/// folder with this name.
pub fn project_name(text: &[u8], folder: &str) -> Result<String, String> {
    let document: ComposeFileHeader = yaml::parse(text).map_err(|error| error.words)?;
    match document.name {
        Some(name) if name.contains('$') => Err(format!(
            "the project's `name` depends on variables ({}); specify the name with --project",
            OneLine(name)
        )),
        Some(name) => Ok(normalize(&name)),
        None => Ok(normalize(folder)),
    }
}

/// Normalises the name of a project as Compose does.
pub(super) fn normalize(folder: &str) -> String {
    let name: String = folder
        .to_lowercase()
        .chars()
        .filter(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || "_-".contains(*c))
        .collect();
    name.trim_start_matches(['_', '-']).to_owned()
}

/// Returns `true` if any container of the project is running.
pub fn runs(project: &str) -> Result<bool, TestbedError> {
    Ok(!own(project, ContainerFilter::Running)?.is_empty())
}

/// Returns `true` if any running container of the project is a node.
pub fn has_nodes(project: &str) -> Result<bool, TestbedError> {
    let containers = own(project, ContainerFilter::Running)?;
    Ok(!nodes(project, &containers, &BTreeSet::new())?.is_empty())
}

/// Returns `true` if the project has containers, which may be stopped.
pub fn exists(project: &str) -> bool {
    own(project, ContainerFilter::All).is_ok_and(|found| !found.is_empty())
}

/// Returns the running containers of a project as hosts named after their services. Replicas are
/// numbered.
pub fn inventory(project: &str) -> Result<Inventory, TestbedError> {
    let containers = candidates(project, &ENGINES, ContainerFilter::Running)?;
    let nodes = nodes(project, &containers, &BTreeSet::new())?;
    if nodes.is_empty() {
        return Err(TestbedError::new(
            ErrorKind::NoNodes,
            without_members(project),
        ));
    }
    Ok(inventory_of(project, &nodes)?)
}

pub(super) fn inventory_of(
    project: &str,
    nodes: &[ProjectNode],
) -> Result<Inventory, ProjectError> {
    if nodes.len() > MAX_HOSTS {
        return Err(ProjectError::TooMany {
            project: project.to_owned(),
            count: nodes.len(),
        });
    }
    Ok(Inventory {
        testbed: project.to_owned(),
        ssh_command: None,
        hosts: nodes.iter().map(ProjectNode::host).collect(),
    })
}

/// A service's container that is not running.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoppedContainer {
    pub node: NodeName,
    pub container: String,
    pub exit_code: i32,
}

/// Returns the stopped containers of a project that would be nodes if they were running.
pub fn stopped(project: &str) -> Result<Vec<StoppedContainer>, TestbedError> {
    Ok(stopped_among(
        project,
        &own(project, ContainerFilter::All)?,
    )?)
}

fn stopped_among(
    project: &str,
    containers: &ContainerList,
) -> Result<Vec<StoppedContainer>, ProjectError> {
    Ok(nodes(project, containers, &BTreeSet::new())?
        .into_iter()
        .filter(|node| node.container.pid.is_none() && !is_one_off(&node.container.labels))
        .map(|node| StoppedContainer {
            node: node.node.name,
            container: node.container.name,
            exit_code: node.container.exit_code,
        })
        .collect())
}

pub(super) type ContainerList = Vec<(Engine, ContainerDetails)>;

/// A container that is a node of a project.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ProjectNode {
    pub(super) node: LookupNode,
    pub(super) engine: Engine,
    pub(super) container: Container,
}

impl ProjectNode {
    fn host(&self) -> Host {
        let container = ContainerName {
            engine: Some(self.engine),
            name: self.container.name.clone(),
        };
        Host::for_container(self.node.name.clone(), container, self.node.region.clone())
    }
}

/// Lists the containers that Compose has created for a project.
pub(super) fn own(project: &str, filter: ContainerFilter) -> Result<ContainerList, ProjectError> {
    let (mut found, _) = list(&ENGINES, filter, &[format!("{PROJECT}={project}")])?;
    found.retain(|(_, details)| label(&details.container.labels, PROJECT) == project);
    Ok(found)
}

/// Lists the containers that may be nodes of a project: the project's own, and all that have a
/// region label.
pub(super) fn candidates(
    project: &str,
    engines: &[Engine],
    filter: ContainerFilter,
) -> Result<ContainerList, ProjectError> {
    let labels = [
        format!("{PROJECT}={project}"),
        REGION.to_owned(),
        LONG_REGION.to_owned(),
    ];
    Ok(list(engines, filter, &labels)?.0)
}

pub(super) fn all_running(engines: &[Engine]) -> Result<ContainerList, ProjectError> {
    Ok(list(engines, ContainerFilter::Running, &[])?.0)
}

/// Lists containers from all engines that respond. Also returns the errors of the installed engines
/// that do not.
fn list(
    engines: &[Engine],
    filter: ContainerFilter,
    labels: &[String],
) -> Result<(ContainerList, Vec<EngineError>), ProjectError> {
    let mut container_list = ContainerList::new();
    let mut reasons = Vec::new();
    let answers = parallel::map(engines.to_vec(), |engine| {
        (engine, listed(engine, filter, labels))
    });
    for (engine, answer) in answers.into_iter().flatten() {
        match answer {
            Ok(mut containers) => {
                // `docker` may be an alias of Podman, which would list the same containers twice.
                let known: BTreeSet<&str> = container_list
                    .iter()
                    .map(|(_, details)| &*details.container.id)
                    .collect();
                containers.retain(|details| !known.contains(&*details.container.id));
                container_list.extend(containers.into_iter().map(|details| (engine, details)));
            }
            Err(why) => reasons.push(why),
        }
    }
    if reasons.len() == engines.len() {
        return Err(ProjectError::NoEngine(reasons));
    }
    reasons.retain(|error| !matches!(error, EngineError::NotInstalled(_)));
    Ok((container_list, reasons))
}

pub(super) fn label<'a>(labels: &'a Labels, name: &str) -> &'a str {
    labels.get(name).map_or("", String::as_str)
}

pub(super) fn region(labels: &Labels) -> Option<&str> {
    [REGION, LONG_REGION]
        .into_iter()
        .map(|name| label(labels, name))
        .find(|value| !value.is_empty())
}

pub(super) fn is_one_off(labels: &Labels) -> bool {
    label(labels, ONE_OFF).eq_ignore_ascii_case("true")
}

/// How a container relates to a project, according to its labels.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ProjectRelation {
    /// Compose created the container for the project, or the container's label names the project.
    Member,
    /// The container has a region but no project. It is a member if it shares a network with a
    /// member.
    Guest,
    /// The container has no labels, belongs to another project, or is left out on purpose.
    Unrelated,
}

/// Returns the project that a container belongs to.
pub(super) fn owner(labels: &Labels) -> Option<&String> {
    labels.get(GUEST_OF).or_else(|| labels.get(PROJECT))
}

pub(super) fn relation(project: &str, labels: &Labels) -> ProjectRelation {
    match (owner(labels), region(labels)) {
        (_, Some(NO_REGION)) => ProjectRelation::Unrelated,
        (Some(owner), _) if owner == project => ProjectRelation::Member,
        (None, Some(_)) => ProjectRelation::Guest,
        _ => ProjectRelation::Unrelated,
    }
}

/// Selects and names the nodes of a project. Containers without a project are
/// included regardless of their networks if their IDs are in `adopted`.
pub(super) fn nodes(
    project: &str,
    containers: &ContainerList,
    adopted: &BTreeSet<String>,
) -> Result<Vec<ProjectNode>, ProjectError> {
    let networks: BTreeSet<&String> = containers
        .iter()
        .filter(|(_, details)| label(&details.container.labels, PROJECT) == project)
        .flat_map(|(_, details)| details.container.networks.keys())
        .collect();
    let mut services: BTreeMap<&str, Vec<(Engine, &Container)>> = BTreeMap::new();
    let mut others = Vec::new();
    for &(engine, ContainerDetails { ref container, .. }) in containers {
        let service = label(&container.labels, SERVICE);
        let is_service = !service.is_empty() && label(&container.labels, PROJECT) == project;
        let shares_network = container
            .networks
            .keys()
            .any(|name| networks.contains(name));
        match relation(project, &container.labels) {
            ProjectRelation::Member if is_service && !is_one_off(&container.labels) => {
                services
                    .entry(service)
                    .or_default()
                    .push((engine, container));
            }
            ProjectRelation::Member => others.push((engine, container)),
            ProjectRelation::Unrelated
                if region(&container.labels).is_none() && adopted.contains(&container.id) =>
            {
                others.push((engine, container));
            }
            ProjectRelation::Guest if shares_network || adopted.contains(&container.id) => {
                others.push((engine, container));
            }
            _ => {}
        }
    }
    let mut named = Vec::new();
    let service_names: BTreeSet<&str> = services.keys().copied().collect();
    for (service, mut replicas) in services {
        replicas.sort_by_key(|(_, container)| (number(container), &container.name));
        let is_alone = replicas.len() == 1;
        for (position, (engine, container)) in (1..).zip(replicas) {
            let name = if is_alone {
                service.to_owned()
            } else {
                format!("{service}-{}", number(container).unwrap_or(position))
            };
            // The second replica of `db` must not take the name of a service `db-2`.
            if !is_alone && service_names.contains(name.as_str()) {
                others.push((engine, container));
            } else {
                named.push((name, engine, container));
            }
        }
    }
    others.sort_by_key(|(_, container)| &container.name);
    for (engine, container) in others {
        let prefix = [format!("{project}-"), format!("{project}_")];
        let short = prefix
            .iter()
            .find_map(|prefix| container.name.strip_prefix(prefix));
        let mut name = short.unwrap_or(&container.name).to_owned();
        if named.iter().any(|(known, ..)| *known == name) {
            name = format!("{name}-{:.6}", container.id);
        }
        named.push((name, engine, container));
    }
    named
        .into_iter()
        .map(|(name, engine, container)| {
            let node = LookupNode {
                name: name.parse().map_err(|cause| ProjectError::Name {
                    container: container.name.clone(),
                    cause,
                })?,
                service: container.labels.get(SERVICE).cloned(),
                region: region(&container.labels).map(str::to_owned),
            };
            Ok(ProjectNode {
                node,
                engine,
                container: container.clone(),
            })
        })
        .collect()
}

/// Returns the number of a replica. With nerdctl it appears only in the container's name.
pub(super) fn number(container: &Container) -> Option<u32> {
    let in_name = container.name.rsplit(['-', '_']).next();
    container
        .labels
        .get(NUMBER)
        .map(String::as_str)
        .or(in_name)?
        .parse()
        .ok()
}

/// Explains why a project has no nodes.
pub(super) fn without_members(project: &str) -> String {
    let (containers, reasons) =
        list(&ENGINES, ContainerFilter::Running, &[PROJECT.to_owned()]).unwrap_or_default();
    let why = explain_absence(project, &containers);
    // The project may be running on an engine that did not respond.
    if reasons.is_empty() {
        why
    } else {
        format!(
            "{why} ({})",
            longhaul_agent_client::engine::engine_error::join(&reasons)
        )
    }
}

fn explain_absence(project: &str, containers: &ContainerList) -> String {
    let projects: BTreeSet<&str> = containers
        .iter()
        .map(|(_, details)| label(&details.container.labels, PROJECT))
        .collect();
    if projects.contains(project) {
        return format!(
            "all running services of compose project `{project}` have the label `{REGION}: \
             {NO_REGION}`; start the other services, or give at least two services a region"
        );
    }
    let others: Vec<String> = projects.iter().map(|name| format!("`{name}`")).collect();
    let remedy = match others.as_slice() {
        [] => "start the project first".to_owned(),
        names => format!(
            "start the project first, or select a running project with --project: {}",
            names.join(", ")
        ),
    };
    format!("no container of compose project `{project}` is running; {remedy}")
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn project_names_follow_compose_rules() {
        for (text, folder, expected) in [
            ("services: {}\n", "My.Shop_1", Ok("myshop_1")),
            ("services: {}\n", "_-shop", Ok("shop")),
            (
                "name: other\nservices:\n  a: &a {image: x}\n  b: *a\n",
                "shop",
                Ok("other"),
            ),
            (
                "name: ${X:-a}\n",
                "shop",
                Err(
                    "the project's `name` depends on variables (${X:-a}); specify the name with --project",
                ),
            ),
        ] {
            let name = project_name(text.as_bytes(), folder);
            assert_eq!(name, expected.map(str::to_owned).map_err(str::to_owned));
        }
    }

    fn container(name: &str, labels: &[(&str, &str)]) -> (Engine, ContainerDetails) {
        let container = Container {
            id: name.to_owned(),
            name: name.to_owned(),
            labels: labels
                .iter()
                .map(|(name, value)| (name.to_string(), value.to_string()))
                .collect(),
            ..Container::default()
        };
        (
            Engine::Podman,
            ContainerDetails {
                container,
                ..ContainerDetails::default()
            },
        )
    }

    fn names(containers: &ContainerList, adopted: &[&str]) -> Vec<String> {
        let adopted = adopted.iter().map(ToString::to_string).collect();
        let nodes = nodes("shop", containers, &adopted).unwrap();
        nodes
            .iter()
            .map(|node| node.node.name.to_string())
            .collect()
    }

    #[test]
    fn labels_set_region_or_exclude_service() {
        let service = |name, label| container(name, &[(PROJECT, "shop"), (SERVICE, name), label]);
        let mut containers = vec![
            service("a", (REGION, "eu")),
            service("b", (LONG_REGION, "us")),
            service("helper", (REGION, NO_REGION)),
        ];
        let nodes = nodes("shop", &containers, &BTreeSet::new()).unwrap();
        let regions: Vec<_> = nodes
            .iter()
            .map(|node| node.node.region.as_deref())
            .collect();
        assert_eq!(regions, [Some("eu"), Some("us")]);
        let error = explain_absence("shop", &containers[2..].to_vec());
        assert!(error.contains("label `longhaul.region: none`"), "{error}");
        containers[0].1.container.pid = Some(7);
        containers[1].1.container.exit_code = 3;
        let stopped = stopped_among("shop", &containers).unwrap();
        let stopped: Vec<_> = stopped
            .iter()
            .map(|resident| (resident.node.as_str(), resident.exit_code))
            .collect();
        assert_eq!(stopped, [("b", 3)]);
    }

    #[test]
    fn replicas_and_one_off_containers_are_nodes() {
        let found = vec![
            container("shop-web-2", &[(PROJECT, "shop"), (SERVICE, "web")]),
            container(
                "first",
                &[(PROJECT, "shop"), (SERVICE, "web"), (NUMBER, "1")],
            ),
            container("shop-db-1", &[(PROJECT, "shop"), (SERVICE, "db")]),
            container(
                "shop-db-run-7",
                &[(PROJECT, "shop"), (SERVICE, "db"), (ONE_OFF, "True")],
            ),
            container("x", &[(PROJECT, "other"), (SERVICE, "x")]),
        ];
        assert_eq!(names(&found, &[]), ["db", "web-1", "web-2", "db-run-7"]);
        let expected = "no container of compose project `shp` is running; start the project first, or select a running project with --project: `other`, `shop`";
        assert_eq!(explain_absence("shp", &found), expected);
    }

    #[test]
    fn external_containers_can_join_project() {
        let mut found = vec![
            container("shop-db-1", &[(PROJECT, "shop"), (SERVICE, "db")]),
            container("near", &[(REGION, "eu")]),
            container("far", &[(REGION, "eu")]),
            container("named", &[(REGION, "eu"), (GUEST_OF, "shop")]),
            container("theirs", &[(REGION, "eu"), (GUEST_OF, "other")]),
        ];
        for index in [0, 1, 4] {
            found[index]
                .1
                .container
                .networks
                .insert("shop_default".to_owned(), Vec::new());
        }
        assert_eq!(names(&found, &[]), ["db", "named", "near"]);
        assert_eq!(
            names(&found, &["far", "theirs"]),
            ["db", "far", "named", "near"]
        );
    }
}
