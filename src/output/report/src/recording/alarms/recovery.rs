//! Tells from the samples of a path whether the incident of an alarm is over.

use std::time::Duration;

use longhaul_core::units::{Delay, nanos};

use super::{Alarm, CheckedPath, Symptom};
use crate::recording::IncidentState;
use crate::recording::delay::ALARMING_RISE;
use crate::recording::finding::{Finding, NEW_NORMAL};
use crate::recording::loss::HEAVY_LOSS;
use crate::recording::sample::{Sample, mean_loss, median_delay, to_delay};

/// Number of samples that show a delay to be back, if the detector agrees.
const CALM_SAMPLES: usize = 5;
/// The most samples that it takes otherwise, for an alarm that has lasted ten times as long.
const MAX_CALM_SAMPLES: usize = 100;
/// Number of probes that a loss must have missed since its end, and the fewest samples for that.
const MISSING_LOSSES: f64 = 15.0;
pub(super) const MIN_CLEAN_SAMPLES: usize = 3;
/// Share of an incident's loss or slow samples that may remain after its end.
const REMAINDER: f64 = 0.2;
/// Probability from which a loss explains an outage.
const CHANCE: f64 = 1e-5;
/// The fewest samples for which a recovered path waits for the others of its incident.
const MIN_WAIT: usize = 12;

#[derive(Debug, Clone, Copy)]
pub(super) struct Recovery {
    /// The time of the first unaffected sample.
    pub at: Duration,
    /// The path has waited long enough for the other paths of its incident.
    pub has_waited: bool,
    /// The delay after a rise.
    pub delay: Option<Delay>,
}

impl Recovery {
    fn new(sample: &Sample, has_waited: bool) -> Self {
        Self {
            at: Duration::from_nanos(sample.at),
            has_waited,
            delay: None,
        }
    }
}

/// Updates an alarm with the state of its path at the time `now`. Returns its end, if it has one.
pub(super) fn follow(alarm: &mut Alarm, path: &CheckedPath, now: Duration) -> Option<Recovery> {
    let first = (path.samples).partition_point(|sample| sample.at < nanos(alarm.start));
    let since_start = path.samples[first..].iter().copied();

    if alarm.symptom == Symptom::Gap {
        let sample = since_start.into_iter().find(Sample::is_measured)?;
        return Some(Recovery::new(&sample, true));
    }
    if alarm.symptom == Symptom::Outage {
        let samples: Vec<Sample> = since_start.filter(Sample::is_measured).collect();
        return after_outage(alarm, &samples);
    }

    let own: Vec<(&Finding, Symptom)> = (path.findings.iter())
        .filter_map(|finding| Some((finding, Symptom::from_finding(finding)?)))
        .filter(|(finding, found)| {
            found.index() == alarm.symptom.index() && alarm.covers(path, finding, *found)
        })
        .collect();
    let has_fallen = path
        .findings
        .iter()
        .any(|finding| is_fall_back(alarm, finding));
    let has_ended =
        has_fallen || (own.iter()).any(|(finding, _)| finding.state == IncidentState::Ended);

    let recovery = match alarm.symptom {
        Symptom::Delay { before, during } => {
            let samples: Vec<Sample> = since_start.filter(Sample::has_delay).collect();
            after_rise(alarm, &samples, [before, during], has_ended)
        }
        Symptom::Loss { loss } => {
            let samples: Vec<Sample> = since_start.filter(Sample::has_loss).collect();
            after_loss(alarm, &samples, loss)
        }
        Symptom::Outage | Symptom::Gap => None,
    };

    // The detector has the last word while it sees the incident go on.
    let ongoing = own.into_iter().find(|(finding, found)| {
        (alarm.is_damped() || recovery.is_none_or(|recovery| finding.period.start < recovery.at))
            && match finding.state {
                IncidentState::Wrong => true,
                IncidentState::Tolerated => !has_fallen && is_comparable(alarm.symptom, *found),
                IncidentState::Ended => false,
            }
    });
    let Some((_, found)) = ongoing else {
        return recovery;
    };
    alarm.symptom = match (alarm.symptom, found) {
        (Symptom::Delay { before, .. }, Symptom::Delay { during, .. }) if during > before => {
            Symptom::Delay { before, during }
        }
        _ => found,
    };
    alarm.confirmed_at = alarm.confirmed_at.max(now);
    None
}

/// Returns `true` if the loss of a finding that has ended goes on after it, as on a flapping link.
pub(super) fn is_still_lossy(samples: &[Sample], finding: &Finding) -> bool {
    let least = match Symptom::from_finding(finding) {
        Some(Symptom::Outage) => HEAVY_LOSS,
        Some(Symptom::Loss { loss }) => REMAINDER * loss,
        _ => return false,
    };
    let later = samples.partition_point(|sample| sample.at < nanos(finding.period.end));
    let latest = samples.len().saturating_sub(MIN_CLEAN_SAMPLES).max(later);

    [later, latest]
        .into_iter()
        .all(|start| mean_loss(&samples[start..]).is_some_and(|loss| loss >= least))
}

/// Returns the delay up to which a path counts as back from a rise.
fn highest_normal(before: f64, during: f64) -> f64 {
    let rise = during - before;
    before + (ALARMING_RISE * before).clamp(rise / 4.0, rise / 2.0)
}

/// Returns `true` for a fall that undoes the rise of an alarm. The detector names one if the rise
/// has become normal.
fn is_fall_back(alarm: &Alarm, finding: &Finding) -> bool {
    let (Symptom::Delay { before, during }, Some(change)) = (alarm.symptom, finding.delay_change())
    else {
        return false;
    };
    finding.state != IncidentState::Ended
        && change.period.start > alarm.start
        && change.after.as_millis_f64() <= highest_normal(before, during)
}

/// Returns `true` unless the symptom that is `found` is a mere remainder of the `known` one.
fn is_comparable(known: Symptom, found: Symptom) -> bool {
    match (known, found) {
        (Symptom::Delay { before, during }, Symptom::Delay { during: level, .. }) => {
            level > highest_normal(before, during)
        }
        (Symptom::Loss { loss: known }, Symptom::Loss { loss }) => loss > 2.0 * REMAINDER * known,
        _ => true,
    }
}

/// Returns the end of an outage. If the loss after it explains it, the alarm becomes one of loss.
fn after_outage(alarm: &mut Alarm, samples: &[Sample]) -> Option<Recovery> {
    let end = samples.iter().position(|sample| !sample.is_all_lost())?;
    let is_explained_by = |later: &[Sample]| {
        let loss = mean_loss(later).unwrap_or(0.0);
        // One sample may understate the loss by much.
        loss >= HEAVY_LOSS && is_lost_by_chance(&samples[..end], loss.sqrt().min(0.99))
    };

    // A path may return in the middle of a sample, so one is too few.
    if is_explained_by(&samples[end..=end]) && is_explained_by(samples.get(end + 1..end + 2)?) {
        alarm.symptom = Symptom::Loss {
            loss: mean_loss(&samples[..end + 2])?,
        };
        return None;
    }
    Some(Recovery::new(&samples[end], true))
}

/// Returns `true` if a path with this `loss` may well lose all probes of the `samples`.
pub(super) fn is_lost_by_chance(samples: &[Sample], loss: f64) -> bool {
    let probes: f64 = samples.iter().map(Sample::probes_or_usual).sum();
    loss < 1.0 && loss.powf(probes) >= CHANCE
}

fn after_rise(
    alarm: &Alarm,
    samples: &[Sample],
    [before, during]: [f64; 2],
    has_ended: bool,
) -> Option<Recovery> {
    let mut needed = CALM_SAMPLES;
    if !has_ended {
        needed = (samples.len() / 10).clamp(needed, MAX_CALM_SAMPLES);
    }
    if alarm.is_damped() {
        let since = samples.last()?.at.saturating_sub(NEW_NORMAL);
        let earlier = samples.partition_point(|sample| sample.at < since);
        needed = needed.max(samples.len() - earlier);
    }

    let limit = highest_normal(before, during);
    let is_slow = |sample: &Sample| f64::from(f64::from(sample.delay) > limit);
    let (start, has_waited) = first_calm(alarm, samples, needed, is_slow, REMAINDER)?;
    let latest = &samples[samples.len() - CALM_SAMPLES..];
    Some(Recovery {
        delay: median_delay(latest).map(to_delay),
        ..Recovery::new(&samples[start], has_waited)
    })
}

#[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)] // the cast saturates
fn after_loss(alarm: &Alarm, samples: &[Sample], loss: f64) -> Option<Recovery> {
    let lost_per_sample = loss * samples.last()?.probes_or_usual();
    let needed = ((MISSING_LOSSES / lost_per_sample).ceil() as usize).max(MIN_CLEAN_SAMPLES);
    let loss_of = |sample: &Sample| f64::from(sample.loss);

    let (start, has_waited) = first_calm(alarm, samples, needed, loss_of, REMAINDER * loss)?;
    Some(Recovery::new(&samples[start], has_waited))
}

/// Finds `needed` consecutive samples whose mean `harm` is at most `limit`, and that start about
/// when the alarm was last confirmed, or later. Returns the first sample after the incident, and
/// [`Recovery::has_waited`].
fn first_calm(
    alarm: &Alarm,
    samples: &[Sample],
    needed: usize,
    harm: impl Fn(&Sample) -> f64,
    limit: f64,
) -> Option<(usize, bool)> {
    let mut sums = vec![0.0];
    sums.extend(samples.iter().scan(0.0, |sum, sample| {
        *sum += harm(sample);
        Some(*sum)
    }));
    let is_calm = |start: usize| {
        harm(&samples[start]) <= 0.0 && sums[start + needed] - sums[start] <= limit * needed as f64
    };

    let confirmed = samples.partition_point(|sample| sample.at <= nanos(alarm.confirmed_at));
    let last = samples.len().checked_sub(needed)?;
    let calm = (confirmed.saturating_sub(needed.min(CALM_SAMPLES))..=last)
        .find(|start| is_calm(*start))?;

    let affected = samples[..calm]
        .iter()
        .rposition(|sample| harm(sample) > 0.0);
    let has_waited = last - calm >= needed.max(MIN_WAIT);
    Some((affected.map_or(0, |index| index + 1), has_waited))
}
