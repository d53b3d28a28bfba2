//! Finds local containers and their networks, using the engines' command-line tools.

pub mod compose;
mod compose_adapter;
mod compose_cli;
mod connection_snapshot;
#[doc(hidden)]
pub mod container_watcher;
mod control;
pub mod delay_record;
mod engine_cli;
mod error;
mod events;
pub(crate) mod followed_lists;
mod guard;
mod inspect;
mod job_settings;
mod local_machine;
mod locate;
mod neighbour_scanner;
mod network_admission;
mod networks;
mod port_redirects;
mod preflight;
mod procfs;
mod project_nodes;
mod project_rejections;
mod project_snapshot;
mod published_ports;
mod reconciler;
mod rule_state;
mod run_tracker;
mod service_runs;
mod start_gate;
mod test_service;

#[doc(hidden)]
pub use self::compose_adapter::ComposeSelector;
#[doc(hidden)]
pub use self::compose_cli::{ComposeCli, ComposeFiles, PROJECT_VARIABLE};
#[doc(hidden)]
pub use self::control::{JobSocket, MountedJob};
pub use self::engine_cli::{find, with_label};
pub(crate) use self::guard::try_bridge_table;
pub use self::inspect::Container;
pub(crate) use self::job_settings::{Adoption, JobSettings};
pub(crate) use self::locate::{ResolvedNamespace, locate};
#[doc(hidden)]
pub use self::project_snapshot::{ProjectReadiness, ProjectSnapshot};
pub(crate) use self::service_runs::{FailedRun, RepeatedRun, ServiceRuns};
pub(crate) use self::test_service::is_compose;
