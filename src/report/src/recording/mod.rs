//! Finds what changed in a recording, where and when, in one pass and bounded memory.
//!
//! [`HistoryBuilder`] collects the samples of each path in batches, and reduces each batch to
//! `buckets` for graphs, delay `segments`, bursts of `loss` and the `coverage` of time. These
//! summaries are judged at the end, when the noise of the path and the number of samples are known.
//! `incidents` then names the place of each of the `clusters` of simultaneous findings.

mod buckets;
mod builder;
mod clusters;
mod coverage;
mod delay_changes;
mod finding;
mod history;
mod incidents;
mod loss;
mod plateau;
mod sample;
mod segments;
mod steps;
#[cfg(test)]
mod tests;

pub use builder::HistoryBuilder;
pub use history::{
    Bucket, DelayChange, DelaySpread, History, Incident, IncidentKind, LossEpisode, PathHistory,
    Period, Subject,
};
