//! Finds periods in which a path lost more probes than its background loss explains.

use std::ops::Range;
use std::time::Duration;

use super::finding::Finding;
use super::sample::{HOUR, Sample, median, period, to_probability};
use super::{Bucket, IncidentKind, Period};

/// Loss of a healthy path.
const STRAY_LOSS: f64 = 0.001;
/// Background loss from which a path counts as always lossy.
const CHRONIC_LOSS: f64 = 0.0075;
/// Loss that the search for bursts is most sensitive to.
const BURST_LOSS: f64 = 0.04;
/// Loss at which a sample may lose all its probes by chance.
pub(super) const HEAVY_LOSS: f64 = 0.25;
/// Log-likelihood ratio that ends a burst, or lets it support those of other paths.
const WEAK_EVIDENCE: f64 = 6.0;
/// Number of probes that a burst would have lost since its last loss, from which it is over.
const MISSING_LOSSES: f64 = 4.0;
/// Number of missed samples from which a gap ends a burst.
const PAUSE: u64 = 3;

/// Consecutive samples. The counts leave out outages, which are no evidence of partial loss.
#[derive(Debug, Clone, Default)]
struct Burst {
    range: Range<usize>,
    samples: f64,
    lossy_samples: f64,
    loss_sum: f64,
    /// Zero if the file does not state it.
    probes: f64,
    /// Loss of the longer burst of which this one is a peak.
    surrounding: Option<f64>,
    /// Too few samples follow to show that the burst is over.
    is_open: bool,
}

impl Burst {
    fn new(samples: &[Sample], range: Range<usize>) -> Self {
        let mut burst = Self {
            range: range.start..range.start,
            ..Self::default()
        };
        burst.extend_to(samples, range.end);
        burst
    }

    fn extend_to(&mut self, samples: &[Sample], end: usize) {
        let added = &samples[self.range.end..end.max(self.range.end)];
        self.range.end += added.len();
        for sample in added.iter().filter(|sample| is_partial(sample)) {
            self.samples += 1.0;
            self.lossy_samples += f64::from(sample.loss > 0.0);
            self.loss_sum += f64::from(sample.loss);
            self.probes += f64::from(sample.probes);
        }
    }

    fn loss(&self) -> f64 {
        self.loss_sum / self.samples.max(1.0)
    }

    /// Returns the Poisson log-likelihood ratio against the `background` loss.
    fn evidence(&self, background: f64, assumed_probes: f64) -> f64 {
        let expected = self
            .surrounding
            .map_or(background, |loss| background.max(2.0 * loss));
        let loss = self.loss().max(expected);
        let probes = if self.probes > 0.0 {
            self.probes
        } else {
            self.samples * assumed_probes
        };
        probes * (loss * (loss / expected).ln() - loss + expected)
    }

    /// Absorbs a later burst if the lull between the two is plausible at their rates of loss.
    fn try_absorb(&mut self, later: &Self, samples: &[Sample]) -> bool {
        let lull = later.range.start.saturating_sub(self.range.end) as f64;
        let smaller = self.lossy_samples.min(later.lossy_samples);
        let is_continuation = self.surrounding.is_some() == later.surrounding.is_some()
            && lull * self.lossy_samples / self.samples
                < (2.0 * smaller).min(12.0 + smaller / 10.0)
            && lull < self.samples.max(later.samples)
            && (0.2..5.0).contains(&(self.loss() / later.loss()));
        if is_continuation {
            self.extend_to(samples, later.range.end);
        }
        is_continuation
    }
}

/// Returns the fewest probes that can give `loss`: 30 % takes ten.
fn fewest_probes(loss: f64) -> f64 {
    (1..=20)
        .map(f64::from)
        .find(|probes| (probes * loss - (probes * loss).round().max(1.0)).abs() < 1e-3)
        .unwrap_or(loss.recip())
}

fn is_partial(sample: &Sample) -> bool {
    sample.has_loss() && !sample.is_outage
}

/// Splits the samples at the pauses of the recording.
fn stretches(samples: &[Sample], ends: &[u64]) -> Vec<Range<usize>> {
    let mut stretches: Vec<Range<usize>> = Vec::new();
    let measured = (0..samples.len()).filter(|index| samples[*index].is_measured());
    for index in measured {
        let continues = |stretch: &Range<usize>| {
            let last = stretch.end - 1;
            let missed = samples[index].at.saturating_sub(ends[last]);
            missed / PAUSE < ends[last] - samples[last].at
        };
        match stretches.last_mut() {
            Some(stretch) if continues(stretch) => stretch.end = index + 1,
            _ => stretches.push(index..index + 1),
        }
    }
    stretches
}

#[derive(Debug, Default)]
pub(super) struct LossLog {
    bursts: Vec<Burst>,
    /// Fewest probes that explain the losses, which stands in for a missing number of probes.
    granularity: f64,
    samples: f64,
    loss_sum: f64,
    probes: f64,
}

impl LossLog {
    /// Finds the bursts in samples that are sorted by time. `ends` has the ends of their periods.
    pub(super) fn new(samples: &[Sample], ends: &[u64]) -> Self {
        let mut log = Self::default();
        for sample in samples.iter().filter(|sample| sample.has_loss()) {
            log.samples += 1.0;
            log.loss_sum += f64::from(sample.loss);
            log.probes += f64::from(sample.probes);
            if sample.loss > 0.0 {
                log.granularity = log.granularity.max(fewest_probes(f64::from(sample.loss)));
            }
        }

        let stretches = stretches(samples, ends);
        for (index, stretch) in stretches.iter().enumerate() {
            let mut bursts = log.bursts_in(samples, stretch.clone());
            if index + 1 == stretches.len() {
                log.mark_open_bursts(&mut bursts, samples.len());
            }
            log.bursts.append(&mut bursts);
        }
        log
    }

    fn bursts_in(&self, samples: &[Sample], stretch: Range<usize>) -> Vec<Burst> {
        let mut bursts = Vec::new();
        let mut peaks = Vec::new();
        for rough in self.search(samples, stretch, STRAY_LOSS, BURST_LOSS) {
            let loss = Burst::new(samples, rough.clone()).loss();
            // A search at the burst's own rate trims stray losses from its ends.
            let trimmed = self.search(samples, rough.clone(), STRAY_LOSS, loss.max(BURST_LOSS));
            bursts.extend(trimmed.into_iter().map(|range| Burst::new(samples, range)));

            for range in self.search(samples, rough, loss, 6.0 * loss) {
                let peak = Burst {
                    surrounding: Some(loss),
                    ..Burst::new(samples, range)
                };
                if peak.evidence(STRAY_LOSS, self.assumed_probes()) > WEAK_EVIDENCE {
                    peaks.push(peak);
                }
            }
        }

        for list in [&mut bursts, &mut peaks] {
            list.dedup_by(|later, earlier| earlier.try_absorb(later, samples));
        }
        // A peak that is a whole burst would be named twice.
        peaks.retain(|peak| {
            let same_start = bursts.binary_search_by_key(&peak.range.start, |own| own.range.start);
            !same_start.is_ok_and(|index| bursts[index].range == peak.range)
        });
        bursts.append(&mut peaks);
        bursts
    }

    fn mark_open_bursts(&self, bursts: &mut [Burst], samples: usize) {
        for burst in bursts {
            let probes = match burst.probes / burst.samples {
                stated if stated > 0.0 => stated,
                _ => self.assumed_probes(),
            };
            let later = samples - burst.range.end;
            burst.is_open = later as f64 * probes * burst.loss() < MISSING_LOSSES;
        }
    }

    fn assumed_probes(&self) -> f64 {
        self.granularity.clamp(5.0, 100.0)
    }

    /// Returns the parts of `range` that the loss `high` explains better than `low`, by Page's
    /// CUSUM.
    fn search(
        &self,
        samples: &[Sample],
        range: Range<usize>,
        low: f64,
        high: f64,
    ) -> Vec<Range<usize>> {
        let weight = (high / low).ln();
        let mut ranges = Vec::new();
        let mut open: Option<Range<usize>> = None;
        let mut score = 0.0;
        let mut best = 0.0;
        for (index, sample) in range.clone().zip(&samples[range]) {
            if sample.is_outage && high >= HEAVY_LOSS {
                continue;
            }
            let probes = match sample.probes {
                0 => self.assumed_probes(),
                probes => f64::from(probes),
            };
            let loss = if is_partial(sample) {
                f64::from(sample.loss)
            } else {
                0.0
            };
            score += probes * (loss * weight - high + low);
            if score > best {
                best = score;
                open.get_or_insert(index..index).end = index + 1;
            } else if score <= 0.0 || score < best - 2.0 * WEAK_EVIDENCE {
                ranges.extend(open.take());
                score = 0.0;
                best = 0.0;
            }
        }
        ranges.extend(open);
        ranges
    }

    pub(super) fn mean(&self) -> Option<f64> {
        (self.samples > 0.0).then(|| self.loss_sum / self.samples)
    }

    pub(super) fn findings(
        &self,
        samples: &[Sample],
        ends: &[u64],
        buckets: &[Bucket],
        needed_evidence: f64,
    ) -> Vec<Finding> {
        let probes = self.assumed_probes();
        let parts = losses_of_parts(buckets);
        let typical = median(parts.iter().copied()).unwrap_or(0.0);
        let is_steady = parts.iter().all(|&loss| loss > typical / 4.0);
        let background = if is_steady {
            typical
        } else {
            typical.min(CHRONIC_LOSS / 2.0)
        };
        let all = Burst {
            samples: self.samples,
            loss_sum: background * self.samples,
            probes: self.probes,
            ..Burst::default()
        };
        let mut findings = Vec::new();
        let last_end = ends[ends.len() - 1];
        for burst in &self.bursts {
            let start = samples[burst.range.start].at;
            let end = if burst.is_open {
                last_end
            } else {
                ends[burst.range.end - 1]
            };
            let evidence = burst.evidence(STRAY_LOSS.max(1.25 * background), probes);
            // Probes of one sample are often lost together, which overstates the evidence.
            let is_blip =
                burst.lossy_samples < 3.0 && burst.loss() < HEAVY_LOSS && end - start < HOUR / 2;
            if evidence > WEAK_EVIDENCE {
                let loss = to_probability(burst.loss());
                findings.push(Finding {
                    is_weak: is_blip || evidence < needed_evidence,
                    ..Finding::new(IncidentKind::Loss { loss }, period(start, end))
                });
            }
        }
        if background >= CHRONIC_LOSS && all.evidence(STRAY_LOSS, probes) > needed_evidence {
            // The mean would include the episodes and outages, which are named separately.
            let is_only_loss = findings.iter().all(|finding| finding.is_weak)
                && buckets
                    .iter()
                    .all(|bucket| bucket.worst_loss.as_f64() < 1.0);
            let loss = to_probability(self.mean().filter(|_| is_only_loss).unwrap_or(background));
            let whole = period(samples[0].at, last_end);
            findings.retain(|finding| finding.period != whole);
            findings.push(Finding {
                is_steady: true,
                ..Finding::new(IncidentKind::Loss { loss }, whole)
            });
        }
        findings
    }
}

/// Returns `true` if `outage` is a small part of an episode of heavy loss.
pub(super) fn is_part_of_episode(outage: Period, findings: &[Finding]) -> bool {
    findings
        .iter()
        .filter_map(Finding::loss_episode)
        .any(|episode| {
            episode.loss.as_f64() >= HEAVY_LOSS
                && episode.period.overlap(outage) == outage.length()
                && 5 * outage.length() < episode.period.length()
        })
}

/// Returns `true` if `loss` is confined to the rounds in which one of the sorted `outages` began
/// and ended.
pub(super) fn is_edge_of_outage(loss: Period, outages: &[Period], one_round: Duration) -> bool {
    let earlier = outages.partition_point(|outage| outage.start <= loss.start + one_round);
    outages[..earlier]
        .last()
        .is_some_and(|outage| loss.end <= outage.end.saturating_add(one_round))
}

/// Returns the mean loss in each ninth of the recording, without outages.
fn losses_of_parts(buckets: &[Bucket]) -> Vec<f64> {
    let losses: Vec<f64> = buckets
        .iter()
        .filter(|bucket| bucket.measured > 0)
        .filter(|bucket| bucket.worst_loss.as_f64() < 1.0)
        .map(|bucket| bucket.mean_loss.as_f64())
        .collect();
    losses
        .chunks(losses.len().div_ceil(9).max(1))
        .map(|part| part.iter().sum::<f64>() / part.len() as f64)
        .collect()
}
