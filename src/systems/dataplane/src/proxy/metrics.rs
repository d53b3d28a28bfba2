//! Metrics of the proxy in Prometheus text format.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use parking_lot::Mutex;
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::Histogram;

use super::traffic_counters::TrafficRegistry;
use crate::metrics_registry::MetricsRegistry;
use longhaul_core::units::{Moment, Span};

const OUTCOMES: [&str; 3] = ["answered", "failed", "timed_out"];

/// Time for which the counters of a removed instance remain, so that their last values are scraped.
const RETENTION: Span = Span::from_secs(300);

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(super) struct InstanceLabels {
    service: String,
    instance: String,
}

/// Labels of the request counter.
#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct OutcomeLabels {
    service: String,
    instance: String,
    outcome: &'static str,
}

/// Labels for the counter of rejected requests.
#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct ReasonLabels {
    reason: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct ServiceLabels {
    service: String,
}

/// A floating-point gauge, for fractions and for times in seconds.
type FloatGauge = Gauge<f64, AtomicU64>;

#[derive(Debug)]
pub(super) struct Metrics {
    /// Number of requests served by the fast path.
    pub(super) plain: Counter,
    requests: Family<OutcomeLabels, Counter>,
    latency: Family<ServiceLabels, Histogram, fn() -> Histogram>,
    refused: Family<ReasonLabels, Counter>,
    pub(super) weight: Family<InstanceLabels, FloatGauge>,
    pub(super) rtt: Family<InstanceLabels, FloatGauge>,
    pub(super) in_flight: Gauge,
    pub(super) retries: Counter,
    /// 1 if the instance file was valid when last read, otherwise 0.
    pub(super) instances_valid: Gauge,
    pub(super) registry: MetricsRegistry,
    /// Traffic counters served by the admin socket's `/traffic` endpoint.
    pub(super) traffic: TrafficRegistry,
    instances: Mutex<HashMap<InstanceLabels, SeriesUsage>>,
}

/// Tracks whether the series of an instance can still change.
#[derive(Debug, Default)]
struct SeriesUsage {
    /// Shared with every [`InstanceMetrics`] of the instance.
    token: Arc<()>,
    unused_since: Option<Moment>,
}

/// Cached handles to the metrics of one instance.
#[derive(Debug, Clone)]
pub(super) struct InstanceMetrics {
    pub(super) answered: Counter,
    pub(super) failed: Counter,
    pub(super) timed_out: Counter,
    pub(super) rtt: FloatGauge,
    _token: Arc<()>,
}

/// Creates a latency histogram with buckets from 0.2 ms to 10 s.
fn latencies() -> Histogram {
    Histogram::new([
        0.0002, 0.0005, 0.001, 0.002, 0.005, 0.01, 0.02, 0.03, 0.04, 0.05, 0.06, 0.07, 0.08, 0.1,
        0.15, 0.2, 0.5, 1.0, 10.0,
    ])
}

impl InstanceLabels {
    pub(super) fn new(service: &str, instance: &str) -> Self {
        Self {
            service: service.to_owned(),
            instance: instance.to_owned(),
        }
    }

    fn with_outcome(&self, outcome: &'static str) -> OutcomeLabels {
        OutcomeLabels {
            service: self.service.clone(),
            instance: self.instance.clone(),
            outcome,
        }
    }
}

impl Metrics {
    pub(super) fn new() -> Self {
        let mut registry = MetricsRegistry::new("longhaul_proxy");
        Self {
            plain: registry.add("plain", "Requests forwarded on the HTTP/1.1 fast path"),
            requests: registry.add("requests", "Requests sent to instances, by outcome"),
            latency: registry.add_seconds(
                "latency",
                "Time from choosing an instance to the end of its response",
                Family::new_with_constructor(latencies),
            ),
            refused: registry.add("refused", "Requests not sent to any instance, by reason"),
            weight: registry.add(
                "weight",
                "Share of requests that an instance should receive",
            ),
            rtt: registry.add_seconds(
                "rtt",
                "Round-trip time to the node of an instance",
                Family::default(),
            ),
            in_flight: registry.add("in_flight", "Requests in flight"),
            retries: registry.add("retries", "Requests retried on another instance"),
            instances_valid: registry.add(
                "instances_valid",
                "1 if the file that lists the instances is valid, otherwise 0",
            ),
            registry,
            traffic: TrafficRegistry::default(),
            instances: Mutex::default(),
        }
    }

    /// Counts a request that the proxy rejected.
    pub(super) fn refuse(&self, reason: &'static str) {
        self.refused.get_or_create(&ReasonLabels { reason }).inc();
    }

    pub(super) fn latency_of(&self, service: &str) -> Histogram {
        let service = service.to_owned();
        self.latency.get_or_create_owned(&ServiceLabels { service })
    }

    pub(super) fn for_instance(&self, service: &str, instance: &str) -> InstanceMetrics {
        let labels = InstanceLabels::new(service, instance);
        let mut instances = self.instances.lock();
        let usage = instances.entry(labels.clone()).or_default();
        usage.unused_since = None;
        let [answered, failed, timed_out] = OUTCOMES.map(|outcome| {
            self.requests
                .get_or_create_owned(&labels.with_outcome(outcome))
        });
        InstanceMetrics {
            answered,
            failed,
            timed_out,
            rtt: self.rtt.get_or_create_owned(&labels),
            _token: Arc::clone(&usage.token),
        }
    }

    /// Removes all series of the instances that have been gone for [`RETENTION`], and those of
    /// excess removed services.
    pub(super) fn expire(&self, now: Moment) {
        self.traffic.expire(now, RETENTION, |service| {
            self.latency.remove(&ServiceLabels { service });
        });
        self.instances.lock().retain(|labels, usage| {
            let is_used = Arc::strong_count(&usage.token) > 1;
            if is_used || now.since(*usage.unused_since.get_or_insert(now)) < RETENTION {
                return true;
            }
            self.forget(&labels.service, &labels.instance);
            for outcome in OUTCOMES {
                self.requests.remove(&labels.with_outcome(outcome));
            }
            false
        });
    }

    /// Removes the gauges of a removed instance. Its counters remain until they expire.
    pub(super) fn forget(&self, service: &str, instance: &str) {
        let labels = InstanceLabels::new(service, instance);
        self.weight.remove(&labels);
        self.rtt.remove(&labels);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn series_of_removed_instances_expire() {
        let metrics = Metrics::new();
        metrics.for_instance("s", "gone").answered.inc();
        metrics.for_instance("s", "back").answered.inc();
        metrics.expire(Moment::START);
        assert!(metrics.registry.text().contains("gone"));
        let back = metrics.for_instance("s", "back");
        metrics.expire(Moment::START + RETENTION);
        back.answered.inc();
        let text = metrics.registry.text();
        assert!(!text.contains("gone"), "{text}");
        assert!(text.contains(r#""back",outcome="answered"} 2"#), "{text}");
        assert_eq!(metrics.instances.lock().len(), 1);
    }

    #[test]
    fn excess_removed_services_keep_only_their_total() {
        let metrics = Metrics::new();
        let active = metrics.traffic.for_service("active");
        active.for_caller(None).add_request_bytes(7);
        for number in 100..400 {
            let name = format!("s{number}");
            let traffic = metrics.traffic.for_service(&name);
            traffic.for_caller(Some(b"front")).add_request_bytes(1);
            metrics.latency_of(&name).observe(0.1);
        }
        metrics.expire(Moment::START);
        assert_eq!(metrics.traffic.rows().len(), 301);
        metrics.expire(Moment::START + RETENTION);
        assert_eq!(metrics.traffic.rows().len(), 100);
        let rows = serde_json::json!(metrics.traffic.rows());
        assert_eq!(rows[0]["service"], "(others)");
        assert_eq!(rows[0]["requestBytes"], 202);
        assert_eq!(rows[1]["service"], "active");
        let text = metrics.registry.text();
        assert!(!text.contains("s100") && text.contains("s399"));
    }
}
