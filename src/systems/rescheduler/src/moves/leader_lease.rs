//! The Lease that lets only one rescheduler act at a time.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant, SystemTime};

use parking_lot::Mutex;
use serde_json::{Value, json};

use super::NAME;
use crate::api::{ApiClient, ApiError, LEASES, ObjectAddress, PatchKind, find};
use crate::time::Timestamp;

/// The time without a renewal after which another process may take the Lease.
const DURATION: Duration = Duration::from_secs(20);
/// The time for which the holder may keep acting after a renewal.
const VALIDITY: Duration = Duration::from_secs(12);

#[derive(Debug)]
pub struct LeaderLease {
    namespace: String,
    identity: String,
    renewed: Mutex<Option<Instant>>,
    is_released: AtomicBool,
    /// The Lease record of another holder, and the local time at which it was first seen. Expiry is
    /// measured from that time, so clocks of different machines are never compared.
    foreign: Mutex<Option<(Value, Instant)>>,
}

impl LeaderLease {
    pub fn new(namespace: String, identity: String) -> Self {
        Self {
            namespace,
            identity,
            renewed: Mutex::default(),
            is_released: AtomicBool::new(false),
            foreign: Mutex::default(),
        }
    }

    fn address(&self) -> ObjectAddress<'_> {
        LEASES.named(Some(&self.namespace), NAME)
    }

    pub fn is_held(&self) -> bool {
        !self.is_released.load(Ordering::Relaxed)
            && self
                .renewed
                .lock()
                .is_some_and(|at| at.elapsed() < VALIDITY)
    }

    /// Renews the Lease, takes it if it is free or has expired, or creates it if it is missing.
    pub fn renew(&self, api: &dyn ApiClient) -> Result<(), ApiError> {
        self.renew_at(api, Instant::now)
    }

    fn renew_at(&self, api: &dyn ApiClient, now: impl Fn() -> Instant) -> Result<(), ApiError> {
        let start = now();
        let lease = find::<Value>(api, self.address())?;
        if self.is_released.load(Ordering::Relaxed) || self.is_taken(lease.as_ref(), now()) {
            *self.renewed.lock() = None;
            return Ok(());
        }
        let result = match lease {
            Some(lease) => self.write(api, &lease, &self.identity),
            None => self.create(api),
        };
        match result {
            Ok(()) => {
                *self.renewed.lock() = Some(start);
                *self.foreign.lock() = None;
            }
            // Another process may have been faster.
            Err(ApiError::Conflict(_)) => *self.renewed.lock() = None,
            Err(ref error) => tracing::debug!("cannot renew the lease: {error}"),
        }
        result
    }

    /// Returns `true` if another process may still act as the holder.
    fn is_taken(&self, lease: Option<&Value>, now: Instant) -> bool {
        let mut foreign = self.foreign.lock();
        let spec = lease.map_or(&Value::Null, |lease| &lease["spec"]);
        let holder = spec["holderIdentity"].as_str().unwrap_or_default();
        // Deleting the Lease does not stop its holder.
        let was_deleted = lease.is_none() && foreign.is_some();
        if !was_deleted && (holder.is_empty() || holder == self.identity) {
            return false;
        }
        foreign.take_if(|(record, _)| record != spec);
        let (_, seen) = foreign.get_or_insert_with(|| (spec.clone(), now));
        now.duration_since(*seen) < DURATION
    }

    /// Releases the Lease permanently, so that a successor need not wait for it to expire.
    pub fn release(&self, api: &dyn ApiClient) -> Result<(), ApiError> {
        self.is_released.store(true, Ordering::Relaxed);
        if let Some(lease) = find::<Value>(api, self.address())?
            && lease["spec"]["holderIdentity"] == self.identity
        {
            self.write(api, &lease, "")?;
        }
        Ok(())
    }

    fn create(&self, api: &dyn ApiClient) -> Result<(), ApiError> {
        let lease = json!({
            "apiVersion": "coordination.k8s.io/v1",
            "kind": "Lease",
            "metadata": {"name": NAME, "labels": {"app.kubernetes.io/part-of": "longhaul"}},
            "spec": record(&self.identity),
        });
        api.create(&LEASES.path(Some(&self.namespace)), &lease)
            .map(drop)
    }

    fn write(&self, api: &dyn ApiClient, lease: &Value, holder: &str) -> Result<(), ApiError> {
        let patch = json!({
            "metadata": {"resourceVersion": lease["metadata"]["resourceVersion"]},
            "spec": record(holder),
        });
        api.patch(self.address(), PatchKind::Strategic, &patch)
    }
}

fn record(holder: &str) -> Value {
    json!({
        "holderIdentity": holder,
        "leaseDurationSeconds": DURATION.as_secs(),
        "renewTime": Timestamp(SystemTime::now()).micro_time(),
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    /// An API server that stores one object.
    #[derive(Default)]
    struct Store(Mutex<Option<Value>>);

    impl ApiClient for Store {
        fn get(&self, path: &str) -> Result<Vec<u8>, ApiError> {
            let text = self.0.lock().as_ref().map(Value::to_string);
            text.map(String::into_bytes)
                .ok_or(ApiError::NotFound(path.to_owned()))
        }

        fn create(&self, path: &str, object: &Value) -> Result<Vec<u8>, ApiError> {
            assert_eq!(self.0.lock().replace(object.clone()), None);
            self.get(path)
        }

        fn patch(&self, _: ObjectAddress<'_>, _: PatchKind, body: &Value) -> Result<(), ApiError> {
            self.0.lock().as_mut().unwrap().clone_from(body);
            Ok(())
        }

        fn delete(&self, _: &str) -> Result<(), ApiError> {
            *self.0.lock() = None;
            Ok(())
        }
    }

    #[test]
    fn missing_lease_is_created_and_has_one_holder() {
        let api = Store::default();
        let leases = ["a", "b"].map(|name| LeaderLease::new("own".to_owned(), name.to_owned()));
        let start = Instant::now();
        for (seconds, is_deleted, process, holds) in [
            (0, true, 0, true),
            (1, false, 1, false),
            (2, true, 1, false),
            (3, false, 0, true),
            (4, false, 1, false),
            (5, true, 1, false),
            (24, false, 1, false),
            (25, false, 1, true),
            (26, true, 1, true),
            (27, false, 0, false),
        ] {
            if is_deleted {
                api.delete("").unwrap();
            }
            let lease = &leases[process];
            lease
                .renew_at(&api, || start + Duration::from_secs(seconds))
                .unwrap();
            assert_eq!(lease.renewed.lock().is_some(), holds, "at {seconds} s");
        }
        api.delete("").unwrap();
        leases[1].release(&api).unwrap();
        leases[1].renew(&api).unwrap();
        assert_eq!(*api.0.lock(), None);
    }
}
