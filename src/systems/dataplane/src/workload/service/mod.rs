//! A synthetic service. Each request waits in a FIFO queue for a core and occupies it for a service
//! time drawn from a known distribution. The service responds once that time has passed and any
//! downstream calls have completed. `CoreQueue` is pure; [`serve`] does the I/O.

pub mod command;
mod core_queue;
mod cpu_overhead;
mod cpu_workers;
mod downstream_calls;
mod metrics;
mod node_cpu;
mod server;

pub use core_queue::{CoreQueue, QueueFull};
pub use downstream_calls::ApplicationContext;
pub use server::{ReadyCallback, ServiceError, ServiceOptions, ServiceTimeMode, serve};
