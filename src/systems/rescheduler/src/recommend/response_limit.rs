//! Keeps predictions below the observed response time. Performs no I/O.
//!
//! A sum of round trips exceeds the response time if calls run in parallel, if no request waits for
//! them, or if they were overcounted. No source tells which calls those are, so all are scaled.

use std::collections::BTreeSet;

use super::CostObjective;
use super::forecast::current_cost;
use super::placement_model::PlacementModel;
use crate::verdict::ResponseStats;

/// Shorter times are below the resolution of the kernel's timestamps.
const MIN_RESPONSE_MS: f64 = 2.0;

impl PlacementModel<'_> {
    pub(super) fn limit_to_response_time(&mut self) {
        let traffic = self.request.traffic;
        let entries = &self.scale.entries;
        let arriving = traffic.arriving_at(entries);
        let responses = ResponseStats::from_any_times(&arriving);
        self.response_ms = responses
            .filter(|_| arriving.calls >= Some(self.scale.requests.low))
            .map(|responses| responses.mean_ms)
            .filter(|ms| *ms >= MIN_RESPONSE_MS && self.request.objective == CostObjective::Calls);
        let Some(response_ms) = &mut self.response_ms else {
            return;
        };
        // A mesh times requests at their caller, but sockets omit the way to the entry.
        let inbound = self.traffic.iter().filter(|link| {
            arriving.milliseconds.is_none()
                && entries.iter().any(|entry| link.to.local() == Some(entry))
        });
        *response_ms += self.scale.convert(current_cost(&self.problem, inbound)).low;
        let cost = self
            .scale
            .convert(current_cost(&self.problem, &self.traffic));
        // The entry's time says nothing about calls that it does not lead to, such as a worker's.
        let mut timed: BTreeSet<String> = entries.iter().cloned().collect();
        while let Some(link) = self.traffic.iter().find(|link| {
            timed.contains(&link.from.to_string()) && !timed.contains(&link.to.to_string())
        }) {
            timed.insert(link.to.to_string());
        }
        let untimed = self.traffic.iter().filter(|link| {
            !timed.contains(&link.from.to_string()) && !entries.contains(&link.to.to_string())
        });
        let untimed = self.scale.convert(current_cost(&self.problem, untimed));
        self.scale.awaited_share = ((*response_ms + untimed.high) / cost.high).min(1.0);
    }
}
