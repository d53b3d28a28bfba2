//! Network latency emulation and measurement: the `longhaul` command as a library.
//!
//! Use this crate to add your own policies to the command, with [`cli()`]: load balancers
//! ([`balance`]), placers ([`placement`]) and schedulers of call chains ([`chains`]). [`matrix`]
//! reads delay matrices. For emulated networks in `cargo test`, use the crate `longhaul-lab`.
//!
//! The other modules are internal to the command and hidden from the documentation. Those that were
//! public in an earlier release keep working.

#![warn(missing_docs)]

pub mod cli;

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

/// Delay matrices: their file formats, generators, statistics and comparison.
pub mod matrix {
    pub use longhaul_formats::*;
    pub use longhaul_matrix::*;
}

pub use longhaul_core::{random, topology, units};
pub use longhaul_policies::{balance, chains, parameters, placement};

#[doc(hidden)]
pub use {
    longhaul_agent as agent, longhaul_consensus as consensus,
    longhaul_core::{formats, host, input, program, sheet, storage, terminal, wording, yaml},
    longhaul_dataplane::{proxy, serving, workload},
    longhaul_experiment as experiment, longhaul_kubernetes as kubernetes,
    longhaul_measure as measure,
    longhaul_network::{intended, timeline},
    longhaul_report as report, longhaul_shaping as shaping, longhaul_sim as sim,
    longhaul_tc::{self as tc, netlink},
    longhaul_testbed::{self as testbed, inventory},
};
