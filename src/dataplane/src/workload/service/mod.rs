//! A synthetic service. Each request waits in a FIFO queue for a core and occupies it for a service
//! time drawn from a known distribution. The service responds once that time has passed and any
//! downstream calls have completed. `Station` is pure; [`serve`] does the I/O.

mod burner;
mod calls;
pub mod command;
mod metrics;
mod overhead;
mod server;
mod station;

pub use calls::Application;
pub use server::{Ready, ServiceError, ServiceOptions, Work, serve};
pub use station::{Full, Station};
