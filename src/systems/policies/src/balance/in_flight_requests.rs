//! Per-request state that a policy keeps while a request is in flight.

use std::collections::HashMap;
use std::hash::{BuildHasherDefault, Hasher};

use super::RequestId;

/// A map from in-flight requests to per-request policy state. It is never iterated, so its order
/// cannot affect a decision.
#[derive(Debug)]
pub struct Flights<T>(HashMap<RequestId, T, BuildHasherDefault<IdHasher>>);

impl<T> Default for Flights<T> {
    fn default() -> Self {
        Self(HashMap::default())
    }
}

impl<T> Flights<T> {
    /// Records a request that was just sent, storing `note` as its state.
    pub fn leave(&mut self, request: RequestId, note: T) {
        self.0.insert(request, note);
    }

    /// Removes a completed request and returns its state, or `None` if it is not in flight.
    pub fn end(&mut self, request: RequestId) -> Option<T> {
        self.0.remove(&request)
    }
}

/// A fast integer hasher. Request IDs are assigned locally, so clients cannot force collisions.
#[derive(Debug, Default)]
struct IdHasher(u64);

impl Hasher for IdHasher {
    fn write(&mut self, bytes: &[u8]) {
        for byte in bytes {
            self.write_u64(u64::from(*byte));
        }
    }

    fn write_u64(&mut self, number: u64) {
        let mixed = (self.0 ^ number).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        self.0 = mixed ^ (mixed >> 32);
    }

    fn finish(&self) -> u64 {
        self.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request_ids() -> impl Iterator<Item = RequestId> {
        (0..1000u64)
            .flat_map(|n| [n, n << 32, u64::MAX - n])
            .map(RequestId)
    }

    #[test]
    fn request_ends_only_once() {
        let mut flights = Flights::default();
        request_ids().for_each(|request| flights.leave(request, request.0));
        assert_eq!(flights.end(RequestId(5_000)), None);
        let first: Vec<u64> = request_ids()
            .filter_map(|request| flights.end(request))
            .collect();
        assert_eq!(first.len(), 2999, "0 and 0 << 32 are one");
        assert!(request_ids().all(|request| flights.end(request).is_none()));
    }
}
