//! Measures the time that a load-balancing policy takes to choose an instance, without a proxy.

use std::hint::black_box;
use std::time::Instant;

use crate::results::{ResultRow, ResultUnit, median};
use longhaul_core::units::{Moment, Rtt, Span};
use longhaul_policies::balance::{
    Completion, InstanceId, Outcome, Policy, Qos, RequestId, Setting, build,
};
use longhaul_policies::parameters::{Given, Parameters};
use longhaul_sim::RandomStreams;

/// Numbers of instances, each with the target time per choice in nanoseconds.
const SIZES: [(u32, f64); 2] = [(10, 200.0), (1_000, 2_000.0)];

/// Number of requests timed together, since reading the clock costs as much as choosing an
/// instance.
const ROUND: u64 = 64;

const ROUNDS: u64 = 1_000;

pub(super) fn measure(policy: &Policy, repeat: u32) -> anyhow::Result<Vec<ResultRow>> {
    let mut rows = Vec::new();
    for (instances, target) in SIZES {
        let row = |what: &str, label: &str| {
            let what = format!("{what} among {instances} instances, {}", policy.name);
            ResultRow::new("decisions", what, ResultUnit::Nanos)
                .with_label(format!("{label} ({}, {instances} instances)", policy.name))
        };
        let mut choice = row("choice", "time to choose an instance").at_most(target);
        let mut answer = row("what is learnt of an answer", "time to record a response");
        for _ in 0..repeat {
            let (choosing, completing) = costs(policy, instances)?;
            choice.longhaul.push(choosing);
            answer.longhaul.push(completing);
        }
        rows.extend([choice, answer]);
    }
    Ok(rows)
}

/// Returns the median nanoseconds that `policy` takes to choose an instance, and to record a
/// completed request.
fn costs(policy: &Policy, instances: u32) -> anyhow::Result<(f64, f64)> {
    let setting = Setting {
        qos: Qos {
            within: Span::from_millis(80),
            at_least: 0.9,
            window: Span::from_secs(10),
        },
        parameters: Parameters::new(policy.name, policy.parameters, &Given::new())?,
        stream: RandomStreams::new(1).stream("decisions", u64::from(instances)),
    };
    let mut balancer = build(policy, setting);
    let mut now = Moment::START;
    for instance in 0..instances {
        let rtt = Rtt::from_micros(u64::from(instance % 70) * 1_000 + 500);
        balancer.add(now, InstanceId(instance), Some(rtt));
    }
    let mut maintained = now;
    let mut choices = Vec::new();
    let mut answers = Vec::new();
    let mut chosen = Vec::new();
    for round in 0..ROUNDS {
        let requests = round * ROUND..(round + 1) * ROUND;
        let started = Instant::now();
        chosen.clear();
        chosen.extend(
            requests
                .clone()
                .filter_map(|request| balancer.pick(now, RequestId(request))),
        );
        choices.push(nanos_per_request(started));
        // Simulate 2,000 requests per second, some of which are answered late.
        now += Span::from_millis(32);
        let started = Instant::now();
        for (request, instance) in requests.zip(&chosen) {
            let completion = Completion {
                request: RequestId(request),
                instance: *instance,
                latency: Span::from_millis(u64::from(instance.0 % 70) + 8 + request % 16),
                outcome: Outcome::Answered,
            };
            balancer.complete(now, black_box(&completion));
        }
        answers.push(nanos_per_request(started));
        if balancer
            .interval()
            .is_some_and(|interval| now.since(maintained) >= interval)
        {
            maintained = now;
            balancer.maintain(now);
        }
    }
    Ok((median(&choices), median(&answers)))
}

fn nanos_per_request(started: Instant) -> f64 {
    started.elapsed().as_secs_f64() * 1e9 / ROUND as f64
}
