//! The failed trials of a run by strategy and reason, and the faults that were injected.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use super::page_blocks::{capital, section, table};
use super::results::RunResults;
use crate::lab::fault_tables::{
    FaultRow, OperationCounts, OperationOutcome, OperationRow, RestartRow,
};
use crate::plan::TrialId;
use crate::plural::counted;
use crate::program_failure::Failure;
use crate::result_table::{ResultTable, TableRow};
use crate::run::{DirectoryError, RunDirectory};
use longhaul_core::sanitize::OneLine;
use longhaul_report::page::{Block, Cell, CellStyle, PageFigure, Section};
use longhaul_report::plot::{BarKind, LaneBar, Picture, SwimlaneChart, lanes};

const TITLE: &str = "Failures";
/// Maximum number of reasons per strategy in the terminal, and of pictures.
const MAX_LISTED: usize = 8;
const MAX_PICTURES: usize = 6;

/// Returns the path of the picture of a failed trial, if it is the first with its reason.
pub fn failure_picture(run: &Path, trial: TrialId) -> PathBuf {
    run.join(format!("figures/failure-{trial}.svg"))
}

/// The trials of each strategy, over all topologies and sweep points.
pub(super) struct FailureSummary {
    strategies: Vec<StrategyTrials>,
    noun: &'static str,
}

#[derive(Default)]
struct StrategyTrials {
    name: String,
    passed: usize,
    /// The operations of each passed trial that has a history.
    operations: Vec<OperationCounts>,
    groups: Vec<FailureGroup>,
    /// The number of faults of each kind, except for the `ineffective` ones.
    injected: BTreeMap<String, usize>,
    ineffective: usize,
    /// The number of `injected` faults without a count.
    unmeasured: usize,
    restarts: usize,
}

/// The trials that have failed for one reason.
struct FailureGroup {
    count: usize,
    first: TrialId,
    /// The failure of the first trial.
    failure: Failure,
}

/// Reads a table of a trial's folder. It is empty if the trial has none.
fn rows<R: TableRow>(folder: &Path) -> Vec<R> {
    let text = fs::read_to_string(folder.join(format!("{}.csv", R::TABLE))).unwrap_or_default();
    let rows = ResultTable::from_csv(R::TABLE, &text).and_then(|table| table.read());
    rows.unwrap_or_default()
}

impl StrategyTrials {
    fn failed(&self) -> usize {
        self.groups.iter().map(|group| group.count).sum()
    }

    fn add_faults(&mut self, folder: &Path) {
        for fault in rows::<FaultRow>(folder).chunk_by(|a, b| a.fault == b.fault) {
            if fault.iter().all(FaultRow::is_ineffective) {
                self.ineffective += 1;
            } else {
                self.unmeasured += usize::from(fault.iter().all(FaultRow::is_unmeasured));
                *self.injected.entry(fault[0].kind.clone()).or_default() += 1;
            }
        }
        for row in rows::<RestartRow>(folder) {
            self.restarts += row.restarts;
        }
    }

    fn add_failure(&mut self, id: TrialId, failure: Failure, folder: &Path) {
        self.add_faults(folder);
        match self
            .groups
            .iter_mut()
            .find(|group| group.failure.reason == failure.reason)
        {
            Some(group) => group.count += 1,
            None => self.groups.push(FailureGroup {
                count: 1,
                first: id,
                failure,
            }),
        }
    }

    fn evidence(&self, noun: &str) -> Option<String> {
        let fewest = self
            .operations
            .iter()
            .map(|counts| counts.ok_after_faults)
            .min()?;
        let mut total = OperationCounts::default();
        for counts in &self.operations {
            total.ok += counts.ok;
            total.failed += counts.failed;
            total.unknown += counts.unknown;
        }
        let when = if self.injected.is_empty() {
            ""
        } else {
            " after the last fault"
        };
        Some(format!(
            "operations of {} that passed: {total}; in each, at least {fewest} ok{when}",
            counted(self.operations.len(), noun)
        ))
    }

    fn headline(&self, noun: &str) -> String {
        let all = counted(self.failed() + self.passed, noun);
        let undecided = self
            .groups
            .iter()
            .filter(|group| group.failure.is_undecided())
            .map(|group| group.count)
            .sum::<usize>();
        let failed = self.failed() - undecided;
        let undecided = if undecided > 0 {
            format!(", {undecided} undecided")
        } else {
            String::new()
        };
        let kinds: Vec<String> = self
            .injected
            .iter()
            .map(|(kind, count)| match kind.strip_suffix("ss") {
                Some(_) if *count > 1 => format!("{count} {kind}es"),
                _ => counted(*count, kind),
            })
            .collect();
        let mut parts = Vec::new();
        if !kinds.is_empty() {
            parts.push(format!("injected: {}", kinds.join(", ")));
        }
        if self.unmeasured > 0 {
            parts.push(format!(
                "effect not measured for {}",
                counted(self.unmeasured, "fault")
            ));
        }
        if self.ineffective > 0 {
            parts.push(format!(
                "{} had no effect",
                counted(
                    self.ineffective,
                    if kinds.is_empty() {
                        "fault"
                    } else {
                        "more fault"
                    }
                )
            ));
        }
        if parts.is_empty() {
            parts.push("no faults were injected".to_owned());
        }
        if self.restarts > 0 {
            parts.push(format!("{} on failure", counted(self.restarts, "restart")));
        }
        let faults = parts.join("; ");
        format!(
            "{}: {failed} of {all} failed{undecided}; {faults}",
            OneLine(&self.name)
        )
    }
}

impl FailureSummary {
    pub(super) fn read(
        directory: &RunDirectory,
        results: &RunResults,
    ) -> Result<Self, DirectoryError> {
        let points = &results.description.points;
        let is_single = points.len() == 1 && points[0].topologies.len() == 1;
        let mut failures = Self {
            strategies: Vec::new(),
            noun: if is_single && results.is_virtual() {
                "seed"
            } else {
                "trial"
            },
        };
        // A sweep point that equals the plan as written has copies of its trials.
        let is_own = |id: &TrialId| directory.metadata().original(*id) == *id;
        for record in &results.records {
            let id = record.trial_id();
            if let Some(strategy) = failures.strategy_of(results, id).filter(|_| is_own(&id)) {
                strategy.passed += 1;
                if record
                    .tables
                    .iter()
                    .any(|name| name == OperationCounts::TABLE)
                {
                    strategy.operations.extend(rows::<OperationCounts>(
                        &directory.path().join("trials").join(&record.id),
                    ));
                }
                if record
                    .tables
                    .iter()
                    .any(|name| name == FaultRow::TABLE || name == RestartRow::TABLE)
                {
                    strategy.add_faults(&directory.path().join("trials").join(&record.id));
                }
            }
        }
        for id in results.metadata.failed.iter().copied().filter(is_own) {
            if let Some(strategy) = failures.strategy_of(results, id)
                && let Some(failure) = directory.failure(id)?
            {
                strategy.add_failure(id, failure, &directory.failure_folder(id));
            }
        }
        let planned = &points[0];
        failures
            .strategies
            .sort_by_key(|strategy| planned.strategy(&strategy.name));
        Ok(failures)
    }

    fn strategy_of(&mut self, results: &RunResults, id: TrialId) -> Option<&mut StrategyTrials> {
        let point = results.description.points.get(id.point)?;
        let name = &point.strategies.get(id.strategy)?.name;
        if self.strategies.iter().all(|known| known.name != *name) {
            self.strategies.push(StrategyTrials {
                name: name.clone(),
                ..StrategyTrials::default()
            });
        }
        self.strategies.iter_mut().find(|known| known.name == *name)
    }

    fn groups(&self) -> impl Iterator<Item = (&StrategyTrials, &FailureGroup)> {
        let strategies = self.strategies.iter();
        strategies.flat_map(|strategy| strategy.groups.iter().map(move |group| (strategy, group)))
    }

    /// Returns `true` if passing and failing is a result of the run.
    pub(super) fn matter(&self, results: &RunResults) -> bool {
        self.groups().next().is_some()
            || results.description.metrics.is_empty()
            || self.strategies.iter().any(|strategy| {
                !strategy.operations.is_empty() || strategy.ineffective + strategy.restarts > 0
            })
    }

    /// Returns a line for each strategy, followed by one for each of its reasons.
    pub(super) fn lines(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for strategy in &self.strategies {
            lines.push(strategy.headline(self.noun));
            lines.extend(strategy.evidence(self.noun).map(|line| format!("  {line}")));
            for group in strategy.groups.iter().take(MAX_LISTED) {
                let FailureGroup { count, first, .. } = group;
                let reason = OneLine(&group.failure.reason);
                lines.push(format!("  {count} × {reason} (first: {first})"));
            }
            if let Some(more @ 1..) = strategy.groups.len().checked_sub(MAX_LISTED) {
                lines.push(format!(
                    "  and {} in the report",
                    counted(more, "more reason")
                ));
            }
        }
        lines
    }

    /// Returns the number of failures of each strategy, and its first reason.
    pub(super) fn headlines(&self) -> Vec<String> {
        let lines = self.strategies.iter().map(|strategy| {
            let headline = strategy.headline(self.noun);
            match strategy.groups.first() {
                Some(group) => format!(
                    "{headline}; {} × {}",
                    group.count,
                    OneLine(&group.failure.reason)
                ),
                None => headline,
            }
        });
        lines.collect()
    }

    pub(super) fn section(&self) -> Section {
        let headlines = self
            .strategies
            .iter()
            .flat_map(|strategy| {
                [
                    Some(strategy.headline(self.noun)),
                    strategy.evidence(self.noun),
                ]
            })
            .flatten();
        let mut blocks = vec![Block::List(headlines.collect())];
        let rows: Vec<Vec<Cell>> = self
            .groups()
            .map(|(strategy, group)| {
                vec![
                    Cell::new(&strategy.name, CellStyle::Short),
                    Cell::plain(&group.failure.reason)
                        .with_note(group.failure.message.trim().replace("\n  ", "; ")),
                    Cell::new(group.count.to_string(), CellStyle::Alarm),
                    Cell::new(group.first.to_string(), CellStyle::Short),
                ]
            })
            .collect();
        if !rows.is_empty() {
            let caption = "Failure reasons, each with its first trial's error message (the trial's files are in failed/, and a shrunk plan with its own report in shrunk/)";
            let head = ["strategy", "reason", "trials", "first trial"];
            blocks.push(Block::Table(table(caption, &head, rows)));
        }
        section(TITLE, blocks)
    }

    /// Draws the first trial of each reason. `nodes` returns the nodes of a trial.
    pub(super) fn pictures(
        &self,
        directory: &RunDirectory,
        nodes: impl Fn(TrialId) -> Vec<String>,
    ) -> Vec<PageFigure> {
        let pictures = self.groups().filter_map(|(strategy, group)| {
            let id = group.first;
            let names = nodes(id);
            let folder = directory.failure_folder(id);
            let bars = bars(rows(&folder), rows(&folder), &names);
            let mut message = group.failure.message.lines();
            let picture = SwimlaneChart {
                title: capital(message.next()?),
                subtitle: [strategy.name.clone(), format!("trial {id}")]
                    .into_iter()
                    .chain(message.next().map(str::to_owned))
                    .collect(),
                names,
                bars,
            };
            (!picture.bars.is_empty()).then(|| PageFigure {
                name: format!("failure-{id}"),
                caption: format!("The faults and operations on each node in trial {id}."),
                picture: Picture::Lanes(picture),
            })
        });
        pictures.take(MAX_PICTURES).collect()
    }
}

/// Draws the operations of a history that belongs to no trial, under the lines of `message`.
pub fn history_picture(message: &str, operations: Vec<OperationRow>) -> String {
    let names = Vec::from_iter(
        operations
            .iter()
            .map(|row| row.node.clone())
            .collect::<BTreeSet<_>>(),
    );
    let mut lines = message.lines();
    lanes(&SwimlaneChart {
        title: capital(lines.next().unwrap_or_default()),
        subtitle: lines.map(str::to_owned).collect(),
        bars: bars(Vec::new(), operations, &names),
        names,
    })
}

fn bars(faults: Vec<FaultRow>, operations: Vec<OperationRow>, names: &[String]) -> Vec<LaneBar> {
    let faults = faults
        .into_iter()
        .map(|row| (row.node, row.from_s..row.until_s, BarKind::Fault, row.what));
    let operations = operations.into_iter().map(|row| {
        let kind = match row.mark {
            OperationOutcome::Ok => BarKind::Succeeded,
            OperationOutcome::Failed => BarKind::Failed,
            OperationOutcome::Unknown => BarKind::Unknown,
            OperationOutcome::Contradicted => BarKind::Contradicted,
            OperationOutcome::Offending => BarKind::Offending,
        };
        (row.node, row.from_s..row.until_s, kind, row.what)
    });
    faults
        .chain(operations)
        .filter_map(|(node, seconds, kind, label)| {
            Some(LaneBar {
                lane: names.iter().position(|name| *name == node)?,
                seconds,
                kind,
                label,
            })
        })
        .collect()
}
