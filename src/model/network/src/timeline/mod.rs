//! Timelines: path impairments that change over time. Pure: no file or clock access.
//!
//! ```text
//! YAML schedule ─parse_schedule─► matrices by name, instants ─┐
//! --every 10m a.csv b.csv ────────────────────────────────────┼─► Timeline ─rows_of─► one change of the row per step and node
//! trace CSV ──────────────parse_trace─► values of single paths ┘
//! ```
//!
//! Packet-delivery traces of Mahimahi become a trace whose values are rates.

mod builder;
mod changed_paths;
mod delivery_trace;
mod loss_scaling;
mod schedule_file;
mod step_change;
mod step_updates;
mod table_timeline;
mod time_offset;
mod timestamp;
mod trace;
mod trace_baseline;
pub(crate) mod trace_error;

pub use builder::{Timeline, TimelineBuilder, TimelineStep};
pub use changed_paths::ChangedPaths;
pub use delivery_trace::{DeliveryTrace, parse_deliveries, parse_delivery_instants};
pub use longhaul_core::units::write_moment;
pub use longhaul_shaping::timeline::{
    ActiveStep, MAX_SWITCHES, MAX_TRACE_RATIO, RepeatCount, ReplayGap, ReplaySchedule, StepSwitch,
    SwitchHistory, SwitchRecord, TimelineError,
};
pub(crate) use loss_scaling::with_share;
pub use schedule_file::{Schedule, ScheduleError, ScheduleStep, StepIntervalError, parse_schedule};
pub use step_change::{StepChange, changes, changes_from};
pub use step_updates::{PathUpdate, StepUpdate};
pub use table_timeline::TableTimeline;
pub use time_offset::{LATEST, TimeOffsetError, parse_moment};
pub use trace::{DelaySeries, TraceTarget, TraceViewError};
pub use trace::{
    LogError, LogScan, PathFilter, SelectionError, SkippedLines, TimeBound, TraceInput,
    TraceOptions, TraceSample, TraceScan, TraceSelection, scan_logs,
};
pub use trace::{Trace, TraceEntry, is_trace, parse_trace, parse_trace_with};
pub use trace_baseline::TraceBaseline;
pub use trace_error::{TraceError, TraceErrorKind};
