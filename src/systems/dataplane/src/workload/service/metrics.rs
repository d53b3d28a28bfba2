//! Metrics of a service in Prometheus text format.

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};

use crate::metrics_registry::MetricsRegistry;
use crate::per_caller_map::PerCallerMap;

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct CallerLabels {
    caller: String,
}

/// Counters of the body bytes received from and sent to one caller.
#[derive(Debug, Clone)]
pub(super) struct ByteCounters {
    pub(super) received: Counter,
    pub(super) sent: Counter,
}

#[derive(Debug)]
pub(super) struct Metrics {
    pub(super) answered: Counter,
    pub(super) refused: Counter,
    pub(super) failed: Counter,
    pub(super) present: Gauge,
    pub(super) processing: Histogram,
    received: Family<CallerLabels, Counter>,
    sent: Family<CallerLabels, Counter>,
    callers: PerCallerMap<ByteCounters>,
    pub(super) registry: MetricsRegistry,
}

impl Metrics {
    pub(super) fn new() -> Self {
        let mut registry = MetricsRegistry::new("longhaul_service");
        Self {
            answered: registry.add("answered", "Requests that were answered"),
            refused: registry.add("refused", "Requests rejected because the queue was full"),
            failed: registry.add(
                "failed",
                "Requests for which a call to another service failed",
            ),
            present: registry.add("present", "Requests that are queued or being processed"),
            processing: registry.add_seconds(
                "processing",
                "Time from arrival to response, queue included",
                Histogram::new(exponential_buckets(0.000_5, 2.0, 14)),
            ),
            received: registry.add("request_bytes", "Bytes of request bodies, by caller"),
            sent: registry.add("response_bytes", "Bytes of response bodies, by caller"),
            callers: PerCallerMap::default(),
            registry,
        }
    }

    /// Returns the byte counters of the named caller.
    pub(super) fn exchanged(&self, caller: &[u8]) -> ByteCounters {
        self.callers.get_or_insert_with(caller, |name| {
            let caller = name.to_owned();
            let labels = CallerLabels { caller };
            ByteCounters {
                received: self.received.get_or_create_owned(&labels),
                sent: self.sent.get_or_create_owned(&labels),
            }
        })
    }
}
