//! Open-loop load generation.
//!
//! Requests are sent at predetermined times, whether or not earlier ones have been answered, and
//! latency counts from the scheduled time. A server pause therefore shows in the latency of all
//! requests that were due during it, which avoids coordinated omission. The schedule and the
//! statistics are pure; `run` does the I/O.

pub mod replay_command;
mod request_log_csv;
mod request_log_entry;
mod request_mix;
mod request_pacer;
mod request_schedule;
mod request_trace;
mod run;
mod statistics;
mod windowed_qos;

pub use request_log_csv::write_csv;
pub use request_log_entry::{RequestLogEntry, RequestOutcome};
pub use request_mix::{MixError, RequestMix, RequestWeights};
pub use request_schedule::{RequestSchedule, ScheduledRequest};
pub use request_trace::{RequestSource, RequestTrace, TraceError};
pub use run::{EarlyStop, LoadError, LoadOptions, LoadResult, run, run_from, run_until};
pub use statistics::{
    ClientStats, InstanceStats, LoadSummary, Quantiles, RequestKindLatency, RequestKindStats,
    summarise,
};
pub use windowed_qos::{WindowedQos, quality};
