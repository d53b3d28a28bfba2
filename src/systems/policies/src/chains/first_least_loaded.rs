//! Picks the first of the least loaded replicas, without random tie-breaking.

use super::scheduler_mode::{CHOICE, OWN, REFRESH, SIDECAR_TAKES, sidecars};
use super::{Chooser, Draw, Policy, Seen};

pub(super) const POLICY: Policy = Policy {
    name: "sidecars-first",
    what: "each sidecar picks the first of the least loaded replicas, so all sidecars break ties the same way",
    parameters: &[SIDECAR_TAKES, CHOICE, REFRESH, OWN],
    place: sidecars,
    build: |_| Box::new(FirstLeastLoaded),
};

#[derive(Debug)]
struct FirstLeastLoaded;

impl Chooser for FirstLeastLoaded {
    fn choose(&mut self, replicas: &[Seen], _: Draw) -> usize {
        replicas
            .iter()
            .map(|replica| replica.load)
            .enumerate()
            .min_by(|a, b| a.1.total_cmp(&b.1))
            .map_or(0, |(index, _)| index)
    }
}
