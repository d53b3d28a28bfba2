//! Checks that each node's last read of a key has all acknowledged writes, and that no read has
//! anything that was not written.

use std::collections::{BTreeMap, BTreeSet};

use super::linearizable::{self, budget_for};
use super::{
    ClientOperation, ConsistencyViolation, JsonValue, KeyHistory, OperationAction, Outcome, is_set,
};

type Indexed<'a> = (usize, &'a ClientOperation);

pub(super) fn check(keys: &[KeyHistory]) -> Vec<ConsistencyViolation> {
    let mut budget = budget_for(keys);
    let adds = keys
        .iter()
        .flatten()
        .filter(|(_, one)| matches!(one.action, OperationAction::Add(_)));
    let lacks_acknowledged_add =
        adds.map(|(_, add)| add.outcome == Outcome::Ok).max() == Some(false);
    keys.iter()
        .flat_map(|operations| {
            check_key(operations, &mut budget).unwrap_or_else(|invalid| vec![invalid])
        })
        .chain(lacks_acknowledged_add.then_some(ConsistencyViolation::NoAdd))
        .collect()
}

/// The writes of one value, and the read that has returned it first.
#[derive(Default)]
struct ValueRecord<'a> {
    writes: Vec<Indexed<'a>>,
    seen: Option<Indexed<'a>>,
}

struct KeyCheck<'a> {
    operations: &'a KeyHistory<'a>,
    is_set: bool,
    values: BTreeMap<&'a JsonValue, ValueRecord<'a>>,
}

fn check_key(
    operations: &KeyHistory,
    budget: &mut usize,
) -> Result<Vec<ConsistencyViolation>, ConsistencyViolation> {
    let mut key = KeyCheck {
        operations,
        is_set: is_set(operations)?,
        values: BTreeMap::new(),
    };
    for &(index, write) in operations {
        if let Some(value) = write.written() {
            key.values
                .entry(value)
                .or_default()
                .writes
                .push((index, write));
        }
    }
    let reads = operations
        .iter()
        .copied()
        .filter(|(_, one)| one.is_successful_read());
    let mut findings = Vec::new();
    let mut last_starts = BTreeMap::new();
    for (index, read) in reads.clone() {
        findings.extend(key.unexpected((index, read))?);
        let last = last_starts.entry(&read.node).or_insert(read.start);
        *last = last.max(read.start);
    }
    let Some((write, last_write)) = key
        .acknowledged()
        .max_by(|a, b| a.1.end.total_cmp(&b.1.end))
    else {
        return Ok(findings);
    };
    // Of a client's reads with the same time, only the last counts.
    let last_reads: BTreeMap<_, _> = reads
        .filter(|(_, read)| read.start >= last_starts[&read.node])
        .map(|(index, read)| {
            (
                (&read.node, read.client.as_ref().ok_or(index)),
                (index, read),
            )
        })
        .collect();
    for (index, read) in last_reads.into_values() {
        let missing = if key.is_set {
            key.missing((index, read))?
        } else {
            key.replaced((index, read), budget)?
        };
        let is_final = read.start >= last_write.end;
        findings.extend(missing.map(|found| {
            if is_final {
                found
            } else {
                ConsistencyViolation::EarlyLastRead { read: index }
            }
        }));
    }
    if last_starts.values().all(|start| *start < last_write.end) {
        findings.push(ConsistencyViolation::NoFinalRead { write });
    }
    Ok(findings)
}

impl<'a> KeyCheck<'a> {
    fn acknowledged(&self) -> impl Iterator<Item = Indexed<'a>> {
        self.operations
            .iter()
            .copied()
            .filter(|(_, one)| one.is_acknowledged_write())
    }

    /// Returns the elements of a set's read, or the value of a register's.
    fn contents(&self, (operation, read): Indexed) -> Result<Vec<JsonValue>, ConsistencyViolation> {
        match &read.action {
            OperationAction::Read(value, length)
                if self.is_set || (self.values.is_empty() && length.is_some()) =>
            {
                value
                    .elements()
                    .ok_or(ConsistencyViolation::NotASet { operation })
            }
            OperationAction::Read(value, _) => Ok(vec![value.clone()]),
            _ => Ok(Vec::new()),
        }
    }

    /// Finds the values that a read should not have, and records when the others were seen.
    fn unexpected(
        &mut self,
        (read, operation): Indexed<'a>,
    ) -> Result<Vec<ConsistencyViolation>, ConsistencyViolation> {
        let mut contents = self.contents((read, operation))?;
        contents.retain(|value| self.is_set || !value.is_null());
        contents.sort_unstable();
        let [mut failed, mut repeated] = [Vec::new(), Vec::new()];
        let mut is_unwritten = false;
        for copies in contents.chunk_by(PartialEq::eq) {
            let Some(record) = self.values.get_mut(&copies[0]) else {
                is_unwritten = true;
                continue;
            };
            if record
                .seen
                .is_none_or(|(_, first)| operation.end < first.end)
            {
                record.seen = Some((read, operation));
            }
            let mut begun = record
                .writes
                .iter()
                .filter(|(_, write)| write.start <= operation.end);
            let possible = begun
                .clone()
                .filter(|(_, write)| write.outcome != Outcome::Failed)
                .take(copies.len())
                .count();
            match begun.next() {
                None => is_unwritten = true,
                Some((write, _)) if possible == 0 => failed.push(*write),
                Some((write, _)) if possible < copies.len() => repeated.push(*write),
                Some(_) => {}
            }
        }
        let mut findings =
            Vec::from_iter(is_unwritten.then_some(ConsistencyViolation::Unwritten { read }));
        findings.extend(
            (!failed.is_empty()).then_some(ConsistencyViolation::FailedPresent {
                read,
                writes: failed,
            }),
        );
        findings.extend(
            (!repeated.is_empty()).then_some(ConsistencyViolation::Duplicate {
                read,
                writes: repeated,
            }),
        );
        Ok(findings)
    }

    /// Judges the last read of a set on a node.
    fn missing(
        &self,
        (read, operation): Indexed,
    ) -> Result<Option<ConsistencyViolation>, ConsistencyViolation> {
        let present = BTreeSet::from_iter(self.contents((read, operation))?);
        let absent = self
            .values
            .iter()
            .filter(|(value, _)| !present.contains(**value))
            .map(|(_, record)| record);
        let mut lost: Vec<_> = absent
            .clone()
            .flat_map(|record| &record.writes)
            .filter(|(_, add)| add.outcome == Outcome::Ok && add.end <= operation.start)
            .collect();
        lost.sort_by_key(|(index, _)| *index);
        let is_certain = lost.iter().any(|(index, add)| {
            add.end < operation.start
                || (add.client.is_some() && add.client == operation.client && *index < read)
        });
        let vanished: BTreeSet<_> = absent
            .filter_map(|record| record.seen)
            .filter(|(_, earlier)| earlier.end < operation.start)
            .map(|(index, _)| index)
            .collect();
        Ok(if is_certain {
            Some(ConsistencyViolation::Lost {
                writes: lost.iter().map(|(index, _)| *index).collect(),
                read,
            })
        } else if !vanished.is_empty() {
            Some(ConsistencyViolation::Vanished {
                read,
                earlier_reads: Vec::from_iter(vanished),
            })
        } else {
            (!lost.is_empty()).then_some(ConsistencyViolation::EqualTimes { operation: read })
        })
    }

    /// Judges the last read of a register on a node.
    fn replaced(
        &self,
        (read, operation): Indexed,
        budget: &mut usize,
    ) -> Result<Option<ConsistencyViolation>, ConsistencyViolation> {
        let contents = self.contents((read, operation))?;
        let own = contents
            .iter()
            .filter_map(|value| self.values.get(value))
            .flat_map(|record| &record.writes);
        // The latest time at which the value can have been stored.
        let stored = own
            .clone()
            .filter(|(_, write)| write.start <= operation.end)
            .map(|(_, write)| match write.outcome {
                Outcome::Ok => write.end,
                Outcome::Unknown => f64::INFINITY,
                Outcome::Failed => f64::NEG_INFINITY,
            })
            .fold(f64::NEG_INFINITY, f64::max);
        let later: Vec<_> = self
            .acknowledged()
            .filter(|(_, write)| {
                write.start >= stored
                    && write.end <= operation.start
                    && write.written() != contents.first()
            })
            .collect();
        if later
            .iter()
            .any(|(_, write)| write.start > stored && write.end < operation.start)
        {
            return Ok(Some(ConsistencyViolation::Lost {
                writes: later.iter().map(|(index, _)| *index).collect(),
                read,
            }));
        }
        if later.is_empty()
            && !self
                .operations
                .iter()
                .any(|(_, one)| matches!(one.action, OperationAction::Cas { .. }))
        {
            return Ok(None);
        }
        // Clients and expected values order the writes further than their times do.
        let relevant = self
            .operations
            .iter()
            .copied()
            .filter(|(index, one)| *index == read || one.written().is_some());
        Ok(linearizable::check_key(&relevant.collect(), budget)
            .into_iter()
            .next()
            .map(|finding| match finding {
                ConsistencyViolation::Stale {
                    newer: Some(write), ..
                } => ConsistencyViolation::Lost {
                    writes: vec![write],
                    read,
                },
                other => other,
            }))
    }
}
