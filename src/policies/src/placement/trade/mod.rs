//! `TraDE`'s components other than its placement algorithm, which is the policy `pga`.
//!
//! [`stress`] turns byte counters into a traffic graph, [`trigger`] decides when to compute a new
//! placement, [`knee`] derives the latency target, and [`filter`] selects the moves to apply.

#[doc(hidden)]
pub mod decision;
pub mod filter;
pub mod knee;
pub mod stress;
pub mod trigger;
