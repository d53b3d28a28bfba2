//! Test helpers shared by all crates.
//!
//! A test never passes silently without its checks. If something optional is missing, it calls
//! `skip`. If something essential is missing, it panics with the command that installs it.

// Every function here reports a failure by panicking, as assertions do.
#![allow(clippy::missing_panics_doc)]

pub mod accuracy;
pub mod contract;
pub mod executable;
pub mod fixtures;
mod holder;
pub mod manual;
pub mod messages;
pub mod namespaces;
pub mod programs;
#[cfg(test)]
mod runner_tests;
pub mod scheduling;
pub mod seeds;
pub mod shaping;
mod skip;
mod wait;

pub use holder::Holder;
pub use skip::{root_or_skip, skip};
pub use wait::{uninterrupted, wait_until, wait_within};

/// Turns off the PNG and PDF copies of pictures. A test that checks them removes this variable.
pub const SVG_ONLY: &str = "LONGHAUL_SVG_ONLY";

/// Variables for every command. Keeping the CPUs awake would keep all of them busy,
/// and some hypervisors then pause the guest.
pub const ENVIRONMENT: [(&str, &str); 2] = [("LONGHAUL_KEEP_AWAKE", "no"), (SVG_ONLY, "1")];

/// Runs `body` of the calling test with [`ENVIRONMENT`], in a new process if this one lacks it.
pub fn with_environment(body: impl FnOnce()) {
    if ENVIRONMENT
        .iter()
        .all(|(name, _)| std::env::var_os(name).is_some())
    {
        body();
    } else {
        namespaces::rerun_under(&mut programs::command("env"), &test_name(), "1");
    }
}

/// Returns `true` if the test runs as root, possibly of a user namespace.
pub fn is_root() -> bool {
    nix::unistd::geteuid().is_root()
}

/// Returns the name of the calling test, which the test runner gives to its thread.
fn test_name() -> String {
    let thread = std::thread::current();
    thread.name().unwrap_or("unnamed test").to_owned()
}
