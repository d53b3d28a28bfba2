//! Measures the round trips of calls, from their growth in a recording with a known delay.
//!
//! A call grows in two places. The time between its client's and its server's span is its own round
//! trips. The time between the calls of a server is round trips without a span, such as a login or a
//! commit, which are charged to the neighbouring store.

use std::collections::{BTreeMap, BTreeSet};

use longhaul_core::units::Span;

use super::call_order::as_traced;
use super::call_tree::{CallRole, TracedCall};
use super::names::{Name, Names};
use super::{Omissions, TraceError};
use crate::RoundTrips;

/// The share of a round trip by which some call on each delayed path must grow.
const MIN_GROWTH: f64 = 0.75;

/// First words of the statements that a commit follows.
const WRITES: [&str; 3] = ["insert", "update", "delete"];

/// An operation of a service.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Server {
    service: Name,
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
    fn of(call: &TracedCall, request: Option<Name>) -> [Self; 2] {
        [Requests::Of(request), Requests::All].map(|requests| Self {
            service: call.service,
            operation: call.operation,
            requests,
        })
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct CallKey {
    caller: Name,
    callee: Server,
    /// The first call to a service often opens a connection or a transaction.
    is_first: bool,
}

/// Returns the keys of each call that `parent` makes, the most specific first.
fn call_keys(parent: &TracedCall, request: Option<Name>) -> Vec<[CallKey; 2]> {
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
struct CallSamples {
    /// Milliseconds outside the server's span.
    times: Vec<f64>,
    /// The number of awaited calls less that of the others.
    awaited: isize,
    is_remote: bool,
}

/// The times of one recording, in milliseconds.
#[derive(Debug, Default)]
struct Samples {
    calls: BTreeMap<CallKey, CallSamples>,
    /// For each call of a server, its time between calls by the service that is charged.
    gaps: BTreeMap<Server, Vec<BTreeMap<Name, f64>>>,
    responses: BTreeMap<Option<Name>, Vec<f64>>,
}

impl Samples {
    fn new(requests: &[TracedCall], rtt: f64, peers: &Peers) -> Self {
        let mut samples = Self::default();
        for request in requests {
            let responses = samples.responses.entry(request.operation).or_default();
            responses.push(request.millis());
            samples.add(request, request.operation, rtt, peers);
        }
        samples
    }

    fn add(&mut self, parent: &TracedCall, request: Option<Name>, rtt: f64, peers: &Peers) {
        if let Some(gaps) = peers.gaps(parent, rtt) {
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
            }
        }
        for call in calls.iter().filter(|call| call.is_awaited) {
            self.add(call, request, rtt, peers);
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

/// Decides which peer a service waits for between its calls.
struct Peers<'a> {
    /// A store of each service that has any.
    stores: BTreeMap<Name, Name>,
    names: &'a Names,
}

impl<'a> Peers<'a> {
    fn new(requests: &[TracedCall], names: &'a Names) -> Self {
        let mut stores = BTreeMap::new();
        let mut open = Vec::from_iter(requests);
        while let Some(parent) = open.pop() {
            open.extend(&parent.calls);
            if let Some(store) = parent.calls.iter().find(|call| call.is_remote_store()) {
                stores.entry(parent.service).or_insert(store.service);
            }
        }
        Self { stores, names }
    }

    /// Returns the time between the calls of `parent`, if its server has a span.
    fn gaps(&self, parent: &TracedCall, rtt: f64) -> Option<BTreeMap<Name, f64>> {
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
            let peer = self.between(parent, previous, next);
            *gaps.entry(peer).or_insert(0.0) += (from.min(end) - now).max(0.0);
            if to >= now {
                (now, previous) = (to, next);
            }
        }
        Some(gaps)
    }

    fn between(
        &self,
        parent: &TracedCall,
        previous: Option<&TracedCall>,
        next: Option<&TracedCall>,
    ) -> Name {
        let written = previous.filter(|call| {
            let operation = call.operation.map_or("", |name| self.names.text(name));
            let word = operation.split('-').next().unwrap_or_default();
            WRITES.iter().any(|write| word.eq_ignore_ascii_case(write))
        });
        let neighbours = || [written, next, previous].into_iter().flatten();
        let store = neighbours().find(|call| call.is_remote_store());
        (store.map(|call| call.service))
            .or(self.stores.get(&parent.service).copied())
            .or(neighbours().next().map(|call| call.service))
            .unwrap_or(parent.service)
    }
}

/// The round trips that two recordings show.
#[derive(Debug)]
pub(super) struct Calibration {
    /// `None` for a call that its caller does not wait for.
    calls: BTreeMap<CallKey, Option<f64>>,
    without_span: BTreeMap<Server, Vec<(Name, f64)>>,
    operations: BTreeSet<Option<Name>>,
}

impl Calibration {
    /// Compares the requests of a recording without delays and of one with `rtt` on every path.
    pub(super) fn new(
        near: &[TracedCall],
        far: &[TracedCall],
        rtt: Span,
        names: &Names,
    ) -> Result<Self, TraceError> {
        let peers = Peers::new(near, names);
        let (near, far) = (
            Samples::new(near, 0.0, &peers),
            Samples::new(far, rtt.as_millis_f64(), &peers),
        );
        check_delay(&near, &far, rtt, names)?;

        let rtt = rtt.as_millis_f64();
        let calls = far.calls.iter().filter_map(|(key, far)| {
            let near = &near.calls.get(key)?.times;
            let count = (far.awaited >= 0).then(|| round_trips(near, &far.times, rtt));
            (count.is_none() || !near.is_empty() && !far.times.is_empty()).then_some((*key, count))
        });
        let without_span = far.gaps.iter().filter_map(|(server, far)| {
            let near = near.gaps.get(server)?;
            let peers = BTreeSet::from_iter(far.iter().flat_map(BTreeMap::keys));
            let counts = peers.into_iter().map(|peer| {
                let [near, far] = [near, far].map(|all| {
                    Vec::from_iter(
                        all.iter()
                            .map(|gaps| gaps.get(peer).copied().unwrap_or(0.0)),
                    )
                });
                (*peer, round_trips(&near, &far, rtt))
            });
            // Less is the noise of a busy machine.
            Some((
                *server,
                counts.filter(|(_, count)| *count >= 0.25).collect(),
            ))
        });
        Ok(Self {
            calls: calls.collect(),
            without_span: without_span.collect(),
            operations: far.responses.into_keys().collect(),
        })
    }

    /// Gives the calls of a request their measured round trips.
    pub(super) fn apply(&self, request: &mut TracedCall, names: &Names, omissions: &mut Omissions) {
        let operation = request.operation;
        let mut found = Findings::default();
        self.apply_below(request, operation, &mut found);

        let name = |name: Name| names.text(name).to_owned();
        omissions.unawaited_spans += found.unawaited;
        omissions.local_calls += found.local.len();
        omissions
            .local_stores
            .extend(found.local.into_iter().map(name));
        omissions
            .unknown_waits
            .extend(found.unknown_waits.into_iter().map(name));
        if found.has_estimate || !self.operations.contains(&operation) {
            omissions
                .unmeasured
                .insert(names.of_request(operation).to_ascii_lowercase());
        }
    }

    fn apply_below(&self, parent: &mut TracedCall, request: Option<Name>, found: &mut Findings) {
        let keys = call_keys(parent, request);
        for (call, [own, general]) in parent.calls.iter_mut().zip(keys) {
            let is_first = !general.is_first;
            let keys = [
                own,
                general,
                CallKey {
                    is_first,
                    ..general
                },
            ];
            match keys.iter().find_map(|key| self.calls.get(key)) {
                _ if !call.is_awaited => continue,
                Some(Some(count)) => {
                    let was_remote = call.is_remote_store();
                    call.round_trips = *count;
                    found
                        .local
                        .extend((was_remote && call.is_local()).then_some(call.service));
                }
                Some(None) => {
                    call.is_awaited = false;
                    found.unawaited += call.count();
                    continue;
                }
                None => found.has_estimate |= call.role != CallRole::ServerOnly,
            }
            self.apply_below(call, request, found);
        }

        let servers = Server::of(parent, request);
        let waits = servers
            .iter()
            .find_map(|server| self.without_span.get(server));
        for &(peer, count) in waits.into_iter().flatten() {
            if peer == parent.service {
                // The service's only known path is that to its caller.
                parent.round_trips += count;
                found.unknown_waits.insert(peer);
            } else {
                parent.add_wait(peer, count);
            }
        }
    }
}

#[derive(Default)]
struct Findings {
    unawaited: usize,
    /// The store of each call that has turned out to send nothing.
    local: Vec<Name>,
    unknown_waits: BTreeSet<Name>,
    has_estimate: bool,
}

/// Fails unless the requests, and the calls on each path between two processes, have grown.
fn check_delay(near: &Samples, far: &Samples, rtt: Span, names: &Names) -> Result<(), TraceError> {
    let growth = |near: &[f64], far: &[f64]| Some(median(far)? - median(near)?);
    let not_delayed = |what: String, growth: f64| TraceError::NotDelayed { what, growth, rtt };
    let least = MIN_GROWTH * rtt.as_millis_f64();

    let mut paths: BTreeMap<[Name; 2], f64> = BTreeMap::new();
    for (key, far) in far.calls.iter().filter(|(_, samples)| samples.is_remote) {
        if let Some(growth) = near
            .calls
            .get(key)
            .and_then(|near| growth(&near.times, &far.times))
        {
            let most = paths
                .entry([key.caller, key.callee.service])
                .or_insert(growth);
            *most = most.max(growth);
        }
    }
    if let Some((path, growth)) = paths.iter().find(|(_, growth)| **growth < least) {
        let [from, to] = path.map(|name| names.text(name));
        return Err(not_delayed(
            format!("calls from `{from}` to `{to}`"),
            *growth,
        ));
    }

    let responses = far.responses.iter();
    let growths = responses.filter_map(|(name, far)| growth(near.responses.get(name)?, far));
    match growths.reduce(f64::max) {
        _ if !paths.is_empty() => Ok(()),
        None => Err(TraceError::NothingInCommon),
        Some(growth) if growth < least => Err(not_delayed("requests".to_owned(), growth)),
        Some(_) => Ok(()),
    }
}

fn median(times: &[f64]) -> Option<f64> {
    let mut times = times.to_vec();
    let middle = times.len().checked_sub(1)? / 2;
    Some(*times.select_nth_unstable_by(middle, f64::total_cmp).1)
}

/// Returns the mean number of times that `rtt` lies between the times `near` and `far`.
///
/// Each call takes a whole number, so rounding removes most noise, and keeps the fraction that
/// results if only some calls take another.
fn round_trips(near: &[f64], far: &[f64], rtt: f64) -> f64 {
    let base = median(near).unwrap_or_default();
    let mean = |times: &[f64], of: fn(f64) -> f64| {
        times
            .iter()
            .map(|time| of((time - base) / rtt))
            .sum::<f64>()
            / times.len() as f64
    };
    let count = mean(far, f64::round) - mean(near, f64::round);

    let variance = mean(near, |time| time * time) - mean(near, |time| time).powi(2);
    let error = (variance * (1.0 / near.len() as f64 + 1.0 / far.len() as f64)).sqrt();
    let is_whole = (count - count.round()).abs() <= 2.0 * error;
    RoundTrips::nearest(if is_whole { count.round() } else { count }).as_f64()
}
