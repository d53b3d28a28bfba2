//! The YAML schemas of the problem files.

use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::LocatedError;
use longhaul_core::sanitize::excerpt;
use longhaul_core::yaml::{self, Located, OrderedMap};

/// The version of the format.
const VERSION: &str = "longhaul/v1";

pub(super) type ResourceQuantities = OrderedMap<Located<String>>;

pub(super) type NodeEntries = OrderedMap<NodeFileEntry>;

pub(super) type CurrentPlacement = OrderedMap<Located<String>>;

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
struct NodesDocument {
    api_version: Located<String>,
    nodes: NodeEntries,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct NodeFileEntry {
    pub(super) capacity: ResourceQuantities,
    #[serde(default)]
    pub(super) used: ResourceQuantities,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
struct ServicesDocument {
    api_version: Located<String>,
    #[serde(default)]
    requests: ResourceQuantities,
    services: OrderedMap<ServiceEntry>,
}

/// All services, and the resource requests that apply unless a service overrides them.
#[derive(Debug)]
pub(super) struct ServiceEntries {
    pub(super) requests: ResourceQuantities,
    pub(super) services: OrderedMap<ServiceEntry>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ServiceEntry {
    #[serde(default)]
    pub(super) requests: ResourceQuantities,
    pub(super) nodes: Option<Located<Vec<Located<String>>>>,
    pub(super) group: Option<String>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
struct CurrentPlacementDocument {
    api_version: Located<String>,
    placement: CurrentPlacement,
}

pub(super) fn nodes(bytes: &[u8]) -> Result<NodeEntries, LocatedError> {
    let document: NodesDocument = parse(bytes)?;
    check_version(&document.api_version)?;
    Ok(document.nodes)
}

pub(super) fn services(bytes: &[u8]) -> Result<ServiceEntries, LocatedError> {
    let document: ServicesDocument = parse(bytes)?;
    check_version(&document.api_version)?;
    Ok(ServiceEntries {
        requests: document.requests,
        services: document.services,
    })
}

pub(super) fn current(bytes: &[u8]) -> Result<CurrentPlacement, LocatedError> {
    let document: CurrentPlacementDocument = parse(bytes)?;
    check_version(&document.api_version)?;
    Ok(document.placement)
}

fn parse<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, LocatedError> {
    yaml::parse(bytes).map_err(|error| (error.spot, error.words))
}

fn check_version(version: &Located<String>) -> Result<(), LocatedError> {
    if version.value == VERSION {
        return Ok(());
    }
    let text = excerpt(&version.value);
    let message = format!("unsupported apiVersion `{text}`; expected {VERSION}");
    Err((version.spot, message))
}
