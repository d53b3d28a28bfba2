//! HTTP probes of an application, for the controller and for `longhaul move`.

mod baseline;
mod prober;
mod sample;
pub(crate) mod schedule;

pub use baseline::{ResponseBaseline, ResponseRegression};
pub use prober::ProbeSeries;
pub(crate) use prober::{Prober, TIMEOUT};
pub use sample::{ProbeRequest, ProbeSample};
