//! Derives the load that a policy sees from the counters of the trigger's window. Performs no I/O.

use std::collections::BTreeMap;

use longhaul_application::ServiceWork;
use longhaul_core::units::Span;
use longhaul_policies::placement::response_time::{Clients, ServiceReplicas, Workload};

use super::ReschedulingScenario;
use super::service_layout::{Replica, Routing};

/// Iterations of the estimate of the mix, which has then converged to about 1 %.
const ITERATIONS: usize = 200;

/// The requests and calls of a period.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct WindowCounts {
    pub(super) length: Span,
    pub(super) requests: u64,
    /// Calls by caller and service.
    pub(super) calls: BTreeMap<(usize, usize), u64>,
}

/// The calls that one request causes, by caller and service. The caller `None` is any client.
type CallsByPair = BTreeMap<(Option<usize>, usize), f64>;

impl ReschedulingScenario {
    /// Returns the workload of a problem whose first services are `replicas`. `counts_round_trips`
    /// is true if each further round trip of a call was counted as a call.
    pub(super) fn observed_workload(
        &self,
        replicas: &[Replica],
        counts: &WindowCounts,
        counts_round_trips: bool,
    ) -> Workload {
        let count = self.application.services.len();
        let mut services = Vec::from_iter((0..count).map(|service| ServiceReplicas {
            replicas: Vec::new(),
            cores: self.service_cores(service),
        }));
        for (index, replica) in replicas.iter().enumerate() {
            services[replica.service].replicas.push(index);
        }

        let called = counts.calls.iter().filter(|(_, calls)| **calls > 0);
        let clients = called.filter_map(|((caller, service), calls)| {
            Some(Clients {
                service: *service,
                node: caller.checked_sub(count)?,
                weight: *calls as f64,
            })
        });
        let work = |service| ServiceWork {
            time: self.service_time(service).into(),
            cpu_share: self.cpu_share(service),
        };
        let mix = self.estimated_mix(counts, counts_round_trips);
        Workload {
            rate: counts.requests as f64 / counts.length.as_secs_f64(),
            requests: self.application.request_trees(&self.call_times, &mix, work),
            services,
            clients: clients.collect(),
            routes_to_nearest: self.layout.routing == Routing::Nearest,
            local_rtt: self.local_rtt,
        }
    }

    /// Returns the shares of the kinds of request that best explain the counted calls.
    ///
    /// This is expectation maximisation for Poisson counts. Kinds that cause the same calls keep
    /// the ratio of their weights in the application.
    fn estimated_mix(&self, counts: &WindowCounts, counts_round_trips: bool) -> Vec<f64> {
        let mut counted = CallsByPair::new();
        for ((caller, service), calls) in &counts.calls {
            let caller = Some(*caller).filter(|it| *it < self.application.services.len());
            *counted.entry((caller, *service)).or_default() += *calls as f64;
        }
        let kinds = self.calls_by_kind(counts_round_trips);
        let weights = self.weights.iter();
        let mut requests = Vec::from_iter(weights.map(|weight| f64::from(*weight).max(0.01)));

        for _ in 0..ITERATIONS {
            let mut expected = CallsByPair::new();
            for (kind, requests) in kinds.iter().zip(&requests) {
                for (pair, calls) in kind {
                    *expected.entry(*pair).or_default() += requests * calls;
                }
            }
            // The number of all requests is one more count, which every kind explains.
            let all = counts.requests.max(1) as f64 / requests.iter().sum::<f64>();
            for (kind, requests) in kinds.iter().zip(&mut requests) {
                let explained = kind.iter().filter_map(|(pair, calls)| {
                    Some(calls * counted.get(pair)? / expected[pair].max(f64::MIN_POSITIVE))
                });
                *requests *= (all + explained.sum::<f64>()) / (1.0 + kind.values().sum::<f64>());
            }
        }

        let sum: f64 = requests.iter().sum();
        // A kind without any request must not attract its services.
        let shares = requests.iter().map(|requests| requests / sum);
        Vec::from_iter(shares.map(|share| if share < 1e-6 { 0.0 } else { share }))
    }

    fn calls_by_kind(&self, counts_round_trips: bool) -> Vec<CallsByPair> {
        let shows_clients = self.shows_clients();
        let kinds = self.application.requests.iter().map(|kind| {
            let mut pairs = CallsByPair::new();
            pairs.extend(shows_clients.then_some(((None, kind.calls[0].to), 1.0)));
            for call in &kind.calls {
                for inner in kind.inner_calls(call) {
                    let trips = inner.round_trips.as_f64().max(1.0);
                    *pairs.entry((Some(call.to), inner.to)).or_default() +=
                        if counts_round_trips { trips } else { 1.0 };
                }
            }
            pairs
        });
        kinds.collect()
    }
}
