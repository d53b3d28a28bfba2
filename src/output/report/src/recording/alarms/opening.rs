//! Finds the incidents that no earlier check has reported.

use std::cmp::Reverse;
use std::time::Duration;

use super::recovery::{MIN_CLEAN_SAMPLES, is_lost_by_chance, is_still_lossy};
use super::{Alarm, AlarmState, Change, CheckedPath, PathAlarms, Symptom, interval};
use crate::recording::builder::longest_silence;
use crate::recording::delay::ALARMING_RISE;
use crate::recording::finding::{Finding, NEW_NORMAL};
use crate::recording::loss::HEAVY_LOSS;
use crate::recording::sample::{Sample, mean_loss, median_delay, period, within};
use crate::recording::{History, Incident, IncidentKind, IncidentState, Period};
use longhaul_core::units::nanos;

/// Number of samples after its end in which the detector may first name an incident.
const DETECTION_LAG: u32 = 5;
/// The same for the start of an incident that is no longer wrong, as a slight one takes days.
const SLOW_DETECTION_LAG: Duration = Duration::from_hours(72);
/// Time within which a further incident of a kind counts as a repetition.
const RECURRENCE: Duration = Duration::from_hours(72);
/// Factor by which a further rise must exceed that of an open alarm.
const FURTHER_RISE: f64 = 1.5;

/// The relation of a finding to the earlier checks.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Standing {
    New,
    /// An open alarm stands for it.
    Covered(Alarm),
    Reported,
    /// It is harmless or old, or needs another sample.
    Ignored,
}

impl AlarmState {
    /// Opens alarms for the new incidents. Returns those that go on, and those that have passed.
    pub(super) fn open_alarms<'a>(
        &mut self,
        history: &'a History,
        paths: &[CheckedPath],
    ) -> (Vec<Change<'a>>, Vec<Change<'a>>) {
        // All are judged first, so that one new incident does not hide another.
        let judged: Vec<Vec<Standing>> = (history.incidents.iter())
            .map(|incident| {
                let members = incident.paths.iter().zip(&incident.findings);
                members
                    .map(|(&path, finding)| self.standing(history, &paths[path], finding))
                    .collect()
            })
            .collect();

        let mut began = Vec::new();
        let mut passed = Vec::new();
        for (incident, standings) in history.incidents.iter().zip(judged) {
            match self.enter(history, paths, incident, &standings) {
                Some(Change::Passed(incident)) => passed.push(incident),
                change => began.extend(change),
            }
        }
        passed.sort_by_key(|incident| Reverse(incident.period.end));
        (began, passed.into_iter().map(Change::Passed).collect())
    }

    /// Records an incident. Returns the change, if it must be reported.
    fn enter<'a>(
        &mut self,
        history: &History,
        paths: &[CheckedPath],
        incident: &'a Incident,
        standings: &[Standing],
    ) -> Option<Change<'a>> {
        let known = standings.iter().find_map(|standing| match standing {
            Standing::Covered(alarm) => Some(*alarm),
            _ => None,
        });
        let is_partly_reported = standings.contains(&Standing::Reported);
        let is_new = standings.contains(&Standing::New);

        let mut is_news = false;
        let mut has_opened = false;
        let members = incident.paths.iter().zip(&incident.findings);
        for ((&path, finding), &standing) in members.zip(standings) {
            let path = &paths[path];
            let Some(symptom) = Symptom::from_finding(finding) else {
                continue;
            };
            let has_ended = finding.state == IncidentState::Ended;
            let is_covered = matches!(standing, Standing::Covered(_));
            // The sentence also names the paths whose own loss proves nothing yet.
            let is_named = is_new && matches!(symptom, Symptom::Loss { .. });
            if standing != Standing::New && !is_covered && !is_named {
                continue;
            }

            // The path may be merely slower than the others to show a reported incident.
            let joined = known
                .filter(|alarm| symptom.is_gradual() && finding.period.start <= alarm.reported_at);
            let is_late =
                joined.is_some() || symptom.is_gradual() && has_ended && is_partly_reported;
            is_news |= standing == Standing::New && !is_late;

            let number = joined.map_or(self.incidents, |alarm| alarm.incident);
            let alarms = self.alarms_mut(path.ends);
            let previous = alarms.reported_until[symptom.index()];
            let alarm = Alarm {
                incident: number,
                symptom,
                start: finding.period.start,
                reported_at: history.end,
                confirmed_at: history.end,
                is_recurring: !previous.is_zero() && finding.period.start < previous + RECURRENCE,
            };
            if finding.kind == IncidentKind::Left {
                alarms.open.retain(|alarm| alarm.symptom == Symptom::Gap);
            }
            if has_ended {
                let until = &mut alarms.reported_until[symptom.index()];
                *until = finding.period.end.max(*until);
            }
            if !is_covered && (!has_ended || is_still_lossy(path.samples, finding)) {
                alarms.add(alarm, path, finding);
                has_opened = true;
            }
        }

        self.incidents += u64::from(has_opened);
        is_news.then_some(match (incident.state, has_opened) {
            (IncidentState::Ended, false) => Change::Passed(incident),
            (IncidentState::Ended, true) => Change::Flapping(incident),
            _ => Change::Began(incident),
        })
    }

    fn standing(&self, history: &History, path: &CheckedPath, finding: &Finding) -> Standing {
        let Some(symptom) = Symptom::from_finding(finding) else {
            return Standing::Ignored;
        };
        // A sample from the future makes every other path look stopped.
        if finding.is_weak || self.is_ahead && symptom == Symptom::Gap {
            return Standing::Ignored;
        }

        let alarms = self.alarms(path.ends);
        let mut open = alarms.into_iter().flat_map(|alarms| &alarms.open);
        if let Some(alarm) = open.find(|alarm| alarm.covers(path, finding, symptom)) {
            return Standing::Covered(*alarm);
        }
        if is_too_fresh(history, path.samples, finding)
            || !has_enough_samples(history, path.samples, finding)
        {
            return Standing::Ignored;
        }
        if finding.state == IncidentState::Wrong {
            return Standing::New;
        }

        let Period { start, end } = finding.period;
        let reported_until = alarms.map(|alarms| alarms.reported_until[symptom.index()]);
        let is_recent = if finding.state == IncidentState::Ended {
            end + DETECTION_LAG * interval(history) > self.checked_until
        } else {
            start + SLOW_DETECTION_LAG > self.checked_until
        };

        if reported_until.is_some_and(|until| start < until)
            || finding.kind == IncidentKind::Gap
                && start < self.resumed_at
                && end <= self.resumed_at + interval(history)
        {
            Standing::Reported
        } else if is_recent && is_alarming(history, path.samples, finding) {
            Standing::New
        } else {
            Standing::Ignored
        }
    }
}

impl PathAlarms {
    /// Adds the alarm of a finding. A path has one alarm for a spell of loss, whatever its parts.
    fn add(&mut self, mut alarm: Alarm, path: &CheckedPath, finding: &Finding) {
        if finding.state == IncidentState::Ended {
            let since_start = within(path.samples, period(nanos(alarm.start), u64::MAX));
            alarm.symptom = Symptom::Loss {
                loss: mean_loss(since_start).unwrap_or(1.0),
            };
        }

        let is_same_spell = |other: &&mut Alarm| {
            other.reported_at == alarm.reported_at
                && other.symptom.is_loss()
                && alarm.symptom.is_loss()
        };
        match self.open.iter_mut().find(is_same_spell) {
            Some(other) if other.symptom == Symptom::Outage && alarm.symptom != Symptom::Outage => {
                *other = Alarm {
                    start: other.start.min(alarm.start),
                    ..alarm
                };
            }
            Some(other) => other.start = other.start.min(alarm.start),
            None => self.open.push(alarm),
        }
    }
}

impl Alarm {
    /// Returns `true` if a finding is the incident of this alarm, or adds little to it.
    pub(super) fn covers(&self, path: &CheckedPath, finding: &Finding, found: Symptom) -> bool {
        let Period { start, end } = finding.period;
        if end <= self.start {
            return false;
        }
        let is_later = start > self.reported_at;

        match (self.symptom, found) {
            (Symptom::Delay { during: known, .. }, Symptom::Delay { during, .. }) => {
                let is_normal = nanos(start.saturating_sub(self.start)) >= NEW_NORMAL;
                !is_later || (!is_normal || self.is_damped()) && during < FURTHER_RISE * known
            }
            // The margin allows for the few probes with which an episode is first measured.
            (Symptom::Loss { loss: known }, Symptom::Loss { loss }) => {
                !is_later || loss < 3.0 * known + 0.05
            }
            (Symptom::Loss { loss }, Symptom::Outage) => {
                is_lost_by_chance(within(path.samples, finding.period), loss)
            }
            (Symptom::Outage, Symptom::Outage | Symptom::Loss { .. })
            | (Symptom::Gap, Symptom::Gap) => true,
            _ => false,
        }
    }
}

/// Returns `true` if a few more samples must show whether a loss or an outage is really over.
fn is_too_fresh(history: &History, samples: &[Sample], finding: &Finding) -> bool {
    let later = within(samples, period(nanos(finding.period.end), u64::MAX));
    let is_in_doubt = match finding.kind {
        IncidentKind::Loss { .. } => true,
        IncidentKind::Outage => is_still_lossy(samples, finding),
        _ => false,
    };
    is_in_doubt
        && finding.state == IncidentState::Ended
        && later.len() < MIN_CLEAN_SAMPLES
        && history.end < finding.period.end + (DETECTION_LAG - 1) * interval(history)
        && !history.has_stopped()
}

/// Returns `false` for a loss that may be no more than stray losses and the edge of an outage.
fn has_enough_samples(history: &History, samples: &[Sample], finding: &Finding) -> bool {
    if !matches!(finding.kind, IncidentKind::Loss { .. }) {
        return true;
    }

    let first = samples.partition_point(|sample| sample.at < nanos(finding.period.start));
    let count = within(samples, finding.period).len();
    let mut touches_outage = false;
    let mut weight = 0;
    for index in first..first + count {
        let around = &samples[index.saturating_sub(1)..samples.len().min(index + 2)];
        if around.iter().any(|sample| sample.is_outage) {
            touches_outage = true;
        } else if f64::from(samples[index].loss) >= HEAVY_LOSS {
            weight += 3;
        } else if samples[index].loss > 0.0 {
            weight += 2;
        }
    }

    let may_go_on = finding.state != IncidentState::Ended && !history.has_stopped();
    // That takes two samples with heavy loss, or three with any.
    weight >= 6 || !may_go_on && !touches_outage
}

/// Returns `true` if a finding that is not wrong now would have been, had a check met it.
fn is_alarming(history: &History, samples: &[Sample], finding: &Finding) -> bool {
    match finding.kind {
        IncidentKind::Delay { before, during } => {
            let start = nanos(finding.period.start);
            let day_before = within(samples, period(start.saturating_sub(NEW_NORMAL), start));
            let normal = median_delay(day_before).unwrap_or(0.0);
            during.as_millis_f64() >= (1.0 + ALARMING_RISE) * normal.max(before.as_millis_f64())
        }
        IncidentKind::Gap => {
            finding.period.length() + interval(history) > longest_silence(interval(history))
        }
        _ => true,
    }
}
