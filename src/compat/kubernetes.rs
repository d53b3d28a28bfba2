//! The objects that declare delays in a cluster, and `kubectl`.

use std::collections::BTreeSet;
use std::time::{Duration, SystemTime};

use longhaul_core::units::{Delay, Probability, Rate, Span};
use longhaul_kubernetes::kubectl::{KubectlError, TestbedNode};
use longhaul_kubernetes::{
    self as engine, Condition, KubernetesObject, Metadata, Path, PodNetworks, PodQuery, RegionPod,
    RegionPodsError, SpecError, UnsupportedImpairment, UnvalidatedPodDelays,
};
use longhaul_network::compat::{
    FromEngine, Impairment, Row, RowPath, ToEngine, forward, mirror, released, serialized, wrapper,
};
use longhaul_network::intended::IntendedNetwork;
use longhaul_shaping::{BackendChoice, PacketSelector};
use serde_json::Value;

use super::node_latencies;

pub type DelaysObject = KubernetesObject<NodeDelaysSpec, NodeDelaysStatus>;

mirror! {
    #[derive(Debug, Clone, Default, PartialEq, Eq)]
    pub struct NodeDelaysSpec: extended engine::NodeDelaysSpec {
        pub expires: Option<String>,
        pub permanent: bool,
        pub suspend: bool,
        pub backend: BackendChoice,
        pub paths: Vec<Path>,
        pub except: Vec<PacketSelector>,
        pub row: Option<Row>,
    }
}

mirror! {
    #[derive(Debug, Clone, Default, PartialEq, Eq)]
    pub struct NodeDelaysStatus: extended engine::NodeDelaysStatus {
        pub observed_generation: i64,
        pub backend: Option<String>,
        pub paths: usize,
        pub conditions: Vec<Condition>,
    }
}

impl NodeDelaysSpec {
    pub fn of(row: &Row, receiver: impl Fn(&RowPath) -> Option<String>) -> Self {
        released(engine::NodeDelaysSpec::from_row(&row.to_engine(), |path| {
            receiver(&RowPath::from_engine(path.clone()))
        }))
    }

    pub fn task(&self, now: SystemTime) -> Result<Task, SpecError> {
        released(self.to_engine().task(now))
    }
}

mirror! {
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub enum Task: engine::ValidatedSpec {
        Delay(row: Row, backend: BackendChoice, expiry: Option<SystemTime>),
        Expired,
        Suspended,
    }
}

mirror! {
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct Declared: output engine::UnvalidatedNodeDelays {
        pub metadata: Metadata,
        pub spec: Result<NodeDelaysSpec, SpecError>,
        pub status: Option<NodeDelaysStatus>,
    }
}

impl From<KubernetesObject<Value, Value>> for Declared {
    fn from(object: KubernetesObject<Value, Value>) -> Self {
        Self::from_engine(object.into())
    }
}

mirror! {
    #[derive(Debug, Clone, Default, PartialEq, Eq)]
    pub struct PodDelaysSpec: extended engine::PodDelaysSpec {
        pub pods: String,
        pub expires: Option<String>,
        pub permanent: bool,
        pub backend: BackendChoice,
        pub paths: Vec<RegionPath>,
    }
}

impl PodDelaysSpec {
    pub fn of(
        labels: &str,
        between: &IntendedNetwork,
        within: Delay,
    ) -> Result<Self, UnsupportedImpairment> {
        released(engine::PodDelaysSpec::from_table(labels, between, within))
    }

    pub fn task(&self) -> Result<(Option<SystemTime>, RegionDelays), SpecError> {
        released(self.to_engine().task())
    }
}

mirror! {
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct RegionPath: exact engine::RegionPath {
        pub from: String,
        pub to: String,
        pub delay: Delay,
        pub jitter: Option<Span>,
        pub loss: Option<Probability>,
        pub rate: Option<Rate>,
        pub impairment: Option<Impairment>,
    }
}

wrapper! {
    #[derive(Debug, Clone, Default, PartialEq, Eq)]
    pub struct RegionDelays(engine::RegionDelays);
}

impl RegionDelays {
    forward! { to [.0]
        pub fn knows(&self, region: &str) -> bool;
        pub fn row(&self, pods: &[RegionPod], from: usize) -> Row;
    }
}

serialized!(NodeDelaysSpec, NodeDelaysStatus, PodDelaysSpec, RegionPath);

mirror! {
    #[derive(Debug, Clone, Default)]
    pub struct Kubectl: extended engine::kubectl::Kubectl {
        pub program: Option<String>,
        pub arguments: Vec<String>,
        pub timeout: Option<Duration>,
    }
}

impl Kubectl {
    pub fn latencies(&self) -> Result<Vec<node_latencies::Row>, KubectlError> {
        let objects = self.to_engine().latencies()?;
        Ok(objects
            .into_iter()
            .map(node_latencies::released_row)
            .collect())
    }

    forward! { to [.to_engine()]
        pub fn region_pods(&self, choice: &PodQuery, is_strict: bool)
            -> Result<Vec<(RegionPod, String)>, RegionPodsError>;
        pub fn pod_delays(&self, namespace: Option<&str>)
            -> Result<Option<UnvalidatedPodDelays>, KubectlError>;
        pub fn delete_pod_delays(&self, namespace: Option<&str>) -> Result<bool, KubectlError>;
        pub fn services_to(&self, pods: &[RegionPod]) -> Vec<String>;
        pub fn measuring_nodes(&self) -> Result<BTreeSet<String>, KubectlError>;
        pub fn testbed(&self, selector: Option<&str>) -> Result<Vec<TestbedNode>, KubectlError>;
        pub fn exec(&self) -> Vec<String>;
        pub fn exec_in(&self, set: &str) -> Vec<String>;
        pub fn server_ports(&self) -> Result<Vec<u16>, KubectlError>;
        pub fn delays(&self) -> Result<Vec<Declared>, KubectlError>;
        pub fn delete_delays(&self, names: &[&str]) -> Result<(), KubectlError>;
        pub fn write(&self, verb: &str, objects: &[Value]) -> Result<(), KubectlError>;
        pub fn complete_networks(&self, nodes: &mut [TestbedNode])
            -> Result<PodNetworks, KubectlError>;
    }
}
