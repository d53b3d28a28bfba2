//! Round robin: picks every instance in turn, in order of ID.

use rand_chacha::ChaCha8Rng;

use crate::parameters::{Definition, Kind, Value};
use longhaul_core::random;
use longhaul_core::units::{Moment, Rtt};

use super::{Balancer, InstanceId, Policy, RequestId, Setting};

/// Parameter that selects the first instance to pick. Balancers that start at the same instance and
/// get requests at the same steady rate stay synchronised, so each instance gets the requests of
/// all balancers at once.
pub(super) const START: Definition = Definition {
    name: "start",
    what: "instance to start with: a random one, or the one with the lowest number",
    kind: Kind::Choice(&["drawn", "lowest"]),
    default: Value::Choice("drawn"),
};

/// Source of the random starting index. The index is redrawn after an instance is added, because
/// balancers that knew only one instance would otherwise all be at the same index.
#[derive(Debug, Default)]
pub(super) struct RandomStartIndex {
    /// Generator for the starting index, or `None` to start at the lowest ID.
    rng: Option<ChaCha8Rng>,
    due: bool,
}

impl RandomStartIndex {
    pub(super) fn new(setting: Setting) -> Self {
        Self {
            rng: (setting.parameters.choice(START.name) == "drawn").then_some(setting.stream),
            due: false,
        }
    }

    /// Makes the next [`draw`](Self::draw) return a new index.
    pub(super) fn request_redraw(&mut self) {
        self.due = true;
    }

    /// Returns a random index below `count` if a redraw is due.
    pub(super) fn draw(&mut self, count: usize) -> Option<usize> {
        let due = std::mem::take(&mut self.due);
        let rng = self.rng.as_mut().filter(|_| due)?;
        Some(random::below(rng, count))
    }
}

pub(super) const POLICY: Policy = Policy {
    name: "round-robin",
    what: "picks every instance in turn, regardless of distance and load",
    parameters: &[START],
    build: |setting| {
        Box::new(RoundRobin {
            start: RandomStartIndex::new(setting),
            ..RoundRobin::default()
        })
    },
};

#[derive(Debug, Default)]
struct RoundRobin {
    instances: Vec<InstanceId>,
    /// Index of the next instance to pick.
    next: usize,
    start: RandomStartIndex,
}

impl Balancer for RoundRobin {
    fn add(&mut self, _now: Moment, instance: InstanceId, _rtt: Option<Rtt>) {
        if let Err(index) = self.instances.binary_search(&instance) {
            self.instances.insert(index, instance);
            // An insertion before the next instance does not change which one is next.
            self.next += usize::from(index < self.next);
            self.start.request_redraw();
        }
    }

    fn remove(&mut self, _now: Moment, instance: InstanceId) {
        if let Ok(index) = self.instances.binary_search(&instance) {
            self.instances.remove(index);
            self.next -= usize::from(index < self.next);
        }
    }

    fn pick(&mut self, _now: Moment, _request: RequestId) -> Option<InstanceId> {
        self.next = self.start.draw(self.instances.len()).unwrap_or(self.next);
        if self.next >= self.instances.len() {
            self.next = 0;
        }
        let picked = self.instances.get(self.next).copied();
        self.next += 1;
        picked
    }

    fn weights(&self) -> Vec<(InstanceId, f64)> {
        let share = 1.0 / self.instances.len() as f64;
        self.instances
            .iter()
            .map(|instance| (*instance, share))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn picks(balancer: &mut RoundRobin, count: u64) -> Vec<u32> {
        (0..count)
            .map(RequestId)
            .filter_map(|request| balancer.pick(Moment::START, request))
            .map(|instance| instance.0)
            .collect()
    }

    #[test]
    fn rotation_survives_membership_changes() {
        let mut balancer = RoundRobin::default();
        assert_eq!(picks(&mut balancer, 2), [0_u32; 0]);
        for instance in [3, 1, 2] {
            balancer.add(Moment::START, InstanceId(instance), None);
        }
        assert_eq!(picks(&mut balancer, 5), [1, 2, 3, 1, 2]);
        balancer.add(Moment::START, InstanceId(0), None);
        assert_eq!(picks(&mut balancer, 2), [3, 0]);
        balancer.remove(Moment::START, InstanceId(0));
        assert_eq!(picks(&mut balancer, 3), [1, 2, 3]);
    }
}
