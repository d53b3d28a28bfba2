//! Replica selection for service chains, either hop by hop in sidecars or centrally for the whole
//! chain.

mod first_least_loaded;
pub mod integer_program;
pub mod label_setting;
mod scheduler_mode;
mod two_choices;
mod weighted_chooser;

pub use scheduler_mode::{
    CENTRAL_TAKES, CHOICE, Central, OWN, Place, REFRESH, SCHEDULERS, SIDECAR_TAKES, SOLVER,
    Sidecars, Solver, THROUGH, central, sidecars,
};

use crate::custom_policy_registry::{CustomPolicyRegistry, RegistrationError};
use crate::parameters::{Definition, Parameters};

/// Description of a chain policy, as used by the command line and plans.
#[derive(Debug, Clone, Copy)]
pub struct Policy {
    pub name: &'static str,
    /// Description in one sentence.
    pub what: &'static str,
    /// Parameters of the policy, including those of the central scheduler or sidecars that run it.
    pub parameters: &'static [Definition],
    /// Returns the component that makes the decisions, as configured by the parameters.
    pub place: fn(&Parameters) -> Place,
    pub build: fn(&Parameters) -> Box<dyn Chooser>,
}

/// The built-in policies. Add new ones here.
pub const POLICIES: &[&Policy] = &[
    &weighted_chooser::CENTRAL,
    &weighted_chooser::SIDECARS,
    &two_choices::POLICY,
    &first_least_loaded::POLICY,
];

/// Policies registered by a custom binary.
static CUSTOM: CustomPolicyRegistry<Policy> = CustomPolicyRegistry::new();

/// Registers policies in addition to [`POLICIES`]. Must be called at most once, before any lookup.
pub fn add(policies: Vec<&'static Policy>) -> Result<(), RegistrationError> {
    CUSTOM.add(policies)
}

/// Returns all policies, the built-in ones first.
pub fn policies() -> impl Iterator<Item = &'static Policy> {
    POLICIES.iter().chain(CUSTOM.all()).copied()
}

pub fn find(name: &str) -> Option<&'static Policy> {
    policies().find(|policy| policy.name == name)
}

/// A function that draws a random number below its argument.
pub type Draw<'a> = &'a mut dyn FnMut(usize) -> usize;

/// Chooses one replica of the next service.
pub trait Chooser {
    /// Returns the index of the chosen replica. `replicas` is never empty.
    fn choose(&mut self, replicas: &[Seen], draw: Draw) -> usize;
}

/// The metrics of a replica as seen by a `Chooser`. Each value ranges from 0 to about 1.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Seen {
    /// Estimated fraction of the replica's capacity that is in use.
    pub load: f64,
    /// Latency to the replica, as a fraction of the highest latency.
    pub latency: f64,
    /// Carbon intensity relative to the highest intensity.
    pub carbon: f64,
}

/// The candidate replicas for each hop of a chain.
#[derive(Debug, Clone, PartialEq)]
pub struct Chain {
    /// The replicas with free capacity, by hop.
    pub hops: Vec<Vec<Replica>>,
    /// Latencies between regions in milliseconds. The diagonal holds those within a region.
    pub latencies: Vec<Vec<f64>>,
    /// Region of the client.
    pub client: usize,
    /// Upper bound on the total latency, in milliseconds.
    pub longest: f64,
}

/// A replica of a service.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Replica {
    pub region: usize,
    /// Emission of one request on this replica, in micrograms of carbon dioxide.
    pub emission: f64,
}

/// A path through a chain, with one replica chosen for each hop.
#[derive(Debug, Clone, PartialEq)]
pub struct Path {
    /// Index of the chosen replica for each hop.
    pub places: Vec<usize>,
    /// Emission of the request, in micrograms.
    pub emission: f64,
}

impl Chain {
    /// Returns the emission of a path and its total latency in milliseconds.
    pub fn value(&self, places: &[usize]) -> (f64, f64) {
        let mut emission = 0.0;
        let mut latency = 0.0;
        let mut region = self.client;
        for (replicas, index) in self.hops.iter().zip(places) {
            let replica = replicas[*index];
            emission += replica.emission;
            latency += self.latencies[region][replica.region];
            region = replica.region;
        }
        (emission, latency)
    }
}

#[cfg(test)]
mod tests;
