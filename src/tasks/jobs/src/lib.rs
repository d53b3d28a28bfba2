//! Runs users' programs on testbeds: [`wrap`], [`ci`], and the programs of plans on hosts.

pub mod ci;
pub mod remote_programs;
pub mod supervision;
pub mod wrap;
