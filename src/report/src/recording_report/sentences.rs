//! Describes a recording and its incidents in words.

use longhaul_core::units::Delay;

use crate::heat_map::node_name;
use crate::number_format::{counted, delay_text, loss_text};
use crate::recording::{History, Incident, IncidentKind, PathHistory, Period, Subject};
use crate::time_format::{TimeFormat, duration_text};

/// Number of samples that a path needs before the absence of incidents means anything.
const MIN_SAMPLES: u64 = 12;

pub(super) fn period(history: &History) -> String {
    let period = TimeFormat::new(history).period(Period {
        start: history.start,
        end: history.end,
    });
    if history.has_dates {
        format!("{period}; times are UTC")
    } else {
        format!("{period}; times count from the start of the trace")
    }
}

pub(super) fn size(history: &History) -> String {
    let nodes = counted(history.names.len(), "node");
    let paths = counted(history.paths.len(), "path");
    if let Some(range) = history.interval_range.filter(|_| history.is_measured) {
        let [shortest, longest] = range.map(duration_text);
        return format!("{nodes}, {paths}, measured at intervals from {shortest} to {longest}");
    }
    match history.interval.filter(|_| history.is_measured) {
        Some(interval) => format!(
            "{nodes}, {paths}, measured every {}",
            duration_text(interval)
        ),
        None => format!("{nodes}, {paths}"),
    }
}

/// Explains why there are no incidents.
pub(super) fn no_incidents(history: &History) -> String {
    if !history.is_measured {
        return "This trace lists changes rather than periodic measurements, so it has no incidents.".to_owned();
    }
    let most = history
        .paths
        .iter()
        .map(measured_samples)
        .max()
        .unwrap_or(0);
    if most < MIN_SAMPLES {
        return format!(
            "Too few samples to tell whether anything changed: {most} per path, and {MIN_SAMPLES} are needed."
        );
    }
    "Nothing changed within this period: no significant loss or change of delay. Other times were not compared.".to_owned()
}

fn measured_samples(path: &PathHistory) -> u64 {
    path.buckets
        .iter()
        .map(|bucket| u64::from(bucket.measured))
        .sum()
}

pub(super) fn path_name(history: &History, path: &PathHistory) -> String {
    let [from, to] = [path.from, path.to].map(|node| node_name(&history.names, node));
    format!("{from} → {to}")
}

/// Returns `true` if one node is on all paths, as after `--path NODE`.
fn has_common_node(history: &History) -> bool {
    (0..history.names.len()).any(|node| {
        history
            .paths
            .iter()
            .all(|path| path.from == node || path.to == node)
    })
}

fn place(history: &History, incident: &Incident) -> String {
    let names = &history.names;
    match incident.subject {
        Subject::Network if incident.paths.len() >= history.paths.len() => {
            if has_common_node(history) {
                "All paths in this report".to_owned()
            } else {
                "All paths".to_owned()
            }
        }
        Subject::Network => format!("{} of {} paths", incident.paths.len(), history.paths.len()),
        Subject::Node(node) => format!("Node {}", node_name(names, node)),
        Subject::Outgoing(node) => format!("Paths from node {}", node_name(names, node)),
        Subject::Incoming(node) => format!("Paths to node {}", node_name(names, node)),
        Subject::Pair(a, b) => format!("{} ↔ {}", node_name(names, a), node_name(names, b)),
        Subject::Path { from, to } => {
            format!("{} → {}", node_name(names, from), node_name(names, to))
        }
    }
}

pub(super) fn difference(before: Delay, after: Delay) -> String {
    delay_text(Delay::from_nanos(
        before.as_nanos().abs_diff(after.as_nanos()),
    ))
}

/// Returns `true` if the incident starts during an earlier or longer rise in the same place.
fn starts_during_rise(history: &History, incident: &Incident) -> bool {
    let own = incident.period;
    history.incidents.iter().any(|other| {
        other.subject == incident.subject
            && (other.period.start..other.period.end).contains(&own.start)
            && (other.period.start < own.start || other.period.end > own.end)
            && match other.kind {
                IncidentKind::TemporaryChange { usual, during } => during > usual,
                IncidentKind::LastingChange { before, after } => {
                    after > before && is_final_level(history, other)
                }
                _ => false,
            }
    })
}

fn delay_change(history: &History, incident: &Incident, before: Delay, after: Delay) -> String {
    let is_further = after > before && starts_during_rise(history, incident);
    let verb = if is_further {
        "rose further"
    } else if after > before {
        "rose"
    } else {
        "fell"
    };
    if let Some([low, high]) = incident.shift_range {
        format!(
            "delay {verb} by between {} and {}",
            delay_text(low),
            delay_text(high)
        )
    } else if matches!(incident.subject, Subject::Pair(..) | Subject::Path { .. }) {
        format!(
            "delay {verb} from {} to {}",
            delay_text(before),
            delay_text(after)
        )
    } else if is_further {
        format!("delay rose by a further {}", difference(before, after))
    } else {
        // The paths of a node have different delays, and share only the change.
        format!("delay {verb} by {}", difference(before, after))
    }
}

/// Returns `true` if no other lasting change follows on the most affected path.
fn is_final_level(history: &History, incident: &Incident) -> bool {
    let changes_again = history.incidents.iter().any(|other| {
        matches!(
            other.kind,
            IncidentKind::LastingChange { .. } | IncidentKind::Drift { .. }
        ) && other.period.start > incident.period.start
            && incident
                .paths
                .first()
                .is_some_and(|path| other.paths.contains(path))
    });
    incident.is_ongoing && incident.count == 1 && !changes_again
}

/// Describes an incident as "place: change, time".
pub(super) fn incident(history: &History, incident: &Incident) -> String {
    let times = TimeFormat::new(history);
    let start = times.time(incident.period.start);
    let period = if incident.is_ongoing {
        format!("from {start} to the end")
    } else {
        times.period(incident.period)
    };
    let event = match incident.kind {
        IncidentKind::LastingChange { before, after } => {
            let change = delay_change(history, incident, before, after);
            if is_final_level(history, incident) {
                format!("{change} at {start} and stayed there")
            } else {
                format!("{change} at {start}")
            }
        }
        IncidentKind::TemporaryChange { usual, during } => {
            format!(
                "{}, {period}",
                delay_change(history, incident, usual, during)
            )
        }
        IncidentKind::Drift { before, after } => {
            format!(
                "{} gradually, {period}",
                delay_change(history, incident, before, after)
            )
        }
        IncidentKind::Loss { loss } => format!("{} loss, {period}", loss_text(loss)),
        IncidentKind::Outage => format!("outage (all probes lost), {period}"),
        IncidentKind::Gap => format!("gap (not measured), {period}"),
        IncidentKind::Joined => format!("first measured at {}", times.time(incident.period.end)),
        IncidentKind::Left => format!("not measured since {start}"),
    };
    let place = place(history, incident);
    match incident.count {
        0 | 1 => format!("{place}: {event}"),
        count => format!(
            "{place}: {event}; the worst of {count} between {} and {}",
            times.time(incident.overall.start),
            times.time(incident.overall.end)
        ),
    }
}
