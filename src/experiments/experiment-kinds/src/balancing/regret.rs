//! Regret: how many more requests an oracle with fixed weights would have answered in time.
//!
//! The oracle knows all request rates, round trips and service times; see
//! [`longhaul_policies::balance::oracle`].

use longhaul_core::topology::NodeIndex;
use longhaul_core::units::Rtt;
use longhaul_dataplane::workload::ServiceTime;
use longhaul_experiment::kind_traits::Trial;
use longhaul_experiment::trial_outcome::TrialOutcome;
use longhaul_matrix::DelayMatrix;
use longhaul_policies::balance::oracle::{self, Best, Demand, PerSecond};
use longhaul_sim::SimulatedNetwork;

use super::node_assignment;
use super::{BalancingScenario, QueueDiscipline, RequestSource};

/// Candidate limits on instance utilization. The oracle applies each to all instances and keeps the
/// best result.
const LOADS: [f64; 10] = [0.5, 0.55, 0.6, 0.65, 0.7, 0.75, 0.8, 0.85, 0.9, 0.95];

/// A gain in the share of requests that is not worth another linear program.
const TOLERANCE: f64 = 1e-6;

/// Maximum number of weights in the linear program. Solving a larger one would take longer than the
/// trial.
const MAX_WEIGHTS: usize = 10_000;

/// Returns the fraction of requests that the oracle (optimal fixed weights) expects to be answered
/// in time.
///
/// Returns `None` if the model does not apply: with events, jitter, loss, shared or multiple cores,
/// no clients, or more than [`MAX_WEIGHTS`] weights.
fn oracle_share(plan: &BalancingScenario, trial: &Trial) -> Option<f64> {
    let steady = plan.events.is_empty() && !trial.topology.has_impairments();
    let simple = steady && plan.service.discipline == QueueDiscipline::Fifo;
    let instances = node_assignment::instances(plan, &trial.topology.matrix, trial.layout);
    let simple = simple && (0..instances.len()).all(|number| plan.service_of(number).cores == 1);
    let nodes = trial.topology.matrix.len();
    if !simple || instances.is_empty() || instances.len() * nodes > MAX_WEIGHTS {
        return None;
    }
    let rates = rates(plan, &trial.topology.matrix)?;
    let network = SimulatedNetwork::new(&trial.topology.matrix, plan.local_rtt);
    let (mean, variation) = match plan.service.time {
        ServiceTime::Fixed(mean) => (mean, 0.0),
        ServiceTime::LogNormal { mean, cv } => (mean, cv),
        ServiceTime::Exponential(mean) => (mean, 1.0),
    };
    let service = oracle::ServiceTime { mean, variation };

    let rtts: Vec<Rtt> = rates
        .iter()
        .flat_map(|(node, _)| instances.iter().map(|to| network.round_trip(*node, *to)))
        .collect();
    let candidates = LOADS.map(|load| {
        let chances = oracle::chances(&plan.qos, &rtts, service, load);
        let demands =
            rates
                .iter()
                .zip(chances.chunks(instances.len()))
                .map(|((_, rate), chances)| Demand {
                    rate: PerSecond(*rate),
                    chances: chances.to_vec(),
                });
        Candidate {
            demands: demands.collect(),
            limits: vec![service.rate(load); instances.len()],
        }
    });
    best_share(&candidates, |candidate| candidate.solve(plan.qos.at_least))
}

/// The oracle's problem at one limit on utilization.
struct Candidate {
    demands: Vec<Demand>,
    limits: Vec<PerSecond>,
}

impl Candidate {
    /// Returns the fraction of requests that the best weights answer in time.
    fn solve(&self, target: f64) -> Option<f64> {
        let best = oracle::best_shares(&self.demands, &self.limits, target).ok()?;
        Some(kept(&self.demands, &best))
    }

    /// Returns a fraction that no weights exceed. At best, every balancer uses only its best
    /// instance, and every instance is filled by its best balancer.
    fn upper_bound(&self) -> f64 {
        let mut total = 0.0;
        let mut by_balancers = 0.0;
        let mut best_chances = vec![0.0f64; self.limits.len()];
        for Demand { rate, chances } in &self.demands {
            total += rate.0;
            by_balancers += rate.0 * chances.iter().copied().fold(0.0, f64::max);
            for (best, chance) in best_chances.iter_mut().zip(chances) {
                *best = best.max(*chance);
            }
        }
        let instances = self.limits.iter().zip(best_chances);
        let by_instances: f64 = instances.map(|(limit, chance)| limit.0 * chance).sum();
        by_instances.min(by_balancers) / total
    }
}

/// Returns the best result of any candidate. Solves only those that can beat the best so far.
fn best_share(
    candidates: &[Candidate],
    mut solve: impl FnMut(&Candidate) -> Option<f64>,
) -> Option<f64> {
    let mut bounded: Vec<(f64, &Candidate)> = candidates
        .iter()
        .map(|candidate| (candidate.upper_bound(), candidate))
        .collect();
    bounded.sort_by(|a, b| b.0.total_cmp(&a.0));

    let mut best: Option<f64> = None;
    for (bound, candidate) in bounded {
        if best.is_some_and(|best| bound <= best + TOLERANCE) {
            break;
        }
        best = best.into_iter().chain(solve(candidate)).reduce(f64::max);
    }
    best
}

/// Returns the requests per second of each node with clients, or `None` if there are no clients or
/// rates vary.
fn rates(plan: &BalancingScenario, matrix: &DelayMatrix) -> Option<Vec<(NodeIndex, f64)>> {
    let mut rates = Vec::new();
    for (node, name) in matrix.names().iter().enumerate() {
        let mut sum = 0.0;
        for clients in plan.clients.iter().filter(|clients| clients.are_on(name)) {
            match &clients.source {
                RequestSource::Drawn(profile) if profile.stages.is_empty() => {
                    sum += f64::from(clients.each) * profile.pace.per_second();
                }
                _ => return None,
            }
        }
        if sum > 0.0 {
            rates.push((node, sum));
        }
    }
    (!rates.is_empty()).then_some(rates)
}

/// Adds the regret metric to `outcome`, if the oracle's model applies to the trial.
pub(super) fn with_regret(
    mut outcome: TrialOutcome,
    plan: &BalancingScenario,
    trial: &Trial,
) -> TrialOutcome {
    let kept = outcome.metrics.get("requestsOk").copied();
    if let Some((best, kept)) = oracle_share(plan, trial).zip(kept) {
        outcome.metrics.insert("regret".to_owned(), best - kept);
    }
    outcome
}

/// Returns the expected fraction of requests answered in time with the weights in `best`. Requests
/// assigned to no instance count as late.
fn kept(demands: &[Demand], best: &Best) -> f64 {
    let good = demands.iter().zip(&best.shares).map(|(demand, shares)| {
        let pairs = shares.iter().zip(&demand.chances);
        demand.rate.0 * pairs.map(|(share, chance)| share * chance).sum::<f64>()
    });
    let all: f64 = demands.iter().map(|demand| demand.rate.0).sum();
    good.sum::<f64>() / all
}

#[cfg(test)]
mod tests {
    use super::super::tests::{change, plan, plan_on};
    use super::*;
    use longhaul_experiment::trials::Plan;

    const MEAN_MS: f64 = 5.0;

    fn oracle(plan: &Plan) -> Option<f64> {
        let trial = plan.trials().next().expect("one");
        let (balancing, _) = BalancingScenario::from_trial(&trial).expect("of this kind");
        oracle_share(balancing, &trial)
    }

    /// Builds a plan with a fixed 5 ms service, two nodes 10 ms apart and `each` clients per node
    /// at 10/s.
    fn world(on: &str, each: u32, within: &str) -> Plan {
        let text = format!(
            "  service: {{time: {{fixed: 5ms}}}}\n  instances: {{on: [{on}]}}\n\
             \x20 clients: {{each: {each}, rate: 10/s, arrivals: poisson}}\n"
        );
        let mut plan = plan(&text, "");
        change(&mut plan, |balancing| {
            balancing.qos.within = within.parse().expect("a time");
        });
        plan
    }

    /// Returns the probability of a timely answer from an instance at utilization `load` and
    /// distance `rtt`. Waiting times are exponential with mean `mean / (2 (1 − load))` for constant
    /// service times.
    fn chance(within: f64, rtt: f64, load: f64) -> f64 {
        let left = within - rtt - MEAN_MS;
        if left < 0.0 {
            0.0
        } else {
            1.0 - load * (-left * 2.0 * (1.0 - load) / MEAN_MS).exp()
        }
    }

    /// Returns the highest fraction of requests answered in time, over all utilization limits and
    /// all traffic splits in steps of 5 %. Both nodes send `rate` requests per second.
    fn brute_force(rtts: [[f64; 2]; 2], rate: f64, within: f64) -> f64 {
        let splits: Vec<[f64; 2]> = (0..=20)
            .flat_map(|first| {
                (0..=20 - first)
                    .map(move |second| [f64::from(first) / 20.0, f64::from(second) / 20.0])
            })
            .collect();
        let mut best = 0.0f64;
        for load in LOADS {
            let limit = load * 1e3 / MEAN_MS + 1e-9;
            let chances = rtts.map(|row| row.map(|rtt| chance(within, rtt, load)));
            for first in &splits {
                for second in &splits {
                    if (0..2).all(|at| rate * (first[at] + second[at]) <= limit) {
                        let good = |split: &[f64; 2], of: usize| {
                            split[0] * chances[of][0] + split[1] * chances[of][1]
                        };
                        best = best.max(f64::midpoint(good(first, 0), good(second, 1)));
                    }
                }
            }
        }
        best
    }

    #[test]
    fn oracle_matches_brute_force() {
        let near = 0.5;
        let far = 20.0;
        let own = [[0.5, 20.0], [20.0, 0.5]];
        for (on, rtts, each, within, ms) in [
            // First, each node has a local instance. Second, both use instances on n1. Third, the
            // same with a latency limit below the round trip.
            ("n1, n2", own, 1, "80ms", 80.0),
            ("n1, n1", [[near, near], [far, far]], 1, "80ms", 80.0),
            ("n1, n1", [[near, near], [far, far]], 1, "12ms", 12.0),
            // The load is twice the capacity of both instances, and the latency limit is tight.
            ("n1, n2", own, 40, "30ms", 30.0),
            ("n1, n1", [[near, near], [far, far]], 40, "80ms", 80.0),
        ] {
            let found = oracle(&world(on, each, within)).expect("there is one");
            let best = brute_force(rtts, f64::from(each) * 10.0, ms);
            assert!(
                found >= best - 1e-6 && found <= best + 0.03,
                "{on}, {each}, {within}: {found}, not {best}"
            );
        }
    }

    #[test]
    fn oracle_matches_hand_calculation() {
        fn near(found: Option<f64>, expected: f64) {
            let found = found.expect("an oracle");
            assert!((found - expected).abs() < 1e-4, "{found}, not {expected}");
        }
        // Node n2 has a 20 ms round trip to the only instance, so none of its requests finishes
        // within 12 ms. At load 0.5, the share of n1's requests that do is 1 − 0.5 e^(−6.5 / 5).
        near(
            oracle(&world("n1", 1, "12ms")),
            (1.0 - 0.5 * (-6.5f64 / 5.0).exp()) / 2.0,
        );
        // The load is 800 requests/s and the capacity 400. Each instance serves its own node at the
        // load L that maximizes L · c(L), where c is the share answered in time. That is L = 0.8
        // with c = 1 − 0.8 e^(−24.5 · 0.4 / 5), or 160 of each node's 400 requests/s.
        near(
            oracle(&world("n1, n2", 40, "30ms")),
            0.4 * (1.0 - 0.8 * (-24.5f64 * 0.4 / 5.0).exp()),
        );
    }

    /// Two balancers send 130 requests/s each. Their instances serve 200 at most, so the limits
    /// below 0.65 lose requests, and those above it only lengthen the waits.
    #[test]
    fn only_promising_limits_are_solved() {
        let candidates = LOADS.map(|load| Candidate {
            demands: Vec::from([[0.5, 20.0], [20.0, 0.5]].map(|rtts| Demand {
                rate: PerSecond(130.0),
                chances: rtts.map(|rtt| chance(40.0, rtt, load)).into(),
            })),
            limits: vec![PerSecond(load * 1e3 / MEAN_MS); 2],
        });
        let mut solved = 0;
        let found = best_share(&candidates, |candidate| {
            solved += 1;
            candidate.solve(0.9)
        });

        let all = candidates
            .iter()
            .filter_map(|candidate| candidate.solve(0.9));
        let best = all.fold(0.0, f64::max);
        assert!(
            (found.expect("a share") - best).abs() < 1e-6,
            "{found:?}, not {best}"
        );
        assert_eq!(solved, 1);
    }

    #[test]
    fn unsupported_scenarios_have_no_oracle() {
        assert!(oracle(&plan(&section("", 1), "")).is_some());
        let cut = "timeline: [{at: 1s, do: {cut: n2}}]\n";
        for plan in [
            plan(&section("", 0), ""),
            plan(&section(", cores: 2", 1), ""),
            plan(&section(", discipline: sharing", 1), ""),
            plan(&section("", 1), cut),
            plan_on("matrix: m.csv, jitter: 1ms", &section("", 1), ""),
        ] {
            assert_eq!(oracle(&plan), None);
        }
    }

    fn section(service: &str, each: u32) -> String {
        format!(
            "  service: {{time: {{fixed: 5ms}}{service}}}\n  instances: {{on: [n1]}}\n\
                 \x20 clients: {{each: {each}, rate: 10/s, arrivals: fixed}}\n"
        )
    }
}
