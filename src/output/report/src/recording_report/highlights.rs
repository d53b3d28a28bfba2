//! Folds the incidents into the few lines of a summary.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::recording::{History, Incident, IncidentState};

const HOUR: u64 = 3_600;
const DAY: u64 = 24 * HOUR;
/// Number of hours of the day within which the incidents of a daily pattern start.
const PATTERN_HOURS: u64 = 4;
const MIN_PATTERN_DAYS: usize = 4;
/// An incident that is this much more severe than its pattern gets a line of its own.
const OUTSTANDING: f64 = 4.0;

/// One line of a summary.
#[derive(Debug)]
pub(super) struct Highlight<'a> {
    /// The most severe incident, or the median one of a daily pattern.
    pub incident: &'a Incident,
    pub pattern: Option<DailyPattern>,
    /// Incidents of the same kind and time in other places.
    pub others: Vec<&'a Incident>,
    /// Number of incidents that the line stands for.
    pub count: usize,
    severity: f64,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct DailyPattern {
    pub days: usize,
    /// Median start, in seconds after midnight.
    pub time_of_day: u64,
    pub length: Duration,
}

impl<'a> Highlight<'a> {
    fn single(incident: &'a Incident) -> Self {
        Self {
            incident,
            pattern: None,
            others: Vec::new(),
            count: 1,
            severity: incident.severity,
        }
    }

    pub(super) fn is_wrong(&self) -> bool {
        self.incident.state == IncidentState::Wrong
    }

    fn start(&self) -> u64 {
        self.pattern
            .map_or(self.incident.period.start.as_secs(), |pattern| {
                pattern.time_of_day
            })
    }
}

/// Returns lines that cover all incidents: those that are wrong at the end, then the most severe.
pub(super) fn highlights(history: &History) -> Vec<Highlight<'_>> {
    let mut series: BTreeMap<_, Vec<&Incident>> = BTreeMap::new();
    let mut lines = Vec::new();
    for incident in &history.incidents {
        if history.has_dates
            && incident.state == IncidentState::Ended
            && incident.period.length().as_secs() < DAY
        {
            let key = (incident.subject, incident.kind.class());
            series.entry(key).or_default().push(incident);
        } else {
            lines.push(Highlight::single(incident));
        }
    }

    for mut incidents in series.into_values() {
        while let Some(pattern) = take_daily_pattern(&mut incidents) {
            lines.push(pattern);
        }
        lines.extend(incidents.into_iter().map(Highlight::single));
    }

    let mut lines = fold_simultaneous(lines, history.interval.unwrap_or_default());
    lines.sort_by(|a, b| (b.is_wrong().cmp(&a.is_wrong())).then(b.severity.total_cmp(&a.severity)));
    lines
}

/// Removes the incidents that recur at one time of day. They are sorted by severity.
fn take_daily_pattern<'a>(incidents: &mut Vec<&'a Incident>) -> Option<Highlight<'a>> {
    let offset = |incident: &Incident, hour: u64| {
        (incident.period.start.as_secs() + DAY - hour * HOUR) % DAY
    };
    let starting_from = |hour: u64| {
        let all = incidents.iter().copied();
        all.filter(move |incident| offset(incident, hour) < PATTERN_HOURS * HOUR)
    };
    let hour = (0..24).max_by_key(|&hour| starting_from(hour).count())?;

    let mut members: Vec<&Incident> = starting_from(hour).collect();
    let typical = *members.get(members.len() / 2)?;
    let is_member = |incident: &Incident| {
        offset(incident, hour) < PATTERN_HOURS * HOUR
            && incident.severity <= OUTSTANDING * typical.severity
    };
    members.retain(|incident| is_member(incident));

    let days: BTreeSet<u64> = members
        .iter()
        .map(|incident| (incident.period.start.as_secs() + DAY - hour * HOUR) / DAY)
        .collect();
    // Frequent incidents fall into any hours by chance, and rare ones are not daily.
    if days.len() < MIN_PATTERN_DAYS
        || 3 * members.len() < incidents.len()
        || 2 * (days.len() as u64) <= days.last()? - days.first()?
    {
        return None;
    }
    incidents.retain(|incident| !is_member(incident));

    let middle = members.len() / 2;
    members.sort_by_key(|incident| offset(incident, hour));
    let time_of_day = members[middle].period.start.as_secs() % DAY;
    members.sort_by_key(|incident| incident.period.length());
    Some(Highlight {
        pattern: Some(DailyPattern {
            days: days.len(),
            time_of_day,
            length: members[middle].period.length(),
        }),
        count: members.len(),
        severity: typical.severity * (members.len() as f64).sqrt(),
        ..Highlight::single(typical)
    })
}

/// Joins the lines of one kind that start together in different places.
fn fold_simultaneous(mut lines: Vec<Highlight<'_>>, interval: Duration) -> Vec<Highlight<'_>> {
    let class = |line: &Highlight| {
        let incident = line.incident;
        (
            incident.kind.class(),
            incident.state,
            incident.cause,
            line.pattern.is_some(),
        )
    };
    lines.sort_by_key(|line| (class(line), line.start()));

    let mut folded: Vec<Highlight> = Vec::new();
    let mut places = BTreeSet::new();
    let mut first_start = 0;
    for mut line in lines {
        let tolerance = match line.pattern {
            Some(_) => HOUR,
            None => 2 * interval.as_secs(),
        };
        if let Some(group) = folded.last_mut()
            && class(group) == class(&line)
            && line.start() - first_start <= tolerance
            && places.insert(line.incident.subject)
        {
            if line.severity > group.severity {
                std::mem::swap(group, &mut line);
            }
            group.count += line.count;
            group.others.append(&mut line.others);
            group.others.push(line.incident);
        } else {
            first_start = line.start();
            places = BTreeSet::from([line.incident.subject]);
            folded.push(line);
        }
    }
    folded
}
