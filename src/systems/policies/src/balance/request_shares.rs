//! [`Shares`]: distributes requests among instances in proportions that the caller sets.

use rand_chacha::ChaCha8Rng;

use super::InstanceId;
use super::smooth_weighted_round_robin::SmoothWeightedRoundRobin;

/// The instances known to a node, each with its share of the requests.
#[derive(Debug)]
pub struct Shares {
    instances: Vec<InstanceId>,
    swrr: SmoothWeightedRoundRobin,
    rng: ChaCha8Rng,
    /// True if shares have ever been set.
    is_decided: bool,
}

impl Shares {
    /// Creates an empty set. `rng` randomises the order of picks, so that nodes do not synchronise.
    pub fn new(rng: ChaCha8Rng) -> Self {
        Self {
            instances: Vec::new(),
            swrr: SmoothWeightedRoundRobin::default(),
            rng,
            is_decided: false,
        }
    }

    /// Returns the instances in insertion order.
    pub fn instances(&self) -> &[InstanceId] {
        &self.instances
    }

    /// Adds an instance. It gets no requests until the next `set`. Before the first `set`, all
    /// shares are equal.
    pub fn add(&mut self, instance: InstanceId) {
        self.swrr.insert(self.instances.len());
        self.instances.push(instance);
        if !self.is_decided {
            self.make_equal();
        }
    }

    /// Removes an instance and redistributes its share.
    pub fn remove(&mut self, instance: InstanceId) {
        if let Some(index) = self.instances.iter().position(|other| *other == instance) {
            self.instances.remove(index);
            self.swrr.remove(index);
        }
    }

    /// Sets the shares, in the order of [`instances`](Self::instances). They must sum to 1.
    pub fn set(&mut self, shares: &[f64]) {
        self.is_decided = true;
        self.swrr.set(shares.iter().copied(), &mut self.rng);
    }

    /// Sets shares that were computed for `instances`, ignoring those that were removed since.
    pub fn set_for(&mut self, instances: &[InstanceId], shares: &[f64]) {
        let current: Vec<f64> = self
            .instances
            .iter()
            .map(|instance| {
                instances
                    .iter()
                    .position(|other| other == instance)
                    .map_or(0.0, |index| shares[index])
            })
            .collect();
        let sum: f64 = current.iter().sum();
        if sum > 0.0 {
            let normalised: Vec<f64> = current.into_iter().map(|share| share / sum).collect();
            self.set(&normalised);
        }
    }

    /// Returns the instances with their shares, which sum to 1 unless the list is empty.
    pub fn shares(&self) -> Vec<(InstanceId, f64)> {
        self.instances
            .iter()
            .copied()
            .zip(self.swrr.shares())
            .collect()
    }

    fn make_equal(&mut self) {
        let share = 1.0 / self.instances.len() as f64;
        let shares = self.instances.iter().map(|_| share);
        self.swrr.set(shares, &mut self.rng);
    }

    /// Picks the next instance, or returns `None` if there are no instances. Falls back to equal
    /// shares if no remaining instance has a share.
    pub fn pick(&mut self) -> Option<InstanceId> {
        if let Some(index) = self.swrr.next() {
            return Some(self.instances[index]);
        }
        self.make_equal();
        self.swrr.next().map(|index| self.instances[index])
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;

    use super::*;

    fn count_picks(instances: [InstanceId; 3], shares: &mut Shares) -> [usize; 3] {
        let picked: Vec<_> = (0..60).filter_map(|_| shares.pick()).collect();
        instances.map(|instance| picked.iter().filter(|other| **other == instance).count())
    }

    #[test]
    fn requests_follow_the_shares() {
        let mut shares = Shares::new(ChaCha8Rng::seed_from_u64(1));
        assert_eq!(shares.pick(), None);
        let instances = [1, 2, 3].map(InstanceId);
        for instance in instances {
            shares.add(instance);
        }
        assert_eq!(count_picks(instances, &mut shares), [20, 20, 20]);
        shares.set(&[0.2, 0.8, 0.0]);
        assert_eq!(count_picks(instances, &mut shares), [12, 48, 0]);
        let expected: Vec<_> = instances.into_iter().zip([0.2, 0.8, 0.0]).collect();
        assert_eq!(shares.shares(), expected);
        shares.remove(InstanceId(2));
        assert_eq!(count_picks(instances, &mut shares), [60, 0, 0]);
        shares.remove(InstanceId(1));
        assert_eq!(count_picks(instances, &mut shares), [0, 0, 60]);
        shares.add(InstanceId(4));
        shares.set_for(&[1, 4, 3].map(InstanceId), &[0.5, 0.25, 0.25]);
        assert_eq!(count_picks(instances, &mut shares), [0, 0, 30]);
    }
}
