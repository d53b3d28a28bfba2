//! Policy parameters: their names, types, bounds and defaults. Performs no I/O.
//!
//! A policy declares its parameters once. Plans, sweeps, `longhaul policies` and the policy's
//! constructor all use that declaration, so an invalid value is rejected where it is written and
//! never reaches the policy.

mod definition;
mod parsing;
mod value;

pub use definition::{Definition, Kind};
pub use parsing::{Given, Parameters};
pub use value::Value;

use longhaul_core::sanitize::excerpt;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ParameterError {
    #[error("`{}` is not a parameter of {policy}; its parameters: {known}", excerpt(.name))]
    Unknown {
        name: String,
        policy: &'static str,
        /// The policy's parameter names, separated by commas.
        known: String,
    },
    #[error("invalid value `{}` for {name}; expected {wanted}", excerpt(.text))]
    Value {
        name: &'static str,
        text: String,
        /// Valid values, as text.
        wanted: String,
    },
}
