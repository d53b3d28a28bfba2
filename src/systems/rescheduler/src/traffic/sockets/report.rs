//! The responses of a traffic agent. Performs no I/O.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::statistics::TimeHistogram;
use crate::time::Timestamp;
use crate::traffic::CallSamples;

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct TrafficTotals {
    pub(super) request: u64,
    pub(super) response: u64,
    pub(super) calls: u64,
    /// The number of calls that may be overestimated. Calls are inferred from TCP segment counts,
    /// which is unreliable if both directions carry full-sized segments.
    pub(super) uncertain_calls: u64,
    pub(super) connections: u64,
    #[serde(default)]
    pub(super) samples: CallSamples,
    /// The distribution of `samples.response_ms`.
    #[serde(default, skip_serializing_if = "TimeHistogram::is_empty")]
    pub(super) times: TimeHistogram,
}

impl TrafficTotals {
    pub(super) fn add(&mut self, other: &Self) {
        self.request += other.request;
        self.response += other.response;
        self.calls += other.calls;
        self.uncertain_calls += other.uncertain_calls;
        self.connections += other.connections;
        self.samples.add(&other.samples);
        self.times.add(&other.times);
    }

    /// Returns a share of the amounts. Samples of responses cannot be divided, so a proper part has
    /// none.
    #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)] // The casts saturate.
    pub(super) fn part(mut self, share: f64) -> Self {
        if share < 1.0 {
            for amount in [
                &mut self.request,
                &mut self.response,
                &mut self.calls,
                &mut self.uncertain_calls,
                &mut self.connections,
            ] {
                *amount = (*amount as f64 * share).round() as u64;
            }
            self.samples = self.samples.without_responses();
            self.times = TimeHistogram::default();
        }
        self
    }
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct FlowTotals {
    pub(super) server: IpAddr,
    /// The server's port.
    pub(super) port: u16,
    pub(super) caller: IpAddr,
    #[serde(flatten)]
    pub(super) amounts: TrafficTotals,
    /// The part of the amounts that fell into quiet slots.
    #[serde(default)]
    pub(super) quiet: TrafficTotals,
}

/// The response to `/flows`.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct TrafficReport {
    pub(super) format: String,
    /// The period that the report covers. It is shorter than requested if the agent started
    /// recently.
    pub(super) milliseconds: u64,
    /// The addresses of the pods that the agent observes.
    pub(super) observed: Vec<IpAddr>,
    pub(super) gaps: u64,
    /// The connections that the node's pods accepted.
    pub(super) flows: Vec<FlowTotals>,
    /// The part of the period in quiet slots.
    pub(super) quiet_milliseconds: u64,
    /// The connections that the node's pods opened.
    #[serde(default)]
    pub(super) outgoing: Vec<FlowTotals>,
    /// The number of open connections that each pod has accepted, by its address.
    #[serde(default)]
    pub(super) open: BTreeMap<IpAddr, usize>,
    /// The namespaces that may have been probed in the period.
    #[serde(default)]
    pub(super) probed: Vec<String>,
}

impl TrafficReport {
    pub(super) fn window(&self) -> Duration {
        Duration::from_millis(self.milliseconds)
    }
}

/// The response to `/slots`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct SlotReport {
    /// The time on the agent's node, which decides the slots.
    pub(super) clock: Timestamp,
}
