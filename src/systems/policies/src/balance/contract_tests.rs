//! Invariants that every policy must keep for any sequence of events, and a test driver.

use proptest::prelude::*;
use proptest::strategy::ValueTree;
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;

use crate::parameters::{Definition, Kind, Parameters};
use longhaul_core::units::{Moment, Rtt, Span};

use super::{
    Balancer, Completion, InstanceId, Outcome, POLICIES, Policy, Qos, RequestId, Setting, build,
    find,
};

/// The quality-of-service target used in the QEdgeProxy paper's evaluation.
pub(super) const QOS: Qos = Qos {
    within: Span::from_millis(80),
    at_least: 0.9,
    window: Span::from_secs(10),
};

/// Returns a balancer setting with the `given` parameters and RNG seed.
pub(super) fn setting(policy: &Policy, given: &[(&str, &str)], seed: u64) -> Setting {
    Setting {
        qos: QOS,
        parameters: Parameters::for_test(policy.name, policy.parameters, given),
        stream: ChaCha8Rng::seed_from_u64(seed),
    }
}

/// Builds the named policy with the `given` parameters and seed 1.
pub(super) fn balancer(name: &str, given: &[(&str, &str)]) -> Box<dyn Balancer> {
    let policy = find(name).expect("a policy");
    build(policy, setting(policy, given, 1))
}

pub(super) fn rtt(ms: f64) -> Rtt {
    Rtt::from_millis_f64(ms).expect("a round trip")
}

/// A balancer under test, with a clock and its in-flight requests.
pub(super) struct TestBalancer<B: ?Sized = dyn Balancer> {
    pub(super) now: Moment,
    requests: u64,
    in_flight: Vec<(RequestId, InstanceId)>,
    pub(super) balancer: Box<B>,
}

impl<B: Balancer + ?Sized> TestBalancer<B> {
    pub(super) fn new(balancer: Box<B>, instances: &[u32]) -> Self {
        let mut balancer = Self {
            now: Moment::START,
            requests: 0,
            in_flight: Vec::new(),
            balancer,
        };
        for instance in instances {
            balancer.add(*instance, None);
        }
        balancer
    }

    pub(super) fn add(&mut self, instance: u32, ms: Option<f64>) {
        self.balancer
            .add(self.now, InstanceId(instance), ms.map(rtt));
    }

    pub(super) fn remove(&mut self, instance: u32) {
        self.balancer.remove(self.now, InstanceId(instance));
    }

    pub(super) fn measured(&mut self, instance: u32, ms: f64) {
        self.balancer
            .measured(self.now, InstanceId(instance), rtt(ms));
    }

    pub(super) fn maintain(&mut self) {
        self.balancer.maintain(self.now);
    }

    pub(super) fn pick(&mut self) -> Option<u32> {
        let request = RequestId(self.requests);
        self.requests += 1;
        let picked = self.balancer.pick(self.now, request)?;
        self.in_flight.push((request, picked));
        Some(picked.0)
    }

    /// Picks an instance for each of `count` requests, without completing any of them.
    pub(super) fn picks(&mut self, count: usize) -> Vec<u32> {
        (0..count)
            .map(|_| self.pick().expect("an instance"))
            .collect()
    }

    /// Completes the in-flight request at `index`, if there is one.
    pub(super) fn end(&mut self, index: usize, ms: f64, outcome: Outcome) {
        if index < self.in_flight.len() {
            let (request, instance) = self.in_flight.remove(index);
            let completion = Completion {
                request,
                instance,
                latency: Span::from_millis_f64(ms).expect("a latency"),
                outcome,
            };
            self.balancer.complete(self.now, &completion);
        }
    }

    /// Completes all requests of `instance` with a latency of 1 ms.
    pub(super) fn finish_all(&mut self, instance: u32) {
        while let Some(index) = self
            .in_flight
            .iter()
            .position(|(_, picked)| picked.0 == instance)
        {
            self.end(index, 1.0, Outcome::Answered);
        }
    }

    /// Serves one request with the latency that `ms` gives for its instance, and returns the
    /// instance.
    pub(super) fn served_in(&mut self, ms: impl Fn(u32) -> f64) -> u32 {
        let picked = self.pick().expect("an instance");
        self.end(self.in_flight.len() - 1, ms(picked), Outcome::Answered);
        picked
    }

    /// Serves one request in 1 ms and returns its instance.
    pub(super) fn served(&mut self) -> u32 {
        self.served_in(|_| 1.0)
    }

    /// Fails one request after `ms` milliseconds and returns its instance.
    pub(super) fn failed_in(&mut self, ms: f64) -> u32 {
        let picked = self.pick().expect("an instance");
        self.end(self.in_flight.len() - 1, ms, Outcome::Failed);
        picked
    }

    /// Returns each instance's share of the requests.
    pub(super) fn shares(&self) -> Vec<f64> {
        self.balancer
            .weights()
            .into_iter()
            .map(|(_, share)| share)
            .collect()
    }

    pub(super) fn assert_shares(&self, expected: &[f64], tolerance: f64) {
        let shares = self.shares();
        let is_close = shares
            .iter()
            .zip(expected)
            .all(|(share, expected)| (share - expected).abs() < tolerance);
        assert!(
            is_close && shares.len() == expected.len(),
            "{shares:?}, not {expected:?}"
        );
    }
}

/// An input event for a balancer.
#[derive(Debug, Clone)]
pub(super) enum Event {
    Add(u32, Option<f64>),
    Remove(u32),
    Measured(u32, f64),
    Pick,
    /// Completes a request, given its relative position in the list of in-flight requests, its
    /// latency and its outcome.
    End(f64, f64, Outcome),
    /// Reports the completion of a request that the balancer never saw, on an instance that may not
    /// exist.
    Foreign(u32, f64),
    Maintain,
    Pass(f64),
}

pub(super) fn events(max: usize) -> impl Strategy<Value = Vec<Event>> {
    let outcome = prop_oneof![4 => Just(Outcome::Answered), 1 => Just(Outcome::Failed), 1 => Just(Outcome::TimedOut)];
    let event = prop_oneof![
        3 => (0u32..6, prop::option::of(any_millis())).prop_map(|(instance, ms)| Event::Add(instance, ms)),
        1 => (0u32..6).prop_map(Event::Remove),
        1 => (0u32..6, any_millis()).prop_map(|(instance, ms)| Event::Measured(instance, ms)),
        12 => Just(Event::Pick),
        10 => (0.0f64..1.0, 0.0f64..200.0, outcome).prop_map(|(which, ms, how)| Event::End(which, ms, how)),
        1 => (0u32..9, 0.0f64..200.0).prop_map(|(instance, ms)| Event::Foreign(instance, ms)),
        2 => Just(Event::Maintain),
        3 => (0.0f64..6000.0).prop_map(Event::Pass),
    ];
    prop::collection::vec(event, 1..max)
}

fn any_millis() -> impl Strategy<Value = f64> {
    prop_oneof![Just(0.0), (0.0f64..120.0)]
}

impl<B: Balancer + ?Sized> TestBalancer<B> {
    /// Applies `event` and returns the picked instance, if any.
    pub(super) fn play(&mut self, event: &Event) -> Option<u32> {
        match event {
            Event::Add(instance, ms) => self.add(*instance, *ms),
            Event::Remove(instance) => self.remove(*instance),
            Event::Measured(instance, ms) => self.measured(*instance, *ms),
            Event::Pick => return self.pick(),
            #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)]
            Event::End(which, ms, outcome) => self.end(
                (which * self.in_flight.len() as f64) as usize,
                *ms,
                *outcome,
            ),
            Event::Foreign(instance, ms) => {
                let completion = Completion {
                    request: RequestId(u64::MAX - self.requests),
                    instance: InstanceId(*instance),
                    latency: Span::from_millis_f64(*ms).expect("a latency"),
                    outcome: Outcome::Answered,
                };
                self.balancer.complete(self.now, &completion);
            }
            Event::Maintain => self.maintain(),
            Event::Pass(ms) => self.now += Span::from_millis_f64(*ms).expect("a time"),
        }
        None
    }
}

/// Returns the values of a parameter that are worth testing: every choice, or both bounds.
fn extremes(definition: &Definition) -> Vec<String> {
    match definition.kind {
        Kind::Flag => vec!["true".to_owned(), "false".to_owned()],
        Kind::Count(min, max) => vec![min.to_string(), max.to_string()],
        Kind::Number(min, max) => vec![min.to_string(), max.to_string()],
        Kind::Time(min, max) => vec![min.to_string(), max.to_string()],
        Kind::Choice(words) => words.iter().map(|word| (*word).to_owned()).collect(),
    }
}

/// Reaction of a policy to an event: its pick, if any, and its weights.
type PolicyResponse = (Option<u32>, Vec<(InstanceId, f64)>);

/// Feeds `events` to a policy, checks the invariants after each one, and returns the reactions.
fn replay(policy: &Policy, given: &[(&str, &str)], events: &[Event]) -> Vec<PolicyResponse> {
    let mut balancer = TestBalancer::new(build(policy, setting(policy, given, 1)), &[]);
    let mut present = std::collections::BTreeSet::new();
    let mut reactions = Vec::new();
    for event in events {
        match event {
            Event::Add(instance, _) => _ = present.insert(*instance),
            Event::Remove(instance) => _ = present.remove(instance),
            _ => {}
        }
        let picked = balancer.play(event);
        let is_right = match picked {
            Some(picked) => present.contains(&picked),
            None => present.is_empty() || !matches!(event, Event::Pick),
        };
        let weights = balancer.balancer.weights();
        let instances = weights.iter().map(|(instance, _)| instance.0);
        let sum: f64 = weights.iter().map(|(_, share)| share).sum();
        assert!(
            is_right
                && instances.eq(present.iter().copied())
                && (present.is_empty() || (sum - 1.0).abs() < 1e-9)
                && weights.iter().all(|(_, share)| *share >= -1e-12),
            "{} with {given:?} after {event:?}: {picked:?} of {present:?}, {weights:?}",
            policy.name
        );
        reactions.push((picked, weights));
    }
    reactions
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    /// For every policy and extreme parameter value: a pick returns an existing instance whenever
    /// there is one, weights cover exactly the existing instances, and runs are deterministic.
    #[test]
    fn policies_keep_invariants(events in events(120)) {
        for policy in POLICIES {
            replay(policy, &[], &events);
            for definition in policy.parameters {
                for text in extremes(definition) {
                    let given = [(definition.name, text.as_str())];
                    let once = replay(policy, &given, &events);
                    prop_assert!(once == replay(policy, &given, &events), "{} with {given:?}", policy.name);
                }
            }
        }
    }
}

/// Parameters that only take effect together with another one.
const PREREQUISITES: [(&str, &str, (&str, &str)); 2] = [
    ("proximity", "interval", ("weights", "followed")),
    ("least-outstanding", "start", ("ties", "in-turn")),
];

/// Parameters that only matter for values that random events never hit. They have their own tests.
const TESTED_SEPARATELY: [(&str, &str); 1] = [("qedgeproxy", "exceeding")];

/// For each parameter, its extreme values lead to different behaviour on some sequence of events.
#[test]
fn every_parameter_has_an_effect() {
    let mut runner = proptest::test_runner::TestRunner::deterministic();
    let sequences: Vec<Vec<Event>> = (0..200)
        .map(|_| events(400).new_tree(&mut runner).expect("events").current())
        .collect();
    for policy in POLICIES {
        for definition in policy.parameters {
            if TESTED_SEPARATELY.contains(&(policy.name, definition.name)) {
                continue;
            }
            let prerequisite = PREREQUISITES
                .iter()
                .find(|(owner, name, _)| (*owner, *name) == (policy.name, definition.name));
            let texts = extremes(definition);
            let given: Vec<Vec<(&str, &str)>> = texts
                .iter()
                .map(|text| {
                    prerequisite
                        .map(|(_, _, prerequisite)| *prerequisite)
                        .into_iter()
                        .chain([(definition.name, text.as_str())])
                        .collect()
                })
                .collect();
            // The maintenance interval does not affect picks, so compare it directly.
            let [first_interval, last_interval] = [&given[0], &given[given.len() - 1]]
                .map(|given| build(policy, setting(policy, given, 1)).interval());
            assert!(
                first_interval != last_interval
                    || sequences.iter().any(|sequence| {
                        let first = replay(policy, &given[0], sequence);
                        given[1..]
                            .iter()
                            .any(|given| replay(policy, given, sequence) != first)
                    }),
                "{} of {} does nothing",
                definition.name,
                policy.name
            );
        }
    }
}

/// Returns the picks of 30 balancers that have seen the same events, indexed as `[turn][balancer]`.
fn turns_of_thirty(
    policy: &Policy,
    given: &[(&str, &str)],
    prepare: &dyn Fn(&mut TestBalancer),
) -> Vec<Vec<u32>> {
    let picks: Vec<Vec<u32>> = (0..30)
        .map(|seed| {
            let mut balancer = TestBalancer::new(build(policy, setting(policy, given, seed)), &[]);
            prepare(&mut balancer);
            balancer.picks(10)
        })
        .collect();
    (0..10)
        .map(|turn| picks.iter().map(|picks| picks[turn]).collect())
        .collect()
}

/// A named sequence of events that is applied to a balancer before it is compared with others.
type EventScenario<'a> = (&'a str, &'a dyn Fn(&mut TestBalancer));

fn add(balancer: &mut TestBalancer, ms: Option<f64>) {
    (1..=10).for_each(|instance| balancer.add(instance, ms));
}

fn serve(balancer: &mut TestBalancer, count: usize) {
    (0..count).for_each(|_| _ = balancer.served_in(|_| 20.0));
}

/// Balancers that have seen the same events must not all pick the same instance at the same time.
#[test]
fn balancers_do_not_synchronise() {
    let scenarios: [EventScenario; 5] = [
        ("equally near", &|balancer| add(balancer, Some(10.0))),
        ("at unknown distances", &|balancer| add(balancer, None)),
        ("out of reach", &|balancer| add(balancer, Some(200.0))),
        ("beside one that is known", &|balancer| {
            balancer.add(0, Some(10.0));
            serve(balancer, 100);
            balancer.maintain();
            add(balancer, Some(10.0));
        }),
        ("back again", &|balancer| {
            balancer.add(0, Some(10.0));
            add(balancer, Some(10.0));
            serve(balancer, 100);
            balancer.maintain();
            (1..=10).for_each(|instance| balancer.remove(instance));
            serve(balancer, 10);
            add(balancer, Some(10.0));
        }),
    ];
    let given = [
        &[][..],
        &[("nearest", "true"), ("alpha", "1")],
        &[("ties", "in-turn")],
        &[("table", "own")],
    ];
    for policy in POLICIES {
        for given in given.iter().filter(|given| {
            given.iter().all(|(name, _)| {
                policy
                    .parameters
                    .iter()
                    .any(|parameter| parameter.name == *name)
            })
        }) {
            for (what, prepare) in scenarios {
                for (turn, picked) in turns_of_thirty(policy, given, prepare).iter().enumerate() {
                    let max = (1..=10)
                        .map(|instance| picked.iter().filter(|picked| **picked == instance).count())
                        .max()
                        .unwrap_or(0);
                    assert!(
                        max <= 12,
                        "{} {given:?}, {what}, turn {turn}: {picked:?}",
                        policy.name
                    );
                }
            }
        }
    }
}
