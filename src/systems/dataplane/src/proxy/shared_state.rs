//! [`ProxyState`]: the routes, metrics and counters that all requests share.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use hyper::header::HeaderName;
use parking_lot::Mutex;

use super::access_log::AccessLog;
use super::balanced_service::BalancedService;
use super::config::{ProxyLimits, Timeouts};
use super::error_response::{ProxyErrorResponse, UNKNOWN, UNNAMED};
use super::metrics::Metrics;
use crate::serving::Clock;

/// The routing table and its limits. A reload replaces it as a whole.
pub(super) struct RoutingTable {
    pub(super) header: HeaderName,
    pub(super) services: BTreeMap<String, Arc<BalancedService>>,
    pub(super) limits: ProxyLimits,
    pub(super) timeouts: Timeouts,
}

impl RoutingTable {
    /// Looks up the service named by a request's header. Without the header, a proxy with a single
    /// service uses that one.
    pub(super) fn service(
        &self,
        name: Option<&[u8]>,
    ) -> Result<&Arc<BalancedService>, ProxyErrorResponse> {
        match name {
            Some(name) => std::str::from_utf8(name)
                .ok()
                .and_then(|name| self.services.get(name))
                .ok_or(UNKNOWN),
            None if self.services.len() == 1 => self.services.values().next().ok_or(UNKNOWN),
            None => Err(UNNAMED),
        }
    }
}

/// State shared by all requests of a proxy.
pub(super) struct ProxyState {
    pub(super) clock: Clock,
    pub(super) metrics: Arc<Metrics>,
    pub(super) log: Option<AccessLog>,
    routes: Mutex<Arc<RoutingTable>>,
    in_flight: AtomicUsize,
}

impl ProxyState {
    pub(super) fn new(
        clock: Clock,
        metrics: Arc<Metrics>,
        log: Option<AccessLog>,
        routes: RoutingTable,
    ) -> Self {
        Self {
            clock,
            metrics,
            log,
            routes: Mutex::new(Arc::new(routes)),
            in_flight: AtomicUsize::new(0),
        }
    }

    pub(super) fn routes(&self) -> Arc<RoutingTable> {
        Arc::clone(&self.routes.lock())
    }

    pub(super) fn set_routes(&self, routes: RoutingTable) {
        *self.routes.lock() = Arc::new(routes);
    }
}

/// A guard that counts a request as in flight until its response has ended.
pub(super) struct InFlightRequestGuard(Arc<ProxyState>);

impl InFlightRequestGuard {
    pub(super) fn acquire(proxy: &Arc<ProxyState>) -> Self {
        proxy.in_flight.fetch_add(1, Ordering::Relaxed);
        proxy.metrics.in_flight.inc();
        Self(Arc::clone(proxy))
    }

    pub(super) fn proxy(&self) -> &ProxyState {
        &self.0
    }

    /// Returns `true` if the number of requests in flight, including this one, exceeds the limit.
    pub(super) fn exceeds_limit(&self, limits: &ProxyLimits) -> bool {
        self.0.in_flight.load(Ordering::Relaxed) > limits.in_flight
    }
}

impl Drop for InFlightRequestGuard {
    fn drop(&mut self) {
        self.0.in_flight.fetch_sub(1, Ordering::Relaxed);
        self.0.metrics.in_flight.dec();
    }
}
