//! The parts of a timeline that agents need: when its steps are due, and when they took effect.

mod error;
mod force;
mod pace;

pub use error::TimelineError;
pub use force::{Force, InForce, ReplayGap, SwitchStamp};
pub use longhaul_core::units::write_moment;
pub use pace::{MAX_SWITCHES, MAX_TRACE_RATIO, Pace, Repeat, Switch};
