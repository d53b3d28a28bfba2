//! Checks that the last read of each key has all acknowledged writes.

use std::collections::BTreeSet;

use super::linearizable::{self, budget_for};
use super::{
    ClientOperation, ConsistencyViolation, JsonValue, KeyHistory, OperationAction, Outcome, is_set,
};

pub(super) fn check(keys: &[KeyHistory]) -> Result<(), ConsistencyViolation> {
    let mut budget = budget_for(keys);
    let mut undecided = None;
    for operations in keys {
        match check_key(operations, &mut budget) {
            Err(violation @ ConsistencyViolation::NoFinalRead { .. }) => {
                undecided.get_or_insert(violation);
            }
            checked => checked?,
        }
    }
    undecided.map_or(Ok(()), Err)
}

fn acknowledged<'a>(
    operations: &KeyHistory<'a>,
) -> impl Iterator<Item = (usize, &'a ClientOperation)> {
    let all = operations.iter().copied();
    all.filter(|(_, operation)| operation.is_acknowledged_write())
}

fn check_key(operations: &KeyHistory, budget: &mut usize) -> Result<(), ConsistencyViolation> {
    let is_set = is_set(operations)?;
    let last = acknowledged(operations).max_by(|a, b| a.1.end.total_cmp(&b.1.end));
    let Some((write, last_write)) = last else {
        return Ok(());
    };
    let reads = operations
        .iter()
        .filter(|(_, one)| one.is_successful_read());
    let latest = reads
        .clone()
        .map(|(_, read)| read.start)
        .reduce(f64::max)
        .filter(|start| *start >= last_write.end)
        .ok_or(ConsistencyViolation::NoFinalRead { write })?;
    for &(index, read) in reads.filter(|(_, read)| read.start >= latest) {
        let writes = match &read.action {
            OperationAction::Read(value, _) if !is_set => {
                replaced(value, (index, read), operations, budget)?
            }
            OperationAction::Read(value, elements) if elements.is_some() || value.is_null() => {
                let elements: BTreeSet<&JsonValue> = elements.iter().flatten().collect();
                acknowledged(operations)
                    .filter(|(_, add)| add.written().is_some_and(|one| !elements.contains(one)))
                    .map(|(index, _)| index)
                    .collect()
            }
            _ => return Err(ConsistencyViolation::NotASet { operation: index }),
        };
        if !writes.is_empty() {
            return Err(ConsistencyViolation::Lost {
                writes,
                read: index,
            });
        }
    }
    Ok(())
}

/// Returns the acknowledged writes that have replaced the `value` of a register's last `read`.
fn replaced(
    value: &JsonValue,
    read: (usize, &ClientOperation),
    operations: &KeyHistory,
    budget: &mut usize,
) -> Result<Vec<usize>, ConsistencyViolation> {
    let stored = stored_by(value, read.1, operations);
    let later = acknowledged(operations).filter(|(_, write)| write.start > stored);
    let later: Vec<usize> = later.map(|(index, _)| index).collect();
    let mut actions = operations.iter().map(|(_, operation)| &operation.action);
    if !later.is_empty() || !actions.any(|action| matches!(action, OperationAction::Cas { .. })) {
        return Ok(later);
    }
    // The expected values order the writes further than their times do.
    let writes = operations.iter().filter(|(_, one)| one.written().is_some());
    match linearizable::check_key(&writes.copied().chain([read]).collect(), budget) {
        Err(ConsistencyViolation::Stale { newer, .. }) if newer.is_some() => {
            Ok(Vec::from_iter(newer))
        }
        checked => checked.map(|()| Vec::new()),
    }
}

/// Returns the latest time at which the `value` that `read` has returned can have been stored.
fn stored_by(value: &JsonValue, read: &ClientOperation, operations: &KeyHistory) -> f64 {
    let writes = operations.iter().map(|(_, operation)| operation);
    writes
        .filter(|write| write.written() == Some(value) && write.start <= read.end)
        .map(|write| match write.outcome {
            Outcome::Ok => write.end,
            Outcome::Unknown => f64::INFINITY,
            Outcome::Failed => f64::NEG_INFINITY,
        })
        .fold(f64::NEG_INFINITY, f64::max)
}
