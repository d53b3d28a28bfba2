//! Dec-SARSA: uses average-reward SARSA to learn which instance answers in time.
//!
//! The state holds two binned values per instance: a moving average of its processing time (latency
//! minus RTT), and its RTT. An action is an instance, and its value is that of the instance's pair
//! of bins. The reward is 1 for an answer within τ and 0 otherwise. After a request with value q(s,
//! a) ends with reward r, the balancer's next decision (s′, a′) applies the update
//!
//! δ = r − R̄ + q(s′, a′) − q(s, a);  R̄ ← R̄ + β·δ;  q(s, a) ← q(s, a) + α·δ.
//!
//! Only differences between values matter, so all start at 0. Early optimism comes from a high
//! initial R̄ instead.

use rand_chacha::ChaCha8Rng;

use crate::parameters::{Definition, Kind, Parameters, Value};
use longhaul_core::units::{Moment, Rtt, Span};

use super::in_flight_requests::Flights;
use super::instance_list::{Roster, Ticket};
use super::{Balancer, Completion, InstanceId, Policy, Qos, RequestId, Setting, weights};
use longhaul_core::random::{below, unit_interval};

const ALPHA: Definition = Definition {
    name: "alpha",
    what: "learning rate of the action values (α)",
    kind: Kind::Number(0.0, 1.0),
    default: Value::Number(0.1),
};

const BETA: Definition = Definition {
    name: "beta",
    what: "learning rate of the average reward (β)",
    kind: Kind::Number(0.0, 1.0),
    default: Value::Number(0.01),
};

const EPSILON: Definition = Definition {
    name: "epsilon",
    what: "share of requests that go to a random instance (ε)",
    kind: Kind::Number(0.0, 1.0),
    default: Value::Number(0.05),
};

const AVERAGE: Definition = Definition {
    name: "average",
    what: "initial estimate of the average reward (R̄₀); a high value encourages early exploration",
    kind: Kind::Number(0.0, 1.0),
    default: Value::Number(0.0),
};

const SMOOTHING: Definition = Definition {
    name: "smoothing",
    what: "weight of the newest request in the moving average of processing times",
    kind: Kind::Number(0.0, 1.0),
    default: Value::Number(0.2),
};

const PROCESSING_BIN: Definition = Definition {
    name: "processing-bin",
    what: "width of the bins into which the learner groups processing times",
    kind: Kind::Time(Span::from_micros(1), Span::from_secs(60)),
    default: Value::Time(Span::from_millis(10)),
};

const PROCESSING_BINS: Definition = Definition {
    name: "processing-bins",
    what: "number of bins into which the learner groups processing times",
    kind: Kind::Count(1, 1000),
    default: Value::Count(16),
};

const DISTANCE_BIN: Definition = Definition {
    name: "distance-bin",
    what: "width of the bins into which the learner groups round-trip times",
    kind: Kind::Time(Span::from_micros(1), Span::from_secs(60)),
    default: Value::Time(Span::from_millis(10)),
};

const DISTANCE_BINS: Definition = Definition {
    name: "distance-bins",
    what: "number of bins into which the learner groups known round-trip times",
    kind: Kind::Count(1, 1000),
    default: Value::Count(16),
};

const TABLE: Definition = Definition {
    name: "table",
    what: "whether all instances share one table of action values, or each has its own",
    kind: Kind::Choice(&["shared", "own"]),
    default: Value::Choice("shared"),
};

pub(super) const POLICY: Policy = Policy {
    name: "dec-sarsa",
    what: "learns which instances answer in time, by average-reward SARSA",
    parameters: &[
        ALPHA,
        BETA,
        EPSILON,
        AVERAGE,
        SMOOTHING,
        PROCESSING_BIN,
        PROCESSING_BINS,
        DISTANCE_BIN,
        DISTANCE_BINS,
        TABLE,
    ],
    build: |setting| Box::new(DecSarsa::new(setting)),
};

/// Observations of an instance.
#[derive(Debug)]
struct InstanceState {
    rtt: Option<Rtt>,
    /// Moving average of the processing time in nanoseconds; 0 before the first completion.
    processing: f64,
    has_samples: bool,
    /// Index into the action-value table for the discretised `processing` and `rtt`.
    cell: usize,
    /// Per-instance action values; empty if the table is shared.
    values: Vec<f64>,
}

/// The action taken for a completed request and its reward, kept until the next SARSA update.
#[derive(Debug, Clone, Copy)]
struct PendingUpdate {
    ticket: Ticket,
    cell: usize,
    reward: f64,
}

/// Maps an instance's processing time and RTT to an index in the action-value table.
#[derive(Debug, Clone, Copy)]
struct StateBins {
    processing: (Span, usize),
    distance: (Span, usize),
}

impl StateBins {
    fn new(parameters: &Parameters) -> Self {
        Self {
            processing: Self::axis(parameters, &PROCESSING_BIN, &PROCESSING_BINS),
            distance: Self::axis(parameters, &DISTANCE_BIN, &DISTANCE_BINS),
        }
    }

    /// Reads the bin width and bin count for one state dimension from the parameters.
    #[allow(clippy::cast_possible_truncation)]
    fn axis(parameters: &Parameters, width: &Definition, count: &Definition) -> (Span, usize) {
        (
            parameters.time(width.name),
            parameters.count(count.name) as usize,
        )
    }

    fn cells(self) -> usize {
        self.processing.1 * (self.distance.1 + 1)
    }

    #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)]
    fn bin(nanos: f64, (width, count): (Span, usize)) -> usize {
        ((nanos / width.as_nanos() as f64) as usize).min(count - 1)
    }

    fn cell(self, processing: f64, rtt: Option<Rtt>) -> usize {
        let distance_bin = rtt.map_or(self.distance.1, |rtt| {
            Self::bin(rtt.as_nanos() as f64, self.distance)
        });
        Self::bin(processing, self.processing) * (self.distance.1 + 1) + distance_bin
    }
}

/// The learner of one balancer. Balancers share no information.
///
/// A request is in `in_flight` from its pick until it completes, and then in `pending` until the
/// next pick supplies the action a′. The update applies to the cell that the instance had when it
/// was picked. If the instance was removed meanwhile, only a shared table is updated.
#[derive(Debug)]
struct DecSarsa {
    instances: Roster<InstanceState>,
    /// Shared action values; empty if each instance has its own table.
    values: Vec<f64>,
    shared: bool,
    /// The estimate of the average reward (R̄).
    average_reward: f64,
    /// Instance and action-value index of each in-flight request. The instance's index may change
    /// before the request ends.
    in_flight: Flights<(Ticket, usize)>,
    /// Updates from completed requests, applied at the next decision.
    pending: Vec<PendingUpdate>,
    bins: StateBins,
    rates: LearningRates,
    qos: Qos,
    rng: ChaCha8Rng,
}

/// Hyperparameters of the learner.
#[derive(Debug, Clone, Copy)]
struct LearningRates {
    alpha: f64,
    beta: f64,
    epsilon: f64,
    smoothing: f64,
}

impl DecSarsa {
    fn new(setting: Setting) -> Self {
        let parameters = &setting.parameters;
        let bins = StateBins::new(parameters);
        let rates = LearningRates {
            alpha: parameters.number(ALPHA.name),
            beta: parameters.number(BETA.name),
            epsilon: parameters.number(EPSILON.name),
            smoothing: parameters.number(SMOOTHING.name),
        };
        let shared = parameters.choice(TABLE.name) == "shared";
        Self {
            instances: Roster::default(),
            values: if shared {
                vec![0.0; bins.cells()]
            } else {
                Vec::new()
            },
            shared,
            average_reward: parameters.number(AVERAGE.name),
            in_flight: Flights::default(),
            pending: Vec::new(),
            bins,
            rates,
            qos: setting.qos,
            rng: setting.stream,
        }
    }

    /// Returns the current action value of an instance.
    fn value(&self, state: &InstanceState) -> f64 {
        if self.shared {
            self.values[state.cell]
        } else {
            state.values[state.cell]
        }
    }

    /// Returns the highest action value and the number of instances that have it.
    fn best(&self) -> (f64, usize) {
        self.instances
            .kept()
            .iter()
            .fold((f64::NEG_INFINITY, 0), |(max, ties), state| {
                let value = self.value(state);
                if value > max {
                    (value, 1)
                } else {
                    (max, ties + usize::from(value >= max))
                }
            })
    }

    /// Chooses an instance ε-greedily, breaking ties at random.
    fn choose(&mut self) -> Option<usize> {
        let count = self.instances.len();
        if count == 0 {
            return None;
        }
        if unit_interval(&mut self.rng) < self.rates.epsilon {
            return Some(below(&mut self.rng, count));
        }
        let (max, ties) = self.best();
        let which = if ties > 1 {
            below(&mut self.rng, ties)
        } else {
            0
        };
        self.instances
            .kept()
            .iter()
            .map(|state| self.value(state))
            .enumerate()
            .filter(|(_, value)| *value >= max)
            .nth(which)
            .map(|(index, _)| index)
    }

    /// Applies all pending updates, with the instance at `chosen` as the next action.
    fn learn(&mut self, chosen: usize) {
        for update in 0..self.pending.len() {
            let PendingUpdate {
                ticket,
                cell,
                reward,
            } = self.pending[update];
            let next = self.value(&self.instances.kept()[chosen]);
            let known = self.instances.find(ticket);
            let value = match known {
                _ if self.shared => &mut self.values[cell],
                Some(index) => &mut self.instances.kept_mut()[index].values[cell],
                None => continue,
            };
            let td_error = reward - self.average_reward + next - *value;
            *value += self.rates.alpha * td_error;
            self.average_reward += self.rates.beta * td_error;
        }
        self.pending.clear();
    }
}

impl Balancer for DecSarsa {
    fn add(&mut self, _now: Moment, instance: InstanceId, rtt: Option<Rtt>) {
        let values = if self.shared {
            Vec::new()
        } else {
            vec![0.0; self.bins.cells()]
        };
        let state = InstanceState {
            rtt,
            processing: 0.0,
            has_samples: false,
            cell: self.bins.cell(0.0, rtt),
            values,
        };
        self.instances.insert(instance, state);
    }

    fn remove(&mut self, _now: Moment, instance: InstanceId) {
        self.instances.remove(instance);
    }

    fn measured(&mut self, _now: Moment, instance: InstanceId, rtt: Rtt) {
        let bins = self.bins;
        if let Some(state) = self.instances.get_mut(instance) {
            state.rtt = Some(rtt);
            state.cell = bins.cell(state.processing, state.rtt);
        }
    }

    fn pick(&mut self, _now: Moment, request: RequestId) -> Option<InstanceId> {
        let index = self.choose()?;
        self.learn(index);
        let cell = self.instances.kept()[index].cell;
        let ticket = self.instances.ticket(index);
        self.in_flight.leave(request, (ticket, cell));
        Some(self.instances.id(index))
    }

    fn complete(&mut self, _now: Moment, completion: &Completion) {
        let Some((ticket, cell)) = self.in_flight.end(completion.request) else {
            return;
        };
        let good = completion.is_good(&self.qos);
        self.pending.push(PendingUpdate {
            ticket,
            cell,
            reward: f64::from(u8::from(good)),
        });
        let Some(index) = self.instances.find(ticket) else {
            return;
        };
        let bins = self.bins;
        let smoothing = self.rates.smoothing;
        let state = &mut self.instances.kept_mut()[index];
        // A request that fails quickly must not count as fast processing.
        let latency = completion.latency_or(self.qos.within);
        let network_time = state.rtt.map_or(Span::ZERO, Span::from);
        let processing = latency.saturating_sub(network_time).as_nanos() as f64;
        state.processing = if state.has_samples {
            state.processing + smoothing * (processing - state.processing)
        } else {
            processing
        };
        state.has_samples = true;
        state.cell = bins.cell(state.processing, state.rtt);
    }

    fn weights(&self) -> Vec<(InstanceId, f64)> {
        let (max, ties) = self.best();
        let exploration = self.rates.epsilon / self.instances.len() as f64;
        let greedy = (1.0 - self.rates.epsilon) / ties as f64;
        weights(&self.instances, |state| {
            exploration
                + if self.value(state) >= max {
                    greedy
                } else {
                    0.0
                }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::balance::Outcome;
    use crate::balance::contract_tests::{TestBalancer, rtt, setting};

    fn learner(given: &[(&str, &str)]) -> TestBalancer<DecSarsa> {
        let learner = DecSarsa::new(setting(&POLICY, given, 1));
        TestBalancer::new(Box::new(learner), &[])
    }

    fn close(a: f64, b: f64) -> bool {
        (a - b).abs() < 1e-12
    }

    /// Computed by hand with α = 0.5, β = 0.1, no exploration and one instance, so that a′ = a.
    #[test]
    fn update_follows_sarsa_formula() {
        let mut balancer = learner(&[("alpha", "0.5"), ("beta", "0.1"), ("epsilon", "0")]);
        balancer.add(1, Some(15.0));
        let distance_bin = balancer.balancer.bins.cell(0.0, Some(rtt(15.0)));
        assert_eq!(distance_bin, 1);
        balancer.picks(2);
        balancer.end(0, 50.0, Outcome::Answered);
        let waiting = balancer.balancer.pending.len();
        assert_eq!(waiting, 1, "a lesson waits for the next decision");
        balancer.picks(1);
        // δ = 1 − 0 + 0 − 0, because the value of the next state (the 35 ms bin) is still 0.
        let values = balancer.balancer.values.clone();
        let average = balancer.balancer.average_reward;
        assert!(
            close(values[distance_bin], 0.5) && close(average, 0.1),
            "{average}"
        );
        // The second request was picked in the initial state and fails: δ = 0 − 0.1 + 0 − 0.5.
        balancer.end(0, 50.0, Outcome::Failed);
        balancer.picks(1);
        assert!(
            close(balancer.balancer.values[distance_bin], 0.2)
                && close(balancer.balancer.average_reward, 0.04)
        );
        // The first sample is 35 ms. The failure counts as a latency of τ, so the second is 65 ms.
        // The average is 35 + 0.2 · 30 = 41 ms.
        assert!(close(
            balancer.balancer.instances.kept()[0].processing,
            41e6
        ));
        assert_eq!(balancer.balancer.instances.kept()[0].cell, 4 * 17 + 1);
    }

    #[test]
    fn bins_handle_overflow_and_unknown_rtt() {
        let balancer = learner(&[]);
        let bins = balancer.balancer.bins;
        let rtt = |ms| Some(Rtt::from_millis(ms));
        assert_eq!(bins.cells(), 16 * 17);
        for (processing, rtt, cell) in [
            (0.0, rtt(9), 0),
            (0.0, rtt(10), 1),
            (0.0, rtt(9999), 15),
            (0.0, None, 16),
            (19e6, rtt(0), 17),
            (1e18, None, 16 * 17 - 1),
        ] {
            assert_eq!(bins.cell(processing, rtt), cell, "{processing} {rtt:?}");
        }
    }

    fn first_is_late(instance: u32) -> f64 {
        if instance == 1 { 120.0 } else { 20.0 }
    }

    /// One of two instances always answers late. With shared or per-instance action values, it ends
    /// up being picked only for exploration.
    #[test]
    fn learns_to_avoid_late_instance() {
        for table in ["shared", "own"] {
            let mut balancer = learner(&[("table", table)]);
            balancer.add(1, Some(5.0));
            balancer.add(2, Some(5.0));
            (0..500).for_each(|_| _ = balancer.served_in(first_is_late));
            let good = (0..1000)
                .filter(|_| balancer.served_in(first_is_late) == 2)
                .count();
            assert!(good > 900, "{table}: {good}");
            balancer.assert_shares(&[0.025, 0.975], 1e-12);
        }
    }

    /// The fast and the slow instance swap roles.
    #[test]
    fn adapts_when_instances_change() {
        let mut balancer = learner(&[]);
        balancer.add(1, Some(5.0));
        balancer.add(2, Some(5.0));
        for turn in 0..4 {
            let late = |instance| {
                if (instance == 1) == (turn % 2 == 0) {
                    120.0
                } else {
                    20.0
                }
            };
            (0..2000).for_each(|_| _ = balancer.served_in(late));
            let good = (0..500)
                .filter(|_| (balancer.served_in(late) == 2) == (turn % 2 == 0))
                .count();
            assert!(good > 400, "turn {turn}: {good}");
        }
    }

    fn later_is_faster(instance: u32) -> f64 {
        [120.0, 60.0, 20.0][instance as usize - 1]
    }

    fn run_with_shifted_values(shift: f64) -> (Vec<u32>, f64) {
        let mut balancer = learner(&[]);
        for value in &mut balancer.balancer.values {
            *value += shift;
        }
        for (instance, rtt) in [(1, 3.0), (2, 15.0), (3, 42.0)] {
            balancer.add(instance, Some(rtt));
        }
        let picks: Vec<u32> = (0..300)
            .map(|_| balancer.served_in(later_is_faster))
            .collect();
        (picks, balancer.balancer.average_reward)
    }

    /// Shifting all values by a constant changes neither the decisions nor the average reward, so
    /// the initial values need no parameter.
    #[test]
    fn initial_values_do_not_matter() {
        // The shift is a power of two, so that it causes no relevant rounding errors.
        let (picks, average) = run_with_shifted_values(0.0);
        let (shifted, same) = run_with_shifted_values(2.0);
        assert_eq!(picks, shifted);
        assert!((average - same).abs() < 1e-9);
    }

    #[test]
    fn ignores_rewards_of_removed_instances() {
        let mut balancer = learner(&[("table", "own"), ("epsilon", "0")]);
        balancer.add(1, None);
        balancer.picks(2);
        balancer.remove(1);
        balancer.end(0, 5.0, Outcome::Answered);
        balancer.add(1, None);
        balancer.picks(1);
        let values = &balancer.balancer.instances.kept()[0].values;
        assert!(values.iter().all(|value| close(*value, 0.0)));
    }
}
