//! Measures the round trips of calls, from their growth in a recording with a known delay.
//!
//! A call grows in two places. The time between its client's and its server's span is its own round
//! trips. The time between the calls of a server is round trips without a span, such as a login or a
//! commit, which are charged to the neighbouring store.

use std::collections::{BTreeMap, BTreeSet};

use longhaul_core::units::Span;

use super::call_samples::{CallKey, Gap, MIN_GROWTH, Samples, Server, call_keys};
use super::call_tree::{CallRole, TracedCall};
use super::names::{Name, Names};
use super::{Omissions, TraceError};
use crate::RoundTrips;

/// Fewer round trips between spans are the noise of a busy machine.
const MIN_WITHOUT_SPAN: f64 = 0.25;

/// The round trips that can end a transaction. More after the last call are those of a large response.
const MAX_AFTER_LAST_CALL: f64 = 2.25;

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
        let (near, far) = (
            Samples::new(near, 0.0, names),
            Samples::new(far, rtt.as_millis_f64(), names),
        );
        check_delay(&near, &far, rtt, names)?;

        let rtt = rtt.as_millis_f64();
        let calls = BTreeMap::from_iter(far.calls.iter().filter_map(|(key, far)| {
            let near = &near.calls.get(key)?.times;
            if far.awaited < 0 {
                return Some((*key, None));
            }
            growth(near, &far.times)?;
            let count = round_trips(near, &far.times, rtt);
            // Noise has hidden the round trip that an answer needs.
            let least = f64::from(far.has_server);
            (count >= MIN_GROWTH * least).then_some((*key, Some(count.max(least))))
        }));
        let remote = calls.iter().filter(|(key, _)| far.calls[key].is_remote);
        let least = remote.filter_map(|(_, count)| *count).reduce(f64::min);
        // A first call, or one on a new connection, may well take several.
        let is_plain = |key: &CallKey| !key.is_first && !near.calls[key].has_handshakes;
        if let Some(count) = least.filter(|count| *count >= 1.0 + MIN_GROWTH)
            && calls.keys().any(is_plain)
        {
            return Err(TraceError::LongerDelay(count * rtt));
        }

        let without_span = far.gaps.iter().filter_map(|(server, far)| {
            Some((
                *server,
                waits(server.service, near.gaps.get(server)?, far, rtt),
            ))
        });
        let operations = far
            .responses
            .keys()
            .filter(|name| !far.timed_out.contains(name));
        Ok(Self {
            without_span: without_span.collect(),
            operations: operations.copied().collect(),
            calls,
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

/// Returns the round trips of `service` that have no span, with the services that they are charged to.
fn waits(
    service: Name,
    near: &[BTreeMap<Gap, f64>],
    far: &[BTreeMap<Gap, f64>],
    rtt: f64,
) -> Vec<(Name, f64)> {
    let count = |time: &dyn Fn(&BTreeMap<Gap, f64>) -> f64| {
        let [near, far] = [near, far].map(|all| Vec::from_iter(all.iter().map(time)));
        round_trips(&near, &far, rtt)
    };
    // Work can move to another gap if the order of calls differs, so the sum limits the parts.
    let mut left = count(&|gaps| gaps.values().sum());
    let mut waits = BTreeMap::new();
    for gap in BTreeSet::from_iter(far.iter().flat_map(BTreeMap::keys)) {
        let own = count(&|gaps| gaps.get(gap).copied().unwrap_or(0.0)).min(left);
        if own >= MIN_WITHOUT_SPAN {
            let is_response = gap.is_last && own > MAX_AFTER_LAST_CALL;
            *waits
                .entry(if is_response { service } else { gap.peer })
                .or_insert(0.0) += own;
            left -= own;
        }
    }
    Vec::from_iter(waits)
}

fn growth(near: &[f64], far: &[f64]) -> Option<f64> {
    Some(median(far)? - median(near)?)
}

/// Fails unless the requests, and the calls on each path between two processes, have grown by whole
/// round trips.
fn check_delay(near: &Samples, far: &Samples, rtt: Span, names: &Names) -> Result<(), TraceError> {
    let not_delayed = |what: String, growth: f64| TraceError::NotDelayed { what, growth, rtt };
    let least = MIN_GROWTH * rtt.as_millis_f64();

    let mut paths: BTreeMap<_, Vec<f64>> = BTreeMap::new();
    for (key, far) in far.calls.iter().filter(|(_, samples)| samples.is_remote) {
        if let Some(growth) = near
            .calls
            .get(key)
            .and_then(|near| growth(&near.times, &far.times))
        {
            paths
                .entry((key.caller, key.callee.service, far.has_server))
                .or_default()
                .push(growth);
        }
    }
    for (&(from, to, has_server), growths) in &paths {
        // A store's client may answer some calls itself.
        let grown = Vec::from_iter(
            growths
                .iter()
                .copied()
                .filter(|it| has_server || *it >= least),
        );
        let typical = median(&grown).or(median(growths)).unwrap_or_default();
        let count = typical / rtt.as_millis_f64();
        // Slow start, which takes more, need not take whole ones.
        if typical < least || (1.35..1.7).contains(&count) {
            let [from, to] = [from, to].map(|name| names.text(name));
            return Err(not_delayed(
                format!("calls from `{from}` to `{to}`"),
                typical,
            ));
        }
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
