//! Open-loop load generation.
//!
//! Requests are sent at predetermined times, whether or not earlier ones have been answered, and
//! latency counts from the scheduled time. A server pause therefore shows in the latency of all
//! requests that were due during it, which avoids coordinated omission. The schedule and the
//! statistics are pure; [`run`] does the I/O.

mod csv;
mod figures;
mod mix;
mod pacer;
mod record;
mod run;
mod schedule;
mod trace;
pub mod traced;
mod windows;

pub use csv::write_csv;
pub use figures::{
    ClientFigures, InstanceFigures, KindFigures, KindLatency, Quantiles, Summary, summarise,
};
pub use mix::{Mix, MixError, Weights};
pub use record::{Ending, Record};
pub use run::{CutShort, Load, LoadError, LoadOptions, run, run_from, run_until};
pub use schedule::{Schedule, Slot};
pub use trace::{Source, Trace, TraceError};
pub use windows::{Quality, quality};
