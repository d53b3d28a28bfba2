//! The rescheduler's Prometheus metrics.

use std::sync::atomic::AtomicU64;

use prometheus_client::encoding::text::encode;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

use crate::moves::Phase;

type Labels = Vec<(&'static str, String)>;
type Gauges = Family<Labels, Gauge<f64, AtomicU64>>;

#[derive(Debug)]
pub struct Metrics {
    registry: Registry,
    moves: Family<Labels, Counter>,
    rounds: Family<Labels, Counter>,
    gauges: [Gauges; 3],
    rollback_pending: Family<Labels, Gauge>,
    entry_failing: Family<Labels, Gauge>,
}

/// The values measured by one periodic check of the controller. Unknown values are not exported.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct GaugeValues {
    pub(super) response_seconds: Option<f64>,
    pub(super) gain_ratio: Option<f64>,
    pub(super) unassigned_ratio: Option<f64>,
}

impl Default for Metrics {
    fn default() -> Self {
        let mut metrics = Self {
            registry: Registry::with_prefix("longhaul_rescheduler"),
            moves: Family::default(),
            rounds: Family::default(),
            gauges: Default::default(),
            rollback_pending: Family::default(),
            entry_failing: Family::default(),
        };
        let registry = &mut metrics.registry;
        registry.register(
            "moves",
            "Finished pod moves, by final phase",
            metrics.moves.clone(),
        );
        registry.register(
            "rounds",
            "Evaluated rounds of pod moves, by outcome",
            metrics.rounds.clone(),
        );
        registry.register(
            "rollback_pending",
            "Whether a harmful round of moves has yet to be rolled back",
            metrics.rollback_pending.clone(),
        );
        registry.register(
            "entry_failing",
            "Whether most requests to the entry point fail",
            metrics.entry_failing.clone(),
        );
        let gauges = [
            (
                "response_seconds",
                "Mean response time of the entry point in the observation window",
            ),
            (
                "gain_ratio",
                "Share of the network cost that the recommended moves would save",
            ),
            (
                "unassigned_ratio",
                "Share of the traffic with an unknown source or destination",
            ),
        ];
        for ((name, help), gauge) in gauges.into_iter().zip(&metrics.gauges) {
            registry.register(name, help, gauge.clone());
        }
        metrics
    }
}

impl Metrics {
    pub(crate) fn count_move(&self, namespace: &str, phase: Phase) {
        let labels = vec![
            ("namespace", namespace.to_owned()),
            ("phase", phase.name().to_owned()),
        ];
        self.moves.get_or_create(&labels).inc();
    }

    pub(super) fn count_round(&self, namespace: &str, outcome: &str) {
        let labels = vec![
            ("namespace", namespace.to_owned()),
            ("outcome", outcome.to_owned()),
        ];
        self.rounds.get_or_create(&labels).inc();
    }

    pub(super) fn set_health(
        &self,
        namespace: &str,
        is_rollback_pending: bool,
        is_entry_failing: bool,
    ) {
        let labels = vec![("namespace", namespace.to_owned())];
        self.rollback_pending
            .get_or_create(&labels)
            .set(is_rollback_pending.into());
        self.entry_failing
            .get_or_create(&labels)
            .set(is_entry_failing.into());
    }

    /// Removes the gauges of a namespace that is no longer managed.
    pub(super) fn remove(&self, namespace: &str) {
        self.set(namespace, GaugeValues::default());
        let labels = vec![("namespace", namespace.to_owned())];
        self.rollback_pending.remove(&labels);
        self.entry_failing.remove(&labels);
    }

    pub(super) fn set(&self, namespace: &str, readings: GaugeValues) {
        let labels = vec![("namespace", namespace.to_owned())];
        let values = [
            readings.response_seconds,
            readings.gain_ratio,
            readings.unassigned_ratio,
        ];
        for (gauge, value) in self.gauges.iter().zip(values) {
            match value {
                Some(value) => _ = gauge.get_or_create(&labels).set(value),
                None => _ = gauge.remove(&labels),
            }
        }
    }

    /// Returns all metrics in the `OpenMetrics` text format.
    pub fn encode(&self) -> String {
        let mut text = String::new();
        // Writing to a string cannot fail.
        let _ = encode(&mut text, &self.registry);
        text
    }
}
