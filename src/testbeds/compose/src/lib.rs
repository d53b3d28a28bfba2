//! The testbed adapter for Compose projects, and the process that follows their containers.

mod abandoned_connections;
pub mod compose;
mod compose_adapter;
mod compose_cli;
mod connection_snapshot;
pub mod container_watcher;
mod control;
mod error;
mod events;
mod guard;
mod job_settings;
mod local_machine;
mod neighbour_scanner;
mod network_admission;
mod port_redirects;
mod preflight;
mod project_nodes;
mod project_snapshot;
mod reconciler;
mod rule_state;
mod run_tracker;
mod service_runs;
mod start_gate;
mod test_service;

pub use self::compose_adapter::ComposeSelector;
pub use self::compose_cli::{ComposeCli, ComposeFiles, PROJECT_VARIABLE};
pub use self::control::{JobSocket, MountedJob};
pub use self::job_settings::{Adoption, JobSettings};
pub use self::project_snapshot::{ProjectReadiness, ProjectSnapshot};
pub use self::service_runs::{FailedRun, RepeatedRun, ServiceRuns};
pub use self::test_service::is_compose;
