//! The manifest set `cronjob`: its objects, and the state of its `CronJob` in a cluster.

mod control;
mod manifests;

#[cfg(feature = "cluster")]
pub(crate) use self::control::{InstalledJob, own_job};
pub(crate) use self::control::{activity, suspend};
pub use self::manifests::{CronJob, DEFAULT_SCHEDULE, NoCronJobs};

/// The name of the claim with the recording.
#[cfg(feature = "cluster")]
pub(crate) const CLAIM: &str = "recording";
