//! The kinds of experiment that a plan can run.
//!
//! Each kind is a module that implements [`ExperimentKind`], with its own plan section, simulation,
//! lab and figures. Add a new one to [`KINDS`] and to `examples/schemas.rs`. A program registers
//! the kinds with the engine by naming this crate, at least with
//! `use longhaul_experiment_kinds as _`.
//!
//! ```
//! let kind = longhaul_experiment_kinds::KINDS.iter().find(|kind| kind.name() == "balancing");
//! let policies = kind.expect("a built-in kind").policies();
//! assert!(policies.iter().any(|policy| policy.name == "round-robin"));
//! ```

pub mod balancing;
pub mod chains;
pub mod domains;
mod drawn_order;
mod latency_distribution;
mod node_capacities;
mod node_selection;
pub mod placement;
pub mod programs;
pub mod rescheduling;
mod shared_plan_fields;
mod strategy_curves;
#[cfg(test)]
mod tests;
mod timeline;
mod trial_backend;

use longhaul_experiment::kind_registry::KindRegistration;
use longhaul_experiment::kind_traits::ExperimentKind;
use longhaul_experiment::plan::PolicyDescriptor;

/// All experiment kinds, in the order in which messages list them.
pub static KINDS: &[&dyn ExperimentKind] = &[
    &balancing::KIND,
    &placement::KIND,
    &rescheduling::KIND,
    &domains::KIND,
    &chains::KIND,
    &programs::KIND,
];

inventory::submit!(KindRegistration(KINDS));

/// Returns the policies of all experiment kinds. A policy name that several kinds share is listed
/// only for the first of them.
pub fn policies() -> Vec<PolicyDescriptor> {
    let mut all: Vec<PolicyDescriptor> = Vec::new();
    for policy in KINDS.iter().flat_map(|kind| kind.policies()) {
        if all.iter().all(|other| other.name != policy.name) {
            all.push(policy);
        }
    }
    all
}
