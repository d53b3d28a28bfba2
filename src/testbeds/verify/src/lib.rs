//! The measurements of a verification: delays, full-size packets and link rates, and their
//! [`recording`].
//!
//! This crate uses only the interface of testbeds, and knows no adapter.

mod applied_network;
mod delay_measurement;
#[cfg(test)]
mod fixtures;
pub mod judgement;
mod large_packets;
mod link_rates;
mod links;
mod live_measurement;
mod measurement_batches;
mod other_networks;
mod own_latency;
mod pacing;
mod path_subset;
mod probe_interval;
pub mod recording;
mod remeasurement;
mod target_failures;
mod verify_in_force;
mod verify_steps;

use std::time::Duration;

pub use applied_network::{applied_matrix, expectation};
pub use delay_measurement::{Measurement, MeasurementOutcome, VerificationInput, pace};
pub use large_packets::check_large;
pub use link_rates::{check_rates, rates_take};
pub use links::check_links;
pub use live_measurement::{LiveMeasurement, LiveSettings, lacks_delays, measure_in_force};
pub use measurement_batches::{MeasurementListener, in_turns};
pub use pacing::steady_interval;
pub use probe_interval::default_probes;
pub use probe_interval::expected_duration;
pub use verify_in_force::verify_in_force;
pub use verify_steps::{
    BASE_PROBES, VerifyOutcome, VerifySettings, apply_intended, verify, verify_applied,
};

/// Above this number of nodes, measuring all paths is heavy work for one machine, whose speed then
/// limits the measurement.
const MANY_NODES: usize = 50;

/// A callback that receives the name and expected duration of each step.
pub type StepCallback<'a> = &'a dyn Fn(&str, Duration);
