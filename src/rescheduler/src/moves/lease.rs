//! The Lease that lets only one rescheduler act at a time.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant, SystemTime};

use parking_lot::Mutex;
use serde_json::{Value, json};

use super::NAME;
use crate::api::{Address, Api, ApiError, LEASES, Patch, decode};
use crate::time::Timestamp;

/// The time without a renewal after which another process may take the Lease.
const DURATION: Duration = Duration::from_secs(20);
/// The time for which the holder may keep acting after a renewal.
const VALIDITY: Duration = Duration::from_secs(12);

#[derive(Debug)]
pub struct Lease {
    namespace: String,
    identity: String,
    renewed: Mutex<Option<Instant>>,
    is_released: AtomicBool,
    /// The Lease record of another holder, and the local time at which it was first seen. Expiry is
    /// measured from that time, so clocks of different machines are never compared.
    foreign: Mutex<Option<(Value, Instant)>>,
}

impl Lease {
    pub fn new(namespace: String, identity: String) -> Self {
        Self {
            namespace,
            identity,
            renewed: Mutex::default(),
            is_released: AtomicBool::new(false),
            foreign: Mutex::default(),
        }
    }

    fn address(&self) -> Address<'_> {
        LEASES.named(Some(&self.namespace), NAME)
    }

    pub fn is_held(&self) -> bool {
        !self.is_released.load(Ordering::Relaxed)
            && self
                .renewed
                .lock()
                .is_some_and(|at| at.elapsed() < VALIDITY)
    }

    /// Renews the Lease, or takes it if it is free or has expired.
    pub fn renew(&self, api: &dyn Api) -> Result<(), ApiError> {
        let start = Instant::now();
        let lease = self.read(api)?;
        if self.is_released.load(Ordering::Relaxed) {
            return Ok(());
        }
        let holder = lease["spec"]["holderIdentity"].as_str().unwrap_or_default();
        if !holder.is_empty() && holder != self.identity {
            *self.renewed.lock() = None;
            let mut foreign = self.foreign.lock();
            foreign.take_if(|(record, _)| *record != lease["spec"]);
            let (_, seen) = foreign.get_or_insert_with(|| (lease["spec"].clone(), Instant::now()));
            if seen.elapsed() < DURATION {
                return Ok(());
            }
        }
        self.write(api, &lease, &self.identity)?;
        *self.renewed.lock() = Some(start);
        Ok(())
    }

    /// Releases the Lease permanently, so that a successor need not wait for it to expire.
    pub fn release(&self, api: &dyn Api) -> Result<(), ApiError> {
        self.is_released.store(true, Ordering::Relaxed);
        let lease = self.read(api)?;
        if lease["spec"]["holderIdentity"] == self.identity {
            self.write(api, &lease, "")?;
        }
        Ok(())
    }

    fn read(&self, api: &dyn Api) -> Result<Value, ApiError> {
        let path = self.address().path();
        decode(&path, &api.get(&path)?)
    }

    fn write(&self, api: &dyn Api, lease: &Value, holder: &str) -> Result<(), ApiError> {
        let patch = json!({
            "metadata": {"resourceVersion": lease["metadata"]["resourceVersion"]},
            "spec": {
                "holderIdentity": holder,
                "leaseDurationSeconds": DURATION.as_secs(),
                "renewTime": Timestamp(SystemTime::now()).micro_time(),
            },
        });
        api.patch(self.address(), Patch::Strategic, &patch)
    }
}
