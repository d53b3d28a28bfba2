//! Numbers the values and times of a register's operations, and links those of each client.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use super::{ClientOperation, ConsistencyViolation, KeyHistory, OperationAction, Outcome};

/// The number of a value. A register starts with `null`, which has [`INITIAL`].
pub(super) type ValueId = usize;
pub(super) const INITIAL: ValueId = 0;

/// The position of a start or an end among all of a register, from 1.
pub(super) type Tick = usize;
pub(super) const NEVER: Tick = Tick::MAX;

/// The reading of a start and an end with the same time.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Ties {
    /// The end comes first. Operations without a length are in the order of their lines.
    Ordered,
    Overlapping,
}

/// An operation that has or may have taken effect.
pub(super) struct RegisterOperation {
    /// The index in the history.
    pub(super) index: usize,
    pub(super) start: Tick,
    /// [`NEVER`] if the outcome is unknown.
    pub(super) end: Tick,
    /// The value that the register must have before, and the one that is written.
    pub(super) needs: Option<ValueId>,
    pub(super) writes: Option<ValueId>,
    /// The last successful step of the same client.
    pub(super) after: Option<usize>,
}

impl RegisterOperation {
    pub(super) const fn is_optional(&self) -> bool {
        self.end == NEVER
    }

    /// Returns the register's value after this step.
    pub(super) fn value(&self) -> ValueId {
        self.writes.or(self.needs).unwrap_or(INITIAL)
    }

    /// Returns the violation for a step that needs a value which `newer` has replaced.
    pub(super) fn outdated(&self, newer: Option<&Self>) -> ConsistencyViolation {
        let newer = newer.map(|step| step.index);
        match self.writes {
            Some(_) => ConsistencyViolation::WrongCas {
                cas: self.index,
                newer,
            },
            None => ConsistencyViolation::Stale {
                read: self.index,
                newer,
            },
        }
    }

    /// Explains why this step cannot have taken effect.
    pub(super) fn explain(&self, steps: &[Self]) -> ConsistencyViolation {
        let was_written = self.needs == Some(INITIAL)
            || steps
                .iter()
                .any(|step| step.writes == self.needs && step.start < self.end);
        if !was_written && self.writes.is_none() {
            return ConsistencyViolation::Unwritten { read: self.index };
        }
        let earlier = steps
            .iter()
            .filter(|step| step.end < self.start)
            .chain(self.after.map(|step| &steps[step]));
        self.outdated(
            earlier
                .filter(|step| Some(step.value()) != self.needs)
                .max_by_key(|step| step.end),
        )
    }
}

fn by_time(a: &ClientOperation, b: &ClientOperation) -> std::cmp::Ordering {
    a.start.total_cmp(&b.start).then(a.end.total_cmp(&b.end))
}

/// Returns `true` if an operation starts at the time at which a successful one ends.
pub(super) fn has_ties(operations: &KeyHistory) -> bool {
    let all = operations.iter().map(|(_, one)| one);
    let ends: HashSet<_> = all
        .clone()
        .filter(|one| one.outcome == Outcome::Ok)
        .map(|one| one.end.to_bits())
        .collect();
    all.map(|one| one.start.to_bits())
        .any(|start| ends.contains(&start))
}

/// Returns the clients with successful operations that overlap, which therefore have no order.
pub(super) fn concurrent_clients<'a>(
    operations: impl Iterator<Item = &'a ClientOperation>,
) -> BTreeSet<&'a str> {
    let mut named: Vec<_> = operations
        .filter(|one| one.outcome == Outcome::Ok)
        .filter_map(|one| Some((one.client.as_deref()?, one)))
        .collect();
    named.sort_by(|a, b| by_time(a.1, b.1));
    let mut ends = BTreeMap::new();
    named
        .into_iter()
        .filter(|(client, one)| {
            ends.insert(*client, one.end)
                .is_some_and(|end| end > one.start)
        })
        .map(|(client, _)| client)
        .collect()
}

/// Returns `true` if a client's successful operation ends before that on an earlier line starts.
pub(super) fn has_reversed_times(operations: &[ClientOperation]) -> bool {
    let mut starts = BTreeMap::new();
    operations
        .iter()
        .filter(|one| one.outcome == Outcome::Ok && one.client.is_some())
        .any(|one| {
            starts
                .insert((&one.client, &one.key), one.start)
                .is_some_and(|start| start > one.end)
        })
}

/// Returns the operations that constrain the register, in the order of their starts.
pub(super) fn steps(operations: &KeyHistory, ties: Ties) -> Vec<RegisterOperation> {
    let mut sorted = operations.clone();
    sorted.sort_by(|a, b| by_time(a.1, b.1));
    let concurrent = concurrent_clients(sorted.iter().map(|(_, one)| *one));
    let mut numbers = HashMap::from([("null", INITIAL)]);
    let mut last_of_client = BTreeMap::<&str, (usize, f64)>::new();
    let mut steps = Vec::new();
    let mut events = Vec::new();
    for (index, operation) in sorted {
        let values = match (&operation.action, operation.outcome) {
            (OperationAction::Read(value, _), Outcome::Ok) => [Some(value), None],
            (OperationAction::Read(..) | OperationAction::Add(_), _) | (_, Outcome::Failed) => {
                continue;
            }
            (OperationAction::Write(value), _) => [None, Some(value)],
            (OperationAction::Cas { expected, value }, _) => [Some(expected), Some(value)],
        };
        let [needs, writes] = values.map(|value| {
            let next = numbers.len();
            Some(*numbers.entry(&value?.0).or_insert(next))
        });
        let client = operation
            .client
            .as_deref()
            .filter(|name| !concurrent.contains(name));
        let after = client
            .and_then(|name| last_of_client.get(name))
            .filter(|(_, end)| *end <= operation.start)
            .map(|(step, _)| *step);
        let [start_rank, end_rank] = match ties {
            Ties::Overlapping => [0_u8, 1],
            Ties::Ordered if operation.start < operation.end => [2, 0],
            Ties::Ordered => [1, 1],
        };
        events.push((operation.start, (start_rank, steps.len(), false)));
        if operation.outcome == Outcome::Ok {
            events.push((operation.end, (end_rank, steps.len(), true)));
            last_of_client.extend(client.map(|name| (name, (steps.len(), operation.end))));
        }
        steps.push(RegisterOperation {
            index,
            start: NEVER,
            end: NEVER,
            needs,
            writes,
            after,
        });
    }
    events.sort_by(|a, b| a.0.total_cmp(&b.0).then(a.1.cmp(&b.1)));
    for (tick, (_, (_, step, is_end))) in (1..).zip(events) {
        if is_end {
            steps[step].end = tick;
        } else {
            steps[step].start = tick;
        }
    }
    steps
}
