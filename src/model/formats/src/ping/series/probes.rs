//! Recovers the probes of a run from its lines. A lost probe may leave only a gap in the sequence
//! numbers, which wrap at 65,536.

use std::time::Duration;

use longhaul_core::units::Rtt;

use super::TooManyProbes;
use super::runs::{Mark, Run};

const SEQUENCE_NUMBERS: u64 = 1 << 16;
/// Seconds by which a line may be off its schedule. A router gives up on a host after three.
const SLACK: f64 = 4.0;
/// Seconds for which a reply or an error may be under way.
const MAX_LATENESS: f64 = 120.0;
/// Number of lines over which the interval is measured, as times may be whole seconds.
const BASELINE: usize = 16;
/// Share of its deviation from the schedule that a probe keeps, for the same reason.
const SLEW: f64 = 0.125;
/// Relative error of the schedule over a long outage.
const MAX_DRIFT: f64 = 0.1;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ProbeOutcome {
    /// The round trip is `None` if the line has no valid one.
    Answered(Option<Rtt>),
    Lost,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Probe {
    /// The time at which the probe was sent.
    pub at: Duration,
    pub outcome: ProbeOutcome,
}

/// Returns the probes of a run in order, and subtracts their number from the `budget`.
pub(super) fn recover(run: &Run, budget: &mut u64) -> Result<Vec<Probe>, TooManyProbes> {
    let Some((first, rest)) = run.marks.split_first() else {
        return Ok(Vec::new());
    };
    let mut schedule = Schedule {
        interval: interval(&run.marks),
        probes: Vec::new(),
        sequence: first.sequence,
        budget,
    };

    let first_number = first_number(run);
    let earlier = (run.name.as_ref()).map_or(0, |_| first.sequence.saturating_sub(first_number));
    let start = schedule.sent_at(first) - f64::from(earlier) * schedule.interval;
    schedule.add_lost(earlier.into(), start, schedule.interval)?;
    schedule.push(schedule.sent_at(first), first.outcome)?;
    for mark in rest {
        schedule.add(mark)?;
    }

    if let Some(sent) = run.sent {
        let counted = u64::from(schedule.sequence) + 1 - u64::from(first_number);
        // A run whose start was rotated away does not show its first number.
        let lost = sent.saturating_sub(run.received.unwrap_or(0));
        let later = lost.min(sent.saturating_sub(counted) % SEQUENCE_NUMBERS);
        let start = schedule.last_time() + schedule.interval;
        schedule.add_lost(later, start, schedule.interval)?;
    }
    Ok(schedule.probes)
}

/// Returns the number of a run's first probe. iputils counts from 1; GNU, BSD and macOS from 0.
fn first_number(run: &Run) -> u16 {
    let mut first_marks = run.marks.iter().take(BASELINE);
    u16::from(run.name.is_none() || first_marks.all(|mark| mark.sequence > 0))
}

/// Returns the usual number of seconds between two probes.
fn interval(marks: &[Mark]) -> f64 {
    let distance = BASELINE.min(marks.len() / 2).max(1);
    let mut intervals: Vec<f64> = (marks.iter().zip(marks.iter().skip(distance)))
        .filter(|(earlier, later)| later.sequence > earlier.sequence && later.at > earlier.at)
        .map(|(earlier, later)| {
            let elapsed = later.at.saturating_sub(earlier.at).as_secs_f64();
            elapsed / f64::from(later.sequence - earlier.sequence)
        })
        .collect();
    intervals.sort_unstable_by(f64::total_cmp);
    intervals.get(intervals.len() / 2).copied().unwrap_or(1.0)
}

/// The probes so far. Times are seconds since the Unix epoch.
struct Schedule<'a> {
    interval: f64,
    probes: Vec<Probe>,
    /// The number of the last probe.
    sequence: u16,
    budget: &'a mut u64,
}

impl Schedule<'_> {
    fn sent_at(&self, mark: &Mark) -> f64 {
        mark.at.as_secs_f64()
            - match mark.outcome {
                ProbeOutcome::Answered(time) => {
                    time.map_or(0.0, |time| time.as_duration().as_secs_f64())
                }
                // `ping -O` prints the line before it sends the next probe.
                ProbeOutcome::Lost => self.interval,
            }
    }

    fn last_time(&self) -> f64 {
        let last = self.probes.last();
        last.map_or(0.0, |probe| probe.at.as_secs_f64())
    }

    fn push(&mut self, at: f64, outcome: ProbeOutcome) -> Result<(), TooManyProbes> {
        *self.budget = self.budget.checked_sub(1).ok_or(TooManyProbes)?;
        let at = Duration::try_from_secs_f64(at).unwrap_or_default();
        self.probes.push(Probe { at, outcome });
        Ok(())
    }

    fn add_lost(&mut self, count: u64, start: f64, step: f64) -> Result<(), TooManyProbes> {
        if count > *self.budget {
            return Err(TooManyProbes);
        }
        (0..count).try_for_each(|index| self.push(start + index as f64 * step, ProbeOutcome::Lost))
    }

    fn add(&mut self, mark: &Mark) -> Result<(), TooManyProbes> {
        let sent_at = self.sent_at(mark);
        if self.complete_earlier(mark, sent_at) {
            return Ok(());
        }

        let last = self.last_time();
        let steps = self.steps_to(mark.sequence, sent_at - last);
        self.sequence = mark.sequence;
        // Otherwise `ping` has started anew.
        let Some(steps) = steps else {
            return self.push(sent_at, mark.outcome);
        };

        let planned = steps as f64 * self.interval;
        let deviation = sent_at - last - planned;
        let at = if deviation.abs() <= SLACK {
            last + (planned + SLEW * deviation).max(planned / 2.0)
        } else {
            sent_at
        };
        // The time beyond the schedule is a gap, as when the machine was suspended.
        let step = if deviation <= SLACK + MAX_DRIFT * planned {
            (at - last) / steps as f64
        } else {
            self.interval
        };
        self.add_lost(steps - 1, last + step, step)?;
        self.push(at, mark.outcome)
    }

    /// Enters a late reply or error. Returns `false` if the line is not about a known probe.
    fn complete_earlier(&mut self, mark: &Mark, sent_at: f64) -> bool {
        let age = usize::from(self.sequence.wrapping_sub(mark.sequence));
        let Some(probe) = self.probes.iter_mut().rev().nth(age) else {
            return false;
        };
        let distance = (sent_at - probe.at.as_secs_f64()).abs();

        match (probe.outcome, mark.outcome) {
            (_, ProbeOutcome::Lost) => distance <= MAX_LATENESS,
            (ProbeOutcome::Lost, answer) if distance <= SLACK + self.interval => {
                probe.outcome = answer;
                true
            }
            _ => false,
        }
    }

    /// Returns the number of probes up to `sequence`, if the `elapsed` seconds agree with it.
    #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)] // the cast saturates
    fn steps_to(&self, sequence: u16, elapsed: f64) -> Option<u64> {
        let distance = u64::from(sequence.wrapping_sub(self.sequence));
        let missing = elapsed / self.interval - distance as f64;
        let wraps = (missing / SEQUENCE_NUMBERS as f64).round() as u64;
        let steps = distance.saturating_add(wraps.saturating_mul(SEQUENCE_NUMBERS));

        // A pause leaves the numbers in order, whatever its length.
        let is_brief = (1..=BASELINE as u64).contains(&distance);
        let planned = steps as f64 * self.interval;
        if is_brief {
            Some(distance)
        } else {
            let is_on_schedule = (elapsed - planned).abs() <= SLACK + MAX_DRIFT * planned;
            (steps > 0 && is_on_schedule).then_some(steps)
        }
    }
}
