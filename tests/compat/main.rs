//! Compatibility with earlier releases: this version must accept their files, their running
//! processes and their command-line options. `tests/compat/api` checks the Rust API.
#![allow(clippy::unwrap_used)]
// These tests call the released methods that the engine must not.
#![allow(clippy::disallowed_methods)]

/// Unchanged benches of the first release, which must keep compiling.
#[allow(dead_code, clippy::all, clippy::pedantic)]
mod benches {
    mod balance_decisions;
    mod scheduler_plugins;
}
mod experiments;
mod files;
mod hosts;
mod lab;
mod library;
mod managers;
mod new_settings;
mod options;
mod program;
mod recorded;
mod release_folder;
mod unused_inputs;
mod v0_2;
mod v0_3;
mod v0_4;
mod v0_5;
mod v0_6;
mod v0_7;
