//! [`MetricsRegistry`]: metrics in Prometheus text format.

use prometheus_client::encoding::text::encode;
use prometheus_client::registry::{self, Metric, Unit};

/// A Prometheus registry that creates metrics as it registers them.
#[derive(Debug)]
pub(crate) struct MetricsRegistry(registry::Registry);

impl MetricsRegistry {
    pub(crate) fn new(prefix: &str) -> Self {
        Self(registry::Registry::with_prefix(prefix))
    }

    pub(crate) fn add<M: Metric + Clone + Default>(&mut self, name: &str, help: &str) -> M {
        let metric = M::default();
        self.0.register(name, help, metric.clone());
        metric
    }

    /// Registers a metric whose unit is seconds.
    pub(crate) fn add_seconds<M: Metric + Clone>(
        &mut self,
        name: &str,
        help: &str,
        metric: M,
    ) -> M {
        let registered = metric.clone();
        self.0
            .register_with_unit(name, help, Unit::Seconds, registered);
        metric
    }

    pub(crate) fn text(&self) -> String {
        let mut text = String::new();
        // Writing to a string cannot fail.
        let _ = encode(&mut text, &self.0);
        text
    }
}
