//! The kinds of experiment.
//!
//! Each kind is a module with its own plan section, simulation, lab and figures. Add a new one to
//! [`KINDS`]; nothing else refers to it.

pub mod balancing;
pub mod chains;
#[doc(hidden)]
pub mod compat;
mod curves;
pub mod domains;
mod fields;
mod nodes;
pub mod placement;
pub mod programs;
pub mod rescheduling;
#[cfg(test)]
mod tests;
mod timeline;
mod world;

use longhaul_experiment::kind::{Kind, Policy};
use longhaul_experiment::registry::Kinds;

/// All experiment kinds, in the order in which messages list them.
pub static KINDS: &[&dyn Kind] = &[
    &balancing::KIND,
    &placement::KIND,
    &rescheduling::KIND,
    &domains::KIND,
    &chains::KIND,
    &programs::KIND,
];

inventory::submit!(Kinds(KINDS));

/// Returns the policies of all experiment kinds. A policy name that several kinds share is listed
/// only for the first of them.
pub fn policies() -> Vec<Policy> {
    let mut all: Vec<Policy> = Vec::new();
    for policy in KINDS.iter().flat_map(|kind| kind.policies()) {
        if all.iter().all(|other| other.name != policy.name) {
            all.push(policy);
        }
    }
    all
}
