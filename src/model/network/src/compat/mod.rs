//! The methods of `Intended` as 0.2.0 released them, and their types.
//!
//! Experiment plans have an `Intended` in a public field, so the crate `longhaul` cannot wrap it as
//! it wraps the other network types. Only that crate and other `compat` modules use this one.

// Released signatures cannot change.
#![allow(clippy::needless_pass_by_value, clippy::trivially_copy_pass_by_ref)]

mod convert;
mod distribution;
mod impairment;
mod intended;
mod macros;
mod row;
mod trace_error;

pub use convert::{FromEngine, ToEngine, field_from_engine, field_to_engine, released};
pub use distribution::{Distribution, OwnTable, Tables};
pub use impairment::{Impairment, Jitter, Link, Netem, Queue, QueueError};
pub use intended::{LinkChange, PathChanges, PathRule, SetRows};
pub use ipnet::IpNet;
pub use row::{Downlink, NetworkIntent, PathIntent, Row, RowPath, SetPath};
pub use trace_error::{TraceError, TraceProblem};

pub use crate::{
    compat_display as display, compat_forward as forward, compat_mirror as mirror,
    compat_serialized as serialized, compat_wrapper as wrapper,
};
