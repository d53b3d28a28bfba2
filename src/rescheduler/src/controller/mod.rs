//! The controller of `Rescheduler` objects: decides when to move pods using `TraDE`'s trigger,
//! limits the number of moves, and rolls back harmful ones.
//!
//! It only creates `PodMove` objects, which the executor carries out. Everything that must survive
//! a restart is stored in the `Rescheduler`'s status.

mod custom_resource;
mod delay_smoothing;
mod error;
mod metrics;
mod namespace_monitor;
mod placement_tracking;
mod reconciler;
pub(crate) mod response_stats;
mod response_time_probe;
mod round_evaluation;
mod round_planner;
mod serde_percentage;
mod status_overview;
#[cfg(test)]
mod tests;

pub(crate) use custom_resource::NAME;
pub use metrics::Metrics;
pub use namespace_monitor::{DataSources, TrafficAndDelaySource};
pub use reconciler::Controller;
pub use response_time_probe::{ResponseBaseline, ResponseRegression, RunningProbe};
pub use status_overview::ReschedulerOverview;
