//! The controller of `Rescheduler` objects: decides when to move pods using `TraDE`'s trigger,
//! limits the number of moves, and rolls back harmful ones.
//!
//! It only creates `PodMove` objects, which the executor carries out. Everything that must survive
//! a restart is stored in the `Rescheduler`'s status.

mod custom_resource;
mod data_sources;
mod delay_changes;
mod entry_probes;
mod error;
mod metrics;
mod namespace_monitor;
mod placement_tracking;
mod reconciler;
mod round_evaluation;
mod round_planner;
mod status_overview;
#[cfg(test)]
mod tests;
mod withheld_gain;

pub(crate) use custom_resource::NAME;
pub use data_sources::{DataSources, TrafficAndDelaySource};
pub use metrics::Metrics;
pub use reconciler::Controller;
pub use status_overview::ReschedulerOverview;
