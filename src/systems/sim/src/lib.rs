//! Discrete-event simulation. Pure: the same inputs and seed give identical results.
//!
//! - [`EventQueue`]: events in time order; simultaneous ones in the order of scheduling.
//! - [`RandomStreams`]: an independent random stream per component, so that an extra draw in one
//!   does not affect the others.
//! - [`FifoServer`], [`ProcessorSharingServer`]: server models.
//! - [`SharedCpu`]: the cores of a node, which several servers share.
//! - [`SimulatedNetwork`]: packet delays from a matrix, with jitter and loss from
//!   [`JitterAndLoss`].
//! - [`PathRates`]: the time that messages take on paths with a rate limit.
//!
//! ```
//! use longhaul_core::units::{Moment, Span};
//! use longhaul_sim::EventQueue;
//!
//! let mut events = EventQueue::new();
//! events.after(Span::from_millis(500), "timeout");
//! events.after(Span::from_millis(232), "reply");
//!
//! let end = Moment::from_millis(300);
//! assert_eq!(events.next_until(end), Some((Moment::from_millis(232), "reply")));
//! assert_eq!(events.next_until(end), None);
//! ```

mod event_queue;
mod fifo_server;
mod jitter_and_loss;
mod network;
mod path_rates;
mod processor_sharing;
mod shared_cpu;

pub use event_queue::EventQueue;
pub use fifo_server::FifoServer;
pub use jitter_and_loss::JitterAndLoss;
pub use longhaul_core::random::{RandomStreams, unit_interval};
pub use network::{SendOutcome, SimulatedNetwork};
pub use path_rates::PathRates;
pub use processor_sharing::ProcessorSharingServer;
pub use shared_cpu::{CpuProgress, SharedCpu};
