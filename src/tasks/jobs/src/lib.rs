//! Runs users' programs on testbeds: [`wrap`], [`ci`], and the programs of plans on hosts.

pub mod ci;
pub mod remote_programs;
pub mod supervision;
pub mod wrap;

/// Tells a user of the commands how to allow a fault or a job without traffic.
pub const OPT_OUT: &str = "add --require-traffic=no";
