//! Describes a recording and its incidents in words.

use longhaul_core::units::Delay;

use super::highlights::{DailyPattern, Highlight};
use crate::heat_map::node_name;
use crate::number_format::{counted, delay_text, loss_text};
use crate::recording::{
    History, Incident, IncidentKind, IncidentState, PathHistory, Period, Recency, Subject,
};
use crate::time_format::{TimeFormat, duration_text, time_of_day};

/// Number of samples that a path needs before the absence of incidents means anything.
const MIN_SAMPLES: u64 = 12;
/// Maximum number of targets or places that one line names.
pub(super) const MAX_NAMED: usize = 4;

pub(super) fn period(history: &History) -> String {
    let period = TimeFormat::new(history).period(Period {
        start: history.start,
        end: history.end,
    });
    if history.has_dates {
        format!("{period}, UTC")
    } else {
        format!("{period} from the start of the trace")
    }
}

/// Describes the size and the period of a recording.
pub(super) fn overview(history: &History) -> String {
    let nodes = counted(history.names.len(), "node");
    let paths = counted(history.paths.len(), "path");
    let pace = match (history.interval_range, history.interval) {
        _ if !history.is_measured => String::new(),
        (Some(range), _) => {
            let [shortest, longest] = range.map(duration_text);
            format!(", at intervals from {shortest} to {longest}")
        }
        (None, Some(interval)) => format!(", every {}", duration_text(interval)),
        (None, None) => String::new(),
    };
    format!("{nodes}, {paths}{pace}, {}", period(history))
}

/// Explains why there are no incidents, if there are none.
pub(super) fn no_incidents(history: &History) -> Option<String> {
    if !history.incidents.is_empty() {
        return None;
    }

    Some(match history.most_samples {
        _ if !history.is_measured => {
            "This trace lists changes rather than periodic measurements, so it has no incidents."
                .to_owned()
        }
        most @ ..MIN_SAMPLES => format!(
            "Too few samples to tell whether a delay changed: {most} per path, and {MIN_SAMPLES} are needed."
        ),
        _ => {
            "Nothing changed within this period: no significant loss or change of the median delay."
                .to_owned()
        }
    })
}

/// States what is wrong at the end of a measured recording.
pub(super) fn verdict(history: &History) -> Option<String> {
    let count = history.wrong_incidents().count();
    let wrong = counted(count, "incident");
    let open = open_incidents(history);
    let verdict = match (history.recency, count) {
        (Recency::Live, 0) if let Some(open) = &open => format!("no alarm, but not over: {open}"),
        (Recency::Past, 0) if let Some(open) = &open => {
            format!("no alarm at the end of this period, but not over: {open}")
        }
        (Recency::Live, 0) if history.most_samples < MIN_SAMPLES => {
            "OK so far: no outage or loss now; too few samples to judge the delays".to_owned()
        }
        (Recency::Live, 0) => "OK: nothing is wrong now".to_owned(),
        (Recency::Live, _) => format!("WRONG NOW: {wrong}, marked with !"),
        (Recency::Past, 0) => "nothing was wrong at the end of this period".to_owned(),
        (Recency::Past, _) => format!("wrong at the end of this period: {wrong}, marked with !"),
        (Recency::Ahead { last_sample }, _) => format!(
            "WRONG CLOCK: a sample is dated {} UTC; remove the lines from the future",
            TimeFormat::new(history).time(last_sample)
        ),
        (Recency::Stopped { last_sample }, _) => {
            let time = TimeFormat::new(history).time(last_sample);
            let then = if count > 0 {
                "; ! marks what was wrong then"
            } else {
                ""
            };
            format!("STOPPED: nothing has been recorded since {time} UTC{then}")
        }
    };
    history.is_measured.then_some(verdict)
}

/// Names the incidents that go on without being wrong, if there are any.
fn open_incidents(history: &History) -> Option<String> {
    let incidents = history.incidents.iter();
    let mut open = incidents.filter(|incident| incident.state == IncidentState::Tolerated);
    let first = open.next()?;
    let text = format!("{}: {}", place(history, first), event(first, true));
    Some(match open.count() {
        0 => text,
        others => format!("{text}, and {}", counted(others, "more incident")),
    })
}

pub(super) fn path_name(history: &History, path: &PathHistory) -> String {
    let [from, to] = [path.from, path.to].map(|node| node_name(&history.names, node));
    if path.is_round_trip {
        format!("{from} → {to} (round trip)")
    } else {
        format!("{from} → {to}")
    }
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

/// Names the receivers of an incident, if they are few and one node sends on all paths.
fn few_targets(history: &History, incident: &Incident) -> Option<String> {
    let from = history.paths.first()?.from;
    if incident.paths.len() > MAX_NAMED || history.paths.iter().any(|path| path.from != from) {
        return None;
    }

    let mut targets: Vec<usize> = incident
        .paths
        .iter()
        .map(|&path| history.paths[path].to)
        .collect();
    targets.sort_unstable();
    let targets: Vec<String> = targets
        .into_iter()
        .map(|node| node_name(&history.names, node))
        .collect();
    Some(format!(
        "{} → {}",
        node_name(&history.names, from),
        targets.join(", ")
    ))
}

pub(super) fn place(history: &History, incident: &Incident) -> String {
    if let Some(targets) = few_targets(history, incident) {
        return targets;
    }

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

/// Describes a change of delay. `has_levels` is false if only its size applies to all occurrences.
fn delay_change(incident: &Incident, [before, during]: [Delay; 2], has_levels: bool) -> String {
    let quantity = if incident.is_round_trip {
        "round trip"
    } else {
        "one-way delay"
    };
    let verb = if during > before { "rose" } else { "fell" };

    if let Some(range) = incident.shift_range {
        let [low, high] = range.map(delay_text);
        format!("{quantity} {verb} by between {low} and {high}")
    } else if has_levels && matches!(incident.subject, Subject::Pair(..) | Subject::Path { .. }) {
        let [before, during] = [before, during].map(delay_text);
        format!("{quantity} {verb} from {before} to {during}")
    } else {
        // The paths of a node have different delays, and share only the change.
        format!("{quantity} {verb} by {}", difference(before, during))
    }
}

fn event(incident: &Incident, has_levels: bool) -> String {
    match incident.kind {
        IncidentKind::Delay { before, during } => {
            delay_change(incident, [before, during], has_levels)
        }
        IncidentKind::Loss { loss } if incident.is_round_trip => {
            format!("{} loss of round trips", loss_text(loss))
        }
        IncidentKind::Loss { loss } => match incident.subject {
            Subject::Path { .. } | Subject::Outgoing(_) | Subject::Incoming(_) => {
                format!("{} loss one way", loss_text(loss))
            }
            _ => format!("{} loss each way", loss_text(loss)),
        },
        IncidentKind::Outage => "outage (all probes lost)".to_owned(),
        IncidentKind::Gap | IncidentKind::Joined | IncidentKind::Left => {
            "gap (not measured)".to_owned()
        }
    }
}

/// Describes an incident as "place: change, time".
pub(super) fn incident(history: &History, incident: &Incident) -> String {
    incident_in(history, incident, TimeFormat::new(history))
}

/// Like [`incident`], with the given format of times.
pub(super) fn incident_in(history: &History, incident: &Incident, times: TimeFormat) -> String {
    let text = place_change_and_time(history, incident, times);
    match (incident.cause, incident.steady_loss) {
        (Some(cause), _) => format!("{text}: {}", cause.description()),
        (_, Some(loss)) => format!("{text}; {} outside the other incidents", loss_text(loss)),
        (None, None) => text,
    }
}

fn place_change_and_time(history: &History, incident: &Incident, times: TimeFormat) -> String {
    let place = place(history, incident);
    let event = event(incident, true);
    let period = incident.period;

    if incident.kind == IncidentKind::Joined {
        format!("{place}: first measured at {}", times.time(period.end))
    } else if incident.state == IncidentState::Ended {
        format!("{place}: {event}, {}", times.period(period))
    } else if period.length().is_zero() {
        format!("{place}: {event}, since {}", times.time(period.start))
    } else {
        let length = duration_text(period.length());
        format!(
            "{place}: {event}, since {} ({length})",
            times.time(period.start)
        )
    }
}

pub(super) fn highlight(history: &History, line: &Highlight) -> String {
    let text = match line.pattern {
        Some(pattern) => daily(history, line.incident, pattern),
        None => incident(history, line.incident),
    };
    match line.others.len() {
        0 => text,
        1..MAX_NAMED => {
            let places: Vec<String> = line
                .others
                .iter()
                .map(|other| place(history, other))
                .collect();
            format!("{text}; also {}", places.join("; "))
        }
        count => format!("{text}; also {count} other places"),
    }
}

fn daily(history: &History, typical: &Incident, pattern: DailyPattern) -> String {
    format!(
        "{}: {}, daily at about {} for {} (on {} days)",
        place(history, typical),
        event(typical, false),
        time_of_day(pattern.time_of_day, false),
        duration_text(pattern.length),
        pattern.days
    )
}
