//! The report section on how closely the testbed followed the plan in all trials: request lateness,
//! machine load and dropped packets.

use crate::kind_traits::TrialTables;
use crate::lab::{EventTimingRow, HealthQuantity, HealthRow};
use crate::result_table::TableRow;
use longhaul_report::number;
use longhaul_report::page::{Block, Cell, CellStyle, PageTable, Section};

use super::page_blocks::{section as titled, table};
use super::results::RunResults;

/// How a quantity is aggregated over several trials.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Aggregation {
    Sum,
    Max,
}

/// The threshold above which a value is flagged.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum AlarmThreshold {
    Never,
    AboveZero,
    /// The value is flagged if it exceeds this other quantity of the same trial.
    Above(HealthQuantity),
}

/// A report column for one quantity of the `conduct` table.
#[derive(Debug, Clone, Copy)]
struct HealthColumn {
    what: HealthQuantity,
    head: &'static str,
    aggregation: Aggregation,
    factor: f64,
    decimals: usize,
    alarm: AlarmThreshold,
}

const fn count(what: HealthQuantity, head: &'static str, alarm: AlarmThreshold) -> HealthColumn {
    HealthColumn {
        what,
        head,
        aggregation: Aggregation::Sum,
        factor: 1.0,
        decimals: 0,
        alarm,
    }
}

const fn maximum(what: HealthQuantity, head: &'static str, decimals: usize) -> HealthColumn {
    HealthColumn {
        aggregation: Aggregation::Max,
        decimals,
        ..count(what, head, AlarmThreshold::Never)
    }
}

const DEPARTURE_COLUMNS: [HealthColumn; 6] = [
    count(HealthQuantity::Requests, "requests", AlarmThreshold::Never),
    count(
        HealthQuantity::NotSent,
        "not sent",
        AlarmThreshold::AboveZero,
    ),
    maximum(HealthQuantity::LatenessP50Ms, "median lateness (ms)", 3),
    HealthColumn {
        alarm: AlarmThreshold::Above(HealthQuantity::LatenessBoundMs),
        ..maximum(HealthQuantity::LatenessP99Ms, "p99 lateness (ms)", 3)
    },
    maximum(HealthQuantity::LatenessMaxMs, "max lateness (ms)", 3),
    maximum(HealthQuantity::LatenessBoundMs, "allowed p99 (ms)", 3),
];

/// Columns for the machine's load and the emulation's counters.
const MACHINE_COLUMNS: [HealthColumn; 6] = [
    HealthColumn {
        factor: 100.0,
        ..maximum(HealthQuantity::Steal, "CPU steal time (%)", 1)
    },
    maximum(HealthQuantity::Load1, "1-minute load average", 2),
    count(
        HealthQuantity::PacketsDelayed,
        "packets delayed",
        AlarmThreshold::Never,
    ),
    count(
        HealthQuantity::PacketsDropped,
        "packets dropped by the emulation",
        AlarmThreshold::AboveZero,
    ),
    count(
        HealthQuantity::PacketsLate,
        "packets more than 1 ms late",
        AlarmThreshold::Never,
    ),
    count(
        HealthQuantity::AgentRestarts,
        "agent restarts",
        AlarmThreshold::AboveZero,
    ),
];

const LATE_TEXT: &str = "Lateness is how long after its scheduled time a request was sent. \
It is part of the request's latency. If the plan sets timeScale, times are converted back to the \
plan's own.";

const COUNTS_TEXT: &str = "Counts are totals over all trials of a strategy; other numbers come \
    from its worst trial. Packets dropped by the emulation are testbed errors and exclude the \
    losses that the plan asks for. A dash (–) means not counted.";

/// The rows of one trial's `conduct` table, which records how closely the testbed followed the
/// plan.
type HealthRows = Vec<HealthRow>;

pub(super) fn uses_table(name: &str) -> bool {
    [HealthRow::TABLE, EventTimingRow::TABLE].contains(&name)
}

/// Builds the report section on the testbed's behaviour, or returns `None` if no trial has a
/// `conduct` table.
pub(super) fn section(trials: &[TrialTables], results: &RunResults) -> Option<Section> {
    let point = results.written();
    let noted: Vec<(&TrialTables, HealthRows)> = trials
        .iter()
        .map(|trial| (trial, trial.rows()))
        .filter(|(_, rows): &(_, HealthRows)| !rows.is_empty())
        .collect();
    if noted.is_empty() {
        return None;
    }
    let strategies: Vec<_> = point
        .strategies
        .iter()
        .enumerate()
        .map(|(number, strategy)| {
            let own: Vec<&HealthRows> = noted
                .iter()
                .filter(|(trial, _)| trial.record.strategy == number)
                .map(|(_, notes)| notes)
                .collect();
            let trials = Cell::new(own.len().to_string(), CellStyle::Number);
            (vec![Cell::plain(&strategy.name), trials], own)
        })
        .collect();
    let each: Vec<_> = noted
        .iter()
        .map(|(trial, notes)| {
            let record = &trial.record;
            let strategy = point.strategies.get(record.strategy);
            let mut condition = Vec::new();
            if let Some(own) = results.description.points.get(record.point) {
                let topology = own.topologies.get(record.topology);
                condition.extend(topology.map(|topology| topology.name.clone()));
                condition.extend(results.point_labels(record.point));
            }
            let labels = vec![
                Cell::plain(strategy.map_or("", |strategy| &strategy.name)),
                Cell::plain(condition.join(", ")),
                Cell::plain((record.repetition + 1).to_string()),
            ];
            (labels, vec![notes])
        })
        .collect();
    let around = "Machine load and network emulation during the trials";
    let by_strategy = ["strategy", "trials"];
    let by_trial = ["strategy", "condition", "repetition"];
    // User programs send their own requests, which longhaul does not count.
    let has_requests = noted
        .iter()
        .any(|(_, rows)| value(rows, HealthQuantity::Requests).is_some_and(|count| count > 0.0));
    let mut blocks = Vec::new();
    let mut folded = Vec::new();
    if has_requests {
        blocks.push(Block::Text(format!("{LATE_TEXT} {COUNTS_TEXT}")));
        let caption = "Request lateness";
        blocks.push(numbers(
            caption,
            &by_strategy,
            &DEPARTURE_COLUMNS,
            &strategies,
        ));
        let caption = "Request lateness, by trial";
        folded.push(numbers(caption, &by_trial, &DEPARTURE_COLUMNS, &each));
    } else {
        blocks.push(Block::Text(COUNTS_TEXT.to_owned()));
    }
    blocks.push(numbers(around, &by_strategy, &MACHINE_COLUMNS, &strategies));
    blocks.extend(events(trials).map(Block::Table));
    let around = "Machine load and network emulation, by trial";
    folded.push(numbers(around, &by_trial, &MACHINE_COLUMNS, &each));
    blocks.push(Block::Fold("Details by trial".to_owned(), folded));
    Some(titled("Testbed health", blocks))
}

/// Builds a table whose rows have label cells followed by values aggregated over trials.
fn numbers(
    caption: &str,
    own: &[&str],
    columns: &[HealthColumn],
    rows: &[(Vec<Cell>, Vec<&HealthRows>)],
) -> Block {
    let rows = rows.iter().map(|(own, trials)| {
        let numbers = columns.iter().map(|column| cell(*column, trials));
        own.iter().cloned().chain(numbers).collect()
    });
    let heads = columns.iter().map(|column| column.head);
    let head: Vec<&str> = own.iter().copied().chain(heads).collect();
    Block::Table(table(caption, &head, rows.collect()))
}

fn value(rows: &HealthRows, what: HealthQuantity) -> Option<f64> {
    let found = rows.iter().find(|row| row.what == what)?;
    Some(found.value).filter(|value| value.is_finite())
}

/// Aggregates a column over trials, and flags it if any trial exceeds its threshold.
fn cell(column: HealthColumn, trials: &[&HealthRows]) -> Cell {
    let values: Vec<Option<f64>> = trials.iter().map(|rows| value(rows, column.what)).collect();
    let known = values.iter().flatten().copied();
    let aggregation = match column.aggregation {
        // A sum is unknown if any term is.
        Aggregation::Sum if values.contains(&None) || values.is_empty() => None,
        Aggregation::Sum => Some(known.sum::<f64>()),
        Aggregation::Max => known.reduce(f64::max),
    };
    let Some(aggregate) = aggregation else {
        return Cell::new("–", CellStyle::Number);
    };
    let is_bad = trials.iter().zip(&values).any(|(rows, own)| {
        let bound = match column.alarm {
            AlarmThreshold::Never => None,
            AlarmThreshold::AboveZero => Some(0.0),
            AlarmThreshold::Above(what) => value(rows, what),
        };
        own.zip(bound).is_some_and(|(own, bound)| own > bound)
    });
    let text = number(aggregate * column.factor, column.decimals, false);
    // Add a mark, so that colour is not the only cue.
    if is_bad {
        Cell::new(format!("✗ {text}"), CellStyle::Alarm)
    } else {
        Cell::new(text, CellStyle::Number)
    }
}

/// Builds a table of the timeline events, with each one's maximum lateness and duration over all
/// trials.
fn events(trials: &[TrialTables]) -> Option<PageTable> {
    let mut all: Vec<(EventTimingRow, usize)> = Vec::new();
    for event in trials.iter().flat_map(TrialTables::rows::<EventTimingRow>) {
        let same = all.iter_mut().find(|(known, _)| {
            known.what == event.what && known.at_s.total_cmp(&event.at_s).is_eq()
        });
        if let Some((known, times)) = same {
            *times += 1;
            known.late_ms = known.late_ms.max(event.late_ms);
            known.took_ms = known.took_ms.max(event.took_ms);
        } else {
            all.push((event, 1));
        }
    }
    let head = [
        "event",
        "scheduled at (s)",
        "count",
        "max start delay (ms)",
        "max duration (ms)",
    ];
    let rows: Vec<_> = all
        .iter()
        .map(|(event, times): &(EventTimingRow, usize)| {
            let [at, late, took] = [event.at_s, event.late_ms, event.took_ms]
                .map(|value| Cell::new(number(value, 1, false), CellStyle::Number));
            let times = Cell::new(times.to_string(), CellStyle::Number);
            vec![Cell::plain(&event.what), at, times, late, took]
        })
        .collect();
    (!rows.is_empty()).then(|| table("Timeline events, in plan time", &head, rows))
}
