//! Converts the kinds of request to the trees from which placers predict response times.

use longhaul_core::units::{Probability, Span};
use longhaul_policies::placement::response_time::{Call, RandomTime, RequestTree};

use crate::{CallTimes, ServiceGraph};

/// The computing of a service.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct ServiceWork {
    /// The processing time of every call.
    pub time: RandomTime,
    /// The share of a call's own time in which it computes.
    pub cpu_share: Probability,
}

/// Splits a call's own time into the time that it computes and the time that it waits.
pub fn split_call_time(time: Span, cpu_share: Probability) -> (Span, Span) {
    let computing =
        u128::from(time.as_nanos()) * u128::from(cpu_share.billionths()) / 1_000_000_000;
    let computing = computing.try_into().map_or(time, Span::from_nanos);
    (computing, time.saturating_sub(computing))
}

impl ServiceGraph {
    /// Returns the tree of each kind of request. `mix` has their shares.
    pub fn request_trees(
        &self,
        times: &CallTimes,
        mix: &[f64],
        work: impl Fn(usize) -> ServiceWork,
    ) -> Vec<RequestTree> {
        let kinds = self.requests.iter().zip(mix).enumerate();
        let trees = kinds.map(|(kind, (request, share))| {
            let calls = request.calls.iter().enumerate().map(|(index, call)| {
                let ServiceWork { time, cpu_share } = work(call.to);
                let own = times.get(&(kind, index));
                let own =
                    own.map_or_else(RandomTime::default, |it| RandomTime::new(it.mean, it.cv));
                Call {
                    to: call.to,
                    round_trips: call.round_trips.as_f64(),
                    work: time + own * cpu_share.as_f64(),
                    wait: own * cpu_share.complement().as_f64(),
                    steps: call.steps.clone(),
                    followers: call.followers.clone(),
                }
            });
            RequestTree {
                share: *share,
                calls: calls.collect(),
            }
        });
        trees.collect()
    }
}
