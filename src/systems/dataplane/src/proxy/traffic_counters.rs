//! [`TrafficRegistry`]: bytes and outcomes of requests by caller and service, since the proxy's
//! start.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use serde::Serialize;

use crate::per_caller_map::{OTHERS, PerCallerMap};
use longhaul_core::units::{Moment, Span};

/// Lowest status code that counts as a failure.
const SERVER_ERROR: u16 = 500;

/// Number of services beyond which removed ones are merged into [`OTHERS`].
const KEPT_SERVICES: usize = 100;

/// Traffic counters of all services, including those since removed from the configuration.
#[derive(Debug, Default)]
pub(super) struct TrafficRegistry(Mutex<BTreeMap<String, ServiceEntry>>);

#[derive(Debug, Default)]
struct ServiceEntry {
    traffic: Arc<ServiceTraffic>,
    unused_since: Option<Moment>,
}

/// Traffic counters of one service, by caller.
#[derive(Debug, Default)]
pub(super) struct ServiceTraffic {
    /// Counters for requests without a caller name. This is the common case, so it needs no lock.
    unnamed: Arc<CallerCounters>,
    named: PerCallerMap<Arc<CallerCounters>>,
}

/// Totals of one caller's requests to one service.
#[derive(Debug, Default)]
pub(super) struct CallerCounters {
    request_bytes: AtomicU64,
    response_bytes: AtomicU64,
    good: AtomicU64,
    failed: AtomicU64,
    time_ns: AtomicU64,
}

/// A snapshot of [`CallerCounters`], as served by the admin socket.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct CallerTrafficSnapshot {
    caller: Box<str>,
    service: String,
    request_bytes: u64,
    response_bytes: u64,
    good: u64,
    failed: u64,
    time_ns: u64,
}

/// Accounting for one request. It counts as failed on drop unless [`end`](Self::end) recorded a
/// success.
#[derive(Debug)]
pub(super) struct RequestRecorder {
    counters: Arc<CallerCounters>,
    arrival: Moment,
    is_good: bool,
}

impl TrafficRegistry {
    /// Returns the traffic counters of a service. They persist when the service is reconfigured.
    pub(super) fn for_service(&self, service: &str) -> Arc<ServiceTraffic> {
        let mut services = self.0.lock();
        let entry = services.entry(service.to_owned()).or_default();
        entry.unused_since = None;
        Arc::clone(&entry.traffic)
    }

    /// Merges the services that have been unused for `retention` into one row, oldest first, while
    /// there are too many. No service can be added while `on_merged` runs.
    pub(super) fn expire(&self, now: Moment, retention: Span, on_merged: impl Fn(String)) {
        let mut services = self.0.lock();
        let mut expired = Vec::new();
        for (name, entry) in &mut *services {
            if name != OTHERS && Arc::strong_count(&entry.traffic) == 1 {
                let since = *entry.unused_since.get_or_insert(now);
                if now.since(since) >= retention {
                    expired.push((since, name.clone()));
                }
            }
        }
        expired.sort();
        for (_, name) in expired {
            if services.len() > KEPT_SERVICES
                && let Some(ServiceEntry { traffic, .. }) = services.remove(&name)
            {
                let others = &services.entry(OTHERS.to_owned()).or_default().traffic;
                others.unnamed.add(&traffic.unnamed);
                for (_, counters) in traffic.named.entries() {
                    others.unnamed.add(&counters);
                }
                tracing::debug!("the traffic of the removed service `{name}` counts as {OTHERS}");
                on_merged(name);
            }
        }
    }

    /// Returns a row for each caller and service with traffic, sorted by caller and then service.
    pub(super) fn rows(&self) -> Vec<CallerTrafficSnapshot> {
        let mut rows = Vec::new();
        for (service, ServiceEntry { traffic, .. }) in &*self.0.lock() {
            rows.extend(traffic.unnamed.row(service, Box::default()));
            for (caller, counters) in traffic.named.entries() {
                rows.extend(counters.row(service, caller));
            }
        }
        rows.sort();
        rows
    }
}

impl ServiceTraffic {
    /// Returns the counters of the caller named in a request.
    pub(super) fn for_caller(&self, caller: Option<&[u8]>) -> Arc<CallerCounters> {
        match caller {
            None | Some(b"") => Arc::clone(&self.unnamed),
            Some(name) => self.named.get_or_insert_with(name, |_| Arc::default()),
        }
    }
}

impl CallerCounters {
    pub(super) fn add_request_bytes(&self, bytes: usize) {
        self.request_bytes
            .fetch_add(bytes as u64, Ordering::Relaxed);
    }

    fn add(&self, other: &Self) {
        for (total, part) in [
            (&self.request_bytes, &other.request_bytes),
            (&self.response_bytes, &other.response_bytes),
            (&self.good, &other.good),
            (&self.failed, &other.failed),
            (&self.time_ns, &other.time_ns),
        ] {
            total.fetch_add(part.load(Ordering::Relaxed), Ordering::Relaxed);
        }
    }

    fn row(&self, service: &str, caller: Box<str>) -> Option<CallerTrafficSnapshot> {
        let row = CallerTrafficSnapshot {
            caller,
            service: service.to_owned(),
            request_bytes: self.request_bytes.load(Ordering::Relaxed),
            response_bytes: self.response_bytes.load(Ordering::Relaxed),
            good: self.good.load(Ordering::Relaxed),
            failed: self.failed.load(Ordering::Relaxed),
            time_ns: self.time_ns.load(Ordering::Relaxed),
        };
        (row.good + row.failed + row.request_bytes + row.response_bytes > 0).then_some(row)
    }
}

impl RequestRecorder {
    pub(super) fn new(counters: Arc<CallerCounters>, arrival: Moment) -> Self {
        Self {
            counters,
            arrival,
            is_good: false,
        }
    }

    pub(super) fn arrival(&self) -> Moment {
        self.arrival
    }
    pub(super) fn add_request_bytes(&self, bytes: usize) {
        self.counters.add_request_bytes(bytes);
    }
    pub(super) fn add_response_bytes(&self, bytes: usize) {
        self.counters
            .response_bytes
            .fetch_add(bytes as u64, Ordering::Relaxed);
    }

    /// Records a request whose response has been received completely.
    pub(super) fn end(mut self, now: Moment, status: u16) {
        self.is_good = status < SERVER_ERROR;
        if self.is_good {
            let time = now.since(self.arrival).as_nanos();
            self.counters.good.fetch_add(1, Ordering::Relaxed);
            self.counters.time_ns.fetch_add(time, Ordering::Relaxed);
        }
    }
}

impl Drop for RequestRecorder {
    fn drop(&mut self) {
        if !self.is_good {
            self.counters.failed.fetch_add(1, Ordering::Relaxed);
        }
    }
}
