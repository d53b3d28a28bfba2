//! The recent traffic of a node's pods, stored per time interval. Performs no I/O.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use longhaul_core::formats;
use longhaul_core::units::{Moment, Span};

use super::report::{FlowTotals, TrafficReport, TrafficTotals};
use crate::probe::schedule::{GUARD, Slot};
use crate::time::Timestamp;

/// The time for which traffic is kept, which is the longest window that an agent can report.
const RETENTION: Span = Span::from_secs(3_600);

/// The age at which slots are merged to save memory, and the length of the merged intervals.
const MERGE_AGE: Span = Span::from_secs(310);
const MERGED_LENGTH: Span = Span::from_secs(70);

/// Maximum number of flows per interval. In further ones, the remote address is `0.0.0.0`.
const MAX_FLOWS: usize = 4_096;

/// Maximum number of remote addresses of one port or calling pod, in an interval or a report.
const MAX_PEERS: usize = 512;

/// The time for which a namespace counts as probed after a prober has named it.
const PROBED_FOR: Span = Span::from_secs(600);
const MAX_PROBED: usize = 1_024;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct FlowKey {
    /// True if the flow was counted at the caller's socket.
    pub(super) is_outgoing: bool,
    pub(super) server: SocketAddr,
    pub(super) caller: IpAddr,
}

impl FlowKey {
    fn without_peer(mut self) -> Self {
        if self.is_outgoing {
            self.server = (Ipv4Addr::UNSPECIFIED, 0).into();
        } else {
            self.caller = Ipv4Addr::UNSPECIFIED.into();
        }
        self
    }

    fn has_public_peer(self) -> bool {
        is_public(if self.is_outgoing {
            self.server.ip()
        } else {
            self.caller
        })
    }
}

fn is_public(address: IpAddr) -> bool {
    match address {
        IpAddr::V4(address) => !address.is_private(),
        IpAddr::V6(address) => !address.is_unique_local(),
    }
}

/// The flows that keep their remote address. An agent cannot tell a visitor from a pod of another
/// node, so it prefers private addresses, and then those with the most calls.
struct NamedFlows {
    flows: BTreeSet<FlowKey>,
    /// The local addresses that outgoing flows keep. A transparent proxy calls from the address of
    /// each visitor.
    sources: BTreeSet<IpAddr>,
}

impl NamedFlows {
    fn select<'a>(flows: impl Iterator<Item = &'a (FlowKey, TrafficTotals)>) -> Self {
        let mut groups = BTreeMap::<FlowKey, BTreeMap<&FlowKey, u64>>::new();
        for (key, totals) in flows {
            *groups
                .entry(key.without_peer())
                .or_default()
                .entry(key)
                .or_default() += totals.calls;
        }
        let mut sources: Vec<_> = groups.iter().filter(|(key, _)| key.is_outgoing).collect();
        sources.sort_by_cached_key(|(key, group)| {
            (is_public(key.caller), Reverse(group.values().sum::<u64>()))
        });
        let sources = sources
            .iter()
            .take(MAX_PEERS)
            .map(|(key, _)| key.caller)
            .collect();
        let named = groups.into_values().flat_map(|group| {
            let mut peers = Vec::from_iter(group);
            peers.sort_by_key(|(key, calls)| (key.has_public_peer(), Reverse(*calls)));
            peers.into_iter().take(MAX_PEERS).map(|(key, _)| *key)
        });
        Self {
            flows: named.collect(),
            sources,
        }
    }

    fn key(&self, key: FlowKey) -> FlowKey {
        if key.is_outgoing && !self.sources.contains(&key.caller) {
            FlowKey {
                caller: Ipv4Addr::UNSPECIFIED.into(),
                ..key.without_peer()
            }
        } else if self.flows.contains(&key) {
            key
        } else {
            key.without_peer()
        }
    }
}

/// Sums equal flows, and those beyond [`MAX_PEERS`].
fn compact(flows: &[(FlowKey, TrafficTotals)]) -> Vec<(FlowKey, TrafficTotals)> {
    let named = NamedFlows::select(flows.iter());
    let mut table = FlowTable::default();
    for (key, totals) in flows {
        table.add(named.key(*key), totals);
    }
    Vec::from_iter(table.totals)
}

#[derive(Debug, Clone, Default)]
pub(super) struct FlowTable {
    pub(super) totals: BTreeMap<FlowKey, TrafficTotals>,
    /// The number of times that some traffic could not be counted.
    pub(super) gaps: u64,
}

impl FlowTable {
    pub(super) fn add(&mut self, mut key: FlowKey, totals: &TrafficTotals) {
        if *totals == TrafficTotals::default() {
            return;
        }
        if self.totals.len() >= MAX_FLOWS && !self.totals.contains_key(&key) {
            key = key.without_peer();
        }
        self.totals.entry(key).or_default().add(totals);
    }
}

#[derive(Debug)]
struct TrafficInterval {
    start: Moment,
    end: Moment,
    /// The time covered. A merged interval has gaps, which that of the other kind of slot covers.
    length: Span,
    /// True if no probe can have been sent in the interval.
    is_quiet: bool,
    flows: Vec<(FlowKey, TrafficTotals)>,
    gaps: u64,
}

impl TrafficInterval {
    fn merge(&mut self, later: &Self) {
        self.flows.extend_from_slice(&later.flows);
        self.flows = compact(&self.flows);
        self.end = later.end;
        self.length = self.length + later.length;
        self.gaps += later.gaps;
    }

    /// Returns the share of the interval that lies in the window that ends at `now`.
    fn share(&self, now: Moment, window: Span) -> f64 {
        if now.since(self.start) <= window {
            return 1.0;
        }
        let inside = window.saturating_sub(now.since(self.end));
        inside.as_nanos() as f64 / self.end.since(self.start).as_nanos().max(1) as f64
    }
}

/// A reading of the monotonic clock, which measures lengths, and of the wall clock, which decides
/// the slot.
#[derive(Debug, Clone, Copy)]
pub(super) struct ClockReading {
    pub(super) elapsed: Moment,
    pub(super) wall: Timestamp,
}

#[derive(Debug)]
pub(super) struct TrafficHistory {
    merged: VecDeque<TrafficInterval>,
    recent: VecDeque<TrafficInterval>,
    /// The start of the current interval.
    start: ClockReading,
    pub(super) open: FlowTable,
    /// The time at which a prober last named each namespace.
    probed: BTreeMap<String, Moment>,
}

impl TrafficHistory {
    pub(super) fn new(now: ClockReading) -> Self {
        Self {
            merged: VecDeque::new(),
            recent: VecDeque::new(),
            start: now,
            open: FlowTable::default(),
            probed: BTreeMap::new(),
        }
    }

    pub(super) fn slot(&self) -> Slot {
        Slot::at(self.start.wall)
    }

    fn current(&self, now: ClockReading) -> TrafficInterval {
        let slot = self.slot();
        let is_in_time = (self.start.wall..=slot.end() + GUARD).contains(&now.wall);
        TrafficInterval {
            start: self.start.elapsed,
            end: now.elapsed,
            length: now.elapsed.since(self.start.elapsed),
            is_quiet: is_in_time && slot.is_quiet(),
            flows: compact(&Vec::from_iter(self.open.totals.clone())),
            gaps: self.open.gaps,
        }
    }

    pub(super) fn close_interval(&mut self, now: ClockReading) {
        self.recent.push_back(self.current(now));
        self.start = now;
        self.open = FlowTable::default();
        let now = now.elapsed;
        let old = self
            .recent
            .partition_point(|interval| now.since(interval.end) > MERGE_AGE);
        for interval in self.recent.drain(..old) {
            match self
                .merged
                .iter_mut()
                .rfind(|last| last.is_quiet == interval.is_quiet)
            {
                Some(last) if interval.end.since(last.start) <= MERGED_LENGTH => {
                    last.merge(&interval);
                }
                _ => self.merged.push_back(interval),
            }
        }
        self.merged
            .retain(|interval| now.since(interval.end) < RETENTION);
        self.probed
            .retain(|_, at| now.since(*at) < RETENTION + PROBED_FOR);
    }

    pub(super) fn mark_probed(&mut self, namespace: &str, now: Moment) {
        if self.probed.len() < MAX_PROBED || self.probed.contains_key(namespace) {
            self.probed.insert(namespace.to_owned(), now);
        }
    }

    /// Sums the traffic of the window that ends at `now`. An interval that contains the window's
    /// start is counted proportionally.
    pub(super) fn report(&self, now: ClockReading, window: Span) -> TrafficReport {
        let current = self.current(now);
        let now = now.elapsed;
        let mut report = TrafficReport {
            format: formats::SOCKETS.to_owned(),
            ..TrafficReport::default()
        };
        let mut totals = BTreeMap::<FlowKey, [TrafficTotals; 2]>::new();
        let mut quiet_time = std::time::Duration::ZERO;
        let intervals = self
            .merged
            .iter()
            .chain(&self.recent)
            .chain([&current])
            .filter(|interval| interval.share(now, window) > 0.0);
        let named = NamedFlows::select(intervals.clone().flat_map(|interval| &interval.flows));
        for interval in intervals {
            let share = interval.share(now, window);
            let covered = now.since(interval.start).min(window);
            report.milliseconds = report.milliseconds.max(covered.as_nanos() / 1_000_000);
            report.gaps += interval.gaps;
            if interval.is_quiet {
                quiet_time += interval.length.as_duration().mul_f64(share);
            }
            for (key, traffic_totals) in &interval.flows {
                let [all, quiet] = totals.entry(named.key(*key)).or_default();
                let chunk = traffic_totals.clone().part(share);
                all.add(&chunk);
                if interval.is_quiet {
                    quiet.add(&chunk);
                }
            }
        }
        report.quiet_milliseconds = quiet_time.as_millis().try_into().unwrap_or(u64::MAX);
        for (key, [totals, quiet]) in totals {
            let flows = if key.is_outgoing {
                &mut report.outgoing
            } else {
                &mut report.flows
            };
            flows.push(FlowTotals {
                server: key.server.ip(),
                port: key.server.port(),
                caller: key.caller,
                amounts: totals,
                quiet,
            });
        }
        let probed = self
            .probed
            .iter()
            .filter(|(_, at)| now.since(**at) < window + PROBED_FOR);
        report.probed = probed.map(|(name, _)| name.clone()).collect();
        report
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::time::{Duration, UNIX_EPOCH};

    use super::*;

    fn add(flows: &mut FlowTable, caller: u32, calls: u64) {
        let key = FlowKey {
            is_outgoing: false,
            server: ([10, 0, 0, 1], 80).into(),
            caller: Ipv4Addr::from(caller).into(),
        };
        flows.add(
            key,
            &TrafficTotals {
                calls,
                ..TrafficTotals::default()
            },
        );
    }

    fn at(second: u64) -> ClockReading {
        ClockReading {
            elapsed: Moment::from_nanos(second * 1_000_000_000),
            wall: Timestamp(UNIX_EPOCH + Duration::from_secs(second)),
        }
    }

    #[test]
    fn quiet_totals_hold_no_probes_even_after_a_stall() {
        let mut history = TrafficHistory::new(at(0));
        for second in 1..=1_400 {
            add(&mut history.open, 1, 10);
            if (second - 1) % 7 < 3 {
                add(&mut history.open, 2, 10);
            }
            if second % 7 == 3 || (second % 7 == 0 && second != 700) {
                history.close_interval(at(second));
            }
        }
        for (asked, covered) in [(25, 25), (300, 300), (3_000, 1_400)] {
            let report = history.report(at(1_400), Span::from_secs(asked));
            assert_eq!(report.window().as_secs(), covered);
            let [users, probes] = &report.flows[..] else {
                panic!("{report:?}")
            };
            assert_eq!(users.amounts.calls, covered * 10);
            assert_eq!(users.quiet.calls * 100, report.quiet_milliseconds);
            assert!(users.quiet.calls > covered * 5 && probes.quiet.calls == 0);
        }
        assert!(history.merged.len() + history.recent.len() < 130);
    }

    #[test]
    fn callers_beyond_the_limit_are_counted_together() {
        let mut flows = FlowTable::default();
        for caller in 1..=5_000 {
            add(&mut flows, caller, 100);
        }
        assert_eq!(flows.totals.len(), MAX_FLOWS + 1);
        let calls: u64 = flows.totals.values().map(|totals| totals.calls).sum();
        assert_eq!(calls, 500_000);
    }

    #[test]
    fn visitors_are_merged_and_a_rare_pod_keeps_its_address() {
        let pod = Ipv4Addr::new(10, 0, 0, 2);
        let mut history = TrafficHistory::new(at(0));
        add(&mut history.open, pod.into(), 1);
        for interval in 1..=10_u32 {
            for visitor in 0..1_000 {
                add(&mut history.open, 1_000 * interval + visitor, 2);
            }
            history.close_interval(at(interval.into()));
        }
        assert!(
            history
                .recent
                .iter()
                .all(|interval| interval.flows.len() <= MAX_PEERS + 1)
        );
        let flows = history.report(at(10), RETENTION).flows;
        assert!(flows.len() <= MAX_PEERS + 1);
        assert!(flows.iter().any(|flow| flow.caller == pod));
        assert_eq!(
            flows.iter().map(|flow| flow.amounts.calls).sum::<u64>(),
            20_001
        );
    }

    #[test]
    fn source_addresses_of_a_transparent_proxy_are_merged() {
        let pod = Ipv4Addr::new(10, 0, 0, 2);
        let mut history = TrafficHistory::new(at(0));
        let totals = TrafficTotals {
            calls: 1,
            ..TrafficTotals::default()
        };
        for source in (1..=2_000).map(Ipv4Addr::from_bits).chain([pod]) {
            let key = FlowKey {
                is_outgoing: true,
                server: ([10, 0, 0, 1], 80).into(),
                caller: source.into(),
            };
            history.open.add(key, &totals);
        }
        let flows = history.report(at(1), RETENTION).outgoing;
        assert!(flows.len() <= MAX_PEERS + 1);
        assert!(flows.iter().any(|flow| flow.caller == pod));
        assert_eq!(
            flows.iter().map(|flow| flow.amounts.calls).sum::<u64>(),
            2_001
        );
    }
}
