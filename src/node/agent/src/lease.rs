//! Tracks the leases that keep delays in place: one per open session, and detached leases, which
//! outlive their session. Performs no I/O.

use std::collections::BTreeMap;
use std::time::Duration;

/// A point in time, as the duration since a fixed origin.
pub type LeaseTime = Duration;

/// Maximum time that delays may outlive their session: one year.
const MAX_DETACH: Duration = Duration::from_hours(366 * 24);

/// The leases of one node.
///
/// An expired session keeps the delays in place until the caller removes it with
/// [`leave`](Self::leave). A detached lease begins only when its session leaves, and the one that
/// ends last counts.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct LeaseTable {
    sessions: BTreeMap<u64, Lease>,
    /// Time until which the applied delays are kept while no session is open.
    detached_until: Option<LeaseTime>,
    /// The end of the last temporary rule, once nothing else remains.
    rules_until: Option<LeaseTime>,
}

#[derive(Debug, PartialEq, Eq)]
struct Lease {
    length: Duration,
    until: LeaseTime,
    /// How long the applied state is kept after this session ends.
    detach_for: Option<Duration>,
    /// False for a session that only observes. It keeps the agent running, but not the delays.
    holds_delays: bool,
}

impl LeaseTable {
    /// Adds a session, which must renew its lease at least every `length`.
    pub fn join(&mut self, session: u64, length: Duration, now: LeaseTime) {
        let until = now.saturating_add(length);
        self.sessions.insert(
            session,
            Lease {
                length,
                until,
                detach_for: None,
                holds_delays: false,
            },
        );
    }

    pub fn renew(&mut self, session: u64, now: LeaseTime) {
        if let Some(lease) = self.sessions.get_mut(&session) {
            lease.until = now.saturating_add(lease.length);
        }
    }

    /// Keeps the delays for `detach_for` beyond the session's end. Returns the duration granted.
    pub fn detach(&mut self, session: u64, after: Duration) -> Duration {
        let after = after.min(MAX_DETACH);
        if let Some(lease) = self.sessions.get_mut(&session) {
            lease.detach_for = Some(after);
            lease.holds_delays = true;
        }
        after
    }

    /// Makes the delays last as long as a session that changes or claims the node.
    pub(crate) fn hold(&mut self, session: u64) {
        self.rules_until = None;
        if let Some(lease) = self.sessions.get_mut(&session) {
            lease.holds_delays = true;
        }
    }

    /// Like [`detach`](Self::detach), but the time counts from `now`, whenever the session ends.
    pub(crate) fn detach_now(&mut self, session: u64, stay: Duration, now: LeaseTime) -> Duration {
        let stay = stay.min(MAX_DETACH);
        self.detached_until = self.detached_until.max(Some(now + stay));
        if let Some(lease) = self.sessions.get_mut(&session) {
            lease.holds_delays = false;
        }
        stay
    }

    pub(crate) fn keep_rules_until(&mut self, until: LeaseTime) {
        // The rules may have changed since their end was asked for.
        self.rules_until = (!self.has_holder()).then_some(until);
    }

    pub(crate) fn has_holder(&self) -> bool {
        self.sessions.values().any(|lease| lease.holds_delays)
    }

    /// Returns `true` if more than observers remain.
    pub(crate) fn keeps_delays(&self, now: LeaseTime) -> bool {
        self.has_holder() || self.detached_until.max(self.rules_until) > Some(now)
    }

    pub fn leave(&mut self, session: u64, now: LeaseTime) {
        let Some(after) = self
            .sessions
            .remove(&session)
            .and_then(|lease| lease.detach_for)
        else {
            return;
        };
        let until = now.saturating_add(after);
        self.detached_until = self.detached_until.max(Some(until));
    }

    /// Ends all leases that outlive their session. Called when the delays have been cleared or
    /// handed over, or when their interface is gone.
    pub fn cleared(&mut self) {
        self.rules_until = None;
        self.cancel_detached();
    }

    /// Forgets the times for which sessions have asked to keep the delays.
    pub(crate) fn cancel_detached(&mut self) {
        self.detached_until = None;
        for lease in self.sessions.values_mut() {
            lease.detach_for = None;
        }
    }

    /// Returns the sessions whose lease has expired.
    pub fn expired(&self, now: LeaseTime) -> Vec<u64> {
        self.sessions
            .iter()
            .filter(|(_, lease)| lease.until <= now)
            .map(|(session, _)| *session)
            .collect()
    }

    /// Removes a detached lease that has ended, so that [`next`](Self::next) lies in the future.
    pub(crate) fn expire_detached(&mut self, now: LeaseTime) {
        self.detached_until.take_if(|until| *until <= now);
        self.rules_until.take_if(|until| *until <= now);
    }

    pub fn wanted(&self, now: LeaseTime) -> bool {
        !self.sessions.is_empty() || self.keeps_delays(now)
    }

    /// Returns the time at which delays that outlive their session expire, if there are any.
    pub const fn detached_until(&self) -> Option<LeaseTime> {
        self.detached_until
    }

    /// Returns the shortest lease, which bounds how long a failure may go unnoticed, or `None`
    /// without sessions.
    pub fn shortest(&self) -> Option<Duration> {
        self.sessions.values().map(|lease| lease.length).min()
    }

    pub fn next(&self) -> Option<LeaseTime> {
        self.sessions
            .values()
            .map(|lease| lease.until)
            .chain(self.detached_until)
            .chain(self.rules_until)
            .min()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    const fn at(seconds: u64) -> LeaseTime {
        Duration::from_secs(seconds)
    }

    #[test]
    fn session_expires_unless_renewed() {
        let mut leases = LeaseTable::default();
        assert!(!leases.wanted(at(0)));
        assert_eq!(leases.next(), None);
        leases.join(1, at(10), at(100));
        leases.join(2, at(3), at(101));
        assert_eq!(
            (leases.sessions.len(), leases.shortest(), leases.next()),
            (2, Some(at(3)), Some(at(104)))
        );
        leases.renew(1, at(103));
        leases.renew(7, at(103));
        assert_eq!(leases.expired(at(103)), [] as [u64; 0]);
        assert_eq!(leases.expired(at(104)), [2]);
        leases.leave(2, at(104));
        assert!(leases.wanted(at(112)));
        assert_eq!(leases.expired(at(112)), [] as [u64; 0]);
        assert_eq!(leases.expired(at(113)), [1]);
        leases.leave(1, at(113));
        assert!(!leases.wanted(at(113)));
    }

    #[test]
    fn detached_lease_starts_at_session_end() {
        let mut leases = LeaseTable::default();
        leases.join(1, at(10), at(0));
        assert_eq!(leases.detach(1, at(60)), at(60));
        // The detached lease starts when the session ends.
        assert_eq!(leases.next(), Some(at(10)));
        leases.leave(1, at(5));
        assert!(leases.wanted(at(64)) && !leases.wanted(at(65)));
        assert_eq!(leases.next(), Some(at(65)));
        // A later session neither extends the detached lease nor shortens it by leaving.
        leases.join(2, at(10), at(20));
        leases.leave(2, at(30));
        assert_eq!(leases.detached_until(), Some(at(65)));
        leases.join(3, at(10), at(40));
        leases.detach(3, at(5));
        leases.leave(3, at(41));
        // The longer detached lease wins.
        assert_eq!(leases.detached_until(), Some(at(65)));
    }

    #[test]
    fn ended_detached_lease_is_no_deadline() {
        let mut leases = LeaseTable::default();
        leases.join(1, at(10), at(0));
        leases.join(2, at(10), at(0));
        leases.detach(1, at(3));
        leases.leave(1, at(0));
        leases.expire_detached(at(2));
        assert_eq!(leases.next(), Some(at(3)));
        leases.expire_detached(at(3));
        assert_eq!(leases.next(), Some(at(10)));
    }

    #[test]
    fn clear_ends_all_detached_leases() {
        let mut leases = LeaseTable::default();
        for session in [1, 2] {
            leases.join(session, at(10), at(0));
            leases.detach(session, at(60));
        }
        leases.leave(1, at(1));
        leases.cleared();
        leases.leave(2, at(2));
        assert!(!leases.wanted(at(2)));
    }

    #[test]
    fn huge_durations_do_not_overflow() {
        let mut leases = LeaseTable::default();
        leases.join(1, Duration::MAX, at(5));
        assert_eq!(leases.detach(1, Duration::MAX), MAX_DETACH);
        leases.leave(1, Duration::MAX);
        assert_eq!(leases.detached_until(), Some(Duration::MAX));
    }

    proptest! {
        /// After any sequence of events, the delays are released once the longest session lease and
        /// the longest detached lease have elapsed.
        #[test]
        fn all_leases_eventually_expire(events in prop::collection::vec((0u8..5, 0u64..4, 1u64..50), 0..60)) {
            let mut leases = LeaseTable::default();
            let mut now = at(0);
            let mut longest = 0;
            for (event, session, seconds) in events {
                now += at(seconds % 7);
                longest = longest.max(seconds);
                match event {
                    0 => leases.join(session, at(seconds), now),
                    1 => leases.renew(session, now),
                    2 => { leases.detach(session, at(seconds)); }
                    3 => leases.leave(session, now),
                    _ => leases.cleared(),
                }
            }
            now += at(longest);
            for session in leases.expired(now) {
                leases.leave(session, now);
            }
            prop_assert_eq!(leases.sessions.len(), 0);
            prop_assert!(!leases.wanted(now + at(longest)));
        }
    }
}
