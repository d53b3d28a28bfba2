//! Labs, and the programs of a lab file.

use std::path::Path;

use longhaul_core::topology::{Node, NodeIndex, NodeName};
use longhaul_experiment::compat::error::DirectoryError;
use longhaul_experiment::plan::PlanError;
use longhaul_netns::HostNetworkAccess;
use longhaul_network::compat::{FromEngine, forward, mirror, released, serialized, wrapper};
use longhaul_testbed::TestbedError;
use longhaul_testbed::network_namespace::NodeNamespaces;

use super::agent::Program;

mirror! {
    #[derive(Debug, Clone, Default, PartialEq, Eq)]
    pub struct LabInfo: extended longhaul_netns::LabInfo {
        pub name: String,
        pub nodes: Vec<Node>,
        pub source: String,
        pub holder: i32,
        pub since: String,
        pub program: Program,
    }
}

serialized!(LabInfo);

pub struct Lab {
    pub(super) engine: longhaul_netns::Lab,
    info: LabInfo,
}

impl FromEngine for Lab {
    type Engine = longhaul_netns::Lab;

    fn from_engine(engine: longhaul_netns::Lab) -> Self {
        let info = released(engine.info().clone());
        Self { engine, info }
    }
}

impl Lab {
    forward! { to [.engine]
        pub fn start(
            name: &str, names: &[NodeName], source: &str, environment: Vec<(String, String)>
        ) -> Result<Self, TestbedError>;
        pub fn start_with(
            name: &str, names: &[NodeName], source: &str, environment: Vec<(String, String)>,
            outside: Option<HostNetworkAccess>
        ) -> Result<Self, TestbedError>;
        pub fn connect(name: &str) -> Result<Self, TestbedError>;
        pub fn find_node(&self, name: &str) -> Result<NodeIndex, TestbedError>;
        pub fn namespaces(&mut self, node: NodeIndex) -> Result<NodeNamespaces, TestbedError>;
        pub fn detach(self) -> Result<LabInfo, TestbedError>;
        pub fn stop(self) -> Result<(), TestbedError>;
        pub fn check(&mut self) -> Result<(), TestbedError>;
        pub fn wait_for_end(&mut self);
    }

    pub fn info(&self) -> &LabInfo {
        &self.info
    }
}

pub fn find_running(name: Option<&str>) -> Result<Lab, TestbedError> {
    released(longhaul_netns::find_except_wrappers(name))
}

wrapper! {
    #[derive(Debug)]
    pub struct LabPrograms(longhaul_experiment_kinds::programs::LabPrograms);
}

impl LabPrograms {
    forward! { to [.0]
        pub fn parse(file: &Path, text: &str, names: &[NodeName])
            -> Result<Option<Self>, PlanError>;
    }

    pub fn copy_files(&self, run: &Path) -> anyhow::Result<()> {
        Ok(self.0.copy_files(run).map_err(released::<DirectoryError>)?)
    }

    pub fn run(
        &self,
        lab: Lab,
        namespaces: Vec<NodeNamespaces>,
        run: &Path,
        lab_folder: &Path,
        begun: &mut dyn FnMut(),
    ) -> anyhow::Result<()> {
        self.0
            .run(lab.engine, namespaces, run, lab_folder, None, begun)
    }
}
