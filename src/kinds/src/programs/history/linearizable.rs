//! Checks that each register of a history is linearizable.
//!
//! This is the just-in-time search of Lowe ("Testing for linearizability", 2017). It follows the
//! history in time, and keeps each way in which the pending operations may have taken effect. The
//! first operation that ends without one is the offending one.
//!
//! The checkers on crates.io were not usable: they have no operations of unknown outcome, or bound
//! their search by a wall clock, which stands still in virtual time.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    ClientOperation, ConsistencyViolation, JsonValue, KeyHistory, OperationAction, Outcome, is_set,
};

/// Maximum work for one history, in steps of the search, and further steps for each operation.
const MAX_STEPS: usize = 50_000_000;
const STEPS_PER_OPERATION: usize = 200;

/// The number of similar ways that the first attempt keeps.
const FIRST_WIDTH: usize = 1;

/// The number of a value. A register starts with `null`, which has [`INITIAL`].
type ValueId = usize;
const INITIAL: ValueId = 0;

/// An operation that has or may have taken effect.
struct RegisterOperation<'a> {
    index: usize,
    operation: &'a ClientOperation,
    /// The value that the register must have before, and the one that is written.
    needs: Option<ValueId>,
    writes: Option<ValueId>,
}

impl RegisterOperation<'_> {
    fn is_optional(&self) -> bool {
        self.operation.outcome == Outcome::Unknown
    }
}

/// One way in which the pending steps may have taken effect.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Linearization {
    value: ValueId,
    /// The pending steps that have taken effect: those that must, and those that may.
    required: BTreeSet<usize>,
    optional: BTreeSet<usize>,
}

pub(super) fn check(keys: &[KeyHistory]) -> Result<(), ConsistencyViolation> {
    let mut budget = budget_for(keys);
    let mut has_evidence = false;
    for operations in keys {
        if !is_set(operations)? {
            let steps = steps(operations);
            check_register(&steps, &mut budget)?;
            has_evidence |= observes_write(&steps);
        }
    }
    if has_evidence {
        Ok(())
    } else {
        Err(ConsistencyViolation::NoRead)
    }
}

/// Checks the operations on one register.
pub(super) fn check_key(
    operations: &KeyHistory,
    budget: &mut usize,
) -> Result<(), ConsistencyViolation> {
    check_register(&steps(operations), budget)
}

pub(super) fn budget_for(keys: &[KeyHistory]) -> usize {
    MAX_STEPS + STEPS_PER_OPERATION * keys.iter().map(Vec::len).sum::<usize>()
}

/// Returns `true` if an operation has seen the register after a write had begun.
fn observes_write(steps: &[RegisterOperation]) -> bool {
    let writes = steps.iter().filter(|step| step.writes.is_some());
    let first = writes.min_by(|a, b| a.operation.start.total_cmp(&b.operation.start));
    first.is_some_and(|write| {
        steps.iter().any(|step| {
            step.needs.is_some()
                && !step.is_optional()
                && step.index != write.index
                && step.operation.end >= write.operation.start
        })
    })
}

/// Returns the operations that constrain the register, with numbers for their values.
fn steps<'a>(operations: &KeyHistory<'a>) -> Vec<RegisterOperation<'a>> {
    let mut numbers: BTreeMap<&JsonValue, ValueId> = BTreeMap::new();
    let mut steps = Vec::new();
    for &(index, operation) in operations {
        let values = match (&operation.action, operation.outcome) {
            (OperationAction::Read(value, _), Outcome::Ok) => [Some(value), None],
            (OperationAction::Read(..) | OperationAction::Add(_), _) | (_, Outcome::Failed) => {
                continue;
            }
            (OperationAction::Write(value), _) => [None, Some(value)],
            (OperationAction::Cas { expected, value }, _) => [Some(expected), Some(value)],
        };
        let [needs, writes] = values.map(|datum| {
            let next = numbers.len() + 1;
            datum.map(|datum| {
                if datum.is_null() {
                    INITIAL
                } else {
                    *numbers.entry(datum).or_insert(next)
                }
            })
        });
        steps.push(RegisterOperation {
            index,
            operation,
            needs,
            writes,
        });
    }
    steps
}

/// Returns the starts and ends of the steps in order, as `(is_end, step)`. An optional step ends
/// once nothing can observe its value any more.
fn events(steps: &[RegisterOperation]) -> Vec<(bool, usize)> {
    let mut observed_until: BTreeMap<ValueId, f64> = BTreeMap::new();
    for step in steps {
        if let Some(value) = step.needs {
            let end = if step.is_optional() {
                f64::INFINITY
            } else {
                step.operation.end
            };
            let until = observed_until.entry(value).or_insert(end);
            *until = until.max(end);
        }
    }
    let mut events = Vec::new();
    for (number, step) in steps.iter().enumerate() {
        let ClientOperation { start, end, .. } = *step.operation;
        let end = match step.writes.filter(|_| step.is_optional()) {
            Some(value) => observed_until.get(&value).copied(),
            None => Some(end),
        };
        // Operations that touch in time overlap, and optional ones end last.
        if let Some(end) = end.filter(|end| *end >= start) {
            events.push((start, 0, number));
            events.push((end, 1 + u8::from(step.is_optional()), number));
        }
    }
    events.sort_by(|a, b| a.0.total_cmp(&b.0).then(a.1.cmp(&b.1)));
    let events = events.into_iter();
    events.map(|(_, rank, step)| (rank > 0, step)).collect()
}

struct LinearizationSearch<'a> {
    steps: &'a [RegisterOperation<'a>],
    /// The pending steps that must take effect.
    required: BTreeSet<usize>,
    /// The pending steps that may, by the value that they write.
    optional: BTreeMap<ValueId, BTreeSet<usize>>,
    /// Maximum number of ways that differ only in their optional steps. With `None`, those steps
    /// are never used up.
    width: Option<usize>,
    has_dropped_ways: bool,
    /// The number of starts and ends so far.
    followed: usize,
    /// The number of steps that may still be tried.
    budget: &'a mut usize,
}

/// Operations of unknown outcome multiply the ways. So the search first keeps few of them: if one
/// reaches the end, the history is linearizable. If none does even when such operations may take
/// effect again and again, it is not. Only other histories need more ways.
fn check_register(
    steps: &[RegisterOperation],
    budget: &mut usize,
) -> Result<(), ConsistencyViolation> {
    let events = events(steps);
    let mut width = FIRST_WIDTH;
    loop {
        let mut search = LinearizationSearch::new(steps, Some(width), budget);
        let verdict = follow(&mut search, &events);
        if verdict.is_ok() || !search.has_dropped_ways || *search.budget == 0 {
            return verdict;
        }
        let followed = &events[..search.followed];
        follow(&mut LinearizationSearch::new(steps, None, budget), followed)?;
        width *= 4;
    }
}

fn follow(
    search: &mut LinearizationSearch,
    events: &[(bool, usize)],
) -> Result<(), ConsistencyViolation> {
    let steps = search.steps;
    let mut possible = vec![Linearization {
        value: INITIAL,
        required: BTreeSet::new(),
        optional: BTreeSet::new(),
    }];
    for &(is_end, number) in events {
        search.followed += 1;
        let step = &steps[number];
        if let Some(value) = step.writes.filter(|_| step.is_optional()) {
            let pending = search.optional.entry(value).or_default();
            if is_end {
                pending.remove(&number);
                for way in &mut possible {
                    way.optional.remove(&number);
                }
            } else {
                pending.insert(number);
            }
        } else if is_end {
            let operation = step.index;
            possible = search
                .complete(number, possible)
                .ok_or(ConsistencyViolation::TooConcurrent { operation })?;
            if possible.is_empty() {
                return Err(violation(step, steps));
            }
        } else {
            search.required.insert(number);
        }
    }
    Ok(())
}

impl<'a> LinearizationSearch<'a> {
    fn new(
        steps: &'a [RegisterOperation<'a>],
        width: Option<usize>,
        budget: &'a mut usize,
    ) -> Self {
        Self {
            steps,
            required: BTreeSet::new(),
            optional: BTreeMap::new(),
            width,
            has_dropped_ways: false,
            followed: 0,
            budget,
        }
    }

    fn spend(&mut self, steps: usize) -> Option<()> {
        *self.budget = self.budget.saturating_sub(steps);
        (*self.budget > 0).then_some(())
    }

    /// Extends each way until the step `ended` has taken effect. Returns `None` if that takes too
    /// long.
    fn complete(
        &mut self,
        ended: usize,
        mut open: Vec<Linearization>,
    ) -> Option<Vec<Linearization>> {
        let mut seen = BTreeSet::new();
        let mut complete = BTreeSet::new();
        while let Some(mut way) = open.pop() {
            self.spend(1 + self.required.len() + way.optional.len())?;
            // A read that fits now loses nothing by taking effect at once.
            way.required.extend(self.required.iter().filter(|number| {
                let step = &self.steps[**number];
                step.writes.is_none() && step.needs == Some(way.value)
            }));
            if way.required.remove(&ended) {
                complete.insert(way);
            } else if seen.insert(way.clone()) {
                self.add_successors(&way, &mut open)?;
            }
        }
        self.required.remove(&ended);
        self.without_wasteful(complete)
    }

    fn add_successors(&mut self, way: &Linearization, open: &mut Vec<Linearization>) -> Option<()> {
        let mut wanted = Vec::new();
        for &number in self.required.difference(&way.required) {
            let RegisterOperation { needs, writes, .. } = self.steps[number];
            match (needs.filter(|value| *value != way.value), writes) {
                (Some(needed), _) => wanted.push(needed),
                (None, Some(value)) => {
                    let mut next = Linearization {
                        value,
                        ..way.clone()
                    };
                    next.required.insert(number);
                    open.push(next);
                }
                (None, None) => {}
            }
        }
        // An optional step is of use only on the way to a value that a pending one needs. Of those
        // with the same effect, any one will do.
        let mut values = BTreeSet::from([way.value]);
        let mut tried = 0;
        while let Some(value) = wanted.pop() {
            if !values.insert(value) {
                continue;
            }
            let mut unused: BTreeMap<Option<ValueId>, usize> = BTreeMap::new();
            for &number in self.optional.get(&value).into_iter().flatten() {
                tried += 1;
                if !way.optional.contains(&number) {
                    unused.entry(self.steps[number].needs).or_insert(number);
                }
            }
            // A write fits later wherever a cas does, so a cas is used up first.
            let direct = unused.get(&Some(way.value)).or(unused.get(&None));
            if let Some(&number) = direct {
                let mut next = Linearization {
                    value,
                    ..way.clone()
                };
                next.optional.extend(self.width.map(|_| number));
                open.push(next);
            }
            wanted.extend(unused.into_keys().flatten());
        }
        self.spend(tried)
    }

    /// Drops the ways that differ from another only by having used up more optional steps, and
    /// those beyond the width.
    fn without_wasteful(&mut self, ways: BTreeSet<Linearization>) -> Option<Vec<Linearization>> {
        let mut ways = Vec::from_iter(ways);
        let mut kept: Vec<Linearization> = Vec::new();
        for group in ways.chunk_by_mut(|a, b| a.value == b.value && a.required == b.required) {
            group.sort_by_cached_key(|way| {
                let used = way.optional.iter().map(|number| &self.steps[*number]);
                way.optional.len() + used.filter(|step| step.needs.is_none()).count()
            });
            let first = kept.len();
            for way in group {
                let better = &kept[first..];
                self.spend(better.len())?;
                if better
                    .iter()
                    .any(|other| other.optional.is_subset(&way.optional))
                {
                    continue;
                }
                if Some(better.len()) == self.width {
                    self.has_dropped_ways = true;
                    break;
                }
                kept.push(way.clone());
            }
        }
        Some(kept)
    }
}

/// Explains why `offending` cannot have taken effect.
fn violation(offending: &RegisterOperation, steps: &[RegisterOperation]) -> ConsistencyViolation {
    let ClientOperation { start, end, .. } = *offending.operation;
    // The last operation before it that shows another value.
    let newer = steps
        .iter()
        .filter(|step| !step.is_optional() && step.operation.end < start)
        .filter(|step| step.writes.or(step.needs) != offending.needs)
        .max_by(|a, b| a.operation.end.total_cmp(&b.operation.end))
        .map(|step| step.index);
    let was_written = offending.needs == Some(INITIAL)
        || steps
            .iter()
            .any(|step| step.writes == offending.needs && step.operation.start <= end);
    let index = offending.index;
    match offending.writes {
        Some(_) => ConsistencyViolation::WrongCas { cas: index, newer },
        None if was_written => ConsistencyViolation::Stale { read: index, newer },
        None => ConsistencyViolation::Unwritten { read: index },
    }
}
