//! The nodes, programs and files that a trial with real processes uses, in a local lab or on remote
//! nodes. Kind-specific code is in each kind's `lab` module.

pub mod balancer_query_counts;
pub mod desired_network;
pub mod fault_tables;
pub mod instance_changes;
pub mod lab_trial;
mod link_traffic_table;
mod node_backends;
mod node_hosts;
pub(crate) mod packet_and_log_recorder;
mod tcp_record;
mod testbed_health;
pub(crate) mod testbed_setup;
pub(crate) mod trial_files;
pub mod trial_process;
pub mod trial_programs;

use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicBool;

use self::lab_trial::LabTrial;
use self::testbed_setup::PreparedTestbed;
use crate::plan::Topology;
use crate::time_scale::TimeScale;
use longhaul_netns::Lab;
use longhaul_testbed::network_namespace::NodeNamespaces;
use longhaul_testbed::port::{ProgramLauncher, TrialNodes};

pub(crate) use lab_trial::KEPT;
pub(crate) use link_traffic_table::LinkTrafficRow;
pub(crate) use node_backends::NodeBackends;
pub(crate) use node_hosts::NodeHosts;
pub use tcp_record::TcpRecord;
pub(crate) use testbed_health::{EventTimingRow, HealthQuantity, HealthRow};
pub use testbed_setup::{InterruptedError, RemoteConnector};

/// Calls `run` with a trial on an already running lab. `work` is the programs' working directory,
/// and logs and results go to `kept`.
pub fn on_running_lab(
    lab: Lab,
    namespaces: Vec<NodeNamespaces>,
    topology: &Topology,
    (work, kept): (PathBuf, &Path),
    run: impl FnOnce(LabTrial) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let nodes = TrialNodes {
        testbed: lab.into(),
        launcher: ProgramLauncher::Local(namespaces),
    };
    let mut setup = PreparedTestbed::new((0, 0), nodes);
    let folders = (work, kept.to_path_buf());
    let stop = AtomicBool::new(false);
    let trial = LabTrial::new(&mut setup, topology, folders, TimeScale::ONE, &stop)?;
    run(trial.keeping_in(kept.to_path_buf()))
}
