//! `TraDE`'s components other than its placement algorithm, which is the policy `pga`.
//!
//! [`stress`] turns byte counters into a traffic graph, [`rescheduling_trigger`] decides when to
//! compute a new placement, [`knee`] derives the latency target, and [`filter`] selects the moves
//! to apply.

pub mod filter;
pub mod knee;
pub mod rescheduling_decision;
pub mod rescheduling_trigger;
pub mod stress;
