//! The simulated clients of a load test.

use std::collections::BTreeMap;

use longhaul_core::topology::NodeIndex;
use longhaul_core::units::Moment;

use crate::rescheduling::metrics::FinishedRequest;

/// Limits the open requests of each node, as `longhaul load --in-flight` does.
#[derive(Debug)]
pub(super) struct LoadTestClients {
    limit: Option<usize>,
    in_flight: BTreeMap<NodeIndex, usize>,
    pub(super) finished: Vec<FinishedRequest>,
}

impl LoadTestClients {
    pub(super) fn new(limit: Option<usize>) -> Self {
        Self {
            limit,
            in_flight: BTreeMap::new(),
            finished: Vec::new(),
        }
    }

    /// Returns `true` if the request may be sent. Otherwise it is recorded as failed.
    pub(super) fn admit(&mut self, node: NodeIndex, kind: usize, sent: Moment) -> bool {
        let in_flight = self.in_flight.entry(node).or_default();
        if self.limit == Some(*in_flight) {
            self.finished.push(FinishedRequest {
                kind,
                sent,
                took: None,
            });
            return false;
        }
        *in_flight += 1;
        true
    }

    pub(super) fn end(&mut self, node: NodeIndex, request: FinishedRequest) {
        self.in_flight.entry(node).and_modify(|count| *count -= 1);
        self.finished.push(request);
    }
}
