//! Analyses the samples of one path.

use std::ops::Range;
use std::time::Duration;

use longhaul_core::outage_cause::OutageCause;
use longhaul_core::units::nanos;

use super::coverage::{self, sample_ends, steady_intervals};
use super::finding::Finding;
use super::incidents::PathFindings;
use super::loss::{LossLog, is_edge_of_outage, is_part_of_episode};
use super::sample::{Sample, mark_outages, mean_loss, period, to_delay, to_probability, within};
use super::{
    History, IncidentKind, IncidentState, LossEpisode, PathHistory, Period, buckets, delay,
};

/// Number of intervals without a line that jitter does not explain.
pub(super) const LATE: f64 = 1.6;
/// The interval that is assumed until the samples show a schedule.
const LONG_INTERVAL: Duration = Duration::from_secs(3_600);

/// The samples of a path, which are at least one, in order of time.
#[derive(Debug)]
pub(super) struct PathLog {
    nodes: (usize, usize),
    samples: Vec<Sample>,
    /// Times of the nearest lines before and after the window.
    outside: Vec<u64>,
    /// The samples are halves of the round trips to a target.
    is_round_trip: bool,
    /// End of the period that the last sample stands for.
    end: u64,
    pub interval: Option<Duration>,
    /// Shortest and longest steady interval.
    pub interval_range: Option<[Duration; 2]>,
    /// No line is missing between the last one before the window and the first sample.
    pub starts_on_time: bool,
}

impl PathLog {
    pub(super) fn new(
        nodes: (usize, usize),
        mut samples: Vec<Sample>,
        outside: &[Duration],
        is_round_trip: bool,
    ) -> Self {
        // Rotated files may overlap.
        samples.sort_by_key(|sample| sample.at);
        samples.dedup_by(|later, earlier| later.at == earlier.at && later.has_values_of(earlier));
        mark_outages(&mut samples);

        let outside: Vec<u64> = outside.iter().copied().map(nanos).collect();
        let (ends, starts_on_time) = sample_ends(&samples, &outside);
        let mut intervals: Vec<u64> = samples
            .iter()
            .zip(&ends)
            .map(|(sample, end)| end - sample.at)
            .collect();
        let steady: Vec<Duration> = steady_intervals(&intervals)
            .map(Duration::from_nanos)
            .collect();
        let interval = *intervals.select_nth_unstable((samples.len() - 1) / 2).1;

        Self {
            nodes,
            samples,
            outside,
            is_round_trip,
            end: ends[ends.len() - 1],
            interval: (interval > 1).then(|| Duration::from_nanos(interval)),
            interval_range: (steady.iter().min().zip(steady.iter().max()))
                .map(|(shortest, longest)| [*shortest, *longest]),
            starts_on_time,
        }
    }

    pub(super) fn len(&self) -> usize {
        self.samples.len()
    }

    /// Returns the number of samples that have a delay or a loss.
    pub(super) fn measured(&self) -> u64 {
        self.samples
            .iter()
            .filter(|sample| sample.is_measured())
            .count() as u64
    }

    pub(super) fn first(&self) -> u64 {
        self.samples[0].at
    }

    pub(super) fn last(&self) -> u64 {
        self.samples[self.len() - 1].at
    }

    pub(super) fn last_interval(&self) -> Duration {
        Duration::from_nanos(self.end - self.last())
    }

    /// Returns the time after which the next sample is due.
    pub(super) fn next_interval(&self) -> Duration {
        // The first samples are often taken by hand, in quick succession.
        let latest = match (self.interval_range, &self.samples[..]) {
            (Some(_), [.., previous, last]) => Duration::from_nanos(last.at - previous.at),
            _ => LONG_INTERVAL,
        };
        self.last_interval().max(latest.min(LONG_INTERVAL))
    }

    /// Reduces the path to `max_buckets`, and finds its incidents that had not ended by `since`.
    /// `sampled` spans all paths.
    pub(super) fn analyse(
        mut self,
        history: &History,
        sampled: Period,
        since: Duration,
        max_buckets: usize,
    ) -> (PathHistory, PathFindings) {
        let (ends, _) = sample_ends(&self.samples, &self.outside);
        let mut delays = delay::analyse(&self.samples, &ends);
        // Changes are judged one way, so that a target has the same limits as a host.
        if self.is_round_trip {
            delays.double();
            for sample in &mut self.samples {
                *sample = sample.to_round_trip();
            }
        }

        let losses = LossLog::new(&self.samples, &ends);
        let mut path = PathHistory {
            from: self.nodes.0,
            to: self.nodes.1,
            is_round_trip: self.is_round_trip,
            buckets: buckets::reduce(&self.samples, max_buckets),
            gaps: Vec::new(),
            samples: self.len() as u64,
            usual_delay: delays.usual.map(to_delay),
            loss: losses.mean().map(to_probability),
            worst_loss: None,
            largest_change: None,
            changes: Vec::new(),
        };
        let mut found = PathFindings {
            findings: Vec::new(),
            interruptions: Vec::new(),
            active: period(self.first(), self.end),
            resolution: delays.resolution,
            samples: Vec::new(),
        };
        if !history.is_measured {
            return (path, found);
        }

        let absences = self.absences(history, sampled);
        let expected = self.expected(history, sampled, &absences);
        let gaps = coverage::gaps(&self.samples, &ends, expected.clone());
        let outages = coverage::outages(&self.samples, &ends);
        found.interruptions = [&gaps[..], &outages].concat();
        found.interruptions.sort_unstable();
        path.gaps = gaps.iter().map(|gap| gap.until(history.end)).collect();

        // Every sample is a chance for a false alarm (Bonferroni's correction).
        let needed_evidence = (history.samples as f64).ln() + 4.0;
        let lossy = losses.findings(&self.samples, &ends, &path.buckets, needed_evidence);
        found.findings = self.with_outages(lossy, outages);
        found.findings.extend(delays.findings);
        let gaps = gaps.into_iter();
        (found.findings).extend(gaps.map(|gap| Finding::new(IncidentKind::Gap, gap)));

        let has_left = has_kind(&absences, IncidentKind::Left);
        found.findings.extend(absences);
        for finding in &mut found.findings {
            let is_ongoing = match finding.kind {
                IncidentKind::Left => true,
                _ => !has_left && nanos(finding.period.end) >= expected.end,
            };
            finding.state = match finding.kind {
                // A path that never worked, such as a mistyped name, is not missed.
                IncidentKind::Left if path.usual_delay.is_none() => IncidentState::Tolerated,
                _ => finding.state_at_end(is_ongoing),
            };
        }

        (found.findings).retain(|own| own.state != IncidentState::Ended || own.period.end > since);

        found.samples = self.samples;
        enter_extremes(&mut path, &found, history.end);
        (path, found)
    }

    /// Adds the outages to the findings of loss. Where one is a mere part of the other, it goes.
    fn with_outages(&self, mut losses: Vec<Finding>, mut outages: Vec<Period>) -> Vec<Finding> {
        // An outage at the end may be the start of a long one.
        outages.retain(|&outage| {
            nanos(outage.end) >= self.end || !is_part_of_episode(outage, &losses)
        });

        let one_round = self.interval.unwrap_or_default().mul_f64(LATE);
        losses.retain(|loss| !is_edge_of_outage(loss.period, &outages, one_round));

        let outages = outages.into_iter();
        losses.extend(outages.map(|outage| Finding {
            cause: self.cause_of(outage),
            ..Finding::new(IncidentKind::Outage, outage)
        }));
        losses
    }

    /// Returns the present cause of an outage, or the first one if it has ended.
    fn cause_of(&self, outage: Period) -> Option<OutageCause> {
        let mut samples = within(&self.samples, outage).iter();
        if nanos(outage.end) >= self.end {
            samples.next_back()?.cause
        } else {
            samples.find_map(|sample| sample.cause)
        }
    }

    /// Returns the time in which the path should have lines.
    fn expected(&self, history: &History, sampled: Period, absences: &[Finding]) -> Range<u64> {
        let mut expected = self.first()..self.end;
        if history.start < sampled.start
            && !self.starts_on_time
            && !has_kind(absences, IncidentKind::Joined)
        {
            expected.start = nanos(history.start);
        }
        if history.end > sampled.end && !has_kind(absences, IncidentKind::Left) {
            // The gap may go on after the window.
            expected.end = nanos(history.end).saturating_add(1);
        }
        expected
    }

    /// Reports a path that starts later or ends earlier than the recording.
    fn absences(&self, history: &History, sampled: Period) -> Vec<Finding> {
        let Some(interval) = history.interval else {
            return Vec::new();
        };

        let longest = interval
            .max(self.interval.unwrap_or_default())
            .max(self.last_interval());
        let mut findings = vec![
            Finding::new(
                IncidentKind::Joined,
                period(nanos(sampled.start), self.first()),
            ),
            Finding::new(
                IncidentKind::Left,
                period(self.end, nanos(sampled.end + interval)),
            ),
        ];
        findings.retain(|finding| finding.period.length() > longest.saturating_mul(2));
        findings
    }
}

fn has_kind(findings: &[Finding], kind: IncidentKind) -> bool {
    findings.iter().any(|finding| finding.kind == kind)
}

/// Enters the worst loss and the changes of delay, for the rankings and graphs of paths.
fn enter_extremes(path: &mut PathHistory, found: &PathFindings, end: Duration) {
    let clip = |finding: &Finding| Finding {
        period: finding.period.until(end),
        ..*finding
    };

    let worst = (found.findings.iter())
        .filter(|finding| finding.loss_episode().is_some())
        .max_by(|a, b| clip(a).severity().total_cmp(&clip(b).severity()));
    path.worst_loss = worst.and_then(|finding| {
        Some(LossEpisode {
            period: finding.period.until(end),
            loss: to_probability(mean_loss(within(&found.samples, finding.period))?),
        })
    });

    let clipped = found.findings.iter().map(clip);
    path.changes = (clipped.clone())
        .filter_map(|finding| finding.delay_change())
        .collect();
    path.largest_change = clipped
        .max_by(|a, b| a.shift().abs().total_cmp(&b.shift().abs()))
        .and_then(|finding| finding.delay_change());
}
