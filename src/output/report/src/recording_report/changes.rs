//! The lines of `report --check --changes`.

use longhaul_core::message::Message;

use super::sentences::{self, MAX_NAMED};
use crate::number_format::{counted, delay_text};
use crate::recording::{
    AlarmState, Analysis, Change, EndedAlarm, History, IncidentKind, Recency, Symptom,
};
use crate::time_format::TimeFormat;

/// Maximum number of changes that one check lists.
const MAX_LINES: usize = 20;

/// Returns the lines on what began or ended since the `state` was saved, and updates it. There are
/// no lines if nothing did.
pub fn changes(analysis: &Analysis, state: &mut AlarmState, file: &str) -> Vec<Message> {
    let history = &analysis.history;
    let changes = state.update(analysis);
    if changes.is_empty() {
        return Vec::new();
    }

    let mut lines: Vec<String> = changes
        .iter()
        .filter_map(|change| line(history, change))
        .collect();
    let left_out = lines.len().saturating_sub(MAX_LINES);
    lines.truncate(MAX_LINES);

    let mut messages: Vec<Message> = lines.into_iter().map(Message::result).collect();
    if left_out > 0 {
        let more = counted(left_out, "more change");
        messages.push(Message::pointer(format!(
            "and {more}; `longhaul report` lists all incidents"
        )));
    }
    messages.push(Message::verdict(format!(
        "{} ({file})",
        verdict(history, state)
    )));
    messages
}

/// Describes a change, unless the verdict does.
fn line(history: &History, change: &Change) -> Option<String> {
    let times = TimeFormat::new(history).with_zone();
    Some(match change {
        Change::Began(incident) if incident.kind == IncidentKind::Left => format!(
            "no longer recorded: {}, since {}",
            sentences::place(history, incident),
            times.time(incident.period.start)
        ),
        Change::Began(incident) => {
            format!(
                "began: {}",
                sentences::incident_in(history, incident, times)
            )
        }
        Change::Passed(incident) => format!(
            "began and ended: {}",
            sentences::incident_in(history, incident, times)
        ),
        Change::Flapping(incident) => format!(
            "began: {}; probes are still being lost",
            sentences::incident_in(history, incident, times)
        ),
        Change::Ended(alarm) => format!("ended: {}", ended(alarm, times)),
        Change::Vanished(paths) => format!("no longer recorded: {}", place(paths)),
        Change::Resumed(period) => {
            format!("ended: nothing was recorded, {}", times.period(*period))
        }
        Change::ClockCorrected => "ended: no sample is dated in the future any more".to_owned(),
        Change::Stopped | Change::ClockAhead => return None,
    })
}

fn ended(alarm: &EndedAlarm, times: TimeFormat) -> String {
    let event = match alarm.symptom {
        Symptom::Delay { .. } => "longer delay",
        Symptom::Loss { .. } => "loss",
        Symptom::Outage => "outage",
        Symptom::Gap => "gap (not measured)",
    };
    let text = format!(
        "{}: {event}, {}",
        place(&alarm.paths),
        times.period(alarm.period)
    );

    match alarm.delay_after {
        Some(delay) if alarm.paths.len() == 1 => format!("{text}; now {}", delay_text(delay)),
        _ => text,
    }
}

/// Names a few paths, or the node that many have in common.
fn place(paths: &[[String; 2]]) -> String {
    let Some(first) = paths.first() else {
        return String::new();
    };
    let has_one_sender = paths.iter().all(|[from, _]| *from == first[0]);
    let mut ends = first.iter();
    let common = ends.find(|node| paths.iter().all(|path| path.contains(node)));

    match (paths, common) {
        _ if has_one_sender && paths.len() <= MAX_NAMED => {
            let targets: Vec<&str> = paths.iter().map(|[_, to]| to.as_str()).collect();
            format!("{} → {}", first[0], targets.join(", "))
        }
        ([[a, b], [from, to]], _) if a == to && b == from => format!("{a} ↔ {b}"),
        (_, Some(node)) => format!("{} paths of node {node}", paths.len()),
        (_, None) => format!("{} paths", paths.len()),
    }
}

fn verdict(history: &History, state: &AlarmState) -> String {
    let unrecovered = state.unrecovered_paths();
    let times = TimeFormat::new(history).with_zone();
    let count = history.wrong_incidents().count();
    let wrong = counted(count, "incident");

    match (history.recency, count) {
        (Recency::Stopped { last_sample }, _) => format!(
            "STOPPED: nothing has been recorded since {}",
            times.time(last_sample)
        ),
        (Recency::Live, 1..) => format!("WRONG NOW: {wrong}"),
        (Recency::Past, 1..) => format!("wrong at the end of this period: {wrong}"),
        (Recency::Live | Recency::Past, 0) if !unrecovered.is_empty() => {
            format!("no alarm, but not yet recovered: {}", place(&unrecovered))
        }
        _ => sentences::verdict(history).unwrap_or_default(),
    }
}
