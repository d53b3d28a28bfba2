//! Runs users' programs on the nodes of a lab.
//!
//! Each program gets its own PID, mount and IPC namespaces, so that it cannot leave anything
//! behind.
//!
//! ```text
//! run ──signals──► holder (in the node's network) ──► init of a process namespace ──► the program and its children
//!                    └─◄── their output, into a log of limited length
//! ```
//!
//! The holder is this executable, started with [`HOLD_COMMAND`] and a [`ProgramConfig`]. It exits
//! with the program's exit code, or on SIGTERM once no process is left. This is not a sandbox:
//! programs have the user's privileges.
//!
//! On remote nodes, a `remote_launcher` starts the holders. Pods cannot create namespaces, so
//! there the holder and init track the program's processes as their descendants.

mod cgroup_tree;
mod folders;
mod init_process;
mod launcher_protocol;
mod mount_point;
mod pod_restore;
mod process_tree;
mod program_log;
mod remote_launcher;
mod resource_limits;
mod state_report;
mod supervisor;
mod suspend;
mod tools;

use std::net::Ipv4Addr;
use std::path::PathBuf;

use nix::sys::signal::Signal;
use serde::{Deserialize, Serialize};

pub use folders::{INPUTS, LOGS, ProgramFolders, RESULTS};
pub use launcher_protocol::{LauncherMessage, LauncherRequest, ProgramExit, TrialPaths};
pub use mount_point::MountPoint;
pub use remote_launcher::serve;
pub use state_report::StateReport;
pub use supervisor::main as hold_main;
pub use tools::{Executable, digests, find};

/// The hidden subcommand that runs a program's holder. Its argument is a [`ProgramConfig`] in JSON.
pub const HOLD_COMMAND: &str = "program-holder";

/// The signal that makes a holder suspend all processes of its program.
pub const PAUSE: Signal = Signal::SIGUSR1;

/// The signal that makes a holder resume its program.
pub const RESUME: Signal = Signal::SIGUSR2;

/// The signal that makes a holder send `SIGTERM` to all processes of its program, and wait for
/// them.
pub const SHUT_DOWN: Signal = Signal::SIGALRM;

/// The variable of a program's environment from which its holder takes the domain name. In virtual
/// time, that selects a wall clock.
pub const DOMAIN_VARIABLE: &str = "LONGHAUL_DOMAIN_NAME";

/// Exit code if the program does not exist, as in shells.
pub const NOT_FOUND: i32 = 127;

/// Exit code when the program was found and could not be started.
const NOT_STARTED: i32 = 126;

/// Exit code when the holder failed before it started the program.
const NOT_HELD: i32 = 125;

/// The configuration that a holder needs to run a program.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ProgramConfig {
    /// The program and its arguments.
    pub words: Vec<String>,
    pub environment: Vec<(String, String)>,
    /// The working directory, as the program sees it.
    pub folder: PathBuf,
    /// The file that the program's output is appended to.
    pub log: PathBuf,
    /// Bind mounts for the program.
    pub binds: Vec<BindMount>,
    /// User that the program runs as.
    pub user: Option<String>,
    /// Folders whose ownership is transferred to the user if they are empty.
    pub own: Vec<PathBuf>,
    /// The holder prints `ready` once this port accepts connections.
    pub port: Option<(Ipv4Addr, u16)>,
    /// True if the program may keep running in the background after its main process exits
    /// successfully.
    pub lasts: bool,
    pub limits: ResourceLimits,
    /// Start time on the node's monotonic clock, in nanoseconds; `None` to start immediately.
    pub start_ns: Option<u64>,
    /// True if the program runs without its own namespaces.
    pub plain: bool,
    /// The host name that the program sees; empty for the machine's.
    pub host_name: String,
}

/// A bind mount of a file or folder.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct BindMount {
    pub from: PathBuf,
    /// The mount point, which must exist.
    pub to: PathBuf,
    pub read_only: bool,
}

/// Limits on the resources of a program.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
pub struct ResourceLimits {
    /// CPU limit, in cores.
    pub cores: Option<f64>,
    /// Memory limit, in bytes.
    pub memory: Option<u64>,
}
