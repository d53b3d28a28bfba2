//! Finds local containers and their networks, using the engines' command-line tools.

pub mod engine_cli;
pub mod engine_error;
pub mod inspect;
pub(crate) mod locate;
pub mod networks;
pub mod procfs;
pub mod published_ports;
