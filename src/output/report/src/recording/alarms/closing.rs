//! Closes the alarms of the paths that have recovered.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::recovery::{self, Recovery};
use super::{Alarm, AlarmState, Change, CheckedPath, EndedAlarm, Symptom, interval};
use crate::recording::builder::longest_silence;
use crate::recording::{History, Period};

/// An open alarm, with the index of its path.
struct Member {
    path: usize,
    alarm: Alarm,
    recovery: Option<Recovery>,
}

impl AlarmState {
    pub(super) fn close_alarms<'a>(
        &mut self,
        history: &History,
        paths: &[CheckedPath],
    ) -> Vec<Change<'a>> {
        let mut incidents: BTreeMap<_, Vec<Member>> = BTreeMap::new();
        for (index, path) in paths.iter().enumerate() {
            if self.alarms(path.ends).is_none() {
                continue;
            }
            for mut alarm in std::mem::take(&mut self.alarms_mut(path.ends).open) {
                let recovery = recovery::follow(&mut alarm, path, history.end);
                let key = (alarm.incident, alarm.symptom.index());
                incidents.entry(key).or_default().push(Member {
                    path: index,
                    alarm,
                    recovery,
                });
            }
        }

        let mut changes = Vec::new();
        for members in incidents.into_values() {
            changes.extend(self.close_incident(paths, members).map(Change::Ended));
        }
        changes.extend(self.remove_vanished(history, paths));
        changes
    }

    /// Closes the alarms of an incident that are due, and puts the others back.
    fn close_incident(
        &mut self,
        paths: &[CheckedPath],
        members: Vec<Member>,
    ) -> Option<EndedAlarm> {
        let is_due = members.iter().all(|member| member.recovery.is_some())
            || (members.iter()).any(|member| member.recovery.is_some_and(|own| own.has_waited));

        let mut ended: Option<EndedAlarm> = None;
        for Member {
            path,
            alarm,
            recovery,
        } in members
        {
            let ends = paths[path].ends;
            let alarms = self.alarms_mut(ends);
            let Some(recovery) = recovery.filter(|_| is_due) else {
                alarms.open.push(alarm);
                continue;
            };
            let until = &mut alarms.reported_until[alarm.symptom.index()];
            *until = recovery.at.max(*until);

            let all = ended.get_or_insert_with(|| EndedAlarm {
                symptom: alarm.symptom,
                paths: Vec::new(),
                period: Period {
                    start: alarm.start,
                    end: Duration::ZERO,
                },
                delay_after: recovery.delay,
            });
            all.paths.push(ends.map(str::to_owned));
            all.period.start = all.period.start.min(alarm.start);
            all.period.end = all.period.end.max(recovery.at);
        }
        ended
    }

    /// Forgets the paths that the history lacks. Names those whose alarm can thus never end.
    fn remove_vanished<'a>(
        &mut self,
        history: &History,
        paths: &[CheckedPath],
    ) -> Option<Change<'a>> {
        // Just after a rotation, a file may lack some paths.
        if history.end.saturating_sub(history.start) <= longest_silence(interval(history)) {
            return None;
        }

        let present: BTreeSet<[&str; 2]> = paths.iter().map(|path| path.ends).collect();
        let mut vanished = Vec::new();
        for (from, receivers) in &mut self.paths {
            receivers.retain(|to, alarms| {
                let is_present = present.contains(&[from.as_str(), to.as_str()]);
                if !is_present && alarms.open.iter().any(|own| own.symptom != Symptom::Gap) {
                    vanished.push([from.clone(), to.clone()]);
                }
                is_present
            });
        }
        self.paths.retain(|_, receivers| !receivers.is_empty());
        (!vanished.is_empty()).then_some(Change::Vanished(vanished))
    }
}
