//! Network latency emulation and measurement: the `longhaul` command as a library.
//!
//! Use this crate to add your own policies to the command, with [`cli()`]: load balancers
//! ([`balance`]), placers ([`placement`]) and schedulers of call chains ([`chains`]). [`matrix`]
//! reads delay matrices. For emulated networks in `cargo test`, use the crate `longhaul-lab`.
//!
//! The other modules are internal to the command and hidden from the documentation. Those that were
//! public in an earlier release keep working.
//!
//! ```
//! use longhaul::matrix::{self, ReadOptions};
//!
//! let csv = b",paris,tokyo\nparis,0,115\ntokyo,117,0\n";
//! let delays = matrix::parse("net.csv", csv, ReadOptions::default())?;
//! assert_eq!(delays.round_trip(0, 1).as_millis_f64(), 232.0);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

#![warn(missing_docs)]

pub mod cli;
mod compat;
mod facade;

/// Returns the `longhaul` command line, to which you can add your own policies:
///
/// ```no_run
/// # use std::process::ExitCode;
/// # use longhaul::{balance, placement};
/// # mod mine { pub static POLICY: &super::balance::Policy = super::balance::POLICIES[0]; }
/// # mod outward { pub static POLICY: &super::placement::Policy = super::placement::POLICIES[0]; }
/// fn main() -> ExitCode {
///     longhaul::cli().balancer(&mine::POLICY).placer(&outward::POLICY).main()
/// }
/// ```
///
/// See `examples/own_policies` for a complete program.
pub fn cli() -> cli::Commands {
    cli::Commands::default()
}

pub use facade::basics::{
    formats, host, input, program, random, sheet, storage, terminal, topology, units, wording, yaml,
};
pub use facade::experiments::{consensus, experiment, proxy, report, serving, workload};
pub use facade::matrices::matrix;
pub use facade::network::{intended, netlink, shaping, sim, tc, timeline};
pub use facade::policies::{balance, chains, parameters, placement};
pub use facade::testbeds::{agent, inventory, kubernetes, measure, testbed};
