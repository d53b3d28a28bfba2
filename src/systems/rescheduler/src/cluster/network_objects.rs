//! Partial models of the objects that describe the cluster's own network. Performs no I/O.

use serde::Deserialize;
use serde_json::Value;

/// The addresses behind a Service, in the form that all Kubernetes versions serve.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub struct Endpoints {
    subsets: Vec<EndpointSubset>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
struct EndpointSubset {
    ports: Vec<Port>,
}

#[derive(Debug, Clone, Deserialize)]
struct Port {
    port: u16,
}

impl Endpoints {
    pub fn ports(&self) -> impl Iterator<Item = u16> {
        self.subsets
            .iter()
            .flat_map(|subset| &subset.ports)
            .map(|port| port.port)
    }
}

/// Calico's assignment of an address block to a node.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub struct BlockAffinity {
    pub spec: AddressBlock,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub struct AddressBlock {
    pub node: String,
    pub cidr: String,
    /// A string in Calico's CRD, and a boolean in its API server's objects.
    deleted: Value,
}

impl AddressBlock {
    pub fn is_deleted(&self) -> bool {
        self.deleted == "true" || self.deleted == true
    }
}
