//! Picks the replica with the lowest weighted sum of load, latency and carbon intensity.

use super::scheduler_mode::{
    CENTRAL_TAKES, CHOICE, OWN, REFRESH, SCHEDULERS, SIDECAR_TAKES, SOLVER, THROUGH, central,
    sidecars,
};
use super::{Chooser, Draw, Policy, Seen};
use crate::parameters::{Definition, Kind, Parameters, Value};

const LOAD: Definition = weight("load", "weight of a replica's load in its score", 0.5);
const LATENCY: Definition = weight(
    "latency",
    "weight of the latency to a replica in its score",
    0.3,
);
const CARBON: Definition = weight(
    "carbon",
    "weight of the carbon intensity of a replica's region",
    0.2,
);

const fn weight(name: &'static str, what: &'static str, default: f64) -> Definition {
    Definition {
        name,
        what,
        kind: Kind::Number(0.0, 1_000.0),
        default: Value::Number(default),
    }
}

/// The variant in which a central scheduler chooses the replicas for whole chains.
pub(super) const CENTRAL: Policy = Policy {
    name: "central",
    what: "one scheduler, which knows all current loads, chooses the hosts of the whole chain",
    parameters: &[
        CENTRAL_TAKES,
        SOLVER,
        SCHEDULERS,
        THROUGH,
        LOAD,
        LATENCY,
        CARBON,
    ],
    place: central,
    build,
};

/// The variant in which a sidecar at every service chooses the next hop.
pub(super) const SIDECARS: Policy = Policy {
    name: "sidecars",
    what: "the sidecar of each service chooses the next host from its own, possibly stale, view of the loads",
    parameters: &[SIDECAR_TAKES, CHOICE, REFRESH, OWN, LOAD, LATENCY, CARBON],
    place: sidecars,
    build,
};

fn build(parameters: &Parameters) -> Box<dyn Chooser> {
    Box::new(WeightedChooser {
        load: parameters.number(LOAD.name),
        latency: parameters.number(LATENCY.name),
        carbon: parameters.number(CARBON.name),
    })
}

/// Weights of the terms of a replica's score.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) struct WeightedChooser {
    pub(super) load: f64,
    pub(super) latency: f64,
    pub(super) carbon: f64,
}

/// Tolerance within which two scores are equal.
const TOLERANCE: f64 = 1e-12;

/// Load at which a replica counts as full.
const FULL: f64 = 1.0 - 1e-9;

impl Chooser for WeightedChooser {
    /// Ignores full replicas unless all are full. Ties are broken randomly, so that sidecars with
    /// the same load data do not all pick the same replica.
    fn choose(&mut self, replicas: &[Seen], draw: Draw) -> usize {
        let has_capacity = replicas.iter().any(|replica| replica.load < FULL);
        let mut best = 0;
        let mut best_score = f64::INFINITY;
        let mut ties = 0;
        for (index, replica) in replicas.iter().enumerate() {
            if has_capacity && replica.load >= FULL {
                continue;
            }
            let score = self.load * replica.load
                + self.latency * replica.latency
                + self.carbon * replica.carbon;
            if score < best_score - TOLERANCE {
                best = index;
                best_score = score;
                ties = 1;
            } else if score < best_score + TOLERANCE {
                // Reservoir sampling: each tied replica is equally likely.
                ties += 1;
                if draw(ties) == 0 {
                    best = index;
                }
            }
        }
        best
    }
}
