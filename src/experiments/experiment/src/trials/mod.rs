//! Resolves a plan with its kind of experiment, and expands it into trials. Performs no I/O. The
//! caller reads the files.
//!
//! ```text
//! text ─plan::document─► located fields ─build─► Plan ─trials─► Trial, Trial, …
//! ```
//!
//! A [`Plan`] has one point per sweep value, each with topologies, strategies and a scenario.

pub(crate) mod build;
mod campaign_metadata;
mod expansion;
mod kind_lookup;
mod load;
mod network_notes;
mod resolved_plan;
mod single_trial_plan;
mod strategy;
mod testbed_checks;
mod undecidable_claims;

pub(crate) use campaign_metadata::CampaignMetadata;
pub use resolved_plan::Plan;
