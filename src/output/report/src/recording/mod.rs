//! Finds what changed in a recording, where and when.
//!
//! [`HistoryBuilder`] collects the samples, in any order. Each path then yields `buckets` for its
//! graph, and findings: of `delay`, from the `segments` between its `change_points`, of `loss`, and
//! of the `coverage` of time. `incidents` names the place of each of the `clusters` of simultaneous
//! findings. `window` removes the earlier samples that only showed what is normal. `alarms` compares
//! the incidents with those that an earlier check has reported.

mod alarms;
mod buckets;
mod builder;
mod change_points;
mod clusters;
mod coverage;
mod delay;
mod finding;
mod history;
mod incidents;
mod loss;
mod path_log;
mod sample;
mod segments;
#[cfg(test)]
mod tests;
mod window;

pub use alarms::AlarmState;
pub(crate) use alarms::{Change, EndedAlarm, Symptom};
pub use builder::{Analysis, HistoryBuilder};
pub use history::{
    Bucket, DelayChange, DelaySpread, History, Incident, IncidentKind, IncidentState, LossEpisode,
    PathHistory, Period, Recency, Subject,
};
pub use window::LOOKBACK;
