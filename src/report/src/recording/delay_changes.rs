//! Interprets the delay segments of a path as temporary changes, lasting changes and drift.

use super::buckets::{between, medians};
use super::finding::Finding;
use super::plateau::{Plateau, agree, remove_overlaps, temporary};
use super::sample::{DAY, median, nanos, percentile, period, to_delay};
use super::segments::{DelayLog, SIGNIFICANT_ERRORS, StepLimits};
use super::steps::{WINDOWS, smallest_change};
use super::{Bucket, IncidentKind, Period};

/// Relative change that counts even if it is gradual. A daily cycle of 10 % stays below it.
const LARGE_CHANGE: f64 = 0.25;
/// Strength from which a step counts if something else confirms it.
const WEAK_STEP: f64 = 0.4;

pub(super) struct DelayAnalysis<'a> {
    pub log: &'a DelayLog,
    pub limits: StepLimits,
    pub buckets: &'a [Bucket],
    pub usual: f64,
    pub end: u64,
    pub needed_evidence: f64,
}

impl DelayAnalysis<'_> {
    /// Returns the size of a step that the path just reveals.
    pub(super) fn resolution(&self) -> f64 {
        let standard_error = self.log.noise() * (2.0 / WINDOWS[1] as f64).sqrt();
        self.limits.limit(1, self.usual, standard_error)
    }

    pub(super) fn findings(&self) -> Vec<Finding> {
        let mut plateaus = self.plateaus();
        self.confirm_weak_steps(&mut plateaus);
        self.merge_similar(&mut plateaus);
        let overlapping = remove_overlaps(&mut plateaus, |plateau| {
            plateau.is_abrupt()
                && !self.is_jitter(plateau.jump, plateau.before, plateau.samples)
                && self.log.evidence(plateau.jump, plateau.samples) > self.needed_evidence
        });
        let mut findings = Vec::new();
        // Short excursions go first, and those towards the usual delay last, so that the time
        // between two incidents is not taken for one.
        for spares_usual in [true, false] {
            for exponent in 2..40 {
                plateaus = self.remove_excursions(
                    &plateaus,
                    2.0_f64.powi(exponent),
                    spares_usual,
                    &mut findings,
                );
            }
            self.merge_similar(&mut plateaus);
        }
        let mut findings = fold_nested(findings);
        findings.extend(overlapping);
        let mut lasting = self.lasting_changes(&plateaus, &findings);
        if let Some(drift) = self.drift(&lasting) {
            lasting.retain(|finding| finding.class() != drift.class());
            lasting.push(drift);
        }
        findings.extend(lasting);
        findings
    }

    fn plateaus(&self) -> Vec<Plateau> {
        let segments = &self.log.segments;
        let ends = segments
            .iter()
            .skip(1)
            .map(|next| next.start)
            .chain([self.end]);
        let mut plateaus = Vec::new();
        for (segment, end) in segments.iter().zip(ends) {
            let mut plateau = Plateau {
                start: segment.start,
                end,
                samples: segment.samples,
                level: segment.level,
                before: segment.level,
                jump: 0.0,
                strength: 0.0,
            };
            if let Some(step) = &segment.step {
                plateau.before = step.before;
                plateau.jump = step.contrasts[1].size;
                plateau.strength = self.limits.strength(step);
                if step.follows_pause
                    && plateau.jump.abs() < LARGE_CHANGE * step.before + self.log.noise()
                {
                    plateau.strength = plateau.strength.min(0.9);
                }
            }
            plateaus.push(plateau);
        }
        plateaus
    }

    /// Accepts weak steps that shift the level of whole days, or that undo a significant step.
    fn confirm_weak_steps(&self, plateaus: &mut [Plateau]) {
        for index in 0..plateaus.len() {
            if (WEAK_STEP..1.0).contains(&plateaus[index].strength)
                && self.shifts_days(plateaus, index)
            {
                plateaus[index].strength = 1.0;
            }
        }
        let abrupt: Vec<usize> = (0..plateaus.len())
            .filter(|&index| plateaus[index].is_abrupt())
            .collect();
        for index in abrupt {
            let step = plateaus[index];
            if let Some(partner) = opposite_step(plateaus, &step)
                && !plateaus[partner].is_abrupt()
                && !agree(self.shift_of_days(step.start), step.jump, 1.6)
            {
                plateaus[partner].strength = 1.0;
            }
        }
    }

    fn shifts_days(&self, plateaus: &[Plateau], index: usize) -> bool {
        let step = plateaus[index];
        let shift = self.shift_of_days(step.start);
        shift.abs() > smallest_change(step.before)
            && agree(shift, step.jump, 1.7)
            && nearby(plateaus, step.start).all(|other| {
                plateaus[other].jump * step.jump <= 0.0 || plateaus[other].strength <= step.strength
            })
            && shift.abs() > 7.0 * self.usual_shift_of_days()
    }

    fn usual_shift_of_days(&self) -> f64 {
        let spread_out = self.buckets.iter().step_by(self.buckets.len() / 32 + 1);
        percentile(
            spread_out.map(|bucket| self.shift_of_days(nanos(bucket.first)).abs()),
            40,
        )
        .unwrap_or(0.0)
    }

    /// Compares the two days after `time` with the two before, which cancels a daily cycle.
    /// Returns zero if much of either is missing.
    fn shift_of_days(&self, time: u64) -> f64 {
        let [before, after] = [
            between(self.buckets, time.saturating_sub(2 * DAY), time),
            between(self.buckets, time, time.saturating_add(2 * DAY)),
        ]
        .map(|buckets| {
            let covered = buckets.last()?.last.saturating_sub(buckets[0].first);
            (nanos(covered) >= DAY / 2 * 3).then(|| trimmed_mean(buckets))
        });
        before
            .zip(after)
            .map_or(0.0, |(before, after)| after - before)
    }

    /// Removes the boundaries that are neither abrupt nor large, the smallest first.
    fn merge_similar(&self, plateaus: &mut Vec<Plateau>) {
        for share in [0.2, 0.4, 0.6, 0.8, 1.0, 1.0] {
            plateaus.dedup_by(|later, earlier| {
                let is_similar = !later.is_abrupt()
                    && (later.level - earlier.level).abs()
                        < share * self.gradual_limit(earlier, later);
                if is_similar {
                    earlier.absorb(later);
                }
                is_similar
            });
        }
    }

    fn gradual_limit(&self, a: &Plateau, b: &Plateau) -> f64 {
        let standard_error = self.log.noise() * (a.samples.recip() + b.samples.recip()).sqrt();
        (LARGE_CHANGE * a.level.min(b.level)).max(1.0) + SIGNIFICANT_ERRORS * standard_error
    }

    /// Turns peaks and dips of at most `max_samples` into findings, and returns the other plateaus.
    fn remove_excursions(
        &self,
        plateaus: &[Plateau],
        max_samples: f64,
        spares_usual: bool,
        findings: &mut Vec<Finding>,
    ) -> Vec<Plateau> {
        let mut kept: Vec<Plateau> = Vec::new();
        for &next in plateaus {
            kept.push(next);
            while let [.., before, during, after] = kept[..] {
                let is_usual = [before, after].iter().all(|side| {
                    (during.level - self.usual).abs() < (side.level - self.usual).abs()
                });
                let sides = before.samples + after.samples;
                let is_most_of_the_time = if during.level < before.level {
                    during.samples > sides
                } else {
                    // A window around an incident has only a few normal samples.
                    sides > 2.0 * WINDOWS[1] as f64 && during.samples > 10.0 * sides
                };
                if during.samples > max_samples
                    || (is_usual && (spares_usual || is_most_of_the_time))
                {
                    break;
                }
                let Some(rest) = self.without_excursion(before, &during, after) else {
                    break;
                };
                findings.extend(self.temporary_change(&before, &during, &after));
                kept.truncate(kept.len() - 3);
                kept.extend(rest);
            }
        }
        kept
    }

    /// Returns the plateaus that remain, or `None` if `during` is no excursion.
    fn without_excursion(
        &self,
        mut before: Plateau,
        during: &Plateau,
        mut after: Plateau,
    ) -> Option<Vec<Plateau>> {
        let rise = during.rise_from(&before);
        let fall = after.rise_from(during);
        if rise * fall >= 0.0 {
            return None;
        }
        let remainder = after.level - before.level;
        let is_step = (during.is_abrupt() || after.is_abrupt())
            && remainder.abs() > self.resolution()
            && agree(rise + fall, remainder, 2.0);
        if !is_step && remainder.abs() < self.gradual_limit(&before, &after) {
            before.absorb(&after);
            return Some(vec![before]);
        }
        if during.is_long() && !agree(rise, -fall, 1.5) {
            return None;
        }
        // The excursion joins the nearer of the two levels.
        if remainder * rise > 0.0 {
            after.start = during.start;
            after.samples += during.samples;
            after.strength = during.strength;
        } else {
            before.end = during.end;
            before.samples += during.samples;
        }
        after.before = before.level;
        after.jump = remainder;
        Some(vec![before, after])
    }

    fn temporary_change(
        &self,
        before: &Plateau,
        during: &Plateau,
        after: &Plateau,
    ) -> Option<Finding> {
        let rise = during.rise_from(before);
        let height = rise.abs().min(after.rise_from(during).abs());
        let usual = if during.is_long() || agree(during.level - before.level, rise, 1.2) {
            before.level
        } else {
            during.before
        };
        let size = during.level - usual;
        // The end of a burst of jitter is a step down, but not to a new level.
        let is_return = size < 0.0
            && during.level
                > before.level.min(after.level).max(self.usual) - smallest_change(usual);
        let is_significant = size / rise > 0.4
            && !is_return
            && !self.is_jitter(size, usual, during.samples)
            && size.abs() > smallest_change(usual)
            && self.log.evidence(height, during.samples) > self.needed_evidence;
        is_significant.then(|| temporary(usual, during))
    }

    fn is_jitter(&self, size: f64, usual: f64, samples: f64) -> bool {
        samples < WINDOWS[2] as f64
            && size.abs() < 0.5 * usual
            && self.limits.is_routine(size)
            && self.log.is_common_spike(size)
    }

    fn lasting_changes(&self, plateaus: &[Plateau], excursions: &[Finding]) -> Vec<Finding> {
        let settled = without_transitions(plateaus);
        let mut findings = Vec::new();
        for (index, (old, new)) in settled.iter().zip(settled.iter().skip(1)).enumerate() {
            let shift = new.level - old.level;
            let rise = new.rise_from(old);
            let is_confirmed = shift / rise > 0.5
                || (new.strength > 2.0
                    && !self.log.is_common_spike(rise)
                    && !(old.is_long() && new.is_long()));
            if !is_confirmed
                || rise.abs() < smallest_change(old.level.min(new.level))
                || self.log.evidence(rise, old.samples.min(new.samples)) < self.needed_evidence
            {
                continue;
            }
            let levels = if agree(shift, rise, 1.5) {
                [old.level, new.level]
            } else {
                [new.before, new.before + rise]
            };
            let [before, after] = levels.map(to_delay);
            // The recording may start or end in the middle of a recurring change.
            let opening = temporary(new.level, old);
            let closing = temporary(old.level, new);
            findings.push(if index == 0 && recurs(&opening, excursions) {
                opening
            } else if recurs(&closing, excursions) {
                closing
            } else if new.is_abrupt() {
                Finding::new(
                    IncidentKind::LastingChange { before, after },
                    period(new.start, self.end),
                )
            } else {
                Finding::new(
                    IncidentKind::Drift { before, after },
                    period(new.start, new.end),
                )
            });
        }
        findings
    }

    /// Compares the first day with the last, apart from the steps between them.
    fn drift(&self, lasting: &[Finding]) -> Option<Finding> {
        let start = nanos(self.buckets.first()?.first);
        let length = self.end - start;
        let has_days = length >= 3 * DAY;
        let edge = if has_days {
            // A few wide buckets would show the phase of a daily cycle.
            DAY.max(length / (self.buckets.len() as u64 / 10).clamp(3, 30))
        } else {
            length / 10
        };
        let before = median(medians(between(self.buckets, start, start + edge)))?;
        let after = median(medians(between(self.buckets, self.end - edge, self.end)))?;
        let stepped: f64 = lasting
            .iter()
            .filter(|finding| matches!(finding.kind, IncidentKind::LastingChange { .. }))
            .map(Finding::shift)
            .sum();
        let size = after - before - stepped;
        let share = if has_days { 0.15 } else { LARGE_CHANGE };
        let limit = (share * before.max(before + stepped)).max(1.0) + self.log.noise();
        // Drift passes through the levels between its ends, which a step does not.
        let on_the_way: Vec<&Bucket> = self
            .buckets
            .iter()
            .filter(|bucket| {
                bucket.delay.is_some_and(|delay| {
                    (0.1..0.9)
                        .contains(&((delay.median.as_millis_f64() - before) / (after - before)))
                })
            })
            .collect();
        let is_drift = size.abs() > limit
            && agree(size, after - before, 2.0)
            && on_the_way.len() >= (self.buckets.len() / 5).max(20);
        is_drift.then(|| {
            Finding::new(
                IncidentKind::Drift {
                    before: to_delay(before),
                    after: to_delay(after),
                },
                Period {
                    start: on_the_way[0].first,
                    end: on_the_way[on_the_way.len() - 1].last,
                },
            )
        })
    }
}

/// Returns the step that undoes `step`, unless several could, as in a daily cycle.
fn opposite_step(plateaus: &[Plateau], step: &Plateau) -> Option<usize> {
    let opposite =
        nearby(plateaus, step.start).filter(|&index| plateaus[index].jump * step.jump < 0.0);
    let best = opposite
        .clone()
        .filter(|&index| agree(-plateaus[index].jump, step.jump, 1.7))
        .max_by(|&a, &b| plateaus[a].strength.total_cmp(&plateaus[b].strength))?;
    let strength = plateaus[best].strength;
    let has_rival = opposite
        .filter(|&index| index != best)
        .any(|index| (0.8 * strength..1.0).contains(&plateaus[index].strength));
    (strength >= WEAK_STEP && !has_rival).then_some(best)
}

/// Returns the mean delay without the highest tenth, as a bucket of one sample may be a spike.
fn trimmed_mean(buckets: &[Bucket]) -> f64 {
    let ceiling = percentile(medians(buckets), 90).unwrap_or(0.0);
    let kept: Vec<f64> = medians(buckets).filter(|&delay| delay <= ceiling).collect();
    kept.iter().sum::<f64>() / kept.len().max(1) as f64
}

/// Joins the stairs of a ramp into one step at its start.
fn without_transitions(plateaus: &[Plateau]) -> Vec<Plateau> {
    let mut settled: Vec<Plateau> = plateaus.iter().take(2).copied().collect();
    for three in plateaus.windows(3) {
        let next = three[2];
        let rise = next.rise_from(&three[1]);
        let is_stair =
            three[1].samples < WINDOWS[2] as f64 && three[1].rise_from(&three[0]) * rise > 0.0;
        match settled.last_mut() {
            Some(ramp) if is_stair => {
                ramp.absorb(&next);
                ramp.level = next.level;
                ramp.jump = next.level - ramp.before;
            }
            _ => settled.push(next),
        }
    }
    settled
}

/// Returns the plateaus that start within two days of `time`.
fn nearby(plateaus: &[Plateau], time: u64) -> std::ops::Range<usize> {
    let [first, last] = [time.saturating_sub(2 * DAY), time.saturating_add(2 * DAY)]
        .map(|limit| plateaus.partition_point(|plateau| plateau.start < limit));
    first..last
}

fn recurs(finding: &Finding, excursions: &[Finding]) -> bool {
    let mut similar = excursions.iter().filter(|other| {
        agree(other.shift(), finding.shift(), 5.0)
            && finding.period.length() < 2 * other.period.length()
    });
    similar.nth(1).is_some()
}

/// Folds the ups and downs within an excursion into it. A far larger one stays apart, and so does
/// a brief one within days.
fn fold_nested(mut excursions: Vec<Finding>) -> Vec<Finding> {
    excursions.sort_by_key(|finding| (finding.period.start, std::cmp::Reverse(finding.period.end)));
    excursions.dedup_by(|inner, outer| {
        let is_major = 3 * inner.period.length() >= outer.period.length();
        let is_part = inner.period.end <= outer.period.end
            && inner.shift().abs() <= 2.0 * outer.shift().abs()
            && (is_major || nanos(outer.period.length()) <= DAY);
        if is_part
            && is_major
            && inner.class() == outer.class()
            && let IncidentKind::TemporaryChange { during, .. } = &mut outer.kind
            && let Some(peak) = inner.delay_change()
        {
            *during = peak.after;
        }
        is_part
    });
    excursions
}
