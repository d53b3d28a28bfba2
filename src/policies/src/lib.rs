//! Policies. All are pure: time and randomness are arguments.
//!
//! - [`parameters`]: typed policy parameters.
//! - [`balance`]: which instance of a service gets the next request.
//! - [`placement`]: which node each service runs on.

pub mod balance;
pub mod chains;
mod custom_policy_registry;
pub mod parameters;
pub mod placement;

pub use custom_policy_registry::RegistrationError;
