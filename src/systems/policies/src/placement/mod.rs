//! Service placement: assigns services to nodes so that their traffic sees low delay. Performs no
//! I/O.
//!
//! Randomness comes from a seeded stream, and the deadline is a closure.
//!
//! # The model
//!
//! A [`Problem`] has services with demands, nodes with capacities, edges with request and response
//! bytes, and one-way delays. A [`Placement`] gives each service a node. Its [`Cost`] is the sum
//! over all edges u → v of
//!
//! ```text
//! wf · requests(u, v) · delay(P(u), P(v))  +  wb · responses(u, v) · delay(P(v), P(u))
//! ```
//!
//! in kilobytes times milliseconds. With `wf` = `wb` = ½ and symmetric delays, this is equation (1)
//! of the TraDE paper applied to the stress of its equation (3). With `wf` = 1 and no responses, it
//! is equation (1) for arbitrary one-way delays.
//!
//! Capacities are hard constraints: [`Rank::beats`] prefers less overload first and lower cost
//! second. [`Overload::Priced`] selects the paper's penalty instead, which can trade overload for
//! cost. Moves are counted from [`Service::current`](problem::Service::current) and may have a
//! price and a limit.
//!
//! A problem may also have a workload, from which [`response_time`] predicts a second objective.
//!
//! # Writing a policy
//!
//! A policy is described by a [`Policy`] (name, parameters, constructor). Built-in policies are
//! listed in [`POLICIES`]; a custom binary registers its own with `longhaul::cli().placer(…)`. A
//! policy implements one of two traits:
//!
//! - A [`Placer`] takes the problem and returns a placement. [`start`] gives an initial placement
//!   to improve. An [`Evaluator`] tries a move in O(links of the service) with
//!   [`rank_after`](Evaluator::rank_after) and makes it with [`apply`](Evaluator::apply).
//! - A [`sequential_scheduling::Scorer`] takes a partly filled [`sequential_scheduling::Cluster`],
//!   an unplaced service and the nodes that it fits on. It scores each node from 0 to 100, as
//!   kube-scheduler expects. [`sequential_scheduling::OneByOne`] turns it into a placer.
//!
//! A placer must always respect [`Problem::allows`], and capacities where possible; the caller
//! ranks the result. It must poll [`TimeUp`] often enough to stop within milliseconds. It must draw
//! only from its [`Setting`]'s stream, so that the same problem, parameters and seed give the same
//! placement on every machine. `contract_tests.rs` tests every built-in policy against these rules.

mod anew;
mod assignment;
mod branch_and_bound;
mod check;
#[cfg(test)]
mod contract_tests;
mod cost;
mod exact_placer;
pub mod explain;
pub mod files;
pub mod generate;
mod incremental_evaluator;
mod keep_current;
mod kubernetes_scorer;
mod netmarks;
mod node_loads;
mod pair_evaluator;
pub mod parallel_greedy;
pub mod plugins;
mod policy_registry;
pub mod problem;
mod problem_input;
mod random_placer;
pub mod response_time;
pub mod search;
pub mod sequential_scheduling;
#[cfg(test)]
mod test_vectors;
pub mod trade;

pub use assignment::Placement;
pub use check::ProblemError;
pub use cost::{Cost, Objective, Overload, Rank, Valuation};
pub use incremental_evaluator::Evaluator;
pub use keep_current::start;
pub use kubernetes_scorer::Kubernetes;
pub use node_loads::Loads;
pub use policy_registry::{
    FALLBACK_NOTE, IGNORE_PROGRESS, NO_DEADLINE, OnProgress, POLICIES, Placed, Placer, Policy,
    Setting, TimeUp, add, build, find, policies,
};
pub use problem::Problem;
