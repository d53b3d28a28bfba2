//! The parts of a timeline that agents need: when its steps are due, and when they took effect.

mod error;
mod replay_schedule;
mod switch_history;

pub use error::TimelineError;
pub use longhaul_core::units::write_moment;
pub use replay_schedule::{MAX_SWITCHES, MAX_TRACE_RATIO, RepeatCount, ReplaySchedule, StepSwitch};
pub use switch_history::{ActiveStep, ReplayGap, SwitchHistory, SwitchRecord};
