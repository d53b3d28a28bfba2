//! Experiments: plans, trials, run directories and the experiment kinds.
//!
//! Each kind is a module with its own plan section, simulation, lab and figures. Register a new one
//! in [`KINDS`]; nothing else refers to it.
//!
//! - [`plan`]: pure; parses and validates YAML into a [`plan::Plan`], and derives its trials.
//! - [`kind`]: the traits that an experiment kind implements.
//! - [`run`]: the runner and the run directory.
//! - `campaign`: runs that are split over machines, merged, or repeated until they are decided.
//! - [`lab`]: shared code for trials with real processes.
//! - [`report`]: verdicts, tables, figures and the page that are derived from a run directory.

pub mod balancing;
#[doc(hidden)]
pub mod campaign;
pub mod chains;
pub mod claims;
#[doc(hidden)]
pub mod compat;
mod curves;
pub mod domains;
mod fields;
pub mod kind;
pub mod lab;
mod link;
mod listing;
mod nodes;
mod outcome;
pub mod placement;
pub mod plan;
pub mod programs;
pub mod report;
pub mod rescheduling;
pub mod run;
pub mod table;
mod time_scale;
mod timeline;
mod world;

use serde::de::{Deserialize, Deserializer, Error};
use serde_json::{Map, Value};

use self::kind::{Facts, Kind, Policy};

/// All experiment kinds, in the order in which messages list them.
pub static KINDS: &[&dyn Kind] = &[
    &balancing::KIND,
    &placement::KIND,
    &rescheduling::KIND,
    &domains::KIND,
    &chains::KIND,
    &programs::KIND,
];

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

impl<'de> Deserialize<'de> for Facts {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        for (name, written) in Map::<String, Value>::deserialize(deserializer)? {
            if let Some(kind) = KINDS.iter().find(|kind| kind.name() == name) {
                return kind.facts(written).map_err(D::Error::custom);
            }
        }
        Err(D::Error::custom(
            "an experiment of a kind that this longhaul does not know",
        ))
    }
}
