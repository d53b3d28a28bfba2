//! A first-come, first-served lock, so that commands change a lab one at a time. Performs no I/O.

use std::collections::VecDeque;
use std::time::Duration;

use longhaul_agent::lease::LeaseTime;

/// The client that holds the lab's lock, and those waiting for it.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct LockQueue {
    /// The owner of the lock, followed by the waiting clients.
    queue: VecDeque<Waiter>,
    /// True if the owner has been notified that it holds the lock.
    is_announced: bool,
}

#[derive(Debug, PartialEq, Eq)]
struct Waiter {
    client: u64,
    id: u64,
    last_seen: LeaseTime,
}

impl LockQueue {
    /// Queues a client's request for the lock.
    pub(super) fn reserve(&mut self, client: u64, id: u64, now: LeaseTime) {
        self.queue.push_back(Waiter {
            client,
            id,
            last_seen: now,
        });
    }

    /// Releases a client's lock, or removes it from the queue.
    pub(super) fn leave(&mut self, client: u64, now: LeaseTime) {
        let first = self
            .queue
            .front()
            .is_some_and(|waiter| waiter.client == client);
        self.queue.retain(|waiter| waiter.client != client);
        if first {
            self.pass(now);
        }
    }

    pub(super) fn touch(&mut self, client: u64, now: LeaseTime) {
        for waiter in self
            .queue
            .iter_mut()
            .filter(|waiter| waiter.client == client)
        {
            waiter.last_seen = now;
        }
    }

    /// Revokes the lock if its owner has been silent for `lease`, unless it is `busy` waiting for
    /// responses.
    pub(super) fn expire(&mut self, lease: Duration, now: LeaseTime, busy: impl Fn(u64) -> bool) {
        let Some(first) = self.queue.front_mut() else {
            return;
        };
        if busy(first.client) {
            first.last_seen = now;
        } else if self.is_announced && now >= first.last_seen.saturating_add(lease) {
            self.queue.pop_front();
            self.pass(now);
        }
    }

    fn pass(&mut self, now: LeaseTime) {
        self.is_announced = false;
        if let Some(next) = self.queue.front_mut() {
            next.last_seen = now;
        }
    }

    /// Returns the client and request ID of the lock's new owner. Each grant is returned only once.
    pub(super) fn take_grant(&mut self) -> Option<(u64, u64)> {
        let first = self.queue.front().filter(|_| !self.is_announced)?;
        self.is_announced = true;
        Some((first.client, first.id))
    }

    /// Returns `true` if a client may change the lab now. All clients may while the lock is free.
    pub(super) fn permits(&self, client: u64) -> bool {
        self.queue
            .front()
            .is_none_or(|waiter| waiter.client == client)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn at(seconds: u64) -> LeaseTime {
        Duration::from_secs(seconds)
    }

    #[test]
    fn lock_is_granted_in_request_order_and_announced_once() {
        let mut turns = LockQueue::default();
        assert!(turns.permits(1) && turns.take_grant().is_none());
        turns.reserve(1, 10, at(0));
        turns.reserve(2, 20, at(0));
        assert_eq!(
            (turns.take_grant(), turns.take_grant()),
            (Some((1, 10)), None)
        );
        assert!(turns.permits(1) && !turns.permits(2) && !turns.permits(3));
        turns.leave(3, at(1));
        assert_eq!(turns.take_grant(), None);
        turns.leave(1, at(1));
        assert_eq!(
            (turns.take_grant(), turns.take_grant()),
            (Some((2, 20)), None)
        );
        turns.leave(2, at(2));
        assert!(turns.permits(1) && turns.take_grant().is_none());
    }

    #[test]
    fn idle_owner_loses_lock() {
        let mut turns = LockQueue::default();
        turns.reserve(1, 10, at(0));
        turns.reserve(2, 20, at(0));
        turns.take_grant();
        turns.expire(at(10), at(9), |_| true);
        turns.expire(at(10), at(18), |_| false);
        assert!(turns.permits(1));
        turns.touch(1, at(18));
        turns.expire(at(10), at(27), |_| false);
        assert!(turns.permits(1));
        turns.expire(at(10), at(28), |_| false);
        assert_eq!(turns.take_grant(), Some((2, 20)));
        assert!(!turns.permits(1), "what it still sends is refused");
        turns.expire(at(10), at(37), |_| false);
        assert!(turns.permits(2), "its time runs from its beginning");
    }
}
