//! Proximity: picks instances at random, preferring near ones. This is the *proxy-mity* baseline by
//! QEdgeProxy's authors.
//!
//! wᵢ = (1 − α)/N + α · e^(−lᵢ/s) / Σⱼ e^(−lⱼ/s), with round-trip times lᵢ of at least `floor` and
//! the scale s. With `nearest`, all of α goes to the nearest instance instead, split equally on
//! ties.

use rand_chacha::ChaCha8Rng;

use crate::parameters::{Definition, Kind, Value};
use longhaul_core::units::{Moment, Rtt, Span};

use super::instance_list::Roster;
use super::{Balancer, InstanceId, Policy, RequestId, Setting};
use longhaul_core::random::unit_interval;

const ALPHA: Definition = Definition {
    name: "alpha",
    what: "share of requests that favour nearby instances (α); the rest is spread evenly",
    kind: Kind::Number(0.0, 1.0),
    default: Value::Number(0.8),
};

const NEAREST: Definition = Definition {
    name: "nearest",
    what: "whether all requests that favour nearby instances go to the single nearest one",
    kind: Kind::Flag,
    default: Value::Flag(false),
};

const SCALE: Definition = Definition {
    name: "scale",
    what: "increase in round-trip time that reduces an instance's share by a factor of e",
    kind: Kind::Time(Span::from_micros(1), Span::from_secs(60)),
    default: Value::Time(Span::from_millis(2)),
};

const FLOOR: Definition = Definition {
    name: "floor",
    what: "minimum round-trip time; shorter times are rounded up to it",
    kind: Kind::Time(Span::ZERO, Span::from_secs(60)),
    default: Value::Time(Span::from_millis(3)),
};

const WEIGHTS: Definition = Definition {
    name: "weights",
    what: "whether the instances' weights are computed once, or updated as round-trip times change",
    kind: Kind::Choice(&["fixed", "followed"]),
    default: Value::Choice("fixed"),
};

const INTERVAL: Definition = Definition {
    name: "interval",
    what: "interval between weight updates if `weights` is `followed`",
    kind: Kind::Time(Span::from_millis(1), Span::from_secs(86_400)),
    default: Value::Time(Span::from_secs(120)),
};

pub(super) const POLICY: Policy = Policy {
    name: "proximity",
    what: "picks at random with a preference for nearby instances, or always picks the nearest",
    parameters: &[ALPHA, NEAREST, SCALE, FLOOR, WEIGHTS, INTERVAL],
    build: |setting| Box::new(Proximity::new(setting)),
};

#[derive(Debug)]
struct Proximity {
    /// The RTT in use for each instance, if known.
    instances: Roster<Option<Rtt>>,
    /// Cumulative request shares by instance index, for weighted sampling.
    cumulative: Vec<f64>,
    rule: WeightingRule,
    /// Update interval; `None` if the shares are fixed.
    interval: Option<Span>,
    rng: ChaCha8Rng,
}

/// The rule that converts round-trip times into request shares.
#[derive(Debug, Clone, Copy)]
struct WeightingRule {
    alpha: f64,
    nearest: bool,
    scale: Span,
    floor: Rtt,
}

impl WeightingRule {
    /// Returns each instance's share of the requests. An instance with unknown RTT gets only the
    /// uniform term (1 − α)/N. If no RTT is known, all shares are equal.
    fn shares(self, rtts: &[Option<Rtt>]) -> Vec<f64> {
        let even = 1.0 / rtts.len() as f64;
        let Some(min_rtt) = rtts.iter().flatten().min().copied() else {
            return vec![even; rtts.len()];
        };
        let near: Vec<f64> = rtts
            .iter()
            .map(|rtt| match rtt {
                None => 0.0,
                Some(rtt) if self.nearest => f64::from(u8::from(*rtt == min_rtt)),
                // Subtracting the minimum gives the same shares and keeps the sum from
                // underflowing.
                Some(rtt) => {
                    let further = (*rtt).max(self.floor).deviation(min_rtt.max(self.floor));
                    libm::exp(-further.as_millis_f64() / self.scale.as_millis_f64())
                }
            })
            .collect();
        let sum: f64 = near.iter().sum();
        near.into_iter()
            .map(|near| (1.0 - self.alpha) * even + self.alpha * near / sum)
            .collect()
    }
}

impl Proximity {
    fn new(setting: Setting) -> Self {
        let parameters = &setting.parameters;
        let rule = WeightingRule {
            alpha: parameters.number(ALPHA.name),
            nearest: parameters.flag(NEAREST.name),
            scale: parameters.time(SCALE.name),
            floor: Rtt::from_nanos(parameters.time(FLOOR.name).as_nanos()),
        };
        let followed = parameters.choice(WEIGHTS.name) == "followed";
        let interval = followed.then(|| parameters.time(INTERVAL.name));
        Self {
            instances: Roster::default(),
            cumulative: Vec::new(),
            rule,
            interval,
            rng: setting.stream,
        }
    }

    fn update_shares(&mut self) {
        let mut sum = 0.0;
        self.cumulative = self.rule.shares(self.instances.kept());
        for share in &mut self.cumulative {
            sum += *share;
            *share = sum;
        }
    }
}

impl Balancer for Proximity {
    fn add(&mut self, _now: Moment, instance: InstanceId, rtt: Option<Rtt>) {
        if self.instances.insert(instance, rtt).is_some() {
            self.update_shares();
        }
    }

    fn remove(&mut self, _now: Moment, instance: InstanceId) {
        if self.instances.remove(instance).is_some() {
            self.update_shares();
        }
    }

    fn measured(&mut self, _now: Moment, instance: InstanceId, rtt: Rtt) {
        let Some(known) = self.instances.get_mut(instance) else {
            return;
        };
        let first = known.is_none();
        if first || self.interval.is_some() {
            *known = Some(rtt);
        }
        if first {
            self.update_shares();
        }
    }

    fn interval(&self) -> Option<Span> {
        self.interval
    }

    fn maintain(&mut self, _now: Moment) {
        self.update_shares();
    }

    fn pick(&mut self, _now: Moment, _request: RequestId) -> Option<InstanceId> {
        let last = self.cumulative.len().checked_sub(1)?;
        // The total may differ from 1 by rounding. Scale by it, so that instances without a share
        // are never picked.
        let sample = unit_interval(&mut self.rng) * self.cumulative[last];
        let index = self
            .cumulative
            .partition_point(|cumulative| *cumulative <= sample)
            .min(last);
        Some(self.instances.id(index))
    }

    fn weights(&self) -> Vec<(InstanceId, f64)> {
        let before = std::iter::once(&0.0).chain(&self.cumulative);
        let shares = self
            .cumulative
            .iter()
            .zip(before)
            .map(|(cumulative, before)| cumulative - before);
        self.instances.ids().iter().copied().zip(shares).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::balance::contract_tests::{TestBalancer, balancer};

    fn assert_close(balancer: &TestBalancer, expected: &[f64]) {
        balancer.assert_shares(expected, 1e-6);
    }

    fn driven(given: &[(&str, &str)], rtts: &[Option<f64>]) -> TestBalancer {
        let mut balancer = TestBalancer::new(balancer("proximity", given), &[]);
        for (instance, rtt) in (1..).zip(rtts) {
            balancer.add(instance, *rtt);
        }
        balancer
    }

    #[test]
    fn shares_match_known_examples() {
        let rtts = [2.0, 5.0, 9.0, 40.0].map(Some);
        for (alpha, expected) in [
            ("1", [0.705_385, 0.259_496, 0.035_119, 0.0]),
            ("0.9", [0.659_846, 0.258_547, 0.056_607, 0.025]),
            ("0.8", [0.614_308, 0.257_597, 0.078_095, 0.05]),
        ] {
            assert_close(&driven(&[("alpha", alpha)], &rtts), &expected);
        }
        assert_close(
            &driven(&[("alpha", "0.8"), ("nearest", "true")], &rtts),
            &[0.85, 0.05, 0.05, 0.05],
        );
    }

    #[test]
    fn equally_near_instances_get_equal_shares() {
        let mut balancer = driven(
            &[("alpha", "1"), ("nearest", "true")],
            &[None, Some(9.0), Some(4.0), Some(4.0)],
        );
        assert_close(&balancer, &[0.0, 0.0, 0.5, 0.5]);
        balancer.remove(3);
        assert_eq!(balancer.picks(50), [4; 50]);
    }

    #[test]
    fn unknown_rtt_gets_uniform_share() {
        assert_close(&driven(&[], &[None, None]), &[0.5, 0.5]);
        let mut balancer = driven(&[], &[Some(3.0), None]);
        assert_close(&balancer, &[0.9, 0.1]);
        // The first measurement applies at once. Later ones do not, because the shares are fixed.
        balancer.measured(2, 3.0);
        assert_close(&balancer, &[0.5, 0.5]);
        balancer.measured(2, 90.0);
        balancer.maintain();
        assert_close(&balancer, &[0.5, 0.5]);
    }

    #[test]
    fn dynamic_shares_update_at_interval() {
        let mut balancer = driven(
            &[("weights", "followed"), ("alpha", "1")],
            &[Some(3.0), Some(3.0)],
        );
        assert_eq!(balancer.balancer.interval(), Some(Span::from_secs(120)));
        balancer.measured(2, 5.0);
        assert_close(&balancer, &[0.5, 0.5]);
        balancer.maintain();
        assert_close(&balancer, &[0.731_059, 0.268_941]);
    }

    #[test]
    fn pick_frequencies_match_shares() {
        let mut balancer = driven(&[], &[2.0, 5.0, 9.0, 40.0].map(Some));
        let picks = balancer.picks(40_000);
        for (instance, share) in (1..).zip(balancer.shares()) {
            let observed =
                picks.iter().filter(|picked| **picked == instance).count() as f64 / 40_000.0;
            assert!(
                (observed - share).abs() < 0.01,
                "{instance}: {observed}, not {share}"
            );
        }
    }
}
