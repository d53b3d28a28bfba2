//! Testbeds: nodes between which delays are applied and measured.
//!
//! Commands access testbeds through the interface in [`port`]. Its adapters are in other crates:
//! labs, hosts, Compose projects, and the nodes and pods of a cluster. Each provides a [`Testbed`]:
//! a set of nodes whose agents handle requests. Operations on top of that are implemented once, as
//! methods of `dyn Testbed`.
//!
//! This applies a matrix, with the default backend on each node:
//!
//! ```
//! use longhaul_matrix::DelayMatrix;
//! use longhaul_testbed::{OperationError, Testbed};
//!
//! fn apply(testbed: &mut dyn Testbed, matrix: &DelayMatrix) -> Result<(), OperationError> {
//!     testbed.apply_matrix(matrix, &[]).map(drop)
//! }
//! ```

mod abilities;
mod address_choice;
pub mod apply;
pub mod effective_tcp;
pub mod enclosing_job;
pub mod error;
pub mod evidence;
#[cfg(test)]
mod fake;
pub mod file_digest;
mod getent;
pub mod lab_settings;
mod large_packets;
pub mod lateness;
pub mod layout;
pub mod link_counters;
pub mod membership;
pub mod network_namespace;
pub mod node_link;
pub mod node_loss;
pub mod node_marker;
pub mod node_operations;
pub mod own_process;
pub mod parallel;
mod path_measurement;
pub mod phrases;
pub mod ping;
pub mod port;
pub mod reachability;
mod reachable_nodes;
pub mod real_delays;
pub mod reconcile;
pub mod refresh;
mod replay;
pub mod request_timeouts;
pub mod runtime_folder;
mod testbed;
pub mod transaction;
pub mod user_account;

pub use abilities::{ContainerChange, NodeEvent, ProbePlanner, Sessions, Standalone, WaitForEndFn};
pub use apply::{backends_in_words, netem_caveats};
pub use error::{ErrorKind, TestbedError};
pub use node_operations::{NodeFailure, OperationError};
pub use path_measurement::{MeasureOptions, MeasurementData, MeasurementStart};
pub use reachability::Reachability;
pub use reachable_nodes::ReachableNodes;
pub use replay::{NodeReplayResult, ReplayAcceptance, ReplayStart};
pub use testbed::{AgentFacts, Connectivity, NodeResponses, NodeRole, NodeState, Testbed};
