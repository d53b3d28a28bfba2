//! Power of two choices: draws two instances and picks the one with the lower product of expected
//! latency and in-flight requests.
//!
//! The latency is a peak EWMA, as in Finagle and linkerd. A latency above the average replaces it
//! at once. A lower one pulls it down, weighting the old average by e^(−age/decay). Between
//! observations the average decays towards zero in the same way, so a once slow instance is
//! retried.

use rand_chacha::ChaCha8Rng;

use crate::parameters::{Definition, Kind, Value};
use longhaul_core::units::{Moment, Rtt, Span};

use super::in_flight_requests::Flights;
use super::instance_list::{Roster, Ticket};
use super::{Balancer, Completion, InstanceId, Policy, RequestId, Setting};
use longhaul_core::random::below;

const DECAY: Definition = Definition {
    name: "decay",
    what: "time constant of the moving average of latencies",
    kind: Kind::Time(Span::from_millis(1), Span::from_secs(3600)),
    default: Value::Time(Span::from_secs(10)),
};

/// Initial latency estimate for an instance with unknown RTT.
const FIRST: Definition = Definition {
    name: "first",
    what: "initial latency estimate for an instance whose round-trip time is unknown",
    kind: Kind::Time(Span::ZERO, Span::from_secs(60)),
    default: Value::Time(Span::from_millis(30)),
};

pub(super) const POLICY: Policy = Policy {
    name: "p2c-ewma",
    what: "compares two random instances and picks the one with the lower expected latency × \
        in-flight requests",
    parameters: &[DECAY, FIRST],
    build: |setting| Box::new(P2cEwma::new(setting)),
};

/// State of an instance.
#[derive(Debug, Clone, Copy)]
struct InstanceLoad {
    /// The moving average of the latency in nanoseconds, as of the time `at`.
    latency: f64,
    at: Moment,
    /// True if `latency` was observed rather than guessed from the RTT.
    observed: bool,
    outstanding: u32,
}

impl InstanceLoad {
    fn new(now: Moment, guess: Span) -> Self {
        Self {
            latency: guess.as_nanos() as f64,
            at: now,
            observed: false,
            outstanding: 0,
        }
    }

    /// Returns the factor by which the latency average has decayed between its last update and
    /// `now`.
    fn decay_factor(&self, now: Moment, decay: Span) -> f64 {
        libm::exp(-(now.since(self.at).as_nanos() as f64) / decay.as_nanos() as f64)
    }

    /// Records a latency.
    fn observe(&mut self, now: Moment, latency: Span, decay: Span) {
        let new = latency.as_nanos() as f64;
        let decay_factor = self.decay_factor(now, decay);
        let average = self.latency * decay_factor + new * (1.0 - decay_factor);
        // The first observation replaces the initial guess, even if it is lower.
        self.latency = if self.observed { average.max(new) } else { new };
        self.at = now;
        self.observed = true;
    }

    /// Returns the expected cost of one more request. The initial guess does not decay, because it
    /// reflects the distance to the instance.
    fn cost(&self, now: Moment, decay: Span) -> f64 {
        let latency = if self.observed {
            self.latency * self.decay_factor(now, decay)
        } else {
            self.latency
        };
        // At least 1 ns, so that in-flight requests still matter among instances with zero latency.
        latency.max(1.0) * (f64::from(self.outstanding) + 1.0)
    }
}

/// An instance's `outstanding` equals the number of its tickets in `in_flight`. Requests to an
/// instance that has been removed complete without changing any estimate.
#[derive(Debug)]
struct P2cEwma {
    instances: Roster<InstanceLoad>,
    in_flight: Flights<Ticket>,
    rng: ChaCha8Rng,
    decay: Span,
    initial_latency: Span,
    /// Minimum latency recorded for a failure, so that an instance that fails quickly does not look
    /// fast.
    min_failure_latency: Span,
    /// Time of the latest event, used by `weights`.
    now: Moment,
}

impl P2cEwma {
    fn new(setting: Setting) -> Self {
        Self {
            instances: Roster::default(),
            in_flight: Flights::default(),
            rng: setting.stream,
            decay: setting.parameters.time(DECAY.name),
            initial_latency: setting.parameters.time(FIRST.name),
            min_failure_latency: setting.qos.within,
            now: Moment::START,
        }
    }

    /// Returns the index of the cheaper of two distinct random instances, or of the only instance.
    fn choose(&mut self, now: Moment) -> Option<usize> {
        let count = self.instances.len();
        if count < 2 {
            return count.checked_sub(1);
        }
        let first = below(&mut self.rng, count);
        let second = below(&mut self.rng, count - 1);
        let second = second + usize::from(second >= first);
        let loads = self.instances.kept();
        let second_is_cheaper =
            loads[second].cost(now, self.decay) < loads[first].cost(now, self.decay);
        Some(if second_is_cheaper { second } else { first })
    }
}

impl Balancer for P2cEwma {
    fn add(&mut self, now: Moment, instance: InstanceId, rtt: Option<Rtt>) {
        let load = InstanceLoad::new(now, rtt.map_or(self.initial_latency, Span::from));
        self.instances.insert(instance, load);
    }

    fn remove(&mut self, _now: Moment, instance: InstanceId) {
        self.instances.remove(instance);
    }

    fn measured(&mut self, _now: Moment, instance: InstanceId, rtt: Rtt) {
        if let Some(load) = self.instances.get_mut(instance)
            && !load.observed
        {
            load.latency = rtt.as_nanos() as f64;
        }
    }

    fn pick(&mut self, now: Moment, request: RequestId) -> Option<InstanceId> {
        self.now = now;
        let index = self.choose(now)?;
        self.instances.kept_mut()[index].outstanding += 1;
        self.in_flight.leave(request, self.instances.ticket(index));
        Some(self.instances.id(index))
    }

    fn complete(&mut self, now: Moment, completion: &Completion) {
        self.now = now;
        let ticket = self.in_flight.end(completion.request);
        let Some(index) = ticket.and_then(|ticket| self.instances.find(ticket)) else {
            return;
        };
        let latency = completion.latency_or(self.min_failure_latency);
        let load = &mut self.instances.kept_mut()[index];
        load.outstanding -= 1;
        load.observe(now, latency, self.decay);
    }

    /// Returns each instance's probability of being picked next. Of two drawn instances the cheaper
    /// one wins, and each wins half the time if their costs are equal.
    fn weights(&self) -> Vec<(InstanceId, f64)> {
        let costs: Vec<f64> = self
            .instances
            .kept()
            .iter()
            .map(|load| load.cost(self.now, self.decay))
            .collect();
        let mut ascending = costs.clone();
        ascending.sort_by(f64::total_cmp);
        let count = costs.len();
        let shares = costs.iter().map(|cost| {
            let better = ascending.partition_point(|other| other < cost);
            let equal = ascending.partition_point(|other| other <= cost) - better;
            let wins = (count - better - equal) as f64 + (equal - 1) as f64 / 2.0;
            if count == 1 {
                1.0
            } else {
                wins * 2.0 / (count * (count - 1)) as f64
            }
        });
        self.instances.ids().iter().copied().zip(shares).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::balance::contract_tests::{TestBalancer, balancer};

    fn close(a: f64, b: f64) -> bool {
        (a / b - 1.0).abs() < 1e-9
    }

    #[test]
    fn latency_spike_raises_average_at_once_then_decays() {
        let decay = Span::from_secs(10);
        let ms = Moment::from_millis;
        let mut load = InstanceLoad::new(ms(0), Span::from_millis(5));
        // The initial guess does not decay.
        assert!(close(load.cost(ms(60_000), decay), 5e6));
        load.observe(ms(0), Span::from_millis(2), decay);
        assert!(close(load.cost(ms(0), decay), 2e6), "{load:?}");
        load.observe(ms(1), Span::from_millis(100), decay);
        assert!(close(load.latency, 100e6));
        // Ten seconds later, the peak has a weight of 1/e and the new sample has the rest.
        load.observe(ms(10_001), Span::from_millis(20), decay);
        let expected = 100e6 / std::f64::consts::E + 20e6 * (1.0 - 1.0 / std::f64::consts::E);
        assert!(close(load.latency, expected), "{load:?}");
        load.outstanding = 3;
        let faded = 4.0 * expected / std::f64::consts::E;
        assert!(close(load.cost(ms(20_001), decay), faded));
    }

    /// Compares observed pick frequencies with the reported weights.
    #[test]
    fn weights_match_pick_frequencies() {
        let mut balancer = TestBalancer::new(balancer("p2c-ewma", &[]), &[]);
        for (instance, rtt) in [(1, 5.0), (2, 9.0), (3, 9.0), (4, 40.0)] {
            balancer.add(instance, Some(rtt));
        }
        let claimed = balancer.shares();
        let mut observed = [0.0; 4];
        for _ in 0..40_000 {
            // Answer immediately with the expected latency, so that costs do not change.
            let picked =
                balancer.served_in(|instance| [5.0, 9.0, 9.0, 40.0][instance as usize - 1]);
            observed[picked as usize - 1] += 1.0 / 40_000.0;
        }
        for (claimed, observed) in claimed.iter().zip(observed) {
            assert!(
                (claimed - observed).abs() < 0.01,
                "claimed {claimed}, had {observed}"
            );
        }
        assert!(
            (claimed[0] - 0.5).abs() < 1e-12 && claimed[3].abs() < 1e-12,
            "{claimed:?}"
        );
    }

    #[test]
    fn fast_failures_are_penalised() {
        let mut balancer = TestBalancer::new(balancer("p2c-ewma", &[]), &[]);
        balancer.add(1, Some(1.0));
        balancer.add(2, Some(30.0));
        assert_eq!(balancer.failed_in(1.0), 1);
        assert_eq!(balancer.picks(1), [2]);
    }
}
