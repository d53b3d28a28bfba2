//! The job that the host gives the guest, and its result.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use longhaul_core::units::Span;

/// The guest's folder with the job's inputs. Its path is the same in every run.
pub const WORK: &str = "/run/job";

/// The guest directory whose contents are copied back to the host.
pub const OUT: &str = "/run/job/out";

/// Environment variable that is set for every process in the guest.
pub(crate) const INSIDE_VARIABLE: &str = "LONGHAUL_VIRTUAL";

/// The file names in the folder that host and guest share.
pub(crate) mod shared {
    pub(crate) const JOB: &str = "job.json";
    pub(crate) const IN: &str = "in";
    pub(crate) const OUT: &str = "out";
    pub(crate) const CHANGED: &str = "changed";
    pub(crate) const STREAMS: [&str; 2] = ["stdout", "stderr"];
    pub(crate) const EXIT: &str = "exit.json";
}

/// Returns `true` if this process runs in virtual time.
pub fn is_inside() -> bool {
    std::env::var_os(INSIDE_VARIABLE).is_some()
}

/// The guest kernel settings that affect a job's results, apart from the seed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct GuestSettings {
    pub memory_mib: u32,
    /// The virtual time that each system call takes.
    #[serde(rename = "syscallCostNs")]
    pub syscall_cost: Span,
    /// The virtual time that each system call takes that syncs files.
    #[serde(rename = "fsyncCostNs")]
    pub fsync_cost: Span,
    pub environment: BTreeMap<String, String>,
}

impl GuestSettings {
    pub const INHERITED: [&str; 4] = ["PATH", "HOME", "LANG", "LC_ALL"];
    pub const MIN_MEMORY_MIB: u32 = 128;
    pub const MAX_MEMORY_MIB: u32 = 1 << 20;
    pub const MAX_SYSCALL_COST: Span = Span::from_millis(1);
    pub const MAX_FSYNC_COST: Span = Span::from_secs(10);

    /// Returns the default settings, with the variables that a guest inherits from this process.
    pub fn inherited() -> Self {
        Self {
            memory_mib: 2_048,
            syscall_cost: Span::ZERO,
            fsync_cost: Span::ZERO,
            environment: base_environment(),
        }
    }

    /// Returns the folders of the host in which a guest finds programs.
    pub fn search_path(&self) -> String {
        let path = self
            .environment
            .get("PATH")
            .map_or("/usr/bin:/bin", String::as_str);
        format!("{path}:/usr/sbin:/sbin")
    }
}

/// Returns the environment variables that a guest inherits. Others are dropped, as they could
/// differ between runs.
fn base_environment() -> BTreeMap<String, String> {
    GuestSettings::INHERITED
        .into_iter()
        .filter_map(|name| Some((name.to_owned(), std::env::var(name).ok()?)))
        .collect()
}

/// One invocation of longhaul in a freshly booted guest kernel.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct GuestJob {
    pub arguments: Vec<OsString>,
    /// The working directory. The host's files are visible, and changes to them stay in the guest.
    pub directory: OsString,
    /// Files and folders of the host, each with the path of its copy below [`WORK`].
    #[serde(skip)]
    pub inputs: Vec<(PathBuf, PathBuf)>,
    /// True if files that the job writes below the working directory are also copied back to the
    /// host.
    pub returns_changes: bool,
    pub seed: u64,
    /// The virtual time after which the job is killed.
    pub time_limit: Span,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct JobConfig {
    pub(crate) job: GuestJob,
    pub(crate) program: OsString,
    pub(crate) settings: GuestSettings,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum JobExit {
    /// The job's exit code, or 128 plus the number of the signal that killed it.
    Code {
        code: u8,
        elapsed: Span,
        was_out_of_memory: bool,
    },
    TimeLimit,
    Failed(String),
}
