//! [`Samples`]: the times of a recording that a delay would lengthen.

use std::collections::{BTreeMap, BTreeSet};

use super::call_order::as_traced;
use super::call_tree::{CallRole, TracedCall};
use super::names::{Name, Names};

/// The least share of a round trip that counts as one.
pub(super) const MIN_GROWTH: f64 = 0.75;

/// First words of the statements that a commit follows.
const WRITES: [&str; 3] = ["insert", "update", "delete"];

/// An operation of a service.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Server {
    pub(super) service: Name,
    operation: Option<Name>,
    requests: Requests,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Requests {
    /// Those that start with this operation.
    Of(Option<Name>),
    All,
}

impl Server {
    /// Returns the server of `call` in its request, and in all requests.
    pub(super) fn of(call: &TracedCall, request: Option<Name>) -> [Self; 2] {
        [Requests::Of(request), Requests::All].map(|requests| Self {
            service: call.service,
            operation: call.operation,
            requests,
        })
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct CallKey {
    pub(super) caller: Name,
    pub(super) callee: Server,
    /// The first call to a service often opens a connection or a transaction.
    pub(super) is_first: bool,
}

/// Returns the keys of each call that `parent` makes, the most specific first.
pub(super) fn call_keys(parent: &TracedCall, request: Option<Name>) -> Vec<[CallKey; 2]> {
    let mut first = BTreeMap::new();
    for call in &parent.calls {
        let order = first.entry(call.service).or_insert(call.time_order());
        *order = call.time_order().min(*order);
    }
    let keys = parent.calls.iter().map(|call| {
        Server::of(call, request).map(|callee| CallKey {
            caller: parent.service,
            callee,
            is_first: first[&call.service] == call.time_order(),
        })
    });
    keys.collect()
}

#[derive(Debug, Default)]
pub(super) struct CallSamples {
    /// Milliseconds outside the server's span.
    pub(super) times: Vec<f64>,
    /// The number of awaited calls less that of the others.
    pub(super) awaited: isize,
    pub(super) is_remote: bool,
    /// True if the callee has spans, so that each call takes at least a round trip.
    pub(super) has_server: bool,
    pub(super) has_handshakes: bool,
}

/// The time between the calls of a server that is charged to one service.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Gap {
    pub(super) peer: Name,
    /// True for the time after the last call.
    pub(super) is_last: bool,
}

/// The times of one recording, in milliseconds.
#[derive(Debug, Default)]
pub(super) struct Samples {
    pub(super) calls: BTreeMap<CallKey, CallSamples>,
    /// For each call of a server, its time between calls.
    pub(super) gaps: BTreeMap<Server, Vec<BTreeMap<Gap, f64>>>,
    /// The operations of the requests in which a caller gave up waiting.
    pub(super) timed_out: BTreeSet<Option<Name>>,
    pub(super) responses: BTreeMap<Option<Name>, Vec<f64>>,
}

impl Samples {
    /// Collects the times of a recording that had `rtt` milliseconds on every path.
    pub(super) fn new(requests: &[TracedCall], rtt: f64, names: &Names) -> Self {
        let mut samples = Self::default();
        for request in requests {
            let responses = samples.responses.entry(request.operation).or_default();
            responses.push(request.millis());
            samples.add(request, request.operation, rtt, names);
        }
        samples
    }

    fn add(&mut self, parent: &TracedCall, request: Option<Name>, rtt: f64, names: &Names) {
        if rtt > 0.0 && has_timeout(parent, MIN_GROWTH * rtt) {
            self.timed_out.insert(request);
            return;
        }
        if let Some(gaps) = gaps(parent, rtt, names) {
            for server in Server::of(parent, request) {
                self.gaps.entry(server).or_default().push(gaps.clone());
            }
        }

        let (calls, keys) = (&parent.calls, call_keys(parent, request));
        for position in deciding(calls, &keys, rtt) {
            let call = &calls[position];
            for key in keys[position] {
                let samples = self.calls.entry(key).or_default();
                samples.times.extend(call.millis_outside_server());
                samples.awaited += if call.is_awaited { 1 } else { -1 };
                samples.is_remote |= call.is_remote;
                samples.has_handshakes |= call.round_trips > 1.0;
                samples.has_server |= call.is_remote && call.role == CallRole::Service;
            }
        }
        for call in calls.iter().filter(|call| call.is_awaited) {
            self.add(call, request, rtt, names);
        }
    }
}

/// Returns the calls that a caller waits longest for. Of ten parallel calls, one with a handshake
/// decides, so their mean would be too low.
fn deciding(calls: &[TracedCall], keys: &[[CallKey; 2]], rtt: f64) -> Vec<usize> {
    let mut positions = Vec::new();
    for step in as_traced(calls) {
        // A pool makes up for a handshake by giving that worker one call less.
        let critical = step.critical(|at| calls[at].millis() + rtt / 2.0);
        let mut seen = BTreeSet::from_iter(critical.iter().map(|at| keys[*at][0]));
        let mut others = Vec::from_iter(step.positions());
        others.sort_by_key(|at| std::cmp::Reverse(calls[*at].duration));
        positions.extend(critical);
        positions.extend(others.into_iter().filter(|at| seen.insert(keys[*at][0])));
    }
    positions
}

/// Returns `true` if `parent` waited at least `least` milliseconds for a call that it then gave up.
fn has_timeout(parent: &TracedCall, least: f64) -> bool {
    let Some((start, duration)) = parent.served else {
        return false;
    };
    let awaited = parent.calls.iter().filter(|call| call.is_awaited);
    let busy = awaited
        .map(|call| call.starts_after(start) + call.millis())
        .fold(0.0, f64::max);
    parent.calls.iter().any(|call| {
        if call.is_awaited {
            let is_cut_off =
                call.role == CallRole::Service && call.millis_outside_server() == Some(0.0);
            is_cut_off && call.millis() >= least
        } else {
            duration.as_millis_f64() - busy.max(call.starts_after(start)) >= least
        }
    })
}

/// Returns the time between the calls of `parent`, if its server has a span.
fn gaps(parent: &TracedCall, rtt: f64, names: &Names) -> Option<BTreeMap<Gap, f64>> {
    let (start, duration) = parent.served?;
    let mut calls = Vec::from_iter(parent.calls.iter().filter(|call| call.is_awaited));
    calls.sort_by_key(|call| call.time_order());

    let mut gaps = BTreeMap::new();
    let (mut now, end) = (0.0, duration.as_millis_f64());
    let mut previous = None;
    for next in calls.into_iter().map(Some).chain([None]) {
        let [from, to] = next.map_or([end; 2], |call| {
            // Without a client's span, the round trip itself lies between the spans.
            let way = if call.role == CallRole::ServerOnly {
                rtt / 2.0
            } else {
                0.0
            };
            let from = call.starts_after(start);
            [from - way, from + call.millis() + way]
        });
        let gap = Gap {
            peer: peer_between(previous, next, names).unwrap_or(parent.service),
            is_last: next.is_none(),
        };
        *gaps.entry(gap).or_insert(0.0) += (from.min(end) - now).max(0.0);
        if to >= now {
            (now, previous) = (to, next);
        }
    }
    Some(gaps)
}

/// Returns the service that is most likely waited for between two calls.
fn peer_between(
    previous: Option<&TracedCall>,
    next: Option<&TracedCall>,
    names: &Names,
) -> Option<Name> {
    let written = previous.filter(|call| {
        let operation = call.operation.map_or("", |name| names.text(name));
        let word = operation.split('-').next().unwrap_or_default();
        WRITES.iter().any(|write| word.eq_ignore_ascii_case(write))
    });
    let neighbours = || [written, next, previous].into_iter().flatten();
    let store = neighbours().find(|call| call.is_remote_store());
    store.or(neighbours().next()).map(|call| call.service)
}
