//! Runs the user's commands beside a testbed, and receives the signals that end them.

mod error;
mod lab_command;
pub mod process_tree;
mod signal_queue;

pub use error::SupervisionError;
pub use lab_command::{CommandOutcome, LabCommandOptions, run_command};
pub use signal_queue::SignalQueue;
