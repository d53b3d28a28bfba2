//! Checks that each register of a history is linearizable.
//!
//! Registers with [unique values](super::unique_values) need no search.
//!
//! For others, this is the just-in-time search of Lowe ("Testing for linearizability", 2017). It
//! follows the history in time, and keeps each way in which the pending operations may have taken
//! effect. The first operation that ends without one is the offending one.
//!
//! The checkers on crates.io were not usable: they have no operations of unknown outcome, or bound
//! their search by a wall clock, which stands still in virtual time.

use std::collections::{BTreeMap, BTreeSet};

use super::order::{self, INITIAL, RegisterOperation, Tick, Ties, ValueId};
use super::step_set::StepSet;
use super::{ConsistencyViolation, KeyHistory, OperationAction, Outcome, is_set, unique_values};

/// Maximum work for one history, in steps of the search, and further steps for each operation.
const MAX_STEPS: usize = 50_000_000;
const STEPS_PER_OPERATION: usize = 200;

/// The number of similar ways that the first attempt keeps.
const FIRST_WIDTH: usize = 1;

/// Maximum number of searches for further offending reads of a register.
const MAX_SEARCHES: usize = 100;

/// One way in which the pending steps may have taken effect.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Linearization {
    value: ValueId,
    /// The pending steps that have taken effect: those that must, and those that may.
    required: StepSet,
    optional: StepSet,
}

pub(super) fn check(keys: &[KeyHistory]) -> Vec<ConsistencyViolation> {
    let mut budget = budget_for(keys);
    let mut findings = Vec::new();
    let mut has_evidence = false;
    for operations in keys {
        match is_set(operations) {
            Ok(true) => {}
            Ok(false) => {
                findings.extend(check_key(operations, &mut budget));
                has_evidence |= observes_write(operations);
            }
            Err(mixed) => findings.push(mixed),
        }
    }
    findings.extend((!has_evidence).then_some(ConsistencyViolation::NoRead));
    findings
}

/// Checks the operations on one register. It passes only if operations that touch in time may
/// follow each other, and fails only if it does so although they overlap.
pub(super) fn check_key(operations: &KeyHistory, budget: &mut usize) -> Vec<ConsistencyViolation> {
    let mut findings = check_steps(&order::steps(operations, Ties::Overlapping), budget);
    if findings.is_empty() && order::has_ties(operations) {
        let strict = check_steps(&order::steps(operations, Ties::Ordered), budget);
        let first = strict.first().and_then(ConsistencyViolation::offending);
        return Vec::from_iter(
            first.map(|operation| ConsistencyViolation::EqualTimes { operation }),
        );
    }
    let mut removed = BTreeSet::new();
    // A check may stop at its first finding, so it is repeated without the offending reads.
    for _ in 0..MAX_SEARCHES.min(STEPS_PER_OPERATION * MAX_SEARCHES / operations.len()) {
        let count = removed.len();
        removed.extend(
            findings
                .iter()
                .filter(|found| {
                    matches!(
                        found,
                        ConsistencyViolation::Stale { .. } | ConsistencyViolation::Unwritten { .. }
                    )
                })
                .filter_map(ConsistencyViolation::offending),
        );
        if removed.len() == count {
            break;
        }
        let rest = operations
            .iter()
            .copied()
            .filter(|(index, _)| !removed.contains(index));
        findings.extend(check_steps(
            &order::steps(&rest.collect(), Ties::Overlapping),
            budget,
        ));
    }
    findings
}

fn check_steps(steps: &[RegisterOperation], budget: &mut usize) -> Vec<ConsistencyViolation> {
    unique_values::check(steps)
        .unwrap_or_else(|| Vec::from_iter(check_register(steps, budget).err()))
}

pub(super) fn budget_for(keys: &[KeyHistory]) -> usize {
    MAX_STEPS + STEPS_PER_OPERATION * keys.iter().map(Vec::len).sum::<usize>()
}

/// Returns `true` if an operation has seen the register after a write was acknowledged.
fn observes_write(operations: &KeyHistory) -> bool {
    let writes = operations
        .iter()
        .filter(|(_, one)| one.is_acknowledged_write());
    writes
        .min_by(|a, b| a.1.end.total_cmp(&b.1.end))
        .is_some_and(|(first, write)| {
            operations.iter().any(|(index, one)| {
                index != first
                    && one.outcome == Outcome::Ok
                    && one.start >= write.end
                    && !matches!(one.action, OperationAction::Write(_))
            })
        })
}

/// Returns the starts and ends of the steps in order, as `(is_end, step)`. An optional step ends
/// once nothing can observe its value any more.
fn events(steps: &[RegisterOperation]) -> Vec<(bool, usize)> {
    let mut observed_until: BTreeMap<ValueId, Tick> = BTreeMap::new();
    for step in steps {
        if let Some(value) = step.needs {
            let end = step.end;
            let until = observed_until.entry(value).or_insert(end);
            *until = end.max(*until);
        }
    }
    let mut events = Vec::new();
    for (number, step) in steps.iter().enumerate() {
        let RegisterOperation { start, end, .. } = *step;
        let end = match step.writes.filter(|_| step.is_optional()) {
            Some(value) => observed_until.get(&value).copied(),
            None => Some(end),
        };
        // Optional steps end last.
        if let Some(end) = end.filter(|end| *end >= start) {
            events.push((start, 0, number));
            events.push((end, 1 + u8::from(step.is_optional()), number));
        }
    }
    events.sort_unstable();
    let events = events.into_iter();
    events.map(|(_, rank, step)| (rank > 0, step)).collect()
}

/// One pass over a register's history.
///
/// With a `width`, every way that is kept is valid, so success proves linearizability, whereas a
/// failure is conclusive only if `has_dropped_ways` is false. Without one, optional steps may take
/// effect repeatedly, so only a failure is conclusive.
struct LinearizationSearch<'a> {
    steps: &'a [RegisterOperation],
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
        required: StepSet::default(),
        optional: StepSet::default(),
    }];
    for &(is_end, number) in events {
        search.followed += 1;
        let step = &steps[number];
        if let Some(value) = step.writes.filter(|_| step.is_optional()) {
            let pending = search.optional.entry(value).or_default();
            if is_end {
                pending.remove(&number);
                for way in &mut possible {
                    way.optional.remove(number);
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
                return Err(step.explain(steps));
            }
        } else {
            search.required.insert(number);
        }
    }
    Ok(())
}

impl<'a> LinearizationSearch<'a> {
    fn new(steps: &'a [RegisterOperation], width: Option<usize>, budget: &'a mut usize) -> Self {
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
            for &number in &self.required {
                let step = &self.steps[number];
                if step.writes.is_none()
                    && step.needs == Some(way.value)
                    && self.is_next_of_client(number, &way)
                {
                    way.required.insert(number);
                }
            }
            if way.required.remove(ended) {
                complete.insert(way);
            } else if seen.insert(way.clone()) {
                self.add_successors(&way, &mut open)?;
            }
        }
        self.required.remove(&ended);
        self.without_wasteful(complete)
    }

    fn is_next_of_client(&self, step: usize, way: &Linearization) -> bool {
        self.steps[step].after.is_none_or(|earlier| {
            !self.required.contains(&earlier) || way.required.contains(earlier)
        })
    }

    fn add_successors(&mut self, way: &Linearization, open: &mut Vec<Linearization>) -> Option<()> {
        let mut wanted = Vec::new();
        for &number in self
            .required
            .iter()
            .filter(|number| !way.required.contains(**number))
            .filter(|number| self.is_next_of_client(**number, way))
        {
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
                if !way.optional.contains(number) {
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
                if self.width.is_some() {
                    next.optional.insert(number);
                }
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
                let used = way
                    .optional
                    .as_slice()
                    .iter()
                    .map(|number| &self.steps[*number]);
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
