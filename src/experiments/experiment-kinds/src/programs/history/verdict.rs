//! The histories of all clients, their verdict and its evidence. Performs no I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;

use super::final_reads::FinalReads;
use super::{
    ClientOperation, ConsistencyCheck, ConsistencyViolation, HistoryError, MAX_OPERATIONS,
    OperationAction, Outcome, order, parse,
};
use longhaul_core::sanitize::excerpt;
use longhaul_experiment::lab::fault_tables::{OperationCounts, OperationOutcome, OperationRow};
use longhaul_experiment::program_failure::Failure;

/// Maximum distance of an operation from the start of the load, in seconds.
const MAX_DISTANCE_S: f64 = 1e7;

/// The number of unanswered operations at the end of a history from which it may show an outage.
const MIN_OUTAGE: usize = 10;

#[derive(Debug, thiserror::Error)]
pub enum InvalidHistory {
    #[error(transparent)]
    Line(#[from] HistoryError),
    #[error(
        "the time {0} is too far from the start of the load ({1:.0}); use Unix times in seconds"
    )]
    Time(f64, f64),
    #[error("all histories together may have at most {MAX_OPERATIONS} operations")]
    TooMany,
}

/// The times by which a trial's recovery is judged, in seconds since the start of the load.
#[derive(Debug, Clone, Copy, Default)]
pub(in crate::programs) struct FaultPeriod {
    /// The last start or end of a fault.
    pub(in crate::programs) last_change: Option<f64>,
    /// True if a fault never ended.
    pub(in crate::programs) is_lasting: bool,
    /// The start of the built-in workload's last reads, all of which must succeed in the end.
    pub(in crate::programs) final_reads: Option<f64>,
}

#[derive(Debug, Default)]
pub struct History {
    operations: Vec<ClientOperation>,
    /// The Unix time at which the load started; `None` outside a trial.
    start: Option<f64>,
    /// The lane in which the operations on each server are drawn.
    lanes: BTreeMap<String, String>,
    files: usize,
    /// Outside a trial, the files whose names stand in for missing nodes.
    file_names: BTreeSet<String>,
    pub(in crate::programs) faults: FaultPeriod,
}

/// All findings of some checks, the gravest first.
#[derive(Debug, Default)]
pub struct HistoryVerdict(Vec<(ConsistencyCheck, ConsistencyViolation)>);

impl HistoryVerdict {
    pub fn is_undecided(&self) -> bool {
        self.0
            .first()
            .is_some_and(|(_, first)| first.is_undecided())
    }

    /// Names the check that has failed, if no operation contradicts consistency.
    pub fn failed_precondition(&self) -> Option<&'static str> {
        match self.0.first()?.1.rank() {
            1 => Some("recovery"),
            2 => Some("completeness"),
            _ => None,
        }
    }

    /// Returns `true` if nodes lack writes, which they may still receive, and nothing else is
    /// wrong.
    pub(in crate::programs) fn may_converge(&self) -> bool {
        !self.0.is_empty()
            && self.0.iter().all(|(_, finding)| {
                matches!(
                    finding,
                    ConsistencyViolation::Lost { .. } | ConsistencyViolation::Vanished { .. }
                )
            })
    }

    /// Returns the findings that are as grave as the first.
    fn decisive(&self) -> impl Iterator<Item = &ConsistencyViolation> {
        self.0
            .iter()
            .map(|(_, finding)| finding)
            .take_while(|finding| finding.rank() == self.0[0].1.rank())
    }
}

impl History {
    pub(in crate::programs) fn starting_at(start: f64) -> Self {
        Self {
            start: Some(start),
            ..Self::default()
        }
    }

    /// Adds a file that was written on the node `origin`. `lane` returns the node of a server's
    /// name.
    pub fn add(
        &mut self,
        text: &str,
        origin: &str,
        lane: impl Fn(&str) -> Option<String>,
    ) -> Result<(), InvalidHistory> {
        let mut operations = parse(text)?;
        if self.operations.len() + operations.len() > MAX_OPERATIONS {
            return Err(InvalidHistory::TooMany);
        }
        let mut times = operations.iter().flat_map(|one| [one.start, one.end]);
        if let Some(start) = self.start
            && let Some(time) = times.find(|time| (time - start).abs() > MAX_DISTANCE_S)
        {
            return Err(InvalidHistory::Time(time, start));
        }
        self.files += 1;
        if self.start.is_none() {
            self.file_names.insert(origin.to_owned());
        }
        for operation in &mut operations {
            let node = operation.node.get_or_insert_with(|| origin.to_owned());
            match lane(node) {
                Some(known) => *node = known,
                None => {
                    self.lanes
                        .entry(node.clone())
                        .or_insert_with(|| origin.to_owned());
                }
            }
            // The clients of different files are different, even if they have the same number.
            if let Some(client) = &mut operation.client {
                let _ = write!(client, "/{}", self.files);
            }
        }
        if self.operations.is_empty() {
            self.operations = operations;
        } else {
            self.operations.append(&mut operations);
        }
        Ok(())
    }

    /// Returns `noLostWrites` if there are sets, and `linearizable` unless there are only sets.
    pub fn default_checks(&self) -> Vec<ConsistencyCheck> {
        let mut checks = Vec::from_iter(self.has_sets().then_some(ConsistencyCheck::NoLostWrites));
        if checks.is_empty()
            || self.operations.iter().any(|one| {
                matches!(
                    one.action,
                    OperationAction::Write(_) | OperationAction::Cas { .. }
                )
            })
        {
            checks.push(ConsistencyCheck::Linearizable);
        }
        checks
    }

    fn has_sets(&self) -> bool {
        self.operations
            .iter()
            .any(|one| matches!(one.action, OperationAction::Add(_)))
    }

    pub fn judge(&self, checks: &[ConsistencyCheck]) -> HistoryVerdict {
        let mut findings = Vec::new();
        for check in checks {
            findings.extend(
                check
                    .findings(&self.operations)
                    .into_iter()
                    .map(|finding| (*check, finding)),
            );
        }
        if findings.is_empty()
            && checks.contains(&ConsistencyCheck::NoLostWrites)
            && !self.faults.is_lasting
            && let Some(read) = FinalReads::new(&self.operations).failed
        {
            findings.push((
                ConsistencyCheck::NoLostWrites,
                ConsistencyViolation::FailedLastRead { read },
            ));
        }
        // Clients that never got an answer show a wrong set-up rather than an outage.
        if self
            .operations
            .iter()
            .any(ClientOperation::is_acknowledged_write)
        {
            let outage = self.check_recovery();
            let is_of_sets = outage
                .as_ref()
                .and_then(ConsistencyViolation::offending)
                .is_some_and(|index| self.operations[index].is_add());
            let check = checks
                .iter()
                .find(|check| is_of_sets && **check == ConsistencyCheck::NoLostWrites);
            findings.extend(check.or(checks.first()).copied().zip(outage));
        }
        findings.sort_by_key(|(_, finding)| finding.rank());
        HistoryVerdict(findings)
    }

    /// Returns the operations that started at or after a time of the trial, or all.
    fn since(
        &self,
        seconds: Option<f64>,
    ) -> impl Iterator<Item = (usize, &ClientOperation)> + Clone {
        let time = seconds
            .zip(self.start)
            .map(|(seconds, start)| start + seconds);
        self.operations
            .iter()
            .enumerate()
            .filter(move |(_, one)| time.is_none_or(|time| one.start >= time))
    }

    fn check_recovery(&self) -> Option<ConsistencyViolation> {
        let after = self.since(self.faults.last_change);
        let mut outage = last_if_none_succeeded(after.clone()).or_else(|| self.final_outage());
        if self.faults.final_reads.is_some() {
            let mut reads = BTreeMap::<_, Vec<_>>::new();
            for (index, read) in self.since(self.faults.final_reads) {
                reads
                    .entry((&read.node, &read.key))
                    .or_default()
                    .push((index, read));
            }
            outage = outage
                .or_else(|| {
                    reads
                        .into_values()
                        .find_map(|attempts| last_if_none_succeeded(attempts.into_iter()))
                })
                .or_else(|| self.write_outage());
        }
        match outage {
            Some(operation) if !self.faults.is_lasting => {
                Some(ConsistencyViolation::NotRecovered { operation })
            }
            None if after.count() > 0 => None,
            _ => Some(ConsistencyViolation::NoRecoveryShown),
        }
    }

    /// Returns the last write to registers, or to sets, if none succeeded after the last fault.
    fn write_outage(&self) -> Option<usize> {
        [false, true].into_iter().find_map(|is_add| {
            let after = self.since(self.faults.last_change);
            last_if_none_succeeded(
                after.filter(|(_, one)| one.written().is_some() && one.is_add() == is_add),
            )
        })
    }

    /// Returns the last operation if none was answered in the second half of the history.
    fn final_outage(&self) -> Option<usize> {
        let starts = self.operations.iter().map(|one| one.start);
        let middle = f64::midpoint(starts.clone().reduce(f64::min)?, starts.reduce(f64::max)?);
        let half = self.since(None).filter(|(_, one)| one.start >= middle);
        let is_refused_cas = |one: &ClientOperation| {
            one.outcome == Outcome::Failed && matches!(one.action, OperationAction::Cas { .. })
        };
        let count = half.clone().filter(|(_, one)| !is_refused_cas(one)).count();
        last_if_none_succeeded(half).filter(|_| count >= MIN_OUTAGE)
    }

    pub fn counts(&self) -> OperationCounts {
        let [ok, failed, unknown] =
            [Outcome::Ok, Outcome::Failed, Outcome::Unknown].map(|outcome| {
                self.operations
                    .iter()
                    .filter(|one| one.outcome == outcome)
                    .count()
            });
        let ok_after_faults = self
            .since(self.faults.last_change)
            .filter(|(_, one)| one.outcome == Outcome::Ok)
            .count();
        OperationCounts {
            ok,
            failed,
            unknown,
            ok_after_faults,
        }
    }

    /// Describes what a pass of `checks` does not cover.
    pub fn caveats(&self, checks: &[ConsistencyCheck]) -> Vec<String> {
        let final_reads = if checks.contains(&ConsistencyCheck::NoLostWrites) {
            FinalReads::new(&self.operations)
        } else {
            FinalReads::default()
        };
        let mut is_written = BTreeMap::<_, bool>::new();
        for write in self.operations.iter().filter(|one| one.written().is_some()) {
            *is_written.entry(&write.key).or_default() |= write.outcome == Outcome::Ok;
        }
        let caveats = [
            (
                final_reads.have_diverged,
                "The last reads of a set differ between nodes; read again once they have settled.",
            ),
            (
                self.has_sets() && !checks.contains(&ConsistencyCheck::NoLostWrites),
                "Sets were not checked; add the check noLostWrites.",
            ),
            (
                !order::concurrent_clients(self.operations.iter()).is_empty(),
                "The operations of one `client` overlap, so its order was ignored; give each thread its own name.",
            ),
            (
                order::has_reversed_times(&self.operations),
                "The times of one `client` run backwards, and were trusted over the order of its lines; check its clock.",
            ),
            (
                self.faults.last_change.is_some() && self.write_outage().is_some(),
                "No write succeeded after the last fault, to registers or to sets.",
            ),
        ];
        caveats
            .into_iter()
            .filter(|(applies, _)| *applies)
            .map(|(_, text)| text.to_owned())
            .chain(is_written.iter().find(|(_, is)| !**is).map(|(key, _)| {
                format!("The key {key} had no acknowledged write, so it proves nothing.")
            }))
            .chain(final_reads.unread.first().map(|node| {
                if self.file_names.contains(*node) {
                    return format!(
                        "Writes may be missing, as {} lacks a final read.",
                        excerpt(node)
                    );
                }
                format!(
                    "Writes may be missing on {}, which was not read at the end.",
                    excerpt(node)
                )
            }))
            .collect()
    }

    /// Returns the message of a verdict, or `None` for a pass.
    pub fn describe(&self, verdict: &HistoryVerdict) -> Option<String> {
        Some(self.failure(verdict)?.message)
    }

    /// Returns the failure of a verdict, or `None` for a pass.
    pub fn failure(&self, verdict: &HistoryVerdict) -> Option<Failure> {
        let (check, first) = verdict.0.first()?;
        let outcome = if first.is_undecided() {
            "is undecided"
        } else {
            "failed"
        };
        // Stored runs compare the reasons of their trials, which therefore keep the check's name.
        let name = match verdict.failed_precondition() {
            Some(precondition) if self.start.is_none() => precondition.to_owned(),
            _ => check.to_string(),
        };
        let reason = format!("check {name} {outcome}: {first}");
        let mut text = reason.clone();
        if self.start.is_some() && matches!(first, ConsistencyViolation::Empty) {
            text.push_str("; clients must write history.jsonl into {results}");
        }
        // Writing to a string cannot fail.
        if let Some(offending) = first.offending() {
            let _ = write!(text, "\n  {}", self.describe_operation(offending));
        }
        if matches!(first, ConsistencyViolation::NotRecovered { .. }) {
            text.push_str(" did not succeed, nor did the attempts before it");
        }
        if let [one, more @ ..] = first.contradicted() {
            let _ = write!(text, " contradicts {}", self.describe_operation(*one));
            if !more.is_empty() {
                let _ = write!(text, " and {} more", more.len());
            }
        }
        let marked: BTreeSet<_> = verdict
            .decisive()
            .filter_map(ConsistencyViolation::offending)
            .collect();
        let _ = write!(text, "\n  operations: {}", self.counts());
        if first.rank() == 0 {
            let _ = write!(text, "; {} marked as offending", marked.len());
        }
        Some(Failure::new(first.failure_kind(), reason, text))
    }

    /// Returns the time from which rows count.
    fn origin(&self) -> f64 {
        self.start
            .or_else(|| self.operations.iter().map(|one| one.start).reduce(f64::min))
            .unwrap_or_default()
    }

    fn describe_operation(&self, index: usize) -> String {
        // Outside a trial, the times of the file lead to its line.
        let row = self.row(&self.operations[index], self.start.unwrap_or_default());
        let OperationRow { what, node, .. } = &row;
        let [from, until] = [row.from_s, row.until_s].map(|time| format!("{time:.3}"));
        let preposition = if self.file_names.contains(node) {
            "in"
        } else {
            "on"
        };
        if from == until {
            format!("{what} {preposition} {node} at {from} s")
        } else {
            format!("{what} {preposition} {node} from {from} to {until} s")
        }
    }

    fn row(&self, operation: &ClientOperation, origin: f64) -> OperationRow {
        let node = operation
            .node
            .as_ref()
            .map(|node| self.lanes.get(node).unwrap_or(node));
        OperationRow {
            node: node.cloned().unwrap_or_default(),
            what: operation.to_string(),
            from_s: operation.start - origin,
            until_s: operation.end - origin,
            mark: match operation.outcome {
                Outcome::Ok => OperationOutcome::Ok,
                Outcome::Failed => OperationOutcome::Failed,
                Outcome::Unknown => OperationOutcome::Unknown,
            },
        }
    }

    /// Returns the operations in the order of time, with the marks of a verdict.
    pub fn rows(&self, verdict: &HistoryVerdict) -> Vec<OperationRow> {
        let origin = self.origin();
        let mut rows: Vec<_> = self
            .operations
            .iter()
            .map(|one| self.row(one, origin))
            .collect();
        for index in verdict
            .decisive()
            .flat_map(ConsistencyViolation::contradicted)
        {
            rows[*index].mark = OperationOutcome::Contradicted;
        }
        for index in verdict
            .decisive()
            .filter_map(ConsistencyViolation::offending)
        {
            rows[index].mark = OperationOutcome::Offending;
        }
        rows.sort_by(|a, b| a.from_s.total_cmp(&b.from_s));
        rows
    }
}

fn last_if_none_succeeded<'a>(
    operations: impl Iterator<Item = (usize, &'a ClientOperation)> + Clone,
) -> Option<usize> {
    let has_success = operations
        .clone()
        .any(|(_, one)| one.outcome == Outcome::Ok);
    operations
        .max_by(|a, b| a.1.start.total_cmp(&b.1.start))
        .filter(|_| !has_success)
        .map(|(index, _)| index)
}

#[cfg(test)]
mod tests {
    use super::super::tests::history;
    use super::*;

    /// Returns the message and the caveats of a history whose last fault ends at 4 s.
    fn judge(text: &str, final_reads: Option<f64>) -> String {
        let history = History {
            operations: history(text),
            faults: FaultPeriod {
                last_change: Some(4.0),
                is_lasting: false,
                final_reads,
            },
            ..History::starting_at(0.0)
        };
        let checks = history.default_checks();
        history
            .describe(&history.judge(&checks))
            .unwrap_or_else(|| history.caveats(&checks).concat())
    }

    #[test]
    fn registers_do_not_hide_an_outage_of_sets() {
        let text = "add 1 0 1 ok 0; add 2 5 6 fail 0; write 1 5 6 ok 1; read [1] 8 9 ok 0; read 1 8 9 ok 1";
        assert!(judge(text, Some(7.0)).contains("did not recover\n  add 2"));
    }

    #[test]
    fn unknown_final_states_are_named() {
        let start = "add 1 5 6 ok 0 1 1; add 2 5 6 info 0 3 1; read [1] 7 8 ok 0 2 2;";
        assert_eq!(judge(&format!("{start} read [1] 7 8 ok 0 1 1"), None), "");
        for (rest, expected) in [
            ("", "missing on 1"),
            (
                "read [1] 7 8 ok 0 1 1; read null 7 8 fail 0 4 4",
                "is undecided",
            ),
            ("read null 7 8 fail 0 1 1", "is undecided"),
            ("read [1,2] 7 8 ok 0 1 1", "differ between nodes"),
        ] {
            let found = judge(&format!("{start}{rest}"), None);
            assert!(found.contains(expected), "{rest}: {found}");
        }
    }
}
