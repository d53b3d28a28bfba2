//! Decides what a periodic check reports: each incident once when it begins, and once when it ends.
//!
//! The detector judges the whole recording anew in each check, so its incidents shift, merge and
//! vanish. It therefore only opens an *alarm* on a path. The alarm covers the later forms of its
//! incident, and stays open until the path's own samples show its `recovery`.

mod closing;
mod opening;
mod recovery;

use std::collections::BTreeMap;
use std::time::Duration;

use longhaul_core::units::{Delay, nanos};
use serde::{Deserialize, Serialize};

use super::finding::Finding;
use super::sample::Sample;
use super::{Analysis, History, Incident, IncidentKind, Period, Recency};

/// The interval that is assumed for a recording with a single round.
const DEFAULT_INTERVAL: Duration = Duration::from_secs(60);
/// Factor below which rises come and go on many healthy paths.
const SLIGHT_RISE: f64 = 1.25;

/// The state that one check leaves for the next. The default is that of a first check, which
/// reports every incident.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AlarmState {
    /// The end of the history in the last check.
    checked_until: Duration,
    /// The last sample, while the recording is known to have stopped.
    stopped_since: Option<Duration>,
    /// The time at which the recording last resumed.
    resumed_at: Duration,
    is_ahead: bool,
    /// The number of incidents that have opened alarms.
    incidents: u64,
    /// The paths that have had an incident, by sender and receiver.
    paths: BTreeMap<String, BTreeMap<String, PathAlarms>>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
struct PathAlarms {
    open: Vec<Alarm>,
    /// The end of the last reported incident of each kind of [`Symptom`].
    reported_until: [Duration; 4],
}

#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
struct Alarm {
    /// The number that the alarms of one incident share.
    incident: u64,
    symptom: Symptom,
    start: Duration,
    reported_at: Duration,
    /// The last time at which the detector saw the incident go on.
    confirmed_at: Duration,
    /// The path had an incident of this kind a few days before.
    is_recurring: bool,
}

impl Alarm {
    /// Returns `true` for a slight rise that recurs. It ends only after a calm day, so that its
    /// repetitions share one alarm.
    fn is_damped(&self) -> bool {
        self.is_recurring
            && matches!(self.symptom, Symptom::Delay { before, during } if during < SLIGHT_RISE * before)
    }
}

/// The kind and size of an alarm. Delays are milliseconds, and a loss is a fraction.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub(crate) enum Symptom {
    Delay { before: f64, during: f64 },
    Loss { loss: f64 },
    Outage,
    Gap,
}

impl Symptom {
    /// Returns `None` for a finding that is never wrong.
    fn from_finding(finding: &Finding) -> Option<Self> {
        Some(match finding.kind {
            IncidentKind::Delay { before, during } if during > before => Self::Delay {
                before: before.as_millis_f64(),
                during: during.as_millis_f64(),
            },
            IncidentKind::Loss { loss } => Self::Loss {
                loss: loss.as_f64(),
            },
            IncidentKind::Outage => Self::Outage,
            IncidentKind::Gap | IncidentKind::Left => Self::Gap,
            IncidentKind::Delay { .. } | IncidentKind::Joined => return None,
        })
    }

    /// Returns the index into [`PathAlarms::reported_until`].
    const fn index(self) -> usize {
        match self {
            Self::Delay { .. } => 0,
            Self::Loss { .. } => 1,
            Self::Outage => 2,
            Self::Gap => 3,
        }
    }

    const fn is_loss(self) -> bool {
        matches!(self, Self::Loss { .. } | Self::Outage)
    }

    /// Returns `true` if the paths of one incident may show its edges at different times.
    const fn is_gradual(self) -> bool {
        matches!(self, Self::Delay { .. } | Self::Loss { .. })
    }
}

/// An event since the last check.
#[derive(Debug)]
pub(crate) enum Change<'a> {
    Began(&'a Incident),
    /// The incident lay wholly between two checks.
    Passed(&'a Incident),
    /// The incident has ended, but its paths go on losing probes.
    Flapping(&'a Incident),
    Ended(EndedAlarm),
    /// These paths had an alarm, and are missing from the whole history.
    Vanished(Vec<[String; 2]>),
    Stopped,
    Resumed(Period),
    ClockAhead,
    ClockCorrected,
}

#[derive(Debug)]
pub(crate) struct EndedAlarm {
    pub symptom: Symptom,
    pub paths: Vec<[String; 2]>,
    pub period: Period,
    /// The delay of the first path after a rise.
    pub delay_after: Option<Delay>,
}

/// One path of the history that is being checked.
struct CheckedPath<'a> {
    ends: [&'a str; 2],
    samples: &'a [Sample],
    findings: Vec<Finding>,
}

fn checked_paths(analysis: &Analysis) -> Vec<CheckedPath<'_>> {
    let history = &analysis.history;
    let mut paths: Vec<CheckedPath> = (history.paths.iter().zip(&analysis.samples))
        .map(|(path, samples)| CheckedPath {
            ends: [path.from, path.to].map(|node| history.names[node].as_str()),
            samples,
            findings: Vec::new(),
        })
        .collect();

    for incident in &history.incidents {
        for (&path, finding) in incident.paths.iter().zip(&incident.findings) {
            if !finding.is_weak {
                paths[path].findings.push(*finding);
            }
        }
    }
    paths
}

fn interval(history: &History) -> Duration {
    history.interval.unwrap_or(DEFAULT_INTERVAL)
}

impl AlarmState {
    /// Returns the changes since the last update: those that began, then those that ended.
    pub(crate) fn update<'a>(&mut self, analysis: &'a Analysis) -> Vec<Change<'a>> {
        let history = &analysis.history;
        let paths = checked_paths(analysis);

        let of_recording = self.update_recording(history, &paths);
        let ended = self.close_alarms(history, &paths);
        let (began, passed) = self.open_alarms(history, &paths);

        if !self.is_ahead {
            self.checked_until = self.checked_until.max(history.end);
        }
        [began, of_recording, ended, passed]
            .into_iter()
            .flatten()
            .collect()
    }

    /// Returns the paths whose samples have not yet shown the end of a reported incident.
    pub(crate) fn unrecovered_paths(&self) -> Vec<[String; 2]> {
        let mut paths = Vec::new();
        for (from, receivers) in &self.paths {
            let open = receivers
                .iter()
                .filter(|(_, alarms)| !alarms.open.is_empty());
            paths.extend(open.map(|(to, _)| [from.clone(), to.clone()]));
        }
        paths
    }

    fn alarms(&self, [from, to]: [&str; 2]) -> Option<&PathAlarms> {
        self.paths.get(from)?.get(to)
    }

    fn alarms_mut(&mut self, [from, to]: [&str; 2]) -> &mut PathAlarms {
        let receivers = self.paths.entry(from.to_owned()).or_default();
        receivers.entry(to.to_owned()).or_default()
    }

    /// Follows the state of the recording as a whole.
    fn update_recording<'a>(
        &mut self,
        history: &History,
        paths: &[CheckedPath],
    ) -> Vec<Change<'a>> {
        let mut changes = Vec::new();

        let is_ahead = matches!(history.recency, Recency::Ahead { .. });
        match (std::mem::replace(&mut self.is_ahead, is_ahead), is_ahead) {
            (false, true) => changes.push(Change::ClockAhead),
            (true, false) => {
                self.forget_after(history.end);
                changes.push(Change::ClockCorrected);
            }
            _ => {}
        }

        if let Recency::Stopped { last_sample } = history.recency {
            if self.stopped_since.replace(last_sample).is_none() {
                changes.push(Change::Stopped);
            }
        } else if let Some(start) = self.stopped_since
            && let Some(end) = first_sample_after(paths, start)
        {
            self.stopped_since = None;
            self.resumed_at = end.min(history.end);
            changes.push(Change::Resumed(Period { start, end }));
        }
        changes
    }

    /// Removes the traces of samples that were dated after `now`.
    fn forget_after(&mut self, now: Duration) {
        self.resumed_at = self.resumed_at.min(now);
        for alarms in self.paths.values_mut().flat_map(BTreeMap::values_mut) {
            alarms.open.retain(|alarm| alarm.start <= now);
            for alarm in &mut alarms.open {
                alarm.confirmed_at = alarm.confirmed_at.min(now);
            }
            alarms.reported_until = alarms.reported_until.map(|until| until.min(now));
        }
    }
}

fn first_sample_after(paths: &[CheckedPath], time: Duration) -> Option<Duration> {
    let firsts = paths.iter().filter_map(|path| {
        let later = path
            .samples
            .partition_point(|sample| sample.at <= nanos(time));
        Some(path.samples.get(later)?.at)
    });
    firsts.min().map(Duration::from_nanos)
}
