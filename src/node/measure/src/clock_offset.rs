//! Offsets between the clocks of several hosts, and their precision. Performs no I/O.
//!
//! A remote clock is read at some point between request and reply, so half the round trip bounds
//! the error, however asymmetric the path. The fastest round trip gives the best bound. Readings
//! before and after a measurement give the drift.

use serde::Serialize;

use longhaul_core::topology::NodeIndex;
use longhaul_core::units::Span;

/// Maximum drift rate between two clocks; a faster change counts as a clock jump. Each of the two
/// kernels slews by at most 500 ppm.
const MAX_DRIFT: f64 = 1e-3;

/// One reading of a remote clock, in nanoseconds since 1970. `theirs_ns` is remote time; the other
/// two are local.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ClockReading {
    pub asked_ns: u64,
    pub answered_ns: u64,
    pub theirs_ns: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct ClockOffset {
    at_ns: u64,
    ahead_ns: i64,
    bound: Span,
}

impl ClockReading {
    fn offset(self) -> ClockOffset {
        let round_trip = self.answered_ns.saturating_sub(self.asked_ns);
        let at_ns = self.asked_ns + round_trip / 2;
        ClockOffset {
            at_ns,
            ahead_ns: difference(self.theirs_ns, at_ns),
            bound: Span::from_nanos(round_trip.div_ceil(2)),
        }
    }
}

/// A remote clock relative to the local one, interpolated linearly between one or two readings.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RemoteClock {
    first: ClockOffset,
    last: ClockOffset,
}

impl RemoteClock {
    /// Estimates the clock from the reading with the fastest round trip. Returns `None` without
    /// readings.
    pub fn from_readings(readings: &[ClockReading]) -> Option<Self> {
        let best = readings
            .iter()
            .map(|reading| reading.offset())
            .min_by_key(|offset| offset.bound)?;
        Some(Self {
            first: best,
            last: best,
        })
    }

    /// Combines this estimate with a `later` one, to account for drift.
    #[must_use]
    pub fn until(self, later: Self) -> Self {
        Self {
            first: self.first,
            last: later.last,
        }
    }

    pub fn theirs(&self, local_ns: u64) -> u64 {
        shifted(local_ns, self.ahead_at(local_ns))
    }

    /// Returns the offset in nanoseconds that converts remote timestamps near `theirs_ns` to local
    /// time.
    fn correction(&self, theirs_ns: u64) -> i64 {
        // Fixed-point iteration. Each round shrinks the error a thousandfold, so three suffice for
        // a minute's drift.
        let mut local_ns = shifted(theirs_ns, -self.first.ahead_ns);
        for _ in 0..3 {
            local_ns = shifted(theirs_ns, -self.ahead_at(local_ns));
        }
        -self.ahead_at(local_ns)
    }

    fn ahead_at(&self, local_ns: u64) -> i64 {
        let length = self.last.at_ns.saturating_sub(self.first.at_ns);
        if length == 0 {
            return self.first.ahead_ns;
        }
        let share = difference(local_ns, self.first.at_ns) as f64 / length as f64;
        let drift = (self.last.ahead_ns - self.first.ahead_ns) as f64;
        // The drift during a measurement is far below 2^53 ns.
        #[allow(clippy::cast_possible_truncation)]
        let drifted = (drift * share).round() as i64;
        self.first.ahead_ns + drifted
    }

    /// Returns the maximum error of corrected times between the two readings. If the clock jumped,
    /// this includes the jump.
    pub fn bound(&self) -> Span {
        let known = self.first.bound.max(self.last.bound);
        let moved = self.last.ahead_ns.abs_diff(self.first.ahead_ns);
        if self.jumped() {
            Span::from_nanos(known.as_nanos().saturating_add(moved))
        } else {
            known
        }
    }

    /// Returns `true` if the offset changed faster than clocks drift.
    pub fn jumped(&self) -> bool {
        let length = self.last.at_ns.saturating_sub(self.first.at_ns) as f64;
        let explained =
            (self.first.bound.as_nanos() + self.last.bound.as_nanos()) as f64 + MAX_DRIFT * length;
        self.last.ahead_ns.abs_diff(self.first.ahead_ns) as f64 > explained
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NodeClocks {
    /// All nodes share the local clock, so their timestamps are directly comparable.
    One,
    /// The nodes may have different clocks.
    Apart(Vec<HostClock>),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HostClock {
    /// The kernel's boot ID; hosts with the same ID share a clock. Empty if unknown.
    pub boot: String,
    /// The clock relative to the local one, or `None` if it was not read.
    pub clock: Option<RemoteClock>,
}

impl HostClock {
    /// Returns `true` if the host was reached. Unreached hosts do not affect the choice between
    /// one-way and round-trip delays ([`ComparisonBasis`]).
    pub fn is_known(&self) -> bool {
        !self.boot.is_empty() || self.clock.is_some()
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum ComparisonBasis {
    /// One-way delays are judged, which requires all nodes to share a clock.
    #[default]
    OneWay,
    /// Round-trip times are judged, which requires only the sender's clock.
    RoundTrip,
}

impl NodeClocks {
    /// Combines the hosts' clocks, given in node order. Hosts with the same boot ID share their
    /// most precise estimate.
    pub fn from_hosts(mut hosts: Vec<HostClock>) -> Self {
        if have_one_boot(&hosts) {
            // The local clock may still differ from the hosts' clock, and it determines when
            // schedules start.
            let best = hosts
                .iter()
                .filter_map(|host| host.clock)
                .min_by_key(RemoteClock::bound);
            for host in hosts.iter_mut().filter(|host| !host.boot.is_empty()) {
                host.clock = best;
            }
            return Self::Apart(hosts);
        }
        let known: Vec<(String, RemoteClock)> = hosts
            .iter()
            .filter_map(|host| Some((host.boot.clone(), host.clock?)))
            .collect();
        for host in hosts.iter_mut().filter(|host| !host.boot.is_empty()) {
            let shared = known
                .iter()
                .filter(|(boot, _)| *boot == host.boot)
                .map(|(_, clock)| *clock);
            host.clock = shared.min_by_key(RemoteClock::bound);
        }
        Self::Apart(hosts)
    }

    /// Combines these estimates with `later` ones, to account for drift.
    #[must_use]
    pub fn until(self, later: Self) -> Self {
        let (Self::Apart(first), Self::Apart(last)) = (self, later) else {
            return Self::One;
        };
        let both = first.into_iter().zip(last).map(|(first, last)| HostClock {
            clock: match (first.clock, last.clock) {
                (Some(before), Some(after)) if first.boot == last.boot => Some(before.until(after)),
                (before, after) => before.or(after),
            },
            boot: if first.boot == last.boot {
                first.boot
            } else {
                String::new()
            },
        });
        Self::Apart(both.collect())
    }

    pub fn basis(&self) -> ComparisonBasis {
        match self {
            Self::One => ComparisonBasis::OneWay,
            Self::Apart(hosts) if have_one_boot(hosts) => ComparisonBasis::OneWay,
            Self::Apart(_) => ComparisonBasis::RoundTrip,
        }
    }

    pub fn theirs(&self, node: NodeIndex, local_ns: u64) -> u64 {
        self.clock(node)
            .map_or(local_ns, |clock| clock.theirs(local_ns))
    }

    /// Returns the offset in nanoseconds that makes `node`'s timestamps near `theirs_ns` comparable
    /// across nodes.
    pub fn correction(&self, node: NodeIndex, theirs_ns: u64) -> i64 {
        match self.basis() {
            // The times are already exact; a correction would only add error.
            ComparisonBasis::OneWay => 0,
            ComparisonBasis::RoundTrip => self
                .clock(node)
                .map_or(0, |clock| clock.correction(theirs_ns)),
        }
    }

    /// Returns the maximum clock error of a one-way delay between two nodes, or `None` if it is
    /// unknown.
    pub fn bound(&self, from: NodeIndex, to: NodeIndex) -> Option<Span> {
        let Self::Apart(hosts) = self else {
            return Some(Span::ZERO);
        };
        let sender = hosts.get(from)?;
        let receiver = hosts.get(to)?;
        if !sender.boot.is_empty() && sender.boot == receiver.boot {
            return Some(Span::ZERO);
        }
        let [sender, receiver] =
            [sender.clock?.bound(), receiver.clock?.bound()].map(Span::as_nanos);
        Some(Span::from_nanos(sender.saturating_add(receiver)))
    }

    /// Returns the nodes whose clocks jumped between the readings.
    pub fn jumped(&self) -> Vec<NodeIndex> {
        let Self::Apart(hosts) = self else {
            return Vec::new();
        };
        hosts
            .iter()
            .enumerate()
            .filter(|(_, host)| host.clock.is_some_and(|clock| clock.jumped()))
            .map(|(node, _)| node)
            .collect()
    }

    fn clock(&self, node: NodeIndex) -> Option<&RemoteClock> {
        match self {
            Self::One => None,
            Self::Apart(hosts) => hosts.get(node)?.clock.as_ref(),
        }
    }
}

/// Returns `true` if all known hosts share a boot ID, and thus a clock.
fn have_one_boot(hosts: &[HostClock]) -> bool {
    let mut boots = hosts
        .iter()
        .filter(|host| host.is_known())
        .map(|host| &host.boot);
    let first = boots.next();
    first.is_some_and(|first| !first.is_empty() && boots.all(|boot| boot == first))
}

/// Returns `left − right`. Times since 1970 stay below 2^63 ns for centuries.
fn difference(left: u64, right: u64) -> i64 {
    i64::try_from(i128::from(left) - i128::from(right)).unwrap_or(i64::MAX)
}

pub(crate) fn shifted(instant_ns: u64, by: i64) -> u64 {
    instant_ns.saturating_add_signed(by)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use proptest::prelude::*;

    const START: u64 = 1_800_000_000_000_000_000;

    /// Returns what a remote clock shows at time `local`, if it is `ahead` nanoseconds ahead at
    /// `START` and gains `ppb` parts per billion.
    fn theirs(local: u64, ahead: i64, ppb: i64) -> u64 {
        let gained = i128::from(difference(local, START)) * i128::from(ppb) / 1_000_000_000;
        shifted(local, ahead + i64::try_from(gained).unwrap())
    }

    /// Generates one reading per millisecond from `began`, with the given outbound and return
    /// delays.
    fn readings(began: u64, ways: &[(u64, u64)], ahead: i64, ppb: i64) -> Vec<ClockReading> {
        (0..)
            .zip(ways)
            .map(|(index, (there, back))| {
                let asked_ns = began + index * 1_000_000;
                let theirs_ns = theirs(asked_ns + there, ahead, ppb);
                ClockReading {
                    asked_ns,
                    answered_ns: asked_ns + there + back,
                    theirs_ns,
                }
            })
            .collect()
    }

    fn host(boot: &str, clock: Option<RemoteClock>) -> HostClock {
        HostClock {
            boot: boot.to_owned(),
            clock,
        }
    }

    fn best_bound(ways: &[(u64, u64)]) -> u64 {
        ways.iter()
            .map(|(there, back)| (there + back).div_ceil(2))
            .min()
            .unwrap()
    }

    proptest! {
        #[test]
        fn error_stays_within_bound(
            before in prop::collection::vec((0u64..80_000_000, 0u64..80_000_000), 1..12),
            after in prop::collection::vec((0u64..80_000_000, 0u64..80_000_000), 1..12),
            ahead in -4_000_000_000_000_000i64..4_000_000_000_000_000,
            ppb in -200_000i64..200_000,
            share in 0u64..=1_000,
        ) {
            const LENGTH: u64 = 60_000_000_000;
            let first = RemoteClock::from_readings(&readings(START, &before, ahead, ppb)).unwrap();
            let last = RemoteClock::from_readings(&readings(START + LENGTH, &after, ahead, ppb)).unwrap();
            let clock = first.until(last);
            prop_assert!(!clock.jumped());
            let bound = clock.bound().as_nanos();
            prop_assert_eq!(bound, best_bound(&before).max(best_bound(&after)));
            // Pick a time between the readings. The drift is rounded three times, by up to 1 ns
            // each.
            let from = clock.first.at_ns;
            let to = clock.last.at_ns;
            let at = from + (to - from) / 1_000 * share;
            let error = difference(clock.theirs(at), theirs(at, ahead, ppb)).unsigned_abs();
            prop_assert!(error <= bound + 3, "{error} ns, bound {bound} ns");
            let instant = theirs(at, ahead, ppb);
            let back = difference(shifted(instant, clock.correction(instant)), at).unsigned_abs();
            // The drift during the offset's uncertainty adds to the bound.
            prop_assert!(back <= bound + bound / 1_000 + 5, "{back} ns, bound {bound} ns");
        }
    }

    #[test]
    fn symmetric_path_gives_exact_offset() {
        let ways = [(9_000, 9_000), (500, 500), (2_000, 2_000)];
        let clock = RemoteClock::from_readings(&readings(START, &ways, -123_456, 0)).unwrap();
        assert_eq!(clock.theirs(START), START - 123_456);
        assert_eq!(clock.bound(), Span::from_nanos(500));
        assert_eq!(clock.correction(START), 123_456);
    }

    #[test]
    fn clock_jump_widens_error_bound() {
        let read =
            |at, ahead| RemoteClock::from_readings(&readings(at, &[(500, 500)], ahead, 0)).unwrap();
        let before = read(START, 0);
        let clock = before.until(read(START + 1_000_000_000, 30_000_000));
        assert!(clock.jumped());
        assert_eq!(clock.bound(), Span::from_nanos(30_000_500));
        let clocks = NodeClocks::from_hosts(vec![host("a", Some(clock)), host("b", Some(before))]);
        assert_eq!(clocks.jumped(), [0]);
    }

    #[test]
    fn hosts_with_same_boot_id_share_clock() {
        let [near, far] = [200, 90_000]
            .map(|way| RemoteClock::from_readings(&readings(START, &[(way, way)], 5_000_000, 0)));
        let same = Some(Span::ZERO);
        let apart = Some(Span::from_nanos(90_200));
        for (hosts, basis, bounds) in [
            (
                vec![host("a", far), host("a", near)],
                ComparisonBasis::OneWay,
                [same, None],
            ),
            (
                vec![host("a", far), host("a", near), host("b", far)],
                ComparisonBasis::RoundTrip,
                [same, apart],
            ),
            // An unreached host does not affect the basis.
            (
                vec![host("", None), host("a", far), host("a", near)],
                ComparisonBasis::OneWay,
                [None, None],
            ),
            (
                vec![host("", None), host("", None)],
                ComparisonBasis::RoundTrip,
                [None, None],
            ),
        ] {
            let clocks = NodeClocks::from_hosts(hosts);
            assert_eq!(clocks.basis(), basis, "{clocks:?}");
            let found = [clocks.bound(0, 1), clocks.bound(0, 2)];
            assert_eq!(found, bounds, "{clocks:?}");
        }
        let shared = NodeClocks::from_hosts(vec![host("a", far), host("a", near)]);
        assert_eq!(shared.correction(0, START), 0);
        // Both use the better reading, so they start at the same instant.
        let found = [0, 1].map(|node| shared.theirs(node, START));
        assert_eq!(found, [START + 5_000_000; 2]);
        let apart = NodeClocks::from_hosts(vec![host("a", far), host("b", far)]);
        assert_eq!(apart.correction(1, START), -5_000_000);
        assert_eq!(NodeClocks::One.basis(), ComparisonBasis::OneWay);
        assert_eq!(NodeClocks::One.theirs(3, 7), 7);
    }
}
