//! The mean response time of an application under a placement, as a second objective.
//!
//! A [`Workload`] describes the order of an application's calls, their times, and the load. A
//! [`Predictor`] computes the response time from it and from a problem's delays and nodes, and the
//! policy `search` minimises that.

mod annealing;
mod predictor;
mod queueing;
#[cfg(test)]
mod tests;
mod workload;

pub use annealing::MIN_GAIN;
pub(super) use annealing::minimise;
pub use predictor::{Prediction, Predictor};
pub use queueing::RandomTime;
pub use workload::{Call, Clients, RequestTree, ServiceReplicas, Workload};
