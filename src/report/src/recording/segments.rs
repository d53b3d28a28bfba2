//! Summarises the delay of a path as a bounded number of segments, and learns its usual noise.

use super::IncidentKind;
use super::finding::Finding;
use super::sample::{DAY, HOUR, Sample, median, period, to_delay};
use super::steps::{self, Contrast, MIN_SAMPLES, Series, WINDOWS, smallest_change};

/// Standard errors that noise does not reach in billions of samples.
pub(super) const SIGNIFICANT_ERRORS: f64 = 7.0;
/// Relative change that ends a segment without a step, so that gradual changes are kept too.
const WANDER: f64 = 0.1;
/// Number of days from which a typical one is known.
const MIN_DAYS: usize = 5;
const REMEMBERED_DAYS: usize = 32;
/// Smallest height of a surge, in milliseconds.
const MIN_SURGE: f64 = 10.0;

/// A candidate for a step.
#[derive(Debug, Clone, Copy)]
pub(super) struct Step {
    pub before: f64,
    pub contrasts: [Contrast; WINDOWS.len()],
    pub follows_pause: bool,
}

/// Consecutive samples at about the same level. Lasts until the next segment.
#[derive(Debug, Clone)]
pub(super) struct Segment {
    pub start: u64,
    pub samples: f64,
    pub level: f64,
    pub step: Option<Box<Step>>,
}

impl Segment {
    /// Rates the boundary to the previous segment. Noise and a daily cycle stay below 1.
    fn importance(&self, previous: &Self, noise: f64) -> f64 {
        let level = self.level.min(previous.level);
        let samples = self.samples.min(previous.samples);
        let limit = (0.3 * level).max(1.0) + SIGNIFICANT_ERRORS * noise / samples.sqrt();
        let gradual = (self.level - previous.level).abs() / limit;
        let abrupt = self.step.as_ref().map_or(0.0, |step| {
            let contrast = step.contrasts[1];
            contrast.size.abs()
                / (smallest_change(level) + SIGNIFICANT_ERRORS * contrast.standard_error)
        });
        gradual.max(abrupt)
    }
}

#[derive(Debug, Default)]
pub(super) struct DelayLog {
    pub segments: Vec<Segment>,
    /// Pairs of samples at twice the level or more, which count only if other paths share them.
    pub surges: Vec<Finding>,
    pub dropped: usize,
    /// Largest contrast of recent days, for each window.
    daily_maxima: Vec<(u64, [f64; WINDOWS.len()])>,
    /// Number of samples by [`residual_bin`].
    residuals: [u64; 32],
    samples: f64,
    noise_sum: f64,
    slow_noise: f64,
}

impl DelayLog {
    /// Adds a batch that is sorted by time and includes its context.
    pub(super) fn add(&mut self, batch: &[Sample]) {
        let samples: Vec<&Sample> = batch.iter().filter(|sample| sample.has_delay()).collect();
        let times: Vec<u64> = samples.iter().map(|sample| sample.at).collect();
        let raw: Vec<f64> = samples
            .iter()
            .map(|sample| f64::from(sample.delay))
            .collect();
        let series = Series::new(&raw);
        let pauses = steps::pauses(&times);
        let cuts = series.cuts(&pauses);
        self.note_daily_maxima(&series, &times);
        self.note_surges(&series, &samples);
        if self.daily_maxima.len() < MIN_DAYS {
            self.slow_noise = self.slow_noise.max(series.slow_noise());
        }

        for (number, stretch) in cuts.windows(2).enumerate() {
            let mut open: Option<Segment> = None;
            for index in stretch[0]..stretch[1] {
                if samples[index].is_context {
                    self.segments.extend(open.take());
                    continue;
                }
                self.samples += 1.0;
                self.noise_sum += series.noise[index];
                self.residuals[residual_bin(series.residuals[index])] += 1;
                let ahead = index..stretch[1].min(index + WINDOWS[1]);
                self.segments.extend(open.take_if(|segment| {
                    let limit = (WANDER * segment.level)
                        .max(0.5)
                        .max(2.0 * series.noise[index]);
                    ahead.len() == WINDOWS[1]
                        && segment.samples >= WINDOWS[1] as f64
                        && (series.mean(ahead) - segment.level).abs() > limit
                }));
                let segment = open.get_or_insert_with(|| Segment {
                    start: times[index],
                    samples: 0.0,
                    level: 0.0,
                    step: None,
                });
                segment.samples += 1.0;
                segment.level += (series.values[index] - segment.level) / segment.samples;
                if number > 0 && index == stretch[0] {
                    let previous = cuts[number - 1];
                    segment.step = Some(Box::new(Step {
                        before: series.mean(previous.max(index.saturating_sub(WINDOWS[1]))..index),
                        contrasts: WINDOWS
                            .map(|window| series.contrast(index, window, previous..stretch[1])),
                        follows_pause: pauses.binary_search(&index).is_ok(),
                    }));
                }
            }
            self.segments.extend(open);
        }
    }

    fn note_surges(&mut self, series: &Series, samples: &[&Sample]) {
        for (index, run) in samples.windows(3).enumerate() {
            let level = series.values[index].max(series.values[index + 1]);
            let delay = f64::from(run[0].delay.min(run[1].delay));
            let limit = level.max(MIN_SURGE) + SIGNIFICANT_ERRORS * series.noise[index];
            if !run[0].is_context && delay - level > limit {
                let kind = IncidentKind::TemporaryChange {
                    usual: to_delay(level),
                    during: to_delay(delay),
                };
                self.surges
                    .push(Finding::new(kind, period(run[0].at, run[2].at)));
            }
        }
    }

    fn note_daily_maxima(&mut self, series: &Series, times: &[u64]) {
        let mut end = 0;
        for group in times.chunk_by(|a, b| a / DAY == b / DAY) {
            let day = group[0] / DAY;
            let start = end;
            end += group.len();
            let mut maxima = match self.daily_maxima.iter().position(|entry| entry.0 == day) {
                Some(position) => self.daily_maxima.remove(position).1,
                None => [0.0; WINDOWS.len()],
            };
            for (maximum, window) in maxima.iter_mut().zip(WINDOWS) {
                *maximum = maximum.max(series.largest_contrast(start..end, window));
            }
            if self.daily_maxima.len() == REMEMBERED_DAYS {
                self.daily_maxima.remove(0);
            }
            self.daily_maxima.push((day, maxima));
        }
    }

    /// Merges segments across the least important boundaries until `limit` remain.
    pub(super) fn shrink(&mut self, limit: usize) {
        self.segments.sort_by_key(|segment| segment.start);
        let noise = self.noise();
        let mut threshold = 0.05;
        while self.segments.len() > limit {
            let mut excess = self.segments.len() - limit;
            self.segments.dedup_by(|later, earlier| {
                let importance = later.importance(earlier, noise);
                if excess == 0 || importance > threshold {
                    return false;
                }
                excess -= 1;
                self.dropped += usize::from(importance > 1.0);
                earlier.samples += later.samples;
                earlier.level += (later.level - earlier.level) * later.samples / earlier.samples;
                true
            });
            threshold *= 1.5;
        }
        self.segments.shrink_to(limit);
        self.surges.sort_by(|a, b| b.shift().total_cmp(&a.shift()));
        self.surges.truncate(limit / 4);
    }

    pub(super) fn noise(&self) -> f64 {
        self.noise_sum / self.samples.max(1.0)
    }

    /// Returns minus the logarithm of the chance that `samples` spikes in a row imitate a change.
    pub(super) fn evidence(&self, size: f64, samples: f64) -> f64 {
        if samples < MIN_SAMPLES as f64 {
            return 0.0;
        }
        samples * (self.samples / (self.spikes(size) + 0.1)).max(1.2).ln()
    }

    pub(super) fn is_common_spike(&self, size: f64) -> bool {
        self.spikes(size) > 0.02 * self.samples
    }

    /// Returns the number of single samples that stand out by about `size` or more.
    fn spikes(&self, size: f64) -> f64 {
        self.residuals[residual_bin(0.6 * size.abs())..]
            .iter()
            .sum::<u64>() as f64
    }

    pub(super) fn limits(&self, interval: u64) -> StepLimits {
        StepLimits {
            interval,
            slow_noise: self.slow_noise,
            routine: std::array::from_fn(|scale| {
                // A neighbouring step may cut a window down to the size of a smaller one.
                median(
                    self.daily_maxima
                        .iter()
                        .map(|entry| entry.1[..=scale].iter().copied().fold(0.0, f64::max)),
                )
                .filter(|&size| size > 0.0 && self.daily_maxima.len() >= MIN_DAYS)
            }),
        }
    }
}

/// Bins are half an octave wide, from a quarter of a millisecond.
fn residual_bin(ms: f64) -> usize {
    let bin = (ms.to_bits() >> 51).saturating_sub(0.25_f64.to_bits() >> 51);
    usize::try_from(bin).map_or(31, |bin| bin.min(31))
}

/// The sizes from which steps of a path are significant.
pub(super) struct StepLimits {
    interval: u64,
    slow_noise: f64,
    /// Largest contrast of a typical day, which covers daily cycles and correlated noise.
    routine: [Option<f64>; WINDOWS.len()],
}

impl StepLimits {
    /// Returns `true` if a typical day has a step of a similar size.
    pub(super) fn is_routine(&self, size: f64) -> bool {
        self.routine[0].is_some_and(|routine| size.abs() < 3.0 * routine)
    }

    pub(super) fn limit(&self, scale: usize, level: f64, standard_error: f64) -> f64 {
        let hours = WINDOWS[scale] as f64 * self.interval as f64 / HOUR as f64;
        // A daily cycle of 10 % moves the delay by less than 3 % in an hour.
        let cycle = level * (0.03 * hours).min(0.22) + 5.0 * standard_error;
        // Large steps count even if they happen every day.
        let ordinary = match self.routine[scale] {
            Some(routine) => (2.5 * routine).min(cycle + 0.12 * level),
            None => cycle + (4.0 * self.slow_noise).clamp(0.02 * level, 0.15 * level),
        };
        ordinary
            .max(SIGNIFICANT_ERRORS * standard_error)
            .max(smallest_change(level))
    }

    /// Returns the size of a step as a multiple of the limit, in the window that shows it best.
    pub(super) fn strength(&self, step: &Step) -> f64 {
        step.contrasts
            .iter()
            .enumerate()
            .map(|(scale, contrast)| {
                let level = (step.before + contrast.size.min(0.0)).max(0.0);
                contrast.size.abs() / self.limit(scale, level, contrast.standard_error)
            })
            .fold(0.0, f64::max)
    }
}
