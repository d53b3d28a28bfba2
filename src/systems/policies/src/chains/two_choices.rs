//! Picks the less loaded of two random replicas, so that stale loads cannot cause herding.

use super::scheduler_mode::{CHOICE, OWN, REFRESH, SIDECAR_TAKES, sidecars};
use super::{Chooser, Draw, Policy, Seen};

pub(super) const POLICY: Policy = Policy {
    name: "sidecars-two",
    what: "each sidecar compares two random replicas and picks the less loaded one",
    parameters: &[SIDECAR_TAKES, CHOICE, REFRESH, OWN],
    place: sidecars,
    build: |_| Box::new(TwoChoices),
};

#[derive(Debug)]
struct TwoChoices;

impl Chooser for TwoChoices {
    fn choose(&mut self, replicas: &[Seen], draw: Draw) -> usize {
        let first = draw(replicas.len());
        let second = draw(replicas.len());
        if replicas[second].load < replicas[first].load {
            second
        } else {
            first
        }
    }
}
