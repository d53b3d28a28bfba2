//! Decides which calls of a service wait for which others.
//!
//! A call follows the last one that ended before it began. Some tracers cut start times to
//! milliseconds. One trace then cannot order short calls, but many can, as the cuts average out.

use std::collections::HashMap;

use super::call_tree::{CLOCK_RESOLUTION, TracedCall};
use super::names::Name;

/// Calls count as sequential if they overlap by less than this share of the shorter one.
const TOLERATED_OVERLAP: f64 = 0.05;

/// Number of calls of one kind whose orders are compared.
const MAX_COMPARED: usize = 25;

/// A call of a step.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Member {
    /// Position among the calls of the caller.
    pub(super) position: usize,
    /// Index of the earlier member that it follows.
    pub(super) after: Option<usize>,
}

/// Calls that overlap in time, in the order of their starts.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Step(pub(super) Vec<Member>);

impl Step {
    /// Returns the time at which each member ends, given the duration of the call at a position.
    fn ends(&self, duration: impl Fn(usize) -> f64) -> Vec<f64> {
        let mut ends: Vec<f64> = Vec::new();
        for member in &self.0 {
            ends.push(member.after.map_or(0.0, |at| ends[at]) + duration(member.position));
        }
        ends
    }

    pub(super) fn length(&self, duration: impl Fn(usize) -> f64) -> f64 {
        self.ends(duration).into_iter().fold(0.0, f64::max)
    }

    /// Returns the positions of the calls that decide the step's length.
    pub(super) fn critical(&self, duration: impl Fn(usize) -> f64) -> Vec<usize> {
        let ends = self.ends(duration);
        let last = (0..ends.len()).max_by(|one, other| ends[*one].total_cmp(&ends[*other]));
        let members = std::iter::successors(last, |at| self.0[*at].after);
        members.map(|at| self.0[at].position).collect()
    }

    pub(super) fn positions(&self) -> impl Iterator<Item = usize> {
        self.0.iter().map(|member| member.position)
    }
}

/// A service's operation, and the services that it calls.
type OrderKey = (Name, Option<Name>, Vec<Name>);

/// The typical order of each kind of call. Positions refer to [`comparable`].
#[derive(Debug, Default)]
pub(super) struct CallOrders(HashMap<OrderKey, Vec<Step>>);

impl CallOrders {
    /// Adds the orders that `requests` show, unless they are known.
    pub(super) fn learn(&mut self, requests: &[TracedCall]) {
        let mut samples: HashMap<OrderKey, Vec<Vec<&TracedCall>>> = HashMap::new();
        let mut open = Vec::from_iter(requests);
        while let Some(call) = open.pop() {
            open.extend(&call.calls);
            if call.calls.len() > 1 {
                let (key, positions) = comparable(call);
                let calls = positions.into_iter().map(|at| &call.calls[at]);
                samples.entry(key).or_default().push(calls.collect());
            }
        }
        for (key, samples) in samples {
            self.0.entry(key).or_insert_with(|| typical(&samples));
        }
    }

    /// Returns the steps of `call`, with positions in its own list of calls.
    pub(super) fn of(&self, call: &TracedCall) -> Vec<Step> {
        let (key, positions) = comparable(call);
        let Some(mut steps) = self.0.get(&key).cloned() else {
            return as_traced(&call.calls);
        };
        for member in steps.iter_mut().flat_map(|step| &mut step.0) {
            member.position = positions[member.position];
        }
        steps
    }
}

/// Returns the steps that a single trace shows.
pub(super) fn as_traced(calls: &[TracedCall]) -> Vec<Step> {
    typical(&[calls.iter().collect()])
}

/// Sorts the calls of `call`, so that they correspond to those of others with the same key.
fn comparable(call: &TracedCall) -> (OrderKey, Vec<usize>) {
    let calls = &call.calls;
    let mut positions = Vec::from_iter(0..calls.len());
    positions.sort_by_key(|at| {
        (
            calls[*at].service,
            calls[*at].operation,
            calls[*at].time_order(),
        )
    });
    let services = positions.iter().map(|at| calls[*at].service).collect();
    ((call.service, call.operation, services), positions)
}

/// Returns the most frequent order among those with the median number of calls in a row.
fn typical(samples: &[Vec<&TracedCall>]) -> Vec<Step> {
    let mut judge = OverlapJudge {
        samples,
        is_cut: samples.iter().flatten().all(|call| call.has_whole_start()),
        on_average: HashMap::new(),
    };
    let count = samples.len().min(MAX_COMPARED);
    let compared = (0..count).map(|number| &samples[number * samples.len() / count]);
    let mut all = Vec::from_iter(compared.map(|calls| {
        let steps = judge.steps(calls);
        let in_a_row = steps.iter().map(|step| step.critical(|_| 1.0).len());
        (in_a_row.sum::<usize>(), steps)
    }));

    all.sort();
    let median = all[(all.len() - 1) / 2].0;
    let equals = all.chunk_by(|one, other| one == other);
    let typical = equals
        .filter(|equal| equal[0].0 == median)
        .max_by_key(|equal| equal.len());
    typical.map_or_default(|equal| equal[0].1.clone())
}

/// Returns the milliseconds by which `earlier` lasts beyond the start of `later`.
fn overlap(earlier: &TracedCall, later: &TracedCall) -> f64 {
    earlier.millis() - later.starts_after(earlier.start)
}

struct OverlapJudge<'a> {
    samples: &'a [Vec<&'a TracedCall>],
    /// True if start times are cut to milliseconds.
    is_cut: bool,
    on_average: HashMap<(usize, usize), bool>,
}

impl OverlapJudge<'_> {
    fn steps(&mut self, calls: &[&TracedCall]) -> Vec<Step> {
        let mut order = Vec::from_iter(0..calls.len());
        order.sort_by_key(|position| calls[*position].time_order());

        let mut steps = Vec::new();
        let mut members: Vec<Member> = Vec::new();
        for position in order {
            let after = if let Some(last) = members.last()
                && self.are_one_burst(calls, last.position, position)
            {
                last.after
            } else {
                let mut ended = Vec::from_iter(0..members.len());
                ended.retain(|at| !self.overlaps(calls, members[*at].position, position));
                if !members.is_empty() && ended.len() == members.len() {
                    steps.push(Step(std::mem::take(&mut members)));
                    ended.clear();
                }
                self.last_to_end(calls, &members, ended)
            };
            members.push(Member { position, after });
        }
        steps.extend((!members.is_empty()).then_some(Step(members)));
        steps
    }

    fn last_to_end(
        &self,
        calls: &[&TracedCall],
        members: &[Member],
        ended: Vec<usize>,
    ) -> Option<usize> {
        let last = ended
            .iter()
            .map(|at| calls[members[*at].position].end())
            .max()?;
        let resolution = if self.is_cut {
            CLOCK_RESOLUTION
        } else {
            <_>::default()
        };
        let mut candidates = ended.into_iter();
        candidates.rfind(|at| last.since(calls[members[*at].position].end()) <= resolution)
    }

    /// The first calls of a burst may end as the last ones start, so only neighbours are compared.
    fn are_one_burst(&mut self, calls: &[&TracedCall], earlier: usize, later: usize) -> bool {
        self.is_cut
            && calls[earlier].service == calls[later].service
            && calls[later].start.since(calls[earlier].start) <= CLOCK_RESOLUTION
            && self.overlaps(calls, earlier, later)
    }

    fn overlaps(&mut self, calls: &[&TracedCall], earlier: usize, later: usize) -> bool {
        let found = overlap(calls[earlier], calls[later]);
        let shorter = calls[earlier].millis().min(calls[later].millis());
        let cut = if self.is_cut {
            CLOCK_RESOLUTION.as_millis_f64()
        } else {
            0.0
        };
        if found.abs() >= cut || shorter >= 2.0 * cut {
            return found >= cut && found > TOLERATED_OVERLAP * shorter;
        }

        let pairs = self
            .samples
            .iter()
            .map(|calls| (calls[earlier], calls[later]));
        let known = self.on_average.entry((earlier, later));
        *known.or_insert_with(|| overlaps_on_average(pairs))
    }
}

/// Returns `true` if two short calls with cut start times overlap by more than half.
fn overlaps_on_average<'a>(pairs: impl Iterator<Item = (&'a TracedCall, &'a TracedCall)>) -> bool {
    let [mut count, mut sum, mut shorter, mut variance, mut falling] = [0.0; 5];
    for (earlier, later) in pairs {
        let (first, second) = (earlier.millis(), later.millis());
        count += 1.0;
        // One long pause must not outweigh the other traces.
        sum += overlap(earlier, later).max(-1.0);
        shorter += first.min(second);
        variance += first.fract() * (1.0 - first.fract());
        falling += f64::from(first > second);
    }
    let is_beyond_chance = sum > 2.5 * variance.sqrt();
    // Calls that share a connection are answered together, so the later one is the shorter.
    let ends_together = count >= 5.0 && falling >= 0.85 * count;
    sum > shorter / 2.0 && (is_beyond_chance || ends_together)
}
