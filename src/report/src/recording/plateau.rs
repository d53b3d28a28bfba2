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
        let Some(length) = overlapped_length(&plateaus[first..], &is_certain) else {
            first += 1;
            continue;
        };
        let last = first + length;
        let rise = Plateau {
            end: plateaus[last].start,
            level: plateaus[first].before + plateaus[first].jump,
            ..plateaus[first]
        };
        findings.push(temporary(rise.before, &rise));
        for plateau in &mut plateaus[first..last] {
            plateau.level -= rise.jump;
            plateau.before -= rise.jump;
        }
        for index in [last, first] {
            let later = plateaus.remove(index);
            plateaus[index - 1].absorb(&later);
        }
    }
    findings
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
    // Bursts of jitter have steps too, but the levels do not follow them.
    let levels_follow = plateaus[..=length]
        .iter()
        .all(|plateau| agree(plateau.level - plateau.before, plateau.jump, 1.5))
        && plateaus[..=length]
            .windows(2)
            .all(|pair| agree(pair[1].level - pair[0].level, pair[1].jump, 1.5));
    (is_overlap && levels_follow).then_some(length)
}
