//! Network latency emulation and measurement: the `longhaul` command as a library.
//!
//! Use this crate to add your own policies to the command, with [`cli()`]: load balancers
//! ([`balance`]), placers ([`placement`]) and schedulers of call chains ([`chains`]). [`matrix`]
//! reads delay matrices. For emulated networks in `cargo test`, use the crate `longhaul-lab`.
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

mod cli;

// The integration tests walk the commands and their options.
#[doc(hidden)]
pub use cli::Cli;
pub use cli::Commands;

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
pub fn cli() -> Commands {
    Commands::default()
}

pub mod balance {
    //! Request balancing: picks the instance of a service for each request.
    //!
    //! A policy implements [`Balancer`], and a [`Policy`] gives its name, parameters and
    //! constructor. [`Roster`] stores state per instance, and [`Flights`] per request. Time is an
    //! argument and randomness comes from the [`Setting`], so the simulator and the proxy run the
    //! same code.

    pub use longhaul_policies::balance::{
        Balancer, Completion, Flights, InstanceId, Outcome, POLICIES, Policy, Qos, Questions,
        RequestId, Roster, Setting, Ticket,
    };

    /// The best possible weights, computed with complete information, and the regret of others.
    pub mod oracle {
        pub use longhaul_policies::balance::oracle::{
            Best, Demand, OracleError, PerSecond, ServiceTime, best_alone, best_shares, chances,
            regret, variation,
        };
    }
}

/// Replica selection for chains of services. A policy implements [`Chooser`](chains::Chooser).
pub mod chains {
    pub use longhaul_policies::chains::{
        CHOICE, Central, Chooser, Draw, OWN, Place, Policy, REFRESH, SIDECAR_TAKES, Seen, Sidecars,
        Solver, sidecars,
    };
}

/// Delay matrices, and reading them from the contents of a file.
pub mod matrix {
    pub use longhaul_formats::{ReadError, ReadOptions, RowEnds, RttSplit, parse};
    pub use longhaul_matrix::{DelayMatrix, MatrixError, Metadata};
}

/// The parameters of a policy: their names, types, bounds and defaults.
///
/// Plans, sweeps and `longhaul policies` use a policy's declaration, so an invalid value is
/// rejected where it is written and never reaches the policy.
pub mod parameters {
    pub use longhaul_policies::parameters::{
        Definition, Given, Kind, ParameterError, Parameters, Value,
    };
}

pub mod placement {
    //! Service placement: assigns services to nodes so that their traffic sees low delay.
    //!
    //! A [`Problem`] has services with demands, nodes with capacities, edges with request and
    //! response bytes, and one-way delays. A [`Placement`] gives each service a node. Its [`Cost`]
    //! is the sum over all edges of their bytes times their delay. [`Rank::beats`] prefers less
    //! overload first, and a lower cost second.
    //!
    //! A policy implements [`Placer`], and a [`Policy`] gives its name, parameters and constructor.
    //! [`start`] returns a first placement to improve. An [`Evaluator`] tries a move with
    //! [`rank_after`](Evaluator::rank_after), and makes it with [`apply`](Evaluator::apply).
    //!
    //! A placer must always respect [`Problem::allows`], and capacities where possible. It must
    //! poll [`TimeUp`] often enough to stop within milliseconds. It must draw only from its
    //! [`Setting`]'s stream, so that a seed gives the same placement on every machine.

    pub use longhaul_policies::placement::{
        Cost, Evaluator, Loads, Objective, OnProgress, Overload, POLICIES, Placed, Placement,
        Placer, Policy, Problem, ProblemError, Rank, Setting, TimeUp, Valuation, start,
    };

    /// The parts of a [`Problem`].
    pub mod problem {
        pub use longhaul_policies::placement::problem::{
            Draft, Edge, Host, Link, Resource, Service, ServiceIndex, Weights,
        };
    }

    /// Places one service at a time, as kube-scheduler does. A [`Scorer`](scheduling::Scorer) rates
    /// the nodes from 0 to 100, and [`OneByOne`](scheduling::OneByOne) turns it into a [`Placer`].
    pub mod scheduling {
        pub use longhaul_policies::placement::sequential_scheduling::{
            Cluster, OneByOne, Scorer, Ties, schedule,
        };
    }

    /// Schedulers that place a whole group of services at once.
    pub mod plugins {
        pub use longhaul_policies::placement::plugins::{
            GroupPlan, GroupScheduler, Objectives, Parts,
        };

        /// Uses the result of a slow scheduler if it arrives in time, and else that of a fast one.
        pub mod tiered {
            pub use longhaul_policies::placement::plugins::tiered_scoring::{
                Clock, Question, Step, Still, Tier, Tiered,
            };
        }
    }
}

/// Random streams that are derived from one seed, and give the same values on every machine.
pub mod random {
    pub use longhaul_core::random::{ChaCha8Rng, unit_interval};
}

/// Names and indices of nodes.
pub mod topology {
    pub use longhaul_core::topology::{NameError, NodeIndex, NodeName};
}

/// Times in integer nanoseconds. A one-way delay and a round-trip time are different types, so
/// code that mixes them does not compile.
pub mod units {
    pub use longhaul_core::units::{Delay, DelayUnit, Deviation, Moment, Rtt, Span, UnitError};
}
