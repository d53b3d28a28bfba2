//! Periods in which the delay of a path stays at one level, and the pairing of their steps.

use super::IncidentKind;
use super::finding::Finding;
use super::sample::{DAY, period, to_delay};

/// Number of steps after a rise among which its end is sought.
const MAX_OVERLAPPING_STEPS: usize = 4;

/// A period at one level, and the step into it.
#[derive(Debug, Clone, Copy)]
pub(super) struct Plateau {
    pub start: u64,
    pub end: u64,
    pub samples: f64,
    pub level: f64,
    /// Delay just before the step.
    pub before: f64,
    pub jump: f64,
    /// At least 1 if the step is significant.
    pub strength: f64,
}

impl Plateau {
    pub(super) fn is_abrupt(&self) -> bool {
        self.strength >= 1.0
    }

    pub(super) fn is_long(&self) -> bool {
        self.end - self.start >= DAY
    }

    pub(super) fn rise_from(&self, previous: &Self) -> f64 {
        if self.is_abrupt() {
            self.jump
        } else {
            self.level - previous.level
        }
    }

    pub(super) fn absorb(&mut self, later: &Self) {
        self.end = later.end;
        self.samples += later.samples;
        self.level += (later.level - self.level) * later.samples / self.samples;
    }
}

/// Returns `true` if two changes have the same sign and differ by less than `factor`.
pub(super) fn agree(a: f64, b: f64, factor: f64) -> bool {
    (factor.recip()..factor).contains(&(a / b))
}

pub(super) fn temporary(usual: f64, during: &Plateau) -> Finding {
    let kind = IncidentKind::TemporaryChange {
        usual: to_delay(usual),
        during: to_delay(during.level),
    };
    Finding::new(kind, period(during.start, during.end))
}

/// Subtracts the temporary rises during which another change starts or ends, and returns them.
pub(super) fn remove_overlaps(
    plateaus: &mut Vec<Plateau>,
    is_certain: impl Fn(&Plateau) -> bool,
) -> Vec<Finding> {
    let mut findings = Vec::new();
    let mut first = 1;
    while first < plateaus.len() {
        if let Some((length, rises)) = stacked_rises(&plateaus[first - 1..], &is_certain) {
            findings.extend(rises);
            let after = plateaus[first + length];
            plateaus.drain(first..=first + length);
            plateaus[first - 1].absorb(&after);
            continue;
        }
        let Some(length) = overlapped_length(&plateaus[first..], &is_certain) else {
            first += 1;
            continue;
        };
        let last = first + length;
        let step = plateaus[first];
        findings.push(rise(&step, &plateaus[last], &step));
        for plateau in &mut plateaus[first..last] {
            plateau.level -= step.jump;
            plateau.before -= step.jump;
        }
        for index in [last, first] {
            let later = plateaus.remove(index);
            plateaus[index - 1].absorb(&later);
        }
    }
    findings
}

/// Finds two rises on top of each other that leave the first plateau's level and return to it.
/// Returns the number of raised plateaus, and the rises.
fn stacked_rises(
    plateaus: &[Plateau],
    is_certain: impl Fn(&Plateau) -> bool,
) -> Option<(usize, [Finding; 2])> {
    let base = plateaus[0];
    let steps = (3..=4)
        .filter_map(|count| plateaus.get(1..=count))
        .filter(|steps| steps[steps.len() - 1].jump < 0.0)
        .min_by(|a, b| remainder(&base, a).total_cmp(&remainder(&base, b)))?;
    let remainder = remainder(&base, steps);
    let is_clear = steps
        .iter()
        .all(|step| is_certain(step) && remainder < 0.4 * step.jump.abs());
    if !is_clear || !levels_follow(steps) {
        return None;
    }
    let rises = match steps.split_at(steps.iter().position(|step| step.jump < 0.0)?) {
        ([first, second], [end]) => [rise(first, end, first), rise(second, end, second)],
        ([start], [early, late]) => [rise(start, late, late), rise(start, early, early)],
        ([first, second], [early, late]) => {
            if mismatch(first, early).min(mismatch(second, late)) < mismatch(second, early) {
                [rise(first, early, first), rise(second, late, late)]
            } else {
                [rise(first, late, first), rise(second, early, second)]
            }
        }
        _ => return None,
    };
    Some((steps.len() - 1, rises))
}

/// Returns the milliseconds by which `steps` miss the level of `base` in the end.
fn remainder(base: &Plateau, steps: &[Plateau]) -> f64 {
    let by_jumps: f64 = steps.iter().map(|step| step.jump).sum();
    let by_levels = steps[steps.len() - 1].level - base.level;
    // A daily cycle moves the levels, and noise adds up in the jumps.
    by_jumps.abs().min(by_levels.abs())
}

/// Returns the milliseconds by which `down` fails to undo `up`, as an amount or as a factor.
fn mismatch(up: &Plateau, down: &Plateau) -> f64 {
    let scaled = up.jump * down.before / (up.before + up.jump);
    (up.jump + down.jump).abs().min((scaled + down.jump).abs())
}

/// Returns the rise between two steps, with the levels on both sides of the step `measure`.
fn rise(start: &Plateau, end: &Plateau, measure: &Plateau) -> Finding {
    let during = Plateau {
        end: end.start,
        level: measure.before + measure.jump.max(0.0),
        ..*start
    };
    temporary(measure.before + measure.jump.min(0.0), &during)
}

/// Counts the plateaus until the first rise is undone, if the steps between do not cancel.
fn overlapped_length(plateaus: &[Plateau], is_certain: impl Fn(&Plateau) -> bool) -> Option<usize> {
    let rise = plateaus[0].jump;
    let length = 1 + plateaus[1..]
        .iter()
        .take(MAX_OVERLAPPING_STEPS)
        .position(|later| agree(later.jump.abs(), rise, 1.1))?;
    let between = plateaus[1..length].iter().map(|plateau| plateau.jump);
    let smallest = between.clone().map(f64::abs).reduce(f64::min)?;
    let is_overlap = (rise + plateaus[length].jump).abs() < 0.25 * smallest.min(rise)
        && between.sum::<f64>().abs() > 0.5 * smallest
        && plateaus[..length]
            .iter()
            .all(|plateau| plateau.level > rise)
        && plateaus[..=length].iter().all(is_certain);
    (is_overlap && levels_follow(&plateaus[..=length])).then_some(length)
}

/// Bursts of jitter have steps too, but the levels do not follow them.
fn levels_follow(plateaus: &[Plateau]) -> bool {
    plateaus
        .iter()
        .all(|plateau| agree(plateau.level - plateau.before, plateau.jump, 1.5))
        && plateaus
            .windows(2)
            .all(|pair| agree(pair[1].level - pair[0].level, pair[1].jump, 1.5))
}
