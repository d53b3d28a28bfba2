//! Finds the workloads that users call, and separates users from probes there. Performs no I/O.

use std::collections::{BTreeMap, BTreeSet};

use super::{TrafficEdge, TrafficGraph, sockets};
use crate::cluster::ClusterSnapshot;

/// The number of requests in a window below which their calls say little about the application.
const MIN_REQUESTS: f64 = 10.0;

/// The largest tolerated ratio of probes to requests, where their calls cannot be separated.
const MAX_PROBE_RATIO: f64 = 0.1;

/// The reason why the observed traffic does not describe the application's users.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
pub enum ScarceTraffic {
    #[error(
        "users sent only {requests:.0} requests to {entry}, and {MIN_REQUESTS} are needed (probes \
         do not count); send load, or use a longer window"
    )]
    FewRequests { requests: f64, entry: String },
    #[error(
        "this source of traffic cannot separate the calls of {probes:.0} probes from those of only \
         {requests:.0} requests; stop probing, or use the current traffic agents"
    )]
    MixedProbes { probes: f64, requests: f64 },
}

impl TrafficGraph {
    /// Removes the rescheduler's own requests. Unless only quiet slots were counted, the calls that
    /// they and `sent` probes caused remain, which is noted.
    pub(super) fn remove_probes(&mut self, sent: usize) {
        let own = self.edges.iter().filter(|((from, _), _)| from.is_prober());
        let seen: f64 = own.filter_map(|(_, edge)| edge.calls).sum();
        self.edges.retain(|(from, _), _| !from.is_prober());
        let probes = seen.max(sent as f64);
        if self.quiet_share.is_none() && probes > 0.0 && self.mixed_probes <= 0.0 {
            self.mixed_probes = probes;
            self.notes.push(format!(
                "{} cannot separate the calls that {probes:.0} probes caused from those of users",
                self.source
            ));
        }
    }

    /// Returns `true` if the source sees every request that reaches a workload.
    pub(crate) fn has_all_arrivals(&self) -> bool {
        self.source == sockets::SOURCE
    }

    /// Checks that `requests` to `entries` are enough to draw conclusions from.
    pub(crate) fn check_requests(
        &self,
        requests: f64,
        entries: &[String],
    ) -> Result<(), ScarceTraffic> {
        let probes = self.mixed_probes;
        if probes > MAX_PROBE_RATIO * requests {
            return Err(ScarceTraffic::MixedProbes { probes, requests });
        }
        if self.has_all_arrivals() && requests < MIN_REQUESTS {
            return Err(ScarceTraffic::FewRequests {
                requests: requests.floor(),
                entry: entries.join(", "),
            });
        }
        Ok(())
    }

    /// Infers the entry: the busiest workload that no other one calls, or the one that a load
    /// generator calls. A workload for which `is_preferred` holds goes before a busier one.
    pub(crate) fn infer_entry(
        &self,
        snapshot: &ClusterSnapshot,
        calls: &dyn Fn(&TrafficEdge) -> f64,
        is_preferred: &dyn Fn(&str) -> bool,
    ) -> Option<String> {
        let served = snapshot.served_workloads();
        let mut outgoing = BTreeMap::<&str, f64>::new();
        let mut called = BTreeSet::new();
        for (from, to, edge) in self.end_to_end().filter(|(from, to, _)| from != to) {
            if let Some(to) = to.local() {
                outgoing.entry(to).or_default();
                // A caller without a Service stands for the users of a callee that has one.
                if from
                    .local()
                    .is_some_and(|from| served.contains_key(from) || !served.contains_key(to))
                {
                    called.insert(to);
                }
            }
            if let Some(from) = from.local() {
                *outgoing.entry(from).or_default() += calls(edge);
            }
        }
        let ranked = outgoing.into_iter().map(|(name, calls)| {
            let is_root = calls > 0.0 && !called.contains(name);
            (
                (is_root, served.contains_key(name), is_preferred(name)),
                calls,
                name,
            )
        });
        let (.., name) = ranked.max_by(|a, b| a.0.cmp(&b.0).then(a.1.total_cmp(&b.1)))?;
        Some(name.to_owned())
    }
}
