//! Checks a register whose values are each written once, in O(n log n) time and linear memory.
//!
//! Each read then belongs to one write (Gibbons and Korach, "Testing shared memories", 1997). A
//! write, the compare-and-sets that continue it and all their reads form a *cluster*, which nothing
//! else may interrupt. The register is linearizable if each cluster is in order, and if the
//! clusters can be sorted in agreement with time and with each client.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use super::ConsistencyViolation;
use super::order::{INITIAL, NEVER, RegisterOperation, Tick};

/// The step that writes each value.
type Writers = Vec<Option<usize>>;

/// Returns the violations, or `None` if a value is written twice.
pub(super) fn check(steps: &[RegisterOperation]) -> Option<Vec<ConsistencyViolation>> {
    let values = steps
        .iter()
        .filter_map(|step| step.needs.max(step.writes))
        .max();
    let mut writers: Writers = vec![None; values.unwrap_or(INITIAL) + 1];
    for (number, step) in steps.iter().enumerate() {
        if let Some(value) = step.writes
            && (value == INITIAL || writers[value].replace(number).is_some())
        {
            return None;
        }
    }
    let mut findings = evident_violations(steps, &writers);
    if findings.is_empty() {
        let offending = clusters(steps, &writers)
            .and_then(|clusters| sort(steps, &clusters))
            .err();
        findings.extend(offending.map(|step| steps[step].explain(steps)));
    }
    Some(findings)
}

/// Finds all steps that see a value too early, or after a whole other step has followed it.
fn evident_violations(steps: &[RegisterOperation], writers: &Writers) -> Vec<ConsistencyViolation> {
    let mut by_end: Vec<_> = (0..steps.len())
        .filter(|step| !steps[*step].is_optional())
        .collect();
    by_end.sort_by_key(|step| steps[*step].end);
    let mut stored_by = vec![NEVER; writers.len()];
    stored_by[INITIAL] = 0;
    // For each end of an accepted step, the two latest steps so far that show different values.
    let mut latest: Vec<(Tick, [Option<&RegisterOperation>; 2])> = vec![(0, [None; 2])];
    let mut is_accepted = vec![false; steps.len()];
    let mut findings = Vec::new();
    for number in by_end {
        let step = &steps[number];
        if let Some(value) = step.needs {
            if value != INITIAL && writers[value].is_none_or(|write| steps[write].start > step.end)
            {
                findings.push(match step.writes {
                    Some(_) => step.outdated(None),
                    None => ConsistencyViolation::Unwritten { read: step.index },
                });
                continue;
            }
            let (_, before) = latest[latest.partition_point(|(end, _)| *end < step.start) - 1];
            let own = step
                .after
                .filter(|own| is_accepted[*own])
                .map(|own| &steps[own]);
            let newer = before
                .into_iter()
                .flatten()
                .chain(own)
                .find(|other| other.value() != value && other.start > stored_by[value]);
            if newer.is_some() {
                findings.push(step.outdated(newer));
                continue;
            }
        }
        is_accepted[number] = true;
        stored_by[step.value()] = stored_by[step.value()].min(step.end);
        let (_, [first, second]) = latest[latest.len() - 1];
        let mut all = [first, second, Some(step)];
        all.sort_by_key(|one| Reverse(one.map(|one| one.start)));
        let other = all
            .into_iter()
            .flatten()
            .find(|one| Some(one.value()) != all[0].map(RegisterOperation::value));
        latest.push((step.end, [all[0], other]));
    }
    findings
}

/// Returns the steps of each cluster in their order, or a step that fits none. The first cluster is
/// that of the initial value.
fn clusters(steps: &[RegisterOperation], writers: &Writers) -> Result<Vec<Vec<usize>>, usize> {
    // A step of unknown outcome has taken effect only if one that has depends on it.
    let mut is_unplaced = vec![false; steps.len()];
    for number in (0..steps.len()).filter(|step| !steps[*step].is_optional()) {
        let mut next = Some(number);
        while let Some(step) = next.filter(|step| !is_unplaced[*step]) {
            is_unplaced[step] = true;
            next = steps[step].needs.and_then(|value| writers[value]);
        }
    }
    let mut reads = vec![Vec::new(); writers.len()];
    let mut successors: Writers = vec![None; writers.len()];
    let mut clusters = vec![Vec::new()];
    for (number, step) in steps
        .iter()
        .enumerate()
        .filter(|(number, _)| is_unplaced[*number])
    {
        match (step.needs, step.writes) {
            (None, _) => clusters.push(vec![number]),
            (Some(value), None) => reads[value].push(number),
            (Some(value), Some(_)) => _ = successors[value].get_or_insert(number),
        }
    }
    for cluster in &mut clusters {
        let mut next = Some(
            cluster
                .first()
                .map_or(INITIAL, |write| steps[*write].value()),
        );
        while let Some(value) = next {
            cluster.append(&mut reads[value]);
            cluster.extend(successors[value]);
            next = successors[value].map(|cas| steps[cas].value());
        }
        let mut latest = (0, 0);
        for &step in &*cluster {
            let (start, other) = latest;
            if steps[step].end < start {
                return Err(if steps[other].writes.is_none() {
                    other
                } else {
                    step
                });
            }
            latest = latest.max((steps[step].start, step));
            is_unplaced[step] = false;
        }
    }
    is_unplaced
        .iter()
        .position(|is| *is)
        .map_or(Ok(clusters), Err)
}

/// Sorts the clusters topologically, or returns a step of a cycle.
fn sort(steps: &[RegisterOperation], clusters: &[Vec<usize>]) -> Result<(), usize> {
    let mut places = vec![(0, 0); steps.len()];
    // The first end and the last start of each cluster.
    let mut ends = vec![NEVER; clusters.len()];
    let mut starts = vec![0; clusters.len()];
    ends[0] = 0;
    for (cluster, members) in clusters.iter().enumerate() {
        for (position, &step) in members.iter().enumerate() {
            places[step] = (cluster, position);
            ends[cluster] = ends[cluster].min(steps[step].end);
            starts[cluster] = starts[cluster].max(steps[step].start);
        }
    }
    let mut awaited = vec![0_usize; clusters.len()];
    let mut followers = vec![Vec::new(); clusters.len()];
    for &step in clusters.iter().flatten() {
        let Some(earlier) = steps[step]
            .after
            .filter(|earlier| steps[*earlier].end > steps[step].start)
        else {
            continue;
        };
        let [(from, first), (to, second)] = [places[earlier], places[step]];
        if from != to {
            awaited[to] += 1;
            followers[from].push(to);
        } else if first > second {
            return Err(earlier);
        }
    }
    let mut remaining: BTreeSet<_> = ends.iter().copied().zip(0..).collect();
    let mut ready: BTreeSet<_> = starts
        .iter()
        .copied()
        .zip(0..)
        .filter(|(_, cluster)| awaited[*cluster] == 0)
        .collect();
    while let Some(&(_, oldest)) = remaining.first() {
        let is_free = |cluster: &usize| {
            awaited[*cluster] == 0
                && remaining
                    .iter()
                    .find(|(_, other)| other != cluster)
                    .is_none_or(|(end, _)| starts[*cluster] < *end)
        };
        let Some(next) = ready
            .first()
            .map(|(_, cluster)| *cluster)
            .into_iter()
            .chain([oldest])
            .find(is_free)
        else {
            let last_steps = remaining
                .iter()
                .filter_map(|(_, cluster)| clusters[*cluster].last().copied());
            return Err(last_steps
                .min_by_key(|step| steps[*step].needs.is_none())
                .unwrap_or_default());
        };
        remaining.remove(&(ends[next], next));
        ready.remove(&(starts[next], next));
        for &follower in &followers[next] {
            awaited[follower] -= 1;
            ready.extend((awaited[follower] == 0).then_some((starts[follower], follower)));
        }
    }
    Ok(())
}
